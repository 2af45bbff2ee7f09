"""`tenure lock` behind an ingress, while the proxy or a server fails."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path

from command_line import LOST, Shell
from forward_proxy import ForwardProxy
from proxies import Proxy, haproxy, nginx
from scene import Scene, safe

from .behind_proxies import tickets
from .one_url import hide_members
from .rules import heavy, lengthy, native_only, needs, slow, timed

# It exceeds the idle timeouts of both proxies, and that of the servers' HTTP port.
IDLE_SECONDS = 75
FAR_ROUND_TRIP_SECONDS = 0.45


def only_through(s: Scene, ingress: Proxy) -> Shell:
    return Shell.behind(s, ingress).having(TENURE_DISCOVERY="off")


@contextlib.asynccontextmanager
async def keeping_lock_and_position(user: Shell, ttl_ms: int) -> AsyncIterator[None]:
    """A holder and a waiter outlast the block, and a whole ttl after it."""
    s = user.s
    holder = await user.hold(f"--ttl {ttl_ms}ms")
    fence = int(await holder.line())
    waiter = await user.hold()
    await s.sees(lambda view: view["waiting"] == 1)
    last = await Shell.direct(s).hold()
    queue = tickets(await s.sees(lambda view: view["waiting"] == 2))
    yield
    with contextlib.suppress(TimeoutError):
        await asyncio.wait_for(holder.process.wait(), ttl_ms / 1000)
    assert holder.process.returncode is None, holder.errors
    view = await s.view()
    assert [it["fence"] for it in view["holders"]] == [fence], holder.errors
    assert tickets(view) == queue, waiter.errors
    for program in (holder, waiter):
        program.input.close()
    await last.succeeds()
    assert fence < int(await waiter.line()) < int(await last.line())
    await holder.succeeds()


async def outlasts_restart_and_kill(s: Scene, ingress: Proxy) -> None:
    async with keeping_lock_and_position(only_through(s, ingress), 2 * s.renewed):
        await ingress.daemon.kill()
        await asyncio.sleep(1)
        await ingress.daemon.start()
        await s.cluster.kill_leader()


@lengthy
@slow
@needs("nginx")
@timed
@native_only
async def a_tunnel_outlasts_a_restart_of_nginx_and_a_killed_leader(s: Scene) -> None:
    await s.own_cluster(3)
    await outlasts_restart_and_kill(s, await nginx(s, as_in_manual=True))


@lengthy
@slow
@needs("haproxy")
@timed
@native_only
async def a_tunnel_outlasts_a_restart_of_haproxy_and_a_killed_leader(s: Scene) -> None:
    await s.own_cluster(3)
    await outlasts_restart_and_kill(s, await haproxy(s, as_in_manual=True))


@lengthy
@slow
@needs("nginx")
@native_only
async def commands_over_http_outlast_outages_behind_nginx(s: Scene) -> None:
    await hide_members(s)
    ingress = await nginx(s, as_in_manual=True)
    user, line = Shell.behind(s, ingress), "whoami --patience 30s"
    await user.run(line)
    ingress.network.silence(ingress.network.last_asked)
    await ingress.daemon.kill()
    command = await user.start(line)
    await asyncio.sleep(0.5)
    await ingress.daemon.start()
    await command.succeeds()

    ingress.network.mend()
    s.cluster.kill(0)
    command = await user.start(line)
    await asyncio.sleep(0.5)
    s.cluster.serve(0)
    await command.succeeds()


async def outlasts_idle_time(s: Scene, ingress: Proxy) -> None:
    user = only_through(s, ingress)
    driver = await s.own_driver(**user.variables)
    unused = await s.client_in(driver, endpoints=[ingress.url], ca=None)
    await (await unused.lock(s.name)).then("release")
    events = await user.start(f"watch {s.name}/late")
    async with keeping_lock_and_position(user, 2 * s.renewed):
        await asyncio.sleep(IDLE_SECONDS)
    await unused.lock(f"{s.name}/late")
    while "late" not in await events.line():
        pass


@lengthy
@slow
@needs("nginx")
@native_only
async def a_tunnel_outlasts_the_idle_timeout_of_nginx(s: Scene) -> None:
    s.avoid_kills()
    await outlasts_idle_time(s, await nginx(s, as_in_manual=True))


@lengthy
@slow
@needs("haproxy")
@native_only
async def a_tunnel_outlasts_the_idle_timeout_of_haproxy(s: Scene) -> None:
    s.avoid_kills()
    await outlasts_idle_time(s, await haproxy(s, as_in_manual=True))


async def stops_behind_hung_proxy(s: Scene, options: str, closes_at_server: bool) -> None:
    s.avoid_kills()
    ingress = await nginx(s, as_in_manual=True)
    stubborn = """sh -c 'trap "" TERM; echo $$; exec cat'"""
    holder = await only_through(s, ingress).start(f"lock {s.name} {options} -- {stubborn}")
    command = Path("/proc", await holder.line(), "exe")
    assert command.exists()
    ingress.daemon.freeze()
    if closes_at_server:
        ingress.network.cut()
    await s.rival()
    safe(not command.exists(), "the command runs beside the next holder")
    assert await holder.process.wait() == LOST, holder.errors


@lengthy
@slow
@needs("nginx")
@timed
@native_only
async def a_tunnel_that_hangs_stops_the_command_before_its_lease_ends(s: Scene) -> None:
    await stops_behind_hung_proxy(s, f"--ttl {2 * s.short}ms", closes_at_server=False)


@heavy
@needs("nginx")
@timed
@native_only
async def a_tunnel_that_hangs_stops_the_command_before_its_grace_period_ends(s: Scene) -> None:
    await stops_behind_hung_proxy(s, f"--ttl 1h --grace {2 * s.short}ms", closes_at_server=True)


@lengthy
@slow
@needs("nginx")
@timed
@native_only
async def a_tunnel_that_hangs_but_stays_open_stops_the_command_of_a_connection_lock(
    s: Scene,
) -> None:
    options = f"--ttl {2 * s.renewed}ms --grace {2 * s.short}ms"
    await stops_behind_hung_proxy(s, options, closes_at_server=False)


@lengthy
@heavy
@needs("nginx", "tinyproxy", "namespaces")
@native_only
async def a_tunnel_opens_from_far_away(s: Scene) -> None:
    await s.own_cluster()
    await s.cluster.operate("config", "set", "tunnel=off")
    ingress = await nginx(s, as_in_manual=True)
    proxy = await ForwardProxy.start(s, ingress.daemon.port)
    proxy.network.delay_answers(FAR_ROUND_TRIP_SECONDS)
    user = only_through(s, ingress).having(TENURE_PROXY=proxy.url)
    await user.as_admin().run("config set tunnel=on --patience 30s")
    await user.locks()
    await user.says("whoami", "program")
    await user.says(f"history {s.name}", "TIME")  # a server's memory has no time of day
