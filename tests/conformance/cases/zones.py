"""One list of settings, which gives the same zone in each library and in `tenure`."""

import os
import uuid
from dataclasses import dataclass, field, replace
from pathlib import Path

from cluster import Cluster
from scene import LONG, Driver, Refused, Scene

from .rules import heavy, plain_only

ERROR = "an error"
PROD = 'zone = "prod"\n'
# Root may read any file, unless it lacks these capabilities.
WITHOUT_PRIVILEGES = ("setpriv", "--bounding-set=-dac_override,-dac_read_search")


@dataclass(frozen=True)
class Row:
    """The program gets its address as a variable. No file lists it, unless its text has ADDRESS."""

    expected: str
    machine: str = ""
    login: str | None = None
    variables: dict[str, str] = field(default_factory=dict)
    # What may not be read, below the folder of the case.
    closed: str | None = None
    # What a warning or the error names.
    names: str | None = None
    is_dev: bool = False


ROWS = (
    Row("default"),
    Row("prod", PROD),
    Row("prod", f'endpoints = ["ADDRESS"]\n{PROD}'),
    Row("prod", f'endpoints = ["locks.invalid:7601"]\n{PROD}'),
    Row("prod", f'endpoints = "one.invalid:7601 two.invalid:7601"\n{PROD}'),
    Row("test", PROD, login='zone = "test"'),
    Row("prod", PROD, login='zone = ""', names="empty"),
    Row("prod", f"{PROD}patience = 30", names="patience"),
    Row("prod", f"{PROD}[tool]\nwidth = 1.5", names="tool"),
    Row("prod", f'{PROD}discovery = "No"'),
    Row("prod", f"{PROD}discovery = 0"),
    Row(ERROR, f"[default]\n{PROD}", names="machine.toml"),
    Row(ERROR, f"default.{PROD}", names="machine.toml"),
    Row(ERROR, "zone = 7", names="machine.toml"),
    Row(ERROR, 'zone = "absent"', names="zone"),
    Row("default", 'zone = "absent"', names="absent", is_dev=True),
    Row("prod", PROD, is_dev=True),
    Row(ERROR, 'endpoints = ["ADDRESS"]\nzone = "absent"', names="zone", is_dev=True),
    Row(ERROR, PROD, closed="etc/machine.toml", names="machine.toml"),
    Row(ERROR, PROD, closed="etc", names="machine.toml"),
    Row(ERROR, login=PROD, closed="config/tenure/client.toml", names="client.toml"),
    Row(ERROR, login=PROD, closed="config/tenure", names="client.toml"),
    Row("prod", PROD, closed="config", names="client.toml"),
    Row("prod", PROD, variables={"TENURE_ZONE": " "}),
    Row("test", PROD, variables={"TENURE_ZONE": "test"}),
    Row("test", login=PROD, closed="config/tenure", variables={"TENURE_ZONE": "test"}),
)


class Reader:
    """Takes locks with the settings of rows, as `tenure` or with a library."""

    def __init__(self, s: Scene, is_library: bool) -> None:
        self._s, self._is_library, self._folder = s, is_library, s.folder()
        self._prefix = WITHOUT_PRIVILEGES if os.geteuid() == 0 else ()
        self._drivers: dict[str, Driver] = {}
        self._errors = ""
        for name in ("etc", "config/tenure"):
            (self._folder / name).mkdir(parents=True)

    async def zone_of(self, row: Row, cluster: Cluster) -> str:
        address = f"127.0.0.1:{cluster.ports[0] + 1}"
        machine, login = self._path("etc/machine.toml"), self._path("config/tenure/client.toml")
        machine.write_text(row.machine.replace("ADDRESS", address))
        login.unlink(missing_ok=True)
        if row.login is not None:
            login.write_text(row.login)
        variables = {"TENURE_ENDPOINTS": address, "TENURE_CLIENT_FILE": str(machine)}
        variables |= {"XDG_CONFIG_HOME": str(self._path("config")), **row.variables}
        driver = await self._driver(variables, machine) if self._is_library else None
        name = uuid.uuid4().hex
        closed = self._path(row.closed or "nothing")
        closed.touch()
        closed.chmod(0)
        try:
            error = await (self._lock(driver, name) if driver else self._acquire(variables, name))
        finally:
            closed.chmod(0o700)
        if error is not None:
            assert row.names is None or row.names in error, error
            return ERROR
        for zone in ("default", "prod", "test"):
            if (await cluster.ask(f"GET /v1/zones/{zone}/locks/{name}"))["holders"]:
                return zone
        raise AssertionError("no zone has the lock")

    def _path(self, name: str) -> Path:
        return self._folder / name

    async def _driver(self, variables: dict[str, str], machine: Path) -> Driver:
        """Rows with the same variables share a process. A new one begins with a valid file."""
        key = repr(variables)
        if key not in self._drivers:
            text = machine.read_text()
            machine.write_text("")
            client = self._s.driver.client
            client = replace(client, driver=[*self._prefix, *client.driver])
            self._drivers[key] = await self._s.own_driver_of(client, variables)
            machine.write_text(text)
        return self._drivers[key]

    async def _lock(self, driver: Driver, name: str) -> str | None:
        try:
            client = await driver.send("connect")
            await driver.send("lock", client=client.id, name=name, ttl_ms=LONG, wait_ms=0)
        except Refused as error:
            assert error.code in ("settings", "unknown-zone"), error
            return error.detail
        return None

    async def _acquire(self, variables: dict[str, str], name: str) -> str | None:
        words = [*self._prefix, os.environ["TENURE"], "acquire", name, "--ttl", "1h"]
        program = await self._s.program(*words, **variables)
        if await program.status() != 0:
            return program.errors
        self._errors += program.errors
        return None

    async def warnings(self) -> str:
        """Ends the drivers, so that it has all that they wrote."""
        for driver in self._drivers.values():
            await driver.program.succeeds()
        return self._errors + "".join(it.program.errors for it in self._drivers.values())


@heavy
@plain_only
async def the_same_settings_give_the_same_zone(s: Scene) -> None:
    dev = await s.own_cluster()
    production = await dev.add_twin()
    for cluster in (dev, production):
        for zone in ("prod", "test"):
            await cluster.ask(f"PUT /v1/zones/{zone}")
    for is_library in (True, False) if s.driver.name == "rust" else (True,):
        reader = Reader(s, is_library)
        for row in ROWS:
            try:
                found = await reader.zone_of(row, dev if row.is_dev else production)
                assert found == row.expected, f"it gives {found}"
            except Exception as error:
                error.add_note(f"with {row}, {'in the library' if is_library else 'in tenure'}")
                raise
        warnings = await reader.warnings()
        for row in ROWS:
            is_silent = row.expected != ERROR and row.names and row.names not in warnings
            assert not is_silent, f"no warning for {row}: {warnings}"
