"""The client for asyncio."""

import asyncio
from functools import cached_property
from typing import Generic, Self, TypeVar

from . import _requests
from ._claims import Claims, ClaimSpec, finish, leave
from ._errors import LockLost
from ._http import Pool
from ._lease import Held, HeldItem


class AsyncLock(Held):
    """A lock that this program holds."""

    async def wait_lost(self) -> bool:
        """Waits until the lock is lost (true) or released (false)."""
        over = asyncio.Event()
        self._lease.listen(over.set)
        await over.wait()
        return self._lease.loss() is not None

    async def release(self) -> None:
        """Releases the lock. An item goes back to its queue, and counts no attempt."""
        await finish(self._lease, None)


class AsyncItem(AsyncLock, HeldItem):
    """An item that this program works on, with the lock of its channel."""

    async def done(self) -> None:
        """Removes the item. Raises `LockLost` if a worker will get it again."""
        await finish(self._lease, "done")

    async def fail(self) -> None:
        """Reports a failed attempt."""
        await finish(self._lease, "fail")


class AsyncLeadership(AsyncLock):
    """The lead of an election."""

    async def proclaim(self, value: str) -> None:
        """Publishes another value."""
        await self._lease.write({"value": value})

    async def resign(self) -> None:
        """Gives up the lead."""
        await self.release()


Granted = TypeVar("Granted", bound=AsyncLock)


class _Block:
    """The body of an `async with`, which a loss cancels."""

    def __init__(self, lock: AsyncLock) -> None:
        task = asyncio.current_task()
        assert task, "a coroutine runs in a task"
        self._lease, self._is_item = lock._lease, isinstance(lock, AsyncItem)
        self._task, self._cancels = task, task.cancelling()
        self._is_open, self._is_cancelled = True, False
        self._lease.listen(self._cancel)

    def _cancel(self) -> None:
        if asyncio.current_task() is self._task:
            # A running task could leave the block before the cancellation reaches it.
            asyncio.get_running_loop().call_soon(self._cancel)
        elif self._is_open and not self._lease.is_ended:
            self._is_cancelled = self._task.cancel()

    async def close(self, error: BaseException | None) -> None:
        self._is_open = False
        # A cancellation from elsewhere stays a cancellation.
        is_own = self._is_cancelled and self._task.uncancel() <= self._cancels
        if is_own and isinstance(error, asyncio.CancelledError):
            try:
                await leave(self._lease, self._is_item, None)
            except LockLost as loss:
                raise loss from error
        await leave(self._lease, self._is_item, error)


class AsyncClaim(Generic[Granted]):
    """A claim for `async with`: a loss cancels the body, and the block raises `LockLost`."""

    def __init__(self, spec: ClaimSpec, kind: type[Granted]) -> None:
        self._spec, self._kind = spec, kind
        self._blocks: dict[object, list[_Block]] = {}

    async def acquire(self) -> Granted:
        """Waits for the grant, which the caller must release. A loss cancels nothing."""
        return self._kind(await self._spec.obtain())

    async def __aenter__(self) -> Granted:
        lock = await self.acquire()
        self._blocks.setdefault(asyncio.current_task(), []).append(_Block(lock))
        return lock

    async def __aexit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        await innermost(self._blocks, asyncio.current_task()).close(error)


Entry = TypeVar("Entry")


def innermost(blocks: dict[object, list[Entry]], owner: object) -> Entry:
    """Takes the latest block of a task or thread. Several of them may share a claim."""
    if owner not in blocks:  # an exit stack or a fixture may leave a block from elsewhere
        owner = next(iter(blocks))
    block = blocks[owner].pop()
    if not blocks[owner]:
        del blocks[owner]
    return block


class AsyncClient(
    Claims[AsyncClaim[AsyncLock], AsyncClaim[AsyncItem], AsyncClaim[AsyncLeadership]]
):
    """A client for the tasks of one event loop. Close it, or use it in `async with`."""

    push = _requests.push
    set_limit = _requests.set_limit
    remove_limit = _requests.remove_limit
    leader = _requests.leader
    observe = _requests.observe

    async def close(self) -> None:
        """Finishes releases that are under way, for at most 5 s, and closes the connections."""
        await self._pool().close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    @cached_property
    def _own_pool(self) -> Pool:
        return Pool()

    def _pool(self) -> Pool:
        return self._own_pool

    def _for_lock(self, spec: ClaimSpec) -> AsyncClaim[AsyncLock]:
        return AsyncClaim(spec, AsyncLock)

    def _for_item(self, spec: ClaimSpec) -> AsyncClaim[AsyncItem]:
        return AsyncClaim(spec, AsyncItem)

    def _for_lead(self, spec: ClaimSpec) -> AsyncClaim[AsyncLeadership]:
        return AsyncClaim(spec, AsyncLeadership)
