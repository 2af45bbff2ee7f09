"""The option `release_on_exit`. The conformance suite has the cases with signals and proxies."""

import asyncio
import contextlib
import gc
import http.server
import queue
import socket
import threading
import unittest
from unittest import mock

import tenure
from support import WithClient, until
from tenure._attachment import Attachment
from tenure._lease import Lease
from tenure._runtime.threads import current
from tenure._schema import GrantBody
from tenure._time import now

OPEN = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\n{}\n\r\n"
ENDED = OPEN + b"0\r\n\r\n"


def refusal(status: int) -> bytes:
    return b'HTTP/1.1 %d No\r\nContent-Length: 16\r\n\r\n{"detail":"why"}' % status


class Handler(http.server.BaseHTTPRequestHandler):
    server: "ScriptedServer"

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        answer = self.server.answers.pop(0)
        self.wfile.write(answer)
        if answer == ENDED:
            # This fails if the client's reset has arrived already.
            with contextlib.suppress(OSError):
                self.connection.shutdown(socket.SHUT_WR)
            # After the client's FIN this socket would be closed, too, but without an error.
            until(lambda: not is_connected(self.connection))
            has_error = self.connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
            self.server.endings.put("reset" if has_error else "close")
            return
        try:
            self.rfile.read()
            self.server.endings.put("close")
        except ConnectionResetError:
            self.server.endings.put("reset")


def is_connected(sock: socket.socket) -> bool:
    try:
        return bool(sock.getpeername())
    except OSError:
        return False


class ScriptedServer(http.server.ThreadingHTTPServer):
    """Gives one answer on each connection, and notes how the client ends it."""

    def __init__(self, *answers: bytes) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.answers, self.endings = list(answers), queue.Queue[str]()
        self.url = f"http://127.0.0.1:{self.server_port}"


class Connections(unittest.TestCase):
    def serve(self, *answers: bytes) -> ScriptedServer:
        server = self.enterContext(ScriptedServer(*answers))
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(server.shutdown)
        return server

    def attach(self, client: tenure.Client) -> tenure.Lock:
        grant = GrantBody(lock="a", token="t", fence=1, ttl_ms=None, holder="")
        lease = Lease(client._servers, current(), grant, now())
        self.addCleanup(lease.stop)
        lease.attachment = Attachment(lease)
        current().run(lease.attachment.start(now() + 60))
        return tenure.Lock(lease)

    def test_every_connection_ends_with_a_reset(self) -> None:
        answers = (refusal(429), refusal(400), ENDED, b"", OPEN)
        servers = [self.serve(answer) for answer in answers]
        with self.assertNoLogs("tenure", "WARNING"):
            lock = self.attach(tenure.Client([server.url for server in servers]))
            until(lambda: not servers[-1].answers and lock.attached)
        lock.detach()
        self.assertFalse(lock.attached)
        self.assertEqual([server.endings.get(timeout=25) for server in servers], ["reset"] * 5)

    def test_a_busy_server_is_asked_again(self) -> None:
        lock = self.attach(tenure.Client(self.serve(refusal(429), OPEN).url))
        until(lambda: lock.attached)

    def test_a_lasting_refusal_causes_one_warning(self) -> None:
        server = self.serve(refusal(404), refusal(400))
        client = tenure.Client(server.url)
        with self.assertLogs("tenure", "WARNING") as logs:
            for _ in range(2):
                attachment = self.attach(client)._lease.attachment
                until(lambda: attachment and attachment._is_stopped)  # noqa: B023
        (warning,) = logs.output
        self.assertRegex(warning, "release_on_exit.*plain lease.*HTTP 404, why")

    def test_a_forward_proxy_gets_no_request(self) -> None:
        server = self.serve()
        client = tenure.Client(server.url.replace("http", "https"), proxy=server.url)
        with (
            mock.patch("tenure._attachment.open_socket") as open_socket,
            self.assertLogs("tenure", "WARNING") as logs,
        ):
            self.assertFalse(self.attach(client).attached)
        self.assertIn("forward proxy", logs.output[0])
        open_socket.assert_not_called()


class Processes(WithClient):
    def test_an_exit_ends_the_grant_after_the_last_user_code(self) -> None:
        self.ends_silently("""
            import time

            class LastCode:
                def __del__(self, sleep=time.sleep, lock=tenure.Client().lock(name)):
                    sleep(0.2)  # no event tells that a connection was not closed
                    assert lock.locked()

            last = LastCode()
            lock = tenure.Client().lock(name, ttl="1h", release_on_exit=True).acquire()
            while not lock.attached:
                time.sleep(0.01)
            del lock
        """)
        until(lambda: self.view()["state"] == "free")

    def test_a_forked_child_neither_ends_nor_keeps_the_attachment(self) -> None:
        self.ends_silently("""
            import sys, time

            with tenure.Client().lock(name, ttl="1h", release_on_exit=True) as lock:
                while not lock.attached:
                    time.sleep(0.01)
                if not os.fork():
                    sys.exit(lock.attached)
                assert os.wait()[1] == 0 and lock.attached
                if not os.fork():
                    tenure.Client().lock(name, wait="20s").acquire().release()
                os._exit(0)
        """)

    def test_a_detached_lock_outlasts_its_process(self) -> None:
        self.ends_silently("""
            tenure.Client().lock(name, ttl="1h", release_on_exit=True).acquire().detach()
            os._exit(0)
        """)
        self.assertFalse(self.client.lock(self.name).acquire(timeout="300ms"))

    def test_an_attachment_outlasts_its_event_loop_but_not_a_close(self) -> None:
        client = tenure.AsyncClient()

        async def acquire(name: str, closes: bool) -> tenure.AsyncLock:
            lock = await client.lock(name, ttl="1h", release_on_exit=True).acquire()
            until(lambda: lock.attached)
            if closes:
                await client.close()
            return lock

        kept = asyncio.run(acquire(f"{self.name}-kept", closes=False))
        closed = asyncio.run(acquire(self.name, closes=True))
        gc.collect()
        self.assertFalse(self.client.lock(self.name).acquire(timeout="300ms"))
        self.assertEqual((kept.attached, closed.attached), (True, False))
        asyncio.run(kept.release())
        self.assertFalse(kept.attached)
