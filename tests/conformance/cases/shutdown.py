"""A client releases no lock that its program has not ended."""

import asyncio
import signal

from scene import Scene, safe

from .rules import not_for, stops_first, timed


@timed
async def work_that_goes_on_after_sigterm_keeps_its_lock(s: Scene) -> None:
    s.avoid_kills()
    driver = await s.own_driver(OUTLIVES_SIGTERM="1")
    lock = await (await s.client_in(driver)).lock(s.name, s.renewed)
    rival = asyncio.create_task(s.rival())
    await s.sees(lambda view: view["waiting"])
    driver.program.process.send_signal(signal.SIGTERM)
    await s.outlasts(lock, s.renewed)
    await lock.then("release")
    await rival


@not_for("rust", "python-threads")  # these have no `close`
@timed
async def the_locks_of_a_closed_client_end_with_their_ttl(s: Scene) -> None:
    s.avoid_kills()
    client = await s.client()
    lock = await client.lock(s.name, s.short)
    await client.send("close")
    await stops_first(lock, s.rival())
    events = (await s.cluster.ask(f"GET /v1/events?lock={s.name}"))["events"]
    safe("released" not in [event["event"] for event in events], "it has released the lock")
