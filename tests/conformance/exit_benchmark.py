"""Measures the time from a holder's SIGKILL to the next grant. `run` prepares it."""

import asyncio
import contextlib
import os
import statistics
import sys
import tempfile
import time
from collections.abc import Awaitable
from pathlib import Path

import attachment_memory
from api import until
from benchmark import DEFAULT_TTL_MS, allow_all_files
from cluster import Cluster
from peers import ETCD_RENEWAL_SECONDS, Etcd, PostgreSQL
from program import Installed, Program, installed
from scene import Driver

MEDIAN_MAX_SECONDS = 0.2
# This only ends a measurement that hangs.
HANG_SECONDS = 180


async def seconds_after_kill(holder: Program, next_grant: Awaitable[object]) -> float:
    killed_at = time.monotonic()
    holder.process.kill()
    await next_grant
    seconds = time.monotonic() - killed_at
    await holder.process.wait()
    return seconds


async def measure_library(library: Installed, cluster: Cluster, name: str) -> float:
    driver = await Driver.start(library, cluster)
    try:
        client = await driver.send(
            "connect", urls=cluster.urls, ca=str(cluster.ca), api_key=cluster.api_key
        )
        claim = {"name": name, "ttl_ms": DEFAULT_TTL_MS, "wait_ms": 0, "release_on_exit": True}
        lock = await driver.send("lock", client=client.id, **claim)
        assert (await lock.then("is_attached")).ok["attached"], driver.program.errors
        path = f"/v1/locks/{name}"
        rival = asyncio.create_task(cluster.ask(f"POST {path}", wait=2 * DEFAULT_TTL_MS))

        async def is_waiting() -> bool:
            return bool((await cluster.ask(f"GET {path}"))["waiting"])

        await until(is_waiting, pause=0.02)
        return await seconds_after_kill(driver.program, rival)
    finally:
        await driver.program.stop()


async def measure_postgresql(server: PostgreSQL) -> float:
    async with server.session() as holder, server.session() as rival:
        await server.lock(holder)
        next_grant = asyncio.create_task(server.lock(rival))
        await until(server.has_waiter, pause=0.02)
        return await seconds_after_kill(holder, next_grant)


async def measure_etcd(server: Etcd, name: str, phase: float) -> float:
    """The kill comes after this part of the time between two renewals."""
    async with server.holder(name) as holder:
        next_grant = asyncio.create_task(server.lock(name))
        await asyncio.sleep(phase * ETCD_RENEWAL_SECONDS)
        return await seconds_after_kill(holder, next_grant)


def report(name: str, seconds: list[float], verdict: str = "") -> None:
    times = f"median {statistics.median(seconds):.3f} s, maximum {max(seconds):.3f} s"
    print(f"{name}: {verdict}{times}", flush=True)


async def is_quick(library: Installed, folder: Path, kills: int) -> bool:
    cluster = Cluster(folder, 1, tls=True)
    try:
        await cluster.start()
        seconds = [await measure_library(library, cluster, f"lock-{kill}") for kill in range(kills)]
    finally:
        cluster.stop()
    is_ok = statistics.median(seconds) < MEDIAN_MAX_SECONDS
    report(library.name, seconds, "ok: " if is_ok else "FAILED: ")
    return is_ok


async def report_peers(data: Path, kills: int) -> None:
    async with PostgreSQL.running() as postgresql:
        report("PostgreSQL", [await measure_postgresql(postgresql) for _ in range(kills)])
    async with Etcd.running(data / "etcd") as etcd:
        # Side by side, since each only waits for a lease to end.
        measurements = (
            measure_etcd(etcd, f"lock-{kill}", (kill + 0.5) / kills) for kill in range(kills)
        )
        report("etcd", await asyncio.gather(*measurements))


async def main(room: Path, drivers: list[str], data: Path) -> bool:
    kills = int(os.environ["EXITS"])
    results = []
    for name in drivers:
        async with asyncio.timeout(HANG_SECONDS):
            results.append(await is_quick(installed(room)[name], data / name, kills))
    async with asyncio.timeout(HANG_SECONDS):
        await report_peers(data, kills)
    for name, tls in (("plain", False), ("secure", True)):
        with contextlib.ExitStack() as ending:
            cluster = Cluster(data / name, 1, tls)
            ending.callback(cluster.stop)
            await cluster.start()
            attachment_memory.measure(cluster)
    return bool(results) and all(results)


if __name__ == "__main__":
    allow_all_files()
    room, drivers = Path(sys.argv[1]), [name for name in sys.argv[2:] if name != "rust"]
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        sys.exit(not asyncio.run(main(room, drivers, Path(folder))))
