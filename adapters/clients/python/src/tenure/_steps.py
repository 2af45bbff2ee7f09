"""What the core asks of a transport.

The core decides, and does no I/O. Its operations are generators that yield these steps. A runtime
performs each step, and sends its result or throws its exception into the generator.
"""

import logging
from collections.abc import Callable, Generator
from dataclasses import dataclass
from typing import Any, Literal, Protocol, TypeVar

from ._schema import ProblemBody

log = logging.getLogger("tenure")

# A server closes a connection that is idle for 60 s.
IDLE_MAX = 50.0
# How long a client that closes, or a program that exits, waits for releases in the background.
CLOSE_WAIT = 5.0
# OpenSSL's codes for a certificate that has another name, or another IP address.
_OTHER_HOST = (62, 64)


class Exchange(Protocol):
    """A request on one connection."""

    def close(self) -> None:
        """Closes the connection, unless the answer has been received."""


@dataclass(slots=True)
class Send:
    """Starts a request. The result is an `Exchange`."""

    url: str
    authorities: str | None
    method: str
    target: str
    headers: dict[str, str]
    body: bytes | None
    timeout: float
    needs_new_connection: bool


@dataclass(slots=True)
class Receive:
    """Waits for the answer. The result is a `Response`, or `None`: the exchange then stays open."""

    exchange: Any
    seconds: float


@dataclass(slots=True)
class Sleep:
    """Pauses."""

    seconds: float


@dataclass(slots=True)
class Join:
    """Waits until a job of `Runtime.spawn` has ended, at most for `seconds`."""

    job: Any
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

    @classmethod
    def of(cls, status: int, header: Callable[[str], str | None], content: bytes) -> "Response":
        """`header` returns the value of the header with a given name."""
        owner, group = header("Tenure-Owner"), header("Tenure-Group")
        return cls(status, header("Lock-Index"), content, owner, group)


class Failed(Exception):
    """An attempt did not tell the outcome of its request."""

    def __init__(
        self,
        why: str,
        kind: Literal["refused", "not-http", "rejected", "late", "timeout", "other"] = "other",
        retry_after: float = 0,
        problem: ProblemBody | None = None,
    ) -> None:
        """`rejected` is a failure that every retry at this server would meet again.

        `problem` is a refusal that counts only if all servers give one.
        """
        super().__init__(why)
        self.kind = kind
        self.retry_after = retry_after
        self.problem = problem


def untrusted(error: Exception) -> Failed:
    """The failure for a certificate that could not be verified."""
    advice = "`ca` or TENURE_CA names the cluster's ca.crt"
    if getattr(error, "verify_code", None) in _OTHER_HOST:
        advice = "use an address that the server's certificate names"
    return Failed(f"{error}; {advice}", "rejected")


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
    ) -> object:
        """Starts a job. A client that closes waits for one that `is_cleanup`.

        One that `is_optional` is dropped if it cannot run in the background.
        """
