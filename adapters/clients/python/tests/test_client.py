"""Settings, locks and items. As a program it runs all tests of this folder, with TENURE_URLS."""

import asyncio
import contextlib
import gc
import http.server
import importlib.metadata
import importlib.resources
import inspect
import os
import socket
import ssl
import sys
import tempfile
import threading
import unittest
import uuid
import weakref
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path
from typing import Any
from unittest import mock

import tenure
import tenure.testing
from support import PEM, URL, WithClient, ask, force, only, suspended, until
from tenure import _steps, _time
from tenure._settings import credentials


def urls(*given: str, **variables: str) -> tuple[str, ...]:
    with only(**variables):
        return tenure.Client(given or None).urls


class Settings(unittest.TestCase):
    def test_the_default_is_the_development_server(self) -> None:
        self.assertEqual(urls(TENURE_URLS=" ")[0], "http://127.0.0.1:7600")

    def test_http_is_one_below_the_native_port(self) -> None:
        self.assertEqual(
            urls(TENURE_ENDPOINTS='"[::1]:7601, 10.0.0.2:7611,"\r\n'),
            ("http://[::1]:7600", "https://10.0.0.2:7610"),
        )

    def test_spaces_separate_addresses_too(self) -> None:
        self.assertEqual(urls(TENURE_URLS="a:1 b:2"), ("https://a:1", "https://b:2"))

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

    def test_a_ca_is_a_file_or_its_text_and_may_have_any_comment(self) -> None:
        text = "\ufeff# Főtanúsítvány\n" + PEM
        file = Path(self.enterContext(tempfile.TemporaryDirectory()), "ca.crt")
        file.write_text(text, "utf-8")
        with mock.patch.object(credentials, "tls_context"):
            for ca in (file, text):
                found = credentials.Ca(ca).trust.authorities
                self.assertEqual(found, "# Ftanstvny\n" + PEM)

    def test_a_file_in_utf_16_or_a_truncated_one_is_refused(self) -> None:
        home = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(mock.patch.dict(os.environ, HOME=home))
        for encoding in ("utf-16-le", "utf-16-be"):
            Path(home, "file").write_text("\ufefftnr_a_1", encoding)
            for option in ({"api_key": "@~/file"}, {"ca": "~/file"}):
                self.assertRaisesRegex(ValueError, "save it as UTF-8", tenure.Client, "a", **option)
        for text in (PEM[:30], PEM[:-4], PEM + PEM[:30]):
            Path(home, "file").write_text(text)
            self.assertRaisesRegex(ValueError, "truncated", tenure.Client, "a", ca="~/file")

    def test_a_certificate_for_another_host_does_not_blame_the_ca(self) -> None:
        error = ssl.SSLCertVerificationError("mismatch")
        error.verify_code = 62
        self.assertNotIn("TENURE_CA", str(_steps.untrusted(error, None)))

    def test_durations(self) -> None:
        for duration in ("90s", " 1m 30 S\n", "1.5 MIN", "90000MS", 90, timedelta(seconds=90)):
            self.assertEqual(_time.seconds("ttl", duration), 90)
        self.assertEqual(_time.seconds("ttl", "1y 1w 2 days 24hrs"), 375 * 86400)
        self.assertEqual(_time.seconds("ttl", " 1M 30 s\n"), 90)
        self.assertRaisesRegex(ValueError, "a unit", _time.seconds, "ttl", "1 month")

    def test_the_installed_package_has_types(self) -> None:
        self.assertTrue(importlib.resources.files(tenure).joinpath("py.typed").is_file())

    def test_the_installed_package_has_its_manual_and_licences(self) -> None:
        package = importlib.metadata.distribution("tenure")
        self.assertIn("# Tenure for Python", package.read_text("METADATA") or "")
        for licence in ("LICENSE-APACHE", "LICENSE-MIT"):
            self.assertTrue(package.read_text(f"licenses/{licence}"))

    def test_an_argument_of_another_type_is_named(self) -> None:
        lock: Any = tenure.Client().lock
        self.assertRaisesRegex(TypeError, "name of a lock", lock, 7)
        self.assertRaisesRegex(TypeError, "ttl=", lock, "a", ttl=[1])
        self.assertRaisesRegex(TypeError, "limits has 'a': None", lock, "a", limits={"a": None})
        self.assertRaisesRegex(TypeError, "text or bytes", tenure.Client().push, "q", {"a": 1})

    def test_a_request_has_its_own_signature(self) -> None:
        for client in (tenure.Client(), tenure.AsyncClient()):
            found = inspect.signature(client.push)
            self.assertEqual([*found.parameters][:3], ["queue", "data", "channel"])
            self.assertIs(found.return_annotation, str)

    def test_a_temporary_server_replaces_the_settings_while_it_runs(self) -> None:
        with mock.patch.dict(os.environ, TENURE_ZONE="prod"):
            with tenure.testing.server() as url:
                client = tenure.Client(patience=0.1)
                with tenure.Client().lock("a"):
                    self.assertEqual(client.urls, (url,))
            self.assertEqual((os.environ["TENURE_ZONE"], os.environ["TENURE_URLS"]), ("prod", URL))
        self.assertRaises(tenure.Unavailable, client.inspect, "a")
        with self.assertRaisesRegex(RuntimeError, "did not start"), tenure.testing.server("false"):
            pass


class Ports(unittest.TestCase):
    def test_either_port_serves_in_either_variable(self) -> None:
        host, port = URL.removeprefix("http://").rsplit(":", 1)
        forms = [f"{s}{host}:{int(port) + up}" for s in ("", "http://") for up in (0, 1)]
        for name in ("TENURE_URLS", "TENURE_ENDPOINTS"):
            for form in forms:
                with (
                    self.subTest(name=name, form=form),
                    only(**{name: form}),
                    tenure.Client(patience="5s").lock(uuid.uuid4().hex) as lock,
                ):
                    self.assertGreater(lock.fence, 0)


class Threads(WithClient):
    def test_an_exception_passes_and_releases(self) -> None:
        with self.assertRaises(KeyError), self.client.lock(self.name) as lock:
            raise KeyError
        self.assertEqual(self.view()["state"], "free")
        self.assertRaises(tenure.LockLost, lock.check)
        self.assertFalse(lock.wait_lost())

    def test_an_exception_after_a_loss_is_its_cause(self) -> None:
        with self.assertRaises(tenure.LockLost) as loss, self.client.lock(self.name) as lock:
            force(lock)
            raise KeyError
        self.assertIsInstance(loss.exception.__cause__, KeyError)

    def test_a_loss_that_only_the_release_shows_is_raised(self) -> None:
        with self.assertRaises(tenure.LockLost), self.client.lock(self.name, ttl="1h") as lock:
            force(lock)

    def test_a_release_that_frees_nothing_says_so(self) -> None:
        lock = self.client.lock(self.name, ttl="1h", owner="ann").acquire()
        booking = self.client.find_owned(self.name, "ann")
        assert booking
        force(lock)
        for release in (lock.release, booking.release):
            with self.assertLogs("tenure") as logs:
                release()
            self.assertRegex(logs.output[-1], f"too late.*{self.name}")
        with self.assertNoLogs("tenure"):
            self.client.lock(self.name).acquire().release()

    def test_a_failure_that_the_servers_do_not_count_says_so(self) -> None:
        self.client.push(self.name, "a")
        item = self.client.take(self.name, ttl="1h").acquire()
        self.client.request("DELETE", f"/v1/locks/{item.name}", token=item.token)
        self.client.take(self.name).acquire().done()
        with self.assertLogs("tenure"):
            item.fail()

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

    def test_a_failed_item_keeps_its_reason(self) -> None:
        def reason() -> object:
            return ask(f"queues/{self.name}/items")["items"][-1]["last_failure"]["reason"]

        self.client.push(self.name, "a", attempts=1, channel={"n": 1})
        with self.assertRaises(ValueError), self.client.take(self.name):
            raise ValueError("\udc80\n" + "ü" * 70_000)
        self.assertEqual(reason(), "ValueError: ?\n" + "ü" * 120)
        self.client.push(self.name, "b", attempts=1, channel={"n": 2})
        self.client.take(self.name).acquire().fail("mailbox full")
        self.assertEqual(reason(), "mailbox full")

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
            client = tenure.Client(f"127.0.0.1:{closed.getsockname()[1]}", patience=0.3)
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
            self.assertEqual(client.request("GET", "/v1/me")["user"], self.name)


class Asyncio(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        asyncio.get_running_loop().set_debug(False)
        self.client = await self.enterAsyncContext(tenure.AsyncClient())
        self.name = uuid.uuid4().hex

    async def test_a_loss_cancels_the_body_and_not_what_follows(self) -> None:
        with self.assertRaises(tenure.LockLost):
            async with self.client.lock(self.name, ttl=1, renew=False):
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

    async def test_a_task_cannot_wait_for_itself_but_its_child_waits(self) -> None:
        @self.client.lock(self.name, reentrant=True)
        async def holders() -> tuple[tenure.Holder, ...]:
            return (await self.client.inspect(self.name)).holders

        async with self.client.lock(self.name) as lock:
            with self.assertRaises(tenure.Deadlock):
                await self.client.lock(self.name).acquire()
            self.assertEqual((await holders())[0].fence, lock.fence)
            child = asyncio.create_task(holders())
            async for state in self.client.watch(self.name):
                if state.waiting:
                    break
        self.assertGreater((await child)[0].fence, lock.fence)

    async def test_a_claim_is_tried_acquired_and_released(self) -> None:
        claim = self.client.lock(self.name)
        await claim.acquire()
        self.assertIs(await claim.acquire(blocking=False), False)
        self.assertTrue(await claim.locked())
        await claim.release()
        self.assertIsNone(await claim.holder())

    async def test_a_task_waits_for_a_block_that_it_has_handed_over(self) -> None:
        async def close_later(stack: contextlib.AsyncExitStack) -> None:
            async with stack:
                await asyncio.to_thread(until, lambda: ask(f"locks/{self.name}")["waiting"])

        stack = contextlib.AsyncExitStack()
        await stack.enter_async_context(self.client.lock(self.name))
        closing = asyncio.create_task(close_later(stack))
        with self.assertLogs("tenure"):
            async with self.client.lock(self.name):
                await closing

    async def test_a_failed_attempt_keeps_no_reference_to_the_lock(self) -> None:
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        servers = [f"http://127.0.0.1:{closed.getsockname()[1]}", URL]
        self.addCleanup(gc.enable)
        gc.disable()
        async with tenure.AsyncClient(servers) as client:
            lock = weakref.ref(await client.lock(self.name, renew=False).acquire())
            self.assertIsNone(lock())

    async def test_an_adopted_lock_is_released_after_close(self) -> None:
        token = (await self.client.lock(self.name).acquire()).detach()
        lock = await self.client.adopt(self.name, token).acquire()
        await self.client.close()
        await lock.release()
        self.assertEqual(ask(f"locks/{self.name}")["state"], "free")

    async def test_close_ends_waits_watches_and_renewals(self) -> None:
        async def follow() -> None:
            async for state in self.client.watch(self.name):
                if state.waiting:
                    queued.set()

        queued, lock = asyncio.Event(), await self.client.lock(self.name, ttl="1h").acquire()
        watching = asyncio.create_task(follow())
        waiting = asyncio.create_task(self.client.lock(self.name).acquire())
        await queued.wait()
        with mock.patch.object(_steps, "_logged", set()), self.assertLogs("tenure") as logs:
            await self.client.close()
        self.assertIn("end with their ttl", logs.output[0])
        self.assertTrue(watching.done())
        self.assertRaisesRegex(tenure.NotAcquired, "closed", waiting.result)
        self.assertEqual(ask(f"locks/{self.name}")["waiting"], 0)
        with suspended(1800):
            self.assertFalse(lock._lease.on_alarm())
            self.assertTrue(lock.held)

    async def test_only_the_last_block_closes_the_client(self) -> None:
        lock = await self.client.lock(self.name).acquire()
        waiting = asyncio.create_task(self.client.lock(self.name).acquire())
        async with self.client:
            await asyncio.to_thread(until, lambda: ask(f"locks/{self.name}")["waiting"])
        await lock.release()
        await (await waiting).release()

    async def test_a_lock_that_outlives_the_last_block_is_still_renewed(self) -> None:
        with mock.patch.object(_steps, "_logged", set()), self.assertLogs("tenure") as logs:
            async with tenure.AsyncClient() as client:
                lock = await client.lock(self.name, ttl="1h").acquire()
        self.assertIn("await client.close()", logs.output[0])
        with suspended(3000):
            await asyncio.to_thread(until, lambda: lock._lease.left() > 3000)
        await lock.release()
        await client.close()

    async def test_a_full_executor_delays_no_request(self) -> None:
        loop, free = asyncio.get_running_loop(), threading.Event()
        loop.set_default_executor(ThreadPoolExecutor(1))
        self.addCleanup(free.set)
        loop.run_in_executor(None, free.wait)
        async with tenure.AsyncClient(URL.replace("127.0.0.1", "localhost")) as client:
            self.assertFalse((await client.inspect(self.name, timeout="25s")).locked)

    async def test_a_cancelled_release_goes_on(self) -> None:
        lock = await self.client.lock(self.name, ttl="1h").acquire()
        releasing = asyncio.create_task(lock.release())
        await asyncio.sleep(0)
        releasing.cancel()
        await asyncio.wait([releasing])
        await self.client.close()
        self.assertEqual(ask(f"locks/{self.name}")["state"], "free")


if __name__ == "__main__":
    unittest.main(
        None, argv=[sys.argv[0], "discover", "-s", os.path.dirname(__file__), *sys.argv[1:]]
    )
