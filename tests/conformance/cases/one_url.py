"""Clients that have only the URL of an ingress and an API key, and cannot reach the members."""

import asyncio
from pathlib import Path

from forward_proxy import ForwardProxy, driver_resolving, resolving
from proxies import HOST, Certificate, Daemon, Proxy, haproxy, nginx
from scene import LONG, Client, Driver, Scene, refused

from .rules import heavy, lengthy, needs, not_for, slow, timed, tls_only

ACTION = Path(__file__).resolve().parents[3] / "adapters/clients/node/action"


async def hide_members(s: Scene) -> None:
    """Gives the case a server whose addresses as a member never answer."""
    await s.own_cluster()
    nowhere = await s.network(ways=1)
    nowhere.silence(0)
    await s.advertise(nowhere)


async def client_at(s: Scene, driver: Driver, url: str) -> Client:
    return await s.client_in(driver, urls=[url], endpoints=[url], ca=None, discovery=None)


async def client_through(s: Scene, proxy: ForwardProxy, ingress: Proxy, zone: str) -> Client:
    """A client whose settings are all in variables."""
    assert s.cluster.api_key
    driver = await driver_resolving(
        s,
        [],
        TENURE_ENDPOINTS=ingress.url.replace("127.0.0.1", HOST),
        TENURE_API_KEY=s.cluster.api_key,
        TENURE_PROXY=proxy.url,
        TENURE_ZONE=zone,
        **await ingress.certificate.trusted_by(s.driver.name),
    )
    return Client(driver, (await driver.send("connect")).id, proxy.network)


@heavy
@needs("haproxy", "nginx")
@tls_only
async def one_url_and_a_key_are_enough(s: Scene) -> None:
    await hide_members(s)
    certificate = await Certificate.make(s)
    driver = await s.own_driver(**await certificate.trusted_by(s.driver.name))
    for start in (haproxy, nginx):
        for as_in_manual in (True, False):
            url = (await start(s, as_in_manual, certificate)).url
            ann, bob = await client_at(s, driver, url), await client_at(s, driver, f"{url}/")
            first = await ann.lock(s.name)
            second = bob.lock(s.name, wait_ms=LONG)
            await s.sees(lambda view: view["waiting"])
            await first.then("renew")
            await first.then("release")
            assert (await second).fence > first.fence
            await second.then("release")


@lengthy
@heavy
@needs("nginx", "tinyproxy", "namespaces")
@tls_only
async def one_url_reaches_the_zone_of_a_second_group(s: Scene) -> None:
    home = await s.own_cluster()
    await home.ask("PUT /v1/zones/shop")
    perth = await home.add_group("perth")
    await home.move("shop", "perth")
    await perth.is_ready()
    ingress = await nginx(s, as_in_manual=False)
    proxy = await ForwardProxy.start(s, ingress.daemon.port)
    client = await client_through(s, proxy, ingress, "shop")
    lock = await client.lock(s.name)
    await lock.then("renew")
    await refused(client.lock(s.name), "held")
    [holder] = (await perth.ask(f"GET /v1/zones/shop/locks/{s.name}"))["holders"]
    assert holder["fence"] == lock.fence
    await lock.then("release")


@heavy
@needs("nginx", "tinyproxy", "namespaces")
@not_for("go", "java", "python-threads", "python-asyncio", "rust")
@tls_only
async def one_url_serves_the_action_through_a_forward_proxy(s: Scene) -> None:
    s.avoid_kills()
    assert s.cluster.api_key
    ingress = await nginx(s, as_in_manual=False)
    proxy = await ForwardProxy.start(s, ingress.daemon.port)
    tests = await s.program(
        *resolving(s, []),
        *("node", ACTION / "test/behind-proxies.mjs"),
        TENURE_ENDPOINTS=ingress.url.replace("127.0.0.1", HOST),
        TENURE_API_KEY=s.cluster.api_key,
        ACTION_PROXY=proxy.url,
        ACTION_LOCK=s.name,
        ACTION_FOLDER=str(s.folder()),
        **await ingress.certificate.trusted_by("node"),
    )
    said = await tests.output.read()
    assert await tests.status() == 0, said.decode() + tests.errors
    assert proxy.targets() and not await s.holders()


async def outlasts_restart(s: Scene, client: Client, daemon: Daemon) -> None:
    """The client keeps one lock, and its position for another. A renewal falls into the outage."""
    direct, held = await s.client(), f"{s.name}/held"
    first = await direct.lock(s.name)
    second = client.lock(s.name, wait_ms=LONG)
    await s.sees(lambda view: view["waiting"] == 1)
    third = direct.lock(s.name, wait_ms=LONG)
    await s.sees(lambda view: view["waiting"] == 2)
    lock = await client.lock(held, s.renewed)
    await s.outlasts(lock, s.renewed // 3 - 500, held)
    await daemon.kill()
    await asyncio.sleep(1)
    await daemon.start()
    await s.outlasts(lock, s.renewed, held)
    await first.then("release")
    await s.sees(lambda _: second.is_answered or third.is_answered)
    assert not third.is_answered, "the claim has lost its position"
    for claim in (second, third, lock):
        await (await claim).then("release")


async def outlasts_restart_of_ingress(s: Scene, ingress: Proxy) -> None:
    driver = await s.own_driver(**await ingress.certificate.trusted_by(s.driver.name))
    await outlasts_restart(s, await client_at(s, driver, ingress.url), ingress.daemon)


@lengthy
@slow
@needs("nginx")
@timed
@tls_only
async def one_url_keeps_lock_and_position_while_nginx_restarts(s: Scene) -> None:
    await hide_members(s)
    await outlasts_restart_of_ingress(s, await nginx(s, as_in_manual=True))


@lengthy
@slow
@needs("haproxy")
@timed
@tls_only
async def one_url_keeps_lock_and_position_while_haproxy_restarts(s: Scene) -> None:
    await hide_members(s)
    await outlasts_restart_of_ingress(s, await haproxy(s, as_in_manual=True))


@lengthy
@slow
@needs("haproxy", "tinyproxy", "namespaces")
@timed
@tls_only
async def one_url_keeps_lock_and_position_while_a_forward_proxy_restarts(s: Scene) -> None:
    await hide_members(s)
    ingress = await haproxy(s, as_in_manual=True)
    proxy = await ForwardProxy.start(s, ingress.daemon.port)
    await outlasts_restart(s, await client_through(s, proxy, ingress, "default"), proxy.daemon)
