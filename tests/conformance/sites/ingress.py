"""nginx or HAProxy at port 443, with the configuration in docs/operate/load-balancers.md."""

import shutil
from pathlib import Path

from api import until
from program import Program
from proxies import configure_haproxy, configure_nginx, of_manual

from .balancer import CERTIFICATE, make_certificate
from .machines import Machine
from .servers import CA, Server

FOLDER = Path("/run/ingress")
_CONFIGURE = {"haproxy": configure_haproxy, "nginx": configure_nginx}


async def start_ingress(name: str, machine: Machine, servers: list[Server]) -> Program:
    """A single server stands for all three of the manual."""
    await make_certificate()
    FOLDER.mkdir()
    shutil.copy(CA, FOLDER / "tenure-ca.crt")
    pair = Path(CERTIFICATE).read_text() + Path(f"{CERTIFICATE}.key").read_text()
    (FOLDER / "locks.pem").write_text(pair)
    text = of_manual(name, FOLDER, [server.http for server in servers] * 3)
    program = await machine.start(*_CONFIGURE[name](FOLDER / "configuration", text), variables={})

    async def listens() -> bool:
        assert program.process.returncode is None, program.errors
        return await machine.listens_at(443)

    await until(listens)
    return program
