"""The options of a claim."""

import os
import time

from api import until
from scene import LONG, Refused, Scene, refused, safe

from .rules import case, http_only, needs, timed, with_earlier_release

# The last release whose pools have no count.
WITHOUT_COUNTS = "f185e645"
# How a server shows each mode.
MODES = {"nl": "nl", "cr": "cr", "cw": "cw", "pr": "shared", "pw": "pw", "ex": "exclusive"}


@timed
async def a_claim_with_a_priority_goes_first(s: Scene) -> None:
    s.avoid_kills()  # since others pass a claim while its client is away
    client = await s.client()
    first = await (await s.client()).lock(s.name)
    usual = client.lock(s.name, wait_ms=LONG)
    await s.sees(lambda view: view["waiting"])
    urgent = (await s.client()).lock(s.name, wait_ms=LONG, priority=9)
    await s.sees(lambda view: view["waiting"] == 2)
    await first.then("release")

    async def has_next_holder() -> bool:
        return usual.is_answered or urgent.is_answered

    await until(has_next_holder)
    assert not usual.is_answered
    for claim in (urgent, usual):
        await (await claim).then("release")


@case
async def a_lock_can_have_each_mode(s: Scene) -> None:
    client = await s.client()
    for mode, shown in MODES.items():
        lock = await client.lock(s.name, mode=mode)
        assert [holder["mode"] for holder in await s.holders()] == [shown]
        await lock.then("release")


@case
async def each_lock_of_a_claim_has_its_own_mode(s: Scene) -> None:
    names = [f"{s.name}/{mode}" for mode in MODES]  # which is not the order of their names
    client = await s.client()
    lock = await client.send("lock", names=names, modes=list(MODES), ttl_ms=LONG, wait_ms=0)
    for name, shown in zip(names, MODES.values(), strict=True):
        holders = (await s.view(name))["holders"]
        assert [(holder["mode"], holder["fence"]) for holder in holders] == [(shown, lock.fence)]
    await lock.then("release")
    for name in names:
        assert (await s.view(name))["state"] == "free"


@timed
async def a_claim_for_any_lock_learns_and_renews_the_one_that_it_got(s: Scene) -> None:
    s.avoid_kills()
    names = [f"{s.name}/a", f"{s.name}/b"]
    await (await s.client()).lock(names[0])
    client = await s.client()
    lock = await client.send("lock", names=names, any="first", ttl_ms=s.short, wait_ms=0)
    assert lock.ok["lock"] == names[1]
    other = await s.client()
    waiting = other.send("lock", names=names, any="first", ttl_ms=LONG, wait_ms=LONG)
    await s.outlasts(lock, s.short, names[1])
    assert not waiting.is_answered
    await lock.then("release")
    assert (await waiting).ok["lock"] == names[1]
    await waiting.then("release")
    assert (await s.view(names[1]))["state"] == "free"


@timed
async def a_claim_for_two_of_a_pool_waits_and_renews_and_releases_both(s: Scene) -> None:
    s.avoid_kills()
    names = [s.name, f"{s.name}/b", f"{s.name}/c"]
    labels = f'pool="{s.name}"'
    for name in names:
        await s.cluster.ask(f"POST /v1/locks/{name}:label", set=labels)
    client = await s.client()
    await refused(client.pool(labels, 4), "not-found")
    other = await s.client()
    await other.lock(names[1])
    single = await other.pool(labels, 1)
    assert single.ok["names"] == names[:1]
    await refused(client.pool(labels, 2), "held")
    pair = client.pool(labels, 2, s.short, LONG)
    # By then an HTTP client has repeated its claim, and with it the search.
    await s.sees(lambda view: any(it["waiting_ms"] > 2500 for it in view["waiters"]))
    assert not pair.is_answered and not (await s.view(names[2]))["holders"]
    await single.then("release")
    assert (await pair).ok["names"] == [names[0], names[2]]
    for name in pair.ok["names"]:
        await s.outlasts(pair, s.short, name)
    await pair.then("release")
    assert [(await s.view(name))["state"] for name in names] == ["free", "held", "free"]


@with_earlier_release
@needs("releases")
@case
async def an_older_server_grants_one_lock_of_a_pool_and_refuses_two(s: Scene) -> None:
    await s.own_cluster(program=f"{os.environ['TENURE_RELEASED']}/tenure-{WITHOUT_COUNTS}")
    for name, kind in (("a", "tablet"), ("b", "phone"), ("c", "phone")):
        await s.cluster.ask(f"POST /v1/locks/{name}:write", labels=f'kind="{kind}"')
    client = await s.client()
    await refused(client.pool('kind="phone"', 2))
    assert (await client.pool('kind="phone"', 1)).ok["names"] == ["b"]


@case
async def only_a_claim_that_tolerates_a_taint_gets_the_lock(s: Scene) -> None:
    await s.cluster.ask(f"POST /v1/locks/{s.name}:write", taints='gpu="old"')
    client = await s.client()
    await refused(client.lock(s.name), "tainted")
    await refused(client.lock(s.name, tolerates='gpu="new"'), "tainted")
    await (await client.lock(s.name, tolerates='gpu="old"')).then("release")


@case
async def a_fence_is_verified_while_its_grant_holds(s: Scene) -> None:
    ann, storage = await s.client(), await s.client()

    async def holds(fence: int) -> object:
        return (await storage.send("verify", name=s.name, fence=str(fence))).ok["held"]

    first = await ann.lock(s.name)
    assert await holds(first.fence) is True
    await first.then("release")
    second = await ann.lock(s.name)
    safe(await holds(first.fence) is False, "a grant that has ended is verified")
    assert await holds(second.fence) is True
    await second.then("release")


@http_only
@case
async def further_fields_reach_the_servers_but_leave_the_ttl(s: Scene) -> None:
    client = await s.client()
    lock = await client.lock(s.name, fields={"value": "10.0.0.7:9000"})
    assert (await s.view())["written"]["value"] == "10.0.0.7:9000"
    await lock.then("release")
    try:
        await client.lock(s.name, fields={"ttl": "1s"})
    except Refused as error:  # a client may refuse the field, or ignore it
        assert "ttl" in error.detail and not await s.holders(), error
    else:
        safe((await s.holders())[0]["remaining_ms"] > 1000, "a field has shortened its lease")


@timed
async def a_timeout_bounds_a_call_and_tells_a_held_lock_from_an_outage(s: Scene) -> None:
    s.avoid_kills()
    await s.rival()
    client = await s.client()

    async def times_out(wait_ms: int, *codes: str) -> str:
        began = time.monotonic()
        error = await refused(client.lock(s.name, wait_ms=wait_ms, timeout_ms=s.short), *codes)
        # A client may give the server 1 s more for its verdict.
        assert 0.6 * s.short < 1000 * (time.monotonic() - began) < 1.3 * s.short + 1000
        return error.code

    held = await times_out(LONG, "wait-timeout", "timeout")
    await s.sees(lambda view: not view["waiting"])
    client.network.silence(0, 1, 2)
    for wait_ms in (0, LONG):
        assert await times_out(wait_ms, "unavailable", "timeout") != held
