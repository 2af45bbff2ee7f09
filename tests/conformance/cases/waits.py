"""Claims that wait, and how they are given up."""

import asyncio
import time
from collections.abc import Callable

from network import Network
from scene import LONG, Scene, refused

from .rules import case, http_only, timed


async def is_granted_despite(s: Scene, fault: Callable[[Network], None], within_ms: float) -> None:
    """A waiting claim keeps its position through a fault, and learns of its grant in time."""
    s.avoid_kills()
    first, client = await (await s.client()).lock(s.name), await s.client()
    second = client.lock(s.name, wait_ms=LONG)
    await s.sees(lambda view: view["waiting"])
    fault(client.network)
    third = (await s.client()).lock(s.name, wait_ms=LONG)
    await s.sees(lambda view: view["waiting"] == 2)
    await first.then("release")
    await asyncio.wait_for(second, within_ms / 1000)
    assert [holder["fence"] for holder in await s.holders()] == [second.fence]
    await second.then("release")
    assert (await third).fence > second.fence


@timed
async def a_waiting_claim_has_one_connection(s: Scene) -> None:
    s.avoid_kills()
    await s.rival()
    client = await s.client()
    claims = [client.lock(s.name, wait_ms=LONG) for _ in range(10)]
    await s.sees(lambda view: view["waiting"] == len(claims))
    counts = []
    for _ in range(70):
        await asyncio.sleep(0.1)
        counts.append(client.network.connections)
    assert sorted(counts)[len(counts) * 3 // 4] <= len(claims) + 2, counts
    assert (await s.view())["waiting"] == len(claims)
    for claim in claims:
        await claim.cancel()
        await refused(claim, "cancelled")


@timed
async def a_wait_ends_at_its_time(s: Scene) -> None:
    await s.rival()
    client, began = await s.client(), time.monotonic()
    await asyncio.gather(refused(client.lock(s.name, wait_ms=1500), "wait-timeout"), s.storm())
    assert time.monotonic() - began > 1.1  # a new leader may be 0.3 s ahead
    assert (await s.view())["waiting"] == 0


@http_only
@timed
async def a_turn_that_is_announced_after_the_wait_gives_the_lock(s: Scene) -> None:
    s.avoid_kills()
    first = await (await s.client()).lock(s.name)
    client = await s.client()
    second = client.lock(s.name, wait_ms=2000)
    # A request that has just arrived would get the lock at once.
    await s.sees(
        lambda view: second.is_answered or any(it["waiting_ms"] > 300 for it in view["waiters"])
    )
    client.network.silence(0, 1, 2)
    await asyncio.gather(first.then("release"), asyncio.sleep(1.8))  # beyond the end of the wait
    client.network.mend()
    assert (await second).fence > first.fence
    assert s.cluster.ca or b'"position":0' in b"".join(client.network.answered)


@case
async def a_wait_keeps_its_ticket_through_kills_and_cuts(s: Scene) -> None:
    first = await (await s.client()).lock(s.name)
    second = (await s.client()).lock(s.name, wait_ms=LONG)
    ticket = (await s.sees(lambda view: view["waiters"]))["waiters"][0]["ticket"]
    await s.storm()
    await s.storm()
    assert [waiter["ticket"] for waiter in (await s.view())["waiters"]] == [ticket]
    assert not second.is_answered
    await first.then("release")
    assert (await second).fence > first.fence


@timed
async def a_wait_outlasts_the_patience(s: Scene) -> None:
    s.avoid_kills()
    first = await (await s.client()).lock(s.name)
    second = (await s.client(patience_ms=s.short)).lock(s.name, wait_ms=LONG)
    await s.sees(
        lambda view: (
            second.is_answered or any(each["waiting_ms"] > 2 * s.short for each in view["waiters"])
        )
    )
    await first.then("release")
    assert (await second).fence > first.fence


@timed
async def a_wait_moves_away_from_a_frozen_server(s: Scene) -> None:
    # The server may hold an attempt for 2 s, which times out 2 s later.
    await is_granted_despite(s, lambda network: network.silence(network.last_asked), 2.5 * s.short)


@http_only
@timed
async def a_silent_server_does_not_use_up_the_timeout_of_a_wait(s: Scene) -> None:
    s.avoid_kills()
    client = await s.client()
    await (await client.lock(s.name)).then("release")
    client.network.silence(client.network.last_used)
    await client.lock(s.name, wait_ms=LONG, timeout_ms=s.short)


@timed
async def a_wait_replaces_a_connection_that_a_proxy_lost(s: Scene) -> None:
    # As above, and the same again if the next attempt uses a lost connection too.
    await is_granted_despite(s, Network.lose_connections, 3.5 * s.short)


@timed
async def a_cancelled_wait_leaves_the_queue(s: Scene) -> None:
    await s.rival()
    waiting = (await s.client()).lock(s.name, wait_ms=LONG)
    await s.sees(lambda view: view["waiting"])
    await s.storm()
    await waiting.cancel()
    await refused(waiting, "cancelled")
    async with asyncio.timeout(20):  # the servers drop a ticket without a client after 30 s
        await s.sees(lambda view: not view["waiting"])


@case
async def a_cancelled_claim_gives_back_a_grant_that_it_never_saw(s: Scene) -> None:
    client = await s.client()
    client.network.withhold_answers(s.holders)
    claim = client.lock(s.name, wait_ms=LONG)
    await s.sees(lambda view: view["holders"])
    await claim.cancel()
    await s.storm()
    client.network.cut()
    client.network.mend()
    await refused(claim, "cancelled")
    await s.sees(lambda view: view["state"] == "free")


@timed
async def a_killed_waiting_client_blocks_no_other(s: Scene) -> None:
    first = await (await s.client()).lock(s.name)
    doomed = await s.client(own_process=True)
    doomed.lock(s.name, 500, LONG)
    await s.sees(lambda view: view["waiting"])
    await doomed.driver.program.stop()
    await s.storm()
    await first.then("release")
    released = time.monotonic()
    assert await s.rival() - released < 4  # the servers keep a lock for 5 s after a 202
