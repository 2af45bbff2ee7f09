"""What the claims of both clients have in common: they know which grant a caller means."""

import weakref
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Generic, Literal, TypeVar

from . import _nesting
from ._attachment import Attachment
from ._cluster.redirection import redirected
from ._errors import Deadlock, NotAcquired, TenureError
from ._frames import Place
from ._grants import ClaimSpec, adopt, obtain
from ._held import Held, HeldItem
from ._lease import Lease, Runtime
from ._requests import inspect
from ._steps import Steps
from ._time import Duration, now, timeout_seconds

Granted = TypeVar("Granted", bound=Held)
# How long after its `timeout` a claim waits for the server's verdict.
_VERDICT_WAIT = 1.0


@dataclass(slots=True, eq=False)
class Block(Generic[Granted]):
    """An open `with` block."""

    lock: Granted
    place: Place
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
        self._acquirers: weakref.WeakSet[object] = weakref.WeakSet()

    def _obtain(
        self, runtime: Runtime, wait: float, timeout: float, block: Place | None
    ) -> Steps[Granted]:
        spec, ends = self._spec, now() + timeout + _VERDICT_WAIT
        if (servers := redirected(spec.servers)) is not spec.servers:
            spec = replace(spec, servers=servers)
        if outer := _nesting.enclosing(spec, wait, runtime.caller(), block):
            lock = self._kind(outer._lease, outer._first or outer)
        elif spec.token is not None:
            spec, lease = yield from adopt(spec, runtime, ends)
            lock = self._start(lease)
            lock.check()
        else:
            lock = yield from self._claim(spec, runtime, wait, ends)
        # Another thread may release the result of `acquire`, so a wait for it is no mistake.
        if block or spec.reentrant:
            _nesting.record(spec, lock, runtime, block)
        return lock

    def _start(self, lease: Lease) -> Granted:
        lock = self._kind(lease)
        lease.start(lock if self._spec.renew else None)
        return lock

    def _claim(self, spec: ClaimSpec, runtime: Runtime, wait: float, ends: float) -> Steps[Granted]:
        unwritten = None
        try:
            lease = yield from obtain(spec, runtime, wait, ends)
        except TenureError as error:
            # While a server runs version 0.1, a claim can have no value.
            if not spec.value or error.code not in ("invalid", "unknown-field"):
                raise
            unwritten = spec.value
            lease = yield from obtain(replace(spec, value=None), runtime, wait, ends)
        lock = self._start(lease)
        try:
            if unwritten:
                yield from lease.write(unwritten, ends)
            if spec.release_on_exit:
                lease.attachment = Attachment(lease)
                yield from lease.attachment.start(ends)
            lock.check()
        except GeneratorExit:
            raise
        except BaseException:
            yield from lock._ending.abandon()
            raise
        return lock

    def _enter(self, runtime: Runtime, block: Place) -> Steps[Granted]:
        return self._obtain(runtime, self._spec.wait, self._spec.timeout, block)

    def _acquire(
        self, runtime: Runtime, blocking: bool, timeout: Duration | None
    ) -> Steps[Granted | Literal[False]]:
        if not blocking and timeout is not None:
            raise ValueError("blocking=False tries once, and takes no timeout")
        wait, lasts = self._spec.wait, self._spec.timeout
        if timeout is not None:
            wait = lasts = timeout_seconds("timeout", timeout)
        try:
            lock = yield from self._obtain(runtime, wait if blocking else 0, lasts, None)
        except NotAcquired as error:
            is_try = not blocking or timeout is not None
            if not is_try or isinstance(error, Deadlock) or error.code == "cancelled":
                raise
            return False
        self._forget_ended()
        self._acquired[lock] = caller = runtime.caller()
        self._acquirers.add(caller)
        return lock

    def _forget_ended(self) -> None:
        """A lost lock stays while its caller holds an earlier one, which a release would hit."""
        holders = set()
        for lock, caller in self._acquired.copy().items():
            if lock._is_open() and (caller in holders or not lock._lease.loss()):
                holders.add(caller)
            else:
                self._acquired.pop(lock, None)

    def _to_release(self, caller: object) -> Granted | None:
        """The lock that `release` means, unless it is released. It is never another caller's."""
        for lock, owner in reversed(self._acquired.copy().items()):
            if owner is caller and (lock._is_open() or lock._ending.is_detached):
                return lock
        if caller not in self._acquirers:
            raise RuntimeError(
                "release() needs an earlier acquire() of this claim in the same thread or task: "
                "elsewhere, release the lock that acquire() returned"
            )
        return None

    def _take_block(self, where: Place, caller: object) -> Block[Granted]:
        """Removes the block that is ending."""
        blocks = list(self._blocks)
        if len(blocks) != 1:
            blocks = _matching(blocks, where, caller) or self._interchangeable(blocks)
        if not blocks:
            raise RuntimeError("cannot tell which block has ended: make a new claim for each block")
        del self._blocks[blocks[-1]]
        return blocks[-1]

    def _interchangeable(self, blocks: list[Block[Granted]]) -> list[Block[Granted]]:
        """The blocks whose end leaves a lock or a permit for each block that goes on."""
        if issubclass(self._kind, HeldItem):
            return []
        return [block for block in blocks if not block.lock.held] or blocks

    def _holder(self, runtime: Runtime) -> Steps[str | None]:
        if not self._spec.names:
            raise TypeError("only a claim for named locks has a holder")
        servers, timeout = redirected(self._spec.servers), self._spec.timeout + _VERDICT_WAIT
        for name in self._spec.names:
            state = yield from inspect(servers, runtime, name, timeout=timeout)
            if state.holders:
                return state.holder
        return None


def _matching(blocks: list[Block[Granted]], where: Place, caller: object) -> list[Block[Granted]]:
    if any(block.place.call == where.call for block in blocks):
        return []  # a pool enters and leaves the blocks, so neither function nor thread tells
    # An exit stack or a fixture may leave a block in another function than it entered it.
    return [block for block in blocks if block.place.run == where.run] or [
        block for block in blocks if block.caller is caller
    ]
