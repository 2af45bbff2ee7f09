"""What a client knows of its servers."""

import math
import re
import time
import weakref
from collections.abc import Callable

from .._names import segment
from .._settings.sources import Settings
from .._steps import Response, Spawner, log, log_once
from .._time import now
from .hints import members_in, owner_in
from .hosts import Host, Server
from .learned import LearnedGroup
from .quickest import Quickest
from .turns import Turns

_NO_CLUSTER = (
    "no cluster is configured, so this client uses the server on 127.0.0.1, whose locks may "
    "exclude no other machine: set TENURE_ENDPOINTS, or `endpoints` in /etc/tenure/client.toml"
)


class Servers:
    """The servers of a cluster. Threads share it without a mutex: any mix of values is safe."""

    def __init__(
        self, settings: Settings, patience: float, traceparent: Callable[[], str | None] | None
    ) -> None:
        self.settings, self.patience, self.traceparent = settings, patience, traceparent
        # The name that the program has given its client.
        self.holder: str | None = None
        self.hosts = [
            Host(settings, each, settings.is_meant_for_key(each)) for each in settings.addresses
        ]
        self.urls = tuple(address.url for address in settings.addresses)
        self.root = f"/v1/zones/{segment(settings.zone)}" if settings.zone else "/v1"
        # Clients with the same scope mean the same lock by a name.
        self.scope = (frozenset(self.urls), settings.zone or "default")
        # The group that owns the client's zone, if answers are forwarded.
        self.owner: LearnedGroup | None = None
        # The group of the configured servers, the version of its list, and when that was current.
        self.members: LearnedGroup | None = None
        self.members_version, self.members_confirmed = "0", now()
        self._is_dev = False
        self._group: str | None = None
        self._quickest = Quickest(settings, self.hosts)
        # The quickest server, or else the one that answered last, unless it has failed since.
        self._preferred: Server | None = None
        # The time of the last failed attempt. Connections that were idle may be broken too.
        self.failed_at = -math.inf
        # The `Lock-Index` of the last answer, by which the servers refuse a late copy.
        self.index = "0"
        # The same for raw requests, which may concern a group with another log.
        self.raw_index = "0"
        # How long the last answered attempt took, waits apart.
        self.round_trip = 0.0
        # When a server last told the outcome of a request.
        self.served_at = -math.inf
        # Whether the client has warned that `release_on_exit` has no effect.
        self.has_plain_leases = False
        self._next_key_warning = -math.inf
        self._turns = weakref.WeakKeyDictionary[Spawner, dict[bool, Turns]]()

    def turns(self, spawner: Spawner, is_renewal: bool) -> Turns:
        """Each runtime has its own, since a forked child or a later loop could not end others."""
        if not (turns := self._turns.get(spawner)):
            turns = self._turns.setdefault(spawner, {False: Turns(), True: Turns()})
        return turns[is_renewal]

    def configured(self) -> list[Server]:
        """The servers from the settings: the preferred one first, and the last to fail last."""
        found = [server for host in self.hosts for server in host.servers]
        if len(found) > 1:
            found.sort(key=lambda server: (server is not self._preferred, server.failed))
        return found

    def learned(self, is_raw: bool, has_failed: bool) -> Server | None:
        """A server that has passed its check, if the next attempt of a request should go there."""
        if self.owner and not is_raw and (server := self.owner.server):
            return server
        member = self.members.server if self.members else None
        return member if has_failed or self._preferred in (None, member) else None

    def has_choice(self) -> bool:
        """Whether there is another server to try if one fails."""
        return len(self.hosts) > 1 or len(self.hosts[0].servers) > 1 or self.has_learned()

    def has_learned(self) -> bool:
        """Whether answers have named further addresses."""
        return any(group and group.hosts for group in (self.owner, self.members))

    def is_owner(self, server: Server) -> bool:
        """Whether it is known as a server of the zone's owner, and not as a member."""
        return server.host.group not in (None, self.members and self.members.group)

    def note_served(self, server: Server) -> None:
        """Takes note of the server that told the outcome of a request."""
        self.served_at = now()
        self._quickest.note_served(server)
        if not self.is_owner(server):
            self._preferred = self._quickest.server() or server
        for group in filter(None, (self.owner, self.members)):
            group.note_served(server)

    def measure_if_due(self, served: Server, spawner: Spawner) -> None:
        """Looks for a quicker server, while a configured one serves."""
        if self._group and not served.host.group:
            self._quickest.measure_if_due(self._preferred or served, self._group, spawner)

    def note_failure(self, server: Server, spawner: Spawner) -> None:
        """Turns away from a server, and looks for others."""
        server.failed = self.failed_at = now()
        self._quickest.note_failure(server)
        if self._preferred is server:
            self._preferred = None
            if self.members:  # an unused member may be gone by now, or be the same machine
                self.members.forget_old_check()
        server.host.resolve_again()
        for group in filter(None, (self.owner, self.members)):
            group.note_failure(server, spawner)

    def follow_owner(self, server: Server, response: Response, spawner: Spawner) -> None:
        """Takes note of the owner that a response names, if any."""
        if self.settings.has_discovery and (hint := owner_in(response)):
            self.owner = known = self._group_named(hint.group, self.owner)
            if known.is_check_due():
                known.set_addresses(hint.addresses, server.host, ())
                known.check_all(spawner)

    def follow_members(self, server: Server, response: Response) -> None:
        """Takes note of the members that a response names, if any."""
        if not (hint := members_in(response)):
            return
        self._is_dev, self._group = hint.is_dev, hint.group
        if self.settings.has_discovery:
            known = self._group_named(hint.group, self.members)
            known.set_addresses(hint.addresses, server.host, self.hosts)
            self.members = known
        self.members_version = hint.version

    def _group_named(self, group: str, known: LearnedGroup | None) -> LearnedGroup:
        if known and known.group != group:
            known.retire()
        return known if known and known.group == group else LearnedGroup(self.settings, group)

    def note_members_confirmed(self) -> None:
        """Takes note of an answer that would have named other members, or a development server."""
        self.members_confirmed = now()
        if not self.settings.has_addresses and not self._is_dev:
            log_once(_NO_CLUSTER)

    def note_unknown_zone(self) -> None:
        """Uses the default zone at a development server that the zone's file is not about."""
        if self._is_dev and (file := self.settings.foreign_zone_file):
            self.root = "/v1"
            log_once(
                f"the development server lacks the zone {file.zone} of {file.path}, so this client "
                "uses the zone default: set TENURE_ZONE to choose the zone"
            )

    def warn_of_key_expiry(self, seconds: str) -> None:
        """Does so at most once a day."""
        present = now()
        if re.fullmatch("[0-9]{1,9}", seconds) and present >= self._next_key_warning:
            self._next_key_warning = present + 86400
            at = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + int(seconds)))
            log.warning("the API key expires at %s: ask an admin for a new or extended key", at)

    def trace(self) -> str | None:
        """The header `traceparent`. Its function may fail outside a request of the program."""
        try:
            value = self.traceparent() if self.traceparent else None
            if value is None or (value.isascii() and value.isprintable()):
                return value
            log.info("traceparent returned %r, which cannot be a header", value)
        except Exception as error:
            log.info("traceparent failed: %r", error)
        return None
