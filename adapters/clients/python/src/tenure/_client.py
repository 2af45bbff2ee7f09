"""The settings of both clients, and their methods that make claims."""

import os
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Generic, Literal, TypeVar

from . import _names
from ._bookings import Pick
from ._cluster.redirection import redirected
from ._cluster.routes import Route, lock_route
from ._cluster.servers import Servers
from ._grants import ClaimSpec
from ._modes import Mode, short_name
from ._names import Name, Pairs, lock_name
from ._settings.isolation import real_variable
from ._settings.sources import Settings
from ._settings.text import variable
from ._time import Duration, millis, seconds, timeout_seconds

ForLock = TypeVar("ForLock")
ForItem = TypeVar("ForItem")
ForLead = TypeVar("ForLead")
Fields = Mapping[str, object]

# The renewals and the retries depend on these fields of a claim.
_OWN_FIELDS = {"ttl", "ttl_ms", "wait", "wait_ms", "async"}
# With one of these in `fields`, the client cannot tell what the claim holds.
_SHAPING_FIELDS = {"mode", "permits", "capacity", "all", "any"}


class BaseClient(ABC, Generic[ForLock, ForItem, ForLead]):
    """The methods that make claims send nothing by themselves.

    A claim's `timeout` ends its wait, and a second later also its attempts to reach a server.
    `fields` are further fields of the claim in the HTTP API. With `release_on_exit` the grant ends
    as soon as this process does, as long as its lock is `attached`.
    """

    def __init__(
        self,
        urls: str | Sequence[str] | None = None,
        *,
        api_key: str | None = None,
        ca: str | os.PathLike[str] | None = None,
        zone: str | None = None,
        discovery: bool | None = None,
        proxy: str | None = None,
        holder: str | None = None,
        patience: Duration = "30s",
        traceparent: Callable[[], str | None] | None = None,
        ignore_isolation: bool = False,
    ) -> None:
        """Connects at the first request.

        `urls` are the servers' addresses, `api_key` is a key or `@FILE`, and `ca` the file with the
        cluster's certificate, or its text. With `discovery=False` the client uses only the given
        addresses. `proxy` is a forward proxy's URL, `env` for HTTPS_PROXY and NO_PROXY, or `none`.
        These and `zone` default to `TENURE_` variables and `client.toml`.
        `holder` names this client for people. A request fails after `patience` without an answer.
        `traceparent` is called for each request, and returns the value of that header.
        With `ignore_isolation`, the client keeps its cluster after `tenure.testing.isolate()`.
        """
        lasts = timeout_seconds("patience", patience)
        if not lasts:
            raise ValueError("patience must be more than 0")
        if traceparent is not None and not callable(traceparent):
            raise TypeError("traceparent must be a function that returns the header's value")
        read = real_variable if ignore_isolation else variable
        settings = Settings(urls, api_key, ca, zone, discovery, proxy, read)
        self._own_servers = Servers(settings, lasts, traceparent)
        self._own_servers.holder = holder

    @property
    def _servers(self) -> Servers:
        return redirected(self._own_servers)

    @property
    def urls(self) -> tuple[str, ...]:
        """The configured addresses of the servers."""
        return self._servers.urls

    def lock(
        self,
        name: Name | Sequence[Name],
        *,
        ttl: Duration | None = "30s",
        wait: Duration | None = None,
        timeout: Duration | None = None,
        shared: bool = False,
        mode: Mode | Sequence[Mode] | None = None,
        any: bool | Pick = False,
        permits: int | None = None,
        capacity: int | None = None,
        limits: Pairs | None = None,
        priority: int | None = None,
        tolerates: Pairs | None = None,
        renew: bool = True,
        lock_delay: Duration = 0,
        reentrant: bool = False,
        owner: str | None = None,
        at_least: Duration = 0,
        release_on_exit: bool = False,
        fields: Fields | None = None,
    ) -> ForLock:
        """A claim for a lock, or for all locks of a list. It waits without an end, or for `wait`.

        With `ttl=None` the lock lasts until it is released. `mode` is that of all locks, or a list
        with one for each. With `any` the claim takes one lock of its list. With `capacity` it is a
        semaphore, of which the claim takes `permits`, by default 1. `limits` are pairs whose limits
        must have room, too. After a loss the next holder waits for `lock_delay`. With `reentrant`,
        a thread or task that holds the lock gets it again. By `owner`, any client of the same user
        finds the grant with `find_owned`. Other claims stay out for `at_least` after the grant,
        however early it is released; the ttl is raised to that time.
        """
        if reentrant and (capacity is not None or limits is not None or any):
            raise ValueError("claims with permits, limits or `any` are never re-entrant")
        if shared and mode is not None:
            raise ValueError("give either `shared` or `mode`")
        is_list = not isinstance(name, (str, bytes, bytearray)) and isinstance(name, Sequence)
        modes = _modes(name if is_list else [name], "shared" if shared else mode)
        own = _queueing(priority, tolerates) | {"limits": _names.pairs("limits", limits)}
        own["owner"] = owner
        each: dict[str, object] = {}
        if capacity is None:
            own["permits"] = permits
        else:
            permits = 1 if permits is None else permits
            each = {"permits": permits, "capacity": capacity}
        parts = {one: each if how == "ex" else each | {"mode": how} for one, how in modes.items()}
        if is_list or any:
            route = Route("/locks")
            own["all"] = [{"lock": one, **part} for one, part in parts.items()]
            own["any"] = "first" if any is True else any or None
        else:
            ((one, part),) = parts.items()
            route = lock_route(one)
            own |= part
        if delay := seconds("lock_delay", lock_delay):
            own["lock_delay"] = millis(delay)
        if minimum := seconds("at_least", at_least):
            ttl = _raised(ttl, minimum)
        spec = self._spec(route, own, ttl, wait, timeout, fields)
        spec.renew, spec.reentrant, spec.names = renew, reentrant, tuple(modes)
        spec.at_least, spec.lock_delay, spec.release_on_exit = minimum, delay, release_on_exit
        spec.modes = modes if _SHAPING_FIELDS.isdisjoint(fields or ()) else {}
        if capacity is not None:
            spec.permits, spec.capacity = permits or 0, capacity
        return self._for_lock(spec)

    def lock_from_pool(
        self,
        labels: Pairs,
        *,
        count: int = 1,
        pick: Pick = "first",
        ttl: Duration | None = "30s",
        wait: Duration | None = None,
        timeout: Duration | None = None,
        priority: int | None = None,
        tolerates: Pairs | None = None,
        renew: bool = True,
        owner: str | None = None,
        release_on_exit: bool = False,
        fields: Fields | None = None,
    ) -> ForLock:
        """A claim for `count` of the locks with these labels, as one grant. `names` tells which."""
        own = _queueing(priority, tolerates)
        own |= {"any": pick, "labels": _names.pairs("labels", labels), "owner": owner}
        own["count"] = None if count == 1 else count  # servers before 0.4 refuse the field
        spec = self._spec(Route("/locks"), own, ttl, wait, timeout, fields)
        spec.renew, spec.release_on_exit = renew, release_on_exit
        spec.is_exclusive_pool = _SHAPING_FIELDS.isdisjoint(fields or ())
        return self._for_lock(spec)

    def adopt(
        self, name: Name, token: str, *, renew: bool = True, exclusive: bool = False
    ) -> ForLock:
        """A claim for a grant that exists. It raises `LockLost` if that grant has ended.

        With `exclusive` the lock gets a new token and fencing token, so that only one process can
        adopt it. That needs version 0.3 on all servers. If the adoption gets no answer, the lock
        may stay held until it expires, or indefinitely with `ttl=None`.

        Without `exclusive`, two processes that adopt one token both hold the lock. That form
        refuses locks with `ttl=connection`. If the ttl is 10 s, checking for this takes 4 s beyond
        any `timeout`, and fails with `not-leased` if another process renews meanwhile.
        """
        if not isinstance(token, str) or not token.strip():
            raise ValueError("adopt() needs the token of a lock")
        names = (lock_name(name),)
        route = lock_route(names[0])
        spec = ClaimSpec(self._own_servers, route, {}, 0, renew=renew, names=names)
        spec.token, spec.replaces_token = token.strip(), exclusive
        return self._for_lock(spec)

    def limits(
        self,
        pairs: Pairs,
        *,
        permits: int = 1,
        ttl: Duration | None = "30s",
        wait: Duration | None = None,
        timeout: Duration | None = None,
        priority: int | None = None,
        renew: bool = True,
        release_on_exit: bool = False,
        fields: Fields | None = None,
    ) -> ForLock:
        """A claim for permits of all limits that apply to `pairs`, such as `{"repo": "web"}`."""
        own = {"limits": _names.pairs("pairs", pairs), "permits": permits, "priority": priority}
        spec = self._spec(Route("/locks"), own, ttl, wait, timeout, fields)
        spec.renew, spec.release_on_exit = renew, release_on_exit
        return self._for_lock(spec)

    def take(
        self,
        queue: str,
        *,
        ttl: Duration = "30s",
        wait: Duration | None = None,
        timeout: Duration | None = None,
        selector: Pairs | None = None,
        order: Literal["oldest", "round-robin", "random", "priority"] | None = None,
        tolerates: Pairs | None = None,
        release_on_exit: bool = False,
        fields: Fields | None = None,
    ) -> ForItem:
        """A claim for the next item of a queue, of a channel that matches `selector`.

        If its block ends, the item is done. If the block raises, the attempt has failed.
        """
        route = Route("/queues/{}:take", queue)
        own = _queueing(None, tolerates)
        own |= {"selector": _names.pairs("selector", selector), "order": order}
        spec = self._spec(route, own, seconds("ttl", ttl), wait, timeout, fields)
        spec.release_on_exit = release_on_exit
        return self._for_item(spec)

    def campaign(
        self,
        name: Name,
        value: str,
        *,
        ttl: Duration = "30s",
        wait: Duration | None = None,
        timeout: Duration | None = None,
        priority: int | None = None,
        tolerates: Pairs | None = None,
        release_on_exit: bool = False,
        fields: Fields | None = None,
    ) -> ForLead:
        """A claim to lead the election `name`. Its grant publishes `value`."""
        election = lock_name(name)
        route = lock_route(election)
        own = _queueing(priority, tolerates)
        spec = self._spec(route, own, seconds("ttl", ttl), wait, timeout, fields)
        spec.names, spec.value, spec.release_on_exit = (election,), value, release_on_exit
        spec.modes = {election: "ex"} if _SHAPING_FIELDS.isdisjoint(fields or ()) else {}
        return self._for_lead(spec)

    def _spec(
        self,
        route: Route,
        own: Fields,
        ttl: Duration | None,
        wait: Duration | None,
        timeout: Duration | None,
        further: Fields | None,
    ) -> ClaimSpec:
        if taken := _OWN_FIELDS.intersection(further or ()):
            raise ValueError(f"`fields` cannot have {min(taken)}: use the options `ttl` and `wait`")
        fields = {**own, "holder": self._own_servers.holder, **(further or {})}
        fields["ttl"] = "none" if ttl is None or _is_none(ttl) else millis(seconds("ttl", ttl))
        waits, lasts = timeout_seconds("wait", wait), timeout_seconds("timeout", timeout)
        return ClaimSpec(self._own_servers, route, fields, min(waits, lasts), lasts)

    @abstractmethod
    def _for_lock(self, spec: ClaimSpec) -> ForLock: ...

    @abstractmethod
    def _for_item(self, spec: ClaimSpec) -> ForItem: ...

    @abstractmethod
    def _for_lead(self, spec: ClaimSpec) -> ForLead: ...


def _is_none(ttl: Duration) -> bool:
    return isinstance(ttl, str) and ttl.strip().lower() == "none"


def _raised(ttl: Duration | None, at_least: float) -> float:
    """A ttl that keeps the minimum time after a crash, too."""
    if ttl is None or _is_none(ttl):
        raise ValueError("a static lock cannot have `at_least`: give it a ttl")
    return max(seconds("ttl", ttl), at_least)


def _queueing(priority: int | None, tolerates: Pairs | None) -> dict[str, object]:
    return {"priority": priority, "tolerates": _names.pairs("tolerates", tolerates)}


def _modes(names: Iterable[Any], mode: Mode | Sequence[Mode] | None) -> dict[str, str]:
    """The mode of each lock, by its name as the servers read it."""
    locks = list(map(lock_name, names))
    if not locks:
        raise ValueError("the list of locks is empty")
    given = [mode or "ex"] * len(locks) if mode is None or isinstance(mode, str) else mode
    if len(given) != len(locks):
        raise ValueError(f"there are {len(locks)} locks, but {len(given)} modes")
    modes: dict[str, str] = {}
    for lock, short in zip(locks, map(short_name, given), strict=True):
        if modes.setdefault(lock, short) != short:
            raise ValueError(f"the list has the lock {lock} in two modes")
    return modes
