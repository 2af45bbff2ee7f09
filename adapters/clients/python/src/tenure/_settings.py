"""Where the servers are and how the client proves itself, from arguments and the environment."""

import codecs
import contextlib
import functools
import ipaddress
import os
import re
import socket
import ssl
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

_DEV_SERVERS = "127.0.0.1:7600,127.0.0.1:7610,127.0.0.1:7620"
_HTTP_PORT = 7600


def bare(text: str) -> str:
    """Removes what copying and saving leave around a value."""
    return text.strip(" \t\r\n\"'\ufeff")


def variable(name: str) -> str | None:
    """An environment variable. An empty one counts as absent."""
    return bare(os.environ.get(name, "")) or None


@dataclass(frozen=True)
class Address:
    """Where a server's HTTP port may be. It is one below the native port."""

    url: str
    """The likely place, with scheme and without a final slash."""
    fallback: str | None = None
    """The other place, if the user has named a port."""
    is_lowered: bool = False
    """Whether `url` is one below the port that the user has named."""


def addresses(given: str | Sequence[str] | None, has_ca: bool) -> list[Address]:
    """The servers' addresses."""
    if given is None:
        given = variable("TENURE_URLS")
    native = variable("TENURE_ENDPOINTS") if given is None else None
    if given is None:
        given = native or _DEV_SERVERS
    words = map(bare, given.split(",") if isinstance(given, str) else given)
    found = [_address(word, has_ca, is_native=bool(native)) for word in words if word]
    if not found:
        raise ValueError("the list of servers is empty")
    return found


def _address(address: str, has_ca: bool, is_native: bool) -> Address:
    try:
        parts = urlsplit(address if "://" in address else f"//{address}")
        host, port = parts.hostname, parts.port
        if not host or " " in host or parts.scheme not in ("", "http", "https"):
            raise ValueError("write HOST:PORT or https://HOST:PORT")
    except ValueError as error:
        raise ValueError(f"{address!r} is not the address of a server: {error}") from None
    if has_ca and parts.scheme == "http":
        raise ValueError(f"{address!r} has no TLS, but a `ca` is given: write https://")
    scheme = parts.scheme or ("http" if is_loopback(host) and not has_ca else "https")

    def at(port: int) -> str:
        return f"{scheme}://{f'[{host}]' if ':' in host else host}:{port}{parts.path.rstrip('/')}"

    url = parts.geturl().rstrip("/") if parts.scheme else at(_HTTP_PORT if port is None else port)
    if not port:
        return Address(url)
    if is_native and not parts.scheme:
        return Address(at(port - 1), url, is_lowered=True)
    return Address(url, at(port - 1))


def is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _read_file(path: Path) -> bytes:
    data = path.read_bytes()
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        raise ValueError(f"{path} is UTF-16: save it as UTF-8")
    return data


def read_authorities(ca: str | os.PathLike[str]) -> str:
    """The certificates in this file, or in this text."""
    try:
        given = os.fspath(ca)
        data = given.encode() if "-----BEGIN" in given else _read_file(Path(ca).expanduser())
        # `ssl` takes only ASCII, but a byte order mark or a comment may be anything.
        text = data.decode("ascii", errors="ignore")
        if not text.strip():
            raise ValueError("it is empty")
        if text.count("-----BEGIN") != len(re.findall(r"-----END [\w ]+-----", text)):
            raise ValueError("it is truncated, so copy it again")
        tls_context(text)
        return text
    except (OSError, ValueError, TypeError) as error:
        raise ValueError(f"{os.fspath(ca)} is not a file with a certificate: {error}") from None


def tls_context(authorities: str | None) -> ssl.SSLContext:
    """TLS settings that trust only these authorities, or else those of the system."""
    return _tls_context(authorities, ssl.SSLContext)


@functools.lru_cache(maxsize=16)
def _tls_context(authorities: str | None, kind: type) -> ssl.SSLContext:
    """`kind` changes with gevent's patch. A context from before it would block all greenlets."""
    return ssl.create_default_context(cadata=authorities)


def default_holder() -> str:
    """The host and the process, within the servers' limit of 128 bytes."""
    return f"{_host()}:{os.getpid()}"


@functools.cache
def _host() -> str:
    return socket.gethostname().encode(errors="replace")[:110].decode(errors="ignore")


class ApiKey:
    """An API key, or `@FILE`, whose content may be replaced while the client runs."""

    def __init__(self, given: str) -> None:
        given = bare(given)
        self._file = Path(given[1:]).expanduser() if given.startswith("@") else None
        self._key = self._checked(_read_file(self._file).decode() if self._file else given)

    def current(self) -> str:
        """The key. While its file is being replaced, the one before."""
        if self._file:
            with contextlib.suppress(OSError, ValueError):
                self._key = self._checked(_read_file(self._file).decode())
        return self._key

    @staticmethod
    def _checked(text: str) -> str:
        key = bare(text)
        # A server ignores other credentials, and on loopback would then allow everything.
        if not re.fullmatch(r"tnr_\w+", key, re.ASCII):
            raise ValueError("not an API key: `tenure user add` prints one, tnr_…")
        return key
