"""Each command of `tenure` that is a client, with only one address and an API key."""

import json
import re
from dataclasses import replace

from command_line import CONFIG, HELD, LOST, NOT_PERMITTED, Shell
from forward_proxy import ForwardProxy, resolving
from program import output_of
from proxies import HOST, haproxy, nginx
from scene import Scene, safe

from .behind_proxies import NAMES, PAIRS
from .one_url import hide_members
from .rules import heavy, lengthy, native_only, needs

NO_CLIENTS = {"gate", "serve", "setup", "api-key", "token-key", "completion", "man"}
NEED_DIRECT_CONNECTION = ("doctor", "member invite", "member replace 1")


async def use_locks(user: Shell) -> None:
    await user.locks()
    events = await user.start("watch a//b")
    leaders = await user.start("observe a//b")
    token = await user.run("acquire a//b --ttl 10m --holder ann --value ann")
    while "ann" not in await leaders.line():
        pass
    await user.says("acquire a//b", "ann", HELD)
    await user.run("explain a/b")
    await user.run("acquire a//b --owner bob --ttl 1h --when-free")
    for line in ("show a//b", "ls", "queue", "history a//b", "history --holders"):
        await user.says(line, "a//b")
    await user.run("cancel a//b --owner bob")
    for verb in ("renew", "verify", "verify --receipt", "release"):
        await user.run(f"{verb} a//b --token {token}")
    await user.run(f"verify a//b --token {token}", 1)
    while "a//b" not in await events.line():
        pass
    await user.run("push mails --data letter")
    await user.says("items", "mails")
    await user.says("work mails --once -- cat", "letter")
    await user.says("whoami", "program")


async def manage_locks(user: Shell, admin: Shell) -> None:
    name = user.s.name
    await admin.run("label c//d kind=phone")
    await admin.run("taint c//d broken=screen")
    await admin.run("write c//d --value spare")
    shown = await user.run("show c//d")
    assert all(it in shown for it in ("phone", "screen", "spare")), shown
    await admin.run("limit add per-repo --group repo --max 1")
    await admin.run("limit override per-repo repo=web --max 4711")
    await admin.says("limit ls", "4711")
    await admin.run("limit rm per-repo")
    holder = await user.hold("--permits 1/2 --grace 20s")
    fence = await holder.line()
    await admin.run(f"resize {name} 3")
    await admin.says("top --once", name)
    await user.run(f"force-unlock {name} --fence {fence} --reason test", NOT_PERMITTED)
    await admin.run(f"revoke {name} --fence {fence} --reason test --after 10m")
    session = json.loads(await admin.run("sessions -o json"))["session"]
    await admin.run(f"kill {session} --force --reason test")
    assert await holder.process.wait() == LOST, holder.errors
    fence = json.loads(await user.run("acquire e//f -o json"))["fence"]
    await admin.run(f"force-unlock e//f --fence {fence} --reason test")


async def manage_cluster(admin: Shell) -> None:
    key = await admin.run("user add a//b --allow 'lock team/*'")
    narrow = admin.having(TENURE_API_KEY=key)
    await narrow.says("whoami", "a//b")
    await narrow.run("acquire team/a")
    await narrow.run("acquire other", NOT_PERMITTED)
    await admin.run("user allow a//b 'lock other'")
    await narrow.run("acquire other")
    rule = "--issuer https://issuer.invalid --audience locks --claim team=42 --name sub"
    added = await admin.run(f"user trust a//b {rule}")
    await admin.says("user ls", "team=42")
    await admin.run(f"user untrust {added.split()[-1]}")
    await admin.run("user rm a//b")
    await narrow.run("acquire team/b", NOT_PERMITTED)
    await admin.run("zone add lab")
    await admin.says("zone ls", "lab")
    await admin.says("config show", "tunnel on")
    await admin.says("member ls", "voter")
    await admin.says("group ls", "home")
    await admin.run(f"snapshot save {admin.s.folder()}/backup")
    file = admin.s.folder() / "cluster.toml"
    file.write_text("[users.'c//d']\nallow = ['read applied']\n")
    await admin.run(f"apply {file}")
    await admin.says("export", "read applied")


async def use_each_command(user: Shell) -> None:
    saved = await user.log_in(user.variables["TENURE_ENDPOINTS"])
    await saved.locks()
    await saved.says("whoami", "program")
    await saved.locks()  # a command may have rewritten the login
    await saved.run("logout")
    await use_locks(user)
    await manage_locks(user, user.as_admin())
    await manage_cluster(user.as_admin())


@heavy
@needs("nginx", "tinyproxy", "namespaces")
@native_only
async def commands_pass_a_forward_proxy_and_nginx_below_a_path(s: Scene) -> None:
    await hide_members(s)
    ingress = await nginx(s, as_in_manual=False)
    proxy = await ForwardProxy.start(s, ingress.daemon.port)
    url = ingress.url.replace("127.0.0.1", HOST)
    user = replace(Shell.behind(s, ingress), wrapper=resolving(s, [])).having(
        TENURE_ENDPOINTS=url, TENURE_PROXY=proxy.url
    )
    await use_each_command(user)
    for line in (*NEED_DIRECT_CONNECTION, f"bench --endpoints {url}"):
        await user.as_admin().says(line, "direct connection", 1 if line == "doctor" else CONFIG)
    safe(not proxy.network.has_sent(b"tnr_"), "the proxy saw a key")
    listed = set(re.findall(r"^  ([a-z-]+)  ", await user.run("--help"), re.M))
    assert listed - user.commands_used == NO_CLIENTS, listed - user.commands_used


@lengthy
@heavy
@needs("nginx")
@native_only
async def commands_pass_nginx(s: Scene) -> None:
    await hide_members(s)
    await use_each_command(Shell.behind(s, await nginx(s, as_in_manual=True)))


@lengthy
@heavy
@needs("haproxy")
@native_only
async def commands_pass_haproxy(s: Scene) -> None:
    await hide_members(s)
    await use_each_command(Shell.behind(s, await haproxy(s, as_in_manual=True)))


@lengthy
@heavy
@needs("haproxy", "namespaces")
@native_only
async def commands_pass_haproxy_below_a_path_with_tls_1_2_and_strict_names(s: Scene) -> None:
    await hide_members(s)
    ingress = await haproxy(s, as_in_manual=False)
    await ingress.reconfigure("ssl crt", "ssl ssl-max-ver TLSv1.2 strict-sni alpn h2,http/1.1 crt")
    user = replace(Shell.behind(s, ingress), wrapper=resolving(s, [HOST]))
    await use_each_command(user.having(TENURE_ENDPOINTS=ingress.url.replace("127.0.0.1", HOST)))


@lengthy
@heavy
@needs("nginx", "tinyproxy", "namespaces")
@native_only
async def commands_reach_the_zone_of_a_second_group(s: Scene) -> None:
    home = await s.own_cluster()
    await home.ask("PUT /v1/zones/shop")
    perth = await home.add_group("perth")
    await home.move("shop", "perth")
    await perth.is_ready()
    ingress = await nginx(s, as_in_manual=False)
    proxy = await ForwardProxy.start(s, ingress.daemon.port)  # it refuses the members' ports
    user = Shell.behind(s, ingress).having(TENURE_ZONE="shop", TENURE_PROXY=proxy.url)
    await use_locks(user)
    await manage_locks(user, user.as_admin())


@lengthy
@heavy
@needs("nginx")
@native_only
async def commands_keep_each_name_below_a_path(s: Scene) -> None:
    await s.own_cluster()
    user = Shell.behind(s, await nginx(s, as_in_manual=False))
    for number, name in enumerate(it for it in NAMES if it != PAIRS):
        holder = f"holder-{number}-"
        token = await Shell.direct(s).run(f"acquire --ttl 10m --holder {holder} -- '{name}'")
        await user.says(f"show -- '{name}'", holder)
        await user.says(f"history --holders -- '{name}'", holder)
        await user.run(f"verify --receipt --token {token} -- '{name}'")


@lengthy
@heavy
@needs("nginx")
@native_only
async def commands_that_login_suggests_pass_an_ingress(s: Scene) -> None:
    s.avoid_kills()
    ingress = await nginx(s, as_in_manual=False)
    saved = await Shell.behind(s, ingress).log_in(ingress.url)
    file = f"{saved.variables['XDG_CONFIG_HOME']}/tenure/curl"
    trust = f"CURL_CA_BUNDLE={ingress.certificate.file}"
    assert "program" in await output_of("env", trust, "curl", "-K", file, f"{ingress.url}/v1/me")
