#!/usr/bin/env python3
"""Fails if three servers still grow after their buffers were filled twice.

    TENURE=PROGRAM tests/soak/growth.py [ROUNDS]

In each round, all clients use names that no round had before, and leave nothing behind. Fewer
rounds only try the script: they end with the error that the buffers were not filled.

To save processor time, the clients send at once, so that their requests share entries, and large
items fill the log. The pace is fixed, since the number of remembered answers depends on it.
"""

from __future__ import annotations

import json
import os
import random
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Generator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any, NamedTuple

MIB = 1 << 20
CLIENTS = 60
ROUNDS = 840
ROUND_SECONDS = 0.5
# Each third has at least two snapshots, and the log reaches back over two.
ITEM = "x" * 16_000
HISTORY_BYTES = MIB
# A server needs up to 1 MiB more once it has led, or followed another leader: each link that has
# carried entries keeps its read buffer. A slow moment can change the leader at any time, so each
# server leads for a while in the first third. Later changes would hide a leak in a leader's state.
ROUNDS_PER_LEADER = 20
# By default, glibc keeps many megabytes of freed buffers. They look like growth, and a leak can
# hide among them. With a low, fixed threshold, it returns them to the system: see mallopt(3).
SERVER_ENVIRONMENT = {"TENURE_LOG": "warn", "MALLOC_MMAP_THRESHOLD_": "8192"}


class Request(NamedTuple):
    line: str
    header: str = ""
    body: str = ""


class Measure(NamedTuple):
    name: str
    read: Callable[[Server], float]
    summarize: Callable[[list[float]], float]
    tolerance: float


class Connection:
    """HTTP/1.1, for a fraction of the processor time of `http.client`."""

    def __init__(self, host: str) -> None:
        self._host = host
        self._socket = socket.create_connection((host, 7600), timeout=60)
        self._reader = self._socket.makefile("rb")

    def send(self, request: Request) -> None:
        lines = [
            f"{request.line} HTTP/1.1",
            f"Host: {self._host}",
            "Content-Type: application/json",
            f"Content-Length: {len(request.body)}",
            request.header,
        ]
        self._socket.sendall(
            ("\r\n".join(filter(None, lines)) + "\r\n\r\n" + request.body).encode()
        )

    def receive(self) -> bytes:
        status = self._reader.readline()
        length = 0
        while line := self._reader.readline().strip():
            if line.startswith(b"content-length:"):
                length = int(line.partition(b":")[2])
        body = self._reader.read(length)
        if not status.startswith(b"HTTP/1.1 2"):
            raise OSError(f"{self._host} answered {status!r}: {body!r}")
        return body

    def close(self) -> None:
        self._reader.close()
        self._socket.close()


class Server:
    def __init__(self, host: str, data: Path, flags: list[str]) -> None:
        self.host = host
        self.data = data
        command = [
            os.environ["TENURE"],
            "serve",
            "--listen",
            f"{host}:7600",
            "--data",
            str(data),
            *flags,
        ]
        self._process = subprocess.Popen(command, env=SERVER_ENVIRONMENT, stdout=subprocess.DEVNULL)

    def stop(self) -> None:
        self._process.kill()
        self._process.wait()

    def ask(self, line: str) -> bytes:
        connection = Connection(self.host)
        try:
            connection.send(Request(line))
            return connection.receive()
        finally:
            connection.close()

    def wait_for_voters(self, count: int) -> None:
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline and self._process.poll() is None:
            with suppress(OSError):
                members = json.loads(self.ask("GET /v1/members"))["members"]
                if [it["role"] for it in members] == ["voter"] * count:
                    return
            time.sleep(0.1)
        sys.exit(f"error: the server at {self.host} did not become a voter")

    def memory_mib(self) -> float:
        """Without mapped files, which the kernel may drop."""
        words = Path(f"/proc/{self._process.pid}/status").read_text().split()
        return sum(int(words[words.index(name) + 1]) for name in ("RssAnon:", "VmSwap:")) / 1024

    def open_files(self) -> float:
        return len(list(Path(f"/proc/{self._process.pid}/fd").iterdir()))

    def disk_mib(self, *, of_log: bool) -> float:
        total = 0
        for folder, _, names in os.walk(self.data):
            if folder.endswith("/wal") == of_log:
                for name in names:
                    with suppress(FileNotFoundError):
                        total += Path(folder, name).stat().st_size
        return total / MIB


MEASURES = [
    Measure("memory, MiB", Server.memory_mib, statistics.median, 1),
    Measure("open files", Server.open_files, statistics.median, 1),
    # The peak depends on where in a segment of 64 MiB a snapshot falls.
    Measure("log, MiB", lambda it: it.disk_mib(of_log=True), max, 64),
    Measure("other data, MiB", lambda it: it.disk_mib(of_log=False), statistics.median, 0.5),
]


class BufferContents:
    """What the buffers of a server have at one moment."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._since = json.loads(server.ask("GET /v1/events?limit=1"))["since"]
        self._files = {name: self._numbered_files(name) for name in ("wal", "snap", "history")}

    def _numbered_files(self, folder: str) -> set[Path]:
        return set((self._server.data / folder).glob("*[0-9]*"))

    def unfilled_buffers(self) -> list[str]:
        """The folders that still have all those files, and the events if any of those is left."""
        unfilled = [
            name for name, files in self._files.items() if files <= self._numbered_files(name)
        ]
        if not json.loads(self._server.ask(f"GET /v1/events?limit=1&since={self._since}")).get(
            "cut"
        ):
            unfilled.append("recent events")
        return unfilled


def start_cluster(stack: ExitStack) -> list[Server]:
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="tenure-growth-")))
    network = f"127.{random.randrange(1, 255)}.{random.randrange(256)}"
    servers: list[Server] = []
    for number in (1, 2, 3):
        flags = ["--bootstrap"]
        if servers:
            first = servers[0]
            secret = json.loads(first.ask("POST /v1/members:invite"))["secret"]
            flags = [
                "--join",
                f"{first.host}:7600",
                "--invite",
                secret,
                "--token-key",
                f"{first.data}/token.key",
            ]
        servers.append(Server(f"{network}.{number}", folder / str(number), flags))
        stack.callback(servers[-1].stop)
        servers[-1].wait_for_voters(number)
    servers[0].ask(f"PATCH /v1/config?history_size={HISTORY_BYTES}B")
    return servers


def use_once(name: str, rate: str) -> Generator[Request, Any, None]:
    """The requests of one client in one round."""
    lock = f"/v1/locks/{name}/lock"
    held = yield Request(f"POST {lock}?owner={name}&holder={name}", f"Idempotency-Key: {name}")
    waiting = yield Request(f"POST {lock}?wait=1min&async=true", f"Idempotency-Key: {name}-waits")
    yield Request(f"DELETE /v1/tickets/{waiting['ticket']}")
    yield Request(f"DELETE {lock}", f"Lock-Token: {held['token']}")
    # These locks and this permit are left to expire.
    several = [{"lock": f"{name}/{index}"} for index in range(3)]
    yield Request("POST /v1/locks", body=json.dumps({"all": several, "ttl": "500ms"}))
    yield Request(f"POST /v1/locks?limits={rate}%3D%22{name}%22&ttl=500ms")
    # A snapshot falls amid the large items. They replace each other, so that it contains only one.
    yield Request("POST /v1/queues/large/items?replace=true", body=f'{{"data":"{ITEM}"}}')
    yield Request(f"POST /v1/queues/{name}/items?data={name}")
    item = yield Request(f"POST /v1/queues/{name}:take")
    yield Request(f"POST {item['location']}:done", f"Lock-Token: {item['token']}")


def run_round(number: int, servers: list[Server], connections: list[Connection]) -> None:
    server = servers[number % len(servers)]
    name = f"r{number:06}"
    for line in (
        f"PUT /v1/limits/{name}?group={name}&max=1&per=1s",
        f"POST /v1/users?user={name}",
        f"DELETE /v1/users/{name}",
        f"POST /v1/sessions?ttl=1s&identifier={name}",
        f"POST /v1/locks/{name}:label?set={name}%3Dyes",
        f"POST /v1/locks/{name}:label?remove={name}",
        "GET /metrics",
    ):
        server.ask(line)
    if number >= 10:
        server.ask(f"DELETE /v1/limits/r{number - 10:06}")
    clients = [use_once(f"{name}-{index:02}", name) for index in range(CLIENTS)]
    answers: list[Any] = [None] * CLIENTS
    with suppress(StopIteration):
        while True:
            for index, connection in enumerate(connections):
                connection.send(clients[index].send(answers[index]))
            answers = [json.loads(it.receive()) for it in connections]


def report_growth(measure: Measure, host: str, samples: list[float]) -> bool:
    """Compares the end of the last third with that of the one before. Each sixth has a snapshot."""
    size = len(samples) // 6
    sixths = [measure.summarize(samples[index * size : (index + 1) * size]) for index in range(6)]
    grows = sixths[5] > sixths[3] + measure.tolerance
    print(f"{measure.name:16}{host:16}", *(f"{it:7.1f}" for it in sixths), "GROWS" if grows else "")
    return grows


def main() -> None:
    rounds = int(sys.argv[1]) if len(sys.argv) > 1 else ROUNDS
    with ExitStack() as stack:
        servers = start_cluster(stack)
        connections = [Connection(servers[index % len(servers)].host) for index in range(CLIENTS)]
        samples: dict[tuple[Measure, Server], list[float]] = {
            (it, server): [] for it in MEASURES for server in servers
        }

        def run_third(third: int) -> None:
            for number in range(third * rounds // 3, (third + 1) * rounds // 3):
                began = time.monotonic()
                if third == 0 and number % ROUNDS_PER_LEADER == 0:
                    leader = number // ROUNDS_PER_LEADER % len(servers) + 1
                    servers[0].ask(f"POST /v1/cluster:transfer-leader?to={leader}")
                run_round(number, servers, connections)
                for (measure, server), values in samples.items():
                    values.append(measure.read(server))
                time.sleep(max(0, began + ROUND_SECONDS - time.monotonic()))

        run_third(0)
        contents = BufferContents(servers[0])
        run_third(1)
        unfilled = contents.unfilled_buffers()
        run_third(2)
    growing = [
        report_growth(measure, server.host, values) for (measure, server), values in samples.items()
    ]
    if unfilled:
        sys.exit(f"error: a third of the run does not fill {', '.join(unfilled)}: use more rounds")
    if any(growing):
        sys.exit("error: the servers still grow in the last third")


if __name__ == "__main__":
    main()
