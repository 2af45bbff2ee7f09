"""Tinyproxy with a password, and programs that resolve only the names which a case gives them."""

import base64
import re
from dataclasses import dataclass, replace

from cluster import single_free_port
from network import Network
from proxies import HOST, Daemon, path_of
from scene import Driver, Scene

USER, PASSWORD = "ann", "open-sesame"
# Each password of the cases has this part, also when it is wrong or percent-encoded.
_SECRET = "sesame"


def shows_password(text: str) -> bool:
    return _SECRET in text or base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode() in text


def resolving(s: Scene, names: list[str]) -> list[str]:
    """The start of a command for which these names mean 127.0.0.1, and which has no DNS."""
    folder = s.folder()
    (folder / "hosts").write_text(f"127.0.0.1 localhost {' '.join(names)}\n")
    (folder / "nsswitch.conf").write_text("hosts: files\n")
    mounts = "".join(f"mount --bind {file} /etc/{file.name} && " for file in folder.iterdir())
    return ["unshare", "--map-root-user", "--mount", "sh", "-c", mounts + 'exec "$@"', "sh"]


async def driver_resolving(s: Scene, names: list[str], **variables: str) -> Driver:
    client = s.driver.client
    command = [*resolving(s, names), *client.driver]
    return await s.own_driver_of(replace(client, driver=command), variables)


@dataclass(frozen=True)
class ForwardProxy:
    """`network` lies between the clients and the proxy."""

    network: Network
    daemon: Daemon

    @classmethod
    async def start(cls, s: Scene, *ports: int) -> "ForwardProxy":
        """It resolves `HOST`, and answers 403 for all but these ports."""
        file, port = s.folder() / "tinyproxy.conf", single_free_port()
        lines = ["Listen 127.0.0.1", f"Port {port}", f"BasicAuth {USER} {PASSWORD}"]
        lines += ["Timeout 600", "LogLevel Critical", *(f"ConnectPort {each}" for each in ports)]
        file.write_text("\n".join(lines) + "\n")
        command = [*resolving(s, [HOST]), path_of("tinyproxy"), "-d", "-c", str(file)]
        daemon = Daemon(s, command, port)
        await daemon.start()
        return cls(await s.network_to([port]), daemon)

    @property
    def address(self) -> str:
        return self.network.http[0]

    @property
    def url(self) -> str:
        return f"http://{USER}:{PASSWORD}@{self.address}"

    def targets(self) -> list[str]:
        """The `HOST:PORT` of each request so far."""
        return re.findall(r"CONNECT (\S+) HTTP/1", b"".join(self.network.sent).decode("latin-1"))
