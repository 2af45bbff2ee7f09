"""Clients, where a firewall drops the packets of all ports but one."""

from pathlib import Path

from api import until

from .balancer import TRUST
from .machines import Machine
from .servers import NAME
from .site import Client, Site

_FRONT = "global\n maxconn 200\n nbthread 1\nlisten front\n"


async def _run(machine: Machine, line: str) -> str:
    program = await machine.start(*line.split(), variables={})
    said = await program.output.read()
    await program.succeeds()
    return said.decode()


async def _drop_answers(site: Site, machine: Machine, ports: str) -> None:
    for client in site.clients:
        await _run(machine, f"ip rule add to {client.machine.address} sport {ports} blackhole")


async def _ports(client: Client) -> set[int]:
    rows = await _run(client.machine, "ss -Htn state established")
    return {int(row.rpartition(":")[2]) for row in rows.splitlines()}


async def _lock_through(site: Site, address: str, port: int, **variables: str) -> None:
    async def uses_the_port(client: Client) -> None:
        async def look() -> bool:
            return await _ports(client) == {port}

        await until(look)

    await site.lock(address, **variables)
    await site.each(uses_the_port)
    await site.each(Client.finish)


async def one_open_port_is_enough(site: Site) -> None:
    await site.servers.start(1)
    [server] = site.servers.working
    for address in (server.http, f"https://{server.name}:7600"):
        await _lock_through(site, address, 7601)
    await _drop_answers(site, server.machine, "7601")
    for address in (server.http, f"https://{server.name}:7600"):
        await _lock_through(site, address, 7600)

    await _drop_answers(site, server.machine, "7600")
    ingress = await site.add_ingress("haproxy")
    for ports in ("1-442", "444-65534"):
        await _drop_answers(site, ingress, ports)
    await _lock_through(site, f"https://{NAME}", 443, **TRUST)


async def port_443_is_an_ingress_or_a_native_port(site: Site) -> None:
    """Each machine in front passes one port on to the server's HTTP port."""
    await site.servers.start(1)
    [server] = site.servers.working
    file = Path("/run/client.toml")
    file.touch()
    variables = {"TENURE_CLIENT_FILE": str(file), "TENURE_API_KEY": site.servers.api_key}
    await site.each(lambda client: client.start(**variables))

    async def lock_at(number: int, port: int, dropped: str = "") -> None:
        front = await Machine.add(number)
        if dropped:
            await _drop_answers(site, front, dropped)
        settings = Path(f"/run/front{number}.cfg")
        settings.write_text(f"{_FRONT} bind :{port}\n server only {server.http}\n")
        site.logged.append(
            ("front", await front.start("haproxy", "-db", "-f", settings, variables={}))
        )
        await until(lambda: front.listens_at(port))
        file.write_text(f'endpoints = ["{front.address}:443"]\ndiscovery = false\n')
        await site.each(lambda client: client.holder.lock(f"{client.name}/{number}"))

    await lock_at(97, 442)
    await lock_at(98, 442, dropped="443")
    await lock_at(99, 443, dropped="442")
