"""Zones that belong to another group of servers."""

from api import until
from scene import LONG, Scene

from .rules import http_only, timed


@http_only
@timed
async def a_client_follows_its_zone_and_outlasts_the_configured_server(s: Scene) -> None:
    home = await s.own_cluster()
    await home.ask("PUT /v1/zones/shop")
    perth = await home.add_group("perth")
    client = await s.client(zone="shop", discovery=None)
    lock = await client.lock(s.name, s.renewed)
    await home.move("shop", "perth")
    await perth.is_ready()
    await client.lock(f"{s.name}/forwarded")
    home.freeze()

    async def held_ms() -> int:
        holders = (await perth.ask(f"GET /v1/zones/shop/locks/{s.name}"))["holders"]
        assert holders, "it was not renewed"
        return int(holders[0]["held_ms"])

    frozen = await held_ms()
    await client.lock(f"{s.name}/direct", wait_ms=LONG)

    async def has_outlasted_its_ttl() -> bool:
        return await held_ms() > frozen + s.renewed

    await until(has_outlasted_its_ttl)
    assert await lock.is_held()
    await lock.then("release")
