"""`release_on_exit`: an open request, by whose close a server learns that this process has ended.

So only the kernel may close its connection, and this module resets it. Both clients use a daemon
thread, since an event loop closes its sockets when it ends, and reads none while it is blocked.
"""

import contextlib
import functools
import http.client
import json
import random
import socket
import struct
import sys

from ._cluster.hosts import Host, Server, at_either_port
from ._cluster.messages import FIRST_TIMEOUT
from ._cluster.readiness import check_ready
from ._cluster.trust import key_for, trust_for, with_trust
from ._lease import Lease
from ._runtime.threads import Flag, current
from ._settings.addresses import bracketed
from ._steps import Failed, Response, Send, Sleep, Steps, broken, log, not_http
from ._time import millis, now
from ._transport.connections import encode, open_socket

_CLAIM_WAIT = 2.0
_ROUND_INTERVAL_MIN, _ROUND_INTERVAL_MAX = 1.0, 3.0
_LASTING_REFUSALS = (400, 403, 404, 405)
_NOT_HELD = 409
_RESET_AT_CLOSE = struct.pack("HH" if sys.platform == "win32" else "ii", 1, 0)
# macOS has the second name for the first.
_KEEPALIVE = {"TCP_KEEPIDLE": 5, "TCP_KEEPALIVE": 5, "TCP_KEEPINTVL": 2, "TCP_KEEPCNT": 3}
_PLAIN_LEASE = (
    "release_on_exit has no effect, so the lock %s is a plain lease (%s): connect to the zone's "
    "own servers without a proxy or NAT, and upgrade those that are older than this library"
)


class Attachment:
    """Keeps a lease attached to one of its servers."""

    def __init__(self, lease: Lease) -> None:
        self.is_open = self._was_open = self._is_stopped = False
        self._socket: socket.socket | None = None
        self._lease, self._servers, self._threads = lease, lease.servers, current()
        self._claim_may_return = lease.runtime.new_signal()
        self._stopped = Flag()

    def start(self, ends: float) -> Steps[None]:
        """Waits a moment for the first outcome, and goes on in the background."""
        self._lease.listen(self.stop)
        self._threads.spawn(self._keep_attached(), is_optional=True)
        seconds = min(_CLAIM_WAIT, ends - now(), self._lease.left() / 3)
        yield Sleep(seconds, self._claim_may_return)

    def stop(self) -> None:
        """From here on, the end of the process ends no grant. Any thread may call it."""
        self._is_stopped, self.is_open = True, False
        self._stopped.set()
        self._give_up_socket()

    def _give_up_socket(self) -> None:
        """Makes any close a reset, and wakes the reader. A forked child shares these settings."""
        if (sock := self._socket) and not self._lease.is_inherited():
            with contextlib.suppress(OSError):
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_AT_CLOSE)
                # This sends nothing. The method of `SSLSocket` would go on without encryption.
                socket.socket.shutdown(sock, socket.SHUT_RD)

    # A greenlet can be discarded without running its `finally`.
    __del__ = _give_up_socket

    def _is_wanted(self) -> bool:
        return not self._is_stopped and not self._lease.loss()

    def _keep_attached(self) -> Steps[None]:
        while self._is_wanted():
            next_round = now() + random.uniform(_ROUND_INTERVAL_MIN, _ROUND_INTERVAL_MAX)
            if refusal := (yield from self._try_each_server()):
                self.stop()
                has_warned, self._servers.has_plain_leases = self._servers.has_plain_leases, True
                if not has_warned:
                    log.warning(_PLAIN_LEASE, self._lease.grant["lock"], refusal)
            self._claim_may_return.set()
            yield Sleep(next_round - now(), self._stopped)
        self._claim_may_return.set()

    def _try_each_server(self) -> Steps[str | None]:
        """Returns the reason if a further round would be refused too."""
        tried: set[Server] = set()
        refusals: dict[Host, str] = {}
        absent: set[Host] = set()
        may_succeed = False
        while untried := [server for server in self._known_servers() if server not in tried]:
            if not self._is_wanted():
                return None
            tried.add(server := untried[0])
            try:
                may_succeed |= yield from self._try_server(server)
            except Failed as failure:
                log.info("cannot attach %s at %s: %s", self._lease.grant["lock"], server, failure)
                server.host.resolve_again()
                if failure.kind == "rejected":
                    refusals[server.host] = f"{server}: {failure}"
                elif failure.kind == "refused" and not self._was_open:
                    absent.add(server.host)  # such as ::1 for localhost
                else:
                    may_succeed = True
            if self._servers.has_plain_leases:
                self._claim_may_return.set()
        is_lasting = not may_succeed and absent <= refusals.keys()
        return next(iter(refusals.values()), None) if is_lasting else None

    def _known_servers(self) -> list[Server]:
        owner, members = self._servers.owner, self._servers.members
        found = [self._servers.learned(is_raw=False, has_failed=False)]
        found += [server for host in (owner.hosts if owner else ()) for server in host.servers]
        found += self._servers.configured()
        found += [server for host in (members.hosts if members else ()) for server in host.servers]
        return [server for server in found if server]

    def _try_server(self, server: Server) -> Steps[bool]:
        """Returns when its attachment has ended, or false if it was no candidate."""
        host, settings = server.host, self._servers.settings
        if host.proxy:
            raise Failed("a forward proxy hides the end of this process", "rejected")
        try:
            if not server.ip:
                yield from host.resolve(self._threads, FIRST_TIMEOUT)
                return False
            # An address from an answer may lead to another cluster, which must get no secret.
            if host.group and server is not self._servers.learned(is_raw=False, has_failed=False):
                yield from check_ready(settings, self._threads, server, host.group, FIRST_TIMEOUT)
        except Failed:
            if host.group and not self._was_open:  # an ingress may be the only way to the members
                return False
            raise
        at_url = functools.partial(self._attach_with_trust, server)
        yield from at_either_port(server, self._threads, FIRST_TIMEOUT, at_url)
        return True

    def _attach_with_trust(self, server: Server, url: str) -> Steps[None]:
        def attempt() -> Steps[None]:
            self._attach(server, url)
            yield from ()

        settings = self._servers.settings
        return with_trust(settings, self._threads, server, url, lambda: FIRST_TIMEOUT, attempt)

    def _attach(self, server: Server, url: str) -> None:
        """Returns when the attachment has ended. Raises `Failed` if there was none."""
        send = self._request(server, url)
        self._socket = sock = open_socket(send)
        try:
            if self._is_wanted():  # an earlier `stop` has found no socket
                _enable_keepalive(sock)
                send.body = self._body(sock)
                sock.sendall(encode(send))
                with http.client.HTTPResponse(sock, method=send.method) as response:
                    self._read(server, sock, response)
        except (OSError, http.client.HTTPException) as error:
            raise broken(error, is_unapplied=False) from None
        finally:
            self.is_open = False
            self._give_up_socket()
            self._socket = None
            sock.close()

    def _request(self, server: Server, url: str) -> Send:
        settings, lease = self._servers.settings, self._lease
        headers = {"Lock-Token": lease.grant["token"], "Content-Type": "application/json"}
        if key := key_for(settings, server.host):
            headers["Authorization"] = f"Bearer {key}"
        if server.host.group:
            headers["Tenure-Group"] = server.host.group
        trust = trust_for(settings, server.host, url, key)
        target = lease.route(":attach").target(self._servers.root, [], is_for_old_server=False)
        return Send(url, server.ip, trust, "POST", target, headers, None, FIRST_TIMEOUT)

    def _body(self, sock: socket.socket) -> bytes:
        ip, port = sock.getsockname()[:2]
        fields = {"client_address": f"{bracketed(ip.partition('%')[0])}:{port}"}
        if self._lease.at_least:
            fields["at_least"] = millis(self._lease.at_least)
        return json.dumps(fields).encode()

    def _read(
        self, server: Server, sock: socket.socket, response: http.client.HTTPResponse
    ) -> None:
        """Leaves nothing unread, or the kernel would reset the connection at the exit."""
        if not b"HTTP/".startswith(response.fp.peek(5)[:5]):
            raise not_http()
        response.begin()
        answer = Response.of(response.status, response.getheader, response.read1())
        self._servers.follow_owner(server, answer, self._threads)
        if answer.status == _NOT_HELD:
            self.stop()
        if answer.status != 200:
            why = f"HTTP {answer.status}, {_detail(answer.content)}"
            raise Failed(why, "rejected" if answer.status in _LASTING_REFUSALS else "other")
        self.is_open = self._was_open = True
        self._claim_may_return.set()
        with contextlib.suppress(OSError, http.client.HTTPException):
            sock.settimeout(None)
            response.read()


def _enable_keepalive(sock: socket.socket) -> None:
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in _KEEPALIVE.items():
        if hasattr(socket, name):
            sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


def _detail(problem: bytes) -> str:
    try:
        return str(json.loads(problem)["detail"])
    except (ValueError, KeyError, TypeError):
        return "not from a Tenure server"
