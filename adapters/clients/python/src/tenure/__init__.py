"""Client of the distributed lock service Tenure.

with tenure.Client().lock("deploy/prod", ttl="30s") as lock:
    deploy(lock.fence)
"""

from ._asyncio import AsyncClaim, AsyncClient, AsyncItem, AsyncLeadership, AsyncLock
from ._errors import LockLost, NotAcquired, TenureError, Unavailable
from ._requests import Leader
from ._threads import Claim, Client, Item, Leadership, Lock
from ._time import Duration

__all__ = [
    "AsyncClaim",
    "AsyncClient",
    "AsyncItem",
    "AsyncLeadership",
    "AsyncLock",
    "Claim",
    "Client",
    "Duration",
    "Item",
    "Leader",
    "Leadership",
    "Lock",
    "LockLost",
    "NotAcquired",
    "TenureError",
    "Unavailable",
]
