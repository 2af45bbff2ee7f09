"""Queues, limits and elections."""

import itertools
import time

from api import Json
from scene import LONG, Call, Scene, refused, safe

from .rules import case, stops_first, timed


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
async def an_item_that_has_failed_cannot_be_done(s: Scene) -> None:
    client = await s.client()
    await client.send("push", queue=s.name, data="x")
    item = await client.take(s.name)
    await item.then("fail")
    await refused(item.then("done"))
    assert len(await s.items()) == 1


@case
async def a_failed_item_keeps_its_reason(s: Scene) -> None:
    client = await s.client()
    await client.send("push", queue=s.name, data="x")
    for reason in ("mailbox full", "ü" * 50_000):
        await (await client.take(s.name)).then("fail", reason=reason)
        assert reason[:100] in (await s.items())[0]["last_failure"]["reason"]


@case
async def a_fail_or_release_after_an_ending_changes_nothing(s: Scene) -> None:
    client = await s.client()
    await client.send("push", queue=s.name, data="x")
    for ending, attempt in (("release", 1), ("fail", 1), ("done", 2)):
        item = await client.take(s.name)
        assert item.ok["attempt"] == attempt
        await item.then(ending)
        if client.driver.name != "rust":  # there the first call consumes the guard
            await item.then("fail")
            await item.then("release")
    assert await s.is_empty()


@case
async def a_limit_counts_each_value(s: Scene) -> None:
    client, web = await s.client(), f'{s.name}="web"'
    admin = await s.client(api_key=s.cluster.admin_key)
    await admin.send("set_limit", name=s.name, group=s.name, max=2)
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
    await admin.send("remove_limit", name=s.name)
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


@case
async def a_leader_has_its_value_from_its_grant_on(s: Scene) -> None:
    s.avoid_kills()
    ann, bob = await s.client(), await s.client()
    first = await ann.send("campaign", name=s.name, value="ann:1", ttl_ms=LONG)
    second = bob.send("campaign", name=s.name, value="bob:1", ttl_ms=LONG)
    await s.sees(lambda view: view["waiting"])
    await first.then("resign")
    await second
    assert (await s.view())["written"]["value"] == "bob:1"
    events = (await s.cluster.ask(f"GET /v1/events?lock={s.name}"))["events"]

    def log_entries(kind: str) -> list[str]:
        return [event["at"].split(".")[0] for event in events if event["event"] == kind]

    assert log_entries("written") == log_entries("granted") != [], events
    await second.then("resign")


@case
async def of_shared_holders_the_writer_of_the_value_leads(s: Scene) -> None:
    claim = f"POST /v1/locks/{s.name}"
    await s.cluster.ask(claim, mode="shared", ttl="1h")
    writer = await s.cluster.ask(claim, mode="shared", ttl="1h", value="bob:1")
    leader = (await (await s.client()).send("leader", name=s.name)).ok["leader"]
    assert leader == {"fence": str(writer["fence"]), "value": "bob:1"}
