"""A single server of PostgreSQL or of etcd, with whose locks a benchmark compares."""

import base64
import contextlib
import json
import os
import shutil
import sys
import tempfile
from collections.abc import AsyncIterator
from pathlib import Path

from api import Api, Json, until
from cluster import single_free_port
from program import Program

# As `etcdctl lock` has them by default.
ETCD_TTL_SECONDS = 10
ETCD_RENEWAL_SECONDS = ETCD_TTL_SECONDS / 3
_RENEW_ETCD_LEASE = """
import sys, time, urllib.request
url, lease, pause = sys.argv[1:]
while True:
    urllib.request.urlopen(url, lease.encode()).read()
    print("renewed", flush=True)
    time.sleep(float(pause))
"""


@contextlib.asynccontextmanager
async def _running(*command: str | Path) -> AsyncIterator[Program]:
    program = await Program.start(command, {})
    try:
        yield program
    finally:
        await program.stop()


def _postgresql_program(name: str) -> Path:
    """Debian keeps the server's programs out of `PATH`."""
    folders = [os.environ["PATH"], *map(str, Path("/usr/lib/postgresql").glob("*/bin"))]
    initdb = shutil.which("initdb", path=os.pathsep.join(folders))
    assert initdb, "install PostgreSQL"
    return Path(initdb).resolve().with_name(name)


class PostgreSQL:
    """Its sessions compete for one advisory lock."""

    def __init__(self, port: int) -> None:
        self._address = ["--host=127.0.0.1", f"--port={port}", "--username=postgres"]

    @classmethod
    @contextlib.asynccontextmanager
    async def running(cls) -> AsyncIterator["PostgreSQL"]:
        port = single_free_port()
        with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
            as_user = ["env", f"--chdir={folder}"]
            if os.geteuid() == 0:  # PostgreSQL refuses to run as root
                shutil.chown(folder, "nobody")
                as_user += ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"]
            options = ["--username=postgres", "--auth=trust", folder]
            async with _running(*as_user, _postgresql_program("initdb"), *options) as program:
                await program.succeeds()
            options = ["-D", folder, "-k", folder, "-h", "127.0.0.1", "-p", str(port)]
            async with _running(*as_user, _postgresql_program("postgres"), *options) as program:
                server = cls(port)
                try:
                    await until(lambda: server._is_ready(program))
                    yield server
                finally:
                    # After SIGKILL its other processes would go on writing to the folder.
                    with contextlib.suppress(ProcessLookupError):
                        program.process.terminate()
                    await program.status()

    async def _is_ready(self, server: Program) -> bool:
        assert server.process.returncode is None, server.errors
        async with _running(_postgresql_program("pg_isready"), *self._address) as probe:
            return await probe.status() == 0

    def session(self) -> contextlib.AbstractAsyncContextManager[Program]:
        options = ["--no-psqlrc", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1"]
        return _running(_postgresql_program("psql"), *self._address, *options)

    async def lock(self, session: Program) -> None:
        session.input.write(b"select 'held' from pg_advisory_lock(1);\n")
        await session.says("held")

    async def has_waiter(self) -> bool:
        async with self.session() as session:
            session.input.write(b"select count(*) from pg_locks where not granted;\n")
            return await session.line() == "1"


class Etcd:
    """Its HTTP gateway has the same locks as `etcdctl lock`."""

    def __init__(self, address: str) -> None:
        self._address, self._api = address, Api([address])

    @classmethod
    @contextlib.asynccontextmanager
    async def running(cls, folder: Path) -> AsyncIterator["Etcd"]:
        assert shutil.which("etcd"), "install etcd, as .ci/tools does"
        server = cls(f"127.0.0.1:{single_free_port()}")
        client_url, peer_url = f"http://{server._address}", f"http://127.0.0.1:{single_free_port()}"
        options = [f"--data-dir={folder}", f"--initial-cluster=default={peer_url}"]
        options += [f"--listen-client-urls={client_url}", f"--advertise-client-urls={client_url}"]
        options += [f"--listen-peer-urls={peer_url}", f"--initial-advertise-peer-urls={peer_url}"]
        async with _running("etcd", *options) as program:
            await until(lambda: server._is_ready(program))
            yield server

    async def _is_ready(self, server: Program) -> bool:
        assert server.process.returncode is None, server.errors
        return (await self._api.send(self._address, "GET /health", {}))[0] == 200

    async def lock(self, name: str, ttl_seconds: int = 600) -> Json:
        """Waits for the lock. Returns its lease, which nothing renews yet."""
        lease = await self._api.ask("POST /v3/lease/grant", TTL=ttl_seconds)
        encoded = base64.b64encode(name.encode()).decode()
        await self._api.ask("POST /v3/lock/lock", name=encoded, lease=lease["ID"])
        return {"ID": lease["ID"]}

    @contextlib.asynccontextmanager
    async def holder(self, name: str) -> AsyncIterator[Program]:
        """A process that keeps the lock, and has just renewed it."""
        lease = json.dumps(await self.lock(name, ETCD_TTL_SECONDS))
        arguments = [f"http://{self._address}/v3/lease/keepalive", lease, str(ETCD_RENEWAL_SECONDS)]
        async with _running(sys.executable, "-c", _RENEW_ETCD_LEASE, *arguments) as program:
            await program.says("renewed")
            yield program
