"""Reads the headers in which an answer names further servers. A malformed one is ignored."""

import json
import re
from dataclasses import dataclass

from .._settings.addresses import as_ip
from .._steps import Response

_OWNERS_MAX, _MEMBERS_MAX = 9, 64
_ID = re.compile(r"[ -~]{1,256}")
_ADDRESS = re.compile(r"(\[[\da-fA-F:.]{2,45}\]|(?:[\w-]{1,63}\.)*[\w-]{1,63}\.?):(\d+)", re.ASCII)
_ADDRESS_MAX = 260


@dataclass(frozen=True)
class Hint:
    """A group, and the HTTP addresses of its servers as `HOST:PORT`."""

    group: str
    addresses: list[str]
    version: str = ""
    is_dev: bool = False


def owner_in(response: Response) -> Hint | None:
    """The group that owns the zone of a forwarded request."""
    if not response.owner:
        return None
    hint = Hint(response.group or "", [word.strip() for word in response.owner.split(",")])
    return hint if _is_sound(hint, _OWNERS_MAX) else None


def members_in(response: Response) -> Hint | None:
    """The group of the answering server."""
    if not response.members:
        return None
    try:
        found = json.loads(response.members)
        hint = Hint(found["group"], found["addresses"], found["version"], found.get("dev") is True)
        return hint if _ID.fullmatch(hint.version) and _is_sound(hint, _MEMBERS_MAX) else None
    except (ValueError, TypeError, KeyError, RecursionError):
        return None


def _is_sound(hint: Hint, addresses_max: int) -> bool:
    is_short = isinstance(hint.addresses, list) and len(hint.addresses) <= addresses_max
    return is_short and bool(_ID.fullmatch(hint.group)) and all(map(_is_address, hint.addresses))


def _is_address(word: str) -> bool:
    match = _ADDRESS.fullmatch(word) if len(word) <= _ADDRESS_MAX else None
    if not match or not 0 < int(match[2]) < 2**16:
        return False
    return not word.startswith("[") or (":" in match[1] and as_ip(match[1][1:-1]) is not None)
