"""Names with several addresses, connections after a failure, timeouts and withdrawals."""

import asyncio
import contextlib
import http.server
import socket
import threading
import unittest
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any
from unittest import mock

import tenure
from tenure import _requests
from tenure._endings import Ending
from tenure._steps import Failed, Send
from tenure._time import now
from tenure._transport.connections import Pool
from tenure._transport.sessions import Sessions
from test_core import Core, Outcome, answer

REFUSED = Failed("refused", "refused", is_unapplied=True)
NO_QUORUM = answer(503, code="no-quorum", outcome="not_applied")


class Names(Core):
    def setUp(self) -> None:
        super().setUp()
        self.client = tenure.Client("http://a", discovery=False)
        self.names["a"] = [f"192.0.2.{number}" for number in range(1, 8)]

    def only_at(self, ip: str, otherwise: Outcome) -> None:
        self.serve = lambda send: answer(ttl_ms=30_000) if send.ip == ip else otherwise
        self.attempts.clear()

    def test_a_lease_outlasts_six_silent_addresses_and_stays_at_the_seventh(self) -> None:
        self.only_at("192.0.2.1", None)
        lease = self.lease()
        lease.start(self)
        self.time = 10
        self.only_at("192.0.2.7", None)
        self.perform(lease.renew())
        self.push()
        self.assertEqual([each.send.ip[-1] for each in self.attempts], list("12345677"))
        self.assertIsNone(lease.loss())

    def test_an_address_that_refuses_costs_no_pause(self) -> None:
        self.only_at("192.0.2.7", REFUSED)
        self.push()
        self.assertEqual(self.time, 0)

    def test_an_address_that_refuses_does_not_hide_a_final_failure(self) -> None:
        self.serve = lambda send: Failed("403", "rejected") if send.ip[-1] == "2" else REFUSED
        self.assertRaisesRegex(tenure.Unavailable, "at 192.0.2.2: 403", self.push)
        self.assertEqual(self.time, 0)

    def test_a_name_is_resolved_again_only_after_a_failure_and_once_a_second(self) -> None:
        self.push()
        self.time = 100
        self.push()
        self.assertEqual(self.lookups, ["a"])
        self.only_at("192.0.2.9", REFUSED)
        self.assertRaises(tenure.Unavailable, self.push)
        self.assertIn(len(self.lookups), range(15, 33))
        self.names["a"] = ["192.0.2.9"]
        self.push()

    def test_the_last_result_stays_while_the_resolver_fails_or_hangs(self) -> None:
        self.push()
        self.names["a"], self.time = OSError("no resolver"), 5
        self.only_at("192.0.2.2", REFUSED)
        self.push()
        self.time = 10
        self.only_at("192.0.2.3", REFUSED)
        with mock.patch("tenure._transport.background.start_thread", return_value=True):
            self.push()
        self.assertEqual(self.time, 10)

    def renew_while_the_name_moves(self, blocks_in_connect: bool) -> None:
        """The resolver names the new address during the second attempt at the old one."""
        self.names["a"] = ["192.0.2.1"]
        self.script(answer(ttl_ms=12_000))
        lease = self.lease()
        lease.start(self)
        self.names["a"], self.time = ["192.0.2.2"], 4
        lookups: list[Callable[[], object]] = []

        def serve(send: Send) -> Outcome:
            if send.ip == "192.0.2.2":
                return answer(ttl_ms=12_000)
            while lookups:
                lookups.pop()()
            if blocks_in_connect:
                self.time += send.timeout
                raise Failed("no answer", "timeout")
            return None

        def start_later(work: Callable[[], object], name: str) -> bool:
            lookups.append(work)
            return True

        self.serve = serve
        with mock.patch("tenure._transport.background.start_thread", start_later):
            self.perform(lease.renew())
        self.assertIsNone(lease.loss())

    def test_a_renewal_leaves_a_silent_address_when_the_name_has_moved(self) -> None:
        self.renew_while_the_name_moves(blocks_in_connect=False)
        self.assertLess(self.time, 6.1)

    def test_a_renewal_keeps_time_for_another_server_while_it_connects(self) -> None:
        self.renew_while_the_name_moves(blocks_in_connect=True)

    def test_a_name_without_an_address_leaves_time_for_the_next(self) -> None:
        self.client = tenure.Client("http://a,http://192.0.2.9", discovery=False)
        with mock.patch("tenure._transport.background.start_thread", return_value=True):
            self.push()
        self.assertEqual(self.route(), [(2, "9")])
        self.client, self.names["a"] = tenure.Client("http://a"), OSError("unknown")
        self.assertRaisesRegex(tenure.Unavailable, "cannot resolve a: unknown", self.push)


class Connections(unittest.TestCase):
    """A server that keeps its connections open after a 503, as one behind a balancer may."""

    def setUp(self) -> None:
        ports: list[int] = []
        both = threading.Barrier(2)
        self.ports = ports

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self) -> None:
                ports.append(self.client_address[1])
                if len(ports) <= 2:
                    both.wait(25)
                body = (
                    b'{"code":"not-ready","detail":"","host":"%s"}' % self.headers["Host"].encode()
                )
                self.send_response_only(503 if len(ports) == 3 else 200)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.shutdown)
        self.host = f"localhost:{server.server_port}"
        found = socket.getaddrinfo("127.0.0.1", None, type=socket.SOCK_STREAM)
        self.enterContext(mock.patch("socket.getaddrinfo", return_value=found))

    async def check(self, get: Any) -> None:
        await asyncio.gather(get(), get())
        for _ in range(3):
            self.assertEqual((await get())["host"], self.host)
        before, after = self.ports[:3], self.ports[3:]
        self.assertEqual((len(set(before)), len(set(after))), (2, 1))
        self.assertNotIn(after[0], before)

    def test_no_connection_that_is_idle_at_a_failure_is_used_again(self) -> None:
        get = partial(tenure.Client(self.host).request, "GET", "/v1/a")
        asyncio.run(self.check(partial(asyncio.to_thread, get)))

    def test_the_same_with_asyncio(self) -> None:
        asyncio.run(self.check(partial(tenure.AsyncClient(self.host).request, "GET", "/v1/a")))

    def test_the_connections_of_checks_do_not_pile_up(self) -> None:
        async def check_twice() -> None:
            send = Send(f"http://{self.host}", "127.0.0.1", None, "GET", "/", {}, None, 25)
            send.needs_new_connection = True
            async with contextlib.AsyncExitStack() as stack:
                sessions = Sessions()
                stack.push_async_callback(sessions.close)
                await asyncio.gather(sessions.send(send).task, sessions.send(send).task)
                await sessions.send(send).task
                self.assertEqual(len(sessions._open), 1)

        asyncio.run(check_twice())


class LateAnswers(unittest.IsolatedAsyncioTestCase):
    """A new handshake on a slow network could cost a lease."""

    async def check(self, transport: Any, receive: Callable[[Any], Awaitable[object]]) -> None:
        requests: asyncio.Queue[asyncio.StreamWriter] = asyncio.Queue()

        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            self.addCleanup(writer.close)
            with contextlib.suppress(asyncio.CancelledError):  # Python 3.11 would log it
                while await reader.read(4096):
                    requests.put_nowait(writer)

        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        self.addCleanup(server.close)
        url = f"http://a:{server.sockets[0].getsockname()[1]}"
        send = Send(url, "127.0.0.1", None, "GET", "/", {}, None, 25)
        late = transport.send(send)
        first = await requests.get()
        send.failed_at = now()
        second = transport.send(send)
        await requests.get()
        first.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
        await receive(late)
        second.close()
        self.addCleanup(transport.send(send).close)
        self.assertIs(await requests.get(), first)

    async def test_a_connection_that_brings_an_answer_after_a_failure_is_kept(self) -> None:
        await self.check(Pool(), lambda exchange: asyncio.to_thread(exchange.receive, 25))

    async def test_the_same_with_asyncio(self) -> None:
        sessions = Sessions()
        self.addAsyncCleanup(sessions.close)
        await self.check(sessions, lambda exchange: exchange.task)


class FormerServers(unittest.TestCase):
    def test_the_idle_connections_to_a_former_server_are_closed(self) -> None:
        former, new = (self.enterContext(socket.create_server(("127.0.0.1", 0))) for _ in range(2))
        pool = Pool()

        def ask(server: socket.socket) -> socket.socket:
            url = f"http://a:{server.getsockname()[1]}"
            exchange = pool.send(Send(url, "127.0.0.1", None, "GET", "/", {}, None, 25))
            accepted = self.enterContext(server.accept()[0])
            accepted.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
            self.assertTrue(exchange.receive(25))
            return accepted

        connection = ask(former)
        with mock.patch("tenure._transport.connections.IDLE_MAX", 0):
            ask(new)
        connection.settimeout(25)
        while connection.recv(1000):  # a timeout fails the test
            pass


class Timeouts(Core):
    def test_a_timeout_bounds_a_claim_in_each_kind_of_outage(self) -> None:
        for outcome in (None, NO_QUORUM, REFUSED):
            for claim, timeout in (
                (self.client.lock("a"), 7),
                (self.client.take("q", timeout=7), None),
            ):
                self.script(outcome)
                began = self.time
                self.assertRaises(
                    tenure.Unavailable, self.perform, claim._acquire(self, True, timeout)
                )
                self.assertAlmostEqual(self.time - began, 8, 2)

    def test_a_timeout_bounds_a_try_and_the_renewal_of_its_grant(self) -> None:
        self.delay = 0.5
        self.script(answer(ttl_ms=1000), None)
        trying = self.client.lock("a", timeout=1)._acquire(self, False, None)
        self.assertRaises(tenure.Unavailable, self.perform, trying)
        self.assertAlmostEqual(self.time, 2, 2)

    def test_a_silent_server_does_not_use_up_a_timeout(self) -> None:
        self.serve = lambda send: None if send.url == "http://a" else answer(holders=[])
        self.perform(_requests.leader(self.client._servers, self, "a", timeout=1))

    def test_a_silent_server_does_not_use_up_the_timeout_of_a_wait(self) -> None:
        self.serve = lambda send: None if send.url == "http://a" else answer()
        self.assertTrue(self.perform(self.client.lock("a")._acquire(self, True, 2)))

    def test_a_time_limit_of_the_program_leads_away_from_a_silent_server(self) -> None:
        for call, limit, url in ((self.lease, 1, "a"), (self.push, 0.01, "a"), (self.push, 1, "b")):

            def interrupt(send: Send, limit: float = limit) -> Outcome:
                self.time += limit
                return asyncio.CancelledError()

            self.serve = interrupt
            self.assertRaises(asyncio.CancelledError, call)
            self.script(answer())
            self.push()
            self.assertEqual(self.attempts[0].send.url, f"http://{url}")
            self.time += 1

    def test_a_timeout_bounds_a_request(self) -> None:
        self.script(None)
        pushing = _requests.push(self.client._servers, self, "q", "data", timeout="500ms")
        self.assertRaises(tenure.Unavailable, self.perform, pushing)
        self.assertAlmostEqual(self.time, 0.5, 2)

    def test_the_release_of_a_block_goes_on_after_its_timeout(self) -> None:
        ending = Ending(self.lease())
        self.script(None)
        self.perform(ending.leave(False, None, 3))
        self.assertAlmostEqual(self.time, 3, 2)
        self.script(answer())
        self.perform(self.jobs.pop())
        self.assertTrue(ending.is_settled)


class Withdrawals(Core):
    def give_up(self, *outcomes: Outcome, **options: Any) -> str | None:
        """Interrupts a claim, unless it fails before. Returns its key."""
        self.script(*outcomes)
        self.assertRaises((KeyboardInterrupt, tenure.Unavailable), self.lease, **options)
        return self.headers("Idempotency-Key")[0]

    def run_jobs(self) -> None:
        while self.jobs:
            self.perform(self.jobs.pop(0))

    def test_a_claim_is_withdrawn_by_its_key_in_its_zone(self) -> None:
        self.client = tenure.Client("http://a", zone="shop")
        key = self.give_up(KeyboardInterrupt())
        self.assertAlmostEqual(self.time, 0.1)
        self.script(answer())
        self.run_jobs()
        (send,) = (each.send for each in self.attempts)
        self.assertEqual((send.target, send.body), ("/v1/zones/shop/claims:withdraw", None))
        self.assertEqual(
            (self.headers("Idempotency-Key"), self.headers("Sent-After")), ([key], [None])
        )

    def test_only_a_claim_that_may_have_had_an_effect_is_withdrawn(self) -> None:
        self.give_up(REFUSED, answer(412, 5, code="late", outcome="not_applied"), NO_QUORUM)
        self.assertEqual(len(self.queue), 0)
        for doubt in (Failed("cut"), answer(500, code="outcome-unknown", outcome="unknown")):
            self.give_up(doubt, NO_QUORUM)
        self.assertEqual(len(self.queue), 2)

    def test_in_an_outage_one_is_sent_at_a_time_and_only_a_static_one_for_ever(self) -> None:
        for _ in range(100):
            self.give_up(KeyboardInterrupt())
        static = self.give_up(KeyboardInterrupt(), ttl=None)
        first, *others = self.jobs
        self.attempts.clear()

        def serve(send: Send) -> Outcome:
            while others:
                self.assertIsNone(next(others.pop(), None))
            return NO_QUORUM if self.time < 200 else answer()

        self.serve = serve
        with self.assertLogs("tenure", "WARNING") as logs:
            self.perform(first)
        self.assertIn("no server has answered for 60 s", logs.output[0])
        self.assertLess(len(self.attempts), 200 * 10)
        served = [each.send.headers["Idempotency-Key"] for each in self.attempts if each.at >= 200]
        self.assertEqual(served, [static])

    def test_a_further_job_ends_at_a_failure_and_leaves_its_work(self) -> None:
        keys = [self.give_up(KeyboardInterrupt()) for _ in range(3)]
        servers = self.client._servers
        self.script(NO_QUORUM, answer())
        self.perform(self.queue._work(servers, self, 1))
        self.assertEqual((len(self.attempts), len(self.queue)), (1, 3))
        self.run_jobs()
        self.assertEqual(self.headers("Idempotency-Key")[1:], keys)

    def test_the_queue_is_bounded(self) -> None:
        with self.assertLogs("tenure") as logs:
            for number in range(10_002):
                self.queue.add(self.client._servers, self, str(number), is_static=True)
        self.assertEqual((len(self.queue), len(logs.output)), (10_000, 1))
        self.assertIn("static lock, which needs `tenure force-unlock`", logs.output[0])

    def test_older_servers_cause_one_warning_and_no_retry(self) -> None:
        refusals = {"not-found": 404, "method-not-allowed": 405, "unsupported": 501}
        with self.assertLogs("tenure") as logs:
            for code, status in refusals.items():
                self.give_up(KeyboardInterrupt())
                self.script(answer(status, code=code))
                self.run_jobs()
                self.assertEqual(len(self.attempts), 1)
        self.assertEqual(len(logs.output), 1)
