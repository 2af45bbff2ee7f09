"""The setting `proxy`, with Tinyproxy between a client and the server."""

from collections.abc import Awaitable

from api import until
from forward_proxy import PASSWORD, USER, ForwardProxy, driver_resolving, shows_password
from proxies import HOST
from scene import LONG, Driver, Scene, refused, safe

from .rules import Case, heavy, lengthy, needs, tls_only
from .settings import write


def with_tinyproxy(function: Case) -> Case:
    return heavy(needs("tinyproxy", "namespaces")(tls_only(function)))


async def proxy_to_server(s: Scene) -> ForwardProxy:
    s.avoid_kills()
    return await ForwardProxy.start(s, s.cluster.ports[0], s.cluster.ports[0] + 1)


async def locks(s: Scene, driver: Driver, host: str | None, **fields: object) -> None:
    """A new client takes a lock at this host, or else at the addresses of its settings."""
    port = s.cluster.ports[0]
    addresses = {"urls": [f"{host}:{port}"], "endpoints": [f"{host}:{port + 1}"]} if host else {}
    key = {"api_key": s.cluster.api_key} if s.cluster.api_key else {}
    client = await driver.send("connect", **addresses, **key, **fields)
    lock = await driver.send("lock", client=client.id, name=s.name, ttl_ms=LONG, wait_ms=0)
    assert [holder["fence"] for holder in await s.holders()] == [lock.fence]
    await lock.then("release")


async def message_of(driver: Driver, attempt: Awaitable[None], *codes: str) -> str:
    """The Rust client gives its advice in a warning."""
    start = len(driver.program.errors)
    error = await refused(attempt, *codes)

    async def warning() -> str:
        return driver.program.errors[start:].rpartition("\n")[0]

    return error.detail + (await until(warning) if driver.name == "rust" else "")


@with_tinyproxy
async def a_forward_proxy_resolves_the_name_and_sees_no_key(s: Scene) -> None:
    proxy = await proxy_to_server(s)
    file = s.folder() / "client.toml"
    # The HTTP port in place of the native one. The proxy refuses the port below it.
    write(file, proxy="none", endpoints=[f"{HOST}:{s.cluster.ports[0]}"])
    url = f" HTTP://{USER}:{PASSWORD.replace('-', '%2D')}@{proxy.address}/ "
    driver = await driver_resolving(
        s, [], TENURE_PROXY=url, NO_PROXY="*", TENURE_CLIENT_FILE=str(file)
    )
    for host in (None, HOST, "127.0.0.1"):
        await locks(s, driver, host)
    assert {target.split(":")[0] for target in proxy.targets()} == {HOST, "127.0.0.1"}
    safe(not proxy.network.has_sent(b"tnr_"), "the proxy saw the key")
    s.cluster = s.clusters.calm  # it has no TLS, and the proxy would refuse its ports
    await locks(s, driver, "127.0.0.1")


@with_tinyproxy
async def a_forward_proxy_that_refuses_is_named_without_its_password(s: Scene) -> None:
    proxy = await proxy_to_server(s)
    file = s.folder() / "client.toml"
    file.touch()
    driver = await driver_resolving(s, [], TENURE_CLIENT_FILE=str(file))
    write(file, proxy=proxy.url.removeprefix("http://"))
    await locks(s, driver, HOST)
    # Tinyproxy answers 407 without credentials, but 401 to wrong ones.
    for url in (proxy.address, proxy.url.replace("open", "wrong")):
        write(file, proxy=url)
        said = await message_of(driver, locks(s, driver, HOST, patience_ms=LONG))
        assert "TENURE_PROXY" in said and not shows_password(said), said
    for url in (
        proxy.url.replace("http", "socks5"),
        proxy.url.replace("http", "https"),
        f"{proxy.url}x",
        f"http://{USER}:{PASSWORD}",
        f"http://{USER}:{PASSWORD}/@",
    ):
        write(file, proxy=url)
        error = await refused(locks(s, driver, HOST), "settings")
        assert "proxy" in error.detail.lower() and not shows_password(error.detail), error

    write(file, proxy=proxy.url, endpoints=[f"{HOST}:443"])
    said = await message_of(driver, locks(s, driver, None, patience_ms=s.short // 3), "unavailable")
    assert proxy.address in said and "403" in said, said
    assert f"{HOST}:443" in proxy.targets() and f"{HOST}:442" not in proxy.targets()
    assert not shows_password(said + driver.program.errors)


@lengthy
@with_tinyproxy
async def the_forward_proxy_of_the_environment_is_used_only_on_request(s: Scene) -> None:
    proxy = await proxy_to_server(s)
    file = s.folder() / "client.toml"
    file.touch()
    direct = ["a.test", "x.a.test", "b.test", "x.b.test", "c.test", "x.c.test", "d.test"]
    port = s.cluster.ports[0]
    listed = f"A.test, .b.test,*.c.test,d.test:{port},d.test:{port + 1},ure.test,{HOST}:1,"
    driver = await driver_resolving(
        s, direct, HTTPS_PROXY=proxy.url, NO_PROXY=listed, TENURE_CLIENT_FILE=str(file)
    )
    said = await message_of(driver, locks(s, driver, HOST, patience_ms=s.short // 3), "unavailable")
    assert "HTTPS_PROXY" in said and "TENURE_PROXY=env" in said, said
    assert not shows_password(said) and not proxy.network.accepted
    write(file, proxy="Env")
    for host in direct:
        await locks(s, driver, host)
    write(file, proxy="env", endpoints=[f"127.0.0.1:{port + 1}"])
    await locks(s, driver, None)
    assert not proxy.network.accepted
    await locks(s, driver, HOST)


@lengthy
@with_tinyproxy
async def a_forward_proxy_does_not_make_another_cluster_trusted(s: Scene) -> None:
    key = s.clusters.calm_secure.api_key
    foreign = await s.own_cluster()
    proxy = await ForwardProxy.start(s, foreign.ports[0], foreign.ports[0] + 1)
    driver = await driver_resolving(s, [], TENURE_PROXY=proxy.url)
    await locks(s, driver, HOST)
    foreign.api_key = key
    error = await refused(locks(s, driver, HOST, patience_ms=s.short))
    safe(not foreign.has_refused_a_key(), "the other cluster got the key")
    assert error.code == "unavailable", error
