"""API keys and certificates."""

from scene import Scene, refused

from .rules import tls_only


@tls_only
async def an_api_key_gives_its_rights(s: Scene) -> None:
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


@tls_only
async def a_wrong_api_key_is_refused_although_a_server_is_silent(s: Scene) -> None:
    s.avoid_kills()
    assert s.cluster.api_key
    client = await s.client(api_key=f"tnr_{'0' * 32}_{s.cluster.api_key.rpartition('_')[2]}")
    client.network.silence(1)
    await refused(client.lock(s.name), "unauthenticated")


@tls_only
async def servers_of_another_authority_are_refused(s: Scene) -> None:
    foreign = s.clusters.calm_secure
    user = await foreign.configure("POST /v1/users", user=s.name, right="lock *")
    client = await s.client(api_key=user["api_key"], ca=str(foreign.ca), patience_ms=2000)
    # A client that sent its key to these servers would get `unauthenticated`.
    await refused(client.lock(s.name), "unavailable")
