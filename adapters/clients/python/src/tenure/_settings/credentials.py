"""The API key and the `ca`, whose files may be replaced while the client runs."""

import contextlib
import os
import re
from pathlib import Path

from .._transport.tls import Trust, tls_context
from .text import bare, read_file

_TLS_MARK = "tnr_715c1a55"


class ApiKey:
    """An API key, or `@FILE`. A relative path counts from `folder`."""

    def __init__(self, given: str, folder: Path = Path()) -> None:
        given = bare(given)
        self._file = _located(given[1:], folder) if given.startswith("@") else None
        self._key = _checked(read_file(self._file).decode() if self._file else given)

    def current(self) -> str:
        """The key. While its file is being replaced, the one before."""
        if self._file:
            with contextlib.suppress(OSError, ValueError):
                self._key = _checked(read_file(self._file).decode())
        return self._key

    def needs_tls(self) -> bool:
        """Whether a cluster with TLS has issued it."""
        return self._key.startswith(_TLS_MARK)


def _located(given: str, folder: Path = Path()) -> Path:
    """The path of a file that is read again, perhaps after a change of the working directory."""
    return (folder / os.path.expanduser(given)).absolute()


def _checked(text: str) -> str:
    key = bare(text)
    # A server ignores other credentials, and on loopback would then allow everything.
    if not re.fullmatch(r"tnr_\w+", key, re.ASCII):
        raise ValueError("not an API key: `tenure user add` prints one, tnr_…")
    return key


def authority_of(key: str) -> str:
    """The ID of the authority that a key `tnr_SECRET_AUTHORITY` names."""
    return key.removeprefix("tnr_").partition("_")[2].lower()


class Ca:
    """The certificates in a file, or in a text."""

    def __init__(self, given: str | os.PathLike[str]) -> None:
        self._given = os.fspath(given)
        self._file = None if "-----BEGIN" in self._given else _located(self._given)
        self.trust = self._read()

    def reload(self) -> None:
        """Reads the file again. While it is being replaced, the one before stays."""
        with contextlib.suppress(ValueError):
            self.trust = self._read()

    def _read(self) -> Trust:
        given = self._given
        try:
            data = read_file(self._file) if self._file else given.encode()
            # `ssl` takes only ASCII, but a byte order mark or a comment may be anything.
            text = data.decode("ascii", errors="ignore")
            if not text.strip():
                raise ValueError("it is empty")
            if text.count("-----BEGIN") != len(re.findall(r"-----END [\w ]+-----", text)):
                raise ValueError("it is truncated, so copy it again")
            tls_context(Trust(text))
            return Trust(text)
        except (OSError, ValueError, TypeError) as error:
            raise ValueError(f"{given} is not a file with a certificate: {error}") from None
