"""What the claims of both clients have in common: they know which grant a caller means."""

import weakref
from collections.abc import Callable
from dataclasses import dataclass
from typing import Generic, Literal, TypeVar

from . import _nesting
from ._errors import Deadlock, NotAcquired
from ._frames import Place, Scope
from ._grants import ClaimSpec, obtain
from ._held import Held
from ._lease import Runtime
from ._requests import inspect
from ._steps import Steps
from ._time import Duration, timeout_seconds

Granted = TypeVar("Granted", bound=Held)


@dataclass(slots=True, eq=False)
class Block(Generic[Granted]):
    """An open `with` block."""

    lock: Granted
    place: Place | None
    caller: object
    close: Callable[[], bool] | None = None
    """With asyncio: stops a loss from cancelling the body, and tells whether only a loss did."""


class BaseClaim(Generic[Granted]):
    """A claim that any number of threads or tasks may use, each for a grant of its own."""

    def __init__(self, spec: ClaimSpec, kind: type[Granted]) -> None:
        self._spec, self._kind = spec, kind
        # Dictionaries keep their order, and need no mutex for one change.
        self._blocks: dict[Block[Granted], None] = {}
        self._acquired: dict[Granted, object] = {}
        self._releasers: weakref.WeakSet[object] | None = None

    def _obtain(
        self, runtime: Runtime, wait: float, is_block: bool, scope: Scope | None = None
    ) -> Steps[Granted]:
        spec, caller = self._spec, runtime.caller()
        if outer := _nesting.enclosing(spec, wait, caller):
            lock = self._kind(outer._lease, outer._first or outer)
        else:
            lease = yield from obtain(spec, runtime, wait)
            lock = self._kind(lease)
            lease.start(lock if spec.renew else None)
            try:
                if spec.value is not None:
                    yield from lease.write(spec.value)
                lock.check()
            except GeneratorExit:
                raise
            except BaseException:
                if spec.token is None:
                    yield from lock._ending.abandon()
                raise
        # Another thread may release the result of `acquire`, so a wait for it is no mistake.
        if is_block or spec.reentrant:
            _nesting.record(spec, lock, caller, scope)
        return lock

    def _acquire(
        self, runtime: Runtime, blocking: bool, timeout: Duration | None
    ) -> Steps[Granted | Literal[False]]:
        if not blocking and timeout is not None:
            raise ValueError("blocking=False tries once, and takes no timeout")
        wait = self._spec.wait if timeout is None else timeout_seconds("timeout", timeout)
        try:
            lock = yield from self._obtain(runtime, wait if blocking else 0, is_block=False)
        except NotAcquired as error:
            is_try = not blocking or timeout is not None
            if not is_try or isinstance(error, Deadlock) or error.code == "cancelled":
                raise
            return False
        self._forget_released()
        self._acquired[lock] = runtime.caller()
        return lock

    def _forget_released(self) -> None:
        for lock, caller in self._acquired.copy().items():
            if not lock._is_open():
                if self._releasers is None:
                    self._releasers = weakref.WeakSet()
                self._releasers.add(caller)
                self._acquired.pop(lock, None)

    def _to_release(self, caller: object) -> Granted | None:
        """The lock that `release` means, unless it is released."""
        self._forget_released()
        acquired = self._acquired.copy()
        has_released = self._releasers is not None and caller in self._releasers
        locks = [lock for lock, owner in acquired.items() if owner is caller]
        if not locks and len(acquired) == 1 and not has_released:
            locks = list(acquired)
        if locks:
            return locks[-1]
        if acquired:
            raise RuntimeError(
                "other threads or tasks hold this claim: release the lock that acquire() returned"
            )
        if self._releasers is None:
            raise RuntimeError("release() needs an earlier acquire() of this claim")
        return None

    def _take_block(self, where: Place | None, caller: object) -> Block[Granted]:
        """Removes the block that is ending."""
        blocks = list(self._blocks)
        if len(blocks) != 1:
            # An exit stack or a fixture may leave a block in another function than it entered it.
            blocks = [block for block in blocks if where and block.place == where] or [
                block for block in blocks if block.caller is caller
            ]
        if not blocks:
            raise RuntimeError("cannot tell which block has ended: make a new claim for each block")
        del self._blocks[blocks[-1]]
        return blocks[-1]

    def _holder(self, runtime: Runtime) -> Steps[str | None]:
        if not self._spec.names:
            raise TypeError("only a claim for named locks has a holder")
        for name in self._spec.names:
            state = yield from inspect(self._spec.servers, runtime, name)
            if state.holders:
                return state.holder
        return None
