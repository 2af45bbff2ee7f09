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
from .routes import Route

FIRST_TIMEOUT = 2.0
TIMEOUT_MAX = 20.0
WAIT_MAX = 30 * 86400.0
# The longest wait while a server is older than version 0.5.
SHORT_WAIT_MAX = 86400.0
# The servers remember a key for 60 s, and an attempt takes effect within 10 s.
KEY_LIFETIME = 49.0
WITHDRAW = Route("/claims:withdraw")
ME = Route("/v1/me")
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
    route: Route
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
    has_long_wait: bool = False
    """Its attempts ask for more than `SHORT_WAIT_MAX`, until a server refuses that."""
    poll: float = 0
    """For a long poll, or a claim that waits: how long the server may stay silent."""
    overlaps: bool = False
    """For a renewal: an attempt that has timed out stays open beside the next."""
    is_raw: bool = False
    """Its path is complete. It may concern another zone, or the group that the client names."""
    query: str = field(default="", repr=False)
    is_async: bool = False
    uncertain_attempts: int = 0
    """How many of its attempts may have had an effect."""
    queued: float = 0
    """How long it has waited for its first turn."""

    def is_harmless_if_late(self) -> bool:
        """Whether it is a release or a withdrawal, whose late copy finds nothing to end."""
        is_withdrawal = self.route.template.endswith(WITHDRAW.template)
        return is_withdrawal or (self.method == "DELETE" and bool(self.token))

    def target(self, root: str, is_for_old_server: bool) -> str:
        """The path and the query of an attempt. `root` is the path of the client's zone."""
        fields = self.fields if self.method == "GET" else {}
        query = [_parameter(name, value) for name, value in fields.items() if value is not None]
        query += [self.query] if self.query else []
        return self.route.target("" if self.is_raw else root, query, is_for_old_server)

    def body(self, is_for_old_server: bool, ask_again: float) -> bytes | None:
        """The body of the next attempt."""
        fields = {name: value for name, value in self.fields.items() if value is not None}
        if self.waits_until is not None:
            # With 0 the claim would be a try, whose error has another code.
            left = max(self.waits_until - now(), 0.001)
            wait = left if self.has_long_wait else min(left, SHORT_WAIT_MAX)
            fields["wait"] = millis(wait) if wait < WAIT_MAX else "forever"
            if not is_for_old_server:
                fields["ask_again"] = millis(ask_again)
        return json.dumps(fields).encode() if fields and self.method != "GET" else None


def _parameter(name: str, value: object) -> str:
    return f"{segment(name)}={segment(value if isinstance(value, str) else json.dumps(value))}"


def change(
    method: str, route: Route, fields: Mapping[str, object], ends: float, token: str | None = None
) -> Request:
    """A request that takes effect once, and is no claim."""
    return Request(
        method, route, fields, token, new_key(), last_attempt=now() + KEY_LIFETIME, ends=ends
    )


@dataclass(slots=True)
class Answer:
    """A server's answer. `sent` is the time at which the answered attempt began."""

    status: int
    body: Any
    index: str | None
    sent: float


def decode(request: Request, response: Response, is_from_old_server: bool) -> Any:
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
    is_to_ask_again = request.waits_until is not None and not is_from_old_server
    if status == 202 and not is_to_ask_again and not request.is_async:
        raise Failed("no majority has decided")
    is_too_new = body.get("code") == "unknown-field" and body.get("field") in ("name", "ask_again")
    if is_too_new and not request.is_raw and not is_from_old_server:
        raise Failed("its version is older than 0.4", "old", is_unapplied=True)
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
