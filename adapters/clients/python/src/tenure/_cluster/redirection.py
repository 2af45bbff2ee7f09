"""Decides where a client sends a new request in tests."""

import os
import warnings
from typing import NoReturn, cast

from .._errors import TenureError
from .._names import segment
from .._requests import request
from .._runtime.threads import current
from .._settings.isolation import BLOCKED, TEST_SERVERS, client_file, inherited_servers
from .._settings.sources import Settings
from .._settings.text import variable
from .._steps import log
from .servers import Servers


class TestServer:
    """A test server of this process or of an ancestor."""

    def __init__(self, url: str) -> None:
        self.url = url
        self._stand_ins: dict[Servers, Servers] = {}
        self._zones = {"default"}
        self._warned: set[Servers] = set()

    def __enter__(self) -> None:
        _running.append(self)
        _export()

    def __exit__(self, *exception: object) -> None:
        _running.remove(self)
        _export()

    def send(self, method: str, path: str, patience: float = 30) -> None:
        """Sends a request, whatever the variables say."""
        servers = Servers(self._settings("default"), patience, None)
        current().run(request(servers, current(), method, path))

    def stand_in(self, own: Servers) -> Servers:
        """What a client uses instead of its own servers. It keeps its zone, but no credentials."""
        if own not in self._stand_ins:
            if (zone := own.settings.zone or "default") not in self._zones:
                self.send("PUT", f"/v1/zones/{segment(zone)}")
                self._zones.add(zone)
            servers = Servers(self._settings(zone), own.patience, own.traceparent)
            servers.holder = own.holder
            self._stand_ins.setdefault(own, servers)
        return self._stand_ins[own]

    def warn_of_bypass(self, own: Servers) -> None:
        """Warns once for each client."""
        if own in self._warned:
            return
        self._warned.add(own)
        message = (
            f"a client that was made outside tenure.testing.server() uses {', '.join(own.urls)}, "
            "not the test server: call tenure.testing.isolate() first. If this is intended, pass "
            "ignore_isolation=True to the client"
        )
        try:
            warnings.warn(message, RuntimeWarning, stacklevel=1)  # pytest hides a passed test's log
        except RuntimeWarning:  # `-W error` must not fail a test that uses both on purpose
            log.warning("%s", message)

    def _settings(self, zone: str) -> Settings:
        return Settings(self.url, None, None, zone, None, None, lambda _: None)


class _Refused:
    """Stands for servers that are out of bounds. Only its use fails: mocks inspect clients."""

    def __init__(self, own: Servers) -> None:
        self.urls = own.urls

    def __getattr__(self, name: str) -> NoReturn:
        if name.startswith("_"):
            raise AttributeError(name)
        raise TenureError(
            "forbidden",
            "tests are isolated, and no test server is running: use the fixture tenure_server or "
            f"tenure.testing.server(). To use {self.urls[0]}, pass ignore_isolation=True",
        )


_is_isolated = bool(variable(TEST_SERVERS))
_running = [TestServer(url) for url in inherited_servers()]


def isolate() -> None:
    """Keeps this process and its later children away from real clusters, until they end.

    Every client without `ignore_isolation` then uses the newest test server, in its usual zone and
    without credentials. While none runs, it fails with `forbidden`. Open grants, waits and watches
    stay with their server.
    """
    global _is_isolated
    _is_isolated = True
    _export()


def is_isolated() -> bool:
    """Whether this process or an ancestor has called `isolate`."""
    return _is_isolated


def _export() -> None:
    if _is_isolated:
        os.environ[TEST_SERVERS] = " ".join(test.url for test in _running) or "none"
        os.environ["TENURE_CLIENT_FILE"] = ("" if _running else BLOCKED) + client_file()


def redirected(own: Servers) -> Servers:
    """The servers for a client's next claim or request. A grant stays with those that made it."""
    if not (_is_isolated or _running) or own.settings.ignores_isolation:
        return own
    tests = _running.copy()
    named = [test for test in tests if own.urls == (test.url,)]
    if _is_isolated:
        tests = named if named and own.settings.has_urls_argument else tests
        return tests[-1].stand_in(own) if tests else cast(Servers, _Refused(own))
    if tests and not named and not own.settings.has_urls_argument:
        tests[-1].warn_of_bypass(own)
    return own
