"""Gets the grant for a claim, and withdraws a claim that the program has given up."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from ._endings import CLEANUP_WAIT, Ending
from ._errors import LockLost, TenureError, Unavailable
from ._lease import Lease, Runtime
from ._messages import WAIT_MAX, Answer, Request, change, new_key
from ._names import lock_name
from ._retries import ask
from ._schema import GrantBody, TicketBody
from ._servers import Servers
from ._settings import default_holder
from ._steps import Join, Sleep, Steps, log
from ._time import now

# How often a claim begins again after its wait, if its grants end before they arrive.
_MISSES_MAX = 2
# A lock with ttl=connection looks like a lease with this ttl, which its server renews every 3.3 s.
_CONNECTION_TTL_MS = 10_000
_CONNECTION_PROBE = 4.0


@dataclass(slots=True)
class ClaimSpec:
    """A claim that is not sent yet."""

    servers: Servers
    path: str
    fields: Mapping[str, object]
    wait: float
    renew: bool = True
    names: tuple[str, ...] = ()
    shared: bool = False
    permits: int = 0
    """The permits that it takes of each of `names`, if these are semaphores."""
    capacity: int | None = None
    reentrant: bool = False
    value: str | None = None
    """What the winner of an election publishes."""
    token: str | None = field(default=None, repr=False)
    """The token of the grant to adopt."""


def obtain(spec: ClaimSpec, runtime: Runtime, wait: float) -> Steps[Lease]:
    """Waits for the grant. If it is interrupted, it leaves neither ticket nor grant."""
    fields = {**spec.fields, "holder": spec.fields["holder"] or default_holder()}
    until, misses = now() + wait, 0
    while True:
        is_capped = until - now() > WAIT_MAX
        request = Request("POST", spec.path, fields, key=new_key())
        request.waits_until = until if wait else None
        try:
            return (yield from _claim(spec, runtime, request))
        except TenureError as error:
            # The grant ended before the client heard of it, or the longest wait is over.
            if error.code in ("over", "lost") and misses < _MISSES_MAX:
                misses += now() >= until
            elif not is_capped or error.code not in ("wait-timeout", "no-item") or now() >= until:
                raise


def _claim(spec: ClaimSpec, runtime: Runtime, request: Request) -> Steps[Lease]:
    sent, lease = now(), None
    try:
        grant: GrantBody = (yield from ask(spec.servers, request, runtime)).body
        if spec.path.endswith(":take") and not grant.get("item"):
            raise LockLost("lost", "the attempt had ended when its answer arrived")
        lease = _lease(spec, runtime, grant, sent)
        if spec.renew or request.waits_until or lease.left() <= 0:
            yield from lease.confirm()
        return lease
    except BaseException as error:
        is_refused = isinstance(error, TenureError) and not isinstance(error, Unavailable)
        if not is_refused or (lease and not isinstance(error, LockLost)):
            job = runtime.spawn(_withdraw(spec, runtime, request), is_cleanup=True)
            if not isinstance(error, GeneratorExit | Unavailable):
                yield Join(job, CLEANUP_WAIT)
        raise


def _lease(spec: ClaimSpec, runtime: Runtime, grant: GrantBody, sent: float) -> Lease:
    # The servers know several locks by the name that sorts first.
    is_set = "all" in spec.fields
    path = spec.servers.lock_path(lock_name(grant["lock"])) if is_set else spec.path
    lease = Lease(spec.servers, runtime, path, grant, sent)
    lease.may_have_lock_delay = "lock_delay" in spec.fields or spec.token is not None
    return lease


def _withdraw(spec: ClaimSpec, runtime: Runtime, claim: Request) -> Steps[None]:
    """Repeats a claim to learn its ticket or grant, and ends that.

    Closing the connection is not enough: a claim with a key keeps its position, and its grant.
    """
    servers = spec.servers
    fields = {**claim.fields, "async": True, "wait": "1ms" if claim.waits_until else None}
    request = replace(claim, fields=fields, waits_until=None)
    try:
        while (answer := (yield from ask(servers, request, runtime))).status == 202:
            waiting: TicketBody = answer.body
            path = f"{servers.root}/tickets/{waiting['ticket']}"
            try:
                yield from ask(servers, change("DELETE", path, {}), runtime)
                return
            except TenureError as error:
                if error.code != "no-such-ticket":
                    raise
        yield from Ending(_lease(spec, runtime, answer.body, answer.sent)).call("release")
    except TenureError as error:
        log.info("the withdrawal of a claim at %s ended with: %s", spec.path, error)


def adopt(spec: ClaimSpec, runtime: Runtime, token: str) -> Steps[tuple[ClaimSpec, Lease]]:
    """Verifies a grant to learn its mode, and renews it to learn its deadline, if it has one."""
    servers = spec.servers
    answer = yield from ask(servers, Request("POST", f"{spec.path}:verify", token=token), runtime)
    found = answer.body
    if not found["held"]:
        raise LockLost("lost", f"the grant of {spec.names[0]} has ended")
    spec = replace(spec, shared=found["mode"] == "shared", permits=found.get("permits") or 0)
    spec.capacity = found.get("capacity")
    try:
        answer = yield from ask(servers, Request("PATCH", spec.path, token=token), runtime)
    except TenureError as error:
        if error.code != "not-leased":
            raise
    if answer.body.get("ttl_ms") == _CONNECTION_TTL_MS:
        answer = yield from _refuse_if_connected(spec, runtime, answer)
    body = answer.body
    grant = GrantBody(
        lock=body["lock"], token=token, fence=body["fence"], ttl_ms=body.get("ttl_ms"), holder=""
    )
    grant["remaining_ms"] = body.get("remaining_ms")
    lease = _lease(spec, runtime, grant, answer.sent)
    if grant["ttl_ms"]:
        lease.extend(answer)
    yield from lease.confirm()
    return spec, lease


def _refuse_if_connected(spec: ClaimSpec, runtime: Runtime, first: Answer) -> Steps[Answer]:
    """Renews again after a pause. Only its server's renewals reveal a lock with ttl=connection."""
    yield Sleep(_CONNECTION_PROBE)
    second = yield from ask(spec.servers, Request("PATCH", spec.path, token=spec.token), runtime)
    if (second.body.get("renewal") or 0) > (first.body.get("renewal") or 0) + 1:
        raise TenureError(
            "not-leased",
            f"another process renews the lock {spec.names[0]}, and may end it without notice: "
            "take it without ttl=connection, and detach it before the adoption",
        )
    return second
