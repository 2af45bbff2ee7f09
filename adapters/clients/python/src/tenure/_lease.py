"""A grant, and until when its holder may rely on it.

Signal handlers and finalizers can interrupt any line, and then use the same lease. So it has no
mutex: each change is one assignment, and a loss is final whatever a renewal writes afterwards.
"""

import contextlib
import math
import os
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol

from ._cluster.messages import FIRST_TIMEOUT, Answer, Request, change
from ._cluster.retries import ask
from ._cluster.routes import Route, lock_route
from ._cluster.servers import Servers
from ._cluster.withdrawals import Withdrawals
from ._errors import LockLost, TenureError, Unavailable
from ._names import lock_name
from ._schema import GrantBody, RenewedBody
from ._steps import Sleep, Spawner, Steps, log
from ._time import millis, now

if TYPE_CHECKING:
    from ._attachment import Attachment

# The clocks of client and cluster may each be off by 500 parts per million.
_TRUSTED = 0.999
_TIME_TO_STOP_MAX = 4.0
_CONFIRMATIONS_MAX = 3
_TTL_MIN = 0.5
# How often a renewal looks whether the one before it has ended.
_RENEWAL_POLL = 0.02
_EXPIRED = "it was not renewed"


def _reliable(lasts: float, ttl: float) -> float:
    return lasts * _TRUSTED - min(ttl / 4, _TIME_TO_STOP_MAX)


class Runtime(Spawner, Protocol):
    """Where the background work of a lease runs: in threads, or in an event loop."""

    has_threads: bool

    def watch(self, lease: "Lease") -> None:
        """Calls `on_alarm` of the lease whenever its `alarm` has passed."""

    def unwatch(self, lease: "Lease") -> None:
        """Forgets the lease."""

    def caller(self) -> object:
        """The running thread, greenlet or task."""

    def withdrawals(self, servers: Servers) -> Withdrawals:
        """The queue of this client."""


class Lease:
    """This is "Renew a lease" of docs/internals/retries.md."""

    def __init__(self, servers: Servers, runtime: Runtime, grant: GrantBody, sent: float) -> None:
        self.servers, self.runtime, self.grant = servers, runtime, grant
        self.revoked = False
        self.may_have_lock_delay = False
        # The minimum time, which its release names.
        self.at_least = 0.0
        self.attachment: Attachment | None = None
        self.is_ended = False
        # The time at which the timer must look at this lease.
        self.alarm = math.inf
        self._pid = os.getpid()
        self._ttl = (grant["ttl_ms"] or math.inf) / 1000
        self._sent, self._received = sent, now()
        self._until = self._deadline(sent, grant.get("remaining_ms"))
        self._loss: str | None = None
        self._owner: weakref.ref[object] | None = None
        self._is_started = self._has_notified = self._is_renewing = self._is_to_expire = False
        self._listeners: list[Callable[[], object]] = []
        # The renewal that is under way, and the number of the last one that was answered.
        self._renewer: dict[None, object] = {}
        self._renewal = 0

    def route(self, verb: str = "") -> Route:
        """The route of the lock, as its grant names it."""
        return lock_route(lock_name(self.grant["lock"]), verb)

    def _deadline(self, sent: float, *limits_ms: int | None) -> float:
        lasts = min([self._ttl, *(ms / 1000 for ms in limits_ms if ms is not None)])
        return sent + _reliable(lasts, self._ttl)

    def left(self) -> float:
        """The time until the loss, unless a renewal is answered before."""
        present = now()
        return self._until - present

    def age(self) -> float:
        """How long ago the lock was granted, at least."""
        return (now() - self._received) * _TRUSTED

    def is_inherited(self) -> bool:
        """Whether this process is a fork of the holder, which may release the lock unnoticed."""
        return self._pid != os.getpid()

    def loss(self) -> LockLost | None:
        """The loss, if there was one before the holder ended the lease. It is final."""
        if self.is_inherited():
            self._loss = "after a fork only the parent holds it"
        elif self._loss is None and self.left() <= 0 and not self.is_ended:
            self._loss = "an operator revoked it" if self.revoked else _EXPIRED
        if self._loss is None:
            return None
        return LockLost("lost", f"lost the lock {self.grant['lock']}: {self._loss}")

    def listen(self, listener: Callable[[], object]) -> None:
        """Calls `listener` once, when the lease is lost or ended."""
        self._listeners.append(listener)
        if self._has_notified:
            self._notify()

    def unlisten(self, listener: Callable[[], object]) -> None:
        """Removes a listener, unless it has been called."""
        with contextlib.suppress(ValueError):
            self._listeners.remove(listener)

    def _notify(self) -> None:
        self._has_notified = True
        self.runtime.unwatch(self)
        while self._listeners and not self.is_inherited():
            try:
                listener = self._listeners.pop()
            except IndexError:  # another thread has taken it
                return
            listener()

    def confirm(self, ends: float) -> Steps[None]:
        """Renews a grant that may be old, as after a wait, before the holder gets it."""
        for _ in range(_CONFIRMATIONS_MAX):
            if now() - self._sent <= self._ttl / 3:
                return
            self.extend((yield from self._ask_renewal(None, ends)))

    def start(self, owner: object | None) -> None:
        """Begins to watch the deadline, and to renew as long as `owner` exists."""
        self._owner = None if owner is None else weakref.ref(owner)
        self._is_started, self._is_to_expire = True, owner is None
        self._set_alarm()

    def is_renewed(self) -> bool:
        """Whether the client will renew it."""
        return self._owner is not None and self._owner() is not None and not self._has_notified

    def let_expire(self) -> None:
        """Ends the renewals. The holder learns of the loss at its usual time."""
        self._owner = None
        if self.attachment:
            self.attachment.stop()

    def _set_alarm(self) -> None:
        is_planned = self._owner is not None and not self._is_renewing
        self.alarm = min(self._until, self._sent + self._ttl / 3 if is_planned else math.inf)
        if self.alarm < math.inf and not self._has_notified:
            self.runtime.watch(self)

    def on_alarm(self) -> bool:
        """Reports a loss that is due. Returns whether the caller must run `renew`."""
        if self.is_ended or self.loss():
            self.lose(_EXPIRED, self._warn_in_background)
            return False
        if self._is_renewing or self._owner is None or now() < self._sent + self._ttl / 3:
            return False
        if self._owner() is None:
            self._owner = None
            self._warn_in_background(
                f"the lock {self.grant['lock']} is no longer renewed, because the program has no "
                "reference to it: write `lock = client.lock(...).acquire(...)` and keep `lock` "
                "until the work ends, or write `with client.lock(...):`"
            )
        self._is_renewing = self._owner is not None
        self.alarm = self._until
        return self._is_renewing

    def _warn_in_background(self, text: str) -> None:
        """A log handler may block, above all in an outage, and the timer must not."""

        def warn() -> Steps[None]:
            log.warning(text)
            yield from ()

        self.runtime.spawn(warn(), is_cleanup=True)

    def renew(self) -> Steps[None]:
        """Repeats a renewal until it is answered, or the lease is lost or ended."""
        job = object()
        try:
            yield from self._begin_renewal(job, math.inf)
            self.extend((yield from self._ask_renewal(self._renewal_deadline, math.inf)))
        except Unavailable as error:
            if not self.is_ended and not self.is_inherited():
                log.warning("could not renew the lock %s: %s", self.grant["lock"], error.detail)
        except Exception as error:
            self.lose(error.detail if isinstance(error, TenureError) else repr(error))
        finally:
            self._is_renewing = False
            self._end_renewal(job)

    def renew_by_hand(self, ttl: float | None, ends: float) -> Steps[None]:
        """Renews at the holder's call. The servers keep `ttl` for later renewals."""
        if ttl is not None and ttl < _TTL_MIN:  # the lock would be lost before a server refuses it
            raise ValueError(f"ttl must be at least {millis(_TTL_MIN)}")
        job, ends = object(), min(ends, now() + self.servers.patience)
        try:
            yield from self._begin_renewal(job, ends)
            if ttl is not None and self._ttl < math.inf:
                # A shorter ttl may take effect although its answer never arrives.
                ttl = max(ttl, self.at_least)
                self._ttl = min(self._ttl, ttl)
                self._until = min(self._until, now() + _reliable(ttl, ttl))
                self._set_alarm()
            self.extend((yield from self._ask_renewal(self._renewal_deadline, ends, ttl)))
        except LockLost as error:
            self.lose(error.detail)
        except Unavailable:
            if not self.loss() and not self.is_ended:
                raise
        finally:
            self._end_renewal(job)

    def _begin_renewal(self, job: object, ends: float) -> Steps[None]:
        """Renewals never overlap, or an older answer could undo a shorter ttl."""
        while self._renewer.setdefault(None, job) is not job:
            if now() >= min(ends, self._renewal_deadline()):
                raise Unavailable("unavailable", "no server has answered the previous renewal")
            yield Sleep(_RENEWAL_POLL)

    def _end_renewal(self, job: object) -> None:
        self._set_alarm()
        if self._renewer.get(None) is job:
            self._renewer.clear()

    def _renewal_deadline(self) -> float:
        return -math.inf if self.is_ended or self.loss() else self._until

    def _ask_renewal(
        self, deadline: Callable[[], float] | None, ends: float, ttl: float | None = None
    ) -> Steps[Answer]:
        timeout, token = min(self._ttl / 6, FIRST_TIMEOUT), self.grant["token"]
        request = Request("PATCH", self.route(), token=token, timeout=timeout, deadline=deadline)
        request.overlaps, request.ends = True, ends
        if ttl is not None:
            request.fields = {"ttl": millis(ttl), "follows": self._renewal}
        return ask(self.servers, request, self.runtime)

    def extend(self, answer: Answer) -> None:
        """Takes the answer to a renewal."""
        # An answer after the deadline is too late for a holder that has the lock already.
        if self._is_started and self.loss():
            return
        renewed: RenewedBody = answer.body
        revoked_ms, self._renewal = renewed.get("revoked_ms"), renewed.get("renewal") or 0
        # A revocation caps the answer's ttl, and the margin must not shrink with that.
        if revoked_ms is None or self._ttl == math.inf:
            self._ttl = renewed["ttl_ms"] / 1000
        self._sent, self.revoked = answer.sent, revoked_ms is not None
        limits_ms = (renewed["ttl_ms"], renewed.get("remaining_ms"), revoked_ms)
        self._until = self._deadline(answer.sent, *limits_ms)

    def lose(self, why: str, warn: Callable[[str], object] = log.warning) -> None:
        """Tells the holder of a loss. Releases nothing, since its work may still go on."""
        is_news = not self.is_ended and not self._has_notified and not self.is_inherited()
        if not self.is_ended:
            self.record_loss(why)
        self._notify()
        if is_news and not (self._is_to_expire and self._loss == _EXPIRED):
            warn(f"lost the lock {self.grant['lock']}: {self._loss}")

    def record_loss(self, why: str) -> None:
        """Makes `loss` report this reason, unless it has one."""
        self._loss = self._loss or why

    def stop(self) -> None:
        """Ends the renewals. A lease that is not lost by now is not lost later."""
        if self.loss():
            self.lose(_EXPIRED)
        self.is_ended = True
        self._notify()

    def write(self, value: str, ends: float) -> Steps[None]:
        """Writes on the lock, if this grant still holds it."""
        self.refuse_in_child()
        request = change("POST", self.route(":write"), {"value": value}, ends, self.grant["token"])
        try:
            yield from ask(self.servers, request, self.runtime)
        except LockLost as error:
            self.lose(error.detail)
            raise

    def refuse_in_child(self) -> None:
        """Keeps a forked process from changing the lock of its parent."""
        if self.is_inherited():
            raise RuntimeError("a lock does not survive a fork: only the parent holds it")
