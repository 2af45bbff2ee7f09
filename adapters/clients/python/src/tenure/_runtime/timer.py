"""One timer for all leases of a process or an event loop."""

import math
from collections import deque
from dataclasses import dataclass, field

from .._cluster.retries import refresh_members
from .._cluster.servers import Servers
from .._lease import Lease
from .._steps import Spawner, Steps
from .._time import now

# Timers stand still while the machine is suspended, so no wait for a deadline is longer.
TICK = 1.0
# Each may need a thread.
_RENEWALS_MAX = 64


@dataclass(slots=True)
class _Renewals:
    """The leases of one client whose renewal is due, and the jobs that renew them."""

    due: deque[Lease] = field(default_factory=deque)
    jobs: set[object] = field(default_factory=set)


class Timer:
    """Decides what is due. Its runtime calls `tick` at the time `next_tick`."""

    def __init__(self) -> None:
        self.next_tick = math.inf
        self._leases: set[Lease] = set()
        self._renewals: dict[Servers, _Renewals] = {}
        self._was_used = False

    def add(self, lease: Lease) -> bool:
        """Watches a lease. Returns whether the runtime must call `tick` at once."""
        self._leases.add(lease)
        self._was_used = True
        return lease.alarm < self.next_tick

    def remove(self, lease: Lease) -> None:
        """Forgets a lease."""
        self._leases.discard(lease)

    def renewed(self) -> list[str]:
        """The names of the locks that it renews."""
        return sorted(lease.grant["lock"] for lease in self._leases.copy() if lease.is_renewed())

    def let_expire(self) -> None:
        """Ends the renewals of all leases. Their losses are still reported."""
        for lease in self._leases.copy():
            lease.let_expire()
        for renewals in self._renewals.values():
            renewals.due.clear()

    def tick(self, spawner: Spawner) -> None:
        """Reports losses and starts renewals. It waits for neither."""
        self.next_tick = math.inf  # so that a lease that is added meanwhile causes another tick
        present, leases = now(), self._leases.copy()
        # A program that takes one short lock after another does not wake the timer for each.
        earliest = present + TICK if leases or self._was_used else math.inf
        self._was_used = False
        for lease in leases:
            if lease.alarm <= present and lease.on_alarm():
                self._renewals.setdefault(lease.servers, _Renewals()).due.append(lease)
            if lease.alarm < earliest and lease in self._leases:
                earliest = lease.alarm
        for servers in {lease.servers for lease in leases if lease.is_renewed()}:
            refresh_members(servers, spawner)
        for servers, renewals in list(self._renewals.items()):
            if not renewals.due and not renewals.jobs:
                del self._renewals[servers]
            _add_job(renewals, spawner)
        self.next_tick = earliest


def _add_job(renewals: _Renewals, spawner: Spawner) -> None:
    if renewals.due and len(renewals.jobs) < _RENEWALS_MAX:
        spawner.spawn(_renew(renewals, spawner))


def _renew(renewals: _Renewals, spawner: Spawner) -> Steps[None]:
    job = object()
    renewals.jobs.add(job)
    try:
        while len(renewals.jobs) <= _RENEWALS_MAX:
            try:
                lease = renewals.due.popleft()
            except IndexError:
                return
            # Jobs start jobs: beside computing threads, one thread cannot start them all in time.
            _add_job(renewals, spawner)
            yield from lease.renew()
    finally:
        renewals.jobs.discard(job)
