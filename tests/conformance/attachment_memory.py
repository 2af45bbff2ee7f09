"""Measures a server's memory for attached locks, and checks its bound on their number."""

import contextlib
import http.client
import json
import re
import select
import ssl
import time
from typing import Any

from cluster import Cluster

ATTACHMENTS = 10_000
# Within this time, the server has checked the grant of each attachment.
CHECK_SECONDS = 11
# A close ends a grant much sooner than this.
SETTLE_SECONDS = 0.5
TIMEOUT_SECONDS = 30
MIB = 1 << 20


class Connection:
    """A connection to the only server of a cluster."""

    def __init__(self, cluster: Cluster, tls: ssl.SSLContext | None) -> None:
        address = cluster.addresses[0]
        self._http = (
            http.client.HTTPSConnection(address, timeout=TIMEOUT_SECONDS, context=tls)
            if tls
            else http.client.HTTPConnection(address, timeout=TIMEOUT_SECONDS)
        )
        self._headers = {"Authorization": f"Bearer {cluster.admin_key}"} if tls else {}
        self._http.connect()

    def read(self, method: str, path: str) -> bytes:
        self._http.request(method, path, headers=self._headers)
        response = self._http.getresponse()
        content = response.read()
        assert response.status in (200, 201), content
        return content

    def ask(self, method: str, path: str) -> Any:
        return json.loads(self.read(method, path))

    def attach(self, name: str, token: str) -> int:
        """Returns the status."""
        host, port = self._http.sock.getsockname()
        path = f"/v1/locks/{name}:attach?client_address={host}:{port}"
        self._http.request("POST", path, headers=self._headers | {"Lock-Token": token})
        response = self._http.getresponse()
        response.readline()
        return response.status

    def fileno(self) -> int:
        return int(self._http.sock.fileno())

    def close(self) -> None:
        self._http.close()


def attachments_max(connection: Connection) -> int:
    metrics = connection.read("GET", "/metrics").decode()
    [connections] = re.findall(r"^tenure_connections_max (\d+)$", metrics, re.M)
    return int(connections) // 2


def count_ended(attachments: list[Connection]) -> int:
    poll = select.poll()
    for attachment in attachments:
        poll.register(attachment, select.POLLIN)
    return len(poll.poll(0))


def measure(cluster: Cluster) -> None:
    """The growth leaves out the locks themselves, and the kernel's memory for the sockets."""
    tls = ssl.create_default_context(cafile=cluster.ca) if cluster.ca else None
    with contextlib.closing(Connection(cluster, tls)) as connection:
        bound = attachments_max(connection)
        names = [f"lock-{number}" for number in range(bound + 1)]
        tokens = {
            name: connection.ask("POST", f"/v1/locks/{name}?ttl=1h")["token"] for name in names
        }
    measured = min(ATTACHMENTS, bound)
    with contextlib.ExitStack() as ending:

        def attach(name: str) -> Connection:
            attachment = ending.enter_context(contextlib.closing(Connection(cluster, tls)))
            status = attachment.attach(name, tokens[name])
            assert status == 200, f"{name} of {bound} got {status}"
            return attachment

        before = cluster.resident_bytes(0)
        attachments = [attach(name) for name in names[:measured]]
        time.sleep(CHECK_SECONDS)
        growth = cluster.resident_bytes(0) - before
        attachments += [attach(name) for name in names[measured:bound]]
        check_refusal(cluster, tls, names[bound], tokens[names[bound]])
        assert not (ended := count_ended(attachments)), f"{ended} attachments have ended"
        cluster.stop()  # or it would end thousands of grants
    print(
        f"{measured} attachments {'with' if tls else 'without'} TLS: {growth / MIB:.0f} MiB, "
        f"{growth / measured / 1024:.1f} KiB each; number {bound + 1} gets 429, and stays held",
        flush=True,
    )
    if measured < ATTACHMENTS:
        print(f"note: the hard limit on open files is too low for {ATTACHMENTS}", flush=True)


def check_refusal(cluster: Cluster, tls: ssl.SSLContext | None, name: str, token: str) -> None:
    with contextlib.closing(Connection(cluster, tls)) as refused:
        status = refused.attach(name, token)
    assert status == 429, f"an attachment beyond the bound got {status}"
    time.sleep(SETTLE_SECONDS)
    with contextlib.closing(Connection(cluster, tls)) as connection:
        assert connection.ask("GET", f"/v1/locks/{name}")["holders"], "the refused lock has ended"
