"""Locks that outlive their holder: owners, exclusive adoption, and the minimum time."""

import asyncio
import time

from scene import LONG, Refused, Scene, refused, safe

from .rules import case, http_only, loss_of, timed


@http_only
@case
async def a_booking_outlives_its_program_and_is_managed_by_its_owner(s: Scene) -> None:
    booker = await s.client(own_process=True)
    booked = await booker.lock(s.name, owner="ann")
    await booker.send("close")
    await booker.driver.program.succeeds()

    client = await s.client()
    await refused(client.lock(s.name, wait_ms=LONG, owner="ann"), "owned")
    assert (await client.send("find_owned", name=s.name, owner="bob")).ok["fence"] is None
    found = await client.send("find_owned", name=s.name, owner="ann")
    assert found.fence == booked.fence
    assert (await found.then("verify_owned")).ok["held"]
    assert (await found.then("renew_owned")).ok["lasts_ms"] == LONG
    assert (await found.then("renew_owned", ttl_ms=3 * LONG)).ok["lasts_ms"] == 3 * LONG
    assert (await s.holders())[0]["remaining_ms"] > LONG
    await s.cluster.ask(
        f"POST /v1/locks/{s.name}:revoke", fence=found.fence, after=LONG, reason="x"
    )
    revoked = await found.then("renew_owned", ttl_ms=6 * LONG)
    safe(revoked.ok["lasts_ms"] <= 3 * LONG, "it ignores the revocation")
    await found.then("release_owned")
    safe(not await s.holders(), "it reports a release that did not happen")
    assert (await client.send("find_owned", name=s.name, owner="ann")).ok["fence"] is None


@http_only
@case
async def a_grant_that_was_found_by_its_owner_never_affects_the_next_one(s: Scene) -> None:
    async def is_free() -> bool:
        return not await s.holders()

    client, other = await s.client(), await s.client()
    await other.lock(s.name, owner="ann")
    found = await client.send("find_owned", name=s.name, owner="ann")
    client.network.withhold_answers(is_free)
    release = found.then("release_owned")
    await s.sees(lambda view: not view["holders"])
    following = await other.lock(s.name, owner="ann")
    client.network.cut()
    client.network.mend()
    await release
    await found.then("release_owned")
    safe([it["fence"] for it in await s.holders()] == [following.fence], "it ended the next grant")
    await refused(found.then("renew_owned"), "lost")
    safe(not (await found.then("verify_owned")).ok["held"], "it verifies the next grant")


@http_only
@timed
async def of_several_adopters_one_gets_the_lock_and_renews_it(s: Scene) -> None:
    given = await (await s.client()).lock(s.name, s.renewed)
    clients = [await s.client() for _ in range(4)]
    adoptions = [each.send("adopt", name=s.name, token=given.ok["token"]) for each in clients]
    outcomes = await asyncio.gather(*adoptions, return_exceptions=True)
    codes = [outcome.code for outcome in outcomes if isinstance(outcome, Refused)]
    safe(len(codes) >= 3, f"several have adopted it: {outcomes}")
    assert codes == ["lost"] * 3
    [adopted] = [adoption for adoption in adoptions if adoption.ok]
    safe(adopted.fence > given.fence, "it has the giver's fencing token")
    await loss_of(given)
    await asyncio.gather(given.then("release"), return_exceptions=True)
    await s.outlasts(adopted, s.renewed)
    await adopted.then("release")
    assert not await s.holders()


@http_only
@case
async def an_adoption_whose_answer_is_lost_gets_the_same_grant(s: Scene) -> None:
    given = await s.cluster.ask(f"POST /v1/locks/{s.name}", ttl="none")

    async def is_adopted() -> bool:
        return bool((await s.holders())[0]["fence"] != given["fence"])

    client = await s.client()
    client.network.withhold_answers(is_adopted)
    adopted = client.send("adopt", name=s.name, token=given["token"])
    view = await s.sees(lambda view: view["holders"][0]["fence"] != given["fence"])
    await s.storm()
    client.network.mend()
    assert (await adopted).fence == view["holders"][0]["fence"]
    assert await adopted.is_held()
    await adopted.then("release")
    assert not await s.holders()


@http_only
@case
async def a_minimum_time_raises_the_ttl_and_outlasts_the_release(s: Scene) -> None:
    client = await s.client()
    lock = await client.lock(s.name, s.short, at_least_ms=LONG)
    assert (await s.holders())[0]["remaining_ms"] > LONG // 2
    await lock.then("release")
    view = await s.view()
    assert view["state"] == "delayed" and view["lost"][0]["lock_delay_remaining_ms"] > LONG // 2
    await refused(client.lock(s.name), "held")


@http_only
@case
async def a_lock_opens_after_its_minimum_time_and_before_its_ttl(s: Scene) -> None:
    began = time.monotonic()
    await (await (await s.client()).lock(s.name, at_least_ms=s.short)).then("release")
    safe(await s.rival() - began > 0.99 * s.short / 1000, "it opened too early")
