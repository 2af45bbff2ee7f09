"""A client with several addresses prefers the server that answers clearly sooner."""

import asyncio
import statistics
import time

from scene import LONG, Client, Scene

from .rules import http_only, lengthy, slow, timed

# A client measures after 10 s, and confirms a gain after as many again.
TWO_MEASUREMENTS_SECONDS = 28


async def server_in_use(s: Scene, client: Client) -> int:
    """The one that gives most of a few answers. Others may answer a measurement meanwhile."""
    servers = []
    for _ in range(5):
        await client.send("verify", name=s.name, fence="1")
        servers.append(client.network.last_used)
        await asyncio.sleep(0.2)
    return statistics.mode(servers)


@lengthy
@slow
@http_only
@timed
async def a_client_moves_to_the_quickest_server_beside_a_waiting_claim(s: Scene) -> None:
    s.avoid_kills()
    first = await (await s.client()).lock(s.name)
    client = await s.client()
    client.network.delay_answers(0.08, 0, 1)
    second = client.lock(s.name, wait_ms=LONG)
    [waiter] = (await s.sees(lambda view: view["waiting"]))["waiters"]
    assert await server_in_use(s, client) == 0
    while await server_in_use(s, client) != 2:
        pass
    for _ in range(5):  # the answers to the claim must not draw it back
        assert await server_in_use(s, client) == 2
    assert [each["ticket"] for each in (await s.view())["waiters"]] == [waiter["ticket"]]
    await first.then("release")
    await (await second).then("release")


@lengthy
@slow
@http_only
@timed
async def a_client_stays_if_the_quickest_server_gains_little(s: Scene) -> None:
    s.avoid_kills()
    client = await s.client()
    client.network.delay_answers(0.3)  # so that a fifth exceeds the noise of a busy machine
    client.network.delay_answers(0.29, 2)
    used = await server_in_use(s, client)
    end = time.monotonic() + TWO_MEASUREMENTS_SECONDS
    while time.monotonic() < end:
        assert await server_in_use(s, client) == used
