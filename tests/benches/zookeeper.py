#!/usr/bin/env python3
"""Compares the latency of one lock with ZooKeeper's. Each system has three servers that sync.

    tests/benches/zookeeper.py PROGRAM [CLASSPATH]

PROGRAM is `tenure`. The class path defaults to that of Debian's package libzookeeper-java. The
servers keep their data below the current directory, and use ports from 17700 to 17799.

The client follows https://zookeeper.apache.org/doc/r3.8.0/recipes.html#sc_recipes_Locks. It writes
the records of `zookeeper.jute` itself, because a library's threads would add to the latency.
"""

import json
import os
import socket
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from statistics import median
from typing import NamedTuple

TENURE_PORTS = (17701, 17711, 17721)
ZOOKEEPER_PORTS = (17750, 17760, 17770)
ROUNDS = 9
ROUND_SECONDS = 1
# For Java's compiler, and for the first segments of Tenure's log.
WARM_UP_SECONDS = 20
START_SECONDS_MAX = 60

CREATE, DELETE, GET_DATA, GET_CHILDREN, CLOSE = 1, 2, 4, 8, -11
PERSISTENT, EPHEMERAL_SEQUENTIAL = 0, 3
WATCH_EVENT, NO_NODE = -1, -101
ALL_PERMISSIONS = 31
LOCK = "/lock"


class Figures(NamedTuple):
    cycles_per_s: float
    p50_ms: float
    p99_ms: float


class NoNodeError(Exception):
    pass


def with_length(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


class Session:
    def __init__(self, port: int) -> None:
        self._socket = socket.create_connection(("127.0.0.1", port), timeout=30)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._input = self._socket.makefile("rb")
        self._requests = 0
        connect = struct.pack(">iqiq", 0, 0, 30_000, 0) + with_length(bytes(16)) + b"\0"
        self._socket.sendall(with_length(connect))
        self._receive()

    def _receive(self) -> bytes:
        (length,) = struct.unpack(">i", self._input.read(4))
        return self._input.read(length)

    def _request(self, operation: int, body: bytes) -> bytes:
        self._requests += 1
        self._socket.sendall(with_length(struct.pack(">ii", self._requests, operation) + body))
        answer = self._receive()
        number, _, error = struct.unpack_from(">iqi", answer)
        if error == NO_NODE:
            raise NoNodeError
        if error or number != self._requests:
            raise RuntimeError(f"ZooKeeper has answered request {number} with error {error}")
        return answer[16:]

    def close(self) -> None:
        self._request(CLOSE, b"")
        self._input.close()
        self._socket.close()

    def create(self, path: str, mode: int) -> str:
        anyone = with_length(b"world") + with_length(b"anyone")
        rest = struct.pack(">iii", 0, 1, ALL_PERMISSIONS) + anyone + struct.pack(">i", mode)
        return self._request(CREATE, with_length(path.encode()) + rest)[4:].decode()

    def _claims(self) -> list[str]:
        names = self._request(GET_CHILDREN, with_length(LOCK.encode()) + b"\0")
        # After their count, each name has its length and ten digits.
        return [f"{LOCK}/{names[at : at + 10].decode()}" for at in range(8, len(names), 14)]

    def acquire(self) -> str:
        own = self.create(f"{LOCK}/", EPHEMERAL_SEQUENTIAL)
        while earlier := [claim for claim in self._claims() if claim < own]:
            with suppress(NoNodeError):
                self._request(GET_DATA, with_length(max(earlier).encode()) + b"\1")
                if struct.unpack_from(">i", self._receive()) != (WATCH_EVENT,):
                    raise RuntimeError("ZooKeeper has sent something other than an event")
        return own

    def release(self, claim: str) -> None:
        self._request(DELETE, with_length(claim.encode()) + struct.pack(">i", -1))


def measure_zookeeper(ports: list[int], clients: int, seconds: int) -> Figures:
    sessions = [Session(ports[client % len(ports)]) for client in range(clients)]
    began = time.perf_counter()

    def run(session: Session) -> list[float]:
        waits = []
        while (asked := time.perf_counter()) < began + seconds:
            claim = session.acquire()
            waits.append((time.perf_counter() - asked) * 1000)
            session.release(claim)
        return waits

    with ThreadPoolExecutor(clients) as threads:
        waits = sorted(wait for of_client in threads.map(run, sessions) for wait in of_client)
    rate = len(waits) / (time.perf_counter() - began)
    for session in sessions:
        session.close()
    return Figures(rate, median(waits), waits[len(waits) * 99 // 100])


def measure_tenure(program: str, ports: list[int], clients: int, seconds: int) -> Figures:
    endpoints = ",".join(f"127.0.0.1:{port}" for port in ports)
    load = f"--clients {clients} --contend --warm-up 0 --seconds {seconds} --endpoints {endpoints}"
    result = json.loads(subprocess.check_output([program, "bench", "--json", *load.split()]))
    return Figures(result["cycles_per_s"], result["p50_us"] / 1000, result["p99_us"] / 1000)


@contextmanager
def running(command: list[str], output: int) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen(command, stdout=output, stderr=subprocess.DEVNULL, text=True) as process:
        try:
            yield process
        finally:
            process.terminate()


def zookeeper_mode(port: int) -> str:
    with suppress(OSError), socket.create_connection(("127.0.0.1", port), timeout=5) as probe:
        probe.sendall(b"srvr")
        with probe.makefile() as lines:
            return "".join(line.split()[1] for line in lines if line.startswith("Mode:"))
    return ""


def start_zookeeper(stack: ExitStack, folder: Path, classpath: str) -> list[int]:
    """Returns the ports for clients, the leader's first."""
    settings = ["tickTime=2000", "initLimit=10", "syncLimit=5", "admin.enableServer=false"]
    for number, port in enumerate(ZOOKEEPER_PORTS, 1):
        settings.append(f"server.{number}=127.0.0.1:{port + 1}:{port + 2};127.0.0.1:{port}")
    for number in range(1, len(ZOOKEEPER_PORTS) + 1):
        data = folder / f"zookeeper-{number}"
        data.mkdir()
        (data / "myid").write_text(f"{number}\n")
        (data / "zoo.cfg").write_text("\n".join([*settings, f"dataDir={data}\n"]))
        main_class = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
        command = ["java", "-Xmx1g", "-cp", classpath, main_class, str(data / "zoo.cfg")]
        stack.enter_context(running(command, subprocess.DEVNULL))
    deadline = time.monotonic() + START_SECONDS_MAX
    while not all(map(zookeeper_mode, ZOOKEEPER_PORTS)):
        if time.monotonic() > deadline:
            sys.exit(f"error: ZooKeeper has not started: check the class path {classpath}")
        time.sleep(0.2)
    ports = sorted(ZOOKEEPER_PORTS, key=lambda port: zookeeper_mode(port) != "leader")
    session = Session(ports[0])
    session.create(LOCK, PERSISTENT)
    session.close()
    return ports


def start_tenure(stack: ExitStack, folder: Path, program: str) -> list[int]:
    """Returns the ports for native clients, the leader's first."""
    flags = ["--dev", "--servers=3", f"--port={TENURE_PORTS[0] - 1}", f"--data={folder}/tenure"]
    servers = stack.enter_context(running([program, "serve", *flags], subprocess.PIPE))
    for line in servers.stdout or ():
        if " leads" in line:
            leader = TENURE_PORTS[int(line.split()[1]) - 1]
            return sorted(TENURE_PORTS, key=lambda port: port != leader)
    sys.exit(f"error: the servers have not started: try `{program} serve {' '.join(flags)}`")


def print_medians(name: str, rounds: list[Figures]) -> None:
    print(f"{name:<20}", *(f"{median(column):>12.2f}" for column in zip(*rounds, strict=True)))


def main() -> None:
    if len(sys.argv) not in {2, 3}:
        sys.exit(__doc__)
    program = os.path.abspath(sys.argv[1])
    classpath = sys.argv[2] if len(sys.argv) > 2 else "/usr/share/java/zookeeper.jar"
    os.environ["TENURE_CLIENT_FILE"] = os.devnull
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="."))).resolve()
        zookeeper_ports = start_zookeeper(stack, folder, classpath)
        tenure_ports = start_tenure(stack, folder, program)
        measure_zookeeper(zookeeper_ports, 4, WARM_UP_SECONDS)
        measure_tenure(program, tenure_ports, 1, WARM_UP_SECONDS)
        for clients in (1, 16):
            ours: list[Figures] = []
            theirs: list[Figures] = []
            for _ in range(ROUNDS):
                ours.append(measure_tenure(program, tenure_ports, clients, ROUND_SECONDS))
                theirs.append(measure_zookeeper(zookeeper_ports, clients, ROUND_SECONDS))
            print(f"{f'clients: {clients}':<20}", *(f"{name:>12}" for name in Figures._fields))
            print_medians("tenure", ours)
            print_medians("zookeeper", theirs)
            ratios = (a.cycles_per_s / b.cycles_per_s for a, b in zip(ours, theirs, strict=True))
            print(f"{'tenure / zookeeper':<20} {median(ratios):>12.2f}")


if __name__ == "__main__":
    main()
