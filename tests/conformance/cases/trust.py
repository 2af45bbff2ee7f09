"""When `tenure` accepts a proxy, and what it says otherwise."""

import asyncio
import shutil
from dataclasses import replace

from command_line import CONFIG, NO_SERVICE, NOT_PERMITTED, Shell
from forward_proxy import ForwardProxy, resolving
from proxies import HOST, Certificate, haproxy, nginx
from scene import Scene, safe

from .client_certificates import Authority, company
from .rules import heavy, lengthy, native_only, needs
from .settings import write

# One uses the native protocol, and one HTTP.
COMMANDS = ("ls", "whoami")


async def is_refused(user: Shell, advice: str, status: int = NOT_PERMITTED) -> None:
    await asyncio.gather(*(user.says(f"{it} --patience 1s", advice, status) for it in COMMANDS))


async def has_wrong_setting(user: Shell, advice: str) -> None:
    await user.says("ls --patience 10m", advice, NO_SERVICE)
    await user.says("whoami --patience 10m", advice, CONFIG)


@heavy
@needs("nginx", "namespaces")
@native_only
async def trust_in_an_ingress_needs_an_https_url_and_its_ca(s: Scene) -> None:
    s.avoid_kills()
    ingress = await nginx(s, as_in_manual=True)
    user = Shell.behind(s, ingress)
    own, other = ingress.certificate.file, (await Certificate.make(s)).file
    misnamed = replace(user, wrapper=resolving(s, ["other.test"])).having(
        TENURE_ENDPOINTS=ingress.url.replace("127.0.0.1", "other.test")
    )
    await is_refused(user.having(TENURE_ENDPOINTS=f"127.0.0.1:{ingress.daemon.port}"), "https://")
    await is_refused(user.having(TENURE_API_KEY=None, TENURE_ROOT=s.cluster.root), "--root")
    await is_refused(user.having(SSL_CERT_FILE=s.cluster.ca), "TENURE_CA")
    await is_refused(user.having(TENURE_CA=s.cluster.ca), "TENURE_CA")
    await has_wrong_setting(user.having(TENURE_CA=other.with_name("absent")), "TENURE_CA")
    await has_wrong_setting(misnamed, "not valid for name")
    safe(not ingress.network.accepted, "a request has passed the proxy")
    for authority in (own, own.read_text()):
        for line in COMMANDS:
            await user.having(SSL_CERT_FILE=other, TENURE_CA=authority).run(line)


@lengthy
@heavy
@needs("haproxy", "nginx")
@native_only
async def trust_in_an_ingress_needs_a_key(s: Scene) -> None:
    s.avoid_kills()
    for start in (haproxy, nginx):
        user = Shell.behind(s, await start(s, as_in_manual=False))
        await is_refused(user.having(TENURE_API_KEY=None), "TENURE_API_KEY")


@heavy
@needs("nginx", "namespaces")
@native_only
async def trust_with_a_key_from_a_file_needs_the_url_in_that_file(s: Scene) -> None:
    s.avoid_kills()
    ingress = await nginx(s, as_in_manual=True)
    url, file = ingress.url.replace("127.0.0.1", HOST), s.folder() / "client.toml"
    user = replace(Shell.behind(s, ingress), wrapper=resolving(s, [HOST])).having(
        TENURE_ENDPOINTS=url, TENURE_API_KEY=None, TENURE_CLIENT_FILE=file
    )
    write(file, endpoints=s.cluster.addresses, api_key=s.cluster.api_key)
    await user.locks()  # the tunnel hides the key
    await user.says("whoami", "does not list this proxy", CONFIG)
    write(file, endpoints=[url], api_key=s.cluster.api_key)
    await user.says("whoami", "program")
    await user.having(TENURE_ENDPOINTS=None).says("whoami", "program")


@lengthy
@heavy
@needs("nginx")
@native_only
async def trust_in_an_ingress_does_not_extend_to_another_cluster_behind_it(s: Scene) -> None:
    foreign = await s.own_cluster()
    user = Shell.behind(s, await nginx(s, as_in_manual=True))
    user = user.having(TENURE_API_KEY=s.clusters.calm_secure.api_key)
    await user.says(f"acquire {s.name} --patience 1s", "does not belong", NOT_PERMITTED)
    safe(not foreign.has_refused_a_key(), "the other cluster got the key")


@lengthy
@heavy
@native_only
async def trust_in_the_operators_certificate_does_not_make_a_server_a_proxy(s: Scene) -> None:
    folder, file = s.folder(), (await Certificate.make(s)).file
    for suffix in (".crt", ".key"):
        shutil.copy(file.with_suffix(suffix), folder / f"tls{suffix}")
    async with company(s, Authority(folder)) as cluster:
        user = Shell.at(s, cluster.urls[0]).having(SSL_CERT_FILE=file)
        await cluster.operate("config", "set", "tunnel=off")
        await user.locks()
        await is_refused(user.having(TENURE_API_KEY=s.clusters.calm_secure.api_key), "token key")
        safe(not cluster.has_refused_a_key(), "the other cluster got the key")


@lengthy
@heavy
@needs("tinyproxy", "namespaces")
@native_only
async def trust_in_a_forward_proxy_needs_a_valid_setting(s: Scene) -> None:
    s.avoid_kills()
    port = s.cluster.ports[0]
    proxy = await ForwardProxy.start(s, port)
    user = replace(Shell.at(s, f"https://{HOST}:{port}"), wrapper=resolving(s, []))
    user = user.having(HTTPS_PROXY=proxy.url, TENURE_LOG="trace")
    await is_refused(user, "TENURE_PROXY=env", NO_SERVICE)
    assert not proxy.network.accepted
    for line in COMMANDS:
        await user.having(TENURE_PROXY="env").run(line)
    wrong = user.having(TENURE_PROXY=proxy.url.replace("open", "wrong"))
    await has_wrong_setting(wrong, "credentials")
    invalid = user.having(TENURE_PROXY=f"{proxy.url}x", XDG_CONFIG_HOME=s.folder())
    await is_refused(invalid, "TENURE_PROXY", CONFIG)
    said = await invalid.run(f"login {HOST}:{port}", CONFIG, user.variables["TENURE_API_KEY"])
    assert "TENURE_PROXY" in said, said
