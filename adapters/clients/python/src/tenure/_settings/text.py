"""Reads text as people save and paste it."""

import codecs
import os
from pathlib import Path


def bare(text: str) -> str:
    """Removes what copying and saving leave around a value."""
    return text.strip(" \t\r\n\"'\ufeff")


def variable(name: str) -> str | None:
    """An environment variable. An empty one counts as absent."""
    return bare(os.environ.get(name, "")) or None


def read_file(path: Path) -> bytes:
    """The content of a file that should be in UTF-8."""
    data = path.read_bytes()
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) or b"\0" in data[:2]:
        raise ValueError(f"{path} is UTF-16: save it as UTF-8")
    return data
