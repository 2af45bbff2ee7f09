"""What clients must do in a real network, apart from the failover table."""

import os
from pathlib import Path

from api import until
from program import Program
from scene import refused

from .balancer import TRUST
from .failover import Way, cell, one_name, paused
from .servers import NAME, Server, Servers
from .site import Client, Site

MACHINE_FILE = Path("/etc/tenure/client.toml")
WARNING = "no cluster is configured"
NO_DISCOVERY = {"TENURE_DISCOVERY": "off"}


def _configure(text: str) -> None:
    MACHINE_FILE.parent.mkdir()
    MACHINE_FILE.write_text(text)


async def all_servers_are_replaced(site: Site) -> None:
    """One by one, with one renewal after each."""
    await site.servers.start(3)
    await site.lock(site.servers.working[0].machine.address)
    for old in site.servers.working.copy():
        await site.servers.add()
        await site.servers.remove(old)
        await site.each(Client.renews)
    await site.each(Client.finish)


async def one_name_is_enough_without_discovery_and_name_server(site: Site) -> None:
    async def row(site: Site) -> Way:
        return Way((await one_name(site)).address, variables=NO_DISCOVERY)

    async def fault(servers: Servers, victim: Server) -> None:
        site.names.is_silent = True
        await paused(servers, victim)

    await cell(row, fault, site)


async def a_name_moves_to_another_server(site: Site) -> None:
    async def row(site: Site) -> Way:
        await site.servers.start(3)
        site.names.names[NAME] = [site.servers.working[0].machine]
        return Way(NAME, variables=NO_DISCOVERY)

    async def fault(servers: Servers, victim: Server) -> None:
        site.names.names[NAME] = [servers.working[0].machine]
        await paused(servers, victim)

    await cell(row, fault, site)


async def a_key_from_a_file_goes_only_to_its_cluster(site: Site) -> None:
    """Not to an address from a variable, even if the system's authorities vouch for that."""
    await site.servers.start(1)
    [server] = site.servers.working
    balancer = await site.add_balancer(reads_http=True)
    _configure(f'endpoints = ["{server.http}"]\napi_key = "{site.servers.api_key}"\n')

    async def play(client: Client) -> None:
        await client.start(TENURE_URLS=f"https://{NAME}:7600", **TRUST)
        await refused(client.lock(), "unavailable")
        await client.start(TENURE_URLS=f"https://{server.name}:7600", **TRUST)
        await client.lock()
        await client.finish()

    await site.each(play)
    assert not await balancer.used(), "a client has sent a request to the balancer"


async def _warnings(client: Client, **variables: str) -> list[str]:
    await client.start(**variables)
    await client.lock()
    await client.holder.finish()
    return [line for line in client.holder.program.errors.splitlines() if WARNING in line]


async def _serve_on_loopback(client: Client, *words: str) -> Program:
    command = [os.environ["TENURE"], "serve", *words, "--data", f"/run/{client.name}{words[0]}"]
    server = await client.machine.start(*command, variables={})

    async def listens() -> bool:
        assert server.process.returncode is None, server.errors
        return await client.machine.listens_at(7601)

    await until(listens)
    return server


async def the_default_address_gets_a_warning(site: Site) -> None:
    """Unless its server is one for development."""

    async def without_a_file(client: Client) -> None:
        server = await _serve_on_loopback(client, "--dev")
        assert not await _warnings(client)
        await server.stop()
        await _serve_on_loopback(client, "--bootstrap", "--listen", "127.0.0.1:7600")
        warnings = await _warnings(client)
        assert len(warnings) == 1, client.holder.program.errors
        assert "TENURE_ENDPOINTS" in warnings[0] and str(MACHINE_FILE) in warnings[0], warnings
        assert await _warnings(client, **NO_DISCOVERY)
        assert not await _warnings(client, TENURE_ENDPOINTS="127.0.0.1:7601")

    async def with_a_file(client: Client) -> None:
        await client.start()
        await client.lock()
        await client.lease()
        await client.finish()
        assert WARNING not in client.holder.program.errors

    await site.each(without_a_file)
    await site.servers.start(1)
    address = site.servers.working[0].machine.address
    _configure(f'endpoints = ["{address}"]\napi_key = "{site.servers.api_key}"\n')
    await site.each(with_a_file)
