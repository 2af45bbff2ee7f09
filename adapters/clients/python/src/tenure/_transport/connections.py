"""The blocking transport: `http.client` on sockets that all clients of a process share.

`http.client` writes and parses the messages. urllib3 reaches only 59 % of its speed, and httpx
25 %. Neither can go on waiting for an answer after a timeout, as a waiting claim must. gevent
patches the sockets, so this module looks them up at each use.
"""

import contextlib
import http.client
import io
import re
import socket
import ssl
import sys
from collections import deque
from dataclasses import dataclass
from typing import Any

from .._settings.addresses import Url, split
from .._settings.proxies import Proxy
from .._steps import (
    IDLE_MAX,
    Failed,
    Response,
    Send,
    broken,
    is_untrusted,
    not_http,
    refused_by_proxy,
    untrusted,
)
from .._time import now
from .sockets import TURNS, close_on_fork, new_socket, spare_files
from .tls import INTERNAL_NAME, Trust, shown_chain, tls_context, unverified_context

# Each change of a socket's timeout is a system call, so it may be off by so much.
_TIMEOUT_SLACK = 0.01
_NETWORK_ERRORS = (ConnectionError, ssl.SSLError)
_SOCKET_MODULES = ("socket", "ssl", "gevent", "eventlet")
_TIMED_OUT = re.compile(r"(.*The \w+ operation )?timed out")
_HEADERS = re.compile(
    rb"\r\n(lock-index|content-length|transfer-encoding|connection|tenure-[\w-]+): *([^\r]*)"
)


class _Writer(http.client.HTTPConnection):
    """Collects a request, so that its head and body leave in one packet."""

    written = b""

    def send(self, data: Any) -> None:
        self.written += data


class _Reader(io.RawIOBase):
    """An answer whose first bytes have been received."""

    def __init__(self, first: bytes, connection: "_Connection") -> None:
        self._first, self._connection = first, connection
        self._deadline = now() + connection.answer_timeout

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        if not self._first:
            self._first = self._connection.receive(self._deadline - now())
        data, self._first = self._first[: len(buffer)], self._first[len(buffer) :]
        buffer[: len(data)] = data
        return len(data)


def _plain(data: bytes) -> Response | None:
    """Reads the usual answer: a success that has arrived whole, and leaves its connection open.

    `http.client` reads headers with the parser for e-mail, which would take a third of a cycle.
    """
    head, _, content = data.partition(b"\r\n\r\n")
    if not content or not head.startswith(b"HTTP/1.1 200 "):
        return None
    found = _HEADERS.findall(head.lower())
    headers = dict(found)
    index, length = headers.pop(b"lock-index", None), headers.pop(b"content-length", None)
    expiry = headers.pop(b"tenure-key-expires-in", b"").decode("latin-1") or None
    if index is None or length != b"%d" % len(content) or len(found) != (3 if expiry else 2):
        return None
    return Response(200, index.decode("latin-1"), content, key_expires_in=expiry)


def patched_gevent() -> Any:
    """The module `gevent`, if it has patched the sockets."""
    return sys.modules["gevent"] if socket.socket.__module__.startswith("gevent") else None


def _hub() -> object:
    """A socket of gevent works only in the system's thread that made it. Each has its own hub."""
    return (gevent := patched_gevent()) and gevent.get_hub()


@dataclass(frozen=True)
class Tunnel:
    """The way through a proxy. `HTTPConnection.set_tunnel` tells a status only in a message."""

    proxy: Proxy
    target: Url

    def open(self, sock: socket.socket) -> None:
        """Asks the proxy at the other end to connect the socket to the target."""
        writer, target = _Writer(self.proxy.host, self.proxy.port), self.target.host_and_port
        writer.request("CONNECT", target, headers={"Host": target, **self.proxy.headers()})
        sock.sendall(writer.written)
        # Its buffer takes nothing of TLS, in which the client speaks first.
        with http.client.HTTPResponse(sock, method="CONNECT") as answer:
            try:
                answer.begin()
            except http.client.HTTPException:
                raise Failed("the proxy gives no HTTP answer", is_unapplied=True) from None
        if answer.status != 200:
            raise refused_by_proxy(answer.status)


def _connect(
    ip: str,
    port: int,
    seconds: float,
    context: ssl.SSLContext | None,
    name: str | None,
    tunnel: Tunnel | None,
) -> socket.socket:
    """Unlike `socket.create_connection`, it covers a fork while the socket connects."""
    deadline, family = now() + seconds, socket.AF_INET6 if ":" in ip else socket.AF_INET
    port = tunnel.proxy.port if tunnel else port
    with contextlib.ExitStack() as on_failure:
        sock = on_failure.enter_context(new_socket((family, socket.SOCK_STREAM, 0)))
        sock.settimeout(seconds)
        # Only `getaddrinfo` knows the interface of a link-local address.
        sock.connect(socket.getaddrinfo(ip, port)[0][4] if "%" in ip else (ip, port))
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tunnel:
            sock.settimeout(max(deadline - now(), 0.001))
            tunnel.open(sock)
        if context:
            tls = context.wrap_socket(sock, server_hostname=name, do_handshake_on_connect=False)
            sock = on_failure.enter_context(close_on_fork(tls))
            tls.settimeout(max(deadline - now(), 0.001))
            tls.do_handshake()
            tls.settimeout(seconds)
        on_failure.pop_all()
        return sock


def fetch_chain(ip: str, port: int, seconds: float, tunnel: Tunnel | None = None) -> list[bytes]:
    """The cluster's own certificates, as a server shows them. Nothing is sent or verified."""
    try:
        with _connect(ip, port, seconds, unverified_context(), INTERNAL_NAME, tunnel) as connection:
            return shown_chain(connection)
    except ssl.SSLEOFError as error:  # a balancer has no server at the moment
        raise _failure(error, is_unapplied=True) from None
    except ssl.SSLError:  # a proxy does not serve that name
        return []
    except OSError as error:
        raise _failure(error, is_unapplied=True) from None


def open_socket(send: Send) -> socket.socket:
    """A new connection for this request."""
    url, trust = split(send.url), send.trust
    context = tls_context(trust) if trust else None
    name = trust.server_name(url.host) if trust else None
    tunnel = Tunnel(send.proxy, url) if send.proxy else None
    try:
        return _connect(send.ip, url.port, send.timeout, context, name, tunnel)
    except OSError as error:
        if is_untrusted(error, trust):
            raise untrusted(error, trust) from None
        raise _failure(error, is_unapplied=True) from None


def encode(send: Send) -> bytes:
    """The head and the body of a request."""
    url = split(send.url)
    writer = _Writer(url.host, url.port)
    writer.default_port = 443 if url.is_tls else 80
    writer.putrequest(send.method, url.path + send.target)
    for name, value in send.headers.items():
        writer.putheader(name, value)
    if send.body or not send.expects_no_body():
        writer.putheader("Content-Length", str(len(send.body or b"")))
    writer.endheaders(send.body)
    return writer.written


class _Connection:
    """A socket to one server."""

    def __init__(self, send: Send) -> None:
        self.socket: socket.socket | None = None  # for `__del__`, if connecting fails
        self.socket = open_socket(send)
        self._timeout = self.answer_timeout = send.timeout
        self.idle_since, self.hub = 0.0, _hub()

    def _within(self, seconds: float) -> "socket.socket":
        assert self.socket, "only its exchange closes a connection that is in use"
        if abs(seconds - self._timeout) > _TIMEOUT_SLACK:
            self._timeout = max(seconds, 0.001)
            self.socket.settimeout(self._timeout)
        return self.socket

    def send(self, data: bytes, seconds: float) -> None:
        self.answer_timeout = seconds
        self._within(seconds).sendall(data)

    def receive(self, seconds: float) -> bytes:
        return self._within(seconds).recv(16384)

    def close(self) -> None:
        if self.socket:
            self.socket.close()

    __del__ = close


class Exchange:
    """A request that has been sent."""

    def __init__(self, connection: _Connection, method: str, idle: deque[_Connection]) -> None:
        self._connection: _Connection | None = connection
        self._method, self._idle = method, idle
        self._is_interrupted = False

    def receive(self, seconds: float) -> Response | None:
        """Returns `None` if the answer does not begin in time."""
        connection = self._connection
        assert connection, "an exchange has one answer"
        try:
            try:
                first = connection.receive(seconds)
            except OSError as error:
                if _is_timeout(error):
                    return None
                raise
            if not first:
                raise Failed("the connection was closed")
            if not b"HTTP/".startswith(first[:5]):  # `http.client` would wait for a line end
                raise not_http()
            response, is_reusable = _plain(first), True
            if not response:
                reader: Any = _Reader(first, connection)
                with http.client.HTTPResponse(reader, method=self._method) as parsed:
                    parsed.begin()
                    response = Response.of(parsed.status, parsed.getheader, parsed.read())
                is_reusable = not parsed.will_close
        except (OSError, http.client.HTTPException) as error:
            raise _failure(error) from None
        self._connection = None
        if not is_reusable or self._is_interrupted:
            connection.close()
        else:
            connection.idle_since = now()
            self._idle.append(connection)
        return response

    def interrupt(self) -> None:
        """Makes `receive` return, from another thread or a signal handler."""
        self._is_interrupted = True
        connection = self._connection
        if connection and connection.socket:
            with contextlib.suppress(OSError):
                connection.socket.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        """Closes the connection, unless the answer has been received."""
        connection, self._connection = self._connection, None
        if connection:
            connection.close()


@dataclass(slots=True)
class _Server:
    """The idle connections to one server, and when its last request began."""

    idle: deque[_Connection]
    used: float


class Pool:
    """The idle connections of a process. It needs no mutex, since deques are atomic."""

    def __init__(self) -> None:
        self._servers: dict[tuple[str, str, Trust | None, Proxy | None], _Server] = {}

    def send(self, send: Send) -> Exchange:
        """Connects if necessary, and sends the request."""
        request = encode(send)
        idle = deque[_Connection](maxlen=0) if send.bypasses_pool else self._idle(send)
        connection = _reusable(idle, send) or _Connection(send)
        if send.on_connected:
            send.on_connected()
        try:
            connection.send(request, send.timeout)
        except OSError as error:
            raise _failure(error) from None
        return Exchange(connection, send.method, idle)

    def _idle(self, send: Send) -> deque[_Connection]:
        """A new server replaces the unused ones, since the addresses of a name come and go."""
        key, present = (send.url, send.ip, send.trust, send.proxy), now()
        if not (server := self._servers.get(key)):
            for other, old in self._servers.copy().items():
                if present - old.used > IDLE_MAX:
                    self._servers.pop(other, None)
            new = _Server(deque(maxlen=TURNS + spare_files()), present)
            server = self._servers.setdefault(key, new)
        server.used = present
        return server.idle


def _reusable(idle: deque[_Connection], send: Send) -> _Connection | None:
    try:
        while not send.may_reuse(idle[0].idle_since) or send.needs_new_connection:
            idle.popleft()
        connection = idle.pop()
    except IndexError:
        return None
    return connection if connection.hub is _hub() else None


def _is_timeout(error: Exception) -> bool:
    """Whether a socket's timeout has passed. Raises the error if it is the program's own."""
    if not isinstance(error, OSError) or isinstance(error, _NETWORK_ERRORS):
        return False
    # A time limit often raises an `OSError`, too: in a signal handler, or through gevent.
    trace = error.__traceback__
    while trace and trace.tb_next:
        trace = trace.tb_next
    module = trace.tb_frame.f_globals.get("__name__", "") if trace else ""
    is_timeout = isinstance(error, TimeoutError) and bool(_TIMED_OUT.fullmatch(str(error)))
    is_from_socket = module == __name__ or module.partition(".")[0] in _SOCKET_MODULES
    if not is_from_socket or (error.errno is None and not is_timeout):
        raise error
    error.__traceback__ = None  # gevent raises one object again and again, with all its frames
    return is_timeout


def _failure(error: Exception, is_unapplied: bool = False) -> Failed:
    if _is_timeout(error):
        return Failed("no answer", "timeout", is_unapplied=is_unapplied)
    return broken(error, is_unapplied)
