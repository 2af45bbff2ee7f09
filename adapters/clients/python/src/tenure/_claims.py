"""The kinds of claims, and how a claim waits and is withdrawn."""

import asyncio
import contextlib
import os
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Generic, Literal, TypeVar

from ._errors import LockLost, TenureError, Unavailable
from ._http import Pool, Request, Servers, new_key, segment
from ._lease import Lease
from ._schema import GrantBody, TicketBody
from ._time import Duration, millis, now, seconds, timeout_seconds

_WAIT_MAX = 24 * 3600.0
# How often a claim begins again after its wait, if its grants end before they arrive.
_MISSES_MAX = 2
_TIMEOUTS = ("wait-timeout", "no-item")
# How long a caller that is cancelled or has lost its lock waits for the servers to hear of it.
FAREWELL = 1.0

ForLock = TypeVar("ForLock")
ForItem = TypeVar("ForItem")
ForLead = TypeVar("ForLead")


@dataclass(frozen=True)
class ClaimSpec:
    """A claim that is not sent yet."""

    servers: Servers
    path: str
    fields: dict[str, object]
    wait: float
    renew: bool = True
    value: str | None = None

    async def obtain(self) -> Lease:
        """Waits for the grant. If it is cancelled, it leaves neither ticket nor grant."""
        until, misses = now() + self.wait, 0
        while True:
            wait = min(max(until - now(), 0), _WAIT_MAX)
            fields = {**self.fields, "wait": millis(wait)}
            try:
                lease = await self._claim(Request("POST", self.path, fields, None, new_key(), wait))
            except TenureError as error:
                # The grant ended before the client heard of it, or the longest wait is over.
                if error.code in ("over", "lost") and misses < _MISSES_MAX:
                    misses += now() >= until
                elif wait < _WAIT_MAX or error.code not in _TIMEOUTS:
                    raise
            else:
                return await self._publish(lease)

    async def _claim(self, request: Request) -> Lease:
        sent = now()
        try:
            grant: GrantBody = (await self.servers.ask(request)).body
            if self.path.endswith(":take") and not grant.get("item"):
                raise LockLost("lost", "the attempt had ended when its answer arrived")
            lease = Lease(self.servers, self.path, grant, sent)
            await lease.confirm()
        except Unavailable:
            self.servers.pool().chore(self._withdraw(request))
            raise
        except asyncio.CancelledError:
            await asyncio.wait(
                [self.servers.pool().chore(self._withdraw(request))], timeout=FAREWELL
            )
            raise
        lease.start(self.renew)
        return lease

    async def _withdraw(self, claim: Request) -> None:
        """Repeats a claim to learn its ticket or grant, and ends that.

        Hanging up is not enough: a claim with a key keeps its position, and its grant.
        """
        request = replace(claim, fields={**claim.fields, "async": True}, wait=0)
        while (answer := await self.servers.ask(request)).status == 202:
            waiting: TicketBody = answer.body
            path = f"{self.servers.root}/tickets/{waiting['ticket']}"
            try:
                await self.servers.ask(Request("DELETE", path, key=new_key()))
                return
            except TenureError as error:
                if error.code != "no-such-ticket":
                    raise
        await Lease(self.servers, self.path, answer.body, answer.sent).end()

    async def _publish(self, lease: Lease) -> Lease:
        try:
            if self.value is not None:
                await lease.write({"value": self.value})
            if loss := lease.loss():
                raise loss
        except BaseException:
            await asyncio.wait([lease.end()], timeout=FAREWELL)
            raise
        return lease


async def leave(lease: Lease, is_item: bool, error: BaseException | None) -> None:
    """Ends a lease after its block. Raises a loss, unless the block raised an `error`."""
    if not lease.is_ended:
        is_lost = lease.loss() is not None
        verb = None
        if is_item and (is_lost or isinstance(error, Exception)):
            verb = "fail"
        elif is_item and error is None:
            verb = "done"
        ending = lease.end(verb)
        if verb == "done":
            await asyncio.shield(ending)
        else:
            is_hurried = is_lost or not isinstance(error, Exception | None)
            await asyncio.wait([ending], timeout=FAREWELL if is_hurried else lease.left())
    if error is None and (loss := lease.loss()):
        raise loss


async def finish(lease: Lease, verb: str | None) -> None:
    """Ends a lease at the holder's call. Only `done` fails after a loss: its item comes again."""
    if lease.is_ended:
        if verb == "done" and (loss := lease.loss()):
            raise loss
        return
    with contextlib.suppress(*([] if verb == "done" else [LockLost])):
        await asyncio.shield(lease.end(verb))


class Claims(ABC, Generic[ForLock, ForItem, ForLead]):
    """The methods of both clients that make claims. They send nothing by themselves."""

    def __init__(
        self,
        urls: str | Sequence[str] | None = None,
        *,
        api_key: str | None = None,
        ca: str | os.PathLike[str] | None = None,
        zone: str | None = None,
        holder: str | None = None,
        patience: Duration = "30s",
    ) -> None:
        """Connects at the first request.

        `urls` are the servers' HTTP addresses, `api_key` is a key or `@FILE`, and `ca` the file
        with the cluster's certificate. They and `zone` default to the `TENURE_` variables.
        `holder` names this client for people. A request fails after `patience` without an answer.
        """
        lasts = timeout_seconds("patience", patience)
        if not lasts:
            raise ValueError("patience must be more than 0")
        self._servers = Servers(urls, api_key, ca, zone, lasts, self._pool)
        self._holder = holder

    @property
    def urls(self) -> tuple[str, ...]:
        """The addresses of the servers."""
        return self._servers.urls

    def lock(
        self,
        name: str,
        *,
        ttl: Duration = "30s",
        wait: Duration | None = None,
        shared: bool = False,
        permits: int | None = None,
        capacity: int | None = None,
        limits: str | None = None,
        renew: bool = True,
    ) -> ForLock:
        """A claim for a lock. It waits without an end, or for `wait`; 0 tries once.

        With `capacity` the lock is a semaphore, of which the claim takes `permits`, by default 1.
        `limits` are pairs whose limits must have room, too.
        """
        if not name:
            raise ValueError("the name of a lock must not be empty")
        fields = {
            "mode": "shared" if shared else None,
            "permits": 1 if permits is None and capacity is not None else permits,
            "capacity": capacity,
            "limits": limits,
        }
        return self._for_lock(self._spec(self._servers.lock_path(name), fields, ttl, wait, renew))

    def limits(
        self,
        pairs: str,
        *,
        permits: int = 1,
        ttl: Duration = "30s",
        wait: Duration | None = None,
        renew: bool = True,
    ) -> ForLock:
        """A claim for permits of all limits that apply to `pairs`, such as `repo="web"`."""
        fields = {"limits": pairs, "permits": permits}
        return self._for_lock(self._spec(f"{self._servers.root}/locks", fields, ttl, wait, renew))

    def take(
        self,
        queue: str,
        *,
        ttl: Duration = "30s",
        wait: Duration | None = None,
        selector: str | None = None,
        order: Literal["oldest", "round-robin", "random", "priority"] | None = None,
    ) -> ForItem:
        """A claim for the next item of a queue, of a channel that matches `selector`.

        If its block ends, the item is done. If the block raises, the attempt has failed.
        """
        path = f"{self._servers.root}/queues/{segment(queue)}:take"
        return self._for_item(
            self._spec(path, {"selector": selector, "order": order}, ttl, wait, True)
        )

    def campaign(
        self, name: str, value: str, *, ttl: Duration = "30s", wait: Duration | None = None
    ) -> ForLead:
        """A claim to lead the election `name`. The winner publishes `value`."""
        spec = self._spec(self._servers.lock_path(name), {}, ttl, wait, True)
        return self._for_lead(replace(spec, value=value))

    def _spec(
        self,
        path: str,
        fields: Mapping[str, object],
        ttl: Duration,
        wait: Duration | None,
        renew: bool,
    ) -> ClaimSpec:
        fields = {**fields, "ttl": millis(seconds("ttl", ttl)), "holder": self._holder}
        return ClaimSpec(self._servers, path, fields, timeout_seconds("wait", wait), renew)

    @abstractmethod
    def _pool(self) -> Pool: ...

    @abstractmethod
    def _for_lock(self, spec: ClaimSpec) -> ForLock: ...

    @abstractmethod
    def _for_item(self, spec: ClaimSpec) -> ForItem: ...

    @abstractmethod
    def _for_lead(self, spec: ClaimSpec) -> ForLead: ...
