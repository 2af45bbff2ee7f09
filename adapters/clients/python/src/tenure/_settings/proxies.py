"""The setting `proxy`: which forward proxy, if any, leads to an address."""

import base64
import ipaddress
import re
from dataclasses import dataclass, field
from urllib.parse import unquote_to_bytes

from .addresses import Address, as_ip, bracketed, is_loopback, split
from .text import variable

# The errors of `urlsplit` may quote the password.
_URL = re.compile(r"(http://)?(?:([^/]*)@)?([\w.-]+|\[[\da-f:.]+\])(?::(\d{1,5}))?/?", re.I | re.A)
_WITH_PORT = re.compile(r"(\[.*\]|[^:]*):(\d+)")


@dataclass(frozen=True, slots=True)
class Proxy:
    """A forward proxy."""

    host: str
    port: int
    _credentials: bytes | None = field(repr=False)

    @classmethod
    def parse(cls, url: str, source: str) -> "Proxy":
        """An error names `source`, and quotes nothing."""
        match = _URL.fullmatch(url)
        if not match or not (match[1] or match[4]) or not 0 < int(match[4] or 80) < 2**16:
            raise ValueError(
                f"{source} is not the URL of an HTTP proxy: write http://[USER:PASSWORD@]HOST:PORT "
                "with percent-encoded credentials, or set TENURE_PROXY to env or none"
            )
        user, _, password = (match[2] or "").partition(":")
        credentials = unquote_to_bytes(f"{user}:{password}") if match[2] else None
        return cls(match[3].strip("[]"), int(match[4] or 80), credentials)

    def __str__(self) -> str:
        return f"{bracketed(self.host)}:{self.port}"

    def headers(self) -> dict[str, str]:
        """Those of a CONNECT request."""
        if not self._credentials:
            return {}
        return {"Proxy-Authorization": f"Basic {base64.b64encode(self._credentials).decode()}"}


class ProxySetting:
    """A URL, `env` or `none`."""

    def __init__(self, text: str, source: str) -> None:
        url = None if text.lower() == "none" else text
        self._exempt: list[str] = []
        if text.lower() == "env":
            url, source = _in_either_case("HTTPS_PROXY"), "HTTPS_PROXY"
            listed = _in_either_case("NO_PROXY").lower().replace(",", " ").split()
            self._exempt = ["localhost", "127.0.0.0/8", "::1", *listed]
        self._proxy = Proxy.parse(url, source) if url else None

    def proxy_for(self, address: Address) -> Proxy | None:
        """Without TLS there is none, since it would see the API key."""
        is_exempt = any(_matches(entry, address) for entry in self._exempt)
        return self._proxy if split(address.url).is_tls and not is_exempt else None


def could_use_https_proxy(address: Address) -> bool:
    """Whether `env` is worth a try."""
    url = split(address.url)
    return url.is_tls and not is_loopback(url.host) and bool(_in_either_case("HTTPS_PROXY"))


def _in_either_case(name: str) -> str:
    return variable(name.lower()) or variable(name) or ""


def _matches(entry: str, address: Address) -> bool:
    """For an entry of NO_PROXY. `urllib.request.proxy_bypass` knows neither `*.` nor networks."""
    url = split(address.url)
    if match := _WITH_PORT.fullmatch(entry):
        if int(match[2]) not in (url.port, url.port + address.is_lowered):
            return False
        entry = match[1]
    if entry == "*":
        return True
    if not (ip := as_ip(url.host)):
        return f".{url.host.rstrip('.')}".endswith(f".{entry.removeprefix('*.').strip('.')}")
    try:
        return ip in ipaddress.ip_network(entry.strip("[]"), strict=False)
    except ValueError:  # it is a name
        return False
