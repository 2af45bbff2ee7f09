"""The methods of both clients that hold no lock."""

from collections.abc import AsyncGenerator
from dataclasses import dataclass
from typing import Any, Literal

from ._claims import Claims
from ._http import Request, new_key, segment
from ._lease import content
from ._schema import LockBody, PushedBody
from ._time import Duration, millis, seconds

AnyClient = Claims[Any, Any, Any]

_POLL = 5.0


@dataclass(frozen=True)
class Leader:
    """The leader of an election. `value` is `None` until this leader has published one."""

    fence: int
    holder: str
    value: str | None


async def push(
    self: AnyClient,
    queue: str,
    data: str | bytes,
    *,
    channel: str | None = None,
    replace: bool = False,
    delay: Duration = 0,
    priority: int | None = None,
    retry: Literal["front", "back"] | None = None,
    attempts: int | Literal["none"] | None = None,
) -> str:
    """Adds an item to the channel with the pairs `channel`, and returns its number."""
    fields = {
        "data_hex": (data.encode() if isinstance(data, str) else data).hex(),
        "channel": channel,
        "replace": replace,
        "delay": millis(seconds("delay", delay)),
        "priority": priority,
        "retry": retry,
        "attempts": attempts,
    }
    path = f"{self._servers.root}/queues/{segment(queue)}/items"
    answer = await self._servers.ask(Request("POST", path, fields, key=new_key()))
    pushed: PushedBody = answer.body
    return pushed["item"]


async def set_limit(self: AnyClient, name: str, *, group: str, max: int | None) -> None:
    """Adds a limit of `max` claims for each value of `group`, or changes it. `None` counts."""
    fields = {"group": group, "max": "none" if max is None else max}
    await self._servers.ask(Request("PUT", _limit_path(self, name), fields, key=new_key()))


async def remove_limit(self: AnyClient, name: str) -> None:
    """Removes a limit."""
    await self._servers.ask(Request("DELETE", _limit_path(self, name), key=new_key()))


async def leader(self: AnyClient, name: str) -> Leader | None:
    """The present leader of an election."""
    answer = await self._servers.ask(Request("GET", self._servers.lock_path(name)))
    return _leader(answer.body)


async def observe(self: AnyClient, name: str) -> AsyncGenerator[Leader | None, None]:
    """Yields the present leader, and then each change. It may skip a short one."""
    known: list[Leader | None] = []
    while True:
        answer = await self._servers.ask(Request("GET", self._servers.lock_path(name)))
        leader = _leader(answer.body)
        if known != [leader]:
            known = [leader]
            yield leader
        # The lock is read again even without an event, since this server may be cut off.
        fields = {"lock": name, "since": answer.index, "wait": millis(_POLL)}
        path = f"{self._servers.root}/events"
        await self._servers.ask(Request("GET", path, fields, wait=_POLL, silence=_POLL + 1))


def _limit_path(client: AnyClient, name: str) -> str:
    """The path of a limit, or of the override `LIMIT/OVERRIDE`."""
    return f"{client._servers.root}/limits/" + "/overrides/".join(map(segment, name.split("/", 1)))


def _leader(lock: LockBody) -> Leader | None:
    if not lock["holders"]:
        return None
    holder, card = lock["holders"][0], lock.get("written")
    value = b""
    if card and card.get("fence") == holder["fence"]:
        value = content(card.get("value"), card.get("value_hex"))
    return Leader(holder["fence"], holder["holder"], value.decode(errors="replace") or None)
