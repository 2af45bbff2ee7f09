"""Identifies a `with` statement that is running.

Its thread would not do: frameworks resume a generator on any thread of a pool, and that thread
then serves others. Nothing here keeps a frame, which would keep the function's variables alive.
"""

import inspect
import sys
from types import CodeType, FrameType

# One run of a function.
Place = tuple[int, CodeType]
# The runs that a block is part of, with the instruction at which each entered it.
Scope = dict[Place, int]
_DELEGATES = ("__enter__", "__exit__", "__aenter__", "__aexit__")


def _user(frame: FrameType | None) -> FrameType | None:
    """Skips the context managers that only pass the call on."""
    while frame and (
        frame.f_code.co_name in _DELEGATES or frame.f_globals.get("__name__") == "contextlib"
    ):
        frame = frame.f_back
    return frame


def place() -> Place | None:
    """Where the block is that the caller enters or leaves."""
    frame = _user(sys._getframe(1))
    return frame and (id(frame), frame.f_code)


def scope() -> Scope:
    """The function with the block that the caller enters, and if it is a generator, its user."""
    found, frame = {}, _user(sys._getframe(1))
    while frame:
        found[id(frame), frame.f_code] = frame.f_lasti
        frame = _user(frame.f_back) if frame.f_code.co_flags & inspect.CO_GENERATOR else None
    return found


def is_inside(block: Scope) -> bool:
    """Whether the caller runs in this scope. A pool's next job is at the same instruction."""
    frame: FrameType | None = sys._getframe(1)
    while frame:
        if block.get((id(frame), frame.f_code), frame.f_lasti) != frame.f_lasti:
            return True
        frame = frame.f_back
    return False
