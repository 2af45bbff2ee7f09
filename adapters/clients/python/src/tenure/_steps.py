"""What the core asks of a transport.

The core decides, and does no I/O. Its operations are generators that yield these steps. A runtime
performs each step, and sends its result or throws its exception into the generator.
"""

import errno
import logging
import math
import ssl
from collections.abc import Callable, Generator
from dataclasses import dataclass, field
from typing import Any, Literal, Protocol, TypeVar

from ._schema import ProblemBody
from ._settings.proxies import Proxy
from ._time import now
from ._transport.tls import Trust

log = logging.getLogger("tenure")

# A server closes a connection that is idle for 60 s.
IDLE_MAX = 50.0
# How long a client that closes, or a program that exits, waits for releases in the background.
CLOSE_WAIT = 5.0
# OpenSSL's codes for a certificate that has another name, or another IP address.
_OTHER_HOST = (62, 64)
# A machine without IPv6 gives one of the last three for an address such as ::1.
_REFUSED = (errno.ECONNREFUSED, errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT, errno.ENETUNREACH)
_WARNINGS_REMEMBERED = 1000
_logged: set[str] = set()


def log_once(warning: str, lock: str | None = None) -> None:
    """Logs a warning, unless its text was logged before."""
    if warning not in _logged:
        if len(_logged) >= _WARNINGS_REMEMBERED:
            _logged.clear()
        _logged.add(warning)
        log.warning("%s%s", f"{lock}: " if lock else "", warning)


def log_unfinished(count: int) -> None:
    """Reports the work in the background that `CLOSE_WAIT` did not suffice for."""
    if count:
        log.warning(
            "no server has confirmed %d releases or withdrawals of claims: their locks end with "
            "their ttl, and a static one needs `tenure force-unlock`",
            count,
        )


class Cancelled(BaseException):
    """Interrupts an operation that the program has cancelled, or whose client it has closed."""


class Signal(Protocol):
    """Ends a `Join` or a `Sleep`."""

    def set(self) -> None:
        """Any thread may call it."""


class Exchange(Protocol):
    """A request on one connection."""

    def close(self) -> None:
        """Closes the connection, unless the answer has been received."""


@dataclass(slots=True)
class Send:
    """Starts a request. The result is an `Exchange`."""

    url: str
    ip: str
    """That of the proxy, if there is one."""
    trust: Trust | None
    """`None` without TLS."""
    method: str
    target: str
    headers: dict[str, str] = field(repr=False)
    body: bytes | None
    timeout: float
    failed_at: float = -math.inf
    """The time of the client's last failed attempt."""
    needs_new_connection: bool = False
    on_connected: Callable[[], None] | None = None
    proxy: Proxy | None = None
    bypasses_pool: bool = False
    """The new connection does not replace the idle ones."""

    def expects_no_body(self) -> bool:
        """Whether its method needs no headers that describe an empty body."""
        return self.method in ("GET", "DELETE")

    def may_reuse(self, answered: float) -> bool:
        """Whether a connection that brought its last answer at this time is likely to work."""
        return answered > max(self.failed_at, now() - IDLE_MAX)


@dataclass(slots=True)
class Receive:
    """Waits for the answer. The result is a `Response`, or `None`: the exchange then stays open."""

    exchange: Any
    seconds: float


@dataclass(slots=True)
class Sleep:
    """Pauses, at most until `signal` is set. Unlike a `Join`, it can be cancelled."""

    seconds: float
    signal: Any = None


@dataclass(slots=True)
class Join:
    """Waits until a `Signal` of the runtime is set, at most for `seconds`."""

    signal: Any
    seconds: float


@dataclass(slots=True)
class Response:
    """What the core needs of an HTTP response. `index` is its `Lock-Index`."""

    status: int
    index: str | None
    content: bytes
    owner: str | None = None
    """The header `Tenure-Owner`."""
    group: str | None = None
    """The header `Tenure-Group`."""
    members: str | None = None
    """The header `Tenure-Members`."""
    key_expires_in: str | None = None
    """The header `Tenure-Key-Expires-In`."""

    @classmethod
    def of(cls, status: int, header: Callable[[str], str | None], content: bytes) -> "Response":
        """`header` returns the value of the header with a given name."""
        owner, group = header("Tenure-Owner"), header("Tenure-Group")
        members, key_expires_in = header("Tenure-Members"), header("Tenure-Key-Expires-In")
        return cls(status, header("Lock-Index"), content, owner, group, members, key_expires_in)


Kind = Literal[
    "refused", "not-http", "untrusted", "rejected", "late", "old", "repeat", "timeout", "other"
]


class Failed(Exception):
    """An attempt did not tell the outcome of its request."""

    def __init__(
        self,
        why: str,
        kind: Kind = "other",
        *,
        is_unapplied: bool = False,
        retry_after: float = 0,
        problem: ProblemBody | None = None,
        trust: Trust | None = None,
    ) -> None:
        """`untrusted` and `rejected` are failures that every retry at this server would meet again.
        After `old` the server needs the older form of the request, and after `zone` another zone.

        `is_unapplied` says that the attempt can have no effect. `problem` is a refusal that counts
        only if all servers give one. `trust` is what an untrusted certificate did not pass.
        """
        super().__init__(why)
        self.kind, self.is_unapplied, self.retry_after = kind, is_unapplied, retry_after
        self.problem, self.trust = problem, trust

    def forget_frames(self) -> None:
        """A traceback forms cycles with its frames, and these would keep a dropped lock renewed."""
        self.__traceback__ = self.__context__ = None


def untrusted(error: Exception, trust: Trust | None) -> Failed:
    """The failure for a certificate that could not be verified."""
    advice = "give an API key of this cluster, or its ca.crt as `ca` or TENURE_CA"
    if trust and trust.is_from_key:
        advice = "the server does not prove the authority that the API key names"
    elif getattr(error, "verify_code", None) in _OTHER_HOST:
        advice = "use an address that the server's certificate names"
    elif trust and trust.authorities:
        advice = "`ca` or TENURE_CA must name the ca.crt of this cluster"
    return Failed(f"{error}; {advice}", "untrusted", is_unapplied=True, trust=trust)


def is_untrusted(error: Exception, trust: Trust | None) -> bool:
    """Whether a handshake has failed because of `trust`. A proxy may refuse its server name."""
    if trust and trust.is_from_key:
        return isinstance(error, ssl.SSLError) and not isinstance(error, ssl.SSLEOFError)
    return isinstance(error, ssl.SSLCertVerificationError)


def broken(error: Exception, is_unapplied: bool) -> Failed:
    """The failure for a connection that could not be made, or has ended."""
    kind: Kind = "refused" if getattr(error, "errno", None) in _REFUSED else "other"
    return Failed(str(error) or type(error).__name__, kind, is_unapplied=is_unapplied)


def refused_by_proxy(status: int) -> Failed:
    """The failure for an answer to CONNECT. Tinyproxy answers 401 to a wrong password."""
    what = f"the proxy answers {status}"
    if status in (401, 407):
        advice = "check the credentials in TENURE_PROXY, as in http://USER:PASSWORD@HOST:PORT"
        return Failed(f"{what}: {advice}", "rejected", is_unapplied=True)
    advice = "check that it allows and reaches this host and port"
    return Failed(f"{what}: {advice}", "refused", is_unapplied=True)


def not_http() -> Failed:
    """The failure for a port that speaks another protocol, as the native port does."""
    return Failed("its answer is not HTTP: check the port", "not-http")


Result = TypeVar("Result")
Step = Send | Receive | Sleep | Join
Steps = Generator[Step, Any, Result]


class Spawner(Protocol):
    """Runs operations in the background."""

    def spawn(
        self, steps: Steps[None], *, is_cleanup: bool = False, is_optional: bool = False
    ) -> Signal:
        """Starts a job, whose end sets the result. A closing client waits if it `is_cleanup`.

        One that `is_optional` is dropped if it cannot run in the background.
        """

    def new_signal(self) -> Signal:
        """A signal that is not set."""
