"""Releases a lock, or reports on its item. This is "End a lease" of docs/RETRIES.md."""

import math
from dataclasses import dataclass
from typing import Literal

from ._errors import LockLost, TenureError
from ._lease import Lease
from ._messages import KEY_LIFETIME, Request, new_key
from ._retries import ask
from ._steps import Join, Steps, log
from ._time import now

Verb = Literal["release", "done", "fail"]
# How long a program that is interrupted or has lost its lock waits for the servers.
CLEANUP_WAIT = 1.0


@dataclass(slots=True)
class _Call:
    """All calls with one verb. They share a key, so a later one learns what an earlier one did."""

    key: str
    began: float
    has_succeeded: bool = False


class Ending:
    """How the holder of a lease has tried to end it."""

    def __init__(self, lease: Lease) -> None:
        self._lease = lease
        self._calls: dict[Verb, _Call] = {}
        self.is_detached = False
        # Whether nothing is left to send.
        self.is_settled = False

    def detach(self) -> None:
        """Leaves the lease to another holder."""
        self.is_detached = self.is_settled = True
        self._lease.stop()

    def call(self, verb: Verb) -> Steps[None]:
        """Ends the lease at the holder's call. Only `done` fails if the grant has ended."""
        lease, calls = self._lease, self._calls
        lease.refuse_in_child()
        if self.is_detached:
            raise self._too_late(verb, "detach")
        lease.stop()
        if verb in calls and calls[verb].has_succeeded:
            return
        loss = lease.loss()
        others = {other: call for other, call in calls.copy().items() if other != verb}
        if verb == "done":
            if others:
                raise loss or self._too_late(verb, next(iter(others)))
            # Also after a loss: the servers may still accept it, and only their answer tells.
            yield from self._in_foreground(verb)
        elif not any(call.has_succeeded for call in others.values()):
            yield from self._in_background(verb) if loss else self._in_foreground(verb)

    def _too_late(self, verb: Verb, earlier: str) -> TenureError:
        name = self._lease.grant["lock"]
        return TenureError("ended", f"{verb}() cannot follow {earlier}() on the lock {name}")

    def leave(self, is_item: bool, error: BaseException | None) -> Steps[None]:
        """Ends the lease after its block, or repeats a call that got no answer in the block."""
        lease = self._lease
        lease.stop()
        if self.is_settled or lease.is_inherited():
            return
        is_lost, is_interrupted = lease.loss(), not isinstance(error, Exception | None)
        verb: Verb = "release"
        if self._calls:
            verb = list(self._calls)[-1]
        elif is_item and (is_lost or not is_interrupted):
            verb = "fail" if is_lost or error else "done"
        if self._calls and (is_lost or error):  # the program has waited for this call before
            lease.runtime.spawn(self._send_and_log(verb), is_cleanup=True)
        elif is_lost or is_interrupted:
            yield from self._in_background(verb)
        elif verb == "done" or (error is None and lease.left() == math.inf):
            yield from self._in_foreground(verb)  # no ttl makes up for a failure of these
        else:
            try:
                yield from self._in_foreground(verb, now() + max(lease.left(), CLEANUP_WAIT))
            except TenureError as failure:
                self._warn(verb, failure)

    def abandon(self) -> Steps[None]:
        """Releases a lease that the program never got."""
        self._lease.stop()
        yield from self._in_background("release")

    def _in_foreground(self, verb: Verb, deadline: float = math.inf) -> Steps[None]:
        try:
            yield from self._send(verb, deadline)
        except TenureError:
            raise
        except BaseException:  # a signal handler has raised, or the task is cancelled
            self._lease.runtime.spawn(self._send_and_log(verb), is_cleanup=True)
            raise

    def _in_background(self, verb: Verb) -> Steps[None]:
        lease = self._lease
        self._current(verb)
        if lease.may_have_lock_delay and lease.loss():
            self.is_settled = True  # a release would skip the delay, which is meant for this case
        else:
            yield Join(lease.runtime.spawn(self._send_and_log(verb), is_cleanup=True), CLEANUP_WAIT)

    def _send_and_log(self, verb: Verb) -> Steps[None]:
        try:
            yield from self._send(verb, math.inf)
        except TenureError as error:
            if not self._lease.loss():
                self._warn(verb, error)

    def _warn(self, verb: Verb, error: TenureError) -> None:
        log.warning("%s() of %s failed: %s", verb, self._lease.grant["lock"], error)

    def _current(self, verb: Verb) -> _Call:
        call = self._calls.get(verb) or self._calls.setdefault(verb, _Call(new_key(), now()))
        if now() >= call.began + KEY_LIFETIME:
            call.key, call.began = new_key(), now()
        return call

    def _send(self, verb: Verb, deadline: float) -> Steps[None]:
        lease, is_first = self._lease, not self._calls
        call = self._current(verb)
        method, suffix = ("DELETE", "") if verb == "release" else ("POST", f":{verb}")
        request = Request(method, lease.path + suffix, {}, lease.grant["token"], call.key)
        request.last_attempt = call.began + KEY_LIFETIME
        if deadline < now() + lease.servers.patience:
            request.deadline = lambda: deadline
        try:
            answer = yield from ask(lease.servers, request, lease.runtime)
        except LockLost:
            self.is_settled = True
            if verb == "done":
                raise
        else:
            call.has_succeeded = self.is_settled = True
            if is_first and answer.body.get("already") and verb == "release" and lease.left() > 0:
                lease.record_loss("it had ended before its release")
