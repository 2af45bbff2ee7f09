#!/usr/bin/env python3
"""make_secure.py BINARY FOLDER: writes a secure cluster and its backup with a new release.

`secure.tar.gz` has three data directories, the backup, the export, and the files of clients.
`secure.json` has the secrets that commands printed, and the last output of each list. The servers
listen on an address outside of loopback, so this must run in a network namespace of its own.
"""

import base64
import contextlib
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest import mock

# The address of `add_remote_address` in tests/src/network.rs.
HOST = "10.77.0.1"
PORTS = (7600, 7610, 7620)
# The longest life of an API key, and the greatest age of the history.
TEN_YEARS = "3650d"
# The servers' clocks are behind, so that whatever expires by the date fails the tests at once.
DAYS_BEHIND = 800
ISSUER = "https://issuer.invalid"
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
        self.binary = binary
        self.destination = destination
        self._servers: list[subprocess.Popen[bytes]] = []

    def spawn(self, *arguments: str) -> None:
        number = len(self._servers)
        place = ["--listen", f"{HOST}:{PORTS[number]}", "--data", f"data-{number + 1}"]
        if "--config" in arguments:
            place = []
        self._servers.append(subprocess.Popen([self.binary, "serve", *arguments, *place]))

    def start(self, *arguments: str) -> None:
        self.spawn(*arguments)
        wait_until("the server is a member", lambda: len(self.roles()) == len(self._servers))

    def kill(self) -> None:
        for server in self._servers:
            server.kill()
        for server in self._servers:
            server.wait()
        self._servers.clear()

    def roles(self) -> list[str]:
        try:
            return [member["role"] for member in self.rows("member ls")[0]["members"]]
        except subprocess.CalledProcessError:
            return []

    def run(self, *words: str, api_key: str = "") -> str:
        """Runs a command as the operator, or with a key. Returns its output."""
        place = {"TENURE_ENDPOINTS": f"{HOST}:{PORTS[0] + 1}", "TENURE_API_KEY": api_key}
        command: list[str | Path] = [self.binary, *words]
        if not api_key:
            command += ["--root", "data-1"]
        return subprocess.check_output(command, env=os.environ | place, text=True).strip()

    def add_user(self, *words: str) -> str:
        """Returns an API key that lasts."""
        return self.run("user", "add", *words, "--ttl", TEN_YEARS)

    def export(self) -> None:
        Path("cluster.toml").write_text(self.run("export") + "\n")

    def rows(self, command: str) -> list[dict[str, Any]]:
        lines = self.run(*command.split(), "-o", "json").splitlines()
        return [json.loads(line) for line in lines]


def add_users(cluster: Cluster) -> dict[str, str]:
    """Returns their API keys."""
    cluster.run("zone", "shop", "locks=3")
    keys = {
        "ci": cluster.add_user("ci", "--allow", "lock deploy/*"),
        "admin": cluster.add_user("ann", "--admin"),
        "worker": cluster.add_user("worker", "--allow", "lock *"),
        "replaced": cluster.add_user("till", "--allow", "lock *", "--zone", "shop"),
        "removed": cluster.add_user("gone", "--allow", "lock *"),
    }
    keys["till"] = cluster.run("user", "key", "till", "--only", "--ttl", TEN_YEARS)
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
    keys["backup"] = cluster.add_user("nightly", "--allow", "backup")


def add_pool(cluster: Cluster, keys: dict[str, str]) -> None:
    """Adds a month's booking of two devices, and a user's taint."""
    keys["lab"] = cluster.add_user("lab", "--allow", "force phone/*")
    for number in range(1, 4):
        cluster.run("label", f"phone/{number}", "kind=android")
    cluster.run("taint", "phone/1", "broken=screen", api_key=keys["lab"])
    booking = "acquire --labels kind=android --count 2 --ttl 30d --owner qa --holder worker"
    cluster.run(*booking.split(), api_key=keys["worker"])


def add_changed_keys(cluster: Cluster, keys: dict[str, str]) -> None:
    """Adds keys that are extended, withdrawn, and left to expire by the servers' clocks."""
    cluster.run("user", "allow", "guest", "lock guest/*", "--zone", "*")
    for name in ("expired", "extended", "withdrawn"):
        keys[name] = cluster.run("user", "key", "guest", "--ttl", "14d")
    cluster.run("user", "extend-key", keys["extended"], "--ttl", TEN_YEARS)
    cluster.run("user", "rm-key", keys["withdrawn"])


def apply_offline_key(cluster: Cluster) -> str:
    """Adds a key that was made without the cluster, and returns it."""
    line = "api-key applied.key --token-key data-1/token.key --ttl 3640d"
    entry = subprocess.check_output([cluster.binary, *line.split()], text=True).strip()
    file = Path("applied.toml")
    file.write_text(f"[users.guest]\nkeys = [{entry}]\n")
    cluster.run("apply", str(file))
    return Path("applied.key").read_text().strip()


def encode_base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Issuer:
    """Signs ID tokens. Servers get its public key from a file, and so make no request."""

    def __init__(self) -> None:
        subprocess.run(["openssl", "genrsa", "-out", "issuer.key", "2048"], check=True)
        show = ["openssl", "rsa", "-in", "issuer.key", "-noout", "-modulus"]
        modulus = bytes.fromhex(subprocess.check_output(show, text=True).partition("=")[2])
        key = {"kty": "RSA", "kid": "1", "n": encode_base64url(modulus), "e": "AQAB"}
        Path("issuer.jwks").write_text(json.dumps({"keys": [key]}))
        Path("with-issuer.toml").write_text(
            f'data = "data-1"\nlisten = "{HOST}:{PORTS[0]}"\n'
            f'[[issuer]]\nurl = "{ISSUER}"\njwks_file = "issuer.jwks"\n'
        )

    def token(self, team: str) -> str:
        """An ID token of the job `web`, for twenty years from the servers' date."""
        now = int(subprocess.check_output(["date", "+%s"]))
        claims = {"iss": ISSUER, "aud": "locks", "sub": "web", "team": team}
        times = {"iat": now, "exp": now + 20 * 365 * 86_400}
        parts = ({"alg": "RS256", "kid": "1"}, claims | times)
        signed = ".".join(encode_base64url(json.dumps(part).encode()) for part in parts)
        sign = ["openssl", "dgst", "-sha256", "-sign", "issuer.key"]
        return f"{signed}.{encode_base64url(subprocess.check_output(sign, input=signed.encode()))}"


def sign_in(id_token: str) -> str:
    """Returns the signed key."""
    login = ["curl", "-fsSk", f"https://{HOST}:{PORTS[0]}/v1/login", "-d", f"id_token={id_token}"]
    return str(json.loads(subprocess.check_output(login))["keys"][0]["api_key"])


def add_sign_ins(cluster: Cluster, keys: dict[str, str], issuer: Issuer) -> None:
    """Adds trust rules, of which one is removed, and a job's held and waiting bookings."""

    def trust(user: str, team: str, *words: str) -> str:
        rule = f"--issuer {ISSUER} --audience locks --claim team={team} --name sub"
        return cluster.run("user", "trust", user, *rule.split(), *words).split()[-1]

    cluster.run("zone", "add", "lab")
    cluster.run("user", "allow", "jobs", "lock *", "--zone", "lab")
    trust("jobs", "42", "--ttl", "7d")
    trust("testers", "qa", "--redirect", "http://127.0.0.1/callback")
    removed = trust("jobs", "43")
    keys["expired sign-in"] = sign_in(issuer.token("42"))
    keys["untrusted sign-in"] = sign_in(issuer.token("43"))
    cluster.run("user", "untrust", removed)
    booking = ["acquire", "--zone", "lab", "--ttl", "30d", "--holder", "worker", "--when-free"]
    cluster.run(*booking, "rig", "--owner", "ann", api_key=keys["admin"])
    for lock in ("rig", "bench"):
        cluster.run(*booking, lock, "--owner", "web", api_key=keys["expired sign-in"])


def sign_in_years_later(cluster: Cluster, id_token: str) -> str:
    """A signed key lasts a week at most, so a restored copy with a later date signs this one."""
    stored = Path.cwd()
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        os.mkdir("data-1")
        for name in ("data-1/token.key", "issuer.jwks", "with-issuer.toml"):
            shutil.copy(stored / name, name)
        with mock.patch.dict(os.environ, FAKETIME=f"+{3650 - DAYS_BEHIND}d"):
            cluster.start("--config", "with-issuer.toml", "--restore", f"{stored}/tenure.backup")
            key = sign_in(id_token)
            cluster.kill()
    return key


def stop(cluster: Cluster) -> None:
    """Saves the certificate of the authority, and kills the servers."""
    authority = ["curl", "-fsk", f"https://{HOST}:{PORTS[0]}/ca.crt", "-o", "ca.crt"]
    subprocess.run(authority, check=True)
    cluster.kill()


def store(cluster: Cluster, name: str, recording: dict[str, Any]) -> None:
    """Writes the recording and the current folder."""
    text = json.dumps(recording, indent=1, sort_keys=True)
    (cluster.destination / f"{name}.json").write_text(text + "\n")
    archive = str(cluster.destination / f"{name}.tar.gz")
    pack = ["tar", "--sparse", "--owner=0", "--group=0", "-czf", archive]
    subprocess.run([*pack, *sorted(os.listdir())], check=True)


def run_in_scratch_folder(write: Callable[[Cluster], None]) -> None:
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "run this in `unshare --net`"
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["ip", "addr", "add", f"{HOST}/24", "dev", "lo"], check=True)
    library = subprocess.check_output(["faketime", "now", "printenv", "LD_PRELOAD"], text=True)
    os.environ.update(LD_PRELOAD=library.strip(), DONT_FAKE_MONOTONIC="1")
    os.environ["FAKETIME"] = f"-{DAYS_BEHIND}d"
    cluster = Cluster(Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve())
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        try:
            write(cluster)
        finally:
            cluster.kill()


def write_three_servers(cluster: Cluster) -> None:
    issuer = Issuer()
    cluster.start("--config", "with-issuer.toml", "--bootstrap")
    for _ in PORTS[1:]:
        line = cluster.run("member", "invite").split()
        cluster.start("--join", f"{HOST}:{PORTS[0]}", "--invite", line[line.index("--invite") + 1])
    wait_until("all vote", lambda: cluster.roles() == ["voter"] * 3)
    keys = add_users(cluster)
    tokens = add_work(cluster, keys)
    add_sharing(cluster, keys)
    add_pool(cluster, keys)
    add_changed_keys(cluster, keys)
    keys["applied"] = apply_offline_key(cluster)
    add_sign_ins(cluster, keys, issuer)
    cluster.run("config", "set", "tunnel=on")
    cluster.export()
    cluster.run("snapshot", "save", "tenure.backup")
    looks = {command: cluster.rows(command) for command in LISTS}
    stop(cluster)
    tokens["id"] = issuer.token("42")
    os.remove("issuer.key")
    keys["sign-in"] = sign_in_years_later(cluster, tokens["id"])
    store(cluster, "secure", {"keys": keys, "tokens": tokens, "looks": looks})


if __name__ == "__main__":
    run_in_scratch_folder(write_three_servers)
