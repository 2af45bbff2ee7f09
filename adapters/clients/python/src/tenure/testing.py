"""A temporary server for the tests of a program."""

import contextlib
import copy
import os
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from importlib import metadata
from pathlib import Path

from ._cluster.redirection import TestServer
from ._cluster.servers import Servers
from ._errors import Unavailable
from ._names import segment
from ._threads import Client

__all__ = ["server"]

_STARTS_MAX = 3
_START_SECONDS = 60.0


@contextlib.contextmanager
def server(
    program: str | os.PathLike[str] | None = None, *, redirect: bool = False
) -> Iterator[str]:
    """Runs `tenure serve --dev` on a free port, with data of its own. Yields its URL.

    The program is `program`, the variable `TENURE`, `tenure` in the PATH, or that of the wheel
    `tenure-bin`. Meanwhile each new client uses this server, and no other settings.

    With `redirect`, earlier clients use it too, unless they were given `urls`. Their open grants,
    waits and watches stay with their cluster. The server creates the zones that clients were given
    as `zone`. Without `redirect`, earlier clients use their cluster, and warn.
    """
    found = _find(os.fspath(program or os.environ.get("TENURE") or "tenure"))
    with _without_settings():
        for _ in range(_STARTS_MAX):  # another program may take the port first
            with tempfile.TemporaryDirectory(prefix="tenure-") as folder:
                port, log = _free_port(), Path(folder, "log")
                url = os.environ["TENURE_URLS"] = f"http://127.0.0.1:{port}"
                with _running(os.path.abspath(found), port, log) as process:
                    if _becomes_ready(process, port, log):
                        with TestServer(url, _stand_ins(url) if redirect else None):
                            yield url
                        return
                output = log.read_text(errors="replace")
    raise RuntimeError(f"{found} did not start:\n{output}")


def _stand_ins(url: str) -> Callable[[Servers], Servers]:
    client = Client(url)  # before the test can change a variable

    def stand_in(own: Servers) -> Servers:
        settings = copy.copy(client._servers.settings)
        if zone := own.settings.zone_argument:
            client.request("PUT", f"/v1/zones/{segment(zone)}")
            settings.zone = zone
        servers = Servers(settings, own.patience, own.traceparent)
        servers.holder = own.holder
        return servers

    return stand_in


def _find(program: str) -> str:
    if found := shutil.which(program):
        return found
    if program == "tenure":  # an environment that is not activated is not in the PATH
        for wheel in metadata.distributions(name="tenure-bin"):
            for file in wheel.files or ():
                if file.name == program and (found := shutil.which(str(file.locate()))):
                    return found
    raise FileNotFoundError(
        f"no program {program!r}: install Tenure, or set TENURE to its path. "
        "Each release has it as a wheel, tenure_bin-*.whl"
    )


@contextlib.contextmanager
def _without_settings() -> Iterator[None]:
    def remove() -> dict[str, str]:
        names = [name for name in os.environ if name.startswith("TENURE_")]
        return {name: os.environ.pop(name) for name in names}

    saved = remove()
    os.environ["TENURE_CLIENT_FILE"] = os.devnull
    os.environ["TENURE_ZONE"] = "default"  # of a login, only the zone would apply
    try:
        yield
    finally:
        remove()
        os.environ.update(saved)


def _free_port() -> int:
    """The first of three free ports in a row, which a server needs."""
    while True:
        with contextlib.ExitStack() as sockets:
            first = sockets.enter_context(socket.socket())
            first.bind(("127.0.0.1", 0))
            port: int = first.getsockname()[1]
            with contextlib.suppress(OSError, OverflowError):
                for following in (port + 1, port + 2):
                    sockets.enter_context(socket.socket()).bind(("127.0.0.1", following))
                return port


@contextlib.contextmanager
def _running(program: str, port: int, log: Path) -> Iterator[subprocess.Popen[bytes]]:
    command = [program, "serve", "--dev", "--port", str(port), "--data", str(log.parent / "data")]
    with (
        log.open("wb") as output,
        subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        ) as process,
    ):
        try:
            yield process
        finally:
            process.kill()


def _becomes_ready(process: subprocess.Popen[bytes], port: int, log: Path) -> bool:
    deadline = time.monotonic() + _START_SECONDS
    while process.poll() is None and time.monotonic() < deadline:
        # The server prints its address once it listens. Until then the port may be another's.
        if f"127.0.0.1:{port} " in log.read_text(errors="replace"):
            with contextlib.suppress(Unavailable):
                Client(f"http://127.0.0.1:{port}", patience=1).request("GET", "/readyz")
                return True
        time.sleep(0.01)
    return False
