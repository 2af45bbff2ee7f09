"""A temporary server for the tests of a program."""

import contextlib
import os
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from importlib import metadata
from pathlib import Path

from ._cluster.redirection import TestServer, is_isolated, isolate
from ._errors import Unavailable
from ._settings.isolation import SAVED, real_variable
from ._threads import Client

__all__ = ["isolate", "server"]

_STARTS_MAX = 3
_START_SECONDS = 60.0
_ACCESS = ("API_KEY", "CA", "CERT", "CERT_KEY", "ID_TOKEN", "PROXY", "ROOT")


@contextlib.contextmanager
def server(program: str | os.PathLike[str] | None = None) -> Iterator[str]:
    """Runs `tenure serve --dev` on a free port, with data of its own. Yields its URL.

    The program is `program`, the variable `TENURE`, that of the wheel `tenure-bin`, or `tenure` in
    the PATH. After `isolate()`, all clients use this server meanwhile. Otherwise each new client
    uses it, and no other settings, while earlier clients use their cluster, and warn.
    """
    wanted = os.fspath(program or os.environ.get("TENURE") or _program_of_wheel() or "tenure")
    if not (found := shutil.which(wanted)):
        raise FileNotFoundError(
            f"no program {wanted!r}: install Tenure, or set TENURE to its path. "
            "Each release has it as a wheel, tenure_bin-*.whl"
        )
    for _ in range(_STARTS_MAX):  # another program may take the port first
        with tempfile.TemporaryDirectory(prefix="tenure-") as folder:
            port, log = _free_port(), Path(folder, "log")
            test = TestServer(f"http://127.0.0.1:{port}")
            with (
                _redirecting_variables(test.url) if is_isolated() else _without_settings(),
                _running(os.path.abspath(found), port, log) as process,
            ):
                os.environ["TENURE_URLS"] = test.url
                if _becomes_ready(process, test, log):
                    with test:
                        test.stand_in(Client()._own_servers)  # creates the zone that `tenure` uses
                        yield test.url
                    return
            output = log.read_text(errors="replace")
    raise RuntimeError(f"{found} did not start:\n{output}")


def _program_of_wheel() -> str | None:
    wheels = metadata.distributions(name="tenure-bin")
    files = (file for wheel in wheels for file in wheel.files or () if file.name == "tenure")
    return next((shutil.which(str(file.locate())) for file in files), None)


@contextlib.contextmanager
def _redirecting_variables(url: str) -> Iterator[None]:
    """Leads `tenure`, and children in other languages, to the server."""
    new = {f"TENURE_{name}": "" for name in _ACCESS} | {"TENURE_URLS": url, "TENURE_ENDPOINTS": url}
    new |= {name + SAVED: real_variable(name) or "" for name in new}
    old = {name: os.environ[name] for name in new if name in os.environ}
    os.environ.update(new)
    try:
        yield
    finally:
        for name in new:
            os.environ.pop(name, None)
        os.environ.update(old)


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
        if is_isolated():  # since the start of this server
            isolate()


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
    env = {name: value for name, value in os.environ.items() if not name.startswith("TENURE_")}
    with (
        log.open("wb") as output,
        subprocess.Popen(
            command, env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        ) as process,
    ):
        try:
            yield process
        finally:
            process.kill()


def _becomes_ready(process: subprocess.Popen[bytes], test: TestServer, log: Path) -> bool:
    deadline = time.monotonic() + _START_SECONDS
    while process.poll() is None and time.monotonic() < deadline:
        # The server prints its address once it listens. Until then the port may be another's.
        if test.url.removeprefix("http://") + " " in log.read_text(errors="replace"):
            with contextlib.suppress(Unavailable):
                test.send("GET", "/readyz", patience=1)
                return True
        time.sleep(0.01)
    return False
