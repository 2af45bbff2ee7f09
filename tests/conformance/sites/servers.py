"""A cluster with TLS and API keys on machines of a site, made as docs/operate/security.md says."""

import asyncio
import contextlib
import os
import re
import ssl
from dataclasses import dataclass
from pathlib import Path

from api import Api, unchecked_tls, until
from program import Program, output_of

from .machines import Machine, NameServer

# The name of the whole cluster, or of its balancer.
NAME = "locks.example"
CA = Path("/run/ca.crt")
# The exit code of a server that was removed.
REMOVED = 77


@dataclass
class Server:
    """Its machine has its number as a member."""

    machine: Machine
    program: Program

    @property
    def name(self) -> str:
        return f"s{self.machine.number}.example"

    @property
    def http(self) -> str:
        return f"{self.machine.address}:7600"


class Servers(Api):
    """The runner acts as an admin, and `api_key` may only lock."""

    def __init__(self, names: NameServer) -> None:
        super().__init__([])
        self.api_key = ""
        # The members that work, and all servers that were started.
        self.working: list[Server] = []
        self.started: list[Server] = []
        self._names = names
        self._advertises_names = False

    async def start(self, size: int, advertises_names: bool = False) -> None:
        """Afterwards the first of `working` leads."""
        self._advertises_names, self._tls = advertises_names, unchecked_tls()
        first = await self._serve("--bootstrap")
        CA.write_bytes((await self.send(first.http, "GET /ca.crt", {}))[1])
        self._tls = ssl.create_default_context(cafile=CA)
        self.api_key = await self.operate("user", "add", "program", "--allow", "lock *")
        self.admin_key = await self.operate("user", "add", "runner", "--allow", "admin")
        for _ in range(1, size):
            await self.add()
        leader = await self.leader()
        self.working.sort(key=lambda server: server.machine.number != leader)

    async def _serve(self, *words: str) -> Server:
        machine = await Machine.add(len(self.started) + 1)
        name = f"s{machine.number}.example"
        self._names.names[name] = [machine]
        place = ["--listen", f"{machine.address}:7600"]
        if self._advertises_names:
            place += ["--advertise", name]
        place += ["--data", f"/run/data{machine.number}", "--names", f"{NAME},{machine.address}"]
        program = await machine.start(os.environ["TENURE"], "serve", *words, *place, variables={})
        server = Server(machine, program)
        self.started.append(server)

        async def is_ready() -> bool:
            assert program.process.returncode is None, program.errors
            return await self.is_ready(server)

        await until(is_ready)
        self.working.append(server)
        self.addresses.append(server.http)
        return server

    async def is_ready(self, server: Server) -> bool:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(2):
                return (await self.send(server.http, "GET /readyz", {}))[0] == 200
        return False

    async def request_count(self, server: Server, operation: str) -> int:
        """How many requests of this kind the server has answered for its own clients."""
        metrics = (await self.send(server.http, "GET /metrics", {}))[1].decode()
        series = f'tenure_request_duration_seconds_count{{operation="{operation}"}}'
        [count] = re.findall(rf"^{re.escape(series)} (\d+)$", metrics, re.M)
        return int(count)

    async def make_leader(self, server: Server) -> None:
        while await self.leader() != server.machine.number:
            await self.ask("POST /v1/cluster:transfer-leader", to=server.machine.number)
            await asyncio.sleep(0.1)  # between polls

    async def operate(self, *words: str) -> str:
        root = f"/run/data{self.working[-1].machine.number}"
        return await output_of(os.environ["TENURE"], *words, "--root", root, "--patience", "1m")

    async def add(self) -> None:
        line = (await self.operate("member", "invite")).split()
        invitation = line[line.index("--invite") + 1]
        server = await self._serve("--join", self.working[-1].http, "--invite", invitation)

        async def votes() -> bool:
            members = (await self.ask("GET /v1/members"))["members"]
            roles = {member["id"]: member["role"] for member in members if "next" not in member}
            return roles.get(server.machine.number) == "voter"

        await until(votes)

    def avoid(self, server: Server) -> None:
        """Keeps the runner's own requests from a server that is about to fail."""
        self.working.remove(server)
        self.addresses.remove(server.http)

    async def remove(self, server: Server) -> None:
        self.avoid(server)
        await self.operate("member", "remove", str(server.machine.number))
        assert await server.program.status() == REMOVED, server.program.errors
        await server.machine.unplug()
