"""Many tasks that use one client at once."""

from api import until
from scene import LONG, Scene

from .rules import alone, timed, tls_only

TASKS, WAITERS = 1500, 500
# The turns need 64. The rest is for attempts that time out on a busy machine.
SPARE_CONNECTIONS = 300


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
    assert client.network.accepted <= WAITERS + SPARE_CONNECTIONS, client.network.accepted
    await first.then("release")
    assert (await waiters).ok["finished"] == WAITERS
    assert not await s.holders()
