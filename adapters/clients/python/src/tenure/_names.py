"""Lock names and pairs, written so that no value can change their structure."""

import json
import re
from collections.abc import Mapping
from urllib.parse import quote

Pairs = str | Mapping[str, str | int]
"""Text such as `repo="web"`, or a mapping. The values of a mapping are sent as text."""

Name = Pairs
"""The name of a lock: a path, pairs in braces, or a mapping of pairs."""

# Text that begins with a brace but cannot be pairs, such as `{tenant}:7`. In quotes it is the same
# lock. Servers of version 0.2 refuse all such text without them, and later ones some, like `{a`.
_NOT_PAIRS = re.compile(r"\{(.*[^}\s]\s*|[^=:]*[^=:}\s][^=:]*)", re.DOTALL)


def path(text: str) -> str:
    """The name of the lock whose path is exactly `text`, even if it begins with `{` or `"`."""
    if text not in (".", "..") and not text.lstrip().startswith(("{", '"')):
        return text
    escaped = re.sub(r'["\\]', r"\\\g<0>", text)
    return '"' + re.sub(r"[\0-\x1f]", lambda found: f"\\u{ord(found[0]):04x}", escaped) + '"'


def lock_name(name: Name) -> str:
    """A lock's name as the servers read it."""
    if not isinstance(name, str):
        if isinstance(name, bytes | bytearray):  # such as the data of an item
            name = name.decode()
        elif not isinstance(name, Mapping):
            raise TypeError(f"the name of a lock must be text or a mapping, not {name!r}")
    if not name:
        raise ValueError("the name of a lock must not be empty")
    if not isinstance(name, str):
        return json.dumps(pairs("name", name), ensure_ascii=False, sort_keys=True)
    # The segments `.` and `..` need quotes to survive in an address.
    return path(name) if name in (".", "..") or _NOT_PAIRS.fullmatch(name) else name


def pairs(argument: str, given: Pairs | None) -> str | dict[str, str] | None:
    """Pairs as a field of a request."""
    if given is None or isinstance(given, str):
        return given
    if not isinstance(given, Mapping):
        raise TypeError(f"{argument} must be text or a mapping, not {given!r}")
    for name, value in given.items():
        is_text = isinstance(value, str | int) and not isinstance(value, bool)
        if not isinstance(name, str) or not is_text:
            raise TypeError(f"{argument} has {name!r}: {value!r}, but pairs are text or integers")
    return {
        name: value if isinstance(value, str) else f"{value:d}" for name, value in given.items()
    }


def segment(name: str) -> str:
    """A name as one segment of an address."""
    return quote(name, safe="")
