"""The programs under test: where they are installed, and their processes."""

import asyncio
import contextlib
import os
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

# The programs under test see neither the caller's variables and login, nor the machine's file.
ENVIRONMENT = {
    name: value
    for name, value in os.environ.items()
    if not name.startswith("TENURE_") and not name.upper().endswith("_PROXY")
}
ENVIRONMENT |= {"XDG_CONFIG_HOME": "/nonexistent", "TENURE_CLIENT_FILE": os.devnull}


@dataclass(frozen=True)
class Installed:
    """A client, as `run` has installed it."""

    name: str
    driver: Sequence[str | Path]
    # The folder with its README's programs, or none if another driver of the package has them.
    programs: Path | None


def installed(room: Path) -> dict[str, Installed]:
    """All clients. Neighbours in this list play a case with opposite choices of TLS."""
    python: list[str | Path] = [sys.executable, Path(__file__).parent / "drivers/python.py"]
    rust = Path(os.environ.get("TENURE_RUST_DRIVER", ""))
    clients = [
        Installed("go", [room / "go/driver"], room / "go"),
        Installed("node", ["node", room / "node/driver.mjs"], room / "node"),
        Installed("python-threads", [*python, "threads"], room / "python"),
        Installed("python-asyncio", [*python, "asyncio"], None),
        Installed("rust", [rust], rust.parent),
        Installed("java", [room / "java/run", "Driver"], room / "java"),
    ]
    return {client.name: client for client in clients}


class Program:
    """A process, and what it has written to standard error."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        assert process.stdin and process.stdout and process.stderr
        self.process, self.input, self.output = process, process.stdin, process.stdout
        self._errors = bytearray()
        self._reading = asyncio.create_task(self._read(process.stderr))

    @classmethod
    async def start(cls, command: Sequence[str | Path], variables: Mapping[str, str]) -> "Program":
        pipe = asyncio.subprocess.PIPE
        process = await asyncio.create_subprocess_exec(
            *command, stdin=pipe, stdout=pipe, stderr=pipe, env={**ENVIRONMENT, **variables}
        )
        return cls(process)

    async def _read(self, errors: asyncio.StreamReader) -> None:
        while part := await errors.read(65536):
            self._errors += part

    @property
    def errors(self) -> str:
        return self._errors.decode(errors="replace")

    async def line(self) -> str:
        """The next line of the output."""
        line = await self.output.readline()
        assert line, f"it has ended with {await self.status()}: {self.errors[-2000:]}"
        return line.decode().rstrip("\n")

    async def says(self, wanted: str) -> None:
        while await self.line() != wanted:
            pass

    async def status(self) -> int:
        """Closes the input, and waits for the exit."""
        self.input.close()
        await asyncio.shield(self._reading)
        return await self.process.wait()

    async def succeeds(self) -> None:
        status = await self.status()
        assert status == 0, f"it has ended with {status}: {self.errors[-2000:]}"

    async def stop(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            self.process.kill()
        await self.process.wait()


async def output_of(*command: str | Path) -> str:
    """Runs a program, which must succeed."""
    program = await Program.start(command, {})
    said = await program.output.read()
    await program.succeeds()
    return said.decode().strip()
