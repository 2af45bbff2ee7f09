"""Names and waits behind HAProxy and nginx."""

import asyncio
import contextlib
import http.client
import json
import os
import re
import ssl
import time
import uuid
from urllib.parse import quote

import proxies
from api import Json, until
from scene import LONG, Call, Client, Scene, refused, safe

from .rules import (
    alone,
    heavy,
    http_only,
    lengthy,
    needs,
    not_for,
    plain_only,
    tls_only,
    with_earlier_release,
)

PAIRS = '{url="http://a/b"}'
NAMES = (
    *("s3://bucket/key", "/srv/data", "./build", "a/c/../b", "a/.", "../zones/other/locks/z"),
    *(".", "..", "-", "order:42", "job:done", "doc:verify", "{tenant}:7", PAIRS),
    *("dir/", "a?b#c", "100%", "a%2Fb", "a+b c", "a&name=b", "a\\b", "a;b", "grüße/日本"),
)
WAITERS = 10
# So many claims of one client ask again at nearly the same time, and may swap their connections.
QUIET_WAITERS = 20
# Their cases end TLS at the proxy, since so many handshakes overload a debug build.
CROWD, KILLED = 500, 400
# From this position on, a server suggests requests of over 6 s.
DISTANT = 60
# The exit code of `tenure` for a lock that another client holds.
HELD = 73
# The last release whose servers need names in the path, and are silent while a claim waits.
WITHOUT_NAMES_IN_QUERY = "f185e645"
# For long cases that are mainly about the servers. Go needs the least processor time.
with_one_client = not_for("java", "node", "python-threads", "python-asyncio", "rust")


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


async def is_one_lock(s: Scene, name: str, direct: Client, others: list[Client]) -> None:
    lock = await direct.lock(name)
    view = await s.cluster.ask(f"GET /v1/locks/-?name={quote(name, safe='')}")
    safe([holder["fence"] for holder in view["holders"]] == [lock.fence], "it got another lock")
    if s.driver.name == "rust":
        safe(await tenure(s, "acquire", "--", name) == HELD, "tenure got another lock")
    for client in others:
        await refused(client.lock(name), "held")
        assert (await client.send("verify", name=name, fence=str(lock.fence))).ok["held"]
    # Each claim shows that the release before it has reached the same lock.
    for client in [*others, direct]:
        await lock.then("release")
        lock = await client.lock(name)
    await lock.then("release")


@heavy
@needs("haproxy", "nginx")
@tls_only
async def each_name_is_one_lock_on_every_way(s: Scene) -> None:
    await s.own_cluster()
    direct = await s.client()
    others: list[Client] = []
    names = list(NAMES)
    if s.driver.name == "rust":
        names.remove(PAIRS)  # its texts are paths, and pairs have a type of their own
    else:
        for start in (proxies.haproxy, proxies.nginx):
            for as_in_manual in (True, False):
                others.append(await (await start(s, as_in_manual)).client(s))
    for name in names:
        try:
            await is_one_lock(s, name, direct, others)
        except Exception as error:
            error.add_note(f"with the name {name}")
            raise


@heavy
@with_earlier_release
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


def claim_once(s: Scene, proxy: proxies.Proxy, target: str) -> Json:
    """One attempt on a new connection, as a script makes it."""
    trust = ssl.create_default_context(cafile=proxy.certificate.file)
    connection = http.client.HTTPSConnection("127.0.0.1", proxy.daemon.port, context=trust)
    headers = {"Authorization": f"Bearer {s.cluster.api_key}", "Content-Type": "application/json"}
    with contextlib.closing(connection):
        connection.request("POST", target, json.dumps({"holder": "script"}), headers)
        answer: Json = json.load(connection.getresponse())
        return answer


@heavy
@needs("nginx")
@with_one_client
@tls_only
async def nginx_repeats_a_claim_unchanged_if_its_server_is_drained(s: Scene) -> None:
    cluster = await s.own_cluster(3)
    drained = await cluster.leader() % 3 + 1  # a follower, so that the leader stays
    await cluster.ask(f"POST /v1/members/{drained}:drain")

    async def refuses() -> bool:
        return (await cluster.send(cluster.addresses[drained - 1], "GET /readyz", {}))[0] == 503

    await until(refuses)
    starts = {True: "/v1/locks/", False: f"{proxies.PREFIX}/v1/locks/-?name="}
    for as_in_manual, start in starts.items():
        proxy = await proxies.nginx(s, as_in_manual)
        while not proxy.network.received[drained - 1]:
            name = f"s3://bucket/{uuid.uuid4()}"
            grant = await asyncio.to_thread(claim_once, s, proxy, start + name)
            assert (grant.get("lock"), grant.get("holder")) == (name, "script"), grant


async def is_free(s: Scene, name: str) -> bool:
    return not (await s.view(name))["holders"]


def tickets(view: Json) -> list[str]:
    return [waiter["ticket"] for waiter in view["waiters"]]


@heavy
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

    await until(has_waited_for_several_requests, pause=0.5)
    await first.then("release")
    for claim in claims.values():
        await (await claim).then("release")


@heavy
@needs("haproxy")
@http_only
@tls_only
async def a_killed_waiter_loses_its_turn_although_the_proxy_does_not_tell(s: Scene) -> None:
    await s.own_cluster()
    proxy = await proxies.haproxy(s, as_in_manual=False)
    first = await (await s.client()).lock(s.name)
    doomed = await proxy.client(s, own_process=True)
    doomed.lock(s.name, wait_ms=LONG)
    # A request that has just arrived would get the lock at once.
    await s.sees(lambda view: any(it["waiting_ms"] > 500 for it in view["waiters"]))
    second = (await proxy.client(s)).lock(s.name, wait_ms=LONG)
    await s.sees(lambda view: view["waiting"] == 2)
    await doomed.driver.program.stop()
    async with asyncio.timeout(10):
        await first.then("release")
        assert (await second).fence == first.fence + 1, "the dead client got the lock"


async def queue_reaches(s: Scene, length: int) -> None:
    async def is_reached() -> bool:
        return bool((await s.view())["waiting"] == length)

    await until(is_reached, pause=0.5)


async def all_tickets(s: Scene) -> list[str]:
    listed = await s.cluster.ask(f"GET /v1/tickets?limit={2 * CROWD}")
    return [claim["ticket"] for claim in listed["tickets"]]


async def queue_stays(s: Scene, before: list[str], seconds: float) -> None:
    end = time.monotonic() + seconds

    async def has_stayed() -> bool:
        assert await all_tickets(s) == before, "a claim has lost its position"
        return time.monotonic() > end

    await until(has_stayed, pause=4)


async def log_length(s: Scene) -> int:
    metrics = (await s.cluster.send(s.cluster.addresses[0], "GET /metrics", {}))[1].decode()
    [slot] = re.findall(r"^tenure_log_decided_slot (\d+)$", metrics, re.M)
    return int(slot)


async def waits_without_writes(s: Scene, proxy: proxies.Proxy) -> None:
    first = await (await s.client()).lock(s.name)
    client = await proxy.client(s)
    waiters = client.send("burst", name=s.name, tasks=QUIET_WAITERS, ttl_ms=LONG, wait_ms=LONG)
    await queue_reaches(s, QUIET_WAITERS)
    await s.sees(lambda view: view["waiters"][-1]["waiting_ms"] > 1000)
    before = await log_length(s)
    await queue_stays(s, await all_tickets(s), seconds=7)
    writes = await log_length(s) - before
    # An idle leader logs the time, and a busy machine may cause an election. Moves cause over 50.
    assert writes < QUIET_WAITERS / 4, f"{writes} writes"
    await first.then("release")
    await waiters


@lengthy
@heavy
@needs("haproxy", "nginx")
@http_only
@tls_only
async def waiting_claims_behind_a_proxy_cause_no_writes(s: Scene) -> None:
    await s.own_cluster(3)
    for start in (proxies.haproxy, proxies.nginx):
        await waits_without_writes(s, await start(s, as_in_manual=True))


@lengthy
@heavy
@needs("haproxy")
@http_only
@plain_only
async def a_distant_claim_keeps_its_position_although_the_proxy_ends_its_request(s: Scene) -> None:
    await s.own_cluster()
    proxy = await proxies.haproxy(s, as_in_manual=False)
    await proxy.reconfigure("listen tenure\n", "listen tenure\n    timeout server 5s\n")
    direct = await s.client()
    first = await direct.lock(s.name)
    ahead = direct.send("burst", name=s.name, tasks=DISTANT, ttl_ms=LONG, wait_ms=LONG)
    await queue_reaches(s, DISTANT)
    impatient = await s.client(urls=[proxy.url], ca=str(proxy.certificate.file), patience_ms=4500)
    distant = impatient.lock(s.name, wait_ms=LONG)
    await queue_reaches(s, DISTANT + 1)
    await queue_stays(s, await all_tickets(s), seconds=10)
    await first.then("release")
    await (await distant).then("release")
    await ahead


@alone
@needs("haproxy")
@with_one_client
@plain_only
async def a_crowd_keeps_its_order_through_a_hung_server(s: Scene) -> None:
    cluster = await s.own_cluster(3)
    proxy = await proxies.haproxy(s, as_in_manual=True)
    await proxy.reconfigure("hash var(txn.key)", "source")  # which sends all to one server
    await proxy.reconfigure("option abortonclose", "")
    await (await s.client()).lock(s.name)
    client = await proxy.client(s, own_process=True)
    client.send("burst", name=s.name, tasks=CROWD, ttl_ms=LONG, wait_ms=LONG)
    await queue_reaches(s, CROWD)
    before = await all_tickets(s)
    assert len(before) == CROWD
    [(busiest, _)] = proxy.network.received.most_common(1)
    cluster.freeze_server(busiest)
    await queue_stays(s, before, seconds=45)  # a claim that does not return leaves after 30 s


@alone
@needs("haproxy")
@with_one_client
@plain_only
async def a_crowd_of_killed_waiters_loses_its_turns_together(s: Scene) -> None:
    await s.own_cluster()
    proxy = await proxies.haproxy(s, as_in_manual=False)
    first = await (await s.client()).lock(s.name)
    doomed, client = await proxy.client(s, own_process=True), await proxy.client(s)
    doomed.send("burst", name=s.name, tasks=KILLED, ttl_ms=s.renewed, wait_ms=LONG)
    await queue_reaches(s, KILLED)
    survivor = client.lock(s.name, wait_ms=LONG)
    await queue_reaches(s, KILLED + 1)
    others = client.send("burst", name=s.name, tasks=CROWD - KILLED - 1, ttl_ms=LONG, wait_ms=LONG)
    await queue_reaches(s, CROWD)
    await doomed.driver.program.stop()
    async with asyncio.timeout(45):
        await first.then("release")
        await survivor
    # One of the killed claims may have been getting the lock.
    assert survivor.fence <= first.fence + 2, "other claims have passed it"
    await survivor.then("release")
    await others
