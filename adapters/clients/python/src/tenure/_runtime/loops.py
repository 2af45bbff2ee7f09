"""Runs the core in an event loop."""

import asyncio
import contextlib
import contextvars
import math
from collections.abc import AsyncGenerator, Callable
from typing import Any

from .._cluster.servers import Servers
from .._cluster.withdrawals import Withdrawals
from .._lease import Lease
from .._steps import (
    CLOSE_WAIT,
    Cancelled,
    Join,
    Receive,
    Result,
    Send,
    Sleep,
    Step,
    Steps,
    log,
    log_once,
    log_unfinished,
)
from .._time import now
from .._transport.sessions import Exchange, Sessions
from .timer import Timer

_STILL_RENEWED = (
    "a lock outlives the `async with` of its client, and is still renewed: release or detach it "
    "in the block, or end its renewals with `await client.close()`"
)
_NOT_RENEWED = "the client is closed, so its locks end with their ttl: release or detach them first"


class _Signal:
    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self.future: asyncio.Future[None] = loop.create_future()
        # It is called one round of the event loop before the callbacks of the future.
        self.on_outcome: Callable[[], None] | None = None

    def set(self) -> None:
        with contextlib.suppress(RuntimeError):  # this thread has no loop
            # If passing on a turn took several rounds, a busy client's queue would never empty.
            if (task := asyncio.current_task()) and task.get_loop() is self._loop:
                self._set_in_loop()
                return
        with contextlib.suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(self._set_in_loop)

    def _set_in_loop(self) -> None:
        if not self.future.done():
            self.future.set_result(None)
            if self.on_outcome:
                self.on_outcome()


class Loop:
    """The connections, the timer and the background work of one client in one event loop."""

    has_threads = False

    def __init__(self, loop: asyncio.AbstractEventLoop, loops: "Loops") -> None:
        self.loop, self.loops = loop, loops
        # It is done when the client closes, and then replaced.
        self.closing: asyncio.Future[None] = loop.create_future()
        # How many `async with` blocks of the client are open.
        self.blocks = 0
        self._opener: AsyncGenerator[Sessions, None] | None = None
        self._sessions: Sessions | None = None
        self._timer = Timer()
        self._next_tick: asyncio.Handle | None = None
        # Each job, and whether it is a cleanup.
        self._jobs: dict[asyncio.Task[None], bool] = {}
        # The end of each operation that `closing` interrupts, and its own copy of that future:
        # each wait for a shared one would search the callbacks of all others.
        self._waits: dict[asyncio.Future[None], asyncio.Future[None]] = {}
        self._withdrawals: dict[Servers, Withdrawals] = {}

    async def run(self, steps: Steps[Result], *, until_closed: bool = False) -> Result:
        """Performs the steps of an operation. With `until_closed`, `close` cancels it."""
        ended = closing = None
        if until_closed:
            ended, closing = self.loop.create_future(), self.loop.create_future()
            self._waits[ended] = closing
        try:
            step = next(steps)
            while True:
                try:
                    result = await self._perform(step, closing)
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
            if ended and not self.loop.is_closed():
                del self._waits[ended]
                ended.set_result(None)

    async def _perform(self, step: Step, closing: asyncio.Future[None] | None) -> object:
        if isinstance(step, Join):
            await self._first_of([step.signal.future], step.seconds)
            return None
        if not isinstance(step, Send):
            exchange = step.exchange if isinstance(step, Receive) else None
            task = exchange.task if exchange else None
            signal = step.signal if isinstance(step, Sleep) else None
            futures = filter(None, (task, signal and signal.future, closing))
            await self._first_of([*futures], step.seconds, exchange or signal)
        if closing and closing.done():
            raise Cancelled
        if isinstance(step, Send):
            if not self._sessions:
                self._opener = self._open_sessions()
                self._sessions = await anext(self._opener)
            return self._sessions.send(step)
        outcome = task.result() if task and task.done() else None
        if isinstance(outcome, Exception):
            raise outcome
        return outcome

    async def _first_of(
        self,
        futures: list[asyncio.Future[Any]],
        seconds: float,
        source: Exchange | _Signal | None = None,
    ) -> None:
        """Like `asyncio.wait`, which costs more, and learns later of the outcome of `source`."""
        woken = self.loop.create_future()

        def wake(_: object = None) -> None:
            if not woken.done():
                woken.set_result(None)

        timer = self.loop.call_later(max(seconds, 0), wake)
        for future in futures:
            future.add_done_callback(wake)
        if source:
            source.on_outcome = wake
        try:
            await woken
        finally:
            timer.cancel()
            for future in futures:
                future.remove_done_callback(wake)

    async def _open_sessions(self) -> AsyncGenerator[Sessions, None]:
        """A generator, because `asyncio.run` closes those that are left when its loop ends."""
        sessions = Sessions()
        try:
            yield sessions
        finally:
            try:
                await self._finish_jobs()
            finally:
                self._sessions = None
                await sessions.close()

    def spawn(
        self, steps: Steps[None], *, is_cleanup: bool = False, is_optional: bool = False
    ) -> _Signal:
        """Runs an operation in a task, unless the loop has ended."""
        ended = _Signal(self.loop)
        if not self.loop.is_closed():
            task = self.loop.create_task(self.run(steps), name="tenure")
            self._jobs[task] = is_cleanup
            task.add_done_callback(self._on_job_ended)
            task.add_done_callback(lambda _: ended.set())
        return ended

    def _on_job_ended(self, task: asyncio.Task[None]) -> None:
        del self._jobs[task]
        if not task.cancelled() and task.exception():
            log.error("an operation in the background failed", exc_info=task.exception())

    def new_signal(self) -> _Signal:
        """A signal that is not set."""
        return _Signal(self.loop)

    def withdrawals(self, servers: Servers) -> Withdrawals:
        """The queue of this client."""
        return self._withdrawals.setdefault(servers, Withdrawals())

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

    async def close(self, keeps_locks: bool) -> None:
        """Ends the waits and renewals, gives the cleanups a moment, and closes the connections.

        With `keeps_locks`, renewals and connections stay if a lock's work may still run.
        """
        self.closing.set_result(None)
        self.closing = self.loop.create_future()
        for closing in self._waits.values():
            closing.cancel()
        if self._waits:
            await asyncio.wait(self._waits, timeout=CLOSE_WAIT)
        if names := self._timer.renewed():
            log_once(_STILL_RENEWED if keeps_locks else _NOT_RENEWED, ", ".join(names))
            if keeps_locks:
                await self._wait_for_cleanups()
                return
        self._timer.let_expire()
        await self._finish_jobs()
        opener, self._opener = self._opener, None
        if opener:
            await opener.aclose()

    async def _wait_for_cleanups(self) -> int:
        """Returns how many are left."""
        for servers, withdrawals in self._withdrawals.items():
            withdrawals.resume(servers, self)  # `asyncio.run` cancels all tasks at its end
        deadline = now() + CLOSE_WAIT
        while (cleanups := [task for task in self._jobs if self._jobs[task]]) and now() < deadline:
            await asyncio.wait(cleanups, timeout=deadline - now())
        return len(cleanups) + sum(map(len, self._withdrawals.values()))

    async def _finish_jobs(self) -> None:
        log_unfinished(await self._wait_for_cleanups())
        while jobs := [task for task in self._jobs if task.cancel()]:
            await asyncio.wait(jobs)
        self._withdrawals.clear()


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
