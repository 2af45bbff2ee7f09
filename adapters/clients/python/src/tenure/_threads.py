"""The blocking client, for threads and greenlets."""

import functools
import inspect
from collections.abc import Callable, Iterator
from typing import Concatenate, Literal, ParamSpec, TypeVar, overload

from . import _requests
from ._claims import BaseClaim, Block
from ._client import BaseClient
from ._errors import NotAcquired
from ._frames import place
from ._grants import ClaimSpec
from ._held import Held, HeldItem
from ._names import Name
from ._requests import Leader, LockState, Watch
from ._servers import Servers
from ._steps import Result, Spawner, Steps
from ._thread_runtime import Cancellation, Cancelled, Flag, current, start_thread
from ._time import Duration, now, timeout_seconds
from ._timer import TICK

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

    def release(self) -> None:
        """Releases the lock. An item goes back to its queue, and counts no attempt."""
        current().finish(self._end("release"))


class Item(Lock, HeldItem):
    """An item that this program works on, with the lock of its channel."""

    def done(self) -> None:
        """Removes the item. Raises `LockLost` if a worker will get it again."""
        current().finish(self._end("done"))

    def fail(self) -> None:
        """Reports a failed attempt."""
        current().finish(self._end("fail"))


class Leadership(Lock):
    """The lead of an election."""

    def proclaim(self, value: str) -> None:
        """Publishes another value."""
        current().run(self._lease.write(value))

    def resign(self) -> None:
        """Gives up the lead."""
        self.release()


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
        lock = self._cancellable(self._obtain(runtime, self._spec.wait, where))
        self._blocks[Block(lock, where, runtime.caller())] = None
        return lock

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        runtime = current()
        runtime.finish(self._take_block(place(), runtime.caller()).lock._leave(error))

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

    method.__name__, method.__doc__ = operation.__name__, operation.__doc__
    return method


class Client(BaseClient[Claim[Lock], Claim[Item], Claim[Leadership]]):
    """A client for any number of threads. It needs no closing."""

    push = _blocking(_requests.push)
    set_limit = _blocking(_requests.set_limit)
    remove_limit = _blocking(_requests.remove_limit)
    leader = _blocking(_requests.leader)
    inspect = _blocking(_requests.inspect)
    request = _blocking(_requests.request)

    def observe(self, name: Name) -> Iterator[Leader | None]:
        """Yields the present leader, and then each change. It may skip a short one."""
        return _follow(Watch(self._servers, name, _requests.leader_of))

    def watch(self, name: Name) -> Iterator[LockState]:
        """Yields the present state of a lock, and then each change. It may skip a short one."""
        return _follow(Watch(self._servers, name, _requests.state_of))

    def _for_lock(self, spec: ClaimSpec) -> Claim[Lock]:
        return Claim(spec, Lock)

    def _for_item(self, spec: ClaimSpec) -> Claim[Item]:
        return Claim(spec, Item)

    def _for_lead(self, spec: ClaimSpec) -> Claim[Leadership]:
        return Claim(spec, Leadership)


def _follow(watch: Watch[Result]) -> Iterator[Result]:
    while True:
        yield current().run(watch.next(current()))
