"""What a case works with: driver processes, their clients, and the servers."""

import asyncio
import contextlib
import itertools
import json
import tempfile
import time
import uuid
from collections import defaultdict
from collections.abc import Awaitable, Callable, Generator
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

from api import Json, until
from cluster import Cluster
from network import Network
from program import Installed, Program

# A ttl or wait that no case outlasts.
LONG = 600_000
# Many programs that start at once would take the processor from the servers.
_starting = asyncio.Lock()


class Refused(Exception):
    """A driver answered with an error."""

    def __init__(self, line: Json) -> None:
        super().__init__(line)
        self.code: str = line["error"]
        self.detail: str = line.get("detail", "")


class Unsafe(AssertionError):
    """A client relied on a lost lock, or told of the loss too late. No slow machine excuses it."""


def safe(condition: object, otherwise: str) -> None:
    if not condition:
        raise Unsafe(otherwise)


async def refused(answer: Awaitable[object], *codes: str) -> Refused:
    """Expects one of these errors, or without `codes` any error of a running driver."""
    try:
        got = await answer
    except Refused as error:
        if error.code in codes or (not codes and error.code != "exit"):
            return error
        error.add_note(f"expected {codes}")
        raise
    raise Unsafe(f"expected {codes or 'an error'}, got {got}")


class Driver:
    """A driver process."""

    def __init__(self, client: Installed, program: Program) -> None:
        self.client, self.name, self.program = client, client.name, program
        self.events: dict[int, asyncio.Queue[Json]] = defaultdict(asyncio.Queue)
        self._ids = itertools.count(1)
        self._open: dict[int, asyncio.Future[Json]] = {}
        self._reading = asyncio.create_task(self._read())

    @classmethod
    async def start(cls, client: Installed, cluster: Cluster, **variables: str) -> "Driver":
        """Returns when the driver answers. It gets a first client of `cluster` for that."""
        async with _starting:
            driver = cls(client, await Program.start(client.driver, variables))
            await driver.send(
                "connect",
                urls=cluster.urls,
                endpoints=[f"127.0.0.1:{cluster.ports[0] + 1}"],
                patience_ms=LONG,
            )
        return driver

    async def _read(self) -> None:
        async for text in self.program.output:
            line = json.loads(text)
            if "event" in line:
                self.events[line["handle"]].put_nowait(line)
            elif (answer := self._open.pop(line["id"], None)) and not answer.done():
                answer.set_result(line)
        detail = f"the driver has ended: {self.program.errors[-2000:]}"
        for answer in self._open.values():
            if not answer.done():
                answer.set_result({"error": "exit", "detail": detail})

    @property
    def has_ended(self) -> bool:
        return self._reading.done()

    def send(self, op: str, **fields: object) -> "Call":
        assert not self.has_ended, "the driver has ended"
        id = next(self._ids)
        self._open[id] = asyncio.get_running_loop().create_future()
        self.program.input.write(json.dumps({"id": id, "op": op, **fields}).encode() + b"\n")
        return Call(self, id, fields.get("client"), self._open[id])


class Call:
    """A request that is sent. Awaiting it gives itself, with the answer in `ok`."""

    def __init__(self, driver: Driver, id: int, client: object, line: asyncio.Future[Json]) -> None:
        self.id = id
        self.ok: Json = {}
        self._driver, self._client, self._line = driver, client, line

    def __repr__(self) -> str:
        return f"answer {self.ok}"

    def __await__(self) -> Generator[object, None, "Call"]:
        line = yield from self._line.__await__()
        if "error" in line:
            raise Refused(line)
        self.ok = line["ok"]
        return self

    @property
    def is_answered(self) -> bool:
        return self._line.done()

    @property
    def fence(self) -> int:
        return int(self.ok["fence"])

    def then(self, op: str, **fields: object) -> "Call":
        """Sends a request about the lock that this one got."""
        return self._driver.send(op, client=self._client, handle=self.id, **fields)

    def cancel(self) -> "Call":
        return self._driver.send("cancel", client=self._client, request=self.id)

    async def event(self) -> Json:
        return await self._driver.events[self.id].get()

    async def is_held(self) -> bool:
        return (await self.then("check")).ok["held"] and self._driver.events[self.id].empty()


@dataclass
class Client:
    """A client in a driver, with its own network."""

    driver: Driver
    id: int
    network: Network

    def send(self, op: str, **fields: object) -> Call:
        return self.driver.send(op, client=self.id, **fields)

    def lock(self, name: str, ttl_ms: int = LONG, wait_ms: int = 0, **fields: object) -> Call:
        return self.send("lock", name=name, ttl_ms=ttl_ms, wait_ms=wait_ms, **fields)

    def pool(self, labels: str, count: int, ttl_ms: int = LONG, wait_ms: int = 0) -> Call:
        return self.send("lock", labels=labels, count=count, ttl_ms=ttl_ms, wait_ms=wait_ms)

    def limits(self, pairs: str, wait_ms: int = 0, **fields: object) -> Call:
        return self.send("lock", limits=pairs, ttl_ms=LONG, wait_ms=wait_ms, **fields)

    def take(self, queue: str, ttl_ms: int = LONG, wait_ms: int = LONG) -> Call:
        return self.send("take", queue=queue, ttl_ms=ttl_ms, wait_ms=wait_ms)


@dataclass
class Clusters:
    """The servers that all cases share. No case kills the calm ones."""

    plain: Cluster
    secure: Cluster
    calm: Cluster
    calm_secure: Cluster


class Scene:
    """One case with one driver. `name` is its own name for locks, queues, limits and users."""

    def __init__(self, clusters: Clusters, driver: Driver, tls: bool, pace: int) -> None:
        self.name = f"n{uuid.uuid4().hex[:12]}"
        # A ttl that a case lets end, and one that must last through the kills, by renewals.
        self.short, self.renewed = 3000 * pace, 9000 * pace
        self.clusters = clusters
        self.cluster = clusters.secure if tls else clusters.plain
        self.driver = driver
        self._networks: list[Network] = []
        self._proxy_ports: set[int] = set()
        self._programs: list[Program] = []
        self._own = contextlib.ExitStack()

    def avoid_kills(self) -> None:
        """Moves the case to a single server that is never killed. Clients get three ways to it."""
        self.cluster = self.clusters.calm_secure if self.cluster.ca else self.clusters.calm

    def folder(self) -> Path:
        """A new folder, which lasts as long as the case."""
        return Path(self._own.enter_context(tempfile.TemporaryDirectory(dir="/dev/shm")))

    async def own_cluster(self, size: int = 1, program: str = "") -> Cluster:
        """Moves the case to a cluster that no other case uses. `program` may be a released one."""
        self.cluster = Cluster(self.folder(), size, tls=bool(self.cluster.ca), program=program)
        self._own.callback(self.cluster.stop)
        await self.cluster.start()
        return self.cluster

    async def own_driver(self, **variables: str) -> Driver:
        return await self.own_driver_of(self.driver.client, variables)

    async def own_driver_of(self, client: Installed, variables: dict[str, str]) -> Driver:
        driver = await Driver.start(client, self.clusters.calm, **variables)
        self._programs.append(driver.program)
        return driver

    async def program(self, *command: str | Path, **variables: str) -> Program:
        program = await Program.start(command, variables)
        self._programs.append(program)
        return program

    async def network(self, cluster: Cluster | None = None, ways: int = 3) -> Network:
        """New proxies in front of a cluster, by default that of the case."""
        return await self.network_to(((cluster or self.cluster).ports * ways)[:ways])

    async def network_to(self, ports: list[int]) -> Network:
        network = Network()
        self._networks.append(network)
        await network.open(ports, self._proxy_ports)
        return network

    async def advertise(self, network: Network) -> None:
        """Makes the case's own server name these proxies as its addresses."""
        await self.cluster.ask(
            "PATCH /v1/members/1", http=network.http[0], client=network.native[0]
        )

    async def client(self, own_process: bool = False, **fields: object) -> Client:
        return await self.client_in(
            await self.own_driver() if own_process else self.driver, **fields
        )

    async def client_in(self, driver: Driver, **fields: object) -> Client:
        network = await self.network()
        urls = [f"{'https' if self.cluster.ca else 'http'}://{at}" for at in network.http]
        usual: Json = {"urls": urls, "endpoints": network.native, "patience_ms": 50_000}
        usual["discovery"] = False  # or the client would learn a way around its proxies
        if self.cluster.ca:
            usual |= {"ca": str(self.cluster.ca), "api_key": self.cluster.api_key}
        fields = {name: value for name, value in (usual | fields).items() if value is not None}
        return Client(driver, (await driver.send("connect", **fields)).id, network)

    async def storm(self) -> None:
        """Kills the leader, and cuts all connections of this case's clients."""
        await self.cluster.kill_leader()
        for network in self._networks:
            network.cut()

    async def view(self, name: str | None = None) -> Json:
        """The lock as the servers see it."""
        return await self.cluster.ask(f"GET /v1/locks/{quote(name or self.name, safe='')}")

    async def sees(self, wanted: Callable[[Json], object]) -> Json:
        """Waits until the lock is as wanted."""

        async def look() -> Json | None:
            view = await self.view()
            return view if wanted(view) else None

        return await until(look)

    async def outlasts(self, lock: Call, ttl_ms: int, name: str | None = None) -> None:
        """Waits until a lock has been held for longer than its ttl."""

        async def is_older() -> bool:
            holders = (await self.view(name))["holders"]
            assert [holder["fence"] for holder in holders] == [lock.fence], "it was not renewed"
            return bool(holders[0]["held_ms"] > ttl_ms)

        await until(is_older)
        assert await lock.is_held()

    async def holders(self) -> list[Json]:
        listed: list[Json] = (await self.view())["holders"]
        return listed

    async def is_empty(self) -> bool:
        return not await self.items()

    async def items(self) -> list[Json]:
        listed: list[Json] = (await self.cluster.ask(f"GET /v1/queues/{self.name}/items"))["items"]
        return listed

    async def rival(self) -> float:
        """Waits for the lock as another client. Returns a time at which that client had it."""
        await self.cluster.ask(f"POST /v1/locks/{self.name}", ttl=LONG, wait=LONG)
        return time.monotonic()

    async def close(self) -> None:
        """Ends the case. Its ports stay open, since its clients live on in the shared driver."""
        self._own.close()
        for network in self._networks:
            network.mend()
        for program in self._programs:
            await program.stop()

    def close_ports(self) -> None:
        for network in self._networks:
            network.close()
