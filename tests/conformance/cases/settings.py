"""Where a client finds its settings: arguments, variables, the login and the machine's file."""

import json
import uuid
from pathlib import Path

from network import Network
from scene import LONG, Driver, Scene, refused

from .rules import tls_only


class Account:
    """A login and a machine's file, and drivers that see them."""

    def __init__(self, s: Scene) -> None:
        self._s, self._home = s, s.folder()
        self.login = self._home / "tenure/client.toml"
        self.login.parent.mkdir()
        self.machine = s.folder() / "machine.toml"
        self.machine.touch()

    async def driver(self, **variables: str) -> Driver:
        files = {"XDG_CONFIG_HOME": str(self._home), "TENURE_CLIENT_FILE": str(self.machine)}
        return await self._s.own_driver(**files, **variables)


def write(file: Path, **settings: object) -> None:
    file.write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items()))


def unknown_key(s: Scene) -> str:
    """A key that names the cluster's authority, but belongs to no user."""
    assert s.cluster.api_key
    return f"tnr_715c1a55{'0' * 24}_{s.cluster.api_key.rpartition('_')[2]}"


async def own_zones(s: Scene, *zones: str) -> None:
    await s.own_cluster()
    for zone in zones:
        await s.cluster.ask(f"PUT /v1/zones/{zone}")


async def uses(s: Scene, driver: Driver, network: Network, where: str, **arguments: object) -> None:
    """A client with these arguments takes a lock through `network`, in the zone `where`."""

    def use() -> int:
        # Earlier Rust clients go on writing, and HTTP clients may share their connections.
        return network.accepted if driver.name == "rust" else len(network.sent)

    name, before = uuid.uuid4().hex, use()
    client = await driver.send("connect", **arguments)
    lock = await driver.send("lock", client=client.id, name=name, ttl_ms=LONG, wait_ms=0)
    assert use() > before, "it used other addresses"
    view = await s.cluster.ask(f"GET /v1/zones/{where}/locks/{name}")
    assert view["holders"], f"it did not use the zone {where}"
    await lock.then("release")


@tls_only
async def each_setting_comes_from_the_first_source_that_has_it(s: Scene) -> None:
    await own_zones(s, "argument", "variable", "login", "machine")
    first, second, key = await s.network(), await s.network(), s.cluster.api_key
    assert key
    account = Account(s)
    driver = await account.driver()
    (account.machine.parent / "job.key").write_text(f"{key}\n")
    write(account.machine, endpoints=first.native, api_key="@job.key", zone="machine")
    await uses(s, driver, first, "machine")
    write(account.login, zone="login")
    await uses(s, driver, first, "login")
    await uses(s, driver, first, "argument", zone="argument")
    # A key file that does not matter is not read.
    write(account.machine, endpoints=first.native, api_key="@missing.key", zone="machine")
    write(account.login, endpoints=second.native, api_key=key, zone="login")
    await uses(s, driver, second, "login")
    write(account.machine, endpoints=first.native, api_key=unknown_key(s), zone="machine")
    write(account.login, api_key=key)
    await uses(s, driver, first, "machine")

    write(
        account.login, endpoints=first.native + second.native, api_key=unknown_key(s), zone="login"
    )
    addresses = ",".join(second.native)
    driver = await account.driver(
        TENURE_ENDPOINTS=addresses, TENURE_API_KEY=key, TENURE_ZONE="variable"
    )
    await uses(s, driver, second, "variable")
    await uses(s, driver, second, "argument", zone="argument")
    await uses(s, driver, first, "variable", urls=first.http, endpoints=first.native)
    await refused(uses(s, driver, second, "variable", api_key=unknown_key(s)), "unauthenticated")


@tls_only
async def a_file_about_another_cluster_is_skipped(s: Scene) -> None:
    foreign_key = s.cluster.api_key
    await own_zones(s, "login")
    first, second, key = await s.network(), await s.network(), s.cluster.api_key
    account = Account(s)
    driver = await account.driver()
    write(account.machine, endpoints=first.native)
    write(account.login, endpoints=second.native, api_key=foreign_key, zone="login")
    await uses(s, driver, first, "default", api_key=key)
    # Also if the key in use comes from a later file.
    write(account.machine, endpoints=first.native, api_key=key)
    await uses(s, driver, first, "default", urls=first.http, endpoints=first.native)
    write(account.machine, endpoints=first.native)
    write(account.login, endpoints=second.native, api_key=key, zone="login")
    await uses(s, driver, second, "login", api_key=key)
    # Another address, as of a tunnel, is no proof of another cluster.
    await uses(s, driver, first, "login", api_key=key, urls=first.http, endpoints=first.native)
    await uses(s, driver, second, "login", urls=second.http, endpoints=second.http)


@tls_only
async def a_file_can_be_written_in_each_usual_way(s: Scene) -> None:
    await own_zones(s, "shop")
    network, key = await s.network(), s.cluster.api_key
    one, two = network.native[:2]
    account = Account(s)
    driver = await account.driver()
    for text in (
        f'\ufeffendpoints = ["{one}"]\r\napi_key = "{key}"\r\nzone = "shop"\r\n',
        f"# ü\n\n  endpoints='{one}, {two}' # two\napi_key\t=\t'{key}'\nzone = 'shop'",
        f'endpoints = [ # "a"\n  "{one}",\n\n  \'{two}\', # ]\n]\n'
        f'api_key = "{key}"\nzone = "shop"\n',
        f'endpoints = ["{one}"]\nurls = ["https://{network.http[0]}"]\napi_key = "{key}"\n'
        'zone = "sh\\u006fp"\ndiscovery = false\ncolour = "a#b"\n',
    ):
        account.machine.write_bytes(text.encode())
        await uses(s, driver, network, "shop")
    await driver.program.succeeds()
    assert "colour" in driver.program.errors, "no warning names the unknown key"


@tls_only
async def a_broken_file_is_an_error_that_names_it_and_shows_no_secret(s: Scene) -> None:
    network, key = await s.network(), s.cluster.api_key
    assert key
    account = Account(s)
    driver = await account.driver()
    addresses = f'endpoints = ["{network.native[0]}"]\n'

    async def is_named(file: Path) -> None:
        error = await refused(driver.send("connect"), "settings")
        assert file.name in error.detail and key.split("_")[1] not in error.detail, error

    for file in (account.login, account.machine):
        for content in (
            f'{addresses}api_key = "{key}\n'.encode(),
            f"{addresses}api_key = {key}\n".encode(),
            f"{addresses}{key}\n".encode(),
            f'{addresses}api_key = "{key}"\napi_key = "{key}"\n'.encode(),
            f'{addresses}api_key = ["{key}"]\n'.encode(),
            f'{addresses}discovery = "perhaps"\n'.encode(),
            f'endpoints = ["{network.native[0]}"\n'.encode(),
            addresses.encode("utf-16"),
        ):
            file.write_bytes(content)
            try:
                await is_named(file)
            except Exception as error:
                error.add_note(f"with {content!r} in {file.name}")
                raise
        file.write_text(addresses)
    account.machine.unlink()
    await is_named(account.machine)
    assert not network.accepted
