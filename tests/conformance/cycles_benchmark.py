"""Compares each library's cycles a second with those of version 0.4. `run` prepares it."""

import asyncio
import contextlib
import os
import statistics
import subprocess
import sys
import tempfile
import time
import uuid
from dataclasses import dataclass, field
from pathlib import Path

from benchmark import DEFAULT_TTL_MS, allow_all_files
from cluster import Cluster
from network import Network
from program import installed
from scene import Call, Client, Driver

EARLIER = "3d428976"
DELAYS_MS = (0, 20, 100)
ROUNDS, ROUND_MS, TIMEOUT_MS = 5, 1500, 2000
# Two sides with the same library can differ by so much.
NOISE = 0.05


@dataclass
class Side:
    """One version of a library, and its results."""

    client: Client
    rates: list[float] = field(default_factory=list)
    failures: int = 0

    def cycles(self, tasks: int) -> Call:
        return self.client.send(
            "cycles",
            prefix=f"{uuid.uuid4().hex}-",
            tasks=tasks,
            for_ms=ROUND_MS,
            ttl_ms=DEFAULT_TTL_MS,
            wait_ms=TIMEOUT_MS,
            timeout_ms=TIMEOUT_MS,
        )

    async def play_round(self) -> None:
        began = time.monotonic()
        cycles = await self.cycles(int(os.environ["CYCLES"]))
        self.rates.append(cycles.ok["finished"] / (time.monotonic() - began))
        self.failures += cycles.ok["failed"]

    def rate(self) -> float:
        return statistics.median(self.rates)


async def side_of(driver: Driver, cluster: Cluster, network: Network, delay_ms: int) -> Side:
    """Without a delay it bypasses the proxy, which would be slower than some libraries."""
    await network.open(cluster.ports, set())
    network.delay_answers(delay_ms / 1000)
    connected = await driver.send(
        "connect",
        urls=[f"https://{network.http[0]}"] if delay_ms else cluster.urls,
        ca=str(cluster.ca),
        api_key=cluster.api_key,
        discovery=False,
    )
    return Side(Client(driver, connected.id, network))


async def keeps_up(room: Path, name: str, delay_ms: int, folder: Path) -> bool:
    """The sides take turns at one server, since the speed of a machine varies."""
    earlier_python = {"PYTHONPATH": str(room / "earlier/adapters/clients/python/src")}
    cluster = Cluster(folder, 1, tls=True)
    async with contextlib.AsyncExitStack() as ending:
        ending.callback(cluster.stop)
        await cluster.start()
        sides = []
        for place, variables in ((room, {}), (room / "earlier", earlier_python)):
            driver = await Driver.start(installed(place)[name], cluster, **variables)
            ending.push_async_callback(driver.program.stop)
            network = ending.enter_context(contextlib.closing(Network()))
            sides.append(await side_of(driver, cluster, network, delay_ms))
        await asyncio.gather(*(side.cycles(1) for side in sides))  # so that their code is loaded
        for turn in range(ROUNDS):
            for side in reversed(sides) if turn % 2 else sides:
                await side.play_round()
    new, old = sides
    is_ok = new.rate() >= (1 - NOISE) * old.rate() and new.failures <= old.failures
    print(
        f"{name} at {delay_ms} ms: {'ok' if is_ok else 'FAILED'}: "
        f"{new.rate():.0f} cycles/s and {new.failures} failures, "
        f"with 0.4 {old.rate():.0f} and {old.failures}",
        flush=True,
    )
    return is_ok


async def main(room: Path, drivers: list[str], data: Path) -> bool:
    results = [
        await keeps_up(room, name, delay_ms, data / f"{name}-{delay_ms}")
        for name in drivers
        for delay_ms in DELAYS_MS
    ]
    return bool(results) and all(results)


if __name__ == "__main__":
    allow_all_files()
    room, drivers = Path(sys.argv[1]), [name for name in sys.argv[2:] if name != "rust"]
    install = Path(__file__).parent / "drivers/install-earlier"
    subprocess.run([install, room / "earlier", EARLIER, *drivers], check=True)
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        sys.exit(not asyncio.run(main(room, drivers, Path(folder))))
