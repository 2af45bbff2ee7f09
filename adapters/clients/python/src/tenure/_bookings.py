"""Bookings that wait without a client."""

import math
from dataclasses import dataclass
from typing import Literal

from ._cluster.messages import change
from ._cluster.retries import ask
from ._cluster.routes import Route, lock_route
from ._cluster.servers import Servers
from ._grants import default_holder
from ._names import Name, Pairs, lock_name, pairs
from ._steps import Spawner, Steps
from ._time import Duration, end_of, millis, seconds, timeout_seconds

Pick = Literal["first", "random", "round-robin"]


@dataclass(frozen=True)
class Booking:
    """A `queued` booking has a `ticket` and a `position`, a granted one a `name` and a `fence`."""

    queued: bool
    name: str | None = None
    fence: int | None = None
    ticket: str | None = None
    position: int | None = None


def book_when_free(
    servers: Servers,
    spawner: Spawner,
    name: Name | None = None,
    *,
    labels: Pairs | None = None,
    owner: str,
    ttl: Duration,
    wait: Duration | None = None,
    pick: Pick | None = None,
    priority: int | None = None,
    tolerates: Pairs | None = None,
    timeout: Duration | None = None,
) -> Steps[Booking]:
    """Books a lock, or one with these `labels`, and returns at once. Nothing renews it.

    If the lock is held, the booking waits without this program, for `wait` or 30 days.
    After `Unavailable` or an interrupt it may exist.
    """
    if (name is None) == (labels is None):
        raise TypeError("give either the name of a lock or `labels`")
    waits = timeout_seconds("wait", wait)
    fields = {
        "detached": True,
        "holder": servers.holder or default_holder(),
        "owner": owner,
        "ttl": millis(seconds("ttl", ttl)),
        "wait": None if waits == math.inf else millis(waits),
        "labels": pairs("labels", labels),
        "any": pick if labels is None else pick or "first",
        "priority": priority,
        "tolerates": pairs("tolerates", tolerates),
    }
    route = Route("/locks") if name is None else lock_route(lock_name(name))
    request = change("POST", route, fields, end_of(timeout))
    request.is_async = True
    body = (yield from ask(servers, request, spawner)).body
    if "fence" in body:
        return Booking(False, name=body["lock"], fence=body["fence"])
    return Booking(True, ticket=body["ticket"], position=body["position"])


def cancel_booking(
    servers: Servers,
    spawner: Spawner,
    name: Name | None = None,
    *,
    labels: Pairs | None = None,
    owner: str,
    timeout: Duration | None = None,
) -> Steps[bool]:
    """Ends a booking of `book_when_free`, even if it has begun. Returns whether there was one."""
    lock = None if name is None else lock_name(name)
    fields = {"owner": owner, "lock": lock, "labels": pairs("labels", labels)}
    request = change("DELETE", Route("/bookings"), fields, end_of(timeout))
    body = (yield from ask(servers, request, spawner)).body
    return bool(body["cancelled"] or body["released"])
