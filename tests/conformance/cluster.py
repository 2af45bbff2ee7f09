"""Real servers on loopback, which a case can kill."""

import asyncio
import contextlib
import os
import random
import shutil
import signal
import socket
import ssl
import subprocess
from pathlib import Path

from api import Api, Json, unchecked_tls, until
from program import ENVIRONMENT, output_of

_taken: set[int] = set()
_spare: list[int] = []


def free_port() -> int:
    """The first of 30 free ports, below those that the system gives away."""
    blocks = range(10_020, 19_980, 30)
    for first in random.sample(blocks, len(blocks)):
        with contextlib.suppress(OSError), contextlib.ExitStack() as sockets:
            for port in range(first, first + 30):
                sockets.enter_context(socket.socket()).bind(("127.0.0.1", port))
            if first not in _taken:
                _taken.add(first)
                return first
    raise RuntimeError("the cases have used up all blocks of ports")


def single_free_port() -> int:
    """One port of such a block. Its neighbours stay free, since clients may try them."""
    if not _spare:
        first = free_port()
        _spare.extend(range(first + 1, first + 30, 3))
    return _spare.pop()


class Cluster(Api):
    """Development servers. With `tls` the runner acts as an admin, and `api_key` may only lock."""

    def __init__(self, folder: Path, size: int, tls: bool = False, program: str = "") -> None:
        self._program = program or os.environ["TENURE"]
        first = free_port()
        self.ports = [first + 10 * server for server in range(size)]
        super().__init__([f"127.0.0.1:{port}" for port in self.ports])
        self.urls = [f"{'https' if tls else 'http'}://{address}" for address in self.addresses]
        self.ca = folder / "ca.crt" if tls else None
        self.api_key: str | None = None
        self.kills = 0
        self.root = folder / "d"
        self._folder = folder
        self._servers: dict[int, subprocess.Popen[bytes]] = {}
        self._killing = asyncio.Lock()
        self._begun = 0
        self._others: list[Cluster] = []

    def serve(self, server: int) -> None:
        """Starts a server, also again after a kill."""
        words = ["serve", "--dev", "--port", str(self.ports[0]), "--data", str(self.root)]
        if len(self.ports) > 1:
            words += ["--servers", str(len(self.ports)), "--member", str(server + 1)]
        words += ["--tls"] if self.ca else []
        self._run(server, words)

    def _run(self, server: int, words: list[str]) -> None:
        with open(self._folder / f"{server + 1}.log", "ab") as log:
            self._servers[server] = subprocess.Popen(
                [self._program, *words], stdout=log, stderr=log, env=ENVIRONMENT
            )

    async def start(self) -> None:
        self.root.mkdir(parents=True)
        await output_of(os.environ["TENURE"], "token-key", self._folder / "d/token.key")
        self._tls = unchecked_tls() if self.ca else None
        for server in range(len(self.ports)):
            self.serve(server)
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
        return await self.operate("user", "add", *words)

    async def operate(self, *words: str) -> str:
        place = ["--root", str(self.root), "--endpoints", f"127.0.0.1:{self.ports[0] + 1}"]
        return await output_of(os.environ["TENURE"], *words, *place)

    def _beside(self, name: str) -> "Cluster":
        """A further server, yet to be started, which stops with this cluster."""
        other = Cluster(self._folder / name, 1, tls=bool(self.ca))
        other.ca, other._tls = self.ca, self._tls
        other._folder.mkdir()
        self._others.append(other)
        return other

    async def add_twin(self) -> "Cluster":
        """Returns a cluster with the same authority, but another ID: all with `--dev` have one."""
        twin = self._beside("twin")
        (twin._folder / "d").mkdir()
        shutil.copy(self._folder / "d/token.key", twin._folder / "d")
        words = ["serve", "--bootstrap", "--listen", twin.addresses[0]]
        words += ["--data", str(twin._folder / "d"), *(["--require-keys"] if self.ca else [])]
        twin._run(0, words)
        await twin.is_ready()
        twin.admin_key = await twin._add_user("runner", "--allow", "admin")
        return twin

    async def add_group(self, name: str) -> "Cluster":
        """Returns a further group of one server, which waits for zones."""
        group = self._beside(name)
        group.admin_key = self.admin_key
        listen = f"127.0.0.1:{group.ports[0]}"
        blanks = {"DIR": str(group._folder / "d"), "FILE": str(self._folder / "d/token.key")}
        blanks |= {"127.0.0.1:PORT": listen, "HOST:7600": listen}
        line = await self.operate("group", "invite", name, "--count", "1")
        group._run(0, [blanks.get(word, word) for word in line.split()[1:]])

        async def is_waiting() -> bool:
            groups = (await self.ask("GET /v1/groups"))["groups"]
            return any(each["name"] == name and each["state"] == "waiting" for each in groups)

        await until(is_waiting)
        return group

    async def move(self, zone: str, group: str) -> None:
        await self.operate("group", "move", zone, "--to", group)

    def freeze(self) -> None:
        """Pauses the servers of this group for good."""
        for server in self._servers.values():
            server.send_signal(signal.SIGSTOP)

    def freeze_server(self, server: int) -> None:
        """Pauses one server for good. The runner then asks only the others."""
        self._servers[server].send_signal(signal.SIGSTOP)
        del self.addresses[server]

    def kill(self, server: int) -> None:
        self._servers[server].kill()
        self._servers[server].wait()

    async def upgrade(self, server: int) -> None:
        """Replaces a released server by one of the program under test."""
        self.kill(server)
        self._program = os.environ["TENURE"]
        self.serve(server)
        await self.is_ready()

    def resident_bytes(self, server: int) -> int:
        pages = Path(f"/proc/{self._servers[server].pid}/statm").read_text().split()[1]
        return int(pages) * os.sysconf("SC_PAGE_SIZE")

    def has_refused_a_key(self) -> bool:
        return any("unknown API key" in self._log(server) for server in self._servers)

    def _log(self, server: int) -> str:
        return (self._folder / f"{server + 1}.log").read_text()

    def stop(self) -> None:
        for other in self._others:
            other.stop()
        for server in self._servers:
            self.kill(server)

    async def _answers(self, server: int, path: str) -> bytes:
        async def look() -> bytes | None:
            if self._servers[server].poll() is not None:
                raise RuntimeError(self._log(server)[-2000:])
            status, body = await self.send(self.addresses[server], f"GET {path}", {})
            return body if status == 200 else None

        return await until(look)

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
            server = await self.leader() - 1
            self._begun += 1
            self.kill(server)
            self.kills += 1
            try:
                await self.leader()
            finally:
                self.serve(server)
            await self._answers(server, "/readyz")
