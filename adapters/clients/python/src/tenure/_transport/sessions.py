"""The transport of an event loop: aiohttp, at addresses that the core has resolved."""

import asyncio
from collections import Counter
from typing import Any

import aiohttp
from yarl import URL

from .._settings.addresses import bracketed, split
from .._steps import IDLE_MAX, Failed, Response, Send, broken, is_untrusted, not_http, untrusted
from .._time import now
from .sockets import new_socket
from .tls import tls_context


class Exchange:
    """A request in a task of its own."""

    def __init__(self, task: asyncio.Task[Response | Exception]) -> None:
        self.task = task

    def close(self) -> None:
        """Closes the connection, unless the answer has been received."""
        if not self.task.get_loop().is_closed():
            self.task.cancel()


class Sessions:
    """aiohttp cannot close only its idle connections. So a failure replaces the whole session."""

    def __init__(self) -> None:
        self._connecting = _session(force_close=True)
        self._reusing, self._opened = _session(keepalive_timeout=IDLE_MAX), now()
        # The open requests of each session that is not closed yet.
        self._requests = Counter({self._connecting: 0, self._reusing: 0})

    def send(self, send: Send) -> Exchange:
        """Starts a request."""
        return Exchange(asyncio.create_task(self._exchange(send)))

    async def close(self) -> None:
        """Closes all connections."""
        await asyncio.gather(*(session.close() for session in self._requests))

    async def _exchange(self, send: Send) -> Response | Exception:
        if self._connecting.closed:
            return Failed("the client was closed", is_unapplied=True)
        if self._opened < send.failed_at:
            self._reusing, self._opened = _session(keepalive_timeout=IDLE_MAX), now()
            self._requests[self._reusing] = 0
            await self._close_replaced()
        session = self._connecting if send.needs_new_connection else self._reusing
        self._requests[session] += 1
        try:
            return await _request(session, send)
        finally:
            self._requests[session] -= 1
            await self._close_replaced()

    async def _close_replaced(self) -> None:
        in_use = (self._reusing, self._connecting)
        idle = [each for each, count in self._requests.items() if not count and each not in in_use]
        for session in idle:
            del self._requests[session]
        if idle:  # a cancelled request must not leave one open
            await asyncio.shield(asyncio.gather(*(session.close() for session in idle)))


def _session(**options: Any) -> aiohttp.ClientSession:
    if hasattr(aiohttp, "SocketFactoryType"):  # aiohttp 3.12 and later
        options["socket_factory"] = new_socket
    # No limit, since waiting claims would use up the connections that renewals need.
    connector = aiohttp.TCPConnector(limit=0, **options)
    timeout, jar = aiohttp.ClientTimeout(total=None), aiohttp.DummyCookieJar()
    return aiohttp.ClientSession(connector=connector, timeout=timeout, cookie_jar=jar)


async def _request(session: aiohttp.ClientSession, send: Send) -> Response | Exception:
    """Returns a failure, since no one may be left to take an exception."""
    url, trust = split(send.url), send.trust
    place = f"{'https' if url.is_tls else 'http'}://{bracketed(send.ip)}:{url.port}{url.path}"
    try:
        async with session.request(
            send.method,
            URL(place + send.target, encoded=True),
            data=send.body,
            headers={"Host": url.host_header, **send.headers},
            skip_auto_headers=None if send.body else ["Content-Type"],
            allow_redirects=False,
            ssl=tls_context(trust) if trust else True,
            server_hostname=trust.server_name(url.host) if trust else None,
        ) as response:
            content = await response.read()
            return Response.of(response.status, response.headers.get, content)
    except aiohttp.ClientConnectorCertificateError as error:
        return untrusted(error.certificate_error, trust)
    except aiohttp.ClientConnectorSSLError as error:
        if is_untrusted(error.os_error, trust):
            return untrusted(error.os_error, trust)
        return broken(error, is_unapplied=True)
    except aiohttp.ClientResponseError:
        return not_http()
    except (aiohttp.ClientError, OSError) as error:
        return broken(error, is_unapplied=isinstance(error, aiohttp.ClientConnectorError))
    except Exception as error:
        return Failed("the client was closed") if session.closed else error
