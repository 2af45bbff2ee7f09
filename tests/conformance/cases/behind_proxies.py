"""Names and waits behind HAProxy and nginx."""

import asyncio
import os
from urllib.parse import quote

import proxies
from api import Json, until
from scene import LONG, Call, Client, Scene, refused, safe

from .rules import http_only, needs, slow, tls_only

NAMES = (
    *("s3://bucket/key", "/srv/data", "./build", "a/c/../b", "a/.", "../zones/other/locks/z"),
    *(".", "..", "-", "order:42", "job:done", "doc:verify", "{tenant}:7", '{url="http://a/b"}'),
    *("dir/", "a?b#c", "100%", "a%2Fb", "a+b c", "a&name=b", "a\\b", "a;b", "grüße/日本"),
)
WAITERS = 30
# The last release whose servers need names in the path, and are silent while a claim waits.
WITHOUT_NAMES_IN_QUERY = "f185e645"


async def tenure(s: Scene, *words: str) -> int:
    """The exit code of the command line, which uses the native port."""
    assert s.cluster.api_key
    program = await s.program(
        os.environ["TENURE"],
        *words,
        TENURE_ENDPOINTS=f"127.0.0.1:{s.cluster.ports[0] + 1}",
        TENURE_API_KEY=s.cluster.api_key,
    )
    return await program.status()


async def is_one_lock(s: Scene, name: str, clients: list[Client]) -> None:
    async def holders() -> list[int]:
        view = await s.cluster.ask(f"GET /v1/locks/-?name={quote(name, safe='')}")
        return [holder["fence"] for holder in view["holders"]]

    assert await tenure(s, "acquire", "--ttl", "1h", "--owner", "ann", "--", name) == 0
    for client in clients:
        await refused(client.lock(name), "held")
    assert await tenure(s, "release", "--owner", "ann", "--", name) == 0
    for client in clients:
        lock = await client.lock(name)
        safe(await holders() == [lock.fence], "it got another lock")
        assert (await client.send("verify", name=name, fence=str(lock.fence))).ok["held"]
        await lock.then("release")
        safe(not await holders(), "it reports a release that did not happen")


@slow
@needs("haproxy", "nginx")
@tls_only
async def each_name_is_one_lock_on_every_way(s: Scene) -> None:
    await s.own_cluster()
    clients = [await s.client()]
    if s.driver.name != "rust":
        for start in (proxies.haproxy, proxies.nginx):
            for as_in_manual in (True, False):
                clients.append(await (await start(s, as_in_manual)).client(s))
    for name in NAMES:
        try:
            await is_one_lock(s, name, clients)
        except Exception as error:
            error.add_note(f"with the name {name}")
            raise


@slow
@needs("nginx", "releases")
@http_only
@tls_only
async def with_an_older_server_a_changed_name_is_an_error(s: Scene) -> None:
    await s.own_cluster(program=f"{os.environ['TENURE_RELEASED']}/tenure-{WITHOUT_NAMES_IN_QUERY}")
    direct = await s.client()
    rewritten = await (await proxies.nginx(s, as_in_manual=False)).client(s)
    for name in NAMES:
        lock = await direct.lock(name)
        await refused(rewritten.lock(name))
        await lock.then("release")
    await refused(rewritten.lock("s3://bucket/key"), "unsupported")
    await until(lambda: is_free(s, "s3:/bucket/key"))
    first = await direct.lock(s.name)
    second = (await s.client(patience_ms=s.short)).lock(s.name, wait_ms=LONG)
    await s.sees(
        lambda view: (
            second.is_answered or any(it["waiting_ms"] > 2 * s.short for it in view["waiters"])
        )
    )
    await first.then("release")
    assert (await second).fence > first.fence
    direct.network.silence(direct.network.last_used)
    await direct.lock(f"{s.name}/free", wait_ms=LONG, timeout_ms=5 * s.short)


async def is_free(s: Scene, name: str) -> bool:
    return not (await s.view(name))["holders"]


def tickets(view: Json) -> list[str]:
    return [waiter["ticket"] for waiter in view["waiters"]]


@slow
@needs("haproxy")
@http_only
@tls_only
async def waiting_claims_do_not_fill_a_proxy(s: Scene) -> None:
    await s.own_cluster()
    proxy = await proxies.haproxy(s, as_in_manual=False)
    first = await (await s.client()).lock(s.name)
    client = await proxy.client(s)
    claims: dict[str, Call] = {}
    while len(claims) < WAITERS:
        claim = client.lock(s.name, wait_ms=LONG)
        view = await s.sees(lambda view: view["waiting"] > len(claims))
        claims[tickets(view)[-1]] = claim

    async def has_waited_for_several_requests() -> bool:
        view = await s.view()
        assert tickets(view) == list(claims), "a claim has lost its position"
        # The proxy keeps a connection to each of its three servers for each of a client.
        assert proxy.network.connections <= 3 * (WAITERS + 1)
        return bool(view["waiters"][-1]["waiting_ms"] > 9000)

    await until(has_waited_for_several_requests)
    await first.then("release")
    for claim in claims.values():
        await (await claim).then("release")


@slow
@needs("haproxy")
@http_only
@tls_only
async def a_killed_waiter_loses_its_turn_although_the_proxy_does_not_tell(s: Scene) -> None:
    await s.own_cluster()
    proxy = await proxies.haproxy(s, as_in_manual=False)
    first = await (await s.client()).lock(s.name)
    doomed = await proxy.client(s, own_process=True)
    doomed.lock(s.name, wait_ms=LONG)
    [dead] = tickets(await s.sees(lambda view: view["waiting"]))
    second = (await proxy.client(s)).lock(s.name, wait_ms=LONG)
    await s.sees(lambda view: view["waiting"] == 2)
    await doomed.driver.program.stop()
    async with asyncio.timeout(10):
        await s.sees(lambda view: tickets(view)[0] != dead)
        await first.then("release")
        await second
