"""A grant that is found by its owner, without its token."""

from ._cluster.messages import Request, change
from ._cluster.retries import ask
from ._cluster.routes import lock_route
from ._cluster.servers import Servers
from ._names import Name, lock_name
from ._requests import verify
from ._schema import RenewedBody, VerifiedBody
from ._steps import Spawner, Steps, log
from ._time import Duration, end_of, millis, seconds


def owned_fence(
    servers: Servers, spawner: Spawner, name: Name, owner: str, timeout: Duration | None
) -> Steps[int | None]:
    """The fencing token under which an owner holds a lock."""
    route = lock_route(lock_name(name), ":verify")
    asking = Request("POST", route, {"owner": owner}, ends=end_of(timeout))
    found: VerifiedBody = (yield from ask(servers, asking, spawner)).body
    return found["fence"] if found["held"] else None


class BaseOwnedLock:
    """Each request names the fencing token, so it never affects a later grant of the owner."""

    def __init__(self, servers: Servers, name: Name, owner: str, fence: int) -> None:
        self._servers, self._name, self._owner, self._fence = servers, name, owner, fence
        self._route = lock_route(lock_name(name))

    @property
    def fence(self) -> int:
        """The fencing token."""
        return self._fence

    def _verify(self, spawner: Spawner, timeout: Duration | None) -> Steps[bool]:
        return verify(self._servers, spawner, self._name, self._fence, timeout=timeout)

    def _renew(
        self, spawner: Spawner, ttl: Duration | None, timeout: Duration | None
    ) -> Steps[float]:
        fields = {"owner": self._owner, "ttl": None if ttl is None else millis(seconds("ttl", ttl))}
        return self._restart(spawner, Request("PATCH", self._route, fields, ends=end_of(timeout)))

    def _shorten(self, spawner: Spawner, ttl: Duration, timeout: Duration | None) -> Steps[float]:
        fields = {"owner": self._owner, "ttl": millis(seconds("ttl", ttl)), "shorten": True}
        return self._restart(spawner, change("PATCH", self._route, fields, end_of(timeout)))

    def _restart(self, spawner: Spawner, request: Request) -> Steps[float]:
        renewed: RenewedBody = (yield from ask(self._servers, self._tied(request), spawner)).body
        lengths = (renewed["ttl_ms"], renewed.get("revoked_ms"))
        return min(ms for ms in lengths if ms is not None) / 1000

    def _release(self, spawner: Spawner, timeout: Duration | None) -> Steps[None]:
        request = change("DELETE", self._route, {"owner": self._owner}, end_of(timeout))
        if (yield from ask(self._servers, self._tied(request), spawner)).body.get("already"):
            log.warning("release() came too late: the grant of the lock %s had ended", self._name)

    def _tied(self, request: Request) -> Request:
        request.headers = {"If-Match": f'"{self._fence}"'}
        return request
