"""Client certificates of the cluster's CA and of a company's, for `tenure` and the Rust client."""

import asyncio
import contextlib
import signal
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path

from api import Json, unchecked_tls
from cluster import Cluster
from command_line import CONFIG, LOST, NO_SERVICE, NOT_PERMITTED, Shell
from program import output_of
from proxies import nginx
from scene import Scene, safe

from .rules import heavy, lengthy, native_only, needs, slow
from .settings import write

NEW_CERTIFICATE = ("openssl", "req", "-x509", "-nodes", "-newkey", "ec")
CURVE = ("-pkeyopt", "ec_paramgen_curve:P-256")


@dataclass(frozen=True)
class Authority:
    """A company's CA. Its folder is the `tls` directory of a server."""

    folder: Path

    async def issue(self, name: str, *options: str | Path) -> Path:
        """Its key is beside the certificate. The first one is that of the CA."""
        file, own = self.folder / f"{name}.crt", self.folder / "client-ca.crt"
        if own.exists():
            options = ("-CA", own, "-CAkey", own.with_suffix(".key"))
            options += ("-addext", "basicConstraints=CA:FALSE")
        place = ("-out", file, "-keyout", file.with_suffix(".key"))
        await output_of(*NEW_CERTIFICATE, *CURVE, "-subj", f"/CN={name}", *place, *options)
        return file

    async def revoke(self, certificate: Path) -> None:
        (self.folder / "index").touch()
        (self.folder / "number").write_text("01\n")
        (self.folder / "ca.cnf").write_text("[own]\ndatabase=index\ncrlnumber=number\n")
        command = ["env", "-C", str(self.folder), "openssl", "ca", "-config", "ca.cnf"]
        command += ["-name", "own", "-md", "sha256"]
        command += ["-cert", "client-ca.crt", "-keyfile", "client-ca.key"]
        await output_of(*command, "-revoke", certificate)
        await output_of(*command, "-gencrl", "-crldays", "1", "-out", "crl.pem")


class CompanyCluster(Cluster):
    """One server, whose folder is its `tls` directory too."""

    def serve(self, server: int) -> None:
        file = self._folder / "server.toml"
        write(file, data="d", tls=".", require_keys=True, listen=self.addresses[server])
        self._run(server, ["serve", "--config", str(file), "--bootstrap"])

    async def send(self, address: str, line: str, fields: Json, key: str = "") -> tuple[int, bytes]:
        self._tls = unchecked_tls()  # the server may present the operator's certificate
        return await super().send(address, line, fields, key)

    def reload(self) -> None:
        self._servers[0].send_signal(signal.SIGHUP)


@contextlib.asynccontextmanager
async def company(s: Scene, authority: Authority) -> AsyncIterator[CompanyCluster]:
    await authority.issue("client-ca")
    cluster = s.cluster = CompanyCluster(authority.folder, 1, tls=True)
    try:
        await cluster.start()
        await cluster.operate("user", "allow", "cert:web", "lock *")
        yield cluster
    finally:
        cluster.stop()


def certified(user: Shell, file: Path | None) -> Shell:
    return user.having(TENURE_API_KEY=None, TENURE_CERT=file)


async def issued_by_cluster(s: Scene) -> Path:
    file = s.folder() / "user.pem"
    await (
        Shell.direct(s).as_admin().run(f"user add {s.name} --allow 'lock *' --zone * --cert {file}")
    )
    return file


async def acts_as(user: Shell, name: str) -> None:
    s = user.s
    await user.locks()
    await user.says("whoami", name)
    await user.says(f"history {s.name} --user {name}", s.name)
    await user.run("user add other", NOT_PERMITTED)
    driver = await s.own_driver(**user.variables)
    lock = await (await s.client_in(driver, endpoints=None, api_key=None)).lock(s.name)
    await lock.then("release")


@contextlib.asynccontextmanager
async def keeping_lock(user: Shell) -> AsyncIterator[None]:
    """A holder outlasts the block, and a whole ttl after it."""
    ttl_ms = 2 * user.s.renewed
    holder = await user.hold(f"--ttl {ttl_ms}ms")
    fence = int(await holder.line())
    yield
    await asyncio.sleep(ttl_ms / 1000)
    assert [it["fence"] for it in await user.s.holders()] == [fence], holder.errors
    await holder.succeeds()


@heavy
@native_only
async def a_client_certificate_of_the_cluster_names_its_user(s: Scene) -> None:
    s.avoid_kills()
    file = await issued_by_cluster(s)
    user = certified(Shell.direct(s), file)
    await acts_as(user, s.name)
    await user.having(TENURE_ROOT=s.cluster.root).says("whoami", s.name)
    await user.as_admin().says("whoami", "an API key is set too", CONFIG)
    await user.having(TENURE_CERT=file.with_name("absent")).says("whoami", "TENURE_CERT", CONFIG)
    pasted = await user.having(TENURE_CERT=file.read_text()).run("whoami", CONFIG)
    safe("PRIVATE KEY" not in pasted, "it shows the private key")

    settings, endpoints = file.with_name("client.toml"), [user.variables["TENURE_ENDPOINTS"]]
    write(settings, endpoints=endpoints, certificate=file.name)
    from_file = Shell(s, {"TENURE_CLIENT_FILE": str(settings)})
    await acts_as(from_file, s.name)
    await from_file.as_admin().says("whoami", "runner")
    write(settings, endpoints=endpoints, api_key=s.cluster.admin_key)
    await certified(from_file, file).says("whoami", s.name)


@lengthy
@slow
@native_only
async def a_client_certificate_of_a_company_works_until_it_is_revoked(s: Scene) -> None:
    authority = Authority(s.folder())
    async with company(s, authority) as cluster:
        file = await authority.issue("web")
        user = certified(Shell.direct(s), file).having(TENURE_CERT_KEY=file.with_suffix(".key"))
        await user.says("whoami", "TENURE_CA", CONFIG)
        user = user.having(TENURE_CA=cluster.ca)
        await acts_as(user, "cert:web")
        for key in (None, file.with_name("client-ca.key")):
            await user.having(TENURE_CERT_KEY=key).says("whoami", "key", CONFIG)
        async with keeping_lock(user):
            earlier = file.rename(file.with_name("earlier.crt"))
            await authority.issue("web")
            await authority.revoke(earlier)
            cluster.reload()
        holder = await user.hold(f"--ttl {s.renewed}ms")
        await holder.line()
        await authority.revoke(file)
        cluster.reload()
        assert await holder.process.wait() == LOST, holder.errors
        await user.says(f"acquire {s.name}", "certificate", NOT_PERMITTED)


@lengthy
@slow
@native_only
async def a_client_certificate_is_replaced_under_a_held_lock(s: Scene) -> None:
    s.avoid_kills()
    file = await issued_by_cluster(s)
    user, admin = certified(Shell.direct(s), file), Shell.direct(s).as_admin()
    newer = file.with_name("newer.pem")
    async with keeping_lock(user):
        await admin.run(f"user key {s.name} --only --cert {newer}")
        newer.rename(file)
    holder = await user.hold(f"--ttl {s.renewed}ms")
    await holder.line()
    await admin.run(f"user rm {s.name}")
    assert await holder.process.wait() == LOST, holder.errors
    await user.run(f"acquire {s.name}", NOT_PERMITTED)


@lengthy
@heavy
@native_only
async def a_client_certificate_reaches_a_second_group_but_no_other_cluster(s: Scene) -> None:
    home = await s.own_cluster()
    file = await issued_by_cluster(s)
    await home.ask("PUT /v1/zones/shop")
    perth = await home.add_group("perth")
    await home.move("shop", "perth")
    await perth.is_ready()
    user = certified(Shell.direct(s), file)
    await acts_as(user.having(TENURE_ZONE="shop", TENURE_DISCOVERY="off"), s.name)
    line = f"acquire {s.name} --patience 1s --endpoints"
    await user.says(f"{line} {s.clusters.calm_secure.addresses[0]}", "not belong", NOT_PERMITTED)
    await user.says(f"{line} {s.clusters.calm.addresses[0]}", "TLS", NO_SERVICE)


@lengthy
@heavy
@needs("nginx")
@native_only
async def a_client_certificate_passes_an_ingress_only_in_the_tunnel(s: Scene) -> None:
    s.avoid_kills()
    user = certified(Shell.behind(s, await nginx(s, as_in_manual=True)), await issued_by_cluster(s))
    await user.locks()
    await user.says("whoami", "use an API key", CONFIG)
