"""The client machines of company.py, and the record of their work.

They share this process's network namespace, and each has a home folder of its own.
"""

import os
import re
import shlex
import subprocess
from pathlib import Path

from containers import PATIENCE_S, folder, run, until

# It goes on until the test removes its file. One that is stopped records no end.
WORK = """#!/bin/sh -e
record() { echo "$1 $fence ${HOME##*/}" >>"$JOURNALS/$lock"; }
lock=${LOCK_NAME:-deploy/prod} fence=${1:-$LOCK_FENCE}
record begin
touch ~/working
while [ -e ~/working ]; do sleep 0.2; done
record end
"""


class Machine:
    """Runs one script at a time."""

    def __init__(self, home: Path, variables: dict[str, str]) -> None:
        self.home = home
        self._variables = variables | {"HOME": str(home), "TMPDIR": str(home)}
        self.log = folder() / "log"
        self.log.touch()
        home.mkdir()
        for name in ("deploy.sh", "test.sh"):
            (home / name).write_text(WORK)
            (home / name).chmod(0o755)

    def start(self, script: str) -> "Machine":
        with self.log.open("w") as log:
            self._process = subprocess.Popen(
                ["sh", "-ec", script],
                cwd=self.home,
                env=self._variables,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        return self

    def output(self) -> str:
        """What the script has printed. It must not have failed."""
        code, text = self._process.poll(), self.log.read_text()
        assert not code, f"{self.home.name}: exit code {code}\n{text}"
        return text

    def wait(self) -> str:
        self._process.wait(PATIENCE_S)
        return self.output()

    def has_file(self, name: str) -> bool:
        self.output()
        return (self.home / name).exists()

    def await_work(self) -> None:
        until(f"{self.home.name} works", lambda: self.has_file("working"))

    def finish_work(self) -> None:
        (self.home / "working").unlink()
        self.wait()

    def stored_text(self) -> str:
        files = [it for it in self.home.rglob("*") if it.is_file() and not it.is_symlink()]
        return "\n".join(it.read_text(errors="replace") for it in files)


class Office:
    """Its machines trust the company's CA, and cannot reach the ports of the servers."""

    def __init__(self, authority: Path) -> None:
        self._homes, self._journals, programs = folder(), folder(), folder()
        self._machines: list[Machine] = []
        (programs / "tenure").symlink_to(Path(os.environ["TENURE"]).resolve())
        for prefix in ("deploy", "dev", "web"):
            (self._journals / prefix).mkdir()
        self._variables = {
            "CHROMIUM": os.environ["CHROMIUM"],
            "JOURNALS": str(self._journals),
            "NODE_EXTRA_CA_CERTS": str(authority),
            "PATH": f"{programs}:{os.environ['PATH']}",
            "SSL_CERT_FILE": str(authority),
            "TENURE": str(programs / "tenure"),
            "TENURE_CLIENT_FILE": "/dev/null",
        }
        chain = "type filter hook output priority 0; tcp dport 7600-7602 drop;"
        run("nft", f"table ip office {{ chain output {{ {chain} }}; }}")

    def add_machine(self, kind: str, **variables: str) -> Machine:
        home = self._homes / f"{kind}-{len(self._machines)}"
        self._machines.append(Machine(home, self._variables | variables))
        return self._machines[-1]

    def machines(self, kind: str = "") -> list[Machine]:
        return [it for it in self._machines if it.home.name.startswith(kind)]

    def stored_keys(self, kind: str = "") -> set[str]:
        texts = [it.stored_text() for it in self.machines(kind)]
        return set(re.findall(r"tnr_\w+", "\n".join(texts)))

    def holders(self, lock: str) -> list[str]:
        """The machines that worked under a lock. Each must have ended before the next began."""
        lines = (self._journals / lock).read_text().splitlines()
        holders, last_fence = [], 0
        for first, second in zip(lines[::2], lines[1::2], strict=True):
            event, fence, holder = first.split()
            assert (event, second) == ("begin", f"end {fence} {holder}"), (lock, first, second)
            assert int(fence) > last_fence, (lock, first, last_fence)
            holders.append(holder)
            last_fence = int(fence)
        return holders


def actor(name: str, *arguments: str) -> str:
    """The command for a script of tests/ui/sign-in/actors."""
    return shlex.join(["node", f"{os.environ['ACTORS']}/{name}.mjs", *arguments])
