"""A lock with `release_on_exit`, whose server is cut off. A proxy cannot stand in for that."""

import asyncio

from api import until
from scene import LONG

from .holders import Library
from .site import Client, Site


def _library_of(client: Client) -> Library:
    assert isinstance(client.holder, Library)
    return client.holder


async def _wait_until_attached(client: Client, wanted: bool = True) -> None:
    async def is_as_wanted() -> bool:
        return await _library_of(client).is_attached() == wanted

    await until(is_as_wanted, pause=0.5)


async def release_on_exit_outlasts_a_cut(site: Site) -> None:
    """The cut lasts until each library has given up its silent connection."""
    await site.servers.start(1)
    [server] = site.servers.working
    await site.start_clients(server.machine.address)
    fences: dict[str, int] = {}

    async def lock(client: Client) -> None:
        library = _library_of(client)
        fences[client.name] = await library.lock(client.name, LONG, release_on_exit=True)
        await _wait_until_attached(client)

    async def holds_until_killed(client: Client) -> None:
        path = f"/v1/locks/{client.name}"
        rival = asyncio.create_task(site.servers.ask(f"POST {path}", ttl=LONG, wait=LONG))
        await _library_of(client).renew()
        holders = (await site.servers.ask(f"GET {path}"))["holders"]
        assert [holder["fence"] for holder in holders] == [fences[client.name]], "it has ended"
        assert await client.holder.is_held(), "it reports the loss of its lock"
        await client.holder.program.stop()
        await rival

    await site.each(lock)
    await server.machine.unplug()
    await site.each(lambda client: _wait_until_attached(client, wanted=False))
    await server.machine.plug_in()
    await site.each(_wait_until_attached)
    await site.each(holds_until_killed)
