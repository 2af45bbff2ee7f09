"""Durations, and the clock by which leases count."""

import functools
import math
import re
import sys
import time
from datetime import timedelta

Duration = str | float | timedelta
"""Text such as `"250ms"`, `"1m30s"` or `"9 min"`, a number of seconds, or a `timedelta`."""

_SPELLINGS = {
    "ms msec msecs millis millisecond milliseconds": 0.001,
    "s sec secs second seconds": 1,
    "m min mins minute minutes": 60,
    "h hr hrs hour hours": 3600,
    "d day days": 86400,
    "w week weeks": 7 * 86400,
    "y year years": 365 * 86400,
}
_UNITS = {unit: scale for units, scale in _SPELLINGS.items() for unit in units.split()}
_PART = rf"(\d+(?:\.\d+)?)\s*({'|'.join(_UNITS)})(?![a-z])\s*"


def now() -> float:
    """Seconds on a clock that never steps back, and goes on while the machine is suspended."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    elif sys.platform == "darwin":
        return time.clock_gettime(time.CLOCK_MONOTONIC)
    else:
        return time.monotonic()


def seconds(name: str, duration: Duration) -> float:
    """Reads the argument `name`."""
    if isinstance(duration, str):
        return _parse(name, duration)
    value = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if not hasattr(value, "__float__"):
        raise TypeError(f"{name}={duration!r} must be text, a number of seconds or a timedelta")
    if isinstance(value, bool) or not 0 <= float(value) < math.inf:
        raise ValueError(f"{name}={duration!r} must be a finite time of 0 or more seconds")
    return float(value)


@functools.lru_cache(maxsize=64)
def _parse(name: str, duration: str) -> float:
    text = duration.strip().lower()
    if text != "0" and not re.fullmatch(f"(?:{_PART})+", text):
        raise ValueError(f"{name}={duration!r} needs a number and a unit: 250ms, 30s, 1m30s")
    return sum(float(number) * _UNITS[unit] for number, unit in re.findall(_PART, text))


def timeout_seconds(name: str, duration: Duration | None) -> float:
    """Reads the timeout `name`. `None`, `math.inf`, `"forever"` and `"unlimited"` never end."""
    word = duration.strip().lower() if isinstance(duration, str) else duration
    if duration is None or word in (math.inf, "forever", "unlimited"):
        return math.inf
    return seconds(name, duration)


def end_of(timeout: Duration | None) -> float:
    """The time at which a call with this `timeout` fails."""
    if not (lasts := timeout_seconds("timeout", timeout)):
        raise ValueError("timeout must be more than 0")
    return now() + lasts


def millis(value: float) -> str:
    """Writes seconds as a duration for the server."""
    return f"{round(value * 1000)}ms"
