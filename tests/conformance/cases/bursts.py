"""Many tasks that use one client at once."""

import os
import time
from dataclasses import replace

from api import until
from scene import LONG, Call, Client, Scene

from .rules import alone, heavy, http_only, plain_only, timed, tls_only

TASKS, WAITERS = 1500, 500
# For attempts that time out on a busy machine.
CLOSED_CONNECTIONS_MAX = 200
TURNS = 32
FIRST_TIMEOUT_SECONDS = 2


async def at_once() -> bool:
    return True


def burst_of_free_locks(s: Scene, client: Client, tasks: int) -> Call:
    return client.send("burst", prefix=f"{s.name}-", tasks=tasks, ttl_ms=LONG, wait_ms=LONG)


async def sees_connections(client: Client, burst: Call, count: int) -> None:
    async def are_open() -> bool:
        assert not burst.is_answered, f"the client never had {count} connections"
        return client.network.kept_by_client >= count

    await until(are_open)


@http_only
@plain_only
async def claims_for_free_locks_do_not_wait_for_earlier_answers(s: Scene) -> None:
    s.avoid_kills()
    client = await s.client()
    await client.lock(s.name)
    client.network.withhold_answers(at_once)
    burst = burst_of_free_locks(s, client, 3 * TURNS)
    await sees_connections(client, burst, 2 * TURNS)
    client.network.mend()
    assert (await burst).ok["finished"] == 3 * TURNS


@heavy
@http_only
@tls_only
async def handshakes_take_turns(s: Scene) -> None:
    s.avoid_kills()
    client = await s.client()
    client.network.withhold_answers(at_once)
    timeout = time.monotonic() + FIRST_TIMEOUT_SECONDS
    burst = burst_of_free_locks(s, client, 2 * TURNS)
    await sees_connections(client, burst, TURNS)
    await s.view()  # so that further connections have time to arrive
    assert client.network.accepted == TURNS or time.monotonic() > timeout, client.network.accepted
    client.network.mend()
    assert (await burst).ok["finished"] == 2 * TURNS


@heavy
@http_only
@plain_only
async def a_burst_with_slow_answers_leaves_files_for_the_program(s: Scene) -> None:
    limit, for_the_program = 256, 32
    s.avoid_kills()
    usual = s.driver.client
    limited = replace(usual, driver=["prlimit", f"--nofile={limit}", *usual.driver])
    driver = await s.own_driver_of(limited, {})
    client = await s.client_in(driver)
    client.network.delay_answers(0.4)
    burst = burst_of_free_locks(s, client, limit + TURNS)

    async def has_ended() -> bool:
        files = len(os.listdir(f"/proc/{driver.program.process.pid}/fd"))
        assert files <= limit - for_the_program, files
        return burst.is_answered

    await until(has_ended, pause=0.05)
    assert (await burst).ok["finished"] == limit + TURNS


@alone
@timed
@tls_only
async def a_burst_finishes_beside_waiting_claims_and_costs_no_lock(s: Scene) -> None:
    await s.own_cluster()
    client = await s.client(own_process=True)
    first = await client.lock(s.name, s.renewed)
    free = client.send("burst", prefix=f"{s.name}-", tasks=TASKS, ttl_ms=LONG, wait_ms=LONG)
    waiters = client.send("burst", name=s.name, tasks=WAITERS, ttl_ms=LONG, wait_ms=LONG)
    assert (await free).ok["finished"] == TASKS

    async def all_wait() -> bool:
        assert await first.is_held(), "the crowd has cost a lock"
        return waiters.is_answered or (await s.view())["waiting"] == WAITERS

    await until(all_wait, pause=0.5)
    await client.lock(f"{s.name}-beside")
    await s.outlasts(first, s.renewed)
    # The number of requests at once depends on the speed of the answers, and each has a connection.
    kept = client.network.kept_by_client
    closed = client.network.accepted - kept
    assert kept <= TASKS + WAITERS, kept
    assert closed <= CLOSED_CONNECTIONS_MAX, closed
    await first.then("release")
    assert (await waiters).ok["finished"] == WAITERS
    assert not await s.holders()
