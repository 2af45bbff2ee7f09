"""Tells the silence of a healthy server, at which a claim waits, from that of a frozen one."""

from collections.abc import Callable

from .._steps import Exchange, Failed, Receive, Response, Send, Spawner, Steps, exchange_once, log
from .._time import now
from .hosts import Check, Server
from .servers import Servers

CHECK_AFTER = 2.0
_CHECK_POLL = 0.25


class Silence:
    """Checks the server after each `after` seconds of silence, with the request of `readyz`."""

    def __init__(
        self,
        servers: Servers,
        spawner: Spawner,
        server: Server,
        after: float,
        readyz: Callable[[], Send],
    ) -> None:
        self._servers, self._spawner, self._server = servers, spawner, server
        self._after, self._readyz = after, readyz
        self._check_at = now() + after
        self._check: Check | None = None
        self.was_healthy = False

    def receive(self, exchange: Exchange, stop: float) -> Steps[Response | None]:
        """Waits for the answer until `stop`. Raises `Failed` if the server fails a check."""
        while True:
            wake = now() + min(_CHECK_POLL, self._after / 8) if self._check else self._check_at
            response: Response | None = yield Receive(exchange, min(wake, stop) - now())
            if response or now() >= stop:
                return response
            self._look()

    def _look(self) -> None:
        server, check = self._server, self._check
        if check and not check.has_passed:
            if check.has_passed is False or now() > check.deadline:
                raise Failed("it is not ready, or does not answer")
        elif check or now() < server.answered + self._after:
            self._check, self.was_healthy = None, True
            self._check_at = server.answered + self._after
        else:
            send, began = self._readyz(), now()
            if server.check.has_passed is not None or server.check.deadline < began:
                server.check = mine = Check(began + send.timeout + _CHECK_POLL)
                self._spawner.spawn(_check(self._servers, server, mine, send))
            self._check = server.check


def _check(servers: Servers, server: Server, check: Check, send: Send) -> Steps[None]:
    try:
        response = yield from exchange_once(send)
    except Failed as failure:
        log.info("GET /readyz at %s failed: %s", server, failure)
        check.has_passed = False
        return
    if response.status < 500:
        server.answered = now()
        servers.index = response.index or servers.index  # or a new connection would be `late`
    check.has_passed = response.status < 500
