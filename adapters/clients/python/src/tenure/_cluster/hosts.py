"""The addresses of a client, and the servers that their names resolve to."""

import math
import socket
from collections.abc import Callable
from dataclasses import dataclass

from .._settings.addresses import Address, as_ip, split
from .._settings.sources import Settings
from .._steps import Failed, Result, Spawner, Steps
from .._time import now
from .._transport.background import Background
from .._transport.ports import is_only_lower_port_open

_RESOLVE_INTERVAL = 1.0


@dataclass(slots=True, eq=False)
class Server:
    """One IP address of a host, or of its proxy. The `ip` is empty until the name is resolved."""

    host: "Host"
    ip: str
    answered: float = -math.inf
    """The time of its last answer with a status below 500."""
    failed: float = -math.inf
    """The time of its last failure."""
    chain_fetch: Background | None = None
    _port_race: Background | None = None
    _has_lower_port_won: bool = False

    def needs_lower_port(self, spawner: Spawner, seconds: float) -> Steps[bool]:
        """Finds that out once for all requests that begin together."""
        address = self.host.address
        if not address.may_be_ingress or self.host.proxy:
            return False
        port = split(address.url).port

        def race() -> None:
            self._has_lower_port_won = is_only_lower_port_open(self.ip, port, seconds)

        if not self._port_race or not self._port_race.is_running():
            self._port_race = Background(race)
        yield from self._port_race.wait(spawner, seconds, "the server")
        return self._has_lower_port_won

    def __str__(self) -> str:
        url = self.host.address.url
        if self.host.proxy:
            return f"{url} through the proxy {self.host.proxy}"
        return url if self.ip in ("", split(url).host) else f"{url} at {self.ip}"


class Host:
    """An address from the settings or from an answer. It keeps the last result of the resolver."""

    def __init__(
        self, settings: Settings, address: Address, is_meant_for_key: bool, group: str | None = None
    ) -> None:
        """`group` is the group that it must be in, if it comes from an answer."""
        self.address, self.is_meant_for_key, self.group = address, is_meant_for_key, group
        self.proxy = settings.proxy_for(address)
        name = (self.proxy or split(address.url)).host
        self._name = None if as_ip(name) else name
        self.servers = [Server(self, "" if self._name else name)]
        self._lookup: Background | None = None

    def resolve(self, spawner: Spawner, seconds: float) -> Steps[None]:
        """Waits for the resolver, unless it has answered before."""
        if not self.servers[0].ip:
            self.resolve_again()
            assert self._lookup, "only a name has no IP address"
            yield from self._lookup.wait(spawner, seconds, "the resolver")

    def resolve_again(self) -> None:
        """Asks the resolver in the background, unless that has just been done."""
        last = self._lookup
        is_recent = last and (last.is_running() or now() < last.began + _RESOLVE_INTERVAL)
        if self._name and not is_recent:
            self._lookup = Background(self._look_up)

    def _look_up(self) -> None:
        try:
            found = socket.getaddrinfo(self._name, None, type=socket.SOCK_STREAM)
        except (OSError, UnicodeError) as error:
            raise Failed(f"cannot resolve {self._name}: {error}", is_unapplied=True) from None
        known = {server.ip: server for server in self.servers}
        ips = dict.fromkeys(str(entry[4][0]) for entry in found)
        self.servers = [known.get(ip) or Server(self, ip) for ip in ips]


def at_either_port(
    server: Server, spawner: Spawner, seconds: float, attempt: Callable[[str], Steps[Result]]
) -> Steps[Result]:
    """Until one of a server's two ports has answered, either may be the HTTP port."""
    address = server.host.address
    if address.fallback and (yield from server.needs_lower_port(spawner, seconds)):
        return (yield from attempt(address.fallback))
    try:
        return (yield from attempt(address.url))
    except Failed as first:
        first.forget_frames()
        is_wrong = first.kind == "not-http" or (first.kind == "refused" and address.is_lowered)
        if not is_wrong or not address.fallback:
            raise
        try:
            return (yield from attempt(address.fallback))
        except Failed as second:
            second.forget_frames()
            if second.kind not in ("refused", "not-http"):
                raise
        raise
