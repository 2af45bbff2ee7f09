"""The files `client.toml`: the user's login, and that of the machine."""

import os
import re
import tomllib
from collections.abc import Iterator
from pathlib import Path

from .._steps import log_once
from .addresses import Address, AddressList
from .credentials import ApiKey
from .text import bare, read_file, variable

MACHINE_FILE = Path("/etc/tenure/client.toml")
_KEYS = ("endpoints", "urls", "api_key", "zone", "discovery")
_SWITCHES = {"true": True, "on": True, "1": True, "false": False, "off": False, "0": False}


def switch(name: str, text: str | None) -> bool | None:
    """Reads the setting `name`, which is on or off."""
    if text and text.lower() not in _SWITCHES:
        raise ValueError(f"{name} must be true or false")
    return _SWITCHES[text.lower()] if text else None


class SettingsFile:
    """The settings in one file. An empty value counts as absent."""

    def __init__(self, path: Path, data: bytes) -> None:
        self.path = path
        try:
            self._table = tomllib.loads(data.decode("utf-8-sig"))
            lists = (self._list("urls", is_native=False), self._list("endpoints", is_native=True))
            self._lists = [each for each in lists if each]
            self.listed(needs_tls=False)
            self._api_key, self.zone = self._text("api_key"), self._text("zone")
            self.discovery = switch("`discovery`", bare(str(self._table.get("discovery", ""))))
        except ValueError as error:
            raise ValueError(_without_secrets(f"{path}: {error}")) from None
        for key in self._table:
            if key not in _KEYS:
                known = ", ".join(_KEYS)
                log_once(
                    _without_secrets(f"{path}: `{key}` is ignored, since it is none of {known}")
                )

    def _text(self, key: str) -> str | None:
        value = self._table.get(key, "")
        if not isinstance(value, str):
            raise ValueError(f"`{key}` must be text in quotes")
        return bare(value) or None

    def _list(self, key: str, is_native: bool) -> AddressList | None:
        value = self._table.get(key, [])
        texts = value if isinstance(value, list) else [value]
        if not all(isinstance(text, str) for text in texts):
            raise ValueError(f'`{key}` must be a list of addresses, such as ["HOST:PORT"]')
        return AddressList(texts, is_native) if any(map(bare, texts)) else None

    @property
    def addresses(self) -> AddressList | None:
        """The addresses for an HTTP client."""
        return self._lists[0] if self._lists else None

    def listed(self, needs_tls: bool) -> list[Address]:
        """All of `urls` and `endpoints`."""
        return [address for each in self._lists for address in each.parse(needs_tls)]

    def lists(self, address: Address) -> bool:
        """Whether it names this server, with either port."""
        return any(map(address.is_same_server, self.listed(needs_tls=False)))

    @property
    def has_api_key(self) -> bool:
        """Whether `read_api_key` has something to read."""
        return self._api_key is not None

    def read_api_key(self) -> ApiKey:
        """The key, or that in the file which it names."""
        try:
            return ApiKey(self._api_key or "", self.path.absolute().parent)
        except (OSError, ValueError) as error:
            raise ValueError(_without_secrets(f"{self.path}: `api_key`: {error}")) from None


def _without_secrets(message: str) -> str:
    return re.sub(r"tnr_\w+", "tnr_…", message)


def settings_files() -> Iterator[SettingsFile]:
    """The files that exist, the more important one first."""
    folders = (variable("XDG_CONFIG_HOME") or "", os.path.expanduser("~/.config"))
    if folder := next(filter(os.path.isabs, folders), None):
        login = Path(folder, "tenure/client.toml")
        try:
            data = read_file(login)
        except OSError:  # HOME may be that of another account
            pass
        else:
            yield SettingsFile(login, data)
    named = variable("TENURE_CLIENT_FILE")
    if named or os.path.exists(MACHINE_FILE):
        path = Path(os.path.expanduser(named)) if named else MACHINE_FILE
        try:
            data = read_file(path)
        except OSError as error:
            what = f"{path}, which TENURE_CLIENT_FILE names" if named else path
            raise ValueError(f"cannot read {what}: {error.strerror}") from None
        yield SettingsFile(path, data)
