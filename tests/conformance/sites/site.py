"""What a scenario works with: a cluster, and a machine for each client."""

import asyncio
import time
import traceback
from collections.abc import Awaitable, Callable
from pathlib import Path

from api import Json, until
from program import Program, installed

from .balancer import Balancer
from .holders import COMMAND_LINE, DEFAULT_TTL_MS, SHARING_CONNECTIONS, CommandLine, Holder, Library
from .ingress import start_ingress
from .machines import Machine, NameServer
from .servers import NAME, Servers

# This only ends a step that hangs.
STEP_SECONDS = 90


class Client:
    """A client on its machine. Its lock has its name."""

    holder: Holder

    def __init__(self, name: str, machine: Machine, site: "Site") -> None:
        self.name, self.machine, self._site = name, machine, site
        self._variables: dict[str, str] = {}
        self._fence = 0

    async def start(self, **variables: str) -> None:
        """Starts a new program."""
        self._variables = variables
        self.holder = await self._start_holder()

    async def _start_holder(self) -> Holder:
        holder: Holder
        if self.name == COMMAND_LINE:
            holder = await CommandLine.start(self.machine, self._variables)
        else:
            client = installed(self._site.room)[self.name]
            holder = await Library.start(client, self.machine, self._variables)
        self._site.logged.append((self.name, holder.program))
        return holder

    async def _another_holder(self) -> Holder:
        """One with connections of its own."""
        if isinstance(self.holder, Library) and self.name not in SHARING_CONNECTIONS:
            return self.holder.in_same_process()
        return await self._start_holder()

    async def lock(self) -> None:
        self._fence = await self.holder.lock(self.name, self._site.ttl_ms)

    async def lock_again(self) -> None:
        """Releases its lock, and takes it over a new connection."""
        await self.holder.release()
        self.holder = await self._another_holder()
        await self.lock()

    async def gets_another_lock(self) -> None:
        """Over a new connection."""
        holder = await self._another_holder()
        await holder.lock(f"{self.name}/new", self._site.ttl_ms)
        await holder.release()

    async def _holders(self) -> list[Json]:
        view = await self._site.servers.ask(f"GET /v1/locks/{self.name}")
        return list(view["holders"])

    async def lease(self) -> Json:
        """Its grant at the servers, with its age at the last renewal, and its end on our clock."""
        assert await self.holder.is_held(), "it reports the loss of its lock"
        holders = await self._holders()
        assert [holder["fence"] for holder in holders] == [self._fence], "its lock has ended"
        [grant] = holders
        renewed_ms = grant["held_ms"] + grant["remaining_ms"] - self._site.ttl_ms
        ends = time.monotonic() + grant["remaining_ms"] / 1000
        return grant | {"renewed_ms": renewed_ms, "ends": ends}

    async def renews(self) -> None:
        """Waits until the servers have got a further renewal."""
        now = (await self.lease())["held_ms"]

        async def is_renewed() -> bool:
            return bool((await self.lease())["renewed_ms"] > now)

        await until(is_renewed, pause=1)

    async def outlasts(self, before: Json) -> None:
        """It renews its lock, still relies on it when the lease `before` is over, and frees it."""
        await self.renews()
        # By the client's clock, since the servers' time stands still while they have no leader.
        await asyncio.sleep(before["ends"] - time.monotonic())
        await self.lease()
        await self.finish()

    async def finish(self) -> None:
        await self.holder.finish()
        assert not await self._holders(), "it has not released its lock"


class Site:
    """The clients take each step together. One that fails a step takes no further ones."""

    def __init__(self, room: Path) -> None:
        self.room = room
        self.ttl_ms = DEFAULT_TTL_MS
        self.names = NameServer()
        self.servers = Servers(self.names)
        self.clients: list[Client] = []
        self.failures: dict[str, str] = {}
        # Programs other than the servers, each with the name of its log.
        self.logged: list[tuple[str, Program]] = []

    async def add_clients(self, names: list[str]) -> None:
        for number, name in enumerate(names, 101):
            self.clients.append(Client(name, await Machine.add(number), self))

    async def add_balancer(self, reads_http: bool) -> Balancer:
        balancer = await Balancer.start(self.servers.working, reads_http)
        self.names.names[NAME] = [balancer.machine]
        self.logged.append(("balancer", balancer.program))
        return balancer

    async def add_ingress(self, program: str) -> Machine:
        """Starts `nginx` or `haproxy` at port 443."""
        machine = await Machine.add(100)
        self.names.names[NAME] = [machine]
        self.logged.append((program, await start_ingress(program, machine, self.servers.working)))
        return machine

    async def each(self, step: Callable[[Client], Awaitable[object]]) -> None:
        await asyncio.gather(*(self._take(step, client) for client in self.clients.copy()))

    async def each_in_turn(self, step: Callable[[Client], Awaitable[object]]) -> None:
        for client in self.clients.copy():
            await self._take(step, client)

    async def _take(self, step: Callable[[Client], Awaitable[object]], client: Client) -> None:
        try:
            async with asyncio.timeout(STEP_SECONDS):
                await step(client)
        except Exception:
            self.failures[client.name] = traceback.format_exc()
            self.clients.remove(client)

    async def start_clients(self, address: str, **variables: str) -> None:
        """Each client gets this address and the API key."""
        variables |= {"TENURE_ENDPOINTS": address, "TENURE_API_KEY": self.servers.api_key}
        await self.each(lambda client: client.start(**variables))

    async def lock(self, address: str, **variables: str) -> None:
        """Starts the clients, and each takes its lock."""
        await self.start_clients(address, **variables)
        await self.each(Client.lock)

    async def leases(self) -> dict[str, Json]:
        leases = {}

        async def read(client: Client) -> None:
            leases[client.name] = await client.lease()

        await self.each(read)
        return leases
