"""Gets the grant for a claim, or adopts one."""

import functools
import math
import os
import socket
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from ._cluster.messages import SHORT_WAIT_MAX, Answer, Request, new_key
from ._cluster.retries import ask
from ._cluster.routes import NameChanged, Route, lock_route
from ._cluster.servers import Servers
from ._errors import LockLost, TenureError, Unavailable
from ._lease import Lease, Runtime
from ._modes import short_name
from ._schema import GrantBody
from ._steps import Join, Sleep, Steps
from ._time import now

# After how long a server answers a claim that still waits.
_ASK_AGAIN = 2.0
# How long an interrupted claim waits for its withdrawal.
_WITHDRAWAL_WAIT = 0.1
# How often a claim begins again after its wait, if its grants end before they arrive.
_MISSES_MAX = 2
# A lock with ttl=connection looks like a lease with this ttl, which its server renews every 3.3 s.
_CONNECTION_TTL_MS = 10_000
_CONNECTION_PROBE = 4.0


@dataclass(slots=True)
class ClaimSpec:
    """A claim that is not sent yet."""

    servers: Servers
    route: Route
    fields: Mapping[str, object]
    wait: float
    timeout: float = math.inf
    renew: bool = True
    names: tuple[str, ...] = ()
    modes: Mapping[str, str] = field(default_factory=dict)
    """The mode of each of `names`, if the client knows it."""
    permits: int = 0
    """The permits that it takes of each of `names`, if these are semaphores."""
    capacity: int | None = None
    is_exclusive_pool: bool = False
    reentrant: bool = False
    at_least: float = 0
    lock_delay: float = 0
    release_on_exit: bool = False
    value: str | None = None
    """What the winner of an election publishes."""
    token: str | None = field(default=None, repr=False)
    """The token of the grant to adopt."""
    replaces_token: bool = False
    """Whether the adoption is exclusive."""


def obtain(spec: ClaimSpec, runtime: Runtime, wait: float, ends: float) -> Steps[Lease]:
    """Waits for the grant. If it is interrupted, it leaves neither ticket nor grant."""
    if spec.at_least > 24 * 3600:  # the servers would grant the ttl, and refuse the release
        raise TenureError("bad-value", "at_least must be at most 24 hours")
    fields = {**spec.fields, "holder": spec.fields["holder"] or default_holder()}
    if spec.value:
        fields["value"] = spec.value
    until, misses = now() + wait, 0
    # A silent server must leave enough of the program's timeout for another.
    ask_again = max(min(_ASK_AGAIN, (ends - now()) / 3), 0.001)
    while True:
        is_long = until - now() > SHORT_WAIT_MAX
        request = Request("POST", spec.route, fields, key=new_key(), ends=ends)
        if wait:
            request.waits_until, request.has_long_wait = until, is_long
            request.poll = ask_again
        try:
            return (yield from _claim(spec, runtime, request))
        except TenureError as error:
            # The grant ended before the client heard of it, or the longest wait is over.
            if error.code in ("over", "lost") and misses < _MISSES_MAX:
                misses += now() >= until
            elif not is_long or error.code not in ("wait-timeout", "no-item") or now() >= until:
                raise


def default_holder() -> str:
    """The name under which others see this process."""
    return f"{_host()}:{os.getpid()}"


@functools.cache
def _host() -> str:
    """With the process, it is within the servers' limit of 128 bytes for a holder."""
    return socket.gethostname().encode(errors="replace")[:110].decode(errors="ignore")


def _claim(spec: ClaimSpec, runtime: Runtime, request: Request) -> Steps[Lease]:
    sent, lease = now(), None
    try:
        grant: GrantBody = (yield from ask(spec.servers, request, runtime)).body
        if spec.route.template.endswith(":take") and not grant.get("item"):
            raise LockLost("lost", "the attempt had ended when its answer arrived")
        lease = _lease(spec, runtime, grant, sent + request.queued)
        if spec.renew or request.waits_until or lease.left() <= 0:
            yield from lease.confirm(request.ends)
        return lease
    except BaseException as error:
        is_refused = isinstance(error, TenureError) and not isinstance(error, Unavailable)
        is_granted = lease or isinstance(error, NameChanged)
        may_remain = not is_refused or (is_granted and not isinstance(error, LockLost))
        if may_remain and request.uncertain_attempts and request.key:
            servers, is_static = spec.servers, spec.fields["ttl"] == "none"
            withdrawn = runtime.withdrawals(servers).add(servers, runtime, request.key, is_static)
            if not isinstance(error, GeneratorExit | Unavailable):
                yield Join(withdrawn, _WITHDRAWAL_WAIT)
        raise


def _lease(spec: ClaimSpec, runtime: Runtime, grant: GrantBody, sent: float) -> Lease:
    lease = Lease(spec.servers, runtime, grant, sent)
    has_delay = "lock_delay" in spec.fields or "lock_delay_ms" in spec.fields
    lease.may_have_lock_delay = has_delay or spec.token is not None
    lease.at_least = spec.at_least
    return lease


def adopt(spec: ClaimSpec, runtime: Runtime, ends: float) -> Steps[tuple[ClaimSpec, Lease]]:
    """Verifies a grant to learn its mode. Then exchanges it, or renews it to learn its deadline."""
    servers, token = spec.servers, spec.token or ""
    verify = Request("POST", lock_route(spec.names[0], ":verify"), token=token, ends=ends)
    answer = yield from ask(servers, verify, runtime)
    found = answer.body
    if not found["held"]:
        raise LockLost("lost", f"the grant of {spec.names[0]} has ended")
    modes = dict.fromkeys(spec.names, "ex" if found.get("permits") else short_name(found["mode"]))
    spec = replace(spec, modes=modes, permits=found.get("permits") or 0)
    spec.capacity = found.get("capacity")
    if spec.replaces_token:
        return spec, (yield from _exchange(spec, runtime, ends))
    renewal = Request("PATCH", spec.route, token=token, ends=ends)
    try:
        answer = yield from ask(servers, renewal, runtime)
    except TenureError as error:
        if error.code != "not-leased":
            raise
    if answer.body.get("ttl_ms") == _CONNECTION_TTL_MS:
        renewal.ends += _CONNECTION_PROBE
        answer = yield from _refuse_if_connected(spec, runtime, renewal, answer)
    body = answer.body
    grant = GrantBody(
        lock=body["lock"], token=token, fence=body["fence"], ttl_ms=body.get("ttl_ms"), holder=""
    )
    grant["remaining_ms"] = body.get("remaining_ms")
    lease = _lease(spec, runtime, grant, answer.sent)
    if grant["ttl_ms"]:
        lease.extend(answer)
    yield from lease.confirm(renewal.ends)
    return spec, lease


def _exchange(spec: ClaimSpec, runtime: Runtime, ends: float) -> Steps[Lease]:
    """Gets a grant with a new token and fence. Only a retry has the same key, and gets it again."""
    request = Request("PATCH", spec.route, {"adopt": True}, spec.token, new_key(), ends=ends)
    sent = now()
    try:
        grant: GrantBody = (yield from ask(spec.servers, request, runtime)).body
    except TenureError as error:
        if error.code != "over":
            raise
        raise LockLost("lost", error.detail) from error
    lease = _lease(spec, runtime, grant, sent)
    yield from lease.confirm(ends)
    return lease


def _refuse_if_connected(
    spec: ClaimSpec, runtime: Runtime, renewal: Request, first: Answer
) -> Steps[Answer]:
    """Renews again after a pause. Only its server's renewals reveal a lock with ttl=connection."""
    yield Sleep(_CONNECTION_PROBE)
    second = yield from ask(spec.servers, renewal, runtime)
    if (second.body.get("renewal") or 0) > (first.body.get("renewal") or 0) + 1:
        raise TenureError(
            "not-leased",
            f"another process renews the lock {spec.names[0]}, and may end it without notice: "
            "take it without ttl=connection, and detach it before the adoption",
        )
    return second
