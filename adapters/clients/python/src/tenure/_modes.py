"""The modes of a lock, and which of them exclude each other."""

from typing import Literal

Mode = Literal["nl", "cr", "cw", "pr", "pw", "ex", "shared", "exclusive"]

_ALIASES = {"shared": "pr", "exclusive": "ex"}
_EXCLUDES: dict[str, set[str]] = {
    "nl": set(),
    "cr": {"ex"},
    "cw": {"pr", "pw", "ex"},
    "pr": {"cw", "pw", "ex"},
    "pw": {"cw", "pr", "pw", "ex"},
    "ex": {"cr", "cw", "pr", "pw", "ex"},
}


def short_name(mode: str) -> str:
    """The two letters of a mode."""
    short = _ALIASES.get(mode, mode)
    if short not in _EXCLUDES:
        raise ValueError(f"{mode!r} is not a mode: use one of {', '.join([*_ALIASES, *_EXCLUDES])}")
    return short


def excludes(held: str, wanted: str) -> bool:
    """Whether a claim in the mode `wanted` waits for a holder in the mode `held`."""
    return wanted in _EXCLUDES[held]


def covers(held: str, wanted: str) -> bool:
    """Whether `held` keeps out all that `wanted` would."""
    return _EXCLUDES[held] >= _EXCLUDES[wanted]
