"""API keys and certificates."""

import asyncio
import re
import time
from datetime import datetime

from api import until
from scene import Scene, refused, safe

from .rules import heavy, http_only, plain_only, tls_only

# A patience within which a new process makes a handshake. A JVM on a busy machine takes seconds.
START_MS = 15_000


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
async def a_job_with_only_an_id_token_is_told_how_to_get_a_key(s: Scene) -> None:
    async def connect_and_lock() -> None:
        client = await s.client_in(await s.own_driver(TENURE_ID_TOKEN="a.b.c"), api_key=None)
        await client.lock(s.name)

    # Rust refuses an https:// address without a key before it connects.
    error = await refused(connect_and_lock(), "unauthenticated", "settings")
    assert "tenure login --key-file" in error.detail, error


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


@tls_only
async def an_address_and_an_api_key_are_enough(s: Scene) -> None:
    network = await s.network()
    for host in ("127.0.0.1", "localhost"):
        ways = {"urls": network.http, "endpoints": network.native}
        named = {kind: [at.replace("127.0.0.1", host) for at in ways[kind]] for kind in ways}
        lock = await (await s.client(False, ca=None, **named)).lock(s.name)
        await s.storm()
        await lock.then("release")
    safe(not network.has_sent(b"tnr_"), "it sent the key without TLS")


@tls_only
async def the_key_of_another_cluster_is_never_sent(s: Scene) -> None:
    key = s.cluster.api_key
    foreign = await s.own_cluster()
    client = await s.client(own_process=True, api_key=key, ca=None, patience_ms=START_MS)
    error = await refused(client.lock(s.name))
    safe(not foreign.has_refused_a_key(), "the other cluster got the key")
    assert client.network.answered and error.code == "unavailable", error
    # The log does show a key that arrives.
    assert foreign.api_key
    wrong = f"tnr_{'0' * 32}_{foreign.api_key.rpartition('_')[2]}"
    await refused((await s.client(api_key=wrong, ca=None)).lock(s.name), "unauthenticated")
    await until(lambda: asyncio.to_thread(foreign.has_refused_a_key))  # it answers before it logs


@tls_only
async def a_key_of_a_secure_cluster_is_not_sent_to_a_port_without_tls(s: Scene) -> None:
    plain = await s.network(s.clusters.calm)
    client = await s.client(
        own_process=True, urls=plain.http, endpoints=plain.native, ca=None, patience_ms=START_MS
    )
    error = await refused(client.lock(s.name))
    safe(not plain.has_sent(b"tnr_"), "it sent the key without TLS")
    assert plain.sent and error.code == "unavailable", error


@heavy
@http_only
@plain_only
async def a_key_that_expires_soon_causes_one_warning(s: Scene) -> None:
    s.avoid_kills()
    client, began = await s.client(own_process=True), int(time.time())
    for seconds in ("", "soon", "-1", "9" * 30, "600000", "500000"):
        client.network.add_to_answers(f"Tenure-Key-Expires-In: {seconds}")
        await (await client.lock(s.name)).then("release")
    await client.driver.program.succeeds()
    said = client.driver.program.errors
    times = re.findall("the API key expires at (.*): ask an admin for a new or extended key", said)
    assert len(times) == 1, said
    assert began <= datetime.fromisoformat(times[0]).timestamp() - 600_000 <= time.time(), said
