"""Answers of the server. generate.py writes this file from /openapi.json."""

from __future__ import annotations

from typing import NotRequired, TypedDict


class GrantBody(TypedDict):
    lock: str
    token: str
    fence: int
    ttl_ms: int | None
    holder: str
    session: NotRequired[str | None]
    entered: NotRequired[int | None]
    all: NotRequired[list[PartBody]]
    location: NotRequired[str | None]
    item: NotRequired[ItemBody | None]
    remaining_ms: NotRequired[int | None]
    replayed: NotRequired[bool]
    warnings: NotRequired[list[str]]


class LockBody(TypedDict):
    lock: str
    state: str
    holders: list[HolderBody]
    lost: NotRequired[list[BlockerBody]]
    waiters: list[WaiterBody]
    waiting: int
    written: NotRequired[CardBody | None]
    gate: NotRequired[int | None]
    tainted_prefix: NotRequired[TaintedPrefixBody | None]


class ProblemBody(TypedDict):
    type: str
    title: str
    status: int
    detail: str
    code: str
    retryable: bool
    outcome: str
    field: NotRequired[str | None]
    limit: NotRequired[LimitFullBody | None]
    holders: NotRequired[list[BlockingHolderBody]]
    kept_for: NotRequired[str | None]
    position: NotRequired[int | None]
    capacity: NotRequired[int | None]
    gate: NotRequired[int | None]
    version: NotRequired[str | None]
    sent_after: NotRequired[int | None]
    retry_after_ms: NotRequired[int | None]
    request: NotRequired[str | None]
    warnings: NotRequired[list[str]]


class PushedBody(TypedDict):
    item: str
    queue: str
    replaced: bool
    warnings: NotRequired[list[str]]


class RenewedBody(TypedDict):
    lock: str
    fence: int
    ttl_ms: int
    renewal: NotRequired[int | None]
    remaining_ms: NotRequired[int | None]
    revoked_ms: NotRequired[int | None]
    warnings: NotRequired[list[str]]


class VerifiedBody(TypedDict):
    lock: str
    fence: int
    held: bool
    holder: NotRequired[str]
    mode: NotRequired[str]
    permits: NotRequired[int | None]
    capacity: NotRequired[int | None]
    remaining_ms: NotRequired[int | None]
    revoked_ms: NotRequired[int | None]
    highest_fence: int | None
    receipt: NotRequired[str | None]


class PartBody(TypedDict):
    lock: str
    mode: str
    permits: NotRequired[int | None]
    capacity: NotRequired[int | None]


class ItemBody(TypedDict):
    item: str
    queue: str
    channel: NotRequired[str | None]
    state: str
    data: NotRequired[str | None]
    data_hex: NotRequired[str | None]
    priority: NotRequired[int]
    attempts: int
    attempts_max: int | None
    max_attempts: NotRequired[int | None]
    age_ms: int
    remaining_ms: NotRequired[int | None]
    holder: NotRequired[str]
    fence: NotRequired[int | None]
    last_failure: NotRequired[FailureBody | None]


class HolderBody(TypedDict):
    holder: str
    user: NotRequired[str]
    owner: NotRequired[str]
    mode: str
    permits: NotRequired[int | None]
    capacity: NotRequired[int | None]
    fence: int
    session: NotRequired[str | None]
    held_ms: int
    remaining_ms: int | None
    expected_end_ms: NotRequired[int | None]
    revoked_ms: NotRequired[int | None]
    entered: NotRequired[int | None]
    others: NotRequired[list[str]]


class BlockerBody(TypedDict):
    holder: str
    mode: str
    permits: NotRequired[int | None]
    capacity: NotRequired[int | None]
    fence: int
    lock_delay_remaining_ms: NotRequired[int | None]


class WaiterBody(TypedDict):
    holder: str
    mode: str
    permits: NotRequired[int | None]
    capacity: NotRequired[int | None]
    ticket: str
    waiting_ms: int
    priority: NotRequired[int]
    tainted: NotRequired[bool]
    user: NotRequired[str]
    owner: NotRequired[str]
    claim_position: NotRequired[int | None]


class CardBody(TypedDict):
    version: str
    value: NotRequired[str | None]
    value_hex: NotRequired[str | None]
    fence: NotRequired[int | None]
    labels: NotRequired[str | None]
    taints: NotRequired[str | None]


class TaintedPrefixBody(TypedDict):
    prefix: str
    taints: str


class LimitFullBody(TypedDict):
    name: str
    values: str
    max: int
    used: int


class BlockingHolderBody(TypedDict):
    holder: str
    mode: str
    permits: NotRequired[int | None]
    capacity: NotRequired[int | None]
    fence: int
    lock_delay_remaining_ms: NotRequired[int | None]
    user: NotRequired[str]
    owner: NotRequired[str]
    remaining_ms: NotRequired[int | None]
    locks: NotRequired[list[str]]


class FailureBody(TypedDict):
    worker: str
    exit_status: NotRequired[int | None]
    reason: NotRequired[str | None]
