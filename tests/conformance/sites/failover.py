"""The failover table's faults, and its rows in which the clients reach the servers directly."""

import asyncio
import signal
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

from api import until

from .holders import DEFAULT_TTL_MS
from .servers import NAME, Server, Servers
from .site import Client, Site

# A fault comes shortly before the first renewal.
FAULT_SECONDS = DEFAULT_TTL_MS / 3000 - 2


@dataclass
class Way:
    """How the clients reach the cluster."""

    address: str
    variables: dict[str, str] = field(default_factory=dict)


Row = Callable[[Site], Awaitable[Way]]
Fault = Callable[[Servers, Server], Awaitable[None]]


async def one_address(site: Site) -> Way:
    await site.servers.start(3)
    return Way(f"{site.servers.working[0].machine.address}:7601")


async def one_name(site: Site) -> Way:
    await site.servers.start(3)
    site.names.names[NAME] = [server.machine for server in site.servers.working]
    return Way(NAME)


async def host_names(site: Site) -> Way:
    await site.servers.start(3, advertises_names=True)
    return Way(",".join(f"{server.name}:7601" for server in site.servers.working))


async def killed(_: Servers, victim: Server) -> None:
    await victim.program.stop()


async def paused(_: Servers, victim: Server) -> None:
    victim.program.process.send_signal(signal.SIGSTOP)


async def drained(servers: Servers, victim: Server) -> None:
    await servers.ask(f"POST /v1/members/{victim.machine.number}:drain")


async def cut_off(servers: Servers, victim: Server) -> None:
    """From the other servers. Clients still reach it."""
    others = [server.machine for server in servers.working]
    drops = [other.drop_packets_to(victim.machine) for other in others]
    await asyncio.gather(victim.machine.drop_packets_to(*others), *drops)


async def packets_dropped(_: Servers, victim: Server) -> None:
    await victim.machine.unplug()


ROWS: list[Row] = [one_address, one_name, host_names]
FAULTS: list[Fault] = [killed, paused, packets_dropped, drained, cut_off]


async def until_not_ready(servers: Servers, victim: Server) -> None:
    async def has_failed() -> bool:
        return not await servers.is_ready(victim)

    await until(has_failed)


async def _set_refusal(site: Site, servers: list[Server], is_refused: bool) -> None:
    machines = [server.machine for server in servers]
    await site.each(lambda client: client.machine.set_refusal(machines, is_refused))


async def cell(row: Row, fault: Fault, site: Site) -> None:
    """All clients use the leader, since they reach no other server until it fails."""
    way = await row(site)
    victim, *others = site.servers.working
    site.servers.avoid(victim)
    await _set_refusal(site, others, is_refused=True)
    await site.lock(way.address, **way.variables)

    async def uses_the_victim(client: Client) -> None:
        assert await client.machine.peers() == {victim.machine.address}

    oldest_ms = max((lease["held_ms"] for lease in (await site.leases()).values()), default=0)
    await asyncio.sleep(FAULT_SECONDS - oldest_ms / 1000)
    await site.each(uses_the_victim)
    before = await site.leases()
    await _set_refusal(site, others, is_refused=False)
    await fault(site.servers, victim)
    await until_not_ready(site.servers, victim)
    await site.each(lambda client: client.outlasts(before[client.name]))
