"""Asks a server, without the API key, whether it is ready and belongs to a group."""

import contextlib

from .._settings.sources import Settings
from .._steps import Exchange, Failed, Receive, Response, Send, Spawner, Steps
from .._time import now
from .hosts import Server, at_either_port
from .trust import key_for, trust_for, with_trust


def check_ready(
    settings: Settings, spawner: Spawner, server: Server, group: str, seconds: float
) -> Steps[float]:
    """Returns the round trip, without the time to connect. Raises `Failed` unless it passes."""
    host, sent = server.host, now()

    def on_connected() -> None:
        nonlocal sent
        sent = now()

    def ask(url: str) -> Steps[Response | None]:
        trust = trust_for(settings, host, url, key_for(settings, host))
        send = Send(url, server.ip, trust, "GET", "/readyz", {}, None, seconds, proxy=host.proxy)
        send.needs_new_connection, send.on_connected = True, on_connected
        send.bypasses_pool = not host.group  # a renewal may need a configured server's connections
        exchange: Exchange = yield send
        with contextlib.closing(exchange):
            response: Response | None = yield Receive(exchange, seconds)
        return response

    def at_port(url: str) -> Steps[Response | None]:
        return with_trust(settings, spawner, server, url, lambda: seconds, lambda: ask(url))

    ready = yield from at_either_port(server, spawner, seconds, at_port)
    if not ready:
        raise Failed("no answer", "timeout")
    if ready.status != 200 or ready.group != group:
        raise Failed("it is not a ready server of the expected group")
    return now() - sent
