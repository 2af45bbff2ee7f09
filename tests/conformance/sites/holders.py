"""Programs that hold a lock with the default ttl: a driver, or `tenure lock`."""

import os
from collections.abc import Mapping
from typing import Protocol

from program import Installed, Program
from scene import Call, Driver

from .machines import Machine

COMMAND_LINE = "tenure-lock"
NATIVE_CLIENTS = ("rust", COMMAND_LINE)
TTL_MS = 30_000


class Holder(Protocol):
    """It has no settings but its variables and the machine's file."""

    @property
    def program(self) -> Program: ...

    async def lock(self, name: str) -> int:
        """Returns the fence."""

    async def is_held(self) -> bool: ...

    async def finish(self) -> None:
        """Releases the lock, and ends the program."""


class Library:
    _lock: Call

    def __init__(self, client: Installed, program: Program) -> None:
        self.program = program
        self._driver = Driver(client, program)

    @classmethod
    async def start(
        cls, client: Installed, machine: Machine, variables: Mapping[str, str]
    ) -> "Library":
        return cls(client, await machine.start(*client.driver, variables=variables))

    async def lock(self, name: str) -> int:
        client = await self._driver.send("connect")
        claim = self._driver.send("lock", client=client.id, name=name, ttl_ms=TTL_MS, wait_ms=0)
        self._lock = await claim
        return claim.fence

    async def is_held(self) -> bool:
        return await self._lock.is_held()

    async def finish(self) -> None:
        await self._lock.then("release")
        await self.program.succeeds()


class CommandLine:
    """Its command prints the fence, and then repeats its input."""

    def __init__(self, program: Program) -> None:
        self.program = program

    @classmethod
    async def start(cls, machine: Machine, variables: Mapping[str, str]) -> "CommandLine":
        script = """read -r name; exec "$0" lock --quiet "$name" -- sh -c 'echo $LOCK_FENCE; cat'"""
        return cls(
            await machine.start("sh", "-c", script, os.environ["TENURE"], variables=variables)
        )

    async def lock(self, name: str) -> int:
        self.program.input.write(f"{name}\n".encode())
        return int(await self.program.line())

    async def is_held(self) -> bool:
        self.program.input.write(b"working\n")
        return await self.program.line() == "working"

    async def finish(self) -> None:
        await self.program.succeeds()
