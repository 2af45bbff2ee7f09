"""Finds a claim that would wait for its own caller, and re-enters a lock on request.

A claim is nested if it comes from the task of the open block, or from its thread and its scope.
The context only stores the blocks: a new task inherits it, and a thread of a pool may keep it.
"""

import math
import weakref
from contextvars import ContextVar
from dataclasses import dataclass

from ._errors import Deadlock
from ._frames import Scope, is_inside
from ._grants import ClaimSpec
from ._held import Held


@dataclass(slots=True)
class _Entry:
    """The references are weak, so that a context keeps no lock renewed."""

    spec: ClaimSpec
    lock: weakref.ref[Held]
    caller: weakref.ref[object]
    scope: Scope | None


_entries: ContextVar[tuple[_Entry, ...]] = ContextVar("tenure", default=())


def record(spec: ClaimSpec, lock: Held, caller: object, scope: Scope | None) -> None:
    """Notes that the caller's further claims are nested in this lock, as long as it is held."""
    if spec.names:
        kept = (old for old in _entries.get() if (held := old.lock()) and held.held)
        _entries.set((*kept, _Entry(spec, weakref.ref(lock), weakref.ref(caller), scope)))


def enclosing(spec: ClaimSpec, wait: float, caller: object) -> Held | None:
    """The lock that the claim re-enters, if any. Raises `Deadlock` if it would wait for itself."""
    wanted, blocked = set(spec.names), None
    permits = dict.fromkeys(wanted, spec.permits)
    for entry in _entries.get():
        lock, outer = entry.lock(), entry.spec
        if not lock or entry.caller() is not caller or not lock.held:
            continue
        common = wanted.intersection(outer.names)
        if not common or outer.servers.scope != spec.servers.scope:
            continue
        if entry.scope and not is_inside(entry.scope):
            continue
        if spec.permits or outer.permits:
            if spec.capacity == outer.capacity:  # the servers refuse any other mix at once
                for name in common:
                    permits[name] += outer.permits
                    if permits[name] > (spec.capacity or 0):
                        blocked = name
        elif spec.reentrant and common == wanted and (spec.shared or not outer.shared):
            return lock
        elif not (spec.shared and outer.shared):
            blocked = min(common)
    if blocked is None or not wait or spec.token is not None:
        return None
    advice = "release it first" if spec.reentrant or spec.permits else "pass reentrant=True"
    # A wait with an end fails with the code that it would have had at that end.
    code = "deadlock" if wait == math.inf else "wait-timeout"
    raise Deadlock(code, f"this thread or task would wait for its own lock {blocked}: {advice}")
