"""Bounds the sockets of a process, and keeps a forked child from holding them open.

A server drops a waiting claim when its connection closes. With a copy of the socket in a child,
a parent that has been killed would still get the lock.
"""

import os
import socket
import weakref
from typing import Any, TypeVar

TURNS = 32
_Socket = TypeVar("_Socket", bound=socket.socket)
_sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()


def spare_files() -> int:
    """How many attempts of the process may be open without a turn. Windows has no limit."""
    return (os.sysconf("SC_OPEN_MAX") if hasattr(os, "sysconf") else 8192) // 4


def close_on_fork(sock: _Socket) -> _Socket:
    """Makes each later child close its copy of this socket."""
    _sockets.add(sock)
    return sock


def new_socket(address: tuple[Any, ...]) -> socket.socket:
    """A socket for a result of `getaddrinfo`, which no child keeps."""
    return close_on_fork(socket.socket(*address[:3]))


def _close_inherited() -> None:
    """`shutdown` would end the parent's connection too.

    Each descriptor keeps its number, because TLS and event loops still refer to it.
    """
    if descriptors := [number for sock in _sockets if (number := sock.fileno()) >= 0]:
        nothing = os.open(os.devnull, os.O_RDWR)
        for number in descriptors:
            os.dup2(nothing, number, inheritable=False)
        os.close(nothing)
    _sockets.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_close_inherited)
