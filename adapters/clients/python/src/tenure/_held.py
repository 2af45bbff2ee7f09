"""What the locks of both clients have in common."""

from typing import Self

from ._cluster.messages import content
from ._endings import Ending, Verb
from ._errors import LockLost, TenureError
from ._lease import Lease
from ._steps import Steps
from ._time import Duration, end_of, seconds


class Held:
    """What the holder of a lock can see, in any thread and without a request."""

    def __init__(self, lease: Lease, first: Self | None = None) -> None:
        """With `first`, this is a further entry into its lock."""
        self._lease = lease
        self._first = first  # the lease is renewed as long as that object exists
        self._ending: Ending = first._ending if first else Ending(lease)
        # The entries that are not released. The last one releases the lease.
        self._entries: set[object] = first._entries if first else set()
        self._entry = object()
        self._entries.add(self._entry)

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.name} fence={self.fence} held={self.held}>"

    @property
    def name(self) -> str:
        """The name of the lock. Of several, it is the one that `any` got, or that `adopt` needs."""
        return self._lease.grant["lock"]

    @property
    def names(self) -> tuple[str, ...]:
        """The names of all its locks. An adoption without `exclusive` learns only one."""
        return tuple(part["lock"] for part in self._lease.grant.get("all", ())) or (self.name,)

    @property
    def fence(self) -> int:
        """The fencing token: greater than that of every earlier grant."""
        return self._lease.grant["fence"]

    @property
    def token(self) -> str:
        """The secret that renews and releases the lock."""
        return self._lease.grant["token"]

    @property
    def held(self) -> bool:
        """Whether the holder may rely on the lock at this moment, also right after a pause."""
        lease = self._lease
        return not lease.loss() and not lease.is_ended and self._entry in self._entries

    @property
    def attached(self) -> bool:
        """Whether `release_on_exit` is in effect at this moment. If not, it is a plain lease."""
        attachment = self._lease.attachment
        return attachment is not None and attachment.is_open and self.held

    @property
    def revoked(self) -> bool:
        """Whether an operator wants the lock back. It is lost when the operator's time ends."""
        return self._lease.revoked

    def check(self) -> None:
        """Raises `LockLost` unless the lock is held."""
        if not self.held:
            raise self._lease.loss() or LockLost("lost", f"the lock {self.name} was released")

    def detach(self) -> str:
        """Stops renewing without a release, and returns the token, for `adopt` elsewhere."""
        self.check()
        if len(self._entries) > 1:
            raise TenureError("entered", f"the lock {self.name} is entered more than once")
        self._ending.detach()
        return self.token

    def _renew(self, ttl: Duration | None, timeout: Duration | None) -> Steps[None]:
        lasts = None if ttl is None else seconds("ttl", ttl)
        self.check()
        yield from self._lease.renew_by_hand(lasts, end_of(timeout))
        self.check()

    def _is_open(self) -> bool:
        """Whether a release has something to do."""
        return not self._ending.is_settled and (not self._entries or self._entry in self._entries)

    def _end(self, verb: Verb, timeout: Duration | None, reason: object = None) -> Steps[None]:
        ends = end_of(timeout)
        self._entries.discard(self._entry)
        if not self._entries:
            yield from self._ending.call(verb, ends, None if reason is None else str(reason))

    def _leave(self, error: BaseException | None, timeout: float) -> Steps[None]:
        """Ends a block. A loss takes the place of an `Exception`, which becomes its cause."""
        self._entries.discard(self._entry)
        if not self._entries:
            yield from self._ending.leave(isinstance(self, HeldItem), error, timeout)
        is_replaced = isinstance(error, Exception | None) and not isinstance(error, LockLost)
        if is_replaced and (loss := self._lease.loss()):
            raise loss from error


class HeldItem(Held):
    """What a worker can see of its item."""

    def __init__(self, lease: Lease, first: Self | None = None) -> None:
        super().__init__(lease, first)
        item = lease.grant.get("item")
        assert item, "a claim gives out no channel without its item"
        self._item = item

    @property
    def id(self) -> str:
        """The number of the item."""
        return self._item["item"]

    @property
    def channel(self) -> str | None:
        """The pairs of the item's channel."""
        return self._item.get("channel")

    @property
    def data(self) -> bytes:
        """The data that was pushed."""
        return content(self._item.get("data"), self._item.get("data_hex"))

    @property
    def attempt(self) -> int:
        """The number of this attempt, from 1."""
        return self._item["attempts"]
