"""The client for asyncio."""

import asyncio
import contextlib
import functools
import inspect
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine
from concurrent.futures import Future
from typing import Any, Concatenate, Literal, ParamSpec, Self, TypeVar, overload

from . import _bookings, _requests
from ._claims import BaseClaim, Block
from ._client import BaseClient
from ._cluster.messages import WAIT_MAX
from ._cluster.servers import Servers
from ._errors import LockLost, NotAcquired
from ._frames import place
from ._grants import ClaimSpec
from ._held import Held, HeldItem
from ._lease import Lease
from ._names import Name
from ._owned import BaseOwnedLock, owned_fence
from ._requests import Leader, LockState, Watch
from ._runtime.loops import Loop, Loops
from ._steps import Cancelled, Result, Spawner, Steps
from ._time import Duration, end_of

Arguments = ParamSpec("Arguments")


class AsyncLock(Held):
    """A lock that this program holds."""

    async def wait_lost(self) -> bool:
        """Waits until the lock is lost (true) or released (false)."""
        over = asyncio.Event()
        self._lease.listen(over.set)
        try:
            while self.held:  # no timer calls the listener if the lock has outlived its loop
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(over.wait(), min(self._lease.left(), WAIT_MAX))
        finally:
            self._lease.unlisten(over.set)
        return self._lease.loss() is not None

    async def renew(self, ttl: Duration | None = None, *, timeout: Duration | None = None) -> None:
        """Restarts the lease, or raises `LockLost`. A `ttl` also applies to later renewals."""
        await self._run(self._renew(ttl, timeout))

    async def to_thread(
        self, func: Callable[Arguments, Result], /, *args: Arguments.args, **named: Arguments.kwargs
    ) -> Result:
        """Like `asyncio.to_thread`, but a release waits for the thread, even if it is cancelled.

        A loss cannot stop the thread, so `func` should call `check()` between its steps.
        """
        ended = Future[None]()

        def work() -> Result:
            if not ended.set_running_or_notify_cancel():
                raise asyncio.CancelledError
            try:
                self.check()
                return func(*args, **named)
            finally:
                ended.set_result(None)

        self._threads.add(ended)
        ended.add_done_callback(self._threads.discard)
        try:
            return await asyncio.to_thread(work)
        finally:
            ended.cancel()  # unless the thread has begun

    async def release(self, *, timeout: Duration | None = None) -> None:
        """Releases the lock. An item goes back to its queue, and counts no attempt."""
        await self._finish(self._end("release", timeout))

    @functools.cached_property
    def _threads(self) -> set[Future[None]]:
        return set()

    async def _finish(self, ending: Steps[None]) -> None:
        """Ends the lock after its threads. A cancellation meanwhile takes effect afterwards."""
        cancellation = None
        while threads := self._threads.copy():
            ended = asyncio.wrap_future(threads.pop())
            while not ended.done():
                try:
                    await asyncio.wait([ended])
                except asyncio.CancelledError as error:
                    cancellation = error
        try:
            await self._run(ending)
        finally:
            if cancellation:
                raise cancellation

    async def _run(self, steps: Steps[None]) -> None:
        runtime = self._lease.runtime
        assert isinstance(runtime, Loop), "an AsyncClient has made this lock"
        running = runtime.loops.current()
        if runtime.loop.is_closed():  # the lock has outlived the loop that took it
            self._lease.runtime = running
        await running.run(steps)


class AsyncItem(AsyncLock, HeldItem):
    """An item that this program works on, with the lock of its channel."""

    async def done(self, *, timeout: Duration | None = None) -> None:
        """Removes the item. Raises `LockLost` if a worker will get it again."""
        await self._finish(self._end("done", timeout))

    async def fail(
        self, reason: str | Exception | None = None, *, timeout: Duration | None = None
    ) -> None:
        """Reports a failed attempt. The item keeps the first 255 bytes of `reason`."""
        await self._finish(self._end("fail", timeout, reason))


class AsyncLeadership(AsyncLock):
    """The lead of an election."""

    async def proclaim(self, value: str, *, timeout: Duration | None = None) -> None:
        """Publishes another value."""
        await self._run(self._lease.write(value, end_of(timeout)))

    async def resign(self, *, timeout: Duration | None = None) -> None:
        """Gives up the lead."""
        await self.release(timeout=timeout)


class AsyncOwnedLock(BaseOwnedLock):
    """A grant that was found by its owner. The client neither renews nor releases it by itself."""

    def __init__(self, servers: Servers, name: Name, owner: str, fence: int, loops: Loops) -> None:
        super().__init__(servers, name, owner, fence)
        self._loops = loops

    async def verify(self, *, timeout: Duration | None = None) -> bool:
        """Asks whether the grant still holds the lock."""
        runtime = self._loops.current()
        return await runtime.run(self._verify(runtime, timeout))

    async def renew(self, ttl: Duration | None = None, *, timeout: Duration | None = None) -> float:
        """Restarts the lease, by default with its own ttl. Raises `LockLost` if it has ended.

        Returns how many seconds the lock lasts at least: less than the ttl if it is revoked.
        """
        runtime = self._loops.current()
        return await runtime.run(self._renew(runtime, ttl, timeout))

    async def shorten(self, ttl: Duration, *, timeout: Duration | None = None) -> float:
        """Like `renew`, but the lease may end earlier than before."""
        runtime = self._loops.current()
        return await runtime.run(self._shorten(runtime, ttl, timeout))

    async def release(self, *, timeout: Duration | None = None) -> None:
        """Frees the lock. It also succeeds if the grant has ended."""
        runtime = self._loops.current()
        await runtime.run(self._release(runtime, timeout))


Granted = TypeVar("Granted", bound=AsyncLock)


class _Body:
    """The body of an `async with`, which a loss cancels."""

    def __init__(self, lease: Lease) -> None:
        task = asyncio.current_task()
        assert task, "a coroutine runs in a task"
        self._lease, self._task, self._cancels = lease, task, task.cancelling()
        self._is_open, self._is_cancelled = True, False
        lease.listen(self._cancel)

    def _cancel(self) -> None:
        if asyncio.current_task(self._task.get_loop()) is self._task:
            # A running task could leave the block before the cancellation reaches it.
            self._task.get_loop().call_soon(self._cancel)
        elif self._is_open and not self._lease.is_ended:
            self._is_cancelled = self._task.cancel()

    def close(self) -> bool:
        """Returns whether the loss was the only cause of a cancellation."""
        self._is_open = False
        self._lease.unlisten(self._cancel)
        return self._is_cancelled and self._task.uncancel() <= self._cancels


class AsyncClaim(BaseClaim[Granted]):
    """A claim for `async with`, for `acquire` and `release`, or to decorate a coroutine function.

    A loss cancels the body of the block, which then raises `LockLost`.
    """

    def __init__(self, spec: ClaimSpec, kind: type[Granted], loops: Loops) -> None:
        super().__init__(spec, kind)
        self._loops = loops

    @overload
    async def acquire(self, blocking: Literal[True] = True, timeout: None = None) -> Granted: ...

    @overload
    async def acquire(
        self, blocking: bool = True, timeout: Duration | None = None
    ) -> Granted | Literal[False]: ...

    async def acquire(
        self, blocking: bool = True, timeout: Duration | None = None
    ) -> Granted | Literal[False]:
        """Waits for the grant, which the caller must release. A loss cancels nothing.

        With `blocking=False` or a `timeout`, it returns `False` instead of raising `NotAcquired`.
        It raises `Unavailable` if no server has answered a second after the `timeout`.
        """
        runtime = self._loops.current()
        return await _until_closed(runtime, self._acquire(runtime, blocking, timeout))

    async def release(self) -> None:
        """Releases the last grant that this task got from `acquire`."""
        if lock := self._to_release(asyncio.current_task()):
            await lock.release()

    async def locked(self) -> bool:
        """Asks whether any client holds the lock."""
        return await self.holder() is not None

    async def holder(self) -> str | None:
        """Asks for the name of the lock's holder, or of the first of several."""
        runtime = self._loops.current()
        return await runtime.run(self._holder(runtime))

    async def __aenter__(self) -> Granted:
        runtime, where = self._loops.current(), place()
        lock = await _until_closed(runtime, self._enter(runtime, where))
        self._blocks[Block(lock, where, runtime.caller(), _Body(lock._lease).close)] = None
        return lock

    async def __aexit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        block = self._take_block(place(), asyncio.current_task())
        # A cancellation from elsewhere stays a cancellation.
        if block.close and block.close() and isinstance(error, asyncio.CancelledError):
            try:
                await block.lock._finish(block.lock._leave(None, self._spec.timeout))
            except LockLost as loss:
                raise loss from error
        await block.lock._finish(block.lock._leave(error, self._spec.timeout))

    def __call__(
        self, function: Callable[Arguments, Awaitable[Result]]
    ) -> Callable[Arguments, Coroutine[Any, Any, Result]]:
        """Makes each call of `function` a block of this claim."""
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError("a generator runs after its call has returned: use `with` inside it")

        @functools.wraps(function)
        async def locked(*args: Arguments.args, **named: Arguments.kwargs) -> Result:
            async with self:
                return await function(*args, **named)

        return locked


async def _until_closed(runtime: Loop, claim: Steps[Result]) -> Result:
    try:
        return await runtime.run(claim, until_closed=True)
    except Cancelled:
        raise NotAcquired("cancelled", "the client was closed") from None


def _awaitable(
    operation: Callable[Concatenate[Servers, Spawner, Arguments], Steps[Result]],
) -> Callable[Concatenate["AsyncClient", Arguments], Coroutine[Any, Any, Result]]:
    async def method(
        self: "AsyncClient", /, *args: Arguments.args, **named: Arguments.kwargs
    ) -> Result:
        runtime = self._loops.current()
        return await runtime.run(operation(self._servers, runtime, *args, **named))

    return _requests.describe(method, operation)


class AsyncClient(
    BaseClient[AsyncClaim[AsyncLock], AsyncClaim[AsyncItem], AsyncClaim[AsyncLeadership]]
):
    """A client for any number of tasks. Close it, or use it in `async with`."""

    push = _awaitable(_requests.push)
    set_limit = _awaitable(_requests.set_limit)
    remove_limit = _awaitable(_requests.remove_limit)
    leader = _awaitable(_requests.leader)
    inspect = _awaitable(_requests.inspect)
    verify = _awaitable(_requests.verify)
    request = _awaitable(_requests.request)
    book_when_free = _awaitable(_bookings.book_when_free)
    cancel_booking = _awaitable(_bookings.cancel_booking)

    async def find_owned(
        self, name: Name, owner: str, *, timeout: Duration | None = None
    ) -> AsyncOwnedLock | None:
        """The grant by which an `owner` of this client's user holds a lock."""
        runtime = self._loops.current()
        fence = await runtime.run(owned_fence(self._servers, runtime, name, owner, timeout))
        if fence is None:
            return None
        return AsyncOwnedLock(self._servers, name, owner, fence, self._loops)

    def observe(self, name: Name) -> AsyncGenerator[Leader | None, None]:
        """Yields the present leader, and then each change. It may skip a short one."""
        return self._follow(Watch(self._servers, name, _requests.leader_of))

    def watch(self, name: Name) -> AsyncGenerator[LockState, None]:
        """Yields the present state of a lock, and then each change. It may skip a short one."""
        return self._follow(Watch(self._servers, name, _requests.state_of))

    async def _follow(self, watch: Watch[Result]) -> AsyncGenerator[Result, None]:
        closing = self._loops.current().closing
        while not closing.done():
            runtime = self._loops.current()
            closing = runtime.closing
            try:
                view = await runtime.run(watch.next(runtime), until_closed=True)
            except Cancelled:
                return
            yield view

    async def close(self) -> None:
        """Ends the waits, watches and renewals of this event loop, and closes its connections.

        It finishes releases and withdrawals that are under way, for at most 5 s.
        """
        await self._loops.current().close(keeps_locks=False)

    async def __aenter__(self) -> Self:
        self._loops.current().blocks += 1
        return self

    async def __aexit__(self, *exception: object) -> None:
        runtime = self._loops.current()
        runtime.blocks = max(runtime.blocks - 1, 0)
        if not runtime.blocks:
            await runtime.close(keeps_locks=True)

    @functools.cached_property
    def _loops(self) -> Loops:
        return Loops()

    def _for_lock(self, spec: ClaimSpec) -> AsyncClaim[AsyncLock]:
        return AsyncClaim(spec, AsyncLock, self._loops)

    def _for_item(self, spec: ClaimSpec) -> AsyncClaim[AsyncItem]:
        return AsyncClaim(spec, AsyncItem, self._loops)

    def _for_lead(self, spec: ClaimSpec) -> AsyncClaim[AsyncLeadership]:
        return AsyncClaim(spec, AsyncLeadership, self._loops)
