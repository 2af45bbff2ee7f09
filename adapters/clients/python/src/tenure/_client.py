"""The settings of both clients, and their methods that make claims."""

import os
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import Generic, Literal, TypeVar

from . import _names
from ._grants import ClaimSpec
from ._names import Name, Pairs, lock_name, segment
from ._servers import Servers
from ._time import Duration, millis, seconds, timeout_seconds

ForLock = TypeVar("ForLock")
ForItem = TypeVar("ForItem")
ForLead = TypeVar("ForLead")


class BaseClient(ABC, Generic[ForLock, ForItem, ForLead]):
    """The methods that make claims send nothing by themselves."""

    def __init__(
        self,
        urls: str | Sequence[str] | None = None,
        *,
        api_key: str | None = None,
        ca: str | os.PathLike[str] | None = None,
        zone: str | None = None,
        holder: str | None = None,
        patience: Duration = "30s",
        traceparent: Callable[[], str | None] | None = None,
    ) -> None:
        """Connects at the first request.

        `urls` are the servers' HTTP addresses, `api_key` is a key or `@FILE`, and `ca` the file
        with the cluster's certificate, or its text. They and `zone` default to `TENURE_` variables.
        `holder` names this client for people. A request fails after `patience` without an answer.
        `traceparent` is called for each request, and returns the value of that header.
        """
        lasts = timeout_seconds("patience", patience)
        if not lasts:
            raise ValueError("patience must be more than 0")
        if traceparent is not None and not callable(traceparent):
            raise TypeError("traceparent must be a function that returns the header's value")
        self._servers = Servers(urls, api_key, ca, zone, lasts, traceparent)
        self._holder = holder

    @property
    def urls(self) -> tuple[str, ...]:
        """The addresses of the servers."""
        return self._servers.urls

    def lock(
        self,
        name: Name | Sequence[Name],
        *,
        ttl: Duration | None = "30s",
        wait: Duration | None = None,
        shared: bool = False,
        permits: int | None = None,
        capacity: int | None = None,
        limits: Pairs | None = None,
        renew: bool = True,
        lock_delay: Duration = 0,
        reentrant: bool = False,
    ) -> ForLock:
        """A claim for a lock, or for all locks of a list. It waits without an end, or for `wait`.

        With `ttl=None` the lock lasts until it is released. With `capacity` it is a semaphore, of
        which the claim takes `permits`, by default 1. `limits` are pairs whose limits must have
        room, too. After a loss the next holder waits for `lock_delay`. With `reentrant`, a thread
        or task that holds the lock gets it again.
        """
        if reentrant and (capacity is not None or limits is not None):
            raise ValueError("permits and limits are never re-entrant")
        servers = self._servers
        mode: dict[str, object] = {"mode": "shared"} if shared else {}
        fields: dict[str, object] = {"limits": _names.pairs("limits", limits), "permits": permits}
        if capacity is not None:
            permits = 1 if permits is None else permits
            mode |= {"permits": permits, "capacity": capacity}
            del fields["permits"]
        if isinstance(name, str | bytes | bytearray) or not isinstance(name, Sequence):
            names: tuple[str, ...] = (lock_name(name),)
            path, fields = servers.lock_path(names[0]), fields | mode
        elif names := tuple(dict.fromkeys(map(lock_name, name))):
            path, fields["all"] = f"{servers.root}/locks", [{"lock": one, **mode} for one in names]
        else:
            raise ValueError("the list of locks is empty")
        if delay := seconds("lock_delay", lock_delay):
            fields["lock_delay"] = millis(delay)
        spec = self._spec(path, fields, ttl, wait, renew)
        spec.names, spec.shared, spec.reentrant = names, shared, reentrant
        if capacity is not None:
            spec.permits, spec.capacity = permits or 0, capacity
        return self._for_lock(spec)

    def adopt(self, name: Name, token: str, *, renew: bool = True) -> ForLock:
        """A claim for a grant that exists. It raises `LockLost` if that grant has ended."""
        if not isinstance(token, str) or not token.strip():
            raise ValueError("adopt() needs the token of a lock")
        names = (lock_name(name),)
        path = self._servers.lock_path(names[0])
        spec = ClaimSpec(self._servers, path, {}, 0, renew, names)
        spec.token = token.strip()
        return self._for_lock(spec)

    def limits(
        self,
        pairs: Pairs,
        *,
        permits: int = 1,
        ttl: Duration | None = "30s",
        wait: Duration | None = None,
        renew: bool = True,
    ) -> ForLock:
        """A claim for permits of all limits that apply to `pairs`, such as `{"repo": "web"}`."""
        fields: dict[str, object] = {"limits": _names.pairs("pairs", pairs), "permits": permits}
        return self._for_lock(self._spec(f"{self._servers.root}/locks", fields, ttl, wait, renew))

    def take(
        self,
        queue: str,
        *,
        ttl: Duration = "30s",
        wait: Duration | None = None,
        selector: Pairs | None = None,
        order: Literal["oldest", "round-robin", "random", "priority"] | None = None,
    ) -> ForItem:
        """A claim for the next item of a queue, of a channel that matches `selector`.

        If its block ends, the item is done. If the block raises, the attempt has failed.
        """
        path = f"{self._servers.root}/queues/{segment(queue)}:take"
        fields: dict[str, object] = {"selector": _names.pairs("selector", selector), "order": order}
        return self._for_item(self._spec(path, fields, seconds("ttl", ttl), wait, True))

    def campaign(
        self, name: Name, value: str, *, ttl: Duration = "30s", wait: Duration | None = None
    ) -> ForLead:
        """A claim to lead the election `name`. The winner publishes `value`."""
        names = (lock_name(name),)
        spec = self._spec(self._servers.lock_path(names[0]), {}, seconds("ttl", ttl), wait, True)
        spec.names, spec.value = names, value
        return self._for_lead(spec)

    def _spec(
        self,
        path: str,
        fields: dict[str, object],
        ttl: Duration | None,
        wait: Duration | None,
        renew: bool,
    ) -> ClaimSpec:
        is_static = ttl is None or (isinstance(ttl, str) and ttl.strip().lower() == "none")
        fields["ttl"] = "none" if ttl is None or is_static else millis(seconds("ttl", ttl))
        fields["holder"] = self._holder
        return ClaimSpec(self._servers, path, fields, timeout_seconds("wait", wait), renew)

    @abstractmethod
    def _for_lock(self, spec: ClaimSpec) -> ForLock: ...

    @abstractmethod
    def _for_item(self, spec: ClaimSpec) -> ForItem: ...

    @abstractmethod
    def _for_lead(self, spec: ClaimSpec) -> ForLead: ...
