"""Locks that end with their process. `sites/attachments.py` cuts off their server.

Their ttl is `LONG`, so only an attachment can end them while a case runs.
"""

import asyncio
import os
import re
import signal
from collections.abc import Mapping
from pathlib import Path

import proxies
from api import until
from scene import LONG, Call, Client, Driver, Refused, Scene, safe

from .bookings import LAST_RELEASE
from .forward_proxies import proxy_to_server, with_tinyproxy
from .rules import case, heavy, http_only, lengthy, needs, plain_only, slow, timed

# No event tells that a connection was not closed. A close ends a grant much sooner than this.
SETTLE_SECONDS = 0.5
# This only ends a step that hangs.
STEP_SECONDS = 40


async def direct_client(s: Scene, driver: Driver, servers: int = 1) -> Client:
    """It bypasses the scene's proxies, through which no server attaches a lock."""
    return await s.client_in(driver, urls=s.cluster.urls[:servers])


async def is_attached(lock: Call) -> bool:
    return bool((await lock.then("is_attached")).ok["attached"])


async def wait_until_attached(lock: Call, wanted: bool = True) -> None:
    async def is_as_wanted() -> bool:
        return await is_attached(lock) == wanted

    async with asyncio.timeout(STEP_SECONDS):
        await until(is_as_wanted)


async def wait_until_connected(driver: Driver, port: int) -> None:
    """Waits until the driver's process has a TCP connection to a port: see proc_pid_net(5)."""
    process = Path(f"/proc/{driver.program.process.pid}")

    async def is_connected() -> bool:
        files = {Path(os.path.realpath(link)).name for link in (process / "fd").iterdir()}
        tables = (table.read_text() for table in process.glob("net/tcp*"))
        rows = (line.split() for table in tables for line in table.splitlines())
        inodes = (row[9] for row in rows if row[2].endswith(f":{port:04X}"))
        return any(f"socket:[{inode}]" in files for inode in inodes)

    async with asyncio.timeout(STEP_SECONDS):
        await until(is_connected)


async def attached_lock(client: Client, name: str, **fields: object) -> Call:
    lock = await client.lock(name, LONG, 0, release_on_exit=True, **fields)
    await wait_until_attached(lock)
    return lock


async def check_grants_last(s: Scene, locks: Mapping[str, Call], event: str) -> None:
    """The servers still have these grants, by their names, some time after the event."""
    await asyncio.sleep(SETTLE_SECONDS)
    for name, lock in locks.items():
        fences = [holder["fence"] for holder in (await s.view(name))["holders"]]
        safe(fences == [lock.fence], f"{event} has ended {name}")


async def check_still_held(s: Scene, locks: Mapping[str, Call], event: str) -> None:
    await check_grants_last(s, locks, event)
    for name, lock in locks.items():
        assert await lock.is_held(), f"it has given up {name} after {event}"


async def is_running(driver: Driver) -> bool:
    if driver.has_ended:
        return False
    try:
        await driver.send("connect")
    except Refused as error:
        return error.code != "exit"
    return True


async def check_signal_frees(s: Scene, driver: Driver, fatal: signal.Signals, *names: str) -> None:
    """Rivals get these locks, but only when their holder no longer runs."""

    async def take_over(name: str) -> None:
        await s.cluster.ask(f"POST /v1/locks/{name}", ttl=LONG, wait=LONG)
        safe(not await is_running(driver), f"the holder of {name} runs on")

    driver.program.process.send_signal(fatal)
    async with asyncio.timeout(STEP_SECONDS):
        await asyncio.gather(*map(take_over, names))


def warnings_of(driver: Driver) -> list[str]:
    lines = driver.program.errors.splitlines()
    return [line for line in lines if "plain lease" in line]


async def plain_leases(s: Scene, client: Client, prefix: str) -> dict[str, Call]:
    """Two locks that the client cannot attach, and for which it warns once."""
    earlier = len(warnings_of(client.driver))

    async def new_warnings() -> list[str]:
        return warnings_of(client.driver)[earlier:]

    names = (f"{prefix}-first", f"{prefix}-second")
    locks = {name: await client.lock(name, release_on_exit=True) for name in names}
    async with asyncio.timeout(STEP_SECONDS):
        await until(new_warnings)
    await check_still_held(s, locks, "the refusal to attach")
    for lock in locks.values():
        safe(not await is_attached(lock), "it reports an attachment that cannot exist")
    warnings = await new_warnings()
    assert len(warnings) == 1 and re.search("release_?on_?exit", warnings[0], re.I), warnings
    return locks


@http_only
@case
async def release_on_exit_ends_a_grant_at_sigkill_and_at_nothing_less(s: Scene) -> None:
    s.avoid_kills()
    driver = await s.own_driver()
    client, successor = await direct_client(s, driver), await direct_client(s, s.driver)
    election, plain, minimum, released, adopted, closed = (
        f"{s.name}-{suffix}"
        for suffix in ("election", "plain", "minimum", "released", "adopted", "closed")
    )
    leadership = await client.send(
        "campaign", name=election, value="ann", ttl_ms=LONG, release_on_exit=True
    )
    await wait_until_attached(leadership)
    attached = {
        s.name: await attached_lock(client, s.name),
        election: leadership,
        minimum: await attached_lock(client, minimum, at_least_ms=LONG),
    }
    lasting = {plain: await client.lock(plain)}
    assert not await is_attached(lasting[plain]), "the option is on by default"

    await client.send("collect_garbage")
    await client.send("run_child")
    await check_still_held(s, attached, "the garbage collector or a child's exit")
    driver.program.process.send_signal(signal.SIGSTOP)
    await check_grants_last(s, attached, "a pause")
    driver.program.process.send_signal(signal.SIGCONT)

    closing = await direct_client(s, driver)
    left_behind = await attached_lock(closing, closed)
    await closing.send("close")
    await client.send("collect_garbage")
    await check_grants_last(s, attached | {closed: left_behind}, "the close of a client")

    former = await attached_lock(client, released)
    await former.then("release")
    await wait_until_attached(former, wanted=False)
    lasting[released] = await successor.lock(released)
    given = await attached_lock(client, adopted)
    lasting[adopted] = await successor.send("adopt", name=adopted, token=given.ok["token"])

    for lock in attached.values():
        assert await lock.is_held() and await is_attached(lock)
    assert not warnings_of(driver)
    await check_signal_frees(s, driver, signal.SIGKILL, s.name, election)
    await check_grants_last(s, lasting, "the death of a process without its attachment")
    view = await s.view(minimum)
    safe(view["state"] != "free", "the holder's death has ended the minimum time")
    for name in (released, adopted):
        await lasting[name].then("release")


@slow
@http_only
@timed
async def release_on_exit_outlasts_its_server_and_ends_a_grant_at_sigterm(s: Scene) -> None:
    """The client knows two of three servers. The case leaves it only one to attach at."""
    first, second = 0, 1
    cluster = await s.own_cluster(3)
    cluster.kill(second)
    driver = await s.own_driver()
    lock = await attached_lock(await direct_client(s, driver, servers=2), s.name)

    cluster.kill(first)
    await wait_until_attached(lock, wanted=False)
    cluster.serve(second)
    await wait_until_attached(lock)
    cluster.serve(first)
    await cluster.is_ready()
    await check_still_held(s, {s.name: lock}, "the kill of its server")

    async def is_drained() -> bool:
        return (await cluster.send(cluster.addresses[second], "GET /readyz", {}))[0] == 503

    await cluster.ask(f"POST /v1/members/{second + 1}:drain")
    await until(is_drained)
    await check_still_held(s, {s.name: lock}, "the drain of its server")
    await wait_until_attached(lock)
    cluster.freeze_server(second)  # so that only an attachment at the first can end the grant
    await check_still_held(s, {s.name: lock}, "the drain of its server")
    await wait_until_attached(lock)
    assert not warnings_of(driver)
    await check_signal_frees(s, driver, signal.SIGTERM, s.name)


@lengthy
@http_only
@timed
async def release_on_exit_follows_its_zone_to_another_group(s: Scene) -> None:
    """No renewal is due, so only the refusal to attach names the zone's owner."""
    home = await s.own_cluster()
    await home.ask("PUT /v1/zones/shop")
    perth = await home.add_group("perth")
    driver = await s.own_driver()
    client = await s.client_in(driver, urls=home.urls, zone="shop", discovery=None)
    lock = await attached_lock(client, s.name)

    await home.move("shop", "perth")
    await wait_until_connected(driver, perth.ports[0])  # so the first attachment has ended
    await wait_until_attached(lock)
    assert not warnings_of(driver)
    driver.program.process.kill()
    async with asyncio.timeout(STEP_SECONDS):
        await perth.ask(f"POST /v1/zones/shop/locks/{s.name}", ttl=LONG, wait=LONG)


@heavy
@http_only
@needs("haproxy")
@case
async def release_on_exit_is_a_plain_lease_behind_a_balancer_or_proxy(s: Scene) -> None:
    s.avoid_kills()
    driver = await s.own_driver()
    balancer = await proxies.tcp_balancer(s)
    url = f"{'https' if s.cluster.ca else 'http'}://127.0.0.1:{balancer.port}"
    locks = await plain_leases(s, await s.client_in(driver, urls=[url]), f"{s.name}-tcp")
    proxy = await proxies.haproxy(s, as_in_manual=True)
    client = await s.client_in(driver, urls=[proxy.url], ca=str(proxy.certificate.file))
    locks |= await plain_leases(s, client, f"{s.name}-http")

    for daemon in (balancer, proxy.daemon):
        await daemon.kill()
        await daemon.start()
    await check_still_held(s, locks, "the restart of a proxy")
    for lock in locks.values():
        await lock.then("renew")
    assert len(warnings_of(driver)) == 2, driver.program.errors


@lengthy
@http_only
@with_tinyproxy
async def release_on_exit_is_a_plain_lease_through_a_forward_proxy(s: Scene) -> None:
    proxy = await proxy_to_server(s)
    driver = await s.own_driver(TENURE_PROXY=proxy.url)
    locks = await plain_leases(s, await direct_client(s, driver), s.name)
    assert proxy.targets(), "it has bypassed the proxy"
    await proxy.daemon.kill()
    await check_still_held(s, locks, "the end of the proxy")


@http_only
@needs("releases")
@plain_only
async def release_on_exit_is_a_plain_lease_at_a_server_of_the_last_release(s: Scene) -> None:
    await s.own_cluster(program=f"{os.environ['TENURE_RELEASED']}/tenure-{LAST_RELEASE}")
    locks = await plain_leases(s, await direct_client(s, s.driver), s.name)
    for lock in locks.values():
        await lock.then("release")
