"""What only the Python client has. tests/conformance/run starts it, with TENURE_URLS."""

import asyncio
import http.server
import importlib.resources
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import urllib.request
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path
from typing import Any
from unittest import mock

import tenure
from tenure import _time

URL = os.environ["TENURE_URLS"]


def ask(path: str, method: str | None = None, **fields: object) -> Any:
    body = json.dumps(fields).encode() if fields else None
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(urllib.request.Request(f"{URL}/v1/{path}", body, method=method)) as answer:
        return json.load(answer)


def force(lock: tenure.Lock | tenure.AsyncLock) -> None:
    ask(f"locks/{lock.name}:force-unlock", fence=lock.fence, hard=True, reason="test")


def until(look: Callable[[], object]) -> None:
    """Gives up before a ticket or a lock with the default ttl would end by itself."""
    end = time.monotonic() + 25
    while not look():
        assert time.monotonic() < end, "it did not happen"
        time.sleep(0.05)


def suspended(seconds: float) -> "mock._patch[Any]":
    """Shows the clocks of a machine that was suspended."""
    clock = time.clock_gettime
    return mock.patch(
        "time.clock_gettime", lambda kind: clock(kind) + seconds * (kind == time.CLOCK_BOOTTIME)
    )


def urls(*given: str, **variables: str) -> tuple[str, ...]:
    with mock.patch.dict(os.environ, variables, clear=True):
        return tenure.Client(given or None).urls


class Settings(unittest.TestCase):
    def test_the_default_is_the_development_server(self) -> None:
        self.assertEqual(urls(TENURE_URLS=" ")[0], "http://127.0.0.1:7600")

    def test_http_is_one_below_the_native_port(self) -> None:
        self.assertEqual(
            urls(TENURE_ENDPOINTS='"[::1]:7601, 10.0.0.2:7611,"\r\n'),
            ("http://[::1]:7600", "https://10.0.0.2:7610"),
        )

    def test_arguments_go_before_urls_before_endpoints(self) -> None:
        both = {"TENURE_URLS": "HTTP://a:1/", "TENURE_ENDPOINTS": "b:3"}
        self.assertEqual(urls(**both), ("http://a:1",))
        self.assertEqual(urls("c", "localhost:5", **both), ("https://c:7600", "http://localhost:5"))

    def test_a_mistake_is_named(self) -> None:
        mistakes: list[tuple[str, Callable[[], object]]] = [
            ("not the address", lambda: urls("a:b")),
            ("not the address", lambda: urls("tcp://a:1")),
            ("is empty", lambda: urls(" ")),
            ("not an API key", lambda: tenure.Client(api_key="secret")),
            ("has no TLS", lambda: tenure.Client(ca=__file__)),
            ("not a file with a certificate", lambda: tenure.Client("a:1", ca=__file__)),
            ("needs a number and a unit", lambda: tenure.Client().lock("a", ttl="30")),
            ("0 or more", lambda: tenure.Client().lock("a", wait=-1)),
        ]
        for text, mistake in mistakes:
            self.assertRaisesRegex(ValueError, text, mistake)

    def test_durations(self) -> None:
        for duration in ("90s", " 1m 30 S\n", "1.5 MIN", "90000MS", 90, timedelta(seconds=90)):
            self.assertEqual(_time.seconds("ttl", duration), 90)
        self.assertEqual(_time.seconds("ttl", "1y 1w 2 days 24hrs"), 375 * 86400)
        self.assertEqual(_time.seconds("ttl", " 1M 30 s\n"), 90)
        self.assertRaisesRegex(ValueError, "a unit", _time.seconds, "ttl", "1 month")

    def test_the_installed_package_has_types(self) -> None:
        self.assertTrue(importlib.resources.files(tenure).joinpath("py.typed").is_file())


class Ports(unittest.TestCase):
    def test_either_port_serves_in_either_variable(self) -> None:
        host, port = URL.removeprefix("http://").rsplit(":", 1)
        forms = [f"{s}{host}:{int(port) + up}" for s in ("", "http://") for up in (0, 1)]
        for name in ("TENURE_URLS", "TENURE_ENDPOINTS"):
            for form in forms:
                with (
                    self.subTest(name=name, form=form),
                    mock.patch.dict(os.environ, {name: form}, clear=True),
                    tenure.Client(patience="5s").lock(uuid.uuid4().hex) as lock,
                ):
                    self.assertGreater(lock.fence, 0)


class LateCopies(unittest.TestCase):
    def test_each_attempt_of_a_change_names_the_index_of_the_last_answer(self) -> None:
        seen: list[tuple[str, str]] = []

        class Server(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                self.rfile.read(int(self.headers["Content-Length"]))
                seen.append((self.headers["Sent-After"], self.headers["Idempotency-Key"]))
                is_late = len(seen) == 1
                self.send_response(412 if is_late else 200)
                self.send_header("Lock-Index", str(40 + len(seen)))
                self.end_headers()
                body = {"code": "late", "detail": "late"} if is_late else {"item": "1"}
                self.wfile.write(json.dumps(body).encode())

            def log_message(self, *_: object) -> None:
                pass

        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Server))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        client = tenure.Client(f"127.0.0.1:{server.server_port}")
        client.push("mails", "a")
        client.push("mails", "b")
        self.assertEqual([index for index, _ in seen], ["0", "41", "42"])
        self.assertEqual(seen[0][1], seen[1][1])


class Threads(unittest.TestCase):
    def setUp(self) -> None:
        self.client, self.name = tenure.Client(), uuid.uuid4().hex

    def view(self) -> Any:
        return ask(f"locks/{self.name}")

    def program(self, text: str) -> subprocess.Popen[str]:
        head = "import os, signal, tenure\nsignal.signal(signal.SIGINT, signal.default_int_handler)"
        command = [sys.executable, "-c", f"{head}\nname = '{self.name}'\n{text}"]
        program = self.enterContext(subprocess.Popen(command, stderr=subprocess.PIPE, text=True))
        self.addCleanup(program.kill)
        return program

    def test_an_exception_passes_and_releases(self) -> None:
        with self.assertRaises(KeyError), self.client.lock(self.name) as lock:
            raise KeyError
        self.assertEqual(self.view()["state"], "free")
        self.assertRaises(tenure.LockLost, lock.check)
        self.assertFalse(lock.wait_lost())

    def test_a_loss_that_only_the_release_shows_is_raised(self) -> None:
        with self.assertRaises(tenure.LockLost), self.client.lock(self.name, ttl="1h") as lock:
            force(lock)

    def test_a_lost_lock_calls_back_and_stays_taken_until_its_block_ends(self) -> None:
        told = threading.Event()
        with self.assertRaises(tenure.LockLost), self.client.lock(self.name, ttl="1h") as lock:
            lock.on_lost(told.set)
            with suspended(3600):
                self.assertFalse(lock.held)
                told.wait()
            self.assertFalse(lock.held)
            self.assertEqual(self.view()["state"], "held")
        until(lambda: self.view()["state"] == "free")

    def test_a_renewal_that_became_due_in_a_suspend_is_sent_at_once(self) -> None:
        with self.client.lock(self.name, ttl="1h") as lock:
            until(lambda: self.view()["holders"][0]["held_ms"] > 300)
            with suspended(3000):
                until(lambda: lock._lease.left() > 3000)

    def test_the_time_of_a_wait_uses_up_no_patience(self) -> None:
        claim = tenure.Client(patience="1s").lock(self.name, ttl="1h")
        with ThreadPoolExecutor() as threads, self.client.lock(self.name):
            waiting = threads.submit(claim.acquire)
            until(lambda: any(one["waiting_ms"] > 2500 for one in self.view()["waiters"]))
        self.assertTrue(waiting.result().held)

    def test_a_wait_that_an_operator_ends_is_not_acquired(self) -> None:
        with ThreadPoolExecutor() as threads, self.client.lock(self.name):
            waiting = threads.submit(self.client.lock(self.name).acquire)
            until(lambda: self.view()["waiters"])
            ask(f"tickets/{self.view()['waiters'][0]['ticket']}", "DELETE")
            self.assertRaises(tenure.NotAcquired, waiting.result, 25)

    def test_an_item_follows_its_block(self) -> None:
        self.client.push(self.name, b"\xff\0", attempts=1)
        with self.assertRaises(SystemExit), self.client.take(self.name):
            sys.exit()
        with self.assertRaises(KeyError), self.client.take(self.name) as item:
            self.assertEqual((item.data, item.attempt), (b"\xff\0", 1))
            raise KeyError
        self.assertEqual(ask(f"queues/{self.name}/items")["items"][0]["state"], "failed")

    def test_the_options_of_a_queue_reach_the_server(self) -> None:
        self.client.push(self.name, "late", channel='to="a"', priority=9, delay="1h")
        self.client.push(self.name, "low", channel='to="b"', retry="back")
        self.client.push(self.name, "old", channel='to="c"', priority=5)
        self.client.push(self.name, "new", channel='to="c"', priority=5, replace=True)
        self.client.push(self.name, "other", channel='to="d"', priority=7)
        with self.client.take(self.name, order="priority", selector='to!="d"') as item:
            self.assertEqual((item.data, item.channel), (b"new", '{to="c"}'))

    def test_an_override_counts_instead_of_its_limit(self) -> None:
        pairs = f'k{self.name}="web"'
        self.client.set_limit(self.name, group=f"k{self.name}", max=0)
        self.client.set_limit(f"{self.name}/web", group=pairs, max=None)
        with self.client.limits(pairs, wait=0):
            self.client.remove_limit(f"{self.name}/web")
        self.assertRaises(tenure.NotAcquired, self.client.limits(pairs, wait=0).acquire)

    def test_the_warnings_of_every_answer_are_logged(self) -> None:
        self.client.set_limit(self.name, group=f"k{self.name}", max=1)
        with self.assertLogs("tenure") as logs, self.client.limits("rpo=web"):
            self.client.set_limit(f"{self.name}/web", group="rpo=web", max=1)
        claim, override = logs.output
        self.assertIn("no limit applies", claim)
        self.assertIn("check its spelling", override)

    def test_a_wait_and_the_patience_may_be_endless_but_not_a_ttl(self) -> None:
        for word in ("forever", " Unlimited\n", float("inf")):
            with tenure.Client(patience=word).lock(self.name, wait=word) as lock:
                self.assertTrue(lock.held)
            self.assertFalse(lock.wait_lost(word))
            self.assertRaises(ValueError, self.client.lock, self.name, ttl=word)

    def test_without_a_server_the_error_says_how_to_get_one(self) -> None:
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            client = tenure.Client(f"127.0.0.1:{closed.getsockname()[1]}", patience=1)
            self.assertRaisesRegex(tenure.Unavailable, "serve --dev", client.leader, self.name)

    def test_a_request_that_a_proxy_refuses_is_not_repeated(self) -> None:
        class Proxy(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                self.send_error(401)

        with (
            http.server.HTTPServer(("127.0.0.1", 0), Proxy) as proxy,
            ThreadPoolExecutor() as pool,
            mock.patch.object(Proxy, "log_message"),
        ):
            pool.submit(proxy.handle_request)
            client = tenure.Client(f"127.0.0.1:{proxy.server_port}", patience=600)
            self.assertRaisesRegex(tenure.Unavailable, "HTTP 401", client.leader, self.name)

    def test_dots_are_names(self) -> None:
        with self.client.lock("..") as lock:
            self.assertEqual(lock.name, "..")

    def test_a_campaign_with_a_refused_value_does_not_lead(self) -> None:
        self.assertRaises(tenure.TenureError, self.client.campaign(self.name, "x" * 5000).acquire)
        until(lambda: self.client.leader(self.name) is None)

    def test_the_file_of_an_api_key_may_be_replaced(self) -> None:
        file = Path(self.enterContext(tempfile.TemporaryDirectory()), "key")
        file.write_text(f"\ufeff{ask('users', user=self.name, right='lock *')['api_key']}\r\n")
        client = tenure.Client(api_key=f"@{file}")
        with client.lock(self.name):
            file.write_text(ask(f"users/{self.name}:key", only=True)["api_key"])
        with client.lock(self.name, wait=0):
            self.assertEqual(self.view()["holders"][0]["holder"], self.name)

    def test_an_interrupted_wait_leaves_the_queue(self) -> None:
        with self.client.lock(self.name):
            program = self.program("tenure.Client().lock(name).acquire()")
            until(lambda: self.view()["waiting"])
            program.send_signal(signal.SIGINT)
            self.assertTrue(program.communicate()[1].endswith("KeyboardInterrupt\n"))
            until(lambda: not self.view()["waiting"])

    def test_a_client_works_after_a_fork_and_exits_silently(self) -> None:
        program = self.program(
            "import warnings; warnings.filterwarnings('ignore', '.*fork')\n"
            "client = tenure.Client()\n"
            "with client.lock(name): pass\n"
            "child = os.fork()\n"
            "with client.lock(name): pass\n"
            "assert not child or os.wait()[1] == 0"
        )
        self.assertEqual((program.communicate()[1], program.returncode), ("", 0))

    def test_a_forked_child_neither_holds_nor_releases_the_lock_of_its_parent(self) -> None:
        program = self.program(
            "import sys, warnings; warnings.filterwarnings('ignore', '.*fork')\n"
            "with tenure.Client().lock(name) as lock:\n"
            "    if not os.fork(): sys.exit(lock.held)\n"
            "    assert os.wait()[1] == 0"
        )
        self.assertEqual((program.communicate()[1], program.returncode), ("", 0))

    def test_a_thread_that_outlives_the_main_thread_finds_servers_by_name(self) -> None:
        program = self.program(
            "import threading\n"
            "def work():\n"
            "    threading.main_thread().join()\n"
            f"    with tenure.Client('localhost:{URL.rpartition(':')[2]}').lock(name): pass\n"
            "threading.Thread(target=work).start()"
        )
        self.assertEqual((program.communicate()[1], program.returncode), ("", 0))


class Asyncio(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        asyncio.get_running_loop().set_debug(False)
        self.client = await self.enterAsyncContext(tenure.AsyncClient())
        self.name = uuid.uuid4().hex

    async def test_a_loss_cancels_the_body_and_not_what_follows(self) -> None:
        with self.assertRaises(tenure.LockLost):
            async with self.client.lock(self.name, ttl=3, renew=False):
                await asyncio.Event().wait()
        task = asyncio.current_task()
        self.assertEqual(task and task.cancelling(), 0)

    async def test_a_loss_that_the_body_finds_cancels_nothing_later(self) -> None:
        with self.assertRaises(tenure.LockLost):
            async with self.client.campaign(self.name, "a") as lead:
                force(lead)
                await lead.proclaim("b")
        self.assertTrue(await lead.wait_lost())
        self.assertIsNone(await self.client.leader(self.name))

    async def test_a_timeout_around_the_block_stays_a_timeout(self) -> None:
        with self.assertRaises(TimeoutError):
            async with asyncio.timeout(None) as limit, self.client.lock(self.name):
                limit.reschedule(0)
                await asyncio.Event().wait()
        async with self.client.lock(self.name, wait="25s"):
            pass

    async def test_tasks_may_share_a_claim(self) -> None:
        claim, both = self.client.lock(self.name, shared=True), asyncio.Barrier(2)

        async def read(after: asyncio.Task[None] | None) -> None:
            async with claim as lock:
                await both.wait()
                if after:
                    await after
                lock.check()

        await read(asyncio.create_task(read(None)))


if __name__ == "__main__":
    unittest.main()
