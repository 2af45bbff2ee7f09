"""The members that a client learns from the servers."""

from network import Network
from scene import Scene, refused, safe

from .rules import case, timed


async def own_server_behind_proxies(s: Scene) -> Network:
    """Gives the case a server whose address as a member is not among those of a client."""
    await s.own_cluster()
    member = await s.network()
    await s.advertise(member)
    return member


@timed
async def a_client_uses_a_member_only_when_its_addresses_fail(s: Scene) -> None:
    member = await own_server_behind_proxies(s)
    client = await s.client(discovery=None)
    for _ in range(3):
        await (await client.lock(s.name)).then("release")
    lock = await client.lock(s.name)
    assert not member.accepted
    client.network.silence(0, 1, 2)
    await (await client.lock(f"{s.name}/next")).then("release")
    await lock.then("release")
    assert member.accepted and not await s.holders()


@case
async def without_discovery_a_client_keeps_to_its_addresses(s: Scene) -> None:
    member = await own_server_behind_proxies(s)
    client = await s.client(own_process=True, discovery=False, patience_ms=2 * s.short)
    await (await client.lock(s.name)).then("release")
    client.network.silence(0, 1, 2)
    await refused(client.lock(s.name), "unavailable")
    assert not member.accepted


@timed
async def members_that_cannot_be_reached_cost_no_lock(s: Scene) -> None:
    await s.own_cluster()
    nowhere = await s.network(ways=9)
    nowhere.silence(*range(9))
    await s.advertise(nowhere)
    for way in range(1, 9, 2):
        ports = [f"http={nowhere.http[way]}", f"client={nowhere.native[way]}"]
        ports += [f"peer={nowhere.native[way + 1]}"]
        await s.cluster.operate("member", "add", "role=observer", *ports)
    client = await s.client(discovery=None)
    lock = await client.lock(s.name, s.renewed)
    client.network.silence(client.network.last_used)
    await s.outlasts(lock, s.renewed)
    await lock.then("release")


@timed
async def an_address_that_leads_to_another_cluster_gets_no_key_and_no_claim(s: Scene) -> None:
    home = await s.own_cluster()
    foreign = await home.add_twin()
    astray = await s.network(foreign)
    await s.advertise(astray)
    user = await home.ask("POST /v1/users", user=s.name, right="lock *")
    client = await s.client(
        own_process=True, discovery=None, api_key=user["api_key"], patience_ms=2 * s.short
    )
    await (await client.lock(s.name)).then("release")
    client.network.silence(0, 1, 2)
    error = await refused(client.lock(s.name))
    safe(not foreign.has_refused_a_key(), "the other cluster got the key")
    safe(not astray.has_sent(user["api_key"].encode()), "the other cluster got the key")
    safe(not (await foreign.ask(f"GET /v1/events?lock={s.name}"))["events"], "it got the claim")
    assert astray.answered, "the client has not checked the address"
    assert error.code == "unavailable", error
