"""Finds a server of the group that owns the client's zone.

A forwarded answer names that group and its servers. In the client's network their addresses may be
unreachable, or belong to another cluster, which would grant the same lock a second time. So a
server gets requests, and the API key, only after it has named the same group.
"""

import ipaddress
import re

from ._servers import TIMEOUT_MAX, Owner, Server, Servers
from ._settings import Address, is_loopback
from ._steps import Exchange, Failed, Receive, Response, Send, Sleep, Spawner, Steps, log
from ._time import now

_SERVERS_MAX = 9
_GROUP_MAX = 256
_ADDRESS = re.compile(r"(\[[\da-fA-F:.]{2,45}\]|(?:[\w-]{1,63}\.)*[\w-]{1,63}\.?):(\d+)", re.ASCII)
_ADDRESS_MAX = 260
_CHECK_TIMEOUT = 5.0
# The least time between two checks. The short one applies while requests fail.
_CHECK_INTERVAL, _RECOVERY_INTERVAL = 60.0, 1.0


def follow_hint(servers: Servers, url: str, response: Response, spawner: Spawner) -> None:
    """Takes note of the owner that the response from `url` names, if any."""
    if not response.owner or not response.group or len(response.group) > _GROUP_MAX:
        return
    has_served = False
    if (known := servers.owner) and known.group == response.group:
        if known.server or now() < known.checked + _CHECK_INTERVAL:
            return
        has_served = known.has_served
    urls = _urls(response.owner, url.partition(":")[0])
    if urls is not None:
        servers.owner = owner = Owner(response.group, urls, has_served)
        _check_all(servers, owner, spawner)


def note_failure(servers: Servers, server: Server, spawner: Spawner) -> None:
    """Stops using the owner's server if that has failed, and looks for one if there is none."""
    if not (owner := servers.owner):
        return
    if owner.server is server:
        owner.server = None
    # An owner that passes its check and fails every request must not cost an attempt each time.
    is_urgent = owner.has_served or not server.is_learned
    is_repeated = owner.needs_repeated_check()
    if is_urgent:
        owner.urgent_until = now() + TIMEOUT_MAX  # the next attempt may hang so long
    interval = _RECOVERY_INTERVAL if is_urgent else _CHECK_INTERVAL
    if not owner.server and now() >= owner.checked + interval:
        _check_all(servers, owner, spawner)
    elif not is_repeated:
        _repeat_if_urgent(servers, owner, spawner)


def _urls(hint: str, scheme: str) -> list[str] | None:
    """The URLs that may get an API key, or `None` if the hint is malformed."""
    words, urls = [word.strip() for word in hint.split(",")], []
    if len(words) > _SERVERS_MAX:
        return None
    for word in words:
        match = _ADDRESS.fullmatch(word) if len(word) <= _ADDRESS_MAX else None
        if not match or not 0 < int(match[2]) < 2**16:
            return None
        if match[1].startswith("[") and not _is_ipv6(match[1][1:-1]):
            return None
        if scheme == "https" or is_loopback(match[1].strip("[]")):
            urls.append(f"{scheme}://{word}")
    return urls


def _is_ipv6(host: str) -> bool:
    try:
        return bool(ipaddress.IPv6Address(host))
    except ValueError:
        return False


def _check_all(servers: Servers, owner: Owner, spawner: Spawner) -> None:
    owner.checked = now()
    for url in owner.urls:
        spawner.spawn(_check(owner, url, servers.authorities), is_optional=True)
    _repeat_if_urgent(servers, owner, spawner)


def _repeat_if_urgent(servers: Servers, owner: Owner, spawner: Spawner) -> None:
    checked = owner.checked

    def repeat() -> Steps[None]:
        yield Sleep(_RECOVERY_INTERVAL)
        if servers.owner is owner and owner.checked == checked and not owner.server:
            _check_all(servers, owner, spawner)

    if owner.needs_repeated_check():
        spawner.spawn(repeat(), is_optional=True)


def _check(owner: Owner, url: str, authorities: str | None) -> Steps[None]:
    send = Send(url, authorities, "GET", "/readyz", {}, None, _CHECK_TIMEOUT, True)
    try:
        exchange: Exchange = yield send
        try:
            response: Response | None = yield Receive(exchange, _CHECK_TIMEOUT)
        finally:
            exchange.close()
        if not response or response.status != 200 or response.group != owner.group:
            raise Failed("it is not a ready server of the zone's group")
        owner.server = owner.server or Server(Address(url), group=owner.group)
    except Failed as failure:
        log.info("GET %s/readyz failed: %s", url, failure)
