"""The transport of an event loop: aiohttp, at addresses that the core has resolved."""

import asyncio
import math
from collections import deque
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

import aiohttp
from yarl import URL

from .._settings.addresses import bracketed, split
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
from .sockets import new_socket
from .tls import tls_context

# The request of the running task.
_sending: ContextVar[Send] = ContextVar("tenure_sending")
_Outcome = Response | Exception


class Exchange:
    """A request in a task of its own."""

    def __init__(self, request: Callable[[], Awaitable[_Outcome]]) -> None:
        # It is called one round of the event loop before the callbacks of the task.
        self.on_outcome: Callable[[], None] | None = None
        self.task = asyncio.create_task(self._run(request))

    async def _run(self, request: Callable[[], Awaitable[_Outcome]]) -> _Outcome:
        outcome = await request()
        if self.on_outcome:
            self.on_outcome()
        return outcome

    def close(self) -> None:
        """Closes the connection, unless the answer has been received."""
        if not self.task.done() and not self.task.get_loop().is_closed():
            self.task.cancel()


@dataclass(slots=True, eq=False)
class _Idle:
    """A session without a request, and the URL and IP address of its connection."""

    session: aiohttp.ClientSession
    place: tuple[str, str]
    answered: float


class Sessions:
    """aiohttp cannot close chosen connections of a session. So each has a session of its own."""

    def __init__(self) -> None:
        self._open: set[aiohttp.ClientSession] = set()
        # The one with the latest answer is last.
        self._idle: deque[_Idle] = deque()
        self._is_closed = False

    def send(self, send: Send) -> Exchange:
        """Starts a request."""
        if (idle := self._take_idle(send)) and send.on_connected:
            send.on_connected()  # in the next round of the loop, others would already queue
            send.on_connected = None
        return Exchange(lambda: self._exchange(send, idle))

    async def close(self) -> None:
        """Closes all connections."""
        self._is_closed = True
        await asyncio.gather(*(session.close() for session in self._open))

    async def _exchange(self, send: Send, idle: aiohttp.ClientSession | None) -> _Outcome:
        while self._idle and not send.may_reuse(self._idle[0].answered):
            stale = self._idle.popleft().session
            await stale.close()
            self._open.remove(stale)
        if self._is_closed:
            return Failed("the client was closed", is_unapplied=True)
        session = idle or _session()
        self._open.add(session)
        outcome = None
        try:
            outcome = await _request(session, send)
            return outcome
        finally:
            if isinstance(outcome, Response) and not send.needs_new_connection:
                self._idle.append(_Idle(session, (send.url, send.ip), now()))
            else:  # the next request closes it
                self._idle.appendleft(_Idle(session, (send.url, send.ip), -math.inf))

    def _take_idle(self, send: Send) -> aiohttp.ClientSession | None:
        for idle in () if send.needs_new_connection else reversed(self._idle):
            if idle.place == (send.url, send.ip) and send.may_reuse(idle.answered):
                self._idle.remove(idle)
                return idle.session
        return None


class _Connector(aiohttp.TCPConnector):
    async def connect(self, *args: Any, **named: Any) -> aiohttp.connector.Connection:
        connection = await super().connect(*args, **named)
        if on_connected := _sending.get().on_connected:
            on_connected()
        return connection


def _session() -> aiohttp.ClientSession:
    options: dict[str, Any] = {"keepalive_timeout": IDLE_MAX}
    if hasattr(aiohttp, "SocketFactoryType"):  # aiohttp 3.12 and later
        options["socket_factory"] = new_socket
    connector = _Connector(**options)
    timeout, jar = aiohttp.ClientTimeout(total=None), aiohttp.DummyCookieJar()
    return aiohttp.ClientSession(connector=connector, timeout=timeout, cookie_jar=jar)


async def _request(session: aiohttp.ClientSession, send: Send) -> _Outcome:
    """Returns a failure, since no one may be left to take an exception."""
    _sending.set(send)
    url, trust, proxy = split(send.url), send.trust, send.proxy
    server = url.host_and_port if proxy else f"{bracketed(send.ip)}:{url.port}"
    place = f"{'https' if url.is_tls else 'http'}://{server}{url.path}"
    try:
        async with session.request(
            send.method,
            URL(place + send.target, encoded=True),
            data=send.body,
            headers={"Host": url.host_header, **send.headers},
            skip_auto_headers=None if send.expects_no_body() or send.body else ["Content-Type"],
            allow_redirects=False,
            ssl=tls_context(trust) if trust else True,
            server_hostname=trust.server_name(url.host) if trust else None,
            proxy=f"http://{bracketed(send.ip)}:{proxy.port}" if proxy else None,
            proxy_headers=proxy.headers() if proxy else None,
        ) as response:
            content = await response.read()
            return Response.of(response.status, response.headers.get, content)
    except aiohttp.ClientConnectorCertificateError as error:
        return untrusted(error.certificate_error, trust)
    except aiohttp.ClientConnectorSSLError as error:
        if is_untrusted(error.os_error, trust):
            return untrusted(error.os_error, trust)
        return broken(error, is_unapplied=True)
    except aiohttp.ClientHttpProxyError as error:
        return refused_by_proxy(error.status)
    except aiohttp.ClientResponseError:
        return not_http()
    except (aiohttp.ClientError, OSError) as error:
        return broken(error, is_unapplied=isinstance(error, aiohttp.ClientConnectorError))
    except Exception as error:
        return Failed("the client was closed") if session.closed else error
