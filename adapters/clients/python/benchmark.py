"""Measures what the client costs. It is no test: docs/operate/performance.md has its figures.

    python benchmark.py [cycles] [idle] [busy]

It needs `tenure` as for `tenure.testing`. With redis-py and `redis-server` it measures those too.
"""

import asyncio
import contextlib
import http.client
import importlib
import importlib.util
import json
import shutil
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator

import tenure
import tenure.testing

# The contenders take turns, so that each meets the same load on the machine.
ROUNDS, CYCLES = 50, 100
Batch = Callable[[], object]


def by_hand(url: str) -> Batch:
    """The least that a program can do: no key, no retry, no renewal."""
    connection = http.client.HTTPConnection(url.removeprefix("http://"))

    def batch() -> None:
        for _ in range(CYCLES):
            connection.request("POST", "/v1/locks/by-hand?ttl=30s")
            token = json.load(connection.getresponse())["token"]
            connection.request("DELETE", "/v1/locks/by-hand", headers={"Lock-Token": token})
            json.load(connection.getresponse())

    return batch


def blocking(lock: Callable[[], contextlib.AbstractContextManager[object]]) -> Batch:
    def batch() -> None:
        for _ in range(CYCLES):
            with lock():
                pass

    return batch


def with_asyncio(runner: asyncio.Runner) -> Batch:
    client = tenure.AsyncClient()

    async def batch() -> None:
        for _ in range(CYCLES):
            async with client.lock("asyncio"):
                pass

    return lambda: runner.run(batch())


@contextlib.contextmanager
def with_redis() -> Iterator[Batch]:
    redis = importlib.import_module("redis")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout and any("Ready to accept" in line for line in server.stdout)
            client = redis.Redis("127.0.0.1", port)
            yield blocking(lambda: client.lock("redis", timeout=30))
        finally:
            server.kill()


def cycles(url: str) -> None:
    """Takes and releases a lock, and counts the processor time of this process."""
    client = tenure.Client()
    with contextlib.ExitStack() as stack:
        batches = {
            "http.client by hand": by_hand(url),
            "tenure.Client": blocking(lambda: client.lock("blocking")),
            "tenure.AsyncClient": with_asyncio(stack.enter_context(asyncio.Runner())),
        }
        if importlib.util.find_spec("redis") and shutil.which("redis-server"):
            batches["redis-py"] = stack.enter_context(with_redis())
        else:
            print("redis-py: left out, because it or redis-server is not installed")
        used = dict.fromkeys(batches, 0.0)
        for round in range(ROUNDS + 1):
            for name, batch in batches.items():
                began = time.process_time()
                batch()
                used[name] += time.process_time() - began if round else 0  # the first warms up
    for name, seconds in used.items():
        share = used["http.client by hand"] / seconds
        print(f"{name}: {ROUNDS * CYCLES / seconds:.0f} cycles per CPU-second ({share:.2f})")


def idle(url: str) -> None:
    """Holds 1,000 locks for 10 s. With a ttl of 30 s, each is renewed once in that time."""

    async def share_of_a_core() -> str:
        began = time.process_time()
        await asyncio.sleep(10)
        return f"{(time.process_time() - began) * 10:.2f} % of a core"

    async def hold(ttl: str) -> None:
        client = tenure.Client()
        locks = [client.lock(f"idle/{n}", ttl=ttl).acquire() for n in range(1000)]
        print(f"1,000 locks, ttl {ttl}, tenure.Client: {await share_of_a_core()}")
        for lock in locks:
            lock.check()
            lock.release()
        async with tenure.AsyncClient() as other:
            held = [await other.lock(f"idle/{n}", ttl=ttl).acquire() for n in range(1000)]
            print(f"1,000 locks, ttl {ttl}, tenure.AsyncClient: {await share_of_a_core()}")
            for one in held:
                one.check()
                await one.release()

    for ttl in ("1h", "30s"):
        asyncio.run(hold(ttl))


def busy(url: str) -> None:
    """Holds 50 locks for two of their ttls, while four threads compute."""
    client = tenure.Client()
    locks = [client.lock(f"busy/{n}", ttl="6s").acquire() for n in range(50)]
    end = time.monotonic() + 12

    def compute() -> None:
        while time.monotonic() < end:
            sum(range(1000))

    threads = [threading.Thread(target=compute) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    print(f"beside four computing threads: {sum(lock.held for lock in locks)} of 50 locks kept")
    for lock in locks:
        lock.release()


if __name__ == "__main__":
    parts = {part.__name__: part for part in (cycles, idle, busy)}
    if unknown := set(sys.argv[1:]) - parts.keys():
        sys.exit(f"no benchmark {', '.join(unknown)}: there are {', '.join(parts)}")
    with tenure.testing.server() as address:
        for wanted in sys.argv[1:] or parts:
            parts[wanted](address)
