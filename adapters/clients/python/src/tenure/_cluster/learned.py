"""The servers of a group that answers have named: the members, or the owner of the client's zone.

In the client's network their addresses may be unreachable, or belong to another cluster, which
would grant the same lock a second time. So a server gets requests, and the API key, only after it
has named the same group.
"""

import math
from collections.abc import Sequence

from .._settings.addresses import Address, is_loopback, split
from .._settings.sources import Settings
from .._steps import Failed, Sleep, Spawner, Steps, log
from .._time import now
from .hosts import Host, Server
from .messages import TIMEOUT_MAX
from .readiness import check_ready

_CHECK_TIMEOUT = 5.0
# The least time between two checks. The short one applies while requests fail.
_CHECK_INTERVAL, _RECOVERY_INTERVAL = 60.0, 1.0


class LearnedGroup:
    """Finds a ready server of one group."""

    def __init__(self, settings: Settings, group: str) -> None:
        self._settings, self.group = settings, group
        self.hosts: list[Host] = []
        # The first server that passed its check, unless it has failed since.
        self.server: Server | None = None
        self._has_served = False
        # When the last check began.
        self._checked = -math.inf
        # A check that began before this time is repeated after a second, because requests fail.
        self._urgent_until = -math.inf

    def set_addresses(self, addresses: list[str], source: Host, configured: Sequence[Host]) -> None:
        """Takes the addresses that `source` has named, except those that are `configured`."""
        is_tls = split(source.address.url).is_tls
        known = {host.address.url: host for host in self.hosts}
        skipped = {host.address.url for host in configured}
        urls = (f"{'https' if is_tls else 'http'}://{address}" for address in addresses)
        self.hosts = [
            known.get(url)
            or Host(self._settings, Address(url), source.is_meant_for_key, self.group)
            for url in urls
            if url not in skipped and (is_tls or is_loopback(split(url).host))
        ]

    def retire(self) -> None:
        """Ends the checks, because another group has taken its place."""
        self._urgent_until = -math.inf

    def note_served(self, server: Server) -> None:
        """Takes note of the server that told the outcome of a request."""
        self._has_served = self._has_served or self.server is server
        self._urgent_until = min(self._urgent_until, now())

    def forget_old_check(self) -> None:
        """Makes the next failure start a check, unless one has just begun."""
        if now() >= self._checked + _RECOVERY_INTERVAL:
            self.server = None

    def note_failure(self, server: Server, spawner: Spawner) -> None:
        """Stops using its server if that has failed, and looks for one if there is none."""
        if self.server is server:
            self.server = None
        # A server that passes its check and fails every request must not cost an attempt each time.
        is_urgent = self._has_served or server.host.group != self.group
        is_repeated = self._checked < self._urgent_until
        if is_urgent:
            self._urgent_until = now() + TIMEOUT_MAX  # the next attempt may hang so long
        if self.is_check_due(_RECOVERY_INTERVAL if is_urgent else _CHECK_INTERVAL):
            self.check_all(spawner)
        elif not is_repeated:
            self._repeat_if_urgent(spawner)

    def is_check_due(self, interval: float = _CHECK_INTERVAL) -> bool:
        """Whether it has no server, and has not looked for one lately."""
        return not self.server and now() >= self._checked + interval

    def check_all(self, spawner: Spawner) -> None:
        """Checks all addresses at once, in the background."""
        self._checked = now()
        for host in self.hosts:
            spawner.spawn(self._check_host(host, spawner), is_optional=True)
        self._repeat_if_urgent(spawner)

    def _repeat_if_urgent(self, spawner: Spawner) -> None:
        checked = self._checked

        def repeat() -> Steps[None]:
            yield Sleep(_RECOVERY_INTERVAL)
            if self._checked == checked < self._urgent_until and not self.server:
                self.check_all(spawner)

        if self.hosts and checked < self._urgent_until:
            spawner.spawn(repeat(), is_optional=True)

    def _check_host(self, host: Host, spawner: Spawner) -> Steps[None]:
        try:
            yield from host.resolve(spawner, _CHECK_TIMEOUT)
        except Failed as failure:
            log.info("GET %s/readyz failed: %s", host.address.url, failure)
        else:
            for server in host.servers:
                spawner.spawn(self._check(server, spawner), is_optional=True)

    def _check(self, server: Server, spawner: Spawner) -> Steps[None]:
        try:
            yield from check_ready(self._settings, spawner, server, self.group, _CHECK_TIMEOUT)
            self.server = self.server or server
        except Failed as failure:
            log.info("GET /readyz at %s failed: %s", server, failure)
            server.host.resolve_again()
