"""Decides where a client sends a new request while test servers run."""

import warnings
from collections.abc import Callable

from .._steps import log
from .servers import Servers


class TestServer:
    """A running test server. With `stand_in`, it replaces the servers of existing clients."""

    def __init__(self, url: str, stand_in: Callable[[Servers], Servers] | None) -> None:
        self._url, self._stand_in = url, stand_in
        self._choices: dict[Servers, Servers] = {}

    def __enter__(self) -> None:
        _running.insert(0, self)

    def __exit__(self, *exception: object) -> None:
        _running.remove(self)

    def serves(self, own: Servers) -> bool:
        """Whether the client with these servers uses this one."""
        return bool(self._stand_in) or own.urls == (self._url,)

    def choose(self, own: Servers) -> Servers:
        """The servers that a client uses instead of its own. Warns once if it bypasses this one."""
        if own not in self._choices:
            self._choices.setdefault(own, self._stand_in(own) if self._stand_in else own)
            if not self.serves(own):
                _warn_of_bypass(own)
        return self._choices[own]


# The newest is first.
_running: list[TestServer] = []


def redirected(own: Servers) -> Servers:
    """The servers for a client's next claim or request. A grant stays with those that made it."""
    if own.settings.has_urls_argument or not (tests := _running.copy()):
        return own
    return next((test for test in tests if test.serves(own)), tests[0]).choose(own)


def _warn_of_bypass(own: Servers) -> None:
    message = (
        f"a client that was made outside tenure.testing.server() uses {', '.join(own.urls)}, not "
        "the test server: use the pytest fixture tenure_server, or server(redirect=True). If this "
        "is intended, pass `urls` to the client"
    )
    try:
        warnings.warn(message, RuntimeWarning, stacklevel=1)  # pytest hides a passed test's log
    except RuntimeWarning:  # `-W error` must not fail a test that uses both on purpose
        log.warning("%s", message)
