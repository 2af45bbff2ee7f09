"""Programs that hold a lock: a driver, or `tenure lock`."""

import os
from collections.abc import Mapping
from typing import Protocol

from program import Installed, Program
from scene import Call, Driver

from .machines import Machine

COMMAND_LINE = "tenure-lock"
NATIVE_CLIENTS = ("rust", COMMAND_LINE)
# In these libraries, all clients of a process share their connections.
SHARING_CONNECTIONS = ("node", "python-threads")
DEFAULT_TTL_MS = 30_000


class Holder(Protocol):
    """It has no settings but its variables and the machine's file."""

    @property
    def program(self) -> Program: ...

    async def lock(self, name: str, ttl_ms: int = DEFAULT_TTL_MS) -> int:
        """Returns the fence."""

    async def is_held(self) -> bool: ...

    async def release(self) -> None: ...

    async def finish(self) -> None:
        """Releases the lock, and ends the program."""


class Library:
    _lock: Call

    def __init__(self, driver: Driver) -> None:
        self.program = driver.program
        self._driver = driver

    @classmethod
    async def start(
        cls, client: Installed, machine: Machine, variables: Mapping[str, str]
    ) -> "Library":
        return cls(Driver(client, await machine.start(*client.driver, variables=variables)))

    async def lock(self, name: str, ttl_ms: int = DEFAULT_TTL_MS, **options: object) -> int:
        client = await self._driver.send("connect")
        claim = self._driver.send(
            "lock", client=client.id, name=name, ttl_ms=ttl_ms, wait_ms=0, **options
        )
        self._lock = await claim
        return claim.fence

    async def is_held(self) -> bool:
        return await self._lock.is_held()

    async def is_attached(self) -> bool:
        return bool((await self._lock.then("is_attached")).ok["attached"])

    async def renew(self) -> None:
        await self._lock.then("renew")

    def in_same_process(self) -> "Library":
        """A holder with another client of this driver."""
        return Library(self._driver)

    async def release(self) -> None:
        await self._lock.then("release")

    async def finish(self) -> None:
        await self.release()
        await self.program.succeeds()


class CommandLine:
    """Its command prints the fence, and then repeats its input."""

    def __init__(self, program: Program) -> None:
        self.program = program

    @classmethod
    async def start(cls, machine: Machine, variables: Mapping[str, str]) -> "CommandLine":
        script = """read -r words; exec "$0" lock --quiet $words -- sh -c 'echo $LOCK_FENCE; cat'"""
        return cls(
            await machine.start("sh", "-c", script, os.environ["TENURE"], variables=variables)
        )

    async def lock(self, name: str, ttl_ms: int = DEFAULT_TTL_MS) -> int:
        self.program.input.write(f"{name} --ttl {ttl_ms}ms\n".encode())
        return int(await self.program.line())

    async def is_held(self) -> bool:
        self.program.input.write(b"working\n")
        return await self.program.line() == "working"

    async def release(self) -> None:
        await self.program.succeeds()

    async def finish(self) -> None:
        await self.release()
