#!/usr/bin/env python3
"""Runs a mixed load on three servers, from which `build --train` records its profile.

    adapters/packaging/train.py PROGRAM [SECONDS_FOR_EACH_LOAD]

The compiler optimizes code for size if it never runs here, so add each frequent kind of request.
Shared connections (`bench --pipeline`) are left out, to measure a load without training.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from itertools import count
from typing import Any

HTTP_PORTS = (17600, 17610, 17620)
CLIENTS = 12
BENCH_LOADS = (
    "--native --clients 64",
    "--native --clients 1",
    "--native --clients 16 --contend",
    "--http --clients 64",
    "--http --clients 16 --contend",
)
# Without the builder's settings, which may name a real cluster.
ENVIRONMENT = {
    "TENURE_CLIENT_FILE": os.devnull,
    "TENURE_LOG": "error",
    "LLVM_PROFILE_FILE": os.environ.get("LLVM_PROFILE_FILE", os.devnull),
}


class Client:
    def __init__(self, port: int) -> None:
        self._connection = HTTPConnection("127.0.0.1", port, timeout=60)

    def close(self) -> None:
        self._connection.close()

    def request(self, line: str, token: str = "", body: object = None, key: str = "") -> Any:
        method, path = line.split()
        key = key or os.urandom(16).hex()
        headers = {"Content-Type": "application/json", "Idempotency-Key": key}
        if token:
            headers["Lock-Token"] = token
        self._connection.request(method, path, json.dumps(body) if body else None, headers)
        response = self._connection.getresponse()
        text = response.read()
        if response.status >= 300:
            sys.exit(f"error: {line} has failed: {text.decode()}")
        return json.loads(text)

    def use_locks(self, name: str) -> None:
        lock = f"/v1/locks/jobs/{name}"
        token = self.request(f"POST {lock}?ttl=1min&holder={name}")["token"]
        self.request(f"PATCH {lock}?ttl=1min", token)
        self.request(f"GET {lock}")
        self.request(f"DELETE {lock}", token)

    def leave_to_expire(self, name: str) -> None:
        parts = [{"lock": f"jobs/{name}/{index}"} for index in range(3)]
        self.request("POST /v1/locks", body={"all": parts, "ttl": "1s"})
        self.request("POST /v1/locks/schema?mode=shared&ttl=500ms")
        self.request(f"POST /v1/locks?limits=tenant%3D{name}&ttl=500ms")
        self.request("POST /v1/sessions?ttl=1s")

    def wait_in_short_requests(self, claim: str) -> None:
        key = os.urandom(16).hex()
        answer: dict[str, str] = {}
        while "token" not in answer:
            answer = self.request(f"POST /v1/{claim}&wait=1min&ask_again=10ms", key=key)
        time.sleep(0.01)  # so that others must ask again
        self.request(f"DELETE /v1/locks/{answer['lock']}", answer["token"])

    def use_queue(self, name: str) -> None:
        self.request("POST /v1/queues/mail/items", body={"data": name * 20})
        item = self.request("POST /v1/queues/mail:take?wait=30s")
        self.request(f"POST {item['location']}:done", item["token"])

    def read_lists(self) -> None:
        for path in (
            "locks?prefix=jobs/",
            "locks?sort=waiting()",
            "limits",
            "queues",
            "sessions",
            "events?limit=100",
            "history/grants?prefix=jobs/&limit=100",
            "history/statistics",
        ):
            self.request(f"GET /v1/{path}")


def wait_until_ready(port: int) -> None:
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        with closing(HTTPConnection("127.0.0.1", port, timeout=60)) as probe, suppress(OSError):
            probe.request("GET", "/readyz")  # also answered at a port with TLS
            if probe.getresponse().status == 200:
                return
        time.sleep(0.1)
    sys.exit(f"error: the server at port {port} has not become ready")


@contextmanager
def running_servers(program: str, data: str, *flags: str) -> Iterator[None]:
    command = [program, "serve", "--dev", "--servers=3", f"--port={HTTP_PORTS[0]}", *flags]
    with subprocess.Popen(
        [*command, "--data", data], env=ENVIRONMENT, stdout=subprocess.PIPE, text=True
    ) as servers:
        try:
            if not any(" leads" in line for line in servers.stdout or ()):
                sys.exit("error: the servers for the training have not started")
            for port in HTTP_PORTS:
                wait_until_ready(port)
            yield
        finally:
            servers.terminate()  # a process that is killed writes no profile
            servers.communicate()


def run_client(program: str, *arguments: str, api_key: str = "") -> str:
    # With a profile of its own, `tenure bench` would favour Tenure over etcd and Redis.
    variables = ENVIRONMENT | {"LLVM_PROFILE_FILE": os.devnull, "TENURE_API_KEY": api_key}
    return subprocess.check_output([program, *arguments], env=variables, text=True).strip()


def run_bench_loads(program: str, seconds: float, api_key: str = "") -> None:
    for load in (*BENCH_LOADS, "--tunnel --clients 16") if api_key else BENCH_LOADS:
        offset = 1 if "--native" in load else 0
        endpoints = ",".join(f"127.0.0.1:{port + offset}" for port in HTTP_PORTS)
        command = f"bench {load} --warm-up 0 --seconds {seconds} --endpoints {endpoints}"
        run_client(program, *command.split(), api_key=api_key)


def run_mixed_load(seconds: float) -> None:
    with closing(Client(HTTP_PORTS[0])) as operator:
        operator.request("PUT /v1/limits/tenants?group=tenant&max=2")
        for device in range(2):
            operator.request(f"POST /v1/locks/phone/{device}:label?set=kind%3Dphone")
    deadline = time.monotonic() + seconds

    def run(number: int) -> None:
        with closing(Client(HTTP_PORTS[number % len(HTTP_PORTS)])) as client:
            for turn in count():
                name = f"c{number}-{turn}"
                client.use_locks(name)
                client.leave_to_expire(name)
                client.use_queue(name)
                if turn % 5 == 0:
                    client.wait_in_short_requests("locks?any=random&labels=kind%3Dphone")
                    client.wait_in_short_requests("locks/deploy?ttl=1min")
                if turn % 25 == 0:
                    client.read_lists()
                if time.monotonic() >= deadline:
                    return

    with ThreadPoolExecutor(CLIENTS) as threads:
        list(threads.map(run, range(CLIENTS)))


def main() -> None:
    program = os.path.abspath(sys.argv[1])
    seconds = float(sys.argv[2]) if len(sys.argv) > 2 else 5
    with tempfile.TemporaryDirectory(prefix="tenure-training-") as data:
        with running_servers(program, data):
            # Build machines pause, and an election would fail requests.
            run_client(program, "config", "set", "election_timeout=1s", "--root", data)
            run_mixed_load(3 * seconds)
            run_client(program, "snapshot", "save", f"{data}/backup", "--root", data)
            run_bench_loads(program, seconds)
        # The second start also replays the log.
        with running_servers(program, data, "--tls"):
            user = ["user", "add", "training", "--allow", "lock *", "--root", data]
            run_bench_loads(program, seconds, run_client(program, *user))


if __name__ == "__main__":
    main()
