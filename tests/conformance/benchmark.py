"""Measures whether the time of a burst grows in line with its tasks. `run` prepares it."""

import asyncio
import os
import resource
import statistics
import sys
import tempfile
import time
from pathlib import Path

from cluster import Cluster
from program import Installed, installed
from scene import LONG, Driver, Refused

FACTOR, RATIO_MAX = 10, 15
ROUNDS = 3
DEFAULT_TTL_MS = 30_000


async def seconds_of(library: Installed, cluster: Cluster, tasks: int) -> float:
    """The time of one burst in a new process, beside a lock that must stay held."""
    driver = await Driver.start(library, cluster)
    try:
        client = await driver.send(
            "connect",
            urls=cluster.urls,
            endpoints=[f"127.0.0.1:{cluster.ports[0] + 1}"],
            ca=str(cluster.ca),
            api_key=cluster.api_key,
        )
        claim = {"client": client.id, "ttl_ms": DEFAULT_TTL_MS, "wait_ms": LONG}
        first = await driver.send("lock", name=library.name, **claim)
        began = time.monotonic()
        burst = await driver.send("burst", prefix=f"{library.name}-", tasks=tasks, **claim)
        seconds = time.monotonic() - began
        assert burst.ok["finished"] == tasks, burst
        assert await first.is_held(), "the burst has cost a lock"
        await first.then("release")
        return seconds
    finally:
        await driver.program.stop()


async def scales(library: Installed, folder: Path, tasks: int) -> bool:
    cluster = Cluster(folder, 1, tls=True)

    async def median(count: int) -> float:
        return statistics.median([await seconds_of(library, cluster, count) for _ in range(ROUNDS)])

    try:
        await cluster.start()
        few, many = await median(tasks), await median(FACTOR * tasks)
    except (AssertionError, Refused) as error:
        print(f"{library.name}: FAILED: {error}", flush=True)
        return False
    finally:
        cluster.stop()
    is_ok = many <= RATIO_MAX * few
    times = f"{tasks} tasks in {few:.2f} s, {FACTOR * tasks} in {many:.2f} s"
    verdict = "ok" if is_ok else "FAILED"
    print(f"{library.name}: {verdict}: {times}, {many / few:.1f} times as long", flush=True)
    return is_ok


async def main(room: Path, drivers: list[str], data: Path) -> bool:
    tasks = int(os.environ["BURST"])
    results = [await scales(installed(room)[name], data / name, tasks) for name in drivers]
    return all(results)


def allow_all_files() -> None:
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))


if __name__ == "__main__":
    allow_all_files()
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        sys.exit(not asyncio.run(main(Path(sys.argv[1]), sys.argv[2:], Path(folder))))
