"""Renews a grant, and knows until when its holder may rely on it."""

import asyncio
import os
import threading
from collections.abc import Callable

from ._errors import LockLost, TenureError, Unavailable
from ._http import Answer, Request, Servers, new_key
from ._schema import GrantBody, ReleasedBody, RenewedBody
from ._time import now

# The clocks of client and cluster may each be off by 500 parts per million.
_TRUSTED = 0.999
_TIME_TO_STOP_MAX = 4.0
_CONFIRMATIONS_MAX = 3
# Timers stand still while the machine is suspended, so no wait for a deadline is longer.
LOOK_EVERY = 0.25


class Lease:
    """A grant. Any thread may read it; only its event loop changes it."""

    def __init__(self, servers: Servers, path: str, grant: GrantBody, sent: float) -> None:
        self.grant = grant
        self.revoked = False
        self.is_ended = False
        self._pid = os.getpid()
        self._servers = servers
        self._path = grant.get("location") or path
        self._ttl = (grant["ttl_ms"] or 0) / 1000
        self._sent = sent
        self._until = self._deadline(sent, self._ttl)
        self._loss: str | None = None
        self._mutex = threading.Lock()
        self._listeners: list[Callable[[], object]] = []
        self._timer: asyncio.TimerHandle | None = None
        self._renewals: asyncio.Task[None] | None = None

    def _deadline(self, sent: float, lasts: float) -> float:
        return sent + lasts * _TRUSTED - min(self._ttl / 4, _TIME_TO_STOP_MAX)

    def left(self) -> float:
        """The time until the loss, unless a renewal is answered before."""
        return self._until - now()

    def is_inherited(self) -> bool:
        """Whether this process is a fork of the holder, which may release the lock unnoticed."""
        return self._pid != os.getpid()

    def loss(self) -> LockLost | None:
        """The loss, if there was one before the holder ended the lease. It is final."""
        if self.is_inherited():
            self._loss = "after a fork only the parent holds it"
        else:
            with self._mutex:
                if self._loss is None and not self.is_ended and self.left() <= 0:
                    self._loss = "an operator revoked it" if self.revoked else "it was not renewed"
        if self._loss is None:
            return None
        return LockLost("lost", f"lost the lock {self.grant['lock']}: {self._loss}")

    def listen(self, listener: Callable[[], object]) -> None:
        """Calls `listener` once, when the lease is lost or ended."""
        if self._timer:
            self._listeners.append(listener)
        else:
            listener()

    async def confirm(self) -> None:
        """Renews a grant that may be old, as after a wait, before the holder gets it."""
        for _ in range(_CONFIRMATIONS_MAX):
            if now() - self._sent > self._ttl / 3:
                self._extend(await self._renew())

    def start(self, renew: bool) -> None:
        """Begins to watch the deadline, and to renew."""
        self._watch()
        if renew and self._timer:
            self._renewals = asyncio.create_task(self._keep())

    def _watch(self) -> None:
        if self.loss():
            self._stop()
        else:
            pause = min(self.left(), LOOK_EVERY)
            self._timer = asyncio.get_running_loop().call_later(pause, self._watch)

    def _stop(self) -> None:
        for running in (self._timer, self._renewals):
            if running:
                running.cancel()
        self._timer = self._renewals = None
        while self._listeners:
            self._listeners.pop()()

    async def _keep(self) -> None:
        while True:
            while (pause := self._sent + self._ttl / 3 - now()) > 0:
                await asyncio.sleep(min(pause, LOOK_EVERY))
            try:
                answer = await self._renew()
            except Unavailable:
                await asyncio.sleep(LOOK_EVERY)
            except TenureError as error:
                self.lose(error.detail)
                return
            else:
                self._extend(answer)

    async def _renew(self) -> Answer:
        silence = min(self._ttl / 6, Request.silence)
        request = Request("PATCH", self._path, token=self.grant["token"], silence=silence)
        return await self._servers.ask(request)

    def _extend(self, answer: Answer) -> None:
        renewed: RenewedBody = answer.body
        revoked_ms = renewed.get("revoked_ms")
        lasts_ms = renewed["ttl_ms"] if revoked_ms is None else min(renewed["ttl_ms"], revoked_ms)
        with self._mutex:
            # An answer after the deadline is too late for a holder that has the lock already.
            if self._timer is None or self.left() > 0:
                self._sent, self.revoked = answer.sent, revoked_ms is not None
                self._until = self._deadline(answer.sent, lasts_ms / 1000)

    def lose(self, why: str) -> None:
        """Tells the holder of a loss. Releases nothing, since its work may still go on."""
        with self._mutex:
            if not self.is_ended:
                self._loss = self._loss or why
        self._stop()

    async def write(self, fields: dict[str, object]) -> None:
        """Writes on the lock, if this grant still holds it."""
        request = Request("POST", f"{self._path}:write", fields, self.grant["token"], new_key())
        try:
            await self._servers.ask(request)
        except LockLost as error:
            self.lose(error.detail)
            raise

    def end(self, verb: str | None = None) -> asyncio.Task[None]:
        """Releases the lock, or reports its item as `done` or `fail`, whatever the caller does."""
        self.loss()
        self.is_ended = True
        self._stop()
        return self._servers.pool().chore(self._end(verb))

    async def _end(self, verb: str | None) -> None:
        method, path = ("POST", f"{self._path}:{verb}") if verb else ("DELETE", self._path)
        answer = await self._servers.ask(Request(method, path, {}, self.grant["token"], new_key()))
        released: ReleasedBody = answer.body
        if not verb and released["already"] and self.left() > 0:
            self._loss = self._loss or "it had ended before its release"


class Held:
    """What the holder of a lock can see, in any thread and without a request."""

    def __init__(self, lease: Lease) -> None:
        self._lease = lease

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.name} fence={self.fence} held={self.held}>"

    @property
    def name(self) -> str:
        """The name of the lock."""
        return self._lease.grant["lock"]

    @property
    def fence(self) -> int:
        """The number for your storage: greater than that of every earlier grant."""
        return self._lease.grant["fence"]

    @property
    def token(self) -> str:
        """The secret that renews and releases the lock."""
        return self._lease.grant["token"]

    @property
    def held(self) -> bool:
        """Whether the holder may rely on the lock at this moment, also right after a pause."""
        return not self._lease.loss() and not self._lease.is_ended

    @property
    def revoked(self) -> bool:
        """Whether an operator wants the lock back. It is lost when the operator's time ends."""
        return self._lease.revoked

    def check(self) -> None:
        """Raises `LockLost` unless the lock is held."""
        if not self.held:
            raise self._lease.loss() or LockLost("lost", f"the lock {self.name} was released")


class HeldItem(Held):
    """What a worker can see of its item."""

    def __init__(self, lease: Lease) -> None:
        super().__init__(lease)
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


def content(text: str | None, digits: str | None) -> bytes:
    """Data that the server sends as text if it is UTF-8, and else in hex digits."""
    return bytes.fromhex(digits) if digits else (text or "").encode()
