"""The operations of both clients that hold no lock."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from inspect import signature
from typing import Any, Generic, Literal, TypeVar
from urllib.parse import parse_qsl, quote

from ._cluster.messages import WAIT_MAX, Answer, Request, change, content
from ._cluster.retries import ask
from ._cluster.routes import Route, lock_route
from ._cluster.servers import Servers
from ._names import Name, Pairs, lock_name, pairs
from ._schema import LockBody, PushedBody, VerifiedBody
from ._steps import Spawner, Steps, log_once
from ._time import Duration, end_of, millis, seconds, timeout_seconds

_POLL = 5.0
_IN_ZONE = re.compile(
    r"(/v1/)?(bookings|claims|events|history|limits|locks|queues|sessions|tickets)\b"
)
View = TypeVar("View")
Method = TypeVar("Method", bound=Callable[..., object])


@dataclass(frozen=True)
class Leader:
    """The leader of an election. `value` is `None` until this leader has published one."""

    fence: int
    holder: str
    value: str | None


@dataclass(frozen=True)
class Holder:
    """One of the clients that hold a lock."""

    name: str
    fence: int
    mode: str


@dataclass(frozen=True)
class LockState:
    """A lock at one moment. `state` is `held`, `free`, `kept` or `delayed`."""

    name: str
    state: str
    holders: tuple[Holder, ...]
    waiting: int

    @property
    def locked(self) -> bool:
        """Whether any client holds the lock."""
        return bool(self.holders)

    @property
    def holder(self) -> str | None:
        """The name of the first holder."""
        return self.holders[0].name if self.holders else None


def describe(method: Method, operation: Callable[..., Steps[Any]]) -> Method:
    """Gives a client's method the name, the text and the signature of its operation."""
    known = signature(operation)
    first, _, *others = known.parameters.values()
    parameters = [first.replace(name="self", annotation=first.empty), *others]
    result = known.return_annotation.__args__[-1]
    method.__name__, method.__doc__ = operation.__name__, operation.__doc__
    vars(method)["__signature__"] = known.replace(parameters=parameters, return_annotation=result)
    return method


def push(
    servers: Servers,
    spawner: Spawner,
    queue: str,
    data: str | bytes,
    *,
    channel: Pairs | None = None,
    replace: bool = False,
    delay: Duration = 0,
    priority: int | None = None,
    retry: Literal["front", "back"] | None = None,
    attempts: int | Literal["none"] | None = None,
    timeout: Duration | None = None,
) -> Steps[str]:
    """Adds an item to the channel with the pairs `channel`, and returns its number."""
    if not isinstance(data, str | bytes | bytearray | memoryview):
        raise TypeError(f"data must be text or bytes, not {type(data).__name__}: use json.dumps")
    fields = {
        "data_hex": (data.encode() if isinstance(data, str) else data).hex(),
        "channel": pairs("channel", channel),
        "replace": replace,
        "delay": millis(seconds("delay", delay)),
        "priority": priority,
        "retry": retry,
        "attempts": attempts,
    }
    pushing = change("POST", Route("/queues/{}/items", queue), fields, end_of(timeout))
    pushed: PushedBody = (yield from ask(servers, pushing, spawner)).body
    return pushed["item"]


def set_limit(
    servers: Servers,
    spawner: Spawner,
    name: str,
    *,
    group: Pairs,
    max: int | None,
    timeout: Duration | None = None,
) -> Steps[None]:
    """Adds a limit of `max` claims for each value of `group`, or changes it. `None` counts."""
    fields = {"group": pairs("group", group), "max": "none" if max is None else max}
    yield from ask(servers, change("PUT", _limit_route(name), fields, end_of(timeout)), spawner)


def remove_limit(
    servers: Servers, spawner: Spawner, name: str, *, timeout: Duration | None = None
) -> Steps[None]:
    """Removes a limit."""
    yield from ask(servers, change("DELETE", _limit_route(name), {}, end_of(timeout)), spawner)


def leader(
    servers: Servers, spawner: Spawner, name: Name, *, timeout: Duration | None = None
) -> Steps[Leader | None]:
    """The present leader of an election."""
    return leader_of((yield from _read(servers, spawner, lock_name(name), timeout)).body)


def inspect(
    servers: Servers, spawner: Spawner, name: Name, *, timeout: Duration | None = None
) -> Steps[LockState]:
    """The holders of a lock, and how many claims wait for it."""
    return state_of((yield from _read(servers, spawner, lock_name(name), timeout)).body)


def verify(
    servers: Servers,
    spawner: Spawner,
    name: Name,
    fence: int,
    *,
    unless_revoked: bool = False,
    timeout: Duration | None = None,
) -> Steps[bool]:
    """Whether the grant with this fencing token still holds the lock.

    With `unless_revoked` a revoked grant does not count. That needs servers of version 0.4.
    """
    route = lock_route(lock_name(name), ":verify")
    asking = Request("POST", route, {"fence": fence}, ends=end_of(timeout))
    verified: VerifiedBody = (yield from ask(servers, asking, spawner)).body
    return verified["held"] and not (unless_revoked and "revoked_ms" in verified)


def request(
    servers: Servers,
    spawner: Spawner,
    method: str,
    path: str,
    fields: Mapping[str, object] | None = None,
    *,
    token: str | None = None,
    headers: Mapping[str, str] | None = None,
    timeout: Duration | None = None,
) -> Steps[dict[str, Any]]:
    """Sends any request of the HTTP API that has a JSON answer, with the usual retries.

    A `path` without a leading `/` is within the client's zone, such as `locks?prefix=deploy/`.
    Any other is complete, such as `/v1/me`. `token` is a lock token.
    """
    path, _, query = path.partition("?")
    is_complete, in_zone = path.startswith("/"), _IN_ZONE.match(path)
    if not is_complete and not in_zone:
        raise ValueError(f"{path!r} must be a route of a zone, such as `locks`, or begin with /")
    if is_complete and in_zone and servers.root not in ("/v1", "/v1/zones/default"):
        log_once(
            f"a request for {in_zone[0]} goes to the zone default: for this client's zone "
            f"{servers.settings.zone}, leave out `/v1/`"
        )
    method, fields = method.upper(), fields or {}
    route = Route(quote(path if is_complete else f"/{path}", safe="/%:"))
    raw = Request(method, route, fields, token, ends=end_of(timeout))
    if method != "GET":
        raw = change(method, route, fields, raw.ends, token)
    raw.query, given = quote(query, safe="/%:&=+"), {**dict(parse_qsl(query)), **fields}
    if given.get("seq") is not None:  # in a session, that number takes the place of the key
        raw.key = None
    raw.headers, raw.is_raw = headers or {}, is_complete
    raw.is_async = given.get("async") not in (None, False, "false")
    wait = given.get("wait") or given.get("wait_ms")
    if isinstance(wait, int | float) or (isinstance(wait, str) and wait.isdecimal()):
        raw.poll = float(wait) / 1000  # the servers read a bare number as milliseconds
    elif isinstance(wait, str):
        raw.poll = min(timeout_seconds("wait", wait), WAIT_MAX)
    body: dict[str, Any] = (yield from ask(servers, raw, spawner)).body
    return body


class Watch(Generic[View]):
    """Follows what `view` makes of a lock."""

    def __init__(self, servers: Servers, name: Name, view: Callable[[LockBody], View]) -> None:
        self._servers, self._name, self._view = servers, lock_name(name), view
        self._known: list[View] = []
        self._index: str | None = None

    def next(self, spawner: Spawner) -> Steps[View]:
        """Returns the present view at the first call, and later the next one that differs."""
        servers = self._servers
        while True:
            # The lock is read again even without an event, since this server may be cut off.
            if self._known:
                fields = {"lock": self._name, "since": self._index, "wait": millis(_POLL)}
                events = Request("GET", Route("/events"), fields, poll=_POLL)
                yield from ask(servers, events, spawner)
            answer = yield from _read(servers, spawner, self._name, None)
            self._index, view = answer.index, self._view(answer.body)
            if self._known != [view]:
                self._known = [view]
                return view


def _read(servers: Servers, spawner: Spawner, name: str, timeout: Duration | None) -> Steps[Answer]:
    return ask(servers, Request("GET", lock_route(name), ends=end_of(timeout)), spawner)


def _limit_route(name: str) -> Route:
    """The route of a limit, or of the override `LIMIT/OVERRIDE`."""
    return Route("/limits/{}/overrides/{}" if "/" in name else "/limits/{}", *name.split("/", 1))


def state_of(lock: LockBody) -> LockState:
    """What `inspect` and `watch` show of a lock."""
    holders = (Holder(one["holder"], one["fence"], one["mode"]) for one in lock["holders"])
    return LockState(lock["lock"], lock["state"], tuple(holders), lock["waiting"])


def leader_of(lock: LockBody) -> Leader | None:
    """What `leader` and `observe` show of a lock."""
    if not lock["holders"]:
        return None
    # Of several holders of a shared lock, the one that wrote the value leads.
    card = lock.get("written")
    writers = (it for it in lock["holders"] if card and card.get("fence") == it["fence"])
    holder = next(writers, lock["holders"][0])
    value = b""
    if card and card.get("fence") == holder["fence"]:
        value = content(card.get("value"), card.get("value_hex"))
    return Leader(holder["fence"], holder["holder"], value.decode(errors="replace") or None)
