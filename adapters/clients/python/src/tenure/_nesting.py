"""Finds a claim that would wait for its own caller, and re-enters a lock on request.

A claim is nested if it comes from the task of the open block, or from its thread and its scope.
The context only stores the blocks: a new task inherits it, and a thread of a pool may keep it.
"""

import math
import weakref
from collections import Counter
from contextvars import ContextVar
from dataclasses import dataclass

from ._errors import Deadlock
from ._frames import Place, is_in_scope, is_in_statement
from ._grants import ClaimSpec
from ._held import Held
from ._lease import Runtime
from ._modes import covers, excludes
from ._names import lock_name
from ._steps import log_once


@dataclass(slots=True)
class _Entry:
    """The references are weak, so that a context keeps no lock renewed."""

    spec: ClaimSpec
    modes: dict[str, str]
    """The mode of each lock that it holds."""
    lock: weakref.ref[Held]
    caller: weakref.ref[object]
    place: Place | None
    in_thread: bool


_entries: ContextVar[tuple[_Entry, ...]] = ContextVar("tenure", default=())


def record(spec: ClaimSpec, lock: Held, runtime: Runtime, place: Place | None) -> None:
    """Notes that the caller's further claims are nested in this lock, as long as it is held."""
    if spec.modes or spec.is_exclusive_pool:
        kept = (old for old in _entries.get() if (held := old.lock()) and held.held)
        caller, modes = weakref.ref(runtime.caller()), _held_modes(spec, lock)
        entry = _Entry(spec, modes, weakref.ref(lock), caller, place, runtime.has_threads)
        _entries.set((*kept, entry))


def _held_modes(spec: ClaimSpec, lock: Held) -> dict[str, str]:
    """The servers may spell the name of the granted lock in another way than the claim."""
    if spec.is_exclusive_pool:
        return dict.fromkeys(map(lock_name, lock.names), "ex")
    granted = lock_name(lock.name)
    modes = {} if spec.fields.get("any") else dict(spec.modes)
    if granted in spec.modes:
        modes[granted] = spec.modes[granted]
    elif len(kinds := set(spec.modes.values())) == 1:
        modes[granted] = kinds.pop()
    return modes


def enclosing(spec: ClaimSpec, wait: float, caller: object, place: Place | None) -> Held | None:
    """The lock that the claim re-enters, if any. Raises `Deadlock` if it would wait for itself."""
    outers: list[tuple[_Entry, set[str]]] = []
    for entry in _entries.get():
        lock, outer = entry.lock(), entry.spec
        if not lock or entry.caller() is not caller or not lock.held:
            continue
        common = entry.modes.keys() & spec.modes.keys()
        if not common or outer.servers.scope != spec.servers.scope:
            continue
        if entry.in_thread and entry.place and not is_in_scope(entry.place, place):
            continue
        has_mode = all(covers(entry.modes[name], spec.modes[name]) for name in common)
        if spec.reentrant and has_mode and not outer.permits and len(common) == len(spec.names):
            _warn_of_ignored_options(spec, outer, lock)
            return lock
        outers.append((entry, common))
    if outers and wait and spec.token is None and (blocked := _blocked(spec, outers)):
        _report(spec, wait, blocked, outers)
    return None


def _warn_of_ignored_options(spec: ClaimSpec, outer: ClaimSpec, lock: Held) -> None:
    """A re-entry sends no request, so it cannot change the grant."""
    longer = {
        "at_least": spec.at_least > outer.at_least,
        "lock_delay": spec.lock_delay > outer.lock_delay,
    }
    for option, is_longer in longer.items():
        if is_longer:
            log_once(f"a re-entry cannot raise {option}: set it on the outer claim", lock.name)


def _report(
    spec: ClaimSpec, wait: float, blocked: str, outers: list[tuple[_Entry, set[str]]]
) -> None:
    # Any other lock may end during the wait: it expires, or was handed to another thread or task.
    lasting = [
        (entry, common)
        for entry, common in outers
        if entry.spec.renew and entry.place and is_in_statement(entry.place)
    ]
    if name := _blocked(spec, lasting):
        advice = "release it first" if spec.reentrant or spec.permits else "pass reentrant=True"
        # A wait with an end fails with the code that it would have had at that end.
        code = "deadlock" if wait == math.inf else "wait-timeout"
        raise Deadlock(code, f"this thread or task would wait for its own lock {name}: {advice}")
    log_once(f"a thread or task waits for the lock {blocked}, which it has taken itself")


def _blocked(spec: ClaimSpec, outers: list[tuple[_Entry, set[str]]]) -> str | None:
    """A lock that the claim cannot get while these entries last."""
    blocked: set[str] = set()
    permits: Counter[str] = Counter()
    for entry, common in outers:
        outer = entry.spec
        if not spec.permits and not outer.permits:
            blocked.update(name for name in common if excludes(entry.modes[name], spec.modes[name]))
        elif spec.capacity == outer.capacity:  # the servers refuse any other mix at once
            permits.update(dict.fromkeys(common, outer.permits))
    blocked.update(name for name in permits if permits[name] + spec.permits > (spec.capacity or 0))
    has_choice = spec.fields.get("any") and len(blocked) < len(spec.names)
    return None if has_choice else min(blocked, default=None)
