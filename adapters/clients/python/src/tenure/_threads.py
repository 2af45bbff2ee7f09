"""The blocking client, for threads and greenlets."""

import functools
import inspect
from collections.abc import Callable, Iterator
from typing import Concatenate, Literal, ParamSpec, TypeVar, overload

from . import _bookings, _requests
from ._claims import BaseClaim, Block
from ._client import BaseClient
from ._cluster.servers import Servers
from ._errors import NotAcquired
from ._frames import place
from ._grants import ClaimSpec
from ._held import Held, HeldItem
from ._names import Name
from ._owned import BaseOwnedLock, owned_fence
from ._requests import Leader, LockState, Watch
from ._runtime.threads import Cancellation, Flag, current
from ._runtime.timer import TICK
from ._steps import Cancelled, Result, Spawner, Steps
from ._time import Duration, end_of, now, timeout_seconds
from ._transport.background import start_thread

Arguments = ParamSpec("Arguments")


class Lock(Held):
    """A lock that this program holds. Python cannot cancel a thread: ask, wait or be called."""

    def wait_lost(self, timeout: Duration | None = None) -> bool:
        """Sleeps until the lock is lost (true), or is released or `timeout` passes (false)."""
        lease, until, over = self._lease, now() + timeout_seconds("timeout", timeout), Flag()
        lease.listen(over.set)
        try:
            while self.held and (left := until - now()) > 0:
                over.wait(min(left, lease.left(), TICK))
        finally:
            lease.unlisten(over.set)
        return lease.loss() is not None

    def on_lost(self, callback: Callable[[], object]) -> None:
        """Calls `callback` in a thread of its own when the lock is lost, or if it was."""
        lease = self._lease

        def on_end() -> None:
            if lease.loss() and not start_thread(callback, "tenure-on-lost"):
                callback()

        if lease.is_inherited():
            on_end()
        else:
            lease.listen(on_end)

    def renew(self, ttl: Duration | None = None, *, timeout: Duration | None = None) -> None:
        """Restarts the lease, or raises `LockLost`. A `ttl` also applies to later renewals."""
        current().run(self._renew(ttl, timeout))

    def release(self, *, timeout: Duration | None = None) -> None:
        """Releases the lock. An item goes back to its queue, and counts no attempt."""
        current().finish(self._end("release", timeout))


class Item(Lock, HeldItem):
    """An item that this program works on, with the lock of its channel."""

    def done(self, *, timeout: Duration | None = None) -> None:
        """Removes the item. Raises `LockLost` if a worker will get it again."""
        current().finish(self._end("done", timeout))

    def fail(
        self, reason: str | Exception | None = None, *, timeout: Duration | None = None
    ) -> None:
        """Reports a failed attempt. The item keeps the first 255 bytes of `reason`."""
        current().finish(self._end("fail", timeout, reason))


class Leadership(Lock):
    """The lead of an election."""

    def proclaim(self, value: str, *, timeout: Duration | None = None) -> None:
        """Publishes another value."""
        current().run(self._lease.write(value, end_of(timeout)))

    def resign(self, *, timeout: Duration | None = None) -> None:
        """Gives up the lead."""
        self.release(timeout=timeout)


class OwnedLock(BaseOwnedLock):
    """A grant that was found by its owner. The client neither renews nor releases it by itself."""

    def verify(self, *, timeout: Duration | None = None) -> bool:
        """Asks whether the grant still holds the lock."""
        runtime = current()
        return runtime.run(self._verify(runtime, timeout))

    def renew(self, ttl: Duration | None = None, *, timeout: Duration | None = None) -> float:
        """Restarts the lease, by default with its own ttl. Raises `LockLost` if it has ended.

        Returns how many seconds the lock lasts at least: less than the ttl if it is revoked.
        """
        runtime = current()
        return runtime.run(self._renew(runtime, ttl, timeout))

    def shorten(self, ttl: Duration, *, timeout: Duration | None = None) -> float:
        """Like `renew`, but the lease may end earlier than before."""
        runtime = current()
        return runtime.run(self._shorten(runtime, ttl, timeout))

    def release(self, *, timeout: Duration | None = None) -> None:
        """Frees the lock. It also succeeds if the grant has ended."""
        runtime = current()
        runtime.run(self._release(runtime, timeout))


Granted = TypeVar("Granted", bound=Lock)


class Claim(BaseClaim[Granted]):
    """A claim for `with`, for `acquire` and `release`, or to decorate a function.

    If the lock is lost, the end of the block raises `LockLost`.
    """

    def __init__(self, spec: ClaimSpec, kind: type[Granted]) -> None:
        super().__init__(spec, kind)
        self._cancellation = Cancellation()

    @overload
    def acquire(self, blocking: Literal[True] = True, timeout: None = None) -> Granted: ...

    @overload
    def acquire(
        self, blocking: bool = True, timeout: Duration | None = None
    ) -> Granted | Literal[False]: ...

    def acquire(
        self, blocking: bool = True, timeout: Duration | None = None
    ) -> Granted | Literal[False]:
        """Waits for the grant, which the caller must release.

        With `blocking=False` or a `timeout`, it returns `False` instead of raising `NotAcquired`.
        It raises `Unavailable` if no server has answered a second after the `timeout`.
        """
        return self._cancellable(self._acquire(current(), blocking, timeout))

    def release(self) -> None:
        """Releases the last grant that this thread got from `acquire`."""
        if lock := self._to_release(current().caller()):
            lock.release()

    def locked(self) -> bool:
        """Asks whether any client holds the lock."""
        return self.holder() is not None

    def holder(self) -> str | None:
        """Asks for the name of the lock's holder, or of the first of several."""
        return current().run(self._holder(current()))

    def cancel(self) -> None:
        """Makes present and later waits of other threads raise `NotAcquired`. A grant stays."""
        self._cancellation.set()

    def _cancellable(self, steps: Steps[Result]) -> Result:
        try:
            if self._cancellation.is_set:
                raise Cancelled
            return current().run(steps, self._cancellation)
        except Cancelled:
            raise NotAcquired("cancelled", "the claim was cancelled") from None

    def __enter__(self) -> Granted:
        runtime, where = current(), place()
        lock = self._cancellable(self._enter(runtime, where))
        self._blocks[Block(lock, where, runtime.caller())] = None
        return lock

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        runtime = current()
        block = self._take_block(place(), runtime.caller())
        runtime.finish(block.lock._leave(error, self._spec.timeout))

    def __call__(self, function: Callable[Arguments, Result]) -> Callable[Arguments, Result]:
        """Makes each call of `function` a block of this claim."""
        if inspect.iscoroutinefunction(function):
            raise TypeError("use a claim of AsyncClient to decorate a coroutine function")
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError("a generator runs after its call has returned: use `with` inside it")

        @functools.wraps(function)
        def locked(*args: Arguments.args, **named: Arguments.kwargs) -> Result:
            # A claim that outlives the call would keep a lock whose block a signal has cut short.
            claim = Claim(self._spec, self._kind)
            claim._cancellation = self._cancellation
            with claim:
                return function(*args, **named)

        return locked


def _blocking(
    operation: Callable[Concatenate[Servers, Spawner, Arguments], Steps[Result]],
) -> Callable[Concatenate["Client", Arguments], Result]:
    def method(self: "Client", /, *args: Arguments.args, **named: Arguments.kwargs) -> Result:
        runtime = current()
        return runtime.run(operation(self._servers, runtime, *args, **named))

    return _requests.describe(method, operation)


class Changes(Iterator[Result]):
    """An iterator over what is seen of a lock."""

    def __init__(self, watch: Watch[Result]) -> None:
        self._watch, self._cancellation = watch, Cancellation()

    def __next__(self) -> Result:
        try:
            return current().run(self._watch.next(current()), self._cancellation)
        except Cancelled:
            raise StopIteration from None

    def close(self) -> None:
        """Ends the iteration, also from another thread or a signal handler."""
        self._cancellation.set()


class Client(BaseClient[Claim[Lock], Claim[Item], Claim[Leadership]]):
    """A client for any number of threads. It needs no closing."""

    push = _blocking(_requests.push)
    set_limit = _blocking(_requests.set_limit)
    remove_limit = _blocking(_requests.remove_limit)
    leader = _blocking(_requests.leader)
    inspect = _blocking(_requests.inspect)
    verify = _blocking(_requests.verify)
    request = _blocking(_requests.request)
    book_when_free = _blocking(_bookings.book_when_free)
    cancel_booking = _blocking(_bookings.cancel_booking)

    def find_owned(
        self, name: Name, owner: str, *, timeout: Duration | None = None
    ) -> OwnedLock | None:
        """The grant by which an `owner` of this client's user holds a lock."""
        runtime = current()
        fence = runtime.run(owned_fence(self._servers, runtime, name, owner, timeout))
        return None if fence is None else OwnedLock(self._servers, name, owner, fence)

    def observe(self, name: Name) -> Changes[Leader | None]:
        """Yields the present leader, and then each change. It may skip a short one."""
        return Changes(Watch(self._servers, name, _requests.leader_of))

    def watch(self, name: Name) -> Changes[LockState]:
        """Yields the present state of a lock, and then each change. It may skip a short one."""
        return Changes(Watch(self._servers, name, _requests.state_of))

    def _for_lock(self, spec: ClaimSpec) -> Claim[Lock]:
        return Claim(spec, Lock)

    def _for_item(self, spec: ClaimSpec) -> Claim[Item]:
        return Claim(spec, Item)

    def _for_lead(self, spec: ClaimSpec) -> Claim[Leadership]:
        return Claim(spec, Leadership)
