"""Measures how well waiting jobs use the few free devices of a large pool. See README.md."""

import argparse
import asyncio
import json
import re
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from dataclasses import dataclass
from multiprocessing import active_children, get_context
from pathlib import Path

from api import Json, until
from cluster import Cluster

RELEASE = "3d428976"
LABELS = "kind=android"
FREE_DEVICES, JOB_SECONDS, BUSY_MIN = 10, 1.0, 0.9
JOB_PROCESSES, SETUP_CONNECTIONS = 10, 128
PAGE_MAX = 1000


@dataclass(frozen=True)
class Job:
    name: str
    fence: int
    ended: float


def run_jobs(library: Path, urls: list[str], names: list[str]) -> list[Job]:
    """Gives each job a thread and a client. Returns those that succeed."""
    sys.path.insert(0, str(library))
    import tenure

    assert Path(tenure.__file__).is_relative_to(library), "this is not the released client"

    def run(name: str) -> Job | None:
        try:
            with tenure.Client(urls, zone="default", holder=name).lock_from_pool(
                LABELS, wait="10m"
            ) as lock:
                time.sleep(JOB_SECONDS)
            return Job(name, lock.fence, time.monotonic())
        except tenure.TenureError as error:
            print(f"{name} failed: {error}", flush=True)
            return None

    with ThreadPoolExecutor(len(names)) as threads:
        return [job for job in threads.map(run, names) if job]


def extract_released_client(folder: Path) -> Path:
    tree = f"{RELEASE}:adapters/clients/python"
    root = Path(__file__).resolve().parents[2]
    archive = subprocess.check_output(["git", "archive", tree, "src"], cwd=root)
    subprocess.run(["tar", "-x"], input=archive, cwd=folder, check=True)
    return folder / "src"


async def post_to_locks(cluster: Cluster, paths: Iterator[str], **fields: str) -> None:
    """Unlike `Cluster.ask`, it keeps its connections."""
    port, body = cluster.ports[await cluster.leader() - 1], json.dumps(fields)
    headers = f"Host: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"

    async def post() -> None:
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        for path in paths:
            writer.write(f"POST /v1/locks/{path} HTTP/1.1\r\n{headers}\r\n\r\n{body}".encode())
            head = await reader.readuntil(b"\r\n\r\n")
            [length] = re.findall(rb"(?i)content-length: (\d+)", head)
            answer = await reader.readexactly(int(length))
            assert head.startswith(b"HTTP/1.1 2"), f"{path}: {answer.decode()}"
        writer.close()

    await asyncio.gather(*(post() for _ in range(SETUP_CONNECTIONS)))


async def populate(cluster: Cluster, devices: int, values: int) -> list[str]:
    """Books all devices. Returns those for the jobs, which are spread over the pool."""
    names = [f"phone/{number:05}" for number in range(devices)]
    await post_to_locks(cluster, (f"build/{it}:write" for it in range(values)), value="passed")
    await post_to_locks(cluster, (f"{name}:label" for name in names), set=LABELS)
    await post_to_locks(cluster, iter(names), owner="ann", ttl="3d")
    return names[:: -(devices // FREE_DEVICES)][:FREE_DEVICES]


async def order_of_arrival(cluster: Cluster, count: int) -> list[str]:
    async def look() -> list[Json] | None:
        page = await cluster.ask(f"GET /v1/tickets?limit={PAGE_MAX}")
        rows: list[Json] = page["tickets"]
        while cursor := page.get("cursor"):
            page = await cluster.ask(f"GET /v1/tickets?limit={PAGE_MAX}&cursor={cursor}")
            rows += page["tickets"]
        return rows if len(rows) == count else None

    try:
        rows = await asyncio.wait_for(until(look, pause=1), 120)
    except TimeoutError:
        raise AssertionError(f"fewer than {count} jobs have begun to wait") from None
    return [row["holder"] for row in sorted(rows, key=lambda row: int(row["ticket"]))]


def report(arrivals: list[str], jobs: list[Job], began: float) -> bool:
    assert jobs, "all jobs have failed"
    seconds = max(job.ended for job in jobs) - began
    busy = len(jobs) * JOB_SECONDS / (FREE_DEVICES * seconds)
    granted = [job.name for job in sorted(jobs, key=lambda job: job.fence)]
    expected = [name for name in arrivals if name in granted]
    shift = max(abs(place - expected.index(name)) for place, name in enumerate(granted))
    # Jobs that are offered different devices at one time may accept in any order.
    is_in_order = shift < FREE_DEVICES
    print(f"busy: {busy:.1%} of {seconds:.1f} s, and at least {BUSY_MIN:.0%} is required")
    print(f"failed jobs: {len(arrivals) - len(jobs)} of {len(arrivals)}")
    print(f"order: {'held' if is_in_order else 'BROKEN'}, with shifts of up to {shift} places")
    return busy >= BUSY_MIN and len(jobs) == len(arrivals) and is_in_order


async def measure(folder: Path, sizes: argparse.Namespace) -> bool:
    library, cluster = extract_released_client(folder), Cluster(folder, sizes.servers)
    processes = ProcessPoolExecutor(JOB_PROCESSES, get_context("spawn"))
    names = [f"job-{number}" for number in range(sizes.jobs)]
    try:
        await cluster.start()
        free = await populate(cluster, sizes.devices, sizes.values)
        print(f"{sizes.devices} devices and {sizes.values} values are set up", flush=True)
        shares = [
            processes.submit(run_jobs, library, cluster.urls, names[first::JOB_PROCESSES])
            for first in range(JOB_PROCESSES)
        ]
        arrivals = await order_of_arrival(cluster, sizes.jobs)
        began = time.monotonic()
        await asyncio.gather(*(cluster.ask(f"DELETE /v1/locks/{it}?owner=ann") for it in free))
        return report(arrivals, [job for share in shares for job in share.result()], began)
    finally:
        for process in active_children():
            process.kill()
        cluster.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for name, size in {"servers": 3, "devices": 2000, "values": 100_000, "jobs": 500}.items():
        parser.add_argument(f"--{name}", type=int, default=size, help=f"default: {size}")
    sizes = parser.parse_args()
    if sizes.devices < FREE_DEVICES or not JOB_PROCESSES <= sizes.jobs <= PAGE_MAX:
        parser.error(f"give {FREE_DEVICES} or more devices, and {JOB_PROCESSES} to {PAGE_MAX} jobs")
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    with tempfile.TemporaryDirectory() as folder:
        sys.exit(not asyncio.run(measure(Path(folder), sizes)))


if __name__ == "__main__":
    main()
