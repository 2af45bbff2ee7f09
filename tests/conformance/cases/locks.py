"""Locks, their modes and their names."""

import asyncio
import itertools
import socket
import time

from scene import LONG, Scene, refused, safe

from .rules import case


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
async def a_name_with_a_hash_tag_is_a_path(s: Scene) -> None:
    client = await s.client()
    for name in (f"{{{s.name}}}:7", f"{{{s.name}:1000}}:cart", f"{{{s.name}}}", ".", ".."):
        lock = await client.lock(name, shared=True)  # all drivers use the last two
        assert lock.fence in [holder["fence"] for holder in (await s.view(f'"{name}"'))["holders"]]
        assert (await client.send("verify", name=name, fence=str(lock.fence))).ok["held"]
        await lock.then("release")
        assert not (await client.send("verify", name=name, fence=str(lock.fence))).ok["held"]


@case
async def a_zone_has_its_own_locks(s: Scene) -> None:
    await s.cluster.configure(f"PUT /v1/zones/{s.name}", locks=10)
    await s.storm()
    await s.rival()
    lock = await (await s.client(zone=s.name)).lock(s.name)
    view = await s.cluster.ask(f"GET /v1/zones/{s.name}/locks/{s.name}")
    assert view["holders"][0]["fence"] == lock.fence
    await lock.then("release")


@case
async def a_refusal_names_the_host_and_process_of_the_holder(s: Scene) -> None:
    ann, bob = await s.client(), await s.client()
    await ann.lock(s.name)
    holder = (await s.holders())[0]["holder"]
    if ann.driver.name != "rust":  # its claims have no name by default, so the servers give one
        assert socket.gethostname() in holder and str(ann.driver.program.process.pid) in holder, (
            holder
        )
    assert holder in (refusal := await refused(bob.lock(s.name), "held")).detail, refusal
