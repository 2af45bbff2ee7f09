"""The cases, which every client must pass.

They run side by side, so each also meets the kills of the others. They judge by order, fences and
the machine's monotonic clock. A slow machine may fail a `timed` case, but never makes it `Unsafe`.
"""

import asyncio
import contextlib
import itertools
import signal
import time
from collections.abc import Awaitable, Callable

from cluster import Json, until
from scene import LONG, Call, Refused, Scene, Unsafe, refused, safe

Case = Callable[[Scene], Awaitable[None]]
CASES: list[Case] = []
TIMED: list[Case] = []
# A holder that has not reported its loss for so long never will.
LOSS_SECONDS = 60


def case(function: Case) -> Case:
    CASES.append(function)
    return function


def timed(function: Case) -> Case:
    """A case that needs the processor in time. The runner may repeat it with longer ttls."""
    TIMED.append(function)
    return case(function)


async def loss_of(lock: Call) -> Json:
    """The holder's report of a loss that has occurred."""
    try:
        return await asyncio.wait_for(lock.event(), LOSS_SECONDS)
    except TimeoutError:
        raise Unsafe("it is never told of its loss") from None


def check_loss(lost: Json, deadline: float, is_paused: bool = False) -> None:
    """A holder neither trusts its lock at the deadline, nor works on without having been told."""
    safe(lost["trusted"] < deadline, f"it was held {lost['trusted'] - deadline:.3f} s too long")
    safe(is_paused or lost["untold"] < deadline, f"told {lost['untold'] - deadline:.3f} s too late")


async def stops_first(lock: Call, rival: Awaitable[float], is_paused: bool = False) -> None:
    """The holder's last step of work comes before the rival has the lock."""
    granted = await rival
    check_loss(await loss_of(lock), granted, is_paused)
    safe(not (await lock.then("check")).ok["held"], "it is held after its loss")


# Time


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
async def a_late_answer_does_not_prolong_a_lease(s: Scene) -> None:
    client = await s.client()
    client.network.withhold_answers(s.name)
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
    client.driver.process.send_signal(signal.SIGSTOP)
    rival = asyncio.create_task(s.rival())
    await rival
    client.network.silence(0, 1, 2)
    check = lock.then("check")
    client.driver.process.send_signal(signal.SIGCONT)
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


@timed
async def the_holder_of_a_taken_lock_is_told_before_its_ttl_ends(s: Scene) -> None:
    began = time.monotonic()
    lock = await (await s.client()).lock(s.name, 8 * s.short)
    path = f"/v1/locks/{s.name}:force-unlock"
    await s.cluster.ask(f"POST {path}", fence=lock.fence, hard=True, reason="x")
    await s.storm()
    lost = await loss_of(lock)
    check_loss(lost, began + 6 * s.short / 1000)
    safe(not await lock.is_held(), "it is held after its loss")
    assert began < lost["trusted"] <= lost["untold"]


# Locks


@case
async def a_lock_has_one_holder_and_its_fence_grows(s: Scene) -> None:
    ann, bob = await s.client(), await s.client()
    first = await ann.lock(s.name)
    await s.storm()
    await refused(bob.lock(s.name), "held")
    assert await first.is_held()
    assert [holder["fence"] for holder in (await s.view())["holders"]] == [first.fence]
    await first.then("release")
    assert (await bob.lock(s.name)).fence > first.fence


@case
async def contenders_take_turns(s: Scene) -> None:
    turns: list[tuple[int, float, float]] = []
    storms = asyncio.gather(s.storm(), s.storm())

    async def contend() -> None:
        client = await s.client()
        for turn in itertools.count():
            lock = await client.lock(s.name, wait_ms=LONG)
            began = time.monotonic()
            await asyncio.sleep(0.1)  # the work
            assert await lock.is_held()
            turns.append((lock.fence, began, time.monotonic()))
            await lock.then("release")
            if turn >= 2 and storms.done():
                return

    await asyncio.gather(storms, contend(), contend(), contend())
    for (fence, _, ended), (later, began, _) in itertools.pairwise(sorted(turns)):
        safe(fence < later and ended < began, "two had their turns at once")


@timed
async def a_wait_ends_at_its_time(s: Scene) -> None:
    await s.rival()
    client, began = await s.client(), time.monotonic()
    await asyncio.gather(refused(client.lock(s.name, wait_ms=1500), "wait-timeout"), s.storm())
    assert time.monotonic() - began > 1.1  # a new leader may be 0.3 s ahead
    assert (await s.view())["waiting"] == 0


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


@case
async def readers_share_a_lock_that_a_writer_waits_for(s: Scene) -> None:
    ann, bob = await s.client(), await s.client()
    readers = [await client.lock(s.name, shared=True) for client in (ann, bob)]
    writer = bob.lock(s.name, wait_ms=LONG)
    await readers[0].then("release")
    await s.storm()
    assert not writer.is_answered
    await readers[1].then("release")
    await writer
    await refused(ann.lock(s.name, shared=True), "held")


@case
async def a_semaphore_gives_out_its_permits(s: Scene) -> None:
    client = await s.client()
    two = await client.lock(s.name, permits=2, capacity=3)
    await s.storm()
    await refused(client.lock(s.name, permits=2, capacity=3), "held")
    await client.lock(s.name, permits=1, capacity=3)
    await refused(client.lock(s.name, permits=1, capacity=4), "has-capacity")
    await two.then("release")
    await client.lock(s.name, permits=2, capacity=3)


@case
async def names_arrive_as_they_are(s: Scene) -> None:
    client = await s.client()
    for name in (f"{s.name}/../b", f"{s.name}/a b?c#d%2F+\\ü🔒:verify"):
        lock = await client.lock(name)
        assert (await s.view(name))["holders"][0]["fence"] == lock.fence
        await lock.then("release")
        assert (await s.view(name))["state"] == "free"


@case
async def a_zone_has_its_own_locks(s: Scene) -> None:
    await s.cluster.configure(f"PUT /v1/zones/{s.name}", locks=10)
    await s.storm()
    await s.rival()
    lock = await (await s.client(zone=s.name)).lock(s.name)
    view = await s.cluster.ask(f"GET /v1/zones/{s.name}/locks/{s.name}")
    assert view["holders"][0]["fence"] == lock.fence
    await lock.then("release")


# Lost answers and abandoned claims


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
    client.network.withhold_answers(s.name)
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
    await doomed.driver.stop()
    await s.storm()
    await first.then("release")
    released = time.monotonic()
    assert await s.rival() - released < 4  # the servers keep a lock for 5 s after a 202


@case
async def a_claim_whose_answer_is_lost_is_granted_once(s: Scene) -> None:
    client = await s.client()
    client.network.withhold_answers(s.name)
    lock = client.lock(s.name, permits=1, capacity=5)
    fence = (await s.sees(lambda view: view["holders"]))["holders"][0]["fence"]
    await s.storm()
    client.network.mend()
    assert (await lock).fence == fence
    assert len((await s.view())["holders"]) == 1


@case
async def a_push_and_a_done_whose_answers_are_lost_count_once(s: Scene) -> None:
    async def is_empty() -> bool:
        return not await s.items()

    client = await s.client()
    client.network.withhold_answers(s.name)
    push = client.send("push", queue=s.name, data="once")
    await until(s.items)
    await s.storm()
    client.network.mend()
    assert [(await push).ok["item"]] == [item["item"] for item in await s.items()]
    item = await client.take(s.name)
    client.network.withhold_answers(s.name)
    done = item.then("done")
    await until(is_empty)
    await s.storm()
    client.network.mend()
    await done


@timed
async def a_push_that_a_proxy_kept_for_ten_seconds_takes_no_effect(s: Scene) -> None:
    s.cluster = s.clusters.calm
    client = await s.client(patience_ms=s.short)
    await client.send("push", queue=s.name, data="first")  # its answer has a recent index
    client.network.keep_requests()
    await refused(client.send("push", queue=s.name, data="kept"), "unavailable")
    await s.cluster.ask(f"POST /v1/locks/{s.name}", ttl=10_500)
    await s.rival()  # which waits for 10.5 s of agreed time
    refusal = asyncio.create_task(client.network.deliver_until_late(s.name))

    async def is_decided() -> bool:
        return refusal.done() or len(await s.items()) > 1

    await until(is_decided)
    safe(len(await s.items()) == 1, "its late copy was executed")
    await refusal


@case
async def a_request_without_servers_fails_after_the_patience(s: Scene) -> None:
    client = await s.client(patience_ms=1000)
    client.network.silence(0, 1, 2)
    await refused(client.lock(s.name), "unavailable")


# Queues, limits and elections


@case
async def a_channel_gives_its_items_in_order_until_they_are_done(s: Scene) -> None:
    client = await s.client()
    await refused(client.take(s.name, wait_ms=0), "no-item")
    first = client.take(s.name)
    await s.storm()
    ids = [(await client.send("push", queue=s.name, data=data)).ok["item"] for data in "äb"]
    await first
    assert (first.ok["item"], first.ok["data"], first.ok["attempt"]) == (ids[0], "ä", 1)
    await refused(client.take(s.name, wait_ms=0), "no-item")
    await first.then("fail")
    again = await client.take(s.name)
    assert (again.ok["item"], again.ok["attempt"]) == (ids[0], 2) and again.fence > first.fence
    await s.storm()
    await again.then("done")
    await (await client.take(s.name)).then("release")
    second = await client.take(s.name)
    assert (second.ok["item"], second.ok["attempt"]) == (ids[1], 1)
    await second.then("done")
    assert await s.items() == []


@timed
async def a_worker_without_network_stops_before_the_next_gets_its_item(s: Scene) -> None:
    ann, bob = await s.client(), await s.client()
    await bob.send("push", queue=s.name, data="x", channel='image="cat"')
    item = await ann.take(s.name, s.short)
    ann.network.silence(0, 1, 2)

    async def rival() -> float:
        assert (await bob.take(s.name)).ok["attempt"] == item.ok["attempt"] + 1
        return time.monotonic()

    await stops_first(item, rival())
    ann.network.mend()
    await refused(item.then("done"), "lost", "not-held")
    assert [item["channel"] for item in await s.items()] == ['{image="cat"}']


@case
async def a_limit_counts_each_value(s: Scene) -> None:
    client, web = await s.client(), f'{s.name}="web"'
    await client.send("set_limit", name=s.name, group=s.name, max=2)
    first = await client.limits(web)
    await client.lock(s.name, limits=web)
    await client.limits(f'{s.name}="db"', permits=2)
    await refused(client.limits(f'{s.name}="db"'), "limited")
    await refused(client.limits(web), "limited")
    third = client.limits(web, LONG)
    await s.storm()
    assert not third.is_answered
    await first.then("release")
    await third
    await client.send("remove_limit", name=s.name)
    await client.limits(web)


@timed
async def an_election_has_one_leader_that_others_observe(s: Scene) -> None:
    ann, bob, eve = await s.client(), await s.client(), await s.client()
    observer = await eve.send("observe", name=s.name)
    seen: list[Json | None] = [(await observer.event())["leader"]]
    assert seen == [None]

    async def observed(leader: Call | None, value: str = "") -> None:
        wanted = leader and {"fence": str(leader.fence), "value": value}
        while seen[-1] != wanted:
            seen.append((await observer.event())["leader"])
        assert (await eve.send("leader", name=s.name)).ok["leader"] == wanted

    first = await ann.send("campaign", name=s.name, value="ann:1", ttl_ms=LONG)
    second = bob.send("campaign", name=s.name, value="bob:1", ttl_ms=LONG)
    await observed(first, "ann:1")
    await s.storm()
    await first.then("proclaim", value="ann:2")
    await observed(first, "ann:2")
    is_second = second.is_answered
    assert await first.is_held()
    safe(not is_second, "both lead")
    await first.then("resign")
    await observed(await second, "bob:1")
    await second.then("resign")
    await observed(None)
    assert all(one != other for one, other in itertools.pairwise(seen))
    await s.rival()  # a leader that publishes nothing does not inherit a value
    assert (await eve.send("leader", name=s.name)).ok["leader"]["value"] is None


# Security


@case
async def an_api_key_gives_its_rights_over_tls(s: Scene) -> None:
    s.cluster = s.clusters.secure
    user = await s.cluster.configure("POST /v1/users", user=s.name, right=f"lock {s.name}")
    await s.storm()  # after which each server knows the user
    client = await s.client(api_key=user["api_key"])
    lock = await client.lock(s.name)
    await s.storm()
    await refused(client.lock(f"{s.name}/other"), "forbidden")
    await lock.then("release")
    assert (await s.view())["state"] == "free"
    wrong = f"tnr_{'0' * 32}_{user['api_key'].rpartition('_')[2]}"
    await refused((await s.client(api_key=wrong)).lock(s.name), "unauthenticated")


@case
async def servers_of_another_authority_are_refused(s: Scene) -> None:
    s.cluster, foreign = s.clusters.secure, s.clusters.foreign
    user = await foreign.configure("POST /v1/users", user=s.name, right="lock *")
    client = await s.client(api_key=user["api_key"], ca=str(foreign.ca), patience_ms=2000)
    # A client that sent its key to these servers would get `unauthenticated`.
    await refused(client.lock(s.name), "unavailable")
