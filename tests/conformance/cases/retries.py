"""Requests whose answer is lost, that arrive late, or that reach no server."""

import asyncio
from collections.abc import Awaitable, Callable

from api import until
from scene import LONG, Call, Client, Scene, refused, safe

from .rules import case, timed

# A part of the refusal `late`, in both protocols.
LATE = b"repeat it with the log index"


async def impatient_worker(s: Scene) -> tuple[Client, Call]:
    """A client that soon reports an outage, and the item that it has taken."""
    s.avoid_kills()
    client = await s.client(patience_ms=s.short // 2)
    await client.send("push", queue=s.name, data="x")
    return client, await client.take(s.name)


async def ends_after_the_outage(
    client: Client, lock: Call, op: str, has_ended: Callable[[], Awaitable[bool]]
) -> None:
    """`op` fails as long as no answer arrives. Then it succeeds, and has taken effect."""
    # In Rust the first call consumes the guard, and the client completes it in the background.
    can_repeat = client.driver.name != "rust"
    for _ in range(2 if can_repeat else 1):
        await refused(lock.then(op), "unavailable")
    client.network.cut()
    client.network.mend()
    if can_repeat:
        await lock.then(op)
        safe(await has_ended(), f"it reports a {op} that did not happen")
        await lock.then(op)  # as a block does that ends after the call
    else:
        await until(has_ended)


@timed
async def a_push_that_a_proxy_kept_for_ten_seconds_takes_no_effect(s: Scene) -> None:
    s.avoid_kills()
    client = await s.client(patience_ms=s.short)
    await client.send("push", queue=s.name, data="first")  # its answer has a recent index
    client.network.keep_requests()
    await refused(client.send("push", queue=s.name, data="kept"), "unavailable")
    await s.cluster.ask(f"POST /v1/locks/{s.name}", ttl=10_500)
    await s.rival()  # which waits for 10.5 s of agreed time
    refusal = asyncio.create_task(client.network.deliver_kept(b"" if s.cluster.ca else LATE))

    async def is_decided() -> bool:
        return refusal.done() or len(await s.items()) > 1

    await until(is_decided)
    # TLS hides what the answer was. A change that follows it shows that the copy is decided.
    await s.cluster.ask(f"POST /v1/locks/{s.name}-after", ttl=LONG)
    safe(len(await s.items()) == 1, "its late copy was executed")
    await refusal


@case
async def a_release_can_be_repeated_after_an_outage(s: Scene) -> None:
    async def is_free() -> bool:
        return not await s.holders()

    s.avoid_kills()
    client = await s.client(patience_ms=s.short // 2)
    lock = await client.lock(s.name)
    client.network.silence(0, 1, 2)
    await ends_after_the_outage(client, lock, "release", is_free)


@case
async def a_done_can_be_repeated_after_an_outage(s: Scene) -> None:
    client, item = await impatient_worker(s)
    client.network.silence(0, 1, 2)
    await ends_after_the_outage(client, item, "done", s.is_empty)


@case
async def a_repeated_done_succeeds_if_the_first_took_effect(s: Scene) -> None:
    client, item = await impatient_worker(s)
    client.network.withhold_answers(s.is_empty)
    await ends_after_the_outage(client, item, "done", s.is_empty)


@case
async def a_claim_whose_answer_is_lost_is_granted_once(s: Scene) -> None:
    client = await s.client()
    client.network.withhold_answers(s.holders)
    lock = client.lock(s.name, permits=1, capacity=5)
    fence = (await s.sees(lambda view: view["holders"]))["holders"][0]["fence"]
    await s.storm()
    client.network.mend()
    assert (await lock).fence == fence
    assert len((await s.view())["holders"]) == 1


@case
async def a_push_and_a_done_whose_answers_are_lost_count_once(s: Scene) -> None:
    client = await s.client()
    client.network.withhold_answers(s.items)
    push = client.send("push", queue=s.name, data="once")
    await until(s.items)
    await s.storm()
    client.network.mend()
    assert [(await push).ok["item"]] == [item["item"] for item in await s.items()]
    item = await client.take(s.name)
    client.network.withhold_answers(s.is_empty)
    done = item.then("done")
    await until(s.is_empty)
    await s.storm()
    client.network.mend()
    await done


@timed
async def a_silent_server_does_not_use_up_a_short_patience(s: Scene) -> None:
    s.avoid_kills()
    for wait_ms in (0, LONG):
        client = await s.client(patience_ms=2000)  # the usual first timeout
        await (await client.lock(s.name)).then("release")
        client.network.silence(client.network.last_used)
        lock = await client.lock(f"{s.name}/{wait_ms}", wait_ms=wait_ms)
        await lock.then("release")


@case
async def a_request_without_servers_fails_after_the_patience(s: Scene) -> None:
    client = await s.client(patience_ms=1000)
    client.network.silence(0, 1, 2)
    await refused(client.lock(s.name), "unavailable")
