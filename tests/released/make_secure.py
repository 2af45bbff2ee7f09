#!/usr/bin/env python3
"""make_secure.py BINARY FOLDER: writes a secure cluster and its backup with a new release.

`secure.tar.gz` has three data directories, the backup, and the files of clients. `secure.json` has
the secrets that commands printed, and the last output of each list. The servers listen on an
address outside of loopback, so this must run in a network namespace of its own.
"""

import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

# The address of `add_remote_address` in tests/src/network.rs.
HOST = "10.77.0.1"
PORTS = (7600, 7610, 7620)
LISTS = (
    "user ls",
    "limit ls",
    "items",
    "items jobs",
    "items jobs --failed",
    "ls",
    "ls --zone shop",
)


def wait_until(what: str, is_so: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not is_so():
        assert time.monotonic() < deadline, what
        time.sleep(0.1)


class Cluster:
    """Servers whose data directories are in the current folder."""

    def __init__(self, binary: Path, destination: Path) -> None:
        self._binary = binary
        self.destination = destination
        self._servers: list[subprocess.Popen[bytes]] = []

    def spawn(self, *arguments: str) -> None:
        number = len(self._servers)
        place = ["--listen", f"{HOST}:{PORTS[number]}", "--data", f"data-{number + 1}"]
        self._servers.append(subprocess.Popen([self._binary, "serve", *arguments, *place]))

    def start(self, *arguments: str) -> None:
        self.spawn(*arguments)
        wait_until("the server is a member", lambda: len(self.roles()) == len(self._servers))

    def kill(self) -> None:
        for server in self._servers:
            server.kill()
        for server in self._servers:
            server.wait()

    def roles(self) -> list[str]:
        try:
            return [member["role"] for member in self.rows("member ls")[0]["members"]]
        except subprocess.CalledProcessError:
            return []

    def run(self, *words: str, api_key: str = "") -> str:
        """Runs a command as the operator, or with a key. Returns its output."""
        place = {"TENURE_ENDPOINTS": f"{HOST}:{PORTS[0] + 1}", "TENURE_API_KEY": api_key}
        command: list[str | Path] = [self._binary, *words]
        if not api_key:
            command += ["--root", "data-1"]
        return subprocess.check_output(command, env=os.environ | place, text=True).strip()

    def rows(self, command: str) -> list[dict[str, Any]]:
        lines = self.run(*command.split(), "-o", "json").splitlines()
        return [json.loads(line) for line in lines]


def add_users(cluster: Cluster) -> dict[str, str]:
    """Returns their API keys. Those last by agreed time, which stands still in stored data."""
    cluster.run("zone", "shop", "locks=3")
    keys = {
        "ci": cluster.run("user", "add", "ci", "--allow", "lock deploy/*"),
        "admin": cluster.run("user", "add", "ann", "--admin"),
        "worker": cluster.run("user", "add", "worker", "--allow", "lock *"),
        "replaced": cluster.run("user", "add", "till", "--allow", "lock *", "--zone", "shop"),
        "removed": cluster.run("user", "add", "gone", "--allow", "lock *"),
    }
    keys["till"] = cluster.run("user", "key", "till", "--only")
    cluster.run("user", "rm", "gone")
    cluster.run("user", "allow", "ci", "lock deploy/*", "--max-locks", "2")
    return keys


def add_work(cluster: Cluster, keys: dict[str, str]) -> dict[str, str]:
    """Adds limits, locks and items. Returns the tokens of the locks."""

    def work(*words: str) -> str:
        return cluster.run(*words, api_key=keys["worker"])

    def acquire(user: str, *words: str) -> str:
        return cluster.run("acquire", *words, "--holder", user, api_key=keys[user])

    cluster.run("limit", "add", "per-repo", "--group", "repo", "--max", "3")
    cluster.run("limit", "override", "per-repo", 'repo="web"', "--max", "1")
    work("push", "jobs", 'name="bad"', "--data", "fails", "--attempts", "1")
    try:
        work("work", "jobs", "--once", "--holder", "worker", "--", "false")
    except subprocess.CalledProcessError as error:
        assert error.returncode == 1
    work("push", "jobs", 'name="cart"', "--data", "first")
    work("push", "jobs", 'name="cart"', "--data", "second")
    work("push", "jobs", 'name="late"', "--data", "delayed", "--delay", "24h")
    acquire("till", "till", "--ttl", "none", "--zone", "shop")
    return {
        "deploy/prod": acquire("ci", "deploy/prod", "--ttl", "24h"),
        "build": acquire("worker", "build", "--limits", 'repo="web"', "--ttl", "24h"),
    }


def add_sharing(cluster: Cluster, keys: dict[str, str]) -> None:
    """Adds a user's booking, a freeze, a rate that is used up, and a user for backups."""
    booking = ["acquire", "staging/1", "--ttl", "24h", "--owner", "ann", "--reason", "load test"]
    cluster.run(*booking, api_key=keys["worker"])
    cluster.run("write", "release/*", "--taints", "freeze=audit")
    cluster.run("limit", "add", "mails", "--group", "sender", "--max", "1", "--per", "20h")
    mail = ["lock", "--limits", "sender=ann", "--holder", "worker", "--", "true"]
    cluster.run(*mail, api_key=keys["worker"])
    keys["backup"] = cluster.run("user", "add", "nightly", "--allow", "backup")


def add_pool(cluster: Cluster, keys: dict[str, str]) -> None:
    """Adds a month's booking of two devices, and the taint of a user with a short-lived key."""
    keys["lab"] = cluster.run("user", "add", "lab", "--allow", "force phone/*", "--ttl", "14d")
    for number in range(1, 4):
        cluster.run("label", f"phone/{number}", "kind=android")
    cluster.run("taint", "phone/1", "broken=screen", api_key=keys["lab"])
    booking = "acquire --labels kind=android --count 2 --ttl 30d --owner qa --holder worker"
    cluster.run(*booking.split(), api_key=keys["worker"])


def store(cluster: Cluster, name: str, recording: dict[str, Any]) -> None:
    """Kills the servers, and writes the recording and the current folder."""
    authority = ["curl", "-fsk", f"https://{HOST}:{PORTS[0]}/ca.crt", "-o", "ca.crt"]
    subprocess.run(authority, check=True)
    cluster.kill()
    text = json.dumps(recording, indent=1, sort_keys=True)
    (cluster.destination / f"{name}.json").write_text(text + "\n")
    archive = str(cluster.destination / f"{name}.tar.gz")
    pack = ["tar", "--sparse", "--owner=0", "--group=0", "-czf", archive]
    subprocess.run([*pack, *sorted(os.listdir())], check=True)


def run_in_scratch_folder(write: Callable[[Cluster], None]) -> None:
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "run this in `unshare --net`"
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["ip", "addr", "add", f"{HOST}/24", "dev", "lo"], check=True)
    # With a clock that is years behind, whatever expires by the date fails the tests at once.
    library = subprocess.check_output(["faketime", "now", "printenv", "LD_PRELOAD"], text=True)
    os.environ.update(LD_PRELOAD=library.strip(), FAKETIME="-800d", DONT_FAKE_MONOTONIC="1")
    cluster = Cluster(Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve())
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        try:
            write(cluster)
        finally:
            cluster.kill()


def write_three_servers(cluster: Cluster) -> None:
    cluster.start("--bootstrap")
    for _ in PORTS[1:]:
        line = cluster.run("member", "invite").split()
        cluster.start("--join", f"{HOST}:{PORTS[0]}", "--invite", line[line.index("--invite") + 1])
    wait_until("all vote", lambda: cluster.roles() == ["voter"] * 3)
    keys = add_users(cluster)
    tokens = add_work(cluster, keys)
    add_sharing(cluster, keys)
    add_pool(cluster, keys)
    cluster.run("snapshot", "save", "tenure.backup")
    looks = {command: cluster.rows(command) for command in LISTS}
    store(cluster, "secure", {"keys": keys, "tokens": tokens, "looks": looks})


if __name__ == "__main__":
    run_in_scratch_folder(write_three_servers)
