"""The client for threads. It runs the client for asyncio in a background thread."""

import asyncio
import functools
import threading
from collections.abc import Callable, Coroutine, Iterator
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar

from . import _requests
from ._asyncio import innermost
from ._claims import Claims, ClaimSpec, finish, leave
from ._errors import NotAcquired
from ._http import Pool
from ._lease import LOOK_EVERY, Held, HeldItem, Lease
from ._loop import Call, Loop
from ._requests import AnyClient, Leader
from ._time import Duration, now, timeout_seconds

Arguments = ParamSpec("Arguments")
Result = TypeVar("Result")


class Lock(Held):
    """A lock that this program holds. Python cannot cancel a thread: ask, wait or be called."""

    def __init__(self, lease: Lease, loop: Loop) -> None:
        super().__init__(lease)
        self._loop = loop
        self._over = over = threading.Event()
        loop.soon(lambda: lease.listen(over.set))

    def wait_lost(self, timeout: Duration | None = None) -> bool:
        """Sleeps until the lock is lost (true), or is released or `timeout` passes (false)."""
        until = now() + timeout_seconds("timeout", timeout)
        while self.held and (left := until - now()) > 0:
            self._over.wait(min(left, self._lease.left(), LOOK_EVERY))
        return self._lease.loss() is not None

    def on_lost(self, callback: Callable[[], object]) -> None:
        """Calls `callback` in a thread of its own when the lock is lost, or if it was."""

        def watch() -> None:
            if self.wait_lost():
                callback()

        threading.Thread(target=watch, name="tenure-on-lost", daemon=True).start()

    def release(self) -> None:
        """Releases the lock. An item goes back to its queue, and counts no attempt."""
        self._loop.run(finish(self._lease, None))


class Item(Lock, HeldItem):
    """An item that this program works on, with the lock of its channel."""

    def done(self) -> None:
        """Removes the item. Raises `LockLost` if a worker will get it again."""
        self._loop.run(finish(self._lease, "done"))

    def fail(self) -> None:
        """Reports a failed attempt."""
        self._loop.run(finish(self._lease, "fail"))


class Leadership(Lock):
    """The lead of an election."""

    def proclaim(self, value: str) -> None:
        """Publishes another value."""
        self._loop.run(self._lease.write({"value": value}))

    def resign(self) -> None:
        """Gives up the lead."""
        self.release()


Granted = TypeVar("Granted", bound=Lock)


class Claim(Generic[Granted]):
    """A claim for `with`. If the lock is lost, the end of the block raises `LockLost`."""

    def __init__(self, spec: ClaimSpec, kind: type[Granted]) -> None:
        self._spec, self._kind = spec, kind
        self._mutex = threading.Lock()
        self._blocks: dict[object, list[Granted]] = {}
        self._calls: set[Call[Lease]] = set()
        self._is_cancelled = False

    def acquire(self) -> Granted:
        """Waits for the grant, which the caller must release."""
        loop = Loop.current()
        cancelled = NotAcquired("cancelled", "the claim was cancelled")
        with self._mutex:
            if self._is_cancelled:
                raise cancelled
            call = Call(loop, self._spec.obtain())
            self._calls.add(call)
        try:
            return self._kind(call.result(undo=Lease.end), loop)
        except asyncio.CancelledError:
            raise cancelled from None
        finally:
            with self._mutex:
                self._calls.remove(call)

    def cancel(self) -> None:
        """Makes present and later waits of other threads raise `NotAcquired`. A grant stays."""
        with self._mutex:
            if not self._is_cancelled:
                self._is_cancelled = True
                for call in self._calls:
                    call.cancel()

    def __enter__(self) -> Granted:
        lock = self.acquire()
        with self._mutex:
            self._blocks.setdefault(threading.get_ident(), []).append(lock)
        return lock

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        with self._mutex:
            lock = innermost(self._blocks, threading.get_ident())
        if not lock._lease.is_inherited():
            lock._loop.run(leave(lock._lease, isinstance(lock, Item), error))
        elif error is None:
            lock.check()


def _blocking(
    method: Callable[Concatenate[AnyClient, Arguments], Coroutine[Any, Any, Result]],
) -> Callable[Concatenate["Client", Arguments], Result]:
    def blocking(self: "Client", /, *args: Arguments.args, **named: Arguments.kwargs) -> Result:
        return Loop.current().run(method(self, *args, **named))

    return functools.update_wrapper(blocking, method, ("__name__", "__doc__"))


class Client(Claims[Claim[Lock], Claim[Item], Claim[Leadership]]):
    """A client for any number of threads. It needs no closing."""

    push = _blocking(_requests.push)
    set_limit = _blocking(_requests.set_limit)
    remove_limit = _blocking(_requests.remove_limit)
    leader = _blocking(_requests.leader)

    def observe(self, name: str) -> Iterator[Leader | None]:
        """Yields the present leader, and then each change. It may skip a short one."""
        loop, leaders = Loop.current(), _requests.observe(self, name)

        async def following() -> Leader | None:
            return await anext(leaders)

        while True:
            yield loop.run(following())

    def _pool(self) -> Pool:
        return Loop.current().pool

    def _for_lock(self, spec: ClaimSpec) -> Claim[Lock]:
        return Claim(spec, Lock)

    def _for_item(self, spec: ClaimSpec) -> Claim[Item]:
        return Claim(spec, Item)

    def _for_lead(self, spec: ClaimSpec) -> Claim[Leadership]:
        return Claim(spec, Leadership)
