"""The files `client.toml`: the user's login, and that of the machine."""

import os
import re
import sys
import tomllib
from collections.abc import Callable, Iterator
from pathlib import Path

from .._steps import log_once
from .addresses import Address, AddressList
from .credentials import ApiKey
from .isolation import client_file
from .text import bare, read_file, variable

MACHINE_FILE = Path("/etc/tenure/client.toml")
_KEYS = ("endpoints", "urls", "api_key", "zone", "discovery", "proxy")
_ON = ("true", "yes", "on", "1")
_OFF = ("false", "no", "off", "0")


def switch(name: str, text: str | None) -> bool | None:
    """Reads the setting `name`, which is on or off."""
    if text and text.lower() not in _ON + _OFF:
        raise ValueError(f"{name} must be true or false")
    return text.lower() in _ON if text else None


class SettingsFile:
    """The settings in one file. An empty value counts as absent."""

    def __init__(self, path: Path, data: bytes) -> None:
        self.path = path
        try:
            self._table = tomllib.loads(data.decode("utf-8-sig"))
            for key, value in self._table.items():
                _refuse_settings_in(key, value)
            lists = (self._list("urls", is_native=False), self._list("endpoints", is_native=True))
            self._lists = [each for each in lists if each]
            self.addresses = self._lists[0] if self._lists else None
            self.listed(needs_tls=False)
            self.api_key, self.zone = self._text("api_key"), self._text("zone")
            self.proxy = self._text("proxy")
            self.discovery = switch("`discovery`", bare(str(self._table.get("discovery", ""))))
        except ValueError as error:
            raise ValueError(_without_secrets(f"correct {path}: {error}")) from None
        if "zone" in self._table and not self.zone:
            log_once(f"{path}: the empty `zone` is ignored: name a zone, or remove the line")
        for key in self._table:
            if key not in _KEYS:
                cure = f"remove it, or write one of {', '.join(_KEYS)}"
                log_once(_without_secrets(f"{path}: `{key}` is ignored: {cure}"))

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

    def listed(self, needs_tls: bool) -> list[Address]:
        """All of `urls` and `endpoints`."""
        return [address for each in self._lists for address in each.parse(needs_tls)]

    def lists(self, address: Address) -> bool:
        """Whether it names this server, with either port."""
        return any(map(address.is_same_server, self.listed(needs_tls=False)))

    def read_api_key(self) -> ApiKey:
        """The key, or that in the file which it names."""
        try:
            return ApiKey(self.api_key or "", self.path.absolute().parent)
        except (OSError, ValueError) as error:
            raise ValueError(_without_secrets(f"correct {self.path}: `api_key`: {error}")) from None


def _refuse_settings_in(name: str, value: object) -> None:
    """A `zone` that is ignored in a table would leave the client in another zone."""
    for each in value if isinstance(value, list) else ():
        _refuse_settings_in(name, each)
    for key, each in value.items() if isinstance(value, dict) else ():
        if key in _KEYS:
            raise ValueError(f"`{key}` is in the table `{name}`: move it out, to the first lines")
        _refuse_settings_in(name, each)


def _without_secrets(message: str) -> str:
    return re.sub(r"tnr_\w+", "tnr_…", message)


def settings_files(is_needed: Callable[[], bool]) -> Iterator[SettingsFile]:
    """The files that exist, the more important one first. One that `is_needed` must be readable."""
    base = variable("XDG_CONFIG_HOME") or ""
    login = Path(base, "tenure/client.toml")
    if not login.is_absolute():
        base = os.path.expanduser("~")
        login = Path(base, ".config/tenure/client.toml")
    if login.is_absolute() and _may_enter(base):
        yield from _if_present(login, is_needed, is_named=False)
    elif login.is_absolute() and is_needed():
        log_once(
            f"this account may not enter {base}, so a zone or an address in {login} is ignored: "
            "set HOME and XDG_CONFIG_HOME to folders of its own"
        )
    named = client_file()
    path = Path(os.path.expanduser(named)) if named else MACHINE_FILE
    if sys.platform == "win32" and not named and os.path.exists(path):
        cure = "name a file that you trust in TENURE_CLIENT_FILE"
        log_once(f"on Windows, any user may have created {path}: {cure}")
    yield from _if_present(path, is_needed, bool(named))


def _may_enter(folder: str) -> bool:
    try:
        os.stat(os.path.join(folder, "."))
    except OSError as error:
        return not isinstance(error, PermissionError)
    return True


def _if_present(
    path: Path, is_needed: Callable[[], bool], is_named: bool
) -> Iterator[SettingsFile]:
    try:
        data = read_file(path)
    except (FileNotFoundError, NotADirectoryError):
        if is_named:
            cure = "create it, or unset the variable"
            raise ValueError(f"TENURE_CLIENT_FILE names the missing {path}: {cure}") from None
    except OSError as error:
        if is_needed():
            raise ValueError(
                f"cannot read {path}, which may name the zone: {error.strerror}; let this account "
                "read it, or set TENURE_ENDPOINTS and TENURE_ZONE"
            ) from None
    else:
        yield SettingsFile(path, data)
