"""Requests and answers, and their form in HTTP."""

import json
import math
import os
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from .._names import segment
from .._steps import Failed, Response, log_once
from .._time import millis, now

FIRST_TIMEOUT = 2.0
TIMEOUT_MAX = 20.0
WAIT_MAX = 24 * 3600.0
# The servers remember a key for 60 s, and an attempt takes effect within 10 s.
KEY_LIFETIME = 49.0
WITHDRAW, ME = "/claims:withdraw", "/v1/me"
# A proxy would refuse the same credentials or the same size again.
_PROXY_REFUSALS = (401, 403, 413)
_SHORT_TEXT = re.compile(rb"[A-Za-z][ -~]{0,99}")


def new_key() -> str:
    """An `Idempotency-Key`."""
    return os.urandom(16).hex()


@dataclass(slots=True)
class Request:
    """A request that is safe to send any number of times."""

    method: str
    path: str
    fields: Mapping[str, object] = field(default_factory=dict)
    token: str | None = field(default=None, repr=False)
    key: str | None = None
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    timeout: float = FIRST_TIMEOUT
    last_attempt: float = math.inf
    """No attempt starts after this time."""
    deadline: Callable[[], float] | None = None
    """The time at which it fails, in place of the client's patience."""
    ends: float = math.inf
    """The end of the program's `timeout`. It fails then at the latest."""
    waits_until: float | None = None
    """For a claim that waits: the end of its wait."""
    poll: float = 0
    """For a long poll: how long the server may stay silent."""
    overlaps: bool = False
    """For a renewal: an attempt that has timed out stays open beside the next."""
    is_raw: bool = False
    """The program wrote it. It may concern another zone, or the group that the client names."""
    uncertain_attempts: int = 0
    """How many of its attempts may have had an effect."""

    def is_harmless_if_late(self) -> bool:
        """Whether it is a release or a withdrawal, whose late copy finds nothing to end."""
        return (self.method == "DELETE" and bool(self.token)) or self.path.endswith(WITHDRAW)

    def encode(self) -> tuple[str, bytes | None]:
        """The target and the body of the next attempt."""
        fields = {name: value for name, value in self.fields.items() if value is not None}
        if self.waits_until is not None:
            # With 0 the claim would be a try, whose error has another code.
            fields["wait"] = millis(min(max(self.waits_until - now(), 0.001), WAIT_MAX))
        if not fields:
            return self.path, None
        if self.method != "GET":
            return self.path, json.dumps(fields).encode()
        query = "&".join(
            f"{segment(name)}={segment(value if isinstance(value, str) else json.dumps(value))}"
            for name, value in fields.items()
        )
        return f"{self.path}{'&' if '?' in self.path else '?'}{query}", None


def change(
    method: str, path: str, fields: Mapping[str, object], ends: float, token: str | None = None
) -> Request:
    """A request that takes effect once, and is no claim."""
    return Request(
        method, path, fields, token, new_key(), last_attempt=now() + KEY_LIFETIME, ends=ends
    )


@dataclass(slots=True)
class Answer:
    """A server's answer. `sent` is the time at which the answered attempt began."""

    status: int
    body: Any
    index: str | None
    sent: float


def decode(request: Request, response: Response) -> Any:
    """The body of a response that tells the outcome. Raises `Failed` for any other."""
    status = response.status
    try:
        body = json.loads(response.content.decode())
    except ValueError:
        body = None
    if not isinstance(body, dict) or (status >= 300 and not {"code", "detail"} <= body.keys()):
        why = f"HTTP {status}, not from a Tenure server"
        if _SHORT_TEXT.fullmatch(text := response.content.strip()):  # a TLS port says so
            why = f"HTTP {status}, {text.decode()!r}"
        is_rejected = status in _PROXY_REFUSALS
        raise Failed(why, "rejected" if is_rejected else "other", is_unapplied=is_rejected)
    is_unapplied = body.get("outcome") == "not_applied"
    if status == 202 and not request.fields.get("async"):
        raise Failed("no majority has decided")
    if status == 412 and body["code"] == "late":
        raise Failed("the request arrived too late", "late", is_unapplied=is_unapplied)
    # A retry with the same key would get `quota` or `unsupported` again.
    if (status >= 500 or status == 429) and body["code"] not in ("quota", "unsupported"):
        why, pause = f"{body['detail']} ({body['code']})", (body.get("retry_after_ms") or 0) / 1000
        raise Failed(why, is_unapplied=is_unapplied, retry_after=pause)
    for warning in body.get("warnings", ()):
        log_once(warning, body.get("lock"))
    return body


def content(text: str | None, digits: str | None) -> bytes:
    """Data that the server sends as text if it is UTF-8, and else in hex digits."""
    return bytes.fromhex(digits) if digits else (text or "").encode()
