"""Durations, and the clock by which leases count."""

import math
import re
import sys
import time
from datetime import timedelta

Duration = str | float | timedelta
"""Text such as `"250ms"` or `"1m30s"`, a number of seconds, or a `timedelta`."""

_UNITS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}
_PART = r"(\d+(?:\.\d+)?)\s*(ms|s|m|h|d)\s*"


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
        text = duration.strip().lower()
        if text != "0" and not re.fullmatch(f"(?:{_PART})+", text):
            raise ValueError(f"{name}={duration!r} needs a number and a unit: 250ms, 30s, 1m30s")
        return sum(float(number) * _UNITS[unit] for number, unit in re.findall(_PART, text))
    value = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if isinstance(value, bool) or not 0 <= value < math.inf:
        raise ValueError(f"{name}={duration!r} must be a finite time of 0 or more seconds")
    return value


def millis(value: float) -> str:
    """Writes seconds as a duration for the server."""
    return f"{round(value * 1000)}ms"
