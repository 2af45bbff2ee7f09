"""Runs the core in an event loop, with aiohttp as its transport."""

import asyncio
import contextvars
import errno
import math
from collections.abc import AsyncGenerator
from dataclasses import dataclass
from typing import Any

import aiohttp
from yarl import URL

from ._lease import Lease
from ._settings import tls_context
from ._sockets import new_socket
from ._steps import (
    CLOSE_WAIT,
    IDLE_MAX,
    Failed,
    Receive,
    Response,
    Result,
    Send,
    Sleep,
    Step,
    Steps,
    log,
    not_http,
    untrusted,
)
from ._time import now
from ._timer import Timer

# One session reuses its connections. The other opens a new one for each request.
_Sessions = tuple[aiohttp.ClientSession, aiohttp.ClientSession]


@dataclass(slots=True)
class _Exchange:
    task: asyncio.Task[Response | Exception]

    def close(self) -> None:
        if not self.task.get_loop().is_closed():
            self.task.cancel()


async def _open_sessions() -> AsyncGenerator[_Sessions, None]:
    """A generator, because `asyncio.run` closes those that are left when its loop ends."""

    def session(**options: Any) -> aiohttp.ClientSession:
        if hasattr(aiohttp, "SocketFactoryType"):  # aiohttp 3.12 and later
            options["socket_factory"] = new_socket
        # No limit, since waiting claims would use up the connections that renewals need.
        connector = aiohttp.TCPConnector(limit=0, **options)
        timeout, jar = aiohttp.ClientTimeout(total=None), aiohttp.DummyCookieJar()
        return aiohttp.ClientSession(connector=connector, timeout=timeout, cookie_jar=jar)

    async with (
        session(keepalive_timeout=IDLE_MAX) as reusing,
        session(force_close=True) as connecting,
    ):
        yield reusing, connecting


class Loop:
    """The connections, the timer and the background work of one client in one event loop."""

    has_threads = False

    def __init__(self, loop: asyncio.AbstractEventLoop, loops: "Loops") -> None:
        self.loop, self.loops = loop, loops
        self._opener: AsyncGenerator[_Sessions, None] | None = None
        self._sessions: _Sessions | None = None
        self._timer = Timer()
        self._next_tick: asyncio.Handle | None = None
        # Each job, and whether it is a cleanup.
        self._jobs: dict[asyncio.Task[None], bool] = {}

    async def run(self, steps: Steps[Result]) -> Result:
        """Performs the steps of an operation."""
        try:
            step = next(steps)
            while True:
                try:
                    result = await self._perform(step)
                except GeneratorExit:
                    raise
                except BaseException as error:
                    step = steps.throw(error)
                else:
                    step = steps.send(result)
        except StopIteration as stop:
            value: Result = stop.value
            return value
        finally:
            steps.close()

    async def _perform(self, step: Step) -> object:
        if isinstance(step, Send):
            if not self._sessions or self._sessions[0].closed:
                self._opener = _open_sessions()
                self._sessions = await anext(self._opener)
            session = self._sessions[step.needs_new_connection]
            return _Exchange(asyncio.create_task(_exchange(session, step)))
        if isinstance(step, Receive):
            task = step.exchange.task
            await asyncio.wait([task], timeout=max(step.seconds, 0))
            outcome = task.result() if task.done() else None
            if isinstance(outcome, Exception):
                raise outcome
            return outcome
        if isinstance(step, Sleep):
            await asyncio.sleep(step.seconds)
        elif step.job:
            await asyncio.wait([step.job], timeout=step.seconds)
        return None

    def spawn(
        self, steps: Steps[None], *, is_cleanup: bool = False, is_optional: bool = False
    ) -> asyncio.Task[None] | None:
        """Runs an operation in a task, unless the loop has ended."""
        if self.loop.is_closed():
            return None
        task = self.loop.create_task(self.run(steps), name="tenure")
        self._jobs[task] = is_cleanup
        task.add_done_callback(self._on_job_ended)
        return task

    def _on_job_ended(self, task: asyncio.Task[None]) -> None:
        del self._jobs[task]
        if not task.cancelled() and task.exception():
            log.error("an operation in the background failed", exc_info=task.exception())

    def caller(self) -> object:
        """The running task."""
        return asyncio.current_task()

    def watch(self, lease: Lease) -> None:
        """Adds a lease to the timer."""
        if self._timer.add(lease) and not self.loop.is_closed():
            self._timer.next_tick = -math.inf
            self._tick_in(0)

    def unwatch(self, lease: Lease) -> None:
        """Removes a lease from the timer."""
        self._timer.remove(lease)

    def _tick_in(self, seconds: float) -> None:
        if self._next_tick:
            self._next_tick.cancel()
        # Renewals do not belong to the trace of the task that took the first lock.
        self._next_tick = self.loop.call_later(seconds, self._tick, context=contextvars.Context())

    def _tick(self) -> None:
        self._timer.tick(self)
        if self._timer.next_tick < math.inf:
            self._tick_in(self._timer.next_tick - now())

    async def close(self) -> None:
        """Gives the cleanups a moment, and closes the connections."""
        if cleanups := [task for task, is_cleanup in self._jobs.items() if is_cleanup]:
            await asyncio.wait(cleanups, timeout=CLOSE_WAIT)
        while jobs := [task for task in self._jobs if task.cancel()]:
            await asyncio.wait(jobs)
        opener, self._opener, self._sessions = self._opener, None, None
        if opener:
            await opener.aclose()


class Loops:
    """The runtimes of one client, which may be used in one `asyncio.run` after another."""

    def __init__(self) -> None:
        self._all: dict[asyncio.AbstractEventLoop, Loop] = {}

    def current(self) -> Loop:
        """The runtime for the running event loop."""
        running = asyncio.get_running_loop()
        if running not in self._all:
            for loop in list(self._all):
                if loop.is_closed():
                    self._all.pop(loop, None)
            self._all[running] = Loop(running, self)
        return self._all[running]


async def _exchange(session: aiohttp.ClientSession, send: Send) -> Response | Exception:
    """Returns a failure, since no one may be left to take an exception."""
    try:
        async with session.request(
            send.method,
            URL(send.url + send.target, encoded=True),
            data=send.body,
            headers=send.headers,
            skip_auto_headers=None if send.body else ["Content-Type"],
            allow_redirects=False,
            ssl=tls_context(send.authorities) if send.authorities else True,
        ) as response:
            content = await response.read()
            return Response.of(response.status, response.headers.get, content)
    except aiohttp.ClientConnectorCertificateError as error:
        return untrusted(error.certificate_error)
    except aiohttp.ClientResponseError:
        return not_http()
    except (aiohttp.ClientError, OSError) as error:
        is_refused = getattr(error, "errno", None) == errno.ECONNREFUSED
        return Failed(str(error) or type(error).__name__, "refused" if is_refused else "other")
    except Exception as error:
        return Failed("the client was closed") if session.closed else error
