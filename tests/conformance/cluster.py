"""Real servers, whose leader a case can kill, and the runner's own requests to them."""

import asyncio
import contextlib
import json
import os
import random
import signal
import socket
import ssl
import subprocess
import uuid
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, TypeVar

Json = dict[str, Any]
Found = TypeVar("Found")
# The programs under test see neither the caller's variables and login, nor the machine's file.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("TENURE_")}
ENVIRONMENT |= {"XDG_CONFIG_HOME": "/nonexistent", "TENURE_CLIENT_FILE": os.devnull}
_taken: set[int] = set()


async def until(look: Callable[[], Awaitable[Found | None]]) -> Found:
    """Looks until it finds something. The time limit is that of the case."""
    while not (found := await look()):
        await asyncio.sleep(0.1)
    return found


def _free_port() -> int:
    """The first of 30 free ports, below those that the system gives away."""
    while True:
        first = random.randrange(10_020, 19_980, 30)
        with contextlib.suppress(OSError), contextlib.ExitStack() as sockets:
            for port in range(first, first + 30):
                sockets.enter_context(socket.socket()).bind(("127.0.0.1", port))
            if first not in _taken:
                _taken.add(first)
                return first


async def _tenure(*words: str) -> str:
    command = [os.environ["TENURE"], *words]
    return await asyncio.to_thread(subprocess.check_output, command, env=ENVIRONMENT, text=True)


class Cluster:
    """Development servers. With `tls` the runner acts as an admin, and `api_key` may only lock."""

    def __init__(self, folder: Path, size: int, tls: bool = False) -> None:
        first = _free_port()
        self.ports = [first + 10 * server for server in range(size)]
        self.urls = [f"{'https' if tls else 'http'}://127.0.0.1:{port}" for port in self.ports]
        self.ca = folder / "ca.crt" if tls else None
        self.api_key: str | None = None
        self.admin_key: str | None = None
        self.kills = 0
        self._folder = folder
        self._servers: dict[int, subprocess.Popen[bytes]] = {}
        self._tls: ssl.SSLContext | None = None
        self._killing = asyncio.Lock()
        self._begun = 0
        self._groups: list[Cluster] = []

    def _serve(self, server: int) -> None:
        words = ["serve", "--dev", "--port", str(self.ports[0]), "--data", str(self._folder / "d")]
        if len(self.ports) > 1:
            words += ["--servers", str(len(self.ports)), "--member", str(server + 1)]
        words += ["--tls"] if self.ca else []
        self._run(server, words)

    def _run(self, server: int, words: list[str]) -> None:
        with open(self._folder / f"{server + 1}.log", "ab") as log:
            self._servers[server] = subprocess.Popen(
                [os.environ["TENURE"], *words], stdout=log, stderr=log, env=ENVIRONMENT
            )

    async def start(self) -> None:
        (self._folder / "d").mkdir(parents=True)
        await _tenure("token-key", str(self._folder / "d/token.key"))
        if self.ca:  # for the one request that fetches the authority
            self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            self._tls.check_hostname, self._tls.verify_mode = False, ssl.CERT_NONE
        for server in range(len(self.ports)):
            self._serve(server)
            await self._answers(server, "/healthz")
        await self.is_ready()
        if self.ca:
            self.ca.write_bytes(await self._answers(0, "/ca.crt"))
            self._tls = ssl.create_default_context(cafile=self.ca)
            self.api_key = await self._add_user("program", "--allow", "lock *", "--zone", "*")
            self.admin_key = await self._add_user("runner", "--allow", "admin")
            for server in range(len(self.ports)):  # until it knows the users
                await self._answers(server, "/v1/cluster")

    async def is_ready(self) -> None:
        for server in range(len(self.ports)):
            await self._answers(server, "/readyz")

    async def _add_user(self, *words: str) -> str:
        return await self._operate("user", "add", *words)

    async def _operate(self, *words: str) -> str:
        place = ["--root", str(self._folder / "d"), "--endpoints", f"127.0.0.1:{self.ports[0] + 1}"]
        return (await _tenure(*words, *place)).strip()

    async def add_group(self, name: str) -> "Cluster":
        """Returns a further group of one server, which waits for zones."""
        group = Cluster(self._folder / name, 1, tls=bool(self.ca))
        group.ca, group._tls, group.admin_key = self.ca, self._tls, self.admin_key
        group._folder.mkdir()
        self._groups.append(group)
        listen = f"127.0.0.1:{group.ports[0]}"
        blanks = {"DIR": str(group._folder / "d"), "FILE": str(self._folder / "d/token.key")}
        blanks |= {"127.0.0.1:PORT": listen, "HOST:7600": listen}
        line = await self._operate("group", "invite", name, "--count", "1")
        group._run(0, [blanks.get(word, word) for word in line.split()[1:]])

        async def is_waiting() -> bool:
            groups = (await self.ask("GET /v1/groups"))["groups"]
            return any(each["name"] == name and each["state"] == "waiting" for each in groups)

        await until(is_waiting)
        return group

    async def move(self, zone: str, group: str) -> None:
        await self._operate("group", "move", zone, "--to", group)

    def freeze(self) -> None:
        """Pauses the servers of this group for good."""
        for server in self._servers.values():
            server.send_signal(signal.SIGSTOP)

    def stop(self) -> None:
        for group in self._groups:
            group.stop()
        for server in self._servers.values():
            server.kill()
            server.wait()

    async def _answers(self, server: int, path: str) -> bytes:
        async def look() -> bytes | None:
            if self._servers[server].poll() is not None:
                raise RuntimeError((self._folder / f"{server + 1}.log").read_text()[-2000:])
            status, body = await self._send(self.ports[server], f"GET {path}", {})
            return body if status == 200 else None

        return await until(look)

    async def _send(self, port: int, line: str, fields: Json, key: str = "") -> tuple[int, bytes]:
        fields = dict(fields)
        token = fields.pop("token", None)
        body = json.dumps(fields) if fields else ""
        head = [f"{line} HTTP/1.0", "Host: 127.0.0.1", f"Content-Length: {len(body)}"]
        head += ["Content-Type: application/json"] if body else []
        head += [f"Idempotency-Key: {key}"] if key else []
        head += [f"Lock-Token: {token}"] if token else []
        head += [f"Authorization: Bearer {self.admin_key}"] if self.admin_key else []
        try:
            reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=self._tls)
            with contextlib.closing(writer):
                writer.write("\r\n".join([*head, "", body]).encode())
                answer, _, content = (await reader.read()).partition(b"\r\n\r\n")
        except OSError:
            return 0, b""
        return int(answer.split()[1]) if content else 0, content

    async def ask(self, line: str, **fields: object) -> Json:
        """Repeats a request such as `GET /v1/cluster` until a server serves it with success."""
        key = "" if line.startswith("GET") else uuid.uuid4().hex
        while True:
            status, content = await self._send(random.choice(self.ports), line, fields, key)
            if status in (200, 201):
                answer: Json = json.loads(content)
                return answer
            is_passing = status in (0, 202, 429, 500, 503) or b'"config-moved"' in content
            assert is_passing, f"{line}: {content.decode()}"
            await asyncio.sleep(0.02)

    async def configure(self, line: str, **fields: object) -> Json:
        """Changes the shared configuration, while no other change or kill disturbs it."""
        async with self._killing:
            return await self.ask(line, **fields)

    async def kill_leader(self) -> None:
        """Returns when a leader was killed after this call began. Concurrent calls share a kill."""
        begun = self._begun
        async with self._killing:
            if self._begun > begun:
                return
            await self.is_ready()

            async def leader() -> int | None:
                return (await self.ask("GET /v1/cluster")).get("leader")

            server = await until(leader) - 1
            self._begun += 1
            self._servers[server].kill()
            self._servers[server].wait()
            self.kills += 1
            try:
                await leader()
            finally:
                self._serve(server)
            await self._answers(server, "/readyz")
