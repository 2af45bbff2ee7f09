"""The program `tenure`, as a user with certain variables runs it."""

import os
import shlex
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from forward_proxy import shows_password
from program import Program
from proxies import Proxy
from scene import Scene, safe

# Exit codes.
HELD, LOST, NO_SERVICE, NOT_PERMITTED, CONFIG = 73, 74, 75, 77, 78


@dataclass(frozen=True)
class Shell:
    """Its methods take the words after `tenure`. `wrapper` precedes that."""

    s: Scene
    variables: dict[str, str]
    wrapper: Sequence[str] = ()
    # Shells that are made from this one share it.
    commands_used: set[str] = field(default_factory=set)

    @classmethod
    def at(cls, s: Scene, endpoints: str) -> "Shell":
        """The user may only lock."""
        return cls(s, {"TENURE_ENDPOINTS": endpoints, "TENURE_API_KEY": s.cluster.api_key or ""})

    @classmethod
    def direct(cls, s: Scene) -> "Shell":
        return cls.at(s, ",".join(f"127.0.0.1:{port + 1}" for port in s.cluster.ports))

    @classmethod
    def behind(cls, s: Scene, ingress: Proxy) -> "Shell":
        return cls.at(s, ingress.url).having(SSL_CERT_FILE=ingress.certificate.file)

    def having(self, **variables: object) -> "Shell":
        """`None` removes a variable."""
        both = (self.variables | variables).items()
        return replace(self, variables={name: str(it) for name, it in both if it is not None})

    def as_admin(self) -> "Shell":
        return self.having(TENURE_API_KEY=self.s.cluster.admin_key)

    async def start(self, line: str) -> Program:
        self.commands_used.add(line.split()[0])
        command = [*self.wrapper, os.environ["TENURE"], *shlex.split(line)]
        return await self.s.program(*command, **self.variables)

    async def run(self, line: str, status: int = 0, input: str = "") -> str:
        """Expects this exit code. Returns the output, and for a failure the errors too."""
        program = await self.start(line)
        program.input.write(input.encode())
        program.input.close()
        said = (await program.output.read()).decode()
        found = await program.status()
        safe(not shows_password(said + program.errors), f"`{line}` shows the proxy's password")
        assert found == status, f"`{line}` has ended with {found}: {said}{program.errors}"
        return said + program.errors if status else said.strip()

    async def says(self, line: str, wanted: str, status: int = 0) -> None:
        said = await self.run(line, status)
        assert wanted in said, f"`{line}` does not say {wanted!r}: {said}"

    async def locks(self) -> None:
        await self.says(f"lock {self.s.name} -- echo working", "working")

    async def hold(self, options: str = "") -> Program:
        """Its command prints the fence, and runs until the end of its input."""
        return await self.start(f"lock {self.s.name} {options} -- sh -c 'echo $LOCK_FENCE; cat'")

    async def log_in(self, address: str) -> "Shell":
        """Returns a shell that has the login in place of its address and key."""
        home = self.s.folder()
        shell = self.having(TENURE_ENDPOINTS=None, TENURE_API_KEY=None, XDG_CONFIG_HOME=home)
        await shell.run(f"login {address}", input=self.variables["TENURE_API_KEY"])
        return shell
