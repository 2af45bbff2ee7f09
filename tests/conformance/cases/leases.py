"""Renewals, and how a holder learns that it has lost its lock."""

import asyncio
import contextlib
import signal
import time

from scene import LONG, Refused, Scene, refused, safe

from .rules import case, http_only, lengthy, loss_of, slow, stops_first, timed, tls_only

DAY = 86_400_000


@timed
async def renewals_keep_a_lock_through_kills_and_cuts(s: Scene) -> None:
    lock = await (await s.client()).lock(s.name, s.renewed)
    rival = asyncio.create_task(s.rival())
    for _ in range(3):
        await asyncio.gather(s.storm(), asyncio.sleep(s.renewed / 2500))
    if rival.done():  # a slow machine may cost the lock, but the holder must have stopped
        await stops_first(lock, rival)
    assert await lock.is_held()
    await lock.then("release")
    await rival


@lengthy
@slow
@timed
async def a_short_lease_outlives_its_server_but_not_its_holder(s: Scene) -> None:
    cluster = await s.own_cluster(3)
    client, ttl_ms = await s.client(own_process=True), s.short * 5 // 3
    lock = await client.lock(s.name, ttl_ms)
    cluster.kill(client.network.last_used)
    await s.outlasts(lock, 2 * ttl_ms)
    await client.driver.program.stop()
    assert all(holder["remaining_ms"] <= ttl_ms for holder in await s.holders())
    await s.rival()


@timed
async def renewals_go_around_a_silent_server(s: Scene) -> None:
    client = await s.client()
    lock = await client.lock(s.name, s.renewed)
    client.network.silence(client.network.last_used)
    view = await s.sees(
        lambda view: not view["holders"] or view["holders"][0]["held_ms"] > s.renewed
    )
    assert await lock.is_held()
    safe(view["holders"], "it is held after its end")
    await lock.then("release")


@timed
async def renewals_keep_a_lock_when_answers_become_slow(s: Scene) -> None:
    s.avoid_kills()
    client, ttl_ms = await s.client(), s.short * 7 // 5
    lock = await client.lock(s.name, ttl_ms)
    if client.driver.name == "rust":
        # It has one connection, which it leaves after a sixth of the ttl, or 2 s of silence.
        client.network.delay_answers(min(ttl_ms / 10_000, 1))
    else:
        # The first attempt is answered in time, though after its timeout. A second would not be.
        # With a long ttl, it must also outlast the second, which times out after 2 s + 2 s.
        client.network.delay_answers(min(ttl_ms / 3500, 5))
    # Later renewals need the connection of the first, since a new handshake would take too long.
    view = await s.sees(
        lambda view: not view["holders"] or view["holders"][0]["held_ms"] > 2 * ttl_ms
    )
    assert await lock.is_held()
    safe(view["holders"], "it is held after its end")
    with contextlib.suppress(Refused):  # a slow TLS handshake may outlast the lease
        await lock.then("release")


@lengthy
@slow
@http_only
@tls_only
async def a_measurement_does_not_take_the_connection_of_slow_renewals(s: Scene) -> None:
    s.short = 15_000  # so that the first measurement falls into the lease
    await renewals_keep_a_lock_when_answers_become_slow(s)


@timed
async def several_locks_are_granted_renewed_and_released_together(s: Scene) -> None:
    names = [f"{s.name}/z", s.name, f"{s.name}/a, b&c"]  # the servers know the set by the second
    ann, bob = await s.client(), await s.client()
    first = await ann.lock(names[2])
    await refused(bob.send("lock", names=names, ttl_ms=LONG, wait_ms=0), "held")
    together = bob.send("lock", names=names, ttl_ms=s.renewed, wait_ms=LONG)
    view = await s.sees(lambda view: view["waiting"])
    assert not view["holders"]
    await first.then("release")
    await together
    await s.sees(lambda view: not view["holders"] or view["holders"][0]["held_ms"] > s.renewed)
    fences = [[each["fence"] for each in (await s.view(name))["holders"]] for name in names]
    assert await together.is_held()
    safe(fences == [[together.fence]] * 3, f"it is held, but the servers have {fences}")
    await together.then("release")
    assert [(await s.view(name))["state"] for name in names] == ["free"] * 3


@timed
async def a_grant_after_a_wait_longer_than_its_ttl_is_good(s: Scene) -> None:
    first = await (await s.client()).lock(s.name)
    second = (await s.client()).lock(s.name, s.renewed, LONG)
    await s.sees(lambda view: view["waiters"] and view["waiters"][0]["waiting_ms"] > s.renewed)
    await first.then("release")
    await second
    view = await s.view()
    assert await second.is_held()
    safe(view["holders"], "it is held after its end")
    await second.then("release")


@timed
async def a_holder_without_network_stops_first(s: Scene) -> None:
    client = await s.client()
    lock = await client.lock(s.name, s.short)
    client.network.silence(0, 1, 2)
    await stops_first(lock, s.rival())
    client.network.mend()
    with contextlib.suppress(Refused):
        await lock.then("release")
    assert (await s.view())["holders"][0]["fence"] > lock.fence


@timed
async def a_holder_that_does_not_renew_stops_first(s: Scene) -> None:
    lock = await (await s.client()).lock(s.name, s.short, renew=False)
    await stops_first(lock, s.rival())


@timed
async def a_lock_that_is_renewed_by_hand_lasts_until_its_holder_hangs(s: Scene) -> None:
    s.avoid_kills()
    lock = await (await s.client()).lock(s.name, s.short, renew=False)
    await lock.then("renew", ttl_ms=2 * s.short)
    await s.outlasts(lock, s.short)
    await lock.then("renew")  # for the new ttl
    await s.outlasts(lock, 2 * s.short)
    await stops_first(lock, s.rival())
    await refused(lock.then("renew"), "lost")


@timed
async def a_holder_that_shortens_its_lease_stops_first_without_the_answer(s: Scene) -> None:
    s.avoid_kills()
    client = await s.client()
    lock = await client.lock(s.name, renew=False)
    await lock.then("renew")

    async def is_shortened() -> bool:
        return all(holder["remaining_ms"] <= s.short for holder in await s.holders())

    client.network.withhold_answers(is_shortened)
    lock.then("renew", ttl_ms=s.short)
    await stops_first(lock, s.rival())


@timed
async def automatic_renewals_follow_a_ttl_that_is_set_by_hand(s: Scene) -> None:
    s.avoid_kills()
    lock = await (await s.client()).lock(s.name)
    await lock.then("renew", ttl_ms=s.short)
    await s.outlasts(lock, 3 * s.short // 2)
    assert (await s.holders())[0]["remaining_ms"] <= s.short
    await lock.then("release")


@timed
async def a_late_answer_does_not_prolong_a_lease(s: Scene) -> None:
    s.avoid_kills()  # a kill would delay the answer for longer than the lease
    client = await s.client()
    client.network.withhold_answers(s.holders)
    lock = client.lock(s.name, s.short, renew=False)
    async with asyncio.timeout(s.renewed / 1000):  # a slow runner may miss the grant
        await s.sees(lambda view: view["holders"])
    await asyncio.sleep(s.short / 2000)
    client.network.mend()
    await stops_first(await lock, s.rival())


@timed
async def a_stopped_process_knows_at_its_first_check(s: Scene) -> None:
    client = await s.client(own_process=True)
    lock = await client.lock(s.name, s.short)
    client.driver.program.process.send_signal(signal.SIGSTOP)
    rival = asyncio.create_task(s.rival())
    await rival
    client.network.silence(0, 1, 2)
    check = lock.then("check")
    client.driver.program.process.send_signal(signal.SIGCONT)
    safe(not (await check).ok["held"], "it is held after the rival's grant")
    await stops_first(lock, rival, is_paused=True)


@timed
async def a_blocked_program_knows_at_its_first_check(s: Scene) -> None:
    client = await s.client(own_process=True)
    lock = await client.lock(s.name, s.short)
    client.network.silence(0, 1, 2)  # another thread might renew
    rival = asyncio.create_task(s.rival())
    safe(not (await lock.then("check", block_ms=s.short)).ok["held"], "it is held after its ttl")
    await stops_first(lock, rival, is_paused=True)


@timed
async def the_holder_of_a_revoked_lock_stops_first(s: Scene) -> None:
    lock = await (await s.client()).lock(s.name, 2 * s.short)
    await s.cluster.ask(f"POST /v1/locks/{s.name}:revoke", fence=lock.fence, after="1s", reason="x")
    await stops_first(lock, s.rival())


@http_only
@timed
async def the_holder_of_a_revoked_lock_gets_its_time_to_stop(s: Scene) -> None:
    s.avoid_kills()
    ttl_ms = 2 * s.short
    lock = await (await s.client()).lock(s.name, ttl_ms)
    path = f"/v1/locks/{s.name}:revoke"
    await s.cluster.ask(f"POST {path}", fence=lock.fence, after=ttl_ms, reason="x")
    margin = await s.rival() - (await loss_of(lock))["untold"]
    assert 1000 * margin > 0.8 * min(ttl_ms / 4, 4000), margin  # a timer may be late


@timed
async def the_holder_of_a_taken_lock_is_told_before_its_ttl_ends(s: Scene) -> None:
    began = time.monotonic()
    lock = await (await s.client()).lock(s.name, 8 * s.short)
    path = f"/v1/locks/{s.name}:force-unlock"
    await s.cluster.ask(f"POST {path}", fence=lock.fence, hard=True, reason="x")
    await s.storm()
    lost = await loss_of(lock)
    safe(not await lock.is_held(), "it is held after its loss")
    # Slow servers delay the refusal. A client that ignores it is too late with every ttl.
    assert lost["untold"] < began + 6 * s.short / 1000
    assert began < lost["trusted"] <= lost["untold"]


@timed
async def the_release_of_a_lost_lock_does_not_wait_for_the_servers(s: Scene) -> None:
    client = await s.client()
    lock = await client.lock(s.name, s.short)
    client.network.silence(0, 1, 2)
    await loss_of(lock)
    with contextlib.suppress(Refused):
        await asyncio.wait_for(lock.then("release"), s.short / 1500)  # 1 s, and as much to spare


@case
async def a_lease_of_30_days_is_neither_lost_nor_renewed_at_once(s: Scene) -> None:
    """Its milliseconds overflow a timer of 31 bits."""
    s.avoid_kills()
    client = await s.client()
    for renew in (True, False):
        lock = await client.lock(s.name, 30 * DAY, renew=renew)
        await s.outlasts(lock, 1500)
        [holder] = await s.holders()
        # Both are rounded down. A renewal would raise their sum.
        assert 30 * DAY - 1 <= holder["held_ms"] + holder["remaining_ms"] <= 30 * DAY, holder
        await lock.then("release")
        assert not await s.holders()
    assert "Overflow" not in s.driver.program.errors


@http_only
@case
async def a_minimum_time_that_no_release_could_name_takes_no_lock(s: Scene) -> None:
    error = await refused((await s.client()).lock(s.name, at_least_ms=DAY + 1))
    assert "24 hours" in error.detail and not await s.holders(), error
