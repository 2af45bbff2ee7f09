"""Claims that a program gives up before a server has answered them."""

import asyncio
import time

from api import until
from network import Network
from scene import LONG, Scene, refused, safe

from .rules import heavy, http_only, plain_only

CLAIMS, CLAIMS_AT_ONCE = 1000, 50
# One request at a time, with a pause of at least 0.25 s after each round of three servers, makes 12
# attempts a second. Each counts as a connection, and as one or two writes.
MOST_TRAFFIC = 40
# The pings of a client that has nothing else to say.
IDLE_TRAFFIC = 4


async def traffic(network: Network, seconds: float) -> float:
    """How many connections and writes a client makes in a second."""
    began, before = time.monotonic(), network.accepted + len(network.sent)
    await asyncio.sleep(seconds)
    return (network.accepted + len(network.sent) - before) / (time.monotonic() - began)


@heavy
@plain_only
async def claims_that_are_cancelled_in_an_outage_cause_few_attempts_and_no_grant(s: Scene) -> None:
    cluster = await s.own_cluster(3)
    client = await s.client(own_process=True)
    await (await client.lock(f"{s.name}/before")).then("release")
    cluster.kill(1)
    cluster.kill(2)

    async def refuses_all() -> bool:
        return (
            b'"no-quorum"' in (await cluster.send(cluster.addresses[0], "GET /v1/locks/a", {}))[1]
        )

    await until(refuses_all)
    # The proxies of the killed servers accept connections, so the outcome of a claim is in doubt.
    for first in range(0, CLAIMS, CLAIMS_AT_ONCE):
        names = [f"{s.name}/{first + at}" for at in range(CLAIMS_AT_ONCE)]
        claims = [client.lock(name, wait_ms=LONG) for name in names]
        await asyncio.sleep(0.2)  # the time that the program gives a claim
        await asyncio.gather(*(claim.cancel() for claim in claims))
        await asyncio.gather(*(refused(claim, "cancelled") for claim in claims))
    await asyncio.sleep(2)  # in which the pauses reach their full length
    assert (rate := await traffic(client.network, 4)) <= MOST_TRAFFIC, rate
    cluster.serve(1)
    cluster.serve(2)
    await cluster.is_ready()
    await (await client.lock(f"{s.name}/after")).then("release")
    while await traffic(client.network, 2) > IDLE_TRAFFIC:
        pass
    del cluster.addresses[1:]  # a restarted server lacks earlier events
    page = await cluster.ask(f"GET /v1/events?prefix={s.name}/")
    locks = {event["lock"].removeprefix(f"{s.name}/") for event in page["events"]}
    safe(locks <= {"before", "after"}, f"claims that no server had accepted were granted: {locks}")
    assert locks == {"before", "after"}


@http_only
@plain_only
async def a_cancelled_claim_that_arrives_late_is_refused(s: Scene) -> None:
    s.avoid_kills()
    client = await s.client()
    await (await client.lock(f"{s.name}/first")).then("release")
    client.network.keep_requests()
    claim = client.lock(s.name, wait_ms=LONG)

    async def is_sent() -> bool:
        return client.network.has_sent(f"POST /v1/locks/-?name={s.name} ".encode())

    async def is_withdrawn() -> bool:
        return b'"ended"' in b"".join(client.network.answered)

    await until(is_sent)
    client.network.mend()
    await claim.cancel()
    await refused(claim, "cancelled")
    await until(is_withdrawn)
    await client.network.deliver_kept(b"HTTP/1.1")
    safe(not await s.holders(), "the late copy was granted")
