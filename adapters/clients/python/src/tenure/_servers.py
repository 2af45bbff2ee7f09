"""What a client knows of its servers."""

import contextlib
import math
import os
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from ._names import segment
from ._settings import Address, ApiKey, addresses, bare, read_authorities, variable
from ._steps import log
from ._time import now

TIMEOUT_MAX = 20.0
# How many waiting claims of a client may have two connections at a time.
_RECONNECTS_MAX = 64


@dataclass(slots=True)
class Check:
    """A `GET /readyz`, which all claims that wait at the server share."""

    deadline: float
    has_passed: bool | None = None


@dataclass(slots=True, eq=False)
class Server:
    """One server. `answered` is the time of its last answer with a status below 500."""

    address: Address
    answered: float = -math.inf
    check: Check = field(default_factory=lambda: Check(-math.inf, True))
    group: str | None = None
    """The group that it must be in, if it comes from a hint."""

    @property
    def is_learned(self) -> bool:
        """Whether it comes from a hint, and not from the settings."""
        return self.group is not None


@dataclass(slots=True)
class Owner:
    """The group that a forwarded answer has named as the owner of the client's zone."""

    group: str
    urls: list[str]
    has_served: bool
    """A server of the group has served a request of this client."""
    checked: float = -math.inf
    """When the last check began."""
    urgent_until: float = -math.inf
    """A check that began before this time is repeated after a second, because requests fail."""
    server: Server | None = None
    """The first server that passed its check, unless it has failed since."""

    def needs_repeated_check(self) -> bool:
        return self.checked < self.urgent_until


class Servers:
    """The servers of a cluster. Threads share it without a mutex: any mix of values is safe."""

    def __init__(
        self,
        urls: str | Sequence[str] | None,
        api_key: str | None,
        ca: str | os.PathLike[str] | None,
        zone: str | None,
        patience: float,
        traceparent: Callable[[], str | None] | None,
    ) -> None:
        api_key = api_key or variable("TENURE_API_KEY")
        ca = ca or variable("TENURE_CA")
        zone = bare(zone or variable("TENURE_ZONE") or "")
        self.all = [Server(address) for address in addresses(urls, has_ca=bool(ca))]
        self.urls = tuple(server.address.url for server in self.all)
        self.root = f"/v1/zones/{segment(zone)}" if zone else "/v1"
        # Clients with the same scope mean the same lock by a name.
        self.scope = (frozenset(self.urls), zone or "default")
        self.api_key = ApiKey(api_key) if api_key else None
        self._ca = ca
        self.authorities = read_authorities(ca) if ca else None
        self.patience = patience
        self.owner: Owner | None = None
        self.traceparent = traceparent
        # The position in `all` of the server that gets the next request.
        self.preferred = 0
        # The `Lock-Index` of the last answer, by which the servers refuse a late copy.
        self.index = "0"
        # The same for raw requests, which may concern a group with another log.
        self.raw_index = "0"
        # How long the last answered attempt took, waits apart.
        self.round_trip = 0.0
        # When waiting claims last began to replace their connections.
        self.reconnects = deque([-math.inf] * _RECONNECTS_MAX, maxlen=_RECONNECTS_MAX)

    @property
    def silence_max(self) -> float:
        """How much of the patience a silent server may use up, if there is another to try."""
        return self.patience / 3 if len(self.all) > 1 or self.owner else math.inf

    def note_served(self, server: Server) -> None:
        """Takes note of the server that told the outcome of a request."""
        if not server.is_learned:
            self.preferred = self.all.index(server)
        if owner := self.owner:
            owner.has_served = owner.has_served or owner.server is server
            owner.urgent_until = min(owner.urgent_until, now())

    def reload_authorities(self) -> str | None:
        """Reads the file of the `ca` again. While it is being replaced, the one before stays."""
        if self._ca:
            with contextlib.suppress(ValueError):
                self.authorities = read_authorities(self._ca)
        return self.authorities

    def lock_path(self, name: str) -> str:
        """The path of a lock, for a result of `lock_name`."""
        return f"{self.root}/locks/{segment(name)}"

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

    def first_timeout(self, usual: float) -> float:
        """The timeout of a first attempt, which is longer on a slow network."""
        return min(max(min(usual, self.silence_max), 2 * self.round_trip), TIMEOUT_MAX)
