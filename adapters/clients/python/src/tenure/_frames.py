"""Tells which run of which function has entered a block.

Its thread would not do: frameworks resume a generator on any thread of a pool, and that thread
then serves others, which must not re-enter its lock. Nothing here keeps a frame, which would keep
the function's variables alive.
"""

import inspect
import sys
import weakref
from dataclasses import dataclass, field
from types import CodeType, FrameType

# One run of a function.
Run = tuple[int, CodeType]
_DELEGATES = ("__enter__", "__exit__", "__aenter__", "__aexit__")
_STACK_ENTRIES = ("enter_context", "enter_async_context")
_GENERATORS = inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR


@dataclass(slots=True)
class Place:
    """Where a block is entered or left."""

    run: Run | None = None
    call: tuple[CodeType, int] | None = None
    """The position. A pool calls both `__enter__` and `__exit__` from the same one."""
    scope: dict[Run, int] = field(default_factory=dict)
    """That run, and if it is a generator, its user, each with its position."""
    statements: list[Run] = field(default_factory=list)
    """The runs that cannot go on beyond their `with` statement while the block is open."""
    stack: weakref.ref[object] | None = None
    """The exit stack that enters the block."""


def place() -> Place:
    """The place of the block that the caller enters or leaves."""
    found, is_statement = Place(), True
    callee = sys._getframe(1)
    while frame := callee.f_back:
        code = frame.f_code
        if frame.f_globals.get("__name__") == "contextlib":
            if code.co_name in _STACK_ENTRIES:
                is_statement = False
                found.stack = found.stack or weakref.ref(frame.f_locals["self"])
        elif code.co_name not in _DELEGATES:
            run = id(frame), code
            if not found.run:
                found.run, found.call = run, (code, frame.f_lasti)
            found.scope[run] = frame.f_lasti
            if is_statement := is_statement and callee.f_code.co_name in _DELEGATES:
                found.statements.append(run)
            if not code.co_flags & _GENERATORS:
                break
        callee = frame
    return found


def _running() -> dict[Run, int]:
    found: dict[Run, int] = {}
    frame: FrameType | None = sys._getframe(1)
    while frame:
        found[id(frame), frame.f_code] = frame.f_lasti
        frame = frame.f_back
    return found


def is_in_scope(block: Place, inner: Place | None) -> bool:
    """Whether the caller goes on from the entry of the block, and is not a pool's next job."""
    if inner and inner.stack and block.stack and inner.stack() is block.stack():
        return True
    return any(block.scope.get(run, at) != at for run, at in _running().items())


def is_in_statement(block: Place) -> bool:
    """Whether the block cannot end before the caller returns."""
    return not _running().keys().isdisjoint(block.statements)
