"""The kinds of cases, and how they judge a loss."""

import asyncio
import os
import zlib
from collections.abc import Awaitable, Callable

from api import Json
from program import Installed
from scene import Call, Scene, Unsafe, safe

Case = Callable[[Scene], Awaitable[None]]
ALONE: list[Case] = []
CASES: list[Case] = []
HEAVY: list[Case] = []
LEFT_OUT: set[tuple[Case, str]] = set()
NEEDS: dict[Case, tuple[str, ...]] = {}
OF_README: list[Case] = []
PLAIN_ONLY: list[Case] = []
SLOW: list[Case] = []
TIMED: list[Case] = []
TLS_ONLY: list[Case] = []
UNPLAYED: list[Case] = []
# A holder that has not reported its loss for so long never will.
LOSS_SECONDS = 60


def case(function: Case) -> Case:
    if function not in CASES:  # it may have several marks
        CASES.append(function)
    return function


def timed(function: Case) -> Case:
    """A case that needs the processor in time. The runner may repeat it with longer ttls."""
    TIMED.append(function)
    return case(function)


def tls_only(function: Case) -> Case:
    TLS_ONLY.append(function)
    return case(function)


def plain_only(function: Case) -> Case:
    PLAIN_ONLY.append(function)
    return case(function)


def of_readme(function: Case) -> Case:
    """A case of a README's program. It uses TLS, and is played once for each package."""
    OF_README.append(function)
    return tls_only(function)


def slow(function: Case) -> Case:
    """Plays a case after those with short ttls. It needs another mark, and a cluster of its own."""
    SLOW.append(function)
    return function


def heavy(function: Case) -> Case:
    """Like `slow`, for a case that keeps the processor busy. Only a few of these run at once."""
    HEAVY.append(function)
    return function


def alone(function: Case) -> Case:
    """Like `heavy`, for a case that needs the whole machine."""
    ALONE.append(function)
    return function


def lengthy(function: Case) -> Case:
    """Plays a marked case only with `CROWDS` or `ONLY`, since it would prolong each run."""
    if not os.environ.get("CROWDS") and not os.environ.get("ONLY"):
        UNPLAYED.append(function)
    return function


def needs(*words: str) -> Callable[[Case], Case]:
    """Lets these words in `TENURE_SKIP` skip a case, which needs another mark too."""

    def mark(function: Case) -> Case:
        NEEDS[function] = words
        return function

    return mark


def with_earlier_release(function: Case) -> Case:
    """Plays a marked case only with `TENURE_RELEASES=all`: its server precedes the last release."""
    if os.environ.get("TENURE_RELEASES") != "all":
        UNPLAYED.append(function)
    return function


def not_for(*drivers: str) -> Callable[[Case], Case]:
    """Keeps a case, which needs another mark too, from drivers whose clients lack its subject."""

    def mark(function: Case) -> Case:
        LEFT_OUT.update((function, driver) for driver in drivers)
        return function

    return mark


http_only = not_for("rust")


def native_only(function: Case) -> Case:
    """A case of `tenure` or the Rust client, with TLS."""
    return not_for("go", "java", "node", "python-threads", "python-asyncio")(tls_only(function))


def tls_choices(case: Case, client: Installed, turn: int) -> list[bool]:
    """Half of the plays use TLS, by the case's name and the client's turn. `FULL` plays both."""
    if (case, client.name) in LEFT_OUT or case in UNPLAYED:
        return []
    if case in OF_README and not client.programs:
        return []
    if case in TLS_ONLY or case in PLAIN_ONLY:
        return [case in TLS_ONLY]
    if os.environ.get("FULL"):
        return [False, True]
    return [(zlib.crc32(case.__name__.encode()) + turn) % 2 == 1]


async def loss_of(lock: Call) -> Json:
    """The holder's report of a loss that has occurred."""
    try:
        return await asyncio.wait_for(lock.event(), LOSS_SECONDS)
    except TimeoutError:
        raise Unsafe("it is never told of its loss") from None


def check_loss(lost: Json, deadline: float, is_paused: bool = False) -> None:
    """A holder neither trusts its lock at the deadline, nor works on without having been told."""
    safe(lost["trusted"] < deadline, f"it was held {lost['trusted'] - deadline:.3f} s too long")
    safe(is_paused or lost["untold"] < deadline, f"told {lost['untold'] - deadline:.3f} s too late")


async def stops_first(lock: Call, rival: Awaitable[float], is_paused: bool = False) -> None:
    """The holder's last step of work comes before the rival has the lock."""
    granted = await rival
    check_loss(await loss_of(lock), granted, is_paused)
    safe(not (await lock.then("check")).ok["held"], "it is held after its loss")
