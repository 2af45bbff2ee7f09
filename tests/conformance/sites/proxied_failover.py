"""The failover table's rows in which the clients reach only a proxy or a load balancer."""

import asyncio
import time
from collections.abc import Awaitable, Callable

from .balancer import TRUST
from .failover import Fault, Way, until_not_ready
from .holders import COMMAND_LINE, Library
from .servers import NAME
from .site import Client, Site

# The shortest ttl for which the manual promises that the loss of a server costs no lock.
TTL_MS = 10_000
RENEWAL_SECONDS = TTL_MS / 3000
# A fault comes so long before a renewal, which leaves a proxy no time to notice it.
WARNING_SECONDS = 0.4
# Each new connection has a chance of about a third to lead to a certain server.
RECONNECTIONS_MAX = 60

Row = Callable[[Site], Awaitable[Way]]


async def nginx(site: Site) -> Way:
    await site.add_ingress("nginx")
    return Way(f"https://{NAME}", TRUST)


async def haproxy(site: Site) -> Way:
    await site.add_ingress("haproxy")
    return Way(f"https://{NAME}", TRUST)


async def tcp_balancer(site: Site) -> Way:
    await site.add_balancer(reads_http=False)
    return Way(f"{NAME}:7601")


ROWS: list[Row] = [nginx, haproxy, tcp_balancer]
ROLES = ("leader", "follower")


async def _renew(client: Client) -> None:
    if isinstance(client.holder, Library):
        await client.holder.renew()


async def _requests(site: Site, operation: str) -> int:
    """How many the servers that will not fail have answered."""
    servers = site.servers
    return sum([await servers.request_count(server, operation) for server in servers.working])


async def _uses_victim(site: Site, client: Client, take: Callable[[], Awaitable[None]]) -> bool:
    """Takes the client's lock. A proxy may send a library's claim elsewhere than its renewals."""
    operation = "acquire" if client.name == COMMAND_LINE else "renew"
    before = await _requests(site, operation)
    await take()
    await _renew(client)
    return await _requests(site, operation) == before


async def _lock_at_victim(site: Site, client: Client) -> None:
    """The client connects anew until the proxy leads it to the server that will fail."""
    for take in [client.lock] + [client.lock_again] * RECONNECTIONS_MAX:
        if await _uses_victim(site, client, take):
            return
    await client.finish()
    raise AssertionError("its new connections do not reach each server")


async def _renew_at_victim(site: Site) -> None:
    before = await _requests(site, "renew")
    await site.each(Client.renews)
    assert await _requests(site, "renew") == before, "a client renews at another server"


async def cell(row: Row, fault: Fault, role: str, site: Site) -> None:
    """All clients use the server that fails, which has this role."""
    site.ttl_ms = TTL_MS
    await site.servers.start(3)
    leader, follower, _ = site.servers.working
    members = [server.machine for server in site.servers.working]
    await site.each(lambda client: client.machine.drop_packets_to(*members))
    way = await row(site)
    victim = leader if role == "leader" else follower
    site.servers.avoid(victim)
    await site.start_clients(way.address, **way.variables)
    await site.each_in_turn(lambda client: _lock_at_victim(site, client))

    await site.each(_renew)  # in step with `tenure lock`, which was the last to take its lock
    fault_time = time.monotonic() + 2 * RENEWAL_SECONDS - WARNING_SECONDS
    await _renew_at_victim(site)
    await site.servers.make_leader(leader)  # a busy machine may have caused an election
    before = await site.leases()
    await asyncio.sleep(fault_time - time.monotonic())
    await fault(site.servers, victim)

    await asyncio.gather(site.each(Client.gets_another_lock), until_not_ready(site.servers, victim))
    await site.each(lambda client: client.outlasts(before[client.name]))
