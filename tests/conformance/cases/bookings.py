"""Shared devices: waiting bookings, waits of days, and the choice from a pool."""

import asyncio
import os
from pathlib import Path

from api import Json, until
from scene import LONG, Scene, refused, safe

from .leases import DAY
from .rules import case, http_only, needs, not_for, plain_only, with_earlier_release

# The last release whose waits last at most a day.
WITH_SHORT_WAITS = "3d428976"
LAST_RELEASE = (Path(__file__).parents[2] / "released/releases.txt").read_text().split()[-2]


async def tickets(s: Scene, count: int) -> list[Json]:
    """Waits until so many claims wait for the case's locks."""

    async def look() -> list[Json] | None:
        rows: list[Json] = (await s.cluster.ask(f"GET /v1/tickets?prefix={s.name}"))["tickets"]
        return rows if len(rows) == count else None

    return await until(look)


async def add_device(s: Scene, suffix: str, labels: str) -> str:
    await s.cluster.ask(f"POST /v1/locks/{s.name}{suffix}:label", set=f"pool={s.name}, {labels}")
    return s.name + suffix


@http_only
@case
async def a_booking_waits_without_its_client_and_is_shortened_and_cancelled(s: Scene) -> None:
    async def is_queued() -> bool:
        return bool((await s.view())["waiting"])

    async def cancel(owner: str) -> object:
        return (await client.send("cancel_booking", name=s.name, owner=owner)).ok["ended"]

    client, laptop = await s.client(), await s.client()
    terms = {"name": s.name, "ttl_ms": DAY}
    ann = await client.send("book", owner="ann", **terms)
    assert (ann.ok["lock"], ann.fence) == (s.name, (await s.holders())[0]["fence"])
    laptop.network.withhold_answers(is_queued)
    bob = laptop.send("book", owner="bob", **terms)
    [row] = await tickets(s, 1)
    laptop.network.cut()
    laptop.network.mend()
    assert (await bob).ok == {"ticket": row["ticket"], "position": 1}
    await laptop.send("close")
    await refused(client.send("book", owner="bob", **terms), "owned")
    assert (await client.send("book", owner="eve", wait_ms=2 * DAY, **terms)).ok["position"] == 2
    assert [round(it["wait_remaining_ms"] / DAY) for it in await tickets(s, 2)] == [30, 2]
    assert [await cancel("eve"), await cancel("eve"), await cancel("ann")] == [True, False, True]

    await s.sees(lambda view: view["holders"] and view["holders"][0]["remaining_ms"] > LONG)
    found = await client.send("find_owned", name=s.name, owner="bob")
    assert (await found.then("shorten_owned", ttl_ms=LONG)).ok["lasts_ms"] == LONG
    assert (await s.holders())[0]["remaining_ms"] < 2 * LONG
    assert await cancel("bob")
    safe(not await s.holders(), "it reports a release that did not happen")
    await refused(found.then("shorten_owned", ttl_ms=LONG), "lost")


@http_only
@case
async def a_job_and_a_booking_get_devices_that_join_their_pool(s: Scene) -> None:
    s.avoid_kills()
    client, labels = await s.client(), f"pool={s.name} and not loaner=yes and os>=13"
    await add_device(s, "/a", "os=9")
    await add_device(s, "/b", "os=14, loaner=yes")
    only = await add_device(s, "/c", "os=13")
    assert (await client.send("book", labels=labels, owner="ann", ttl_ms=DAY)).ok["lock"] == only
    assert (await client.send("book", labels=labels, owner="bob", ttl_ms=DAY)).ok["position"] == 1
    job = client.pool(labels, 1, wait_ms=LONG)
    await tickets(s, 2)
    added = await add_device(s, "", "os=14")
    await s.sees(lambda view: [it.get("owner") for it in view["holders"]] == ["bob"])
    assert (await client.send("cancel_booking", labels=labels, owner="bob")).ok["ended"]
    assert (await job).ok["names"] == [added]
    await job.then("renew")
    await job.then("release")
    safe(not await s.holders(), "it reports a release that did not happen")


@http_only
@case
async def a_random_pick_spreads_claims_over_a_pool(s: Scene) -> None:
    s.avoid_kills()
    names = [await add_device(s, f"/{number}", "os=14") for number in range(4)]
    client = await s.client()
    terms = {"labels": f"pool={s.name}", "ttl_ms": LONG, "pick": "random"}

    async def lock() -> object:
        job = await client.send("lock", count=1, wait_ms=0, **terms)
        await job.then("release")
        return job.ok["lock"]

    async def book() -> object:
        booking = await client.send("book", owner="ann", **terms)
        await client.send("cancel_booking", labels=terms["labels"], owner="ann")
        return booking.ok["lock"]

    for take in (lock, book):
        firsts = 0
        while await take() == names[0]:
            firsts += 1
            assert firsts < 30, "it always takes the first device"


@not_for("rust", "node", "python-threads", "python-asyncio")
@case
async def a_pick_never_turns_a_claim_for_all_locks_into_one_for_any(s: Scene) -> None:
    client, names = await s.client(), [s.name, f"{s.name}/b"]
    error = await refused(client.send("lock", names=names, ttl_ms=LONG, wait_ms=0, pick="random"))
    assert "pick" in error.detail.lower(), error


async def wait_for_days(s: Scene) -> list[Json]:
    """Returns the tickets that the claims had. 29 days overflow a timer of 32 bits."""
    client = await s.client(urls=s.cluster.urls[:1], endpoints=None)
    claims = [await client.lock(s.name)]
    for count, days in enumerate((29, 365), 1):
        claims.append(client.lock(s.name, wait_ms=days * DAY))
        rows = await tickets(s, count)
    for claim in asyncio.as_completed(claims):  # one that answers its offer late is overtaken
        await (await claim).then("release")
    return rows


@http_only
@case
async def one_ticket_lasts_for_a_wait_of_up_to_30_days(s: Scene) -> None:
    s.avoid_kills()
    assert [round(it["wait_remaining_ms"] / DAY) for it in await wait_for_days(s)] == [29, 30]


@with_earlier_release
@http_only
@needs("releases")
@plain_only
async def older_servers_serve_waits_of_days_and_refuse_bookings(s: Scene) -> None:
    await s.own_cluster(3, f"{os.environ['TENURE_RELEASED']}/tenure-{WITH_SHORT_WAITS}")
    await wait_for_days(s)
    error = await refused((await s.client()).send("book", name=s.name, owner="ann", ttl_ms=DAY))
    assert "version 0.5" in error.detail and not await s.holders(), error
    await s.cluster.upgrade(0)  # it refuses a long wait with another code
    await wait_for_days(s)


@http_only
@needs("releases")
@plain_only
async def a_booking_at_a_server_of_the_last_release_begins_after_the_upgrade(s: Scene) -> None:
    await s.own_cluster(program=f"{os.environ['TENURE_RELEASED']}/tenure-{LAST_RELEASE}")
    client = await s.client()
    terms = {"name": s.name, "ttl_ms": DAY}
    assert (await client.send("book", owner="ann", **terms)).ok["lock"] == s.name
    assert (await client.send("book", owner="bob", **terms)).ok["position"] == 1
    await s.cluster.upgrade(0)
    assert (await client.send("cancel_booking", name=s.name, owner="ann")).ok["ended"]
    await s.sees(lambda view: [it.get("owner") for it in view["holders"]] == ["bob"])
