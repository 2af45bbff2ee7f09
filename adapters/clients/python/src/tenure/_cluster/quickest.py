"""Finds a configured server that answers clearly sooner than the one in use."""

import contextlib

from .._settings.sources import Settings
from .._steps import Failed, Spawner, Steps, log
from .._time import now
from .hosts import Host, Server
from .readiness import check_ready

# The short interval precedes the first measurement, and one that may confirm a gain.
_INTERVAL, _EARLY_INTERVAL = 300.0, 10.0
_TIMEOUT = 5.0
# A smaller gain does not count, so that clients stay spread over the servers of one site.
_GAIN_MIN, _GAIN_SHARE = 0.002, 0.2


class Quickest:
    """Answers start the measurements, so an idle client sends nothing."""

    def __init__(self, settings: Settings, hosts: list[Host]) -> None:
        self._settings, self._hosts = settings, hosts
        self._due = now() + _EARLY_INTERVAL
        self._chosen: Server | None = None
        # The servers that were quicker in the last measurement.
        self._winners: set[Server] = set()
        # Those that were chosen, and have not served since. A quorum-only server is ready, too.
        self._unproven: set[Server] = set()

    def server(self) -> Server | None:
        """The one that has won twice in a row, unless it has failed or left its name since."""
        chosen = self._chosen
        return chosen if chosen and chosen in chosen.host.servers else None

    def note_served(self, server: Server) -> None:
        """Lets it be chosen again."""
        self._unproven.discard(server)

    def note_failure(self, server: Server) -> None:
        """Forgets the comparisons, since the client may be changing servers."""
        self._winners = set()
        if self._chosen is server:
            self._chosen, self._due = None, now() + _EARLY_INTERVAL

    def measure_if_due(self, own: Server, group: str, spawner: Spawner) -> None:
        """Compares the servers of this group with `own`, in the background."""
        if now() >= self._due and sum(len(host.servers) for host in self._hosts) > 1:
            self._due = now() + _INTERVAL
            spawner.spawn(self._measure(own, group, spawner), is_optional=True)

    def _measure(self, own: Server, group: str, spawner: Spawner) -> Steps[None]:
        """Asks one at a time, or the handshake with one would count against another."""
        times: dict[Server, float] = {}
        for host in self._hosts:
            with contextlib.suppress(Failed):
                yield from host.resolve(spawner, _TIMEOUT)
        for server in [each for host in self._hosts for each in host.servers if each.ip]:
            check = check_ready(self._settings, spawner, server, group, _TIMEOUT)
            try:
                times[server] = yield from check
            except Failed as failure:
                log.info("GET /readyz at %s failed: %s", server, failure)
        self._compare(times.get(own, 0.0), times)

    def _compare(self, own: float, times: dict[Server, float]) -> None:
        limit = own - max(_GAIN_MIN, own * _GAIN_SHARE)
        winners = {server for server, time in times.items() if time <= limit} - self._unproven
        if proved := winners & self._winners:
            best = min(proved, key=times.__getitem__)
            self._unproven.add(best)
            self._chosen, winners = best, set()
        elif winners:
            self._due = now() + _EARLY_INTERVAL
        self._winners = winners
