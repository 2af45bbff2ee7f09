"""The exceptions of the client."""

from ._schema import ProblemBody


class TenureError(Exception):
    """A request failed. `code` is the server's error code, `lost` or `unavailable`."""

    def __init__(self, code: str, detail: str) -> None:
        super().__init__(code, detail)
        self.code = code
        self.detail = detail

    def __str__(self) -> str:
        return f"{self.detail} ({self.code})"


class NotAcquired(TenureError):
    """The lock is held, a limit is full or no item is ready, and the wait is over."""


class LockLost(TenureError):
    """The holder may no longer rely on its lock."""


class Unavailable(TenureError):
    """No server answered in time. The request may have taken effect."""


def refusal(problem: ProblemBody) -> TenureError:
    """The exception for a server's error."""
    code, detail = problem["code"], problem["detail"]
    if code in ("held", "limited", "wait-timeout", "no-item", "cancelled"):
        return NotAcquired(code, detail)
    if code == "not-held":
        return LockLost("lost", detail)
    field = problem.get("field")
    return TenureError(code, f"{field}: {detail}" if field else detail)
