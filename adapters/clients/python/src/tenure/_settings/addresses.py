"""The addresses of servers, as users write them."""

import functools
import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass
from urllib.parse import urlsplit

from .text import bare

_HTTP_PORT, _HTTPS_PORT = 7600, 443


@dataclass(frozen=True)
class Url:
    """The parts of a server's URL."""

    is_tls: bool
    host: str
    port: int
    path: str

    @functools.cached_property
    def host_and_port(self) -> str:
        """`HOST:PORT` in ASCII."""
        host = self.host if self.host.isascii() else self.host.encode("idna").decode()
        return f"{bracketed(host)}:{self.port}"

    @functools.cached_property
    def host_header(self) -> str:
        """The value of the header `Host`."""
        is_usual = self.port == (_HTTPS_PORT if self.is_tls else 80)
        return self.host_and_port.rpartition(":")[0] if is_usual else self.host_and_port


@functools.lru_cache(maxsize=256)
def split(url: str) -> Url:
    """Takes the URL of an `Address` apart."""
    parts = urlsplit(url)
    is_tls = parts.scheme == "https"
    port = parts.port or (_HTTPS_PORT if is_tls else 80)
    return Url(is_tls, parts.hostname or "", port, parts.path)


@dataclass(frozen=True)
class Address:
    """Where a server's HTTP port may be. It is one below the native port."""

    url: str
    """The likely place, with scheme and without a final slash."""
    fallback: str | None = None
    """The other place, if the user has named a port."""
    is_lowered: bool = False
    """Whether `url` is one below the port that the user has named."""
    may_be_ingress: bool = False
    """It was given as HOST:443, which is either an ingress or a native port."""

    def is_same_server(self, other: "Address") -> bool:
        """Whether both have the same host, and either port in common."""
        return split(self.url).host == split(other.url).host and bool(
            self._ports() & other._ports()
        )

    def _ports(self) -> set[int]:
        return {split(url).port for url in (self.url, self.fallback) if url}


@dataclass(frozen=True)
class AddressList:
    """The addresses from one source. Their schemes depend on the other settings."""

    given: str | Sequence[str]
    is_native: bool = False

    def parse(self, needs_tls: bool) -> list[Address]:
        """With `needs_tls`, an address without a scheme has TLS also on loopback."""
        texts = [self.given] if isinstance(self.given, str) else self.given
        words = [bare(word) for text in texts for word in text.replace(",", " ").split()]
        found = [_address(word, needs_tls, self.is_native) for word in words if word]
        if not found:
            raise ValueError("the list of servers is empty")
        return found


def _address(address: str, needs_tls: bool, is_native: bool) -> Address:
    if address.startswith("tnr_"):
        raise ValueError("an API key stands in place of the address of a server")
    try:
        parts = urlsplit(address if "://" in address else f"//{address}")
        host, port = parts.hostname, parts.port
        if not host or parts.scheme not in ("", "http", "https"):
            raise ValueError("write HOST:PORT or https://HOST:PORT")
    except ValueError as error:
        raise ValueError(f"{address!r} is not the address of a server: {error}") from None
    scheme = parts.scheme or ("http" if is_loopback(host) and not needs_tls else "https")

    def at(port: int) -> str:
        return f"{scheme}://{bracketed(host)}:{port}{parts.path.rstrip('/')}"

    url = parts.geturl().rstrip("/") if parts.scheme else at(_HTTP_PORT if port is None else port)
    if not port:
        return Address(url)
    if is_native and not parts.scheme and port != _HTTPS_PORT:
        return Address(at(port - 1), url, is_lowered=True)
    return Address(url, at(port - 1), may_be_ingress=is_native and not parts.scheme)


def bracketed(host: str) -> str:
    """A host as it stands in a URL."""
    return f"[{host}]" if ":" in host else host


def as_ip(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    """The host, unless it is a name."""
    try:
        return ipaddress.ip_address(host)
    except ValueError:
        return None


def is_loopback(host: str) -> bool:
    """Whether the host is this machine, whatever a resolver says."""
    return ip.is_loopback if (ip := as_ip(host)) else host == "localhost"
