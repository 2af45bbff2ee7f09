"""The event loop in a background thread, on which the client for threads runs."""

import asyncio
import atexit
import os
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, Generic, TypeVar

from ._http import Pool

Result = TypeVar("Result")


_loops: "dict[int, Loop]" = {}


class _Lookups(ThreadPoolExecutor):
    """Resolves host names. Python's own pool refuses work once the main thread has ended."""

    def submit(self, work: Callable[..., Result], /, *args: Any, **named: Any) -> Future[Result]:
        future: Future[Result] = Future()

        def run() -> None:
            try:
                future.set_result(work(*args, **named))
            except Exception as error:
                future.set_exception(error)

        future.set_running_or_notify_cancel()
        threading.Thread(target=run, name="tenure-lookup", daemon=True).start()
        return future


class Loop:
    """The loop of one process, with the connections that all its clients for threads share."""

    def __init__(self) -> None:
        self.pool = Pool()
        self._pid = os.getpid()
        self._loop = asyncio.new_event_loop()
        self._loop.set_default_executor(_Lookups())
        threading.Thread(target=self._loop.run_forever, name="tenure", daemon=True).start()
        atexit.register(self._close)

    @staticmethod
    def current() -> "Loop":
        """The loop of this process. A forked child gets its own, since it inherits no thread."""
        return _loops.get(os.getpid()) or _loops.setdefault(os.getpid(), Loop())

    def soon(self, callback: Callable[[], object]) -> None:
        """Calls `callback` in the loop's thread."""
        if self._pid != os.getpid():
            raise RuntimeError("a lock does not survive a fork: only the parent holds it")
        self._loop.call_soon_threadsafe(callback)

    def run(self, work: Coroutine[Any, Any, Result]) -> Result:
        """Runs `work` and waits for it."""
        return Call(self, work).result()

    def _close(self) -> None:
        if self._pid == os.getpid():
            self.run(self.pool.close())


class Call(Generic[Result]):
    """A coroutine that runs on the loop, for a thread that waits for it."""

    def __init__(self, loop: Loop, work: Coroutine[Any, Any, Result]) -> None:
        self._loop = loop
        self._ended: Future[asyncio.Task[Result]] = Future()
        loop.soon(lambda: self._start(work))

    def _start(self, work: Coroutine[Any, Any, Result]) -> None:
        self._task = asyncio.create_task(work)
        self._task.add_done_callback(self._ended.set_result)

    def cancel(self) -> None:
        """Cancels the coroutine after its first step, in which a release becomes a chore."""
        self._loop.soon(lambda: asyncio.get_running_loop().call_soon(self._task.cancel))

    def result(self, undo: Callable[[Result], object] | None = None) -> Result:
        """Waits. After an interrupt, `undo` gets a result that came nevertheless."""
        try:
            task = self._ended.result()
        except BaseException:
            self.cancel()
            task = self._ended.result()
            if not task.cancelled() and not task.exception() and undo:
                self._loop.soon(lambda: undo(task.result()))
            raise
        return task.result()
