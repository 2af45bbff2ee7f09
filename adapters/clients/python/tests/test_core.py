"""The rules of docs/internals/retries.md, with scripted servers and a simulated clock."""

import contextlib
import json
import logging
import math
import socket
import tempfile
import threading
import unittest
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest import mock

import tenure
from support import PEM
from tenure import _requests
from tenure._cluster.servers import Servers
from tenure._cluster.withdrawals import Withdrawals
from tenure._endings import Ending
from tenure._grants import adopt, obtain
from tenure._lease import Lease
from tenure._runtime.threads import Flag
from tenure._runtime.timer import Timer
from tenure._steps import Failed, Receive, Response, Result, Send, Sleep, Step, Steps, untrusted
from tenure._transport.tls import Trust

Outcome = Response | BaseException | None
GRANT = {"lock": "a", "token": "t", "fence": 1, "ttl_ms": 600_000, "holder": "h", "item": "1"}


def answer(status: int = 200, index: int = 1, **body: object) -> Response:
    return Response(status, str(index), json.dumps({**GRANT, "detail": "", **body}).encode())


@dataclass
class Attempt:
    at: float
    send: Send
    outcome: Outcome
    is_open: bool = True

    def close(self) -> None:
        self.is_open = False


class Core(unittest.TestCase):
    """The test is the runtime. `serve` decides each attempt; `None` is silence.

    If it raises `Failed`, the connection cannot be made.
    """

    has_threads = False

    def setUp(self) -> None:
        self.time = self.delay = 0.0
        self.attempts: list[Attempt] = []
        self.jobs: list[Steps[None]] = []
        self.serve: Callable[[Send], Outcome] = lambda send: answer()
        self.client = tenure.Client(["http://a", "http://b"], discovery=False)
        self.timer, self.queue = Timer(), Withdrawals()
        # The IP addresses of names. Any other name has one, and lookups need no thread.
        self.names: dict[str, list[str] | OSError] = {}
        self.lookups: list[str] = []
        self.enterContext(mock.patch("socket.getaddrinfo", self.look_up))
        self.enterContext(mock.patch("tenure._transport.background.start_thread", self.start))
        clock, thread = mock.patch("time.clock_gettime"), threading.current_thread()
        real = clock.get_original()[0]
        self.enterContext(clock).side_effect = lambda kind: (
            self.time if threading.current_thread() is thread else real(kind)
        )

    def look_up(self, name: str, *_: object, **__: object) -> list[tuple[object, ...]]:
        self.lookups.append(name)
        if isinstance(found := self.names.get(name, ["192.0.2.1"]), OSError):
            raise found
        return [(0, 0, 0, "", (ip, 0)) for ip in found]

    def start(self, work: Callable[[], object], name: str) -> bool:
        work()
        return True

    def new_signal(self) -> Flag:
        return Flag()

    def withdrawals(self, servers: Servers) -> Withdrawals:
        return self.queue

    def spawn(
        self, steps: Steps[None], *, is_cleanup: bool = False, is_optional: bool = False
    ) -> Flag:
        """Runs a check at once, but not in the time of its caller. Other jobs are only noted."""
        if "._check" in repr(steps):
            began = self.time
            self.perform(steps)
            self.time = began
        else:
            self.jobs.append(steps)
        return Flag()

    def watch(self, lease: Lease) -> None:
        self.timer.add(lease)

    def unwatch(self, lease: Lease) -> None:
        self.timer.remove(lease)

    def caller(self) -> object:
        return self

    def perform(self, steps: Steps[Result]) -> Result:
        try:
            step = next(steps)
            while True:
                result = self.step(step)
                is_error = isinstance(result, BaseException)
                step = steps.throw(result) if is_error else steps.send(result)
        except StopIteration as stop:
            value: Result = stop.value
            return value

    def step(self, step: Step) -> Any:
        if isinstance(step, Send):
            try:
                self.attempts.append(Attempt(self.time, step, self.serve(step)))
            except Failed as failure:
                return failure
            return self.attempts[-1]
        is_due = isinstance(step, Receive) and self.time >= step.exchange.at + self.delay
        if isinstance(step, Receive) and is_due and step.exchange.outcome:
            return step.exchange.outcome
        self.time += max(step.seconds, 1e-9 * isinstance(step, Receive | Sleep))
        return None

    def script(self, *outcomes: Outcome) -> None:
        """These outcomes come in turn, and the last one stays."""
        left = list(outcomes)
        self.serve = lambda send: left.pop(0) if len(left) > 1 else left[0]
        self.attempts.clear()

    def still_waiting(self, seconds: float = 2) -> Response:
        self.time += seconds
        return answer(202)

    def push(self) -> None:
        self.perform(_requests.push(self.client._servers, self, "q", "data"))

    def lease(self, **options: Any) -> Lease:
        spec = self.client.lock("a", **options)._spec
        return self.perform(obtain(spec, self, spec.wait, math.inf))

    def headers(self, name: str) -> list[str | None]:
        return [attempt.send.headers.get(name) for attempt in self.attempts]

    def route(self) -> list[tuple[int, str]]:
        """When and where each attempt went, checks apart."""
        sent = (each for each in self.attempts if each.send.target != "/readyz")
        return [(int(each.at + 0.01), each.send.url[-1]) for each in sent]


class Rules(Core):
    def test_each_attempt_has_the_key_the_trace_and_the_last_index(self) -> None:
        self.client = tenure.Client(["http://a", "http://b"], traceparent=lambda: "00-1")
        self.script(answer(412, 41, code="late"), answer(412, 41, code="late"), answer(index=42))
        self.push()
        self.assertEqual(len(set(self.headers("Idempotency-Key"))), 1)
        self.push()
        self.assertEqual(self.headers("Sent-After"), ["0", "41", "41", "42"])
        self.assertEqual(self.route(), [(0, "a"), (0, "a"), (0, "b"), (0, "b")])
        self.assertEqual(set(self.headers("traceparent")), {"00-1"})

    def test_the_timeout_doubles_with_each_round_until_the_patience_ends(self) -> None:
        self.script(None)
        self.assertRaises(tenure.Unavailable, self.push)
        starts = [0, 2, 4, 8, 12, 20, 28]
        self.assertEqual(self.route(), list(zip(starts, "abababa", strict=True)))
        self.assertAlmostEqual(self.time, 30, 3)
        self.assertFalse(any(attempt.is_open for attempt in self.attempts))

    def test_a_silent_server_does_not_use_up_a_short_patience(self) -> None:
        self.serve = lambda send: None if send.url == "http://a" else answer()
        for patience in (0.3, 2, 3):
            for request in (self.push, self.lease):
                self.client = tenure.Client(["http://a", "http://b"], patience=patience)
                request()

    def test_a_failing_traceparent_fails_no_request(self) -> None:
        for trace in (mock.Mock(side_effect=LookupError), lambda: "a\nb"):
            self.client = tenure.Client("http://a", traceparent=trace)
            self.push()
        self.assertEqual(self.headers("traceparent"), [None, None])

    def test_an_error_leads_to_tls_or_to_the_api_key(self) -> None:
        self.script(Response(400, None, b"this port uses TLS: use https://\n"))
        self.assertRaisesRegex(tenure.Unavailable, "use https", self.push)
        self.script(answer(401, code="unauthenticated"))
        self.assertRaisesRegex(tenure.TenureError, "TENURE_API_KEY", self.push)

    def test_an_attempt_that_is_cut_short_does_not_hide_the_cause(self) -> None:
        self.client = tenure.Client(["http://a"], patience=1)
        self.script(Response(400, None, b"this port uses TLS: use https://\n"), None)
        self.assertRaisesRegex(tenure.Unavailable, "use https", self.push)

    def test_an_api_key_is_unknown_only_if_all_servers_say_so(self) -> None:
        unknown = answer(401, code="unauthenticated")
        self.script(unknown, answer())
        self.assertRaises(tenure.TenureError, self.push)  # without a key
        self.client = tenure.Client(["http://a", "http://b"], api_key="tnr_a_1")
        lease = self.lease()
        for request in (self.push, lambda: self.perform(lease.renew())):
            self.script(unknown, answer())
            request()
            self.assertEqual(len({url for _, url in self.route()}), 2)
        self.assertFalse(lease.loss())
        self.script(unknown)
        self.assertRaisesRegex(tenure.TenureError, r"login` \(unauthenticated", self.push)
        self.perform(lease.renew())
        self.assertTrue(lease.loss())
        self.assertEqual((len(self.attempts), self.time), (4, 0))

    def test_a_refusal_of_the_api_key_does_not_count_after_a_long_wait(self) -> None:
        def serve(send: Send) -> Outcome:
            if (send.url == "http://a") == (not self.time):
                return answer(401, code="unauthenticated")
            return answer() if self.time else self.still_waiting()

        self.client, self.serve = tenure.Client("http://a,http://b", api_key="tnr_a_1"), serve
        self.lease()
        self.assertEqual(self.route(), [(0, "a"), (0, "b"), (2, "b"), (2, "a")])

    def test_the_ca_is_read_again_after_an_untrusted_certificate(self) -> None:
        file = Path(self.enterContext(tempfile.TemporaryDirectory()), "ca.crt")
        self.enterContext(mock.patch("tenure._settings.credentials.tls_context"))
        file.write_text(PEM)
        self.client, new = tenure.Client("https://a", ca=file), PEM.replace("MII", "new")
        self.serve = lambda send: (
            answer() if send.trust == Trust(new) else untrusted(OSError(), send.trust)
        )
        file.write_text(new[:30])
        self.assertRaises(tenure.Unavailable, self.push)
        file.write_text(new)
        self.push()
        self.assertEqual(
            [each.send.trust for each in self.attempts], [*map(Trust, (PEM, PEM, new))]
        )

    def test_adoption_refuses_a_lock_that_its_server_renews(self) -> None:
        spec = self.client.adopt("a", "t")._spec
        for renewal, is_refused in ((3, False), (4, True)):
            renewed = (answer(ttl_ms=10_000, renewal=number) for number in (2, renewal))
            self.script(answer(held=True, mode="exclusive"), *renewed)
            refusal = self.assertRaisesRegex(tenure.TenureError, "ttl=connection")
            with refusal if is_refused else contextlib.nullcontext():
                self.perform(adopt(spec, self, math.inf))
            self.assertGreater(self.attempts[2].at - self.attempts[1].at, 10 / 3)

    def test_an_exclusive_adoption_reports_an_ended_grant_and_an_old_server(self) -> None:
        spec = self.client.adopt("a", "t", exclusive=True)._spec
        self.script(answer(held=True, mode="exclusive"), answer(409, code="over"))
        self.assertRaises(tenure.LockLost, self.perform, adopt(spec, self, math.inf))
        old = answer(400, code="unknown-field", field="adopt")
        self.script(answer(held=True, mode="exclusive"), old)
        with self.assertRaisesRegex(tenure.TenureError, "version 0.3"):
            self.perform(adopt(spec, self, math.inf))

    def test_old_servers_get_a_release_only_after_the_minimum_time(self) -> None:
        for code in ("unknown-field", "invalid"):
            for has_passed in (False, True):
                self.script(answer())
                ending = Ending(self.lease(at_least="1m"))
                self.time += 61 if has_passed else 59
                self.script(answer(400, code=code), answer())
                with self.assertNoLogs("tenure") if has_passed else self.assertLogs("tenure"):
                    self.perform(ending.call("release"))
                bodies = [attempt.send.body for attempt in self.attempts]
                self.assertEqual(bodies, [b'{"at_least": "60000ms"}', *[None] * has_passed])

    def test_a_lock_that_the_program_never_got_has_no_minimum_time(self) -> None:
        ending = Ending(self.lease(at_least="1m"))
        self.perform(ending.abandon())
        self.perform(self.jobs.pop())
        self.assertEqual(
            (self.attempts[-1].send.method, self.attempts[-1].send.body), ("DELETE", None)
        )

    def test_done_after_a_loss_reports_what_the_servers_did(self) -> None:
        ending, self.time = Ending(self.lease()), 597
        self.script(None)
        with self.assertLogs("tenure"):
            self.assertRaises(tenure.Unavailable, self.perform, ending.call("done"))
        self.script(answer(409, code="not-held"))
        self.assertRaises(tenure.LockLost, self.perform, ending.call("done"))
        self.assertEqual(self.jobs, [])

    def test_a_renewal_takes_the_late_answer_of_its_earlier_attempt(self) -> None:
        self.script(answer(ttl_ms=3000))
        lease = self.lease()
        lease.start(self)
        self.time, self.delay = 1, 0.95
        self.perform(lease.renew())
        self.assertAlmostEqual(self.time + lease.left(), 1 + 3 * 0.999 - 0.75)
        self.assertFalse(any(attempt.is_open for attempt in self.attempts))

    def test_the_first_attempt_of_a_renewal_outlasts_those_at_other_servers(self) -> None:
        self.script(answer(ttl_ms=3000), answer(ttl_ms=3000), None)
        lease = self.lease()
        lease.start(self)
        self.time, self.delay = 1, 1.15
        self.perform(lease.renew())
        self.assertAlmostEqual(self.time + lease.left(), 1 + 3 * 0.999 - 0.75)

    def test_a_renewal_has_at_most_three_open_attempts(self) -> None:
        lease, counts = self.lease(), []
        self.serve = lambda send: counts.append(sum(each.is_open for each in self.attempts))
        with self.assertLogs("tenure"):
            self.perform(lease.renew())
        self.assertEqual(set(counts[1:]), {1, 2})

    def test_no_attempt_outlives_its_key(self) -> None:
        self.client = tenure.Client("http://a", patience="forever")
        self.script(Failed("refused", "refused"))
        self.assertRaises(tenure.Unavailable, self.push)
        self.assertTrue(48.4 < self.attempts[-1].at < 49)

    def test_a_round_ends_with_the_pause_that_a_server_asks_for(self) -> None:
        self.script(answer(429, code="busy", retry_after_ms=1000), Failed("cut"), answer())
        self.push()
        self.assertEqual(self.route(), [(0, "a"), (0, "b"), (1, "a")])

    def test_a_wait_is_a_series_of_short_requests_that_outlasts_the_patience(self) -> None:
        self.client = tenure.Client(["http://a", "http://b"], patience=1)

        def serve(send: Send) -> Outcome:
            self.assertFalse(any(attempt.is_open for attempt in self.attempts))
            if send.url == "http://b":
                return answer()
            return None if self.time >= 6 else self.still_waiting()

        self.serve = serve
        self.lease(wait="1m")
        self.assertEqual(self.route(), [(0, "a"), (2, "a"), (4, "a"), (6, "a"), (8, "b")])
        self.assertEqual(len(set(self.headers("Idempotency-Key"))), 1)
        self.assertIn(
            b'"wait": "58000ms", "ask_again": "2000ms"', self.attempts[1].send.body or b""
        )

    def test_a_wait_counts_its_patience_and_timeouts_anew_after_each_answer(self) -> None:
        self.client = tenure.Client("http://a", patience=5)
        self.script(*[None, answer(202)] * 3, answer())
        self.lease()
        self.assertEqual([at for at, _ in self.route()], [0, 4, 4, 8, 8, 12, 12])

    def asked_again(self) -> list[str]:
        return [json.loads(each.send.body or b"")["ask_again"] for each in self.attempts]

    def test_a_distant_claim_asks_rarely_except_after_a_failure(self) -> None:
        self.client = tenure.Client(["http://a", "http://b"], patience=3)
        far = answer(202, ask_again_ms=13_999)
        self.script(far, answer(202), far, None, far, answer())
        self.lease()
        self.assertEqual(self.asked_again(), ["2000ms", "13999ms"] * 2 + ["2000ms"] * 2)
        self.assertEqual(self.route()[3:5], [(0, "a"), (15, "b")])
        self.script(far, None, *[far, None] * 20, far, answer())  # each silence takes 3 s
        self.lease()
        self.assertEqual(self.asked_again()[-3:], ["2000ms", "2000ms", "13999ms"])

    def test_a_claim_ignores_an_unfit_suggestion(self) -> None:
        self.script(*[answer(202, ask_again_ms=ms) for ms in (1, 14_001, "3000", 3000.5)], answer())
        self.lease()
        self.assertEqual(set(self.asked_again()), {"2000ms"})
        for wait, ends in ((30, math.inf), (math.inf, 30)):
            self.script(answer(202, ask_again_ms=11_000), answer(202, ask_again_ms=9000), answer())
            self.perform(obtain(self.client.lock("a")._spec, self, wait, ends))
            self.assertEqual(self.asked_again(), ["2000ms", "2000ms", "9000ms"])

    def test_a_wait_outlasts_a_pause_of_the_process(self) -> None:
        def serve(send: Send) -> Outcome:
            self.time += 60
            return next(outcomes, answer())

        outcomes = iter((Failed("cut"), answer(202), Failed("cut")))
        self.serve = serve
        self.lease()

    def test_a_wait_ends_at_the_latest_a_patience_after_its_end(self) -> None:
        self.serve = lambda send: self.still_waiting(1)
        self.assertRaises(tenure.Unavailable, self.lease, wait=10)
        self.assertEqual(self.time, 40)

    def test_a_wait_beyond_a_day_begins_again_with_a_new_key(self) -> None:
        self.script(answer(423, code="wait-timeout"), answer(409, code="over"), answer())
        self.lease(wait="2d")
        self.assertEqual(len(set(self.headers("Idempotency-Key"))), 3)
        self.assertIn(b'"wait": "172800000ms"', self.attempts[0].send.body or b"")

    def test_a_release_is_repeated_with_its_key_while_the_servers_remember_it(self) -> None:
        ending = Ending(self.lease())
        self.script(None)
        for _ in range(2):
            self.assertRaises(tenure.Unavailable, self.perform, ending.call("release"))
        old = set(self.headers("Idempotency-Key"))
        self.script(answer(already=True))
        for _ in range(2):
            self.perform(ending.call("release"))
        self.assertEqual((len(old), len(self.attempts)), (1, 1))
        self.assertNotIn(self.headers("Idempotency-Key")[0], old)

    def test_an_interrupted_done_goes_on_with_its_key(self) -> None:
        ending = Ending(self.lease())
        self.script(KeyboardInterrupt(), answer())
        self.assertRaises(KeyboardInterrupt, self.perform, ending.call("done"))
        self.perform(self.jobs.pop())
        first, second = self.headers("Idempotency-Key")
        self.assertEqual(first, second)

    def test_the_block_of_a_lost_lock_waits_one_second_in_all(self) -> None:
        ending, self.time = Ending(self.lease()), 600
        with self.assertLogs("tenure"):
            self.perform(ending.call("release"))
        self.perform(ending.leave(False, None, math.inf))
        self.assertEqual(self.time, 601)

    def test_a_block_waits_for_its_release_only_while_the_lease_lasts(self) -> None:
        self.script(answer(ttl_ms=8000), None)
        with self.assertLogs("tenure"):
            self.perform(Ending(self.lease()).leave(False, None, math.inf))
        self.assertAlmostEqual(self.time, 6, 1)
        self.script(answer(ttl_ms=None), None)
        self.assertRaises(
            tenure.Unavailable, self.perform, Ending(self.lease()).leave(False, None, math.inf)
        )

    def test_a_lock_that_expires_as_planned_is_not_logged(self) -> None:
        lease = self.lease(renew=False)
        lease.start(None)
        self.time = 600
        self.timer.tick(self)
        self.assertEqual((bool(lease.loss()), self.jobs), (True, []))

    def test_a_leader_writes_its_value_separately_only_at_old_servers(self) -> None:
        claim = self.client.campaign("a", "ann:1")
        for refusals, has_value in (([], [True]), (["unknown-field"], [True, False, True])):
            self.script(*(answer(400, code=code) for code in refusals), answer())
            self.perform(claim._acquire(self, True, None))
            self.assertEqual([b"ann:1" in (it.send.body or b"") for it in self.attempts], has_value)

    def test_a_renewal_ignores_the_patience(self) -> None:
        lease = self.lease()
        lease.start(self)
        self.time = 200
        self.script(None)
        with self.assertLogs("tenure") as logs:
            self.timer.tick(self)
            self.perform(self.jobs.pop())
            self.timer.tick(self)
            self.perform(self.jobs.pop())
        self.assertAlmostEqual(self.time, 600 * 0.999 - 4, 1)
        self.assertRegex("".join(logs.output), "could not renew.*lost the lock")

    def test_due_renewals_run_side_by_side_within_a_bound(self) -> None:
        for _ in range(100):
            self.lease().start(self)
        self.time, started = 200, []
        self.timer.tick(self)
        while self.jobs:
            job = self.jobs.pop()
            if next(job, None):
                started.append(job)
        self.assertEqual(len(started), 64)

    def test_the_timer_rests_without_leases(self) -> None:
        lease = self.lease()
        lease.start(self)
        self.timer.tick(self)
        self.assertEqual(self.timer.next_tick, 1)
        lease.stop()
        self.timer.tick(self)
        self.assertEqual(self.timer.next_tick, math.inf)

    def test_a_warning_is_logged_once_and_a_failed_attempt_as_information(self) -> None:
        self.script(Failed("cut"), answer(warnings=[uuid.uuid4().hex]))
        with self.assertLogs("tenure", logging.INFO) as logs:
            self.push()
            self.push()
        self.assertEqual([record.levelname for record in logs.records], ["INFO", "WARNING"])


class Transport(unittest.TestCase):
    def test_answers_are_read_in_each_form_that_a_proxy_may_give_them(self) -> None:
        head = b"HTTP/1.1 200 OK\r\nLock-Index: 1\r\n"
        chunks = (
            b'Transfer-Encoding: chunked\r\nContent-Length: 17\r\n\r\n7\r\n{"a":1}\r\n0\r\n\r\n'
        )
        forms = [
            head + chunks,
            head + b'Content-Length: 40007\r\n\r\n{"a":1}' + b" " * 40000,
            head + b'Connection: close\r\nContent-Length: 7\r\n\r\n{"a":1}',
            head + b'Content-Length: 7\r\n\r\n{"a":1}',
        ]
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))

        def serve() -> None:
            for batch in (forms[:3], forms[3:]):
                with contextlib.closing(listener.accept()[0]) as connection:
                    for form in batch:
                        connection.recv(4096)
                        connection.sendall(form)

        threading.Thread(target=serve, daemon=True).start()
        client = tenure.Client(f"127.0.0.1:{listener.getsockname()[1]}")
        with self.assertNoLogs("tenure", logging.INFO):
            for _ in forms:
                self.assertEqual(client.request("GET", "/v1/a"), {"a": 1})
