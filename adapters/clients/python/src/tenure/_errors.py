"""The exceptions of the client."""

import os

from ._schema import ProblemBody

_HOLDERS_SHOWN = 3
_API_KEY_ADVICE = "set `api_key` or TENURE_API_KEY, or run `tenure login`"
_ID_TOKEN_ADVICE = (
    "this library does not exchange TENURE_ID_TOKEN: "
    "run `tenure login --key-file FILE`, and set TENURE_API_KEY=@FILE"
)


class TenureError(Exception):
    """A request failed. `code` is the server's error code, `lost`, `ended` or `unavailable`."""

    def __init__(self, code: str, detail: str) -> None:
        super().__init__(code, detail)
        self.code = code
        self.detail = detail

    def __str__(self) -> str:
        return f"{self.detail} ({self.code})"


class NotAcquired(TenureError):
    """The lock is held, a limit is full or no item is ready, and the wait is over."""

    holders: tuple[str, ...] = ()
    """The holders that blocked the claim."""
    problem: ProblemBody | None = None
    """The server's whole answer. Its `holders` may have `user`, `owner` and `remaining_ms`."""


class Deadlock(NotAcquired):
    """The claim would wait for a lock that its own thread or task holds in an open block.

    The code is `deadlock`, or `wait-timeout` with a finite `wait`. A claim with `wait=0` is an
    ordinary try.

    A nested claim warns and waits instead if the outer lock could end meanwhile: with
    `renew=False`, in an exit stack, or in a suspended generator. With threads, a block entered by a
    fixture or another finished call does not count as enclosing.
    """


class Owned(TenureError):
    """The `owner` of the claim already holds the lock, or has a waiting booking for it."""


class LockLost(TenureError):
    """The holder may no longer rely on its lock."""


class Unavailable(TenureError):
    """No server answered in time. The request may have taken effect."""


def refusal(problem: ProblemBody) -> TenureError:
    """The exception for a server's error."""
    code, detail = problem["code"], problem["detail"]
    if code in ("held", "limited", "wait-timeout", "no-item", "cancelled"):
        holders = tuple(blocker["holder"] for blocker in problem.get("holders", []))
        if holders:
            more = ", …" if len(holders) > _HOLDERS_SHOWN else ""
            detail = f"{detail}; held by {', '.join(holders[:_HOLDERS_SHOWN])}{more}"
        error = NotAcquired(code, detail)
        error.holders = holders
        error.problem = problem
        return error
    if code == "not-held":
        return LockLost("lost", detail)
    if code == "owned":
        return Owned(code, detail)
    if code == "unauthenticated":
        has_token = bool(os.environ.get("TENURE_ID_TOKEN"))
        detail = f"{detail}; {_ID_TOKEN_ADVICE if has_token else _API_KEY_ADVICE}"
    field = problem.get("field")
    if code == "unknown-field" and field in ("owner", "adopt"):
        detail = f"{detail}; owners and exclusive adoption need version 0.3 on all servers"
    if code == "unknown-field" and field in ("detached", "shorten"):
        detail = "waiting bookings and shortening need version 0.5 on all servers"
    return TenureError(code, f"{field}: {detail}" if field else detail)
