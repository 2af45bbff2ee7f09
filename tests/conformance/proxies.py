"""HAProxy and nginx in Debian's default configuration, in front of a cluster."""

import asyncio
import contextlib
import os
import re
import shutil
import signal
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from api import until
from cluster import single_free_port
from network import Network
from program import Program, output_of
from scene import Client, Scene

MANUAL = Path(__file__).resolve().parents[2] / "docs/operate/load-balancers.md"
PREFIX = "/tenure"
HOST = "locks.tenure.test"
# The options of the manual that a site may not have.
_HAPROXY_OPTIONS = r" *(http-request|balance|hash-type|option|timeout|default-server check) .*\n"
_HAPROXY_PREFIX = f"    http-request replace-path {PREFIX}(/.*) \\1\n"
_NGINX_FOLDERS = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")


@dataclass(frozen=True)
class Certificate:
    """A proxy's own certificate, for 127.0.0.1 and `HOST`."""

    file: Path

    @classmethod
    async def make(cls, s: Scene) -> "Certificate":
        file = s.folder() / "locks.crt"
        await output_of(
            *("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"),
            *("-nodes", "-subj", "/CN=proxy", "-out", file, "-keyout", file.with_suffix(".key")),
            *("-addext", f"subjectAltName=IP:127.0.0.1,DNS:{HOST}"),
            *("-addext", "basicConstraints=CA:FALSE"),  # rustls takes no CA for a server
        )
        return cls(file)

    def with_key(self) -> str:
        return self.file.read_text() + self.file.with_suffix(".key").read_text()

    async def trusted_by(self, driver: str) -> dict[str, str]:
        """The variables that make it one of the system's authorities."""
        if driver != "java":
            return dict.fromkeys(("SSL_CERT_FILE", "NODE_EXTRA_CA_CERTS"), str(self.file))
        store = self.file.with_suffix(".p12")
        await output_of(
            *("keytool", "-J-XX:TieredStopAtLevel=1", "-importcert", "-noprompt"),
            *("-file", self.file, "-keystore", store, "-storepass", "public"),
        )
        option = "-Djavax.net.ssl.trustStore"
        return {"JAVA_TOOL_OPTIONS": f"{option}={store} {option}Password=public"}


class Daemon:
    """A program that listens at a port until the case ends."""

    _program: Program

    def __init__(self, s: Scene, command: list[str], port: int) -> None:
        self._s, self._command, self.port = s, command, port

    async def start(self) -> None:
        self._program = await self._s.program(*self._command)
        await until(self._listens, pause=0.02)

    async def kill(self) -> None:
        await self._program.stop()

    def freeze(self) -> None:
        self._program.process.send_signal(signal.SIGSTOP)

    async def _listens(self) -> bool:
        assert self._program.process.returncode is None, self._program.errors
        with contextlib.suppress(OSError):
            _, writer = await asyncio.open_connection("127.0.0.1", self.port)
            writer.close()
            return True
        return False


@dataclass(frozen=True)
class Proxy:
    """`network` lies between the proxy and the server."""

    url: str
    certificate: Certificate
    network: Network
    daemon: Daemon
    configuration: Path

    async def reconfigure(self, old: str, new: str) -> None:
        text = self.configuration.read_text()
        assert old in text
        self.configuration.write_text(text.replace(old, new))
        await self.daemon.kill()
        await self.daemon.start()

    async def client(self, s: Scene, own_process: bool = False) -> Client:
        return await s.client(own_process, urls=[self.url], ca=str(self.certificate.file))


@dataclass(frozen=True)
class _Setup:
    """The files and addresses of one proxy."""

    folder: Path
    port: int
    network: Network
    certificate: Certificate

    @classmethod
    async def make(cls, s: Scene, certificate: Certificate | None) -> "_Setup":
        folder = s.folder()
        if s.cluster.ca:
            shutil.copy(s.cluster.ca, folder / "tenure-ca.crt")
        certificate = certificate or await Certificate.make(s)
        (folder / "locks.pem").write_text(certificate.with_key())
        network = await s.network()
        return cls(folder, single_free_port(), network, certificate)

    def of_manual(self, program: str) -> str:
        text = of_manual(program, self.folder, self.network.http)
        return re.sub(r":?\b443 ssl", f"127.0.0.1:{self.port} ssl", text)

    async def proxy(self, daemon: Daemon, file: Path, prefix: str) -> Proxy:
        await daemon.start()
        url = f"https://127.0.0.1:{self.port}{prefix}"
        return Proxy(url, self.certificate, self.network, daemon, file)


def path_of(name: str) -> str:
    found = shutil.which(name, path=os.environ["PATH"] + ":/usr/sbin")
    assert found, f"install {name}, or add it to TENURE_SKIP"
    return found


def of_manual(program: str, folder: Path, servers: Sequence[str]) -> str:
    """The manual's configuration, with the files in `folder`, and these three servers."""
    [text] = re.findall(f"```{program}\n(.*?)```", MANUAL.read_text(), re.S)
    text = re.sub(r"10\.0\.0\.(\d):7600", lambda found: servers[int(found[1]) - 1], text)
    return text.replace(f"/etc/{program}", str(folder))


def configure_haproxy(file: Path, section: str) -> list[str]:
    """Writes Debian's defaults and the section to the file. Returns the command that uses it."""
    debian = Path("/etc/haproxy/haproxy.cfg").read_text()
    [defaults] = re.findall(r"^defaults\n(?:\s+.*\n)+", debian, re.M)
    file.write_text(defaults + section)
    return [path_of("haproxy"), "-db", "-f", str(file)]


def configure_nginx(file: Path, site: str) -> list[str]:
    """Like `configure_haproxy`. nginx keeps its own files beside that one."""
    site += "".join(f"{name}_temp_path {file.parent};\n" for name in _NGINX_FOLDERS)
    text = Path("/etc/nginx/nginx.conf").read_text()
    text = re.sub(r"^(user|include) .*|include /etc/nginx/sites-enabled.*", "", text, flags=re.M)
    text = re.sub("/var/log/nginx|/run", str(file.parent), text)
    assert text.count("include /etc/nginx/conf.d/*.conf;") == 1
    file.write_text(text.replace("include /etc/nginx/conf.d/*.conf;", site))
    # A user namespace has no user but root. Other users' nginx ignores that setting.
    in_one_process = "daemon off; master_process off; user root;"
    return [path_of("nginx"), "-e", "stderr", "-c", str(file), "-g", in_one_process]


async def tcp_balancer(s: Scene) -> Daemon:
    """HAProxy, which passes on each connection to the HTTP port of the first server."""
    port = single_free_port()
    lines = ["listen tenure", "mode tcp", f"bind 127.0.0.1:{port}"]
    lines += [f"server only {s.cluster.addresses[0]}"]
    command = configure_haproxy(s.folder() / "haproxy.cfg", "\n    ".join(lines) + "\n")
    daemon = Daemon(s, command, port)
    await daemon.start()
    return daemon


async def haproxy(s: Scene, as_in_manual: bool, certificate: Certificate | None = None) -> Proxy:
    """Unless `as_in_manual`, it has no option of its own, and serves below a prefix."""
    setup = await _Setup.make(s, certificate)
    section = setup.of_manual("haproxy")
    if not as_in_manual:
        section = re.sub(_HAPROXY_OPTIONS, "", section) + _HAPROXY_PREFIX
    if not s.cluster.ca:
        section = re.sub(r" *default-server (ssl|sni) .*\n", "", section)
    file = setup.folder / "haproxy.cfg"
    daemon = Daemon(s, configure_haproxy(file, section), setup.port)
    return await setup.proxy(daemon, file, "" if as_in_manual else PREFIX)


async def nginx(s: Scene, as_in_manual: bool, certificate: Certificate | None = None) -> Proxy:
    """Unless `as_in_manual`, it serves below a prefix, and so rewrites paths."""
    setup = await _Setup.make(s, certificate)
    site = setup.of_manual("nginx")
    if not as_in_manual:
        [rewrite] = re.findall("`(rewrite .*?)`", MANUAL.read_text())
        site = site.replace("location / {", f"location {PREFIX}/ {{ {rewrite}")
    file = setup.folder / "nginx.conf"
    daemon = Daemon(s, configure_nginx(file, site), setup.port)
    return await setup.proxy(daemon, file, "" if as_in_manual else PREFIX)
