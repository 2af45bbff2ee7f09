"""Client of the distributed lock service Tenure.

with tenure.Client().lock("deploy/prod", ttl="30s") as lock:
    deploy(lock.fence)
"""

from typing import TYPE_CHECKING

from ._bookings import Booking
from ._errors import Deadlock, LockLost, NotAcquired, Owned, TenureError, Unavailable
from ._modes import Mode
from ._names import Name, Pairs, path
from ._requests import Holder, Leader, LockState
from ._threads import Changes, Claim, Client, Item, Leadership, Lock, OwnedLock
from ._time import Duration

if TYPE_CHECKING:
    from ._asyncio import (
        AsyncClaim,
        AsyncClient,
        AsyncItem,
        AsyncLeadership,
        AsyncLock,
        AsyncOwnedLock,
    )
else:

    def __getattr__(name: str) -> object:
        """Imports asyncio and aiohttp only for a program that uses them."""
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        from . import _asyncio

        return getattr(_asyncio, name)

    def __dir__() -> list[str]:
        return sorted({*globals(), *__all__})


__all__ = [
    "AsyncClaim",
    "AsyncClient",
    "AsyncItem",
    "AsyncLeadership",
    "AsyncLock",
    "AsyncOwnedLock",
    "Booking",
    "Changes",
    "Claim",
    "Client",
    "Deadlock",
    "Duration",
    "Holder",
    "Item",
    "Leader",
    "Leadership",
    "Lock",
    "LockLost",
    "LockState",
    "Mode",
    "Name",
    "NotAcquired",
    "Owned",
    "OwnedLock",
    "Pairs",
    "TenureError",
    "Unavailable",
    "path",
]
