#!/usr/bin/env python3
"""make.py BINARY FOLDER [PORT]: writes data directories and interfaces with the program of a new release.

Each `NAME.tar.gz` has a `NAME.json` with the requests and answers by name, and the last state of all lists.
"""

import atexit
import http.client
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time

BINARY = os.path.abspath(sys.argv[1])
DATA = os.path.abspath(sys.argv[2])
PORT = int(sys.argv[3]) if len(sys.argv) > 3 else 24000
HERE = os.path.dirname(os.path.abspath(__file__))
DAY = "24h"
# Commands whose output a program may read. The last two connect to the server's former address, so only members run them.
PRINTED = ["ls", "show leased", "show shared", "show leader"]
PRINTED_OF_MEMBERS = [*PRINTED, "queue", "sessions"]
# The members of a cluster connect to their former addresses, so this address belongs to no other program.
MEMBERS = "127.77.0.1"
# The lists that the test compares, in each zone.
LISTS = ["locks?limit=1000", "tickets?limit=1000", "sessions?limit=1000", "limits", "queues", "queues/jobs/items"]


class Server:
    """A server, with the requests that it got."""

    def __init__(self, address, data, command):
        self.address = address
        self.data = data
        self.told = {}
        # Connections and programs that last as long as this server.
        self.open = []
        self.clients = []
        self.process = subprocess.Popen([BINARY, "serve", *command], stderr=subprocess.DEVNULL)
        atexit.register(self.kill)

    def wait_until_ready(self):
        while True:
            try:
                if self.raw("GET", "/readyz")[0] == 200:
                    return
            except OSError:
                pass
            time.sleep(0.02)

    def raw(self, method, target, headers=None, body=None):
        connection = http.client.HTTPConnection(*self.address, timeout=30)
        connection.request(method, target, body, headers or {})
        answer = connection.getresponse()
        text = answer.read()
        connection.close()
        return answer.status, json.loads(text) if text else None

    def ask(self, name, status, method, target, body=None, **headers):
        """Sends a request, and keeps it with its answer under this name."""
        headers = {word.replace("_", "-"): value for word, value in headers.items()}
        if isinstance(body, dict):
            body, headers["Content-Type"] = json.dumps(body), "application/json"
        elif body is not None:
            headers["Content-Type"] = "application/x-www-form-urlencoded"
        got, answer = self.raw(method, target, headers, body)
        assert got == status, (name, got, answer)
        request = {"method": method, "target": target, "headers": headers, "body": body or ""}
        assert name not in self.told, name
        self.told[name] = {**request, "status": status, "answer": answer}
        return answer

    def begin(self, method, target, expected=b"", **headers):
        """Sends a request, and stays connected until this server dies."""
        stream = socket.create_connection(self.address)
        head = "".join(f"{word.replace('_', '-')}: {value}\r\n" for word, value in headers.items())
        stream.sendall(f"{method} {target} HTTP/1.1\r\nHost: x\r\n{head}Content-Length: 0\r\n\r\n".encode())
        heard = b""
        while expected not in heard:
            heard += stream.recv(4096)
        self.open.append(stream)

    def look(self, zones, printed):
        """The present state of all lists."""
        looks = {}
        for zone in zones:
            for what in LISTS:
                target = f"/v1/zones/{zone}/{what}"
                looks[target] = self.raw("GET", target)[1]
        for target in ["/v1/config", "/v1/config/history", "/v1/members", "/v1/users", "/.well-known/jwks.json"]:
            looks[target] = self.raw("GET", target)[1]
        for command in printed:
            words = [*command.split(), "-o", "json", "--endpoints", f"{self.address[0]}:{self.address[1] + 1}"]
            printed = subprocess.run([BINARY, *words], check=True, capture_output=True, text=True).stdout
            looks[command] = [json.loads(line) for line in printed.splitlines()]
        return looks

    def kill(self):
        self.process.kill()
        self.process.wait()
        while self.clients:
            client = self.clients.pop()
            os.killpg(client.pid, signal.SIGKILL)
            client.wait()


def until(what, is_so):
    deadline = time.time() + 60
    while not is_so():
        assert time.time() < deadline, what
        time.sleep(0.02)


def holders(server):
    """Locks of each kind that are held."""
    def take(name, target, body=None, **headers):
        return server.ask(name, 200, "POST", target, body, **headers)

    take("leased", f"/v1/locks/leased?holder=alice&ttl={DAY}")
    take("static", "/v1/locks/static?holder=alice&ttl=none")
    take("ends", "/v1/locks/ends?holder=alice&expires=365d")
    take("shared", f"/v1/locks/shared?holder=alice&mode=shared&ttl={DAY}")
    take("shared too", f"/v1/locks/shared?holder=bob&mode=shared&ttl={DAY}")
    take("permits", f"/v1/locks/permits?holder=alice&permits=2&capacity=4&ttl={DAY}")
    take("permits too", f"/v1/locks/permits?holder=bob&permits=1&capacity=4&ttl={DAY}")
    server.ask("resized", 200, "POST", "/v1/locks/permits:resize", "capacity=5")
    for together in ["nl cr cw", "nl pr cr", "pw nl", "ex nl"]:
        for mode in together.split():
            place = together.replace(" ", "-")
            take(f"{mode} of {together}", f"/v1/locks/modes/{place}?holder={mode}&mode={mode}&ttl={DAY}")
    take("delayed", f"/v1/locks/delay?holder=alice&lock_delay=60s&ttl={DAY}")
    take("priority", f"/v1/locks/priority?holder=alice&priority=3&ttl={DAY}")
    pairs = {
        **{f"u{bits}": {"type": f"u{bits}", "value": 5} for bits in (8, 16, 32, 64)},
        **{f"i{bits}": {"type": f"i{bits}", "value": -5} for bits in (8, 16, 32, 64)},
        **{f"f{bits}": {"type": f"f{bits}", "value": 0.5} for bits in (32, 64)},
        "string": {"type": "string", "value": "prod"},
        "bytes": {"type": "bytes", "value": "00ff"},
    }
    take("pairs", "/v1/locks", {"key_values": pairs, "holder": "alice", "ttl": DAY})
    some = {"room": pairs["u8"], "desk": pairs["string"]}
    take("overlapping", "/v1/locks", {"key_values": some, "overlap": True, "holder": "alice", "ttl": DAY})
    many = [{"lock": "many/1"}, {"lock": "many/2", "mode": "shared"}, {"lock": "many/3", "permits": 2, "capacity": 3}]
    take("many", "/v1/locks", {"all": many, "holder": "alice", "ttl": DAY})
    choice = [{"lock": "leased"}, {"lock": "choice"}]
    take("any", "/v1/locks", {"any": "first", "all": choice, "holder": "alice", "ttl": DAY})
    less = take("converted", f"/v1/locks/converted?holder=alice&ttl={DAY}")
    server.ask("converted down", 200, "PATCH", "/v1/locks/converted?mode=shared", Lock_Token=less["token"])
    bound(server)


def bound(server):
    """A token that is bound to a key, and signatures for its use."""
    with tempfile.TemporaryDirectory() as folder:
        key, text = os.path.join(folder, "key"), os.path.join(folder, "text")
        subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", key], check=True)
        public = subprocess.run(["openssl", "pkey", "-in", key, "-pubout", "-outform", "DER"], check=True, capture_output=True)
        public = public.stdout[-32:].hex()
        token = server.ask("bound", 200, "POST", f"/v1/locks/bound?holder=alice&ttl={DAY}&public_key={public}")["token"]
        for verb in ["renew", "release"]:
            with open(text, "w", encoding="ascii") as file:
                file.write(f"{verb} {token}")
            sign = ["openssl", "pkeyutl", "-sign", "-rawin", "-inkey", key, "-in", text]
            signature = subprocess.run(sign, check=True, capture_output=True).stdout.hex()
            server.told["bound"][verb] = signature


def sessions(server):
    """Sessions with their locks and waiting claims."""
    def open_session(name, words):
        return server.ask(name, 200, "POST", f"/v1/sessions?ttl={DAY}{words}")["secret"]

    one = open_session("session", "&identifier=web-1")
    def in_it(name, status, method, target, seq):
        return server.ask(name, status, method, f"{target}seq={seq}", Lock_Session=one)

    in_it("in session", 200, "POST", "/v1/locks/session/cart?", 1)
    in_it("entered", 200, "POST", "/v1/locks/session/again?reentrant=true&", 2)
    token = in_it("entered twice", 200, "POST", "/v1/locks/session/again?reentrant=true&", 3)["token"]
    in_it("refused in session", 423, "POST", "/v1/locks/leased?done_through=0&", 4)
    in_it("waits in session", 202, "POST", f"/v1/locks/leased?wait={DAY}&async=true&done_through=0&", 5)
    server.ask("left once", 200, "DELETE", "/v1/locks/session/again?done_through=0&seq=6", Lock_Session=one, Lock_Token=token)
    open_session("threads", "&threads=true")
    two = open_session("to be taken from", "&identifier=host-7")
    fence = server.ask("taken", 200, "POST", "/v1/locks/session/taken?seq=1", Lock_Session=two)["fence"]
    server.ask("forced", 200, "POST", "/v1/locks/session/taken:force-unlock", f"fence={fence}&hard=true&by=olga&reason=stuck")
    three = server.ask("to be killed", 200, "POST", f"/v1/sessions?ttl={DAY}&identifier=host-8")
    server.ask("killed", 200, "POST", f"/v1/sessions/{three['session']}:kill", "hard=true&by=olga&reason=burnt")


def written(server):
    """Data on locks, and the shared configuration."""
    def write(name, lock, body, **headers):
        return server.ask(name, 200, "POST", f"/v1/locks/{lock}:write", body, **headers)

    token = server.ask("leader", 200, "POST", f"/v1/locks/leader?holder=web-1&ttl={DAY}")["token"]
    write("value", "leader", "value=10.0.0.7:9000&version=0", Lock_Token=token)
    write("labels", "gpu/1", 'labels={kind="gpu", slots=4u8}')
    write("taints", "gpu/2", 'labels={kind="gpu"}&taints={broken="fan"}')
    fence = server.ask("gated", 200, "POST", f"/v1/locks/disk?holder=host-7&ttl={DAY}")["fence"]
    server.ask("gate", 200, "POST", "/v1/locks/disk:gate", f"fence={fence}")
    fence = server.ask("revoked", 200, "POST", f"/v1/locks/revoked?holder=host-7&ttl={DAY}")["fence"]
    server.ask("asked back", 200, "POST", "/v1/locks/revoked:revoke", f"fence={fence}&after=20h&by=olga&reason=to be emptied")
    server.ask("zone", 200, "PUT", "/v1/zones/shop", "locks=3&tickets=2&sessions=1&by=ann")
    server.ask("in zone", 200, "POST", f"/v1/zones/shop/locks/till?holder=ann&ttl={DAY}")
    server.ask("zone's session", 200, "POST", f"/v1/zones/shop/sessions?ttl={DAY}")
    server.ask("closing zone", 200, "PUT", "/v1/zones/closing", "by=ann")
    server.ask("in closing zone", 200, "POST", f"/v1/zones/closing/locks/till?holder=ann&ttl={DAY}")
    server.ask("closed zone", 200, "PUT", "/v1/zones/closing", "state=draining&by=ann")
    server.ask("slow zone", 200, "PUT", "/v1/zones/slow", "by=ann")
    server.ask("slowed zone", 200, "PUT", "/v1/zones/slow", "rate=1&by=ann")
    server.ask("policy", 200, "PATCH", "/v1/config", "members_min=1&leader_location=au.perth&by=ann")
    server.ask("invitation", 200, "POST", "/v1/members:invite", "role=observer&approve=true&ttl=7d&by=ann")


def queued(server):
    """Users, limits, and items in each state that lasts."""
    def push(name, words):
        server.ask(name, 200, "POST", "/v1/queues/jobs/items", words)

    def take(name, channel):
        words = {"selector": f'name="{channel}"', "holder": "worker", "ttl": DAY}
        return server.ask(name, 200, "POST", "/v1/queues/jobs:take", words)

    server.ask("user", 200, "POST", "/v1/users", "user=ci&right=lock deploy/*&by=ann")
    server.ask("limit", 201, "PUT", "/v1/limits/per-repo", "group=repo&max=3")
    server.ask("override", 201, "PUT", "/v1/limits/per-repo/overrides/web", 'group=repo="web"&max=1')
    server.ask("limited", 200, "POST", "/v1/locks", f'limits=repo="web"&holder=ann&ttl={DAY}')
    push("taken item", 'channel=name="taken"&data=first')
    push("item behind it", 'channel=name="taken"&data=second&priority=7&retry=back')
    take("has an item", "taken")
    push("failed item", 'channel=name="failed"&data=bad&attempts=1')
    attempt = take("fails", "failed")
    server.ask("has failed", 200, "POST", f"{attempt['location']}:fail", Lock_Token=attempt["token"])
    push("delayed item", f'channel=name="delayed"&data=later&delay={DAY}')


def shared(server: Server) -> None:
    """Owners, a freeze, a rate in the middle of its period, and a pool, each with a claim that waits."""
    def post(name: str, target: str, body: str) -> dict:
        return server.ask(name, 200, "POST", target, body)

    def wait(name: str, target: str, body: str) -> None:
        body += f"&holder=bob&wait={DAY}&async=true&ttl={DAY}"
        server.ask(name, 202, "POST", target, body, Idempotency_Key=name.replace(" ", "-"))

    post("booked", "/v1/locks/staging/1", f"holder=load test&owner=ann&ttl={DAY}")
    wait("waits with an owner", "/v1/locks/staging/1", "owner=bob")
    token = post("handed over", "/v1/locks/import", f"holder=ann&ttl={DAY}")["token"]
    server.ask("adopted", 200, "PATCH", "/v1/locks/import?adopt=true", Lock_Token=token)
    token = post("scheduled", "/v1/locks/nightly", f"holder=cron&ttl={DAY}")["token"]
    server.ask("kept closed", 200, "DELETE", "/v1/locks/nightly?at_least=20h", Lock_Token=token)
    post("deploying", "/v1/locks/deploy/web", f"holder=ann&ttl={DAY}")
    wait("waits in a freeze", "/v1/locks/deploy/web", "mode=exclusive")
    wait("tolerates the freeze", "/v1/locks/deploy/web", "tolerates=freeze=audit")
    post("frozen", "/v1/locks:write", "prefix=deploy/&taints=freeze=audit")
    server.ask("rate", 201, "PUT", "/v1/limits/mails", "group=sender&max=2&per=20h")
    for number, sender in enumerate(["ann", "bob", "bob"]):
        grant = post(f"mail {number}", "/v1/locks", f"limits=sender={sender}&holder={sender}&ttl={DAY}")
        server.ask(f"sent {number}", 200, "DELETE", grant["location"], Lock_Token=grant["token"])
    wait("waits for the rate", "/v1/locks", "limits=sender=bob")
    post("device", "/v1/locks/phone/1:write", "labels=kind=android")
    post("broken device", "/v1/locks/phone/2:write", "labels=kind=android&taints=broken=screen")
    post("has a device", "/v1/locks", f"any=first&labels=kind=android&holder=ann&ttl={DAY}")
    for name in ["waits for a device", "waits for another device"]:
        wait(name, "/v1/locks", "any=first&labels=kind=android")


def pooled(server: Server) -> None:
    """Long leases, labels and taints by name, and a pool with counts that are held and that wait."""
    def post(name: str, target: str, body: str, status: int = 200) -> dict:
        return server.ask(name, status, "POST", target, body, Idempotency_Key=name.replace(" ", "-"))

    post("booked for a month", "/v1/locks/lab/1", "holder=ann&owner=ann&ttl=30d")
    token = post("booked for a day", "/v1/locks/lab/2", f"holder=ann&ttl={DAY}")["token"]
    server.ask("extended", 200, "PATCH", "/v1/locks/lab/2?ttl=7d", Lock_Token=token)
    for number in range(1, 5):
        post(f"tablet {number}", f"/v1/locks/tablet/{number}:label", "set=kind=tablet,loaner=yes")
    post("no loaner", "/v1/locks/tablet/1:label", "remove=loaner")
    post("broken tablet", "/v1/locks/tablet/4:taint", "set=broken=screen,charging=yes")
    pool = "any=first&labels=kind=tablet&holder=ann&ttl=30d"
    post("has two tablets", "/v1/locks", f"{pool}&count=2&owner=qa")
    post("has a third tablet", "/v1/locks", f"{pool}&owner=qa")
    for name in ["waits for two tablets", "waits for two more"]:
        post(name, "/v1/locks", f"{pool}&count=2&wait={DAY}&async=true", 202)
    post("frozen by name", "/v1/locks:taint", "prefix=release/&set=freeze=audit,holiday=yes")
    post("refused in a freeze", "/v1/locks/release/web", "holder=ann", 409)


def configured(server: Server) -> None:
    """A removed zone, an election timeout, a short-lived key, and a stricter override of a used rate."""
    server.ask("zone to remove", 200, "PUT", "/v1/zones/gone", "by=ann")
    token = server.ask("in removed zone", 200, "POST", f"/v1/zones/gone/locks/till?holder=ann&ttl={DAY}")["token"]
    server.ask("emptied zone", 200, "DELETE", "/v1/zones/gone/locks/till", Lock_Token=token)
    server.ask("drained zone", 200, "PUT", "/v1/zones/gone", "state=draining&by=ann")
    server.ask("removed zone", 200, "DELETE", "/v1/zones/gone?by=ann")
    server.ask("election timeout", 200, "PATCH", "/v1/config", "election_timeout=400ms&by=ann")
    server.ask("short-lived key", 200, "POST", "/v1/users", "user=guest&right=lock lab/*&ttl=14d&by=ann")
    server.ask("wide rate", 201, "PUT", "/v1/limits/calls", "group=caller&max=2&per=20h")
    for number in range(2):
        grant = server.ask(f"call {number}", 200, "POST", "/v1/locks", f"limits=caller=ann&holder=ann&ttl={DAY}")
        server.ask(f"called {number}", 200, "DELETE", grant["location"], Lock_Token=grant["token"])
    server.ask("stricter rate", 201, "PUT", "/v1/limits/calls/overrides/ann", "group=caller=ann&max=1")


def booked(server: Server) -> None:
    """Waiting bookings, claims for a pool that grows, a required limit, and a channel with many pairs."""
    def post(name: str, target: str, body: str, status: int = 200) -> dict:
        return server.ask(name, status, "POST", target, body, Idempotency_Key=name.replace(" ", "-"))

    post("has the rig", "/v1/locks/rig", "holder=ann&owner=ann&ttl=30d")
    for owner in ["bob", "carol", "dan", "eve"]:
        post(f"{owner} books the rig", "/v1/locks/rig", f"holder={owner}&owner={owner}&ttl=3d&detached=true", 202)
    server.ask("cancelled booking", 200, "DELETE", "/v1/bookings?lock=rig&owner=carol")
    post("watch", "/v1/locks/watch/1:label", "set=kind=watch,os=14")
    pool = f"any=first&labels=kind=watch and os>=13 and not loaner=yes&ttl={DAY}"
    post("has a watch", "/v1/locks", f"{pool}&holder=ann")
    post("waits for a new watch", "/v1/locks", f"{pool}&holder=carol&wait=30d&async=true", 202)
    post("books a new watch", "/v1/locks", f"{pool}&holder=bob&owner=bob&detached=true", 202)
    server.ask("licences", 201, "PUT", "/v1/limits/licences", "group=tool&max=1")
    licence = f"limits=tool=cad&require_limit=licences&ttl={DAY}"
    post("has the licence", "/v1/locks", f"{licence}&holder=ann")
    post("requires a limit", "/v1/locks", f"{licence}&holder=bob&wait={DAY}&async=true", 202)
    post("wide item", "/v1/queues/wide/items", "channel=a=1,b=2,c=3,d=4,e=5,f=6&data=six pairs")


def trusted(server: Server) -> None:
    """A trust rule, an extended key, a removed key, and a tunnel that is turned off."""
    rule = "issuer=https://login.example&audience=locks&claims=groups=qa&name_claim=email"
    server.ask("trust rule", 200, "POST", "/v1/users/testers/trust-rules", f"{rule}&by=ann")
    # The end of a key's ID names the token key.
    authority = server.raw("GET", "/v1/users")[1]["users"][0]["api_keys"][0]["id"][-8:]
    for name, digits, ttl in [("key to extend", "5f", "14d"), ("extended key", "5f", "730d"), ("key to remove", "7e", "14d")]:
        server.ask(name, 200, "PUT", f"/v1/api-keys/{digits * 28}{authority}", f"user=guest&ttl={ttl}&by=ann")
    server.ask("removed key", 200, "DELETE", "/v1/api-keys/7e7e7e7e?by=ann")
    server.ask("no tunnel", 200, "PATCH", "/v1/config", "tunnel=off&by=ann")


def ended_waits(server: Server) -> None:
    """The commands of a wait that a newer run overtook, and of an offer whose client must ask again."""
    def waiting_ms() -> int:
        return sum(it["waiting_ms"] for it in server.raw("GET", "/v1/locks/site")[1]["waiters"])

    token = server.ask("blocks runs", 200, "POST", f"/v1/locks/site?holder=ann&ttl={DAY}")["token"]
    endpoint = f"{server.address[0]}:{server.address[1] + 1}"
    run = subprocess.Popen([BINARY, "lock", "site", "--newest", "runs=1", "--holder", "bob", "--endpoints", endpoint, "--", "true"])
    until("the run waits", waiting_ms)
    server.ask("newer run", 200, "POST", "/v1/locks/runs:gate", "fence=2")
    assert run.wait() == 73
    claim = f"/v1/locks/site?holder=carol&ttl={DAY}&wait={DAY}&ask_again=20s"
    server.begin("POST", claim, Idempotency_Key="asks-again")
    until("its request is old", lambda: waiting_ms() > 1000)
    server.ask("makes an offer", 200, "DELETE", "/v1/locks/site", Lock_Token=token)
    assert server.open.pop().recv(4096).startswith(b"HTTP/1.1 202")
    server.ask("asks again", 200, "POST", claim, Idempotency_Key="asks-again")


def waiters(server):
    """Claims that wait; each lock is held already."""
    def wait(name, target, body=None, **headers):
        return server.ask(name, 202, "POST", target, body, Idempotency_Key=name.replace(" ", "-"), **headers)

    wait("waits", f"/v1/locks/leased?holder=bob&wait={DAY}&async=true&ttl={DAY}")
    wait("waits first", f"/v1/locks/leased?holder=carol&wait={DAY}&async=true&priority=9&ttl={DAY}")
    wait("waits for permits", f"/v1/locks/permits?holder=carol&permits=3&capacity=5&wait={DAY}&async=true&ttl={DAY}")
    wait("waits for the delay", f"/v1/locks/delay?holder=bob&wait={DAY}&async=true&ttl={DAY}")
    many = [{"lock": "static"}, {"lock": "ends", "mode": "shared"}]
    wait("waits for many", "/v1/locks", {"all": many, "holder": "bob", "wait": DAY, "async": True, "ttl": DAY})
    choice = [{"lock": "static"}, {"lock": "ends"}]
    wait("waits for any", "/v1/locks", {"any": "first", "all": choice, "holder": "carol", "wait": DAY, "async": True})


def connected(server):
    """Locks and claims that end with a connection."""
    # A waiting claim without a key would end a moment after the next start.
    server.begin("POST", f"/v1/locks/leased?holder=dan&wait={DAY}", Idempotency_Key="dan")
    token = server.told["shared"]["answer"]["token"]
    server.begin("PATCH", f"/v1/locks/shared?mode=exclusive&wait={DAY}", Lock_Token=token, Idempotency_Key="converts")
    for lock, waiting in [("leased", 4), ("shared", 1)]:
        until("they wait", lambda: server.raw("GET", f"/v1/locks/{lock}")[1]["waiting"] == waiting)
    server.begin("POST", "/v1/locks/connection?holder=alice&ttl=connection", expected=b"token")
    endpoint = f"{server.address[0]}:{server.address[1] + 1}"
    command = ["lock", "grace", "--ttl", "20h", "--grace", "60s", "--holder", "alice", "--endpoints", endpoint]
    server.clients.append(subprocess.Popen([BINARY, *command, "--", "sleep", "1000"], start_new_session=True))
    until("a lock with a grace", lambda: server.raw("GET", "/v1/locks/grace")[1]["state"] == "held")


def lately(server):
    """State that servers keep for a minute only."""
    fence = server.ask("lost", 200, "POST", "/v1/locks/lost?holder=alice&lock_delay=60s")["fence"]
    server.ask("taken by force", 200, "POST", "/v1/locks/lost:force-unlock", f"fence={fence}&hard=true&by=olga&reason=stuck")
    server.ask("once", 200, "POST", f"/v1/locks/once?holder=alice&ttl={DAY}", Idempotency_Key="once")
    server.ask("not then", 423, "POST", "/v1/locks/once?holder=bob", Idempotency_Key="not-then")
    token = server.ask("for a moment", 200, "POST", "/v1/locks/moment?holder=alice")["token"]
    server.ask("given back", 200, "DELETE", "/v1/locks/moment", Lock_Token=token, Idempotency_Key="given-back")


def fill(server, snapshots):
    """Requests that change nothing, until the server wrote so many snapshots."""
    pair = {"type": "string", "value": "x" * 4000}
    body = json.dumps({"key_values": {name: pair for name in "abcd"}, "ttl": "500ms"})
    def work():
        connection = http.client.HTTPConnection(*server.address)
        while len(newest(server)) < snapshots:
            for _ in range(100):
                connection.request("POST", "/v1/locks", body, {"Content-Type": "application/json"})
                answer = connection.getresponse()
                answer.read()
                assert answer.status in (200, 423), answer.status
    threads = [threading.Thread(target=work) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def newest(server):
    return [name for name in os.listdir(f"{server.data}/snap") if name.endswith(".snap")]


def keep(name, server, folders):
    """Stores the state, kills the servers as a loss of power does, and packs their directories."""
    printed = PRINTED if len(server) == 1 else PRINTED_OF_MEMBERS
    looks = server[0].look(["default", "shop", "closing", "slow"], printed)
    time.sleep(0.1)
    # All servers first, since the supervisor of a killed client releases its lock.
    for each in server:
        each.process.kill()
    for each in server:
        each.kill()
    with open(f"{DATA}/{name}.json", "w", encoding="utf-8") as file:
        json.dump({"told": server[0].told, "looks": looks}, file, indent=1, sort_keys=True)
        file.write("\n")
    folder = os.path.dirname(folders[0])
    subprocess.run(["tar", "--sparse", "--owner=0", "--group=0", "-czf", f"{DATA}/{name}.tar.gz", "-C", folder,
                    *map(os.path.basename, folders)], check=True)


def alone(folder):
    """One server, whose log has everything."""
    data = f"{folder}/data"
    server = Server(("127.0.0.1", PORT), data, ["--bootstrap", "--listen", f"127.0.0.1:{PORT}", "--data", data])
    server.wait_until_ready()
    for part in [holders, sessions, written, queued, shared, pooled, configured, booked, trusted, ended_waits, waiters, connected, lately]:
        part(server)
    with open(f"{DATA}/openapi.json", "w", encoding="utf-8") as file:
        json.dump(server.raw("GET", "/openapi.json")[1], file, separators=(",", ":"))
    keep("log", [server], [data])


def behind_a_snapshot(folder):
    """One server that started with the snapshot of another, which was removed since."""
    old, data, secret = f"{folder}/old", f"{folder}/data", f"{folder}/secret"
    first = Server(("127.0.0.1", PORT), old, ["--bootstrap", "--listen", f"127.0.0.1:{PORT}", "--data", old])
    first.wait_until_ready()
    for part in [holders, sessions, written, queued, shared, pooled, configured, booked, trusted, ended_waits, waiters]:
        part(first)
    fill(first, 2)
    # The log before the first snapshot is gone a moment later, and a newcomer needs the second.
    until("the log goes", lambda: not os.path.exists(f"{old}/wal/00000001.seg"))
    with open(secret, "w", encoding="ascii") as file:
        file.write(first.raw("POST", "/v1/members:invite")[1]["secret"])
    join = ["--join", f"127.0.0.1:{PORT}", "--token-file", secret, "--token-key", f"{old}/token.key"]
    address = ("127.0.0.1", PORT + 10)
    second = Server(address, data, [*join, "--listen", f"127.0.0.1:{PORT + 10}", "--data", data])
    second.wait_until_ready()
    until("it votes", lambda: [m["role"] for m in first.raw("GET", "/v1/members")[1]["members"]] == ["voter"] * 2)
    second.raw("DELETE", "/v1/members/1")
    until("it is alone", lambda: len(second.raw("GET", "/v1/members")[1].get("members", [0, 0])) == 1)
    first.process.wait()
    shutil.copy(f"{old}/token.key", data)
    second.wait_until_ready()
    second.told = first.told
    for part in [connected, lately]:
        part(second)
    keep("snapshot", [second], [data])


def three(folder):
    """The three members of a cluster."""
    key = f"{folder}/token.key"
    subprocess.run([BINARY, "token-key", key], check=True)
    members = range(1, 4)
    at = lambda member, port: f"{MEMBERS}:{7600 + 10 * (member - 1) + port}"
    rows = [f'{m} = {{ peer = "{at(m, 2)}", client = "{at(m, 1)}", http = "{at(m, 0)}", location = "au.perth" }}\n' for m in members]
    servers = []
    for member in members:
        file, data = f"{folder}/{member}.toml", f"{folder}/data-{member}"
        with open(file, "w", encoding="ascii") as config:
            config.write(f'cluster = "three"\nid = {member}\ndata = "data-{member}"\ntoken_key = "token.key"\n[members]\n')
            config.writelines(rows)
        servers.append(Server((MEMBERS, 7600 + 10 * (member - 1)), data, ["--config", file]))
    for server in servers:
        server.wait_until_ready()
    for part in [holders, sessions, written, queued, shared, pooled, configured, booked, trusted, ended_waits, waiters, connected, lately]:
        part(servers[0])
    names = [f"data-{m}" for m in members] + [f"{m}.toml" for m in members] + ["token.key"]
    keep("three", servers, [f"{folder}/{name}" for name in names])


def frames(folder):
    """What a server answers to each golden request of `tests/vectors`, as it is on the wire."""
    server = Server(("127.0.0.1", PORT), folder, ["--bootstrap", "--listen", f"127.0.0.1:{PORT}", "--data", folder])
    server.wait_until_ready()
    lines = []
    with open(f"{HERE}/../vectors/client_requests.txt", encoding="ascii") as requests:
        golden = [line.split() for line in requests if not line.startswith("#")]
    for file in ["client_work.txt", "client_level_4.txt", "client_level_5.txt", "client_level_6.txt"]:
        with open(f"{HERE}/../vectors/{file}", encoding="ascii") as pairs:
            golden += [line.split() for line in pairs if not line.startswith("#")][::2]
    for number, (name, request) in enumerate(golden, 1):
        # Each has the name of its own that follows the command `REQUEST_ID`.
        request = f"4001{number:032x}" + request.removeprefix("4001")[32:]
        # And what it takes lives for an hour: nothing ends on a slow machine that did not here.
        request = request.replace("30030000000000002710", "3003000000000036ee80")
        with socket.create_connection((server.address[0], PORT + 1)) as stream:
            stream.sendall(bytes.fromhex(request))
            stream.settimeout(1)
            heard = b""
            try:
                while piece := stream.recv(65536):
                    heard += piece
            except TimeoutError:
                pass
        lines.append(f"{name} {request} {heard.hex()}\n")
    server.kill()
    with open(f"{DATA}/frames.txt", "w", encoding="ascii") as file:
        file.writelines(lines)


# A value for each word that `--help` has for one.
VALUES = {
    "CAPACITY": "5", "CHANGE": "1", "CONDITION": "env=1u8", "DIR": "data", "FILE": "key.pem", "FOLDER": "folder",
    "FORMAT": "json", "HASH": "00ff", "HOST:PORT": "127.0.0.1:7600", "HOST:PORT,…": "127.0.0.1:7600,127.0.0.1:7610", "ID": "1",
    "MEMBER": "2", "MODE": "shared", "MODE:NAME": "shared:name", "MOMENT": "7.1", "N": "1", "N/CAPACITY": "2/5", "NAME": "name",
    "NAME=VALUE": "locks=1", "NAMES": "env,shard", "OUTPUT": "json", "PAIRS": "{env=1u8}", "PORT": "7600",
    "PREFIX": "name", "PROGRAM": "program", "SECONDS": "1", "SESSION": "1" * 32, "SHELL": "bash", "TEXT": "text",
    "TICKET": "7", "TIME": "30s", "TIMES": "1", "TOKEN": "7." + "1" * 64, "ZONE": "zone",
    "HOST": "127.0.0.1", "HOST,…": "localhost", "LIMIT": "name", "N|none": "1", "ORDER": "oldest", "PATH": "data", "QUEUE": "name",
    "RETRY": "back", "RIGHT": "lock deploy/*", "SECRET": "@key.pem", "TEXT|@FILE|@-": "text", "URL": "http://127.0.0.1:7609", "USER": "name",
    "GROUP": "name", "GROUP,…": "perth,oslo", "ID|all|CONDITION": "all", "NUMBER": "1", "PERMISSION": "lock deploy/*",
    "PLACE": "au.perth", "POSITION": "7.1", "TIME|POSITION": "7.1", "ADDRESS": "127.0.0.1:7600", "PID": "1", "SIGNAL,…": "TERM,INT",
    "NAME=N": "name=1", "CLAIM": "sub", "LEVEL": "5", "HOST[:PORT]": "127.0.0.1", "STRATEGY": "random", "ZONE/LIMIT": "zone/name",
    "DIGITS": "0a1b2c3d", "NEW_FILE": "new.key",
}


def commands(folder):
    """Every command with all its flags, a line each; the words are parted by tabs."""
    subprocess.run([BINARY, "man", f"{folder}/man"], check=True)
    subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", f"{folder}/key.pem"], check=True)
    lines = []
    for page in sorted(os.listdir(f"{folder}/man")):
        name = page.removesuffix(".1").removeprefix("tenure").removeprefix("-")
        verbs = name.split("-", 1) if name.startswith(("member-", "config-", "user-", "limit-", "snapshot-", "group-")) else [name]
        shown = subprocess.run([BINARY, *filter(None, [*verbs, "--help"])], check=True, capture_output=True, text=True).stdout
        usage = re.search("Usage: (.*)", shown)[1]
        if "<COMMAND>" in usage:
            continue
        words, short_words = list(verbs), list(verbs)
        for short, long, value in re.findall(r"^ +(?:(-\w), )?(--[\w-]+)(?: <(.+?)>)?(?:  |$)", shown, re.MULTILINE):
            if long != "--help":
                words += [long, VALUES[value]] if value else [long]
                short_words += ([short, VALUES[value]] if value else [short]) if short else []
        # What stands for itself comes after the flags, up to a command to run.
        free = re.sub(r"<--.*?> (?=<)|--\S+ <\S+>", "", usage.split(" -- ")[0])
        free = free.replace("<CHANGE>", "<NAME=VALUE>")  # of a label or taint, and no number
        free = free.replace("<ID>", "<DIGITS>") if verbs[0] == "user" else free  # of a key or a trust rule
        free = [VALUES[value] for value in re.findall(r"[<\[]([A-Z=_]+)[>\]]", free) if value != "OPTIONS"]
        for line in [words, short_words]:
            if line != verbs or line is words:
                line += free
                subprocess.run([BINARY, *line, "--help"], check=True, cwd=folder, stdout=subprocess.DEVNULL)
                lines.append("\t".join(line) + "\n")
    with open(f"{DATA}/commands.txt", "w", encoding="utf-8") as file:
        file.writelines(lines)


def main():
    os.makedirs(DATA, exist_ok=True)
    for make in [commands, frames, alone, behind_a_snapshot, three]:
        with tempfile.TemporaryDirectory() as folder:
            make(folder)


main()
