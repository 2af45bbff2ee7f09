"""Measures what the client costs. It is no test: docs/operate/performance.md has its figures.

    python benchmark.py [cycles] [latency] [idle] [busy] [waiting]
    python benchmark.py against COMMIT PROGRAM

It needs `tenure` as for `tenure.testing`. With redis-py and `redis-server` it measures those too.
`against` compares `waiting` with the library of a commit and its server. Both need Linux.
"""

import asyncio
import contextlib
import http.client
import importlib
import importlib.util
import json
import multiprocessing
import os
import re
import resource
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import aiohttp
import tenure
import tenure.testing

# The contenders take turns, so that each meets the same load on the machine.
ROUNDS, CYCLES = 20, 100
WAITERS = 2000
# A multiple of the shortest and the longest interval at which a claim asks again.
WAITING_SECONDS = 14
# With the time in which the claims arrive.
WAITING_SECONDS_MAX = 60
PEERS = {
    "http.client by hand": "redis-py",
    "tenure.Client": "redis-py",
    "aiohttp by hand": "redis-py with asyncio",
    "tenure.AsyncClient": "redis-py with asyncio",
}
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


@contextlib.contextmanager
def by_hand_with_aiohttp(runner: asyncio.Runner, url: str) -> Iterator[Batch]:
    async def new_session() -> aiohttp.ClientSession:
        return aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=None))

    async def batch() -> None:
        for _ in range(CYCLES):
            async with session.post(f"{lock}?ttl=30s") as answer:
                token = json.loads(await answer.read())["token"]
            async with session.delete(lock, headers={"Lock-Token": token}) as answer:
                json.loads(await answer.read())

    session, lock = runner.run(new_session()), f"{url}/v1/locks/by-hand"
    yield lambda: runner.run(batch())
    runner.run(session.close())


def blocking(lock: Callable[[], contextlib.AbstractContextManager[object]]) -> Batch:
    def batch() -> None:
        for _ in range(CYCLES):
            with lock():
                pass

    return batch


def with_asyncio(
    runner: asyncio.Runner, lock: Callable[[], contextlib.AbstractAsyncContextManager[object]]
) -> Batch:
    async def batch() -> None:
        for _ in range(CYCLES):
            async with lock():
                pass

    return lambda: runner.run(batch())


def has_redis() -> bool:
    found = bool(importlib.util.find_spec("redis") and shutil.which("redis-server"))
    if not found:
        print("redis-py: left out, because it or redis-server is not installed")
    return found


@contextlib.contextmanager
def redis_server() -> Iterator[int]:
    """Yields its port."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout and any("Ready to accept" in line for line in server.stdout)
            yield port
        finally:
            server.kill()


@contextlib.contextmanager
def with_redis(runner: asyncio.Runner) -> Iterator[dict[str, Batch]]:
    redis = importlib.import_module("redis")
    with redis_server() as port:
        client = redis.Redis("127.0.0.1", port)
        other = importlib.import_module("redis.asyncio").Redis(host="127.0.0.1", port=port)
        print(f"Redis {client.info()['redis_version']}, redis-py {redis.__version__}")
        yield {
            "redis-py": blocking(lambda: client.lock("redis", timeout=30)),
            "redis-py with asyncio": with_asyncio(runner, lambda: other.lock("aio", timeout=30)),
        }
        runner.run(other.aclose())


def cycles(url: str) -> None:
    """Takes and releases a lock, and counts the processor time of this process."""
    client, other = tenure.Client(), tenure.AsyncClient()
    with asyncio.Runner() as runner, contextlib.ExitStack() as stack:
        batches = {
            "http.client by hand": by_hand(url),
            "tenure.Client": blocking(lambda: client.lock("blocking")),
            "aiohttp by hand": stack.enter_context(by_hand_with_aiohttp(runner, url)),
            "tenure.AsyncClient": with_asyncio(runner, lambda: other.lock("asyncio")),
        }
        if has_redis():
            batches |= stack.enter_context(with_redis(runner))
        used = dict.fromkeys(batches, 0.0)
        for round in range(ROUNDS + 1):
            for name, batch in batches.items():
                began = time.process_time()
                batch()
                used[name] += time.process_time() - began if round else 0  # the first warms up
    for name, seconds in used.items():
        share = used["http.client by hand"] / seconds
        print(f"{name}: {ROUNDS * CYCLES / seconds:.0f} cycles per CPU-second ({share:.2f})")
    for name, peer in PEERS.items():
        if peer in used:
            print(f"CPU time of {name} over {peer}: {used[name] / used[peer]:.2f}")


def latency(url: str) -> None:
    """Times each acquire of one thread, from the call until the lock is held."""
    client = tenure.Client()
    locks: dict[str, Callable[[], contextlib.AbstractContextManager[object]]]
    locks = {"tenure.Client": lambda: client.lock("latency")}
    with contextlib.ExitStack() as stack:
        if has_redis():
            port = stack.enter_context(redis_server())
            other = importlib.import_module("redis").Redis("127.0.0.1", port)
            locks["redis-py"] = lambda: other.lock("latency", timeout=30)
        waits: dict[str, list[float]] = {name: [] for name in locks}
        for _ in range(ROUNDS + 1):
            for name, lock in locks.items():
                for _ in range(CYCLES):
                    began = time.perf_counter()
                    with lock():
                        waits[name].append((time.perf_counter() - began) * 1000)
    for name, times in waits.items():
        percentiles = statistics.quantiles(times[CYCLES:], n=100)  # the first round warms up
        print(f"{name}: acquire p50 {percentiles[49]:.3f} ms, p99 {percentiles[98]:.3f} ms")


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


def server_time() -> float:
    """The processor time of the server, which is the only sibling of this process."""
    for file in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):  # that process has ended
            fields = file.read_bytes().rpartition(b")")[2].split()
            parent, user, system = (int(fields[column]) for column in (1, 11, 12))
            if parent == os.getppid() and file.parent.name != str(os.getpid()):
                return (user + system) / os.sysconf("SC_CLK_TCK")
    raise RuntimeError("/proc does not show the server")


def waiting(url: str) -> None:
    """Lets 2,000 claims of one `AsyncClient` wait for one lock."""

    async def measure() -> None:
        async with tenure.AsyncClient() as client, client.lock("waiting", ttl="1h"):
            claims: list[asyncio.Task[object]] = []
            while len(claims) < WAITERS:
                claims.append(asyncio.create_task(client.lock("waiting").acquire()))
                if len(claims) % 20 == 0:  # older libraries do not cope with a larger burst
                    await asyncio.sleep(0.1)
            await asyncio.sleep(4)  # each begins with a short request
            own, server = time.process_time(), server_time()
            await asyncio.sleep(WAITING_SECONDS)
            own, server = time.process_time() - own, server_time() - server
            assert (await client.request("GET", "/v1/locks/waiting"))["waiting"] == WAITERS
            shares = f"client {own / WAITING_SECONDS:.2%}, server {server / WAITING_SECONDS:.2%}"
            print(f"{WAITERS:,} waiting claims: {shares} of a core", flush=True)
            os._exit(0)  # without a burst of withdrawals

    child = multiprocessing.get_context("fork").Process(target=lambda: asyncio.run(measure()))
    child.start()
    child.join(WAITING_SECONDS_MAX)
    if child.is_alive():
        child.kill()
        sys.exit("the claims overload this machine: end other programs, and try again")
    if child.exitcode:
        sys.exit(1)


def against(commit: str, program: str) -> None:
    """Runs `waiting` with this library and server, and then with earlier ones."""

    def shares(name: str, **variables: str) -> list[float]:
        command = [sys.executable, __file__, "waiting"]
        said = subprocess.check_output(command, env=os.environ | variables, text=True)
        print(f"{name}: {said}", end="", flush=True)
        client, server = map(float, re.findall(r"([\d.]+)%", said))
        return [client, server, client + server]

    here = Path(__file__).parent
    with tempfile.TemporaryDirectory() as folder:
        archive = subprocess.check_output(["git", "archive", commit, "src"], cwd=here)
        subprocess.run(["tar", "-x"], input=archive, cwd=folder, check=True)
        new = shares("this version", PYTHONPATH=f"{here}/src")
        old = shares(commit, PYTHONPATH=f"{folder}/src", TENURE=program)
    for column, name in enumerate(("client", "server", "both")):
        print(f"CPU time over {commit}, {name}: {new[column] / old[column]:.2f}")


def main() -> None:
    match sys.argv[1:]:
        case ["against", commit, program]:
            return against(commit, program)
    files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(files[0], 2 * WAITERS), files[1]))
    parts = {part.__name__: part for part in (cycles, latency, idle, busy, waiting)}
    if unknown := set(sys.argv[1:]) - parts.keys():
        sys.exit(f"no benchmark {', '.join(unknown)}: there are {', '.join(parts)}")
    if os.path.isdir("/dev/shm"):  # Redis waits for no disk either
        tempfile.tempdir = "/dev/shm"
    with tenure.testing.server() as address:
        for wanted in sys.argv[1:] or parts:
            parts[wanted](address)


if __name__ == "__main__":
    main()
