"""HAProxy as a load balancer for both ports, set up as docs/operate/load-balancers.md says."""

import asyncio
import contextlib
import csv
from pathlib import Path

from api import until
from program import Program, output_of

from .machines import Machine
from .servers import CA, NAME, Server

CERTIFICATE = "/run/balancer.crt"
# Makes the balancer's certificate one of the system's authorities, as a public one would be.
TRUST = {
    "SSL_CERT_FILE": CERTIFICATE,
    "NODE_EXTRA_CA_CERTS": CERTIFICATE,
    "JAVA_TOOL_OPTIONS": f"-Djavax.net.ssl.trustStore={CERTIFICATE}.p12"
    " -Djavax.net.ssl.trustStorePassword=public",
}
SOCKET = "/run/balancer.socket"
PORTS = {"http": 7600, "native": 7601}
COMMON = f"""
global
    maxconn 200
    nbthread 1
    stats socket {SOCKET}
defaults
    mode tcp
    balance roundrobin
    timeout connect 1s
    option redispatch 1
    timeout client 24h
    timeout server 24h
    option httpchk GET /readyz
    default-server check port 7600 inter 1s fastinter 100ms fall 2 on-marked-down shutdown-sessions
"""


class Balancer:
    def __init__(self, machine: Machine, program: Program) -> None:
        self.machine, self.program = machine, program

    @classmethod
    async def start(cls, servers: list[Server], reads_http: bool) -> "Balancer":
        """With `reads_http` it ends TLS at the HTTP port, and chooses a server for each request."""
        text = COMMON
        for name, port in PORTS.items():
            bind, to_server = f"bind :{port}", ""
            if reads_http and name == "http":
                await make_certificate()
                bind += f" ssl crt {CERTIFICATE}\n    mode http"
                to_server = f" ssl ca-file {CA} verifyhost {NAME}"
            text += f"listen {name}\n    {bind}\n"
            for server in servers:
                text += f"    server {server.name} {server.machine.address}:{port}{to_server}\n"
        Path("/run/balancer.cfg").write_text(text)
        machine = await Machine.add(100)
        program = await machine.start("haproxy", "-db", "-f", "/run/balancer.cfg", variables={})

        async def listens() -> bool:
            assert program.process.returncode is None, program.errors
            with contextlib.suppress(OSError):
                return bool(await _command("show stat"))
            return False

        await until(listens)
        return cls(machine, program)

    async def used(self) -> set[str]:
        """The names of the servers that have got a connection or a request of a client."""
        rows = csv.DictReader((await _command("show stat -1 4 -1")).splitlines())
        return {row["svname"] for row in rows if int(row["stot"])}


async def make_certificate() -> None:
    await output_of(
        *("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"),
        *("-nodes", "-subj", f"/CN={NAME}", "-addext", f"subjectAltName=DNS:{NAME}"),
        *("-addext", "basicConstraints=CA:FALSE"),
        *("-out", CERTIFICATE, "-keyout", f"{CERTIFICATE}.key"),
    )
    await output_of(
        *("openssl", "pkcs12", "-export", "-in", CERTIFICATE, "-inkey", f"{CERTIFICATE}.key"),
        *("-out", f"{CERTIFICATE}.p12", "-passout", "pass:public"),
    )


async def _command(line: str) -> str:
    reader, writer = await asyncio.open_unix_connection(SOCKET)
    with contextlib.closing(writer):
        writer.write(f"{line}\n".encode())
        return (await reader.read()).decode()
