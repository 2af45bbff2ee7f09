"""Decides what a server must prove before it gets a request, and whether it gets the API key.

With a `ca`, only that counts. Otherwise the system's authorities do, and after them the authority
that the API key names.
"""

import functools
from collections.abc import Callable

from .._settings.addresses import split
from .._settings.credentials import authority_of
from .._settings.sources import Settings
from .._steps import Failed, Result, Spawner, Steps, log_once
from .._transport.background import Background
from .._transport.connections import Tunnel, fetch_chain
from .._transport.tls import Trust, find_authority
from .hosts import Host, Server

_SYSTEM = Trust()
# By URL and ID, the authorities of API keys that are in use. All clients of a process share them.
_authorities: dict[tuple[str, str], Trust] = {}


def key_for(settings: Settings, host: Host) -> str | None:
    """The API key for the next attempt at this host."""
    if not settings.api_key:
        return None
    if not host.is_meant_for_key and not split(host.address.url).is_tls:
        log_once(
            f"the API key from client.toml is not sent to {host.address.url}, which has no TLS: "
            "list the address in that file, or set TENURE_API_KEY"
        )
        return None
    return settings.api_key.current()


def trust_for(settings: Settings, host: Host, url: str, key: str | None) -> Trust | None:
    """What the server must prove to get this key. Raises `Failed` if its authority is needed."""
    if not split(url).is_tls:
        return None
    if settings.ca:
        return settings.ca.trust
    if key and (authority := _authorities.get((url, authority_of(key)))):
        return authority
    if key and not host.is_meant_for_key:
        raise _another_authority()
    return _SYSTEM


def with_trust(
    settings: Settings,
    spawner: Spawner,
    server: Server,
    url: str,
    timeout: Callable[[], float],
    attempt: Callable[[], Steps[Result]],
) -> Steps[Result]:
    """Makes an attempt, and repeats it at once if its certificate may pass in another way."""
    for _ in range(2):  # from a remembered authority to those of the system, and to a new one
        try:
            return (yield from attempt())
        except Failed as failure:
            failure.forget_frames()
            if failure.kind != "untrusted":
                raise
            if settings.ca:
                settings.ca.reload()
                if settings.ca.trust == failure.trust:
                    raise
            elif not settings.api_key:
                raise
            else:
                authority = authority_of(settings.api_key.current())
                if failure.trust and failure.trust.is_from_key:
                    _authorities.pop((url, authority), None)
                else:
                    yield from _find(spawner, server, url, authority, timeout())
    return (yield from attempt())


def _find(
    spawner: Spawner, server: Server, url: str, authority: str, seconds: float
) -> Steps[None]:
    """Fetches the authority's certificate, once for all requests that begin together."""
    if (url, authority) not in _authorities:
        if not server.chain_fetch or not server.chain_fetch.is_running():
            fetch = functools.partial(_fetch, server, url, authority, seconds)
            server.chain_fetch = Background(fetch)
        yield from server.chain_fetch.wait(spawner, seconds, "the server")


def _fetch(server: Server, url: str, authority: str, seconds: float) -> None:
    tunnel = Tunnel(server.host.proxy, split(url)) if server.host.proxy else None
    trust = find_authority(fetch_chain(server.ip, split(url).port, seconds, tunnel), authority)
    if not trust:
        raise _another_authority()
    _authorities[url, authority] = trust


def _another_authority() -> Failed:
    return Failed(
        "its certificate is not from the authority that the API key names: check that key and "
        "address belong to one cluster, or give the certificate of a proxy as `ca` or TENURE_CA",
        "untrusted",
        is_unapplied=True,
    )
