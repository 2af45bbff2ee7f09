"""Lets two ports race, since a firewall may drop the packets of either."""

import contextlib
import math
import selectors
import socket

from .._steps import Failed
from .._time import now
from .sockets import close_on_fork

_HEAD_START = 0.25


def is_only_lower_port_open(ip: str, port: int, seconds: float) -> bool:
    """The lower port starts if `port` fails or is late. Raises `Failed` after `seconds`."""
    began = now()
    with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
        selector = stack.enter_context(selectors.DefaultSelector())

        def connect(port: int) -> socket.socket:
            family = socket.AF_INET6 if ":" in ip else socket.AF_INET
            sock = stack.enter_context(close_on_fork(socket.socket(family)))
            sock.setblocking(False)
            sock.connect_ex((ip, port))
            selector.register(sock, selectors.EVENT_WRITE)
            return sock

        def opens(sock: socket.socket, within: float) -> bool:
            """Waits only until any socket has connected or failed."""
            ready = selector.select(min(within, began + seconds - now()))
            if not ready and now() >= began + seconds:
                raise Failed("no answer", "timeout", is_unapplied=True)
            return any(key.fileobj is sock for key, _ in ready) and _is_connected(sock)

        named = connect(port)
        if opens(named, _HEAD_START):
            return False
        lower = connect(port - 1)
        if opens(named, math.inf):
            return False
        selector.unregister(named)
        # An open port takes about as long as a refusal.
        return opens(lower, now() - began + _HEAD_START)
    return False


def _is_connected(sock: socket.socket) -> bool:
    """A connection that has failed at once leaves no `SO_ERROR`."""
    try:
        return not sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) and bool(sock.getpeername())
    except OSError:
        return False
