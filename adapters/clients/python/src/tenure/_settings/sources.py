"""Takes each setting from the first source that has it: arguments, variables, files."""

import os
from collections.abc import Callable, Sequence

from .._steps import log_once
from .._transport.tls import Trust, tls_context
from .addresses import Address, AddressList, is_loopback, split
from .credentials import ApiKey, Ca, authority_of
from .files import SettingsFile, settings_files, switch
from .isolation import inherited_servers, real_variable
from .proxies import Proxy, ProxySetting, could_use_https_proxy
from .text import bare

_DEV_SERVERS = AddressList("127.0.0.1:7600,127.0.0.1:7610,127.0.0.1:7620")


class Settings:
    """Where the cluster is, and how the client proves itself."""

    def __init__(
        self,
        urls: str | Sequence[str] | None,
        api_key: str | None,
        ca: str | os.PathLike[str] | None,
        zone: str | None,
        discovery: bool | None,
        proxy: str | None,
        variable: Callable[[str], str | None],
    ) -> None:
        self.has_urls_argument, self.ignores_isolation = urls is not None, variable is real_variable
        self._addresses = _addresses_in_variables(variable) if urls is None else AddressList(urls)
        api_key = api_key or variable("TENURE_API_KEY")
        self.api_key = ApiKey(api_key) if api_key else None
        self.zone = bare(zone or "") or variable("TENURE_ZONE")
        if discovery is None:
            discovery = switch("TENURE_DISCOVERY", variable("TENURE_DISCOVERY"))
        self._discovery = discovery
        proxy = bare(proxy or "") or variable("TENURE_PROXY")
        self._proxy = ProxySetting(proxy, "`proxy` or TENURE_PROXY") if proxy else None
        self._file_of_key: SettingsFile | None = None
        # The file that gave the zone, if all addresses are on loopback and it lists none of them.
        self.foreign_zone_file: SettingsFile | None = None
        files: list[SettingsFile] = []
        for file in settings_files(lambda: not self._addresses or not self._has_zone(files)):
            files.append(file)
            self._complete_from(file)
        for file in files:  # only the key in use tells which file is about another cluster
            self._take_zone_from(file)
        self.has_addresses = self._addresses is not None
        self.has_discovery = self._discovery is not False
        ca = ca or variable("TENURE_CA")
        self._needs_tls = bool(ca or (self.api_key and self.api_key.needs_tls()))
        self.addresses = (self._addresses or _DEV_SERVERS).parse(self._needs_tls)
        for address in self.addresses:
            if self.foreign_zone_file and not _is_foreign(self.foreign_zone_file, address):
                self.foreign_zone_file = None
            if ca and not split(address.url).is_tls and address.url not in inherited_servers():
                raise ValueError(f"{address.url!r} has no TLS, but a `ca` is given: write https://")
        self.ca = Ca(ca) if ca else None
        if not ca and any(split(address.url).is_tls for address in self.addresses):
            tls_context(Trust())  # reading the system's authorities must not use up an attempt

    def is_meant_for_key(self, address: Address) -> bool:
        """False if the API key is from a file that does not list this address with its scheme."""
        if not self._file_of_key or not self._addresses:
            return True
        return any(
            address.is_same_server(listed) and split(address.url).is_tls >= split(listed.url).is_tls
            for listed in self._file_of_key.listed(self._needs_tls)
        )

    def proxy_for(self, address: Address) -> Proxy | None:
        """The forward proxy that leads to this address."""
        return self._proxy.proxy_for(address) if self._proxy else None

    def ignores_https_proxy(self) -> bool:
        """Whether HTTPS_PROXY is set, and no source says whether to use it."""
        return not self._proxy and any(map(could_use_https_proxy, self.addresses))

    def _given(self) -> list[Address]:
        return self._addresses.parse(needs_tls=False) if self._addresses else []

    def _is_about_another_cluster(self, file: SettingsFile) -> bool:
        """During a key rotation, the keys of one cluster name two authorities."""
        if not self.api_key or not file.api_key or any(map(file.lists, self._given())):
            return False
        try:
            theirs = file.read_api_key().current()
        except ValueError:  # the key of a service, which this account does not need
            return False
        authorities = {authority_of(theirs), authority_of(self.api_key.current())}
        return len(authorities - {""}) == 2

    def _has_zone(self, files: list[SettingsFile]) -> bool:
        zones = (file.zone for file in files if not self._is_about_another_cluster(file))
        return bool(self.zone) or any(zones)

    def _take_zone_from(self, file: SettingsFile) -> None:
        if self.zone or not file.zone:
            return
        if self._is_about_another_cluster(file):
            log_once(
                f"{file.path} is skipped, because its API key is of another cluster: its zone "
                f"{file.zone} does not apply. Set TENURE_ZONE to choose the zone"
            )
        else:
            self.zone, self.foreign_zone_file = file.zone, file

    def _complete_from(self, file: SettingsFile) -> None:
        if self._is_about_another_cluster(file):
            return
        if any(_is_foreign(file, each) for each in self._given()):
            return  # a test's own server must not get the API key
        self._addresses = self._addresses or file.addresses
        if self._discovery is None:
            self._discovery = file.discovery
        if file.proxy and not self._proxy:
            self._proxy = ProxySetting(file.proxy, f"`proxy` in {file.path}")
        if file.api_key and not self.api_key:
            self.api_key, self._file_of_key = file.read_api_key(), file


def _is_foreign(file: SettingsFile, address: Address) -> bool:
    """Whether it is a loopback address that the file does not list."""
    return is_loopback(split(address.url).host) and not file.lists(address)


def _addresses_in_variables(variable: Callable[[str], str | None]) -> AddressList | None:
    if urls := variable("TENURE_URLS"):
        return AddressList(urls)
    endpoints = variable("TENURE_ENDPOINTS")
    return AddressList(endpoints, is_native=True) if endpoints else None
