"""How a client finds and leaves the members, and the group that owns its zone."""

import contextlib
import dataclasses
import json
import unittest
from unittest import mock

import tenure
from support import WithClient, only
from tenure import _requests, _steps
from tenure._cluster.retries import refresh_members
from tenure._lease import Lease
from tenure._steps import Failed, Response, Send, Step
from tenure._transport.connections import _plain
from tenure._transport.tls import Trust
from test_core import Core, Outcome, answer

HOME, ONE, TWO = "https://home", "https://10.8.0.1:7600", "https://[fd00::2]:7600"
OTHER = "https://other"
BOTH = "10.8.0.1:7600, [fd00::2]:7600"
REFUSED = Failed("refused", "refused")


def forwarded(owner: str = BOTH, group: str = "Perth", status: int = 200) -> Response:
    return dataclasses.replace(answer(status, code="not-ready"), owner=owner, group=group)


def ready(group: str | None = "Perth", status: int = 200) -> Response:
    return Response(status, None, b"{}", group=group)


class Learning(Core):
    """`answers` and `checks` have each server's outcome of a request and of `GET /readyz`."""

    def setUp(self) -> None:
        super().setUp()
        self.connect()

    def connect(self, url: str = HOME, patience: str = "30s") -> None:
        self.client = tenure.Client(url, api_key="tnr_key", patience=patience)
        self.answers: dict[str, Outcome] = {url: forwarded(), ONE: answer(), TWO: answer()}
        self.checks: dict[str, Outcome] = {ONE: ready(), TWO: ready()}
        self.serve = self.outcome
        self.attempts.clear()
        self.jobs.clear()

    def outcome(self, send: Send) -> Outcome:
        return (self.checks if send.target == "/readyz" else self.answers).get(send.url, REFUSED)

    def sent(self, is_check: bool = False) -> list[str]:
        sends = (attempt.send for attempt in self.attempts)
        return [send.url for send in sends if (send.target == "/readyz") == is_check]

    def pushed(self) -> list[str]:
        """The servers that the attempts of one more request go to."""
        self.attempts.clear()
        self.push()
        return self.sent()

    def rounds_in_background(self, seconds: int) -> int:
        """How often the servers are checked while the client has nothing to do."""
        self.attempts.clear()
        for _ in range(seconds):
            began, jobs, self.jobs = self.time, self.jobs, []
            for job in jobs:
                self.time = began
                self.perform(job)
        return self.sent(is_check=True).count(ONE)


class Hints(Learning):
    def test_without_a_hint_there_is_no_check(self) -> None:
        self.answers[HOME] = answer()
        self.assertEqual((self.pushed(), self.sent(is_check=True)), ([HOME], []))

    def test_without_discovery_the_owner_is_not_used(self) -> None:
        self.client = tenure.Client(HOME, discovery=False)
        self.push()
        self.assertEqual(self.pushed(), [HOME])

    def test_the_owner_gets_the_key_only_after_its_check(self) -> None:
        self.push()
        self.push()
        self.assertEqual([each.send.url for each in self.attempts], [HOME, ONE, TWO, ONE])
        key = "Bearer tnr_key"
        self.assertEqual(self.headers("Authorization"), [key, None, None, key])
        self.assertEqual({each.send.trust for each in self.attempts}, {Trust()})
        self.assertEqual(self.client.urls, (HOME,))
        self.assertEqual(self.headers("Tenure-Group"), [None, None, None, "Perth"])

    def test_the_index_of_a_raw_answer_is_not_that_of_the_zone(self) -> None:
        self.answers[HOME] = dataclasses.replace(answer(), index="491")
        self.perform(_requests.request(self.client._servers, self, "GET", "/v1/config"))
        self.push()
        self.assertEqual(self.headers("Sent-After")[-1], "0")

    def test_a_server_that_fails_its_check_is_asked_again_after_a_minute(self) -> None:
        for outcome in (ready("perth"), ready(None), ready(status=503), REFUSED, None):
            self.connect()
            self.checks = {ONE: outcome, TWO: outcome}
            self.push()
            self.checks[TWO] = ready()
            self.time += 59
            self.assertEqual((self.pushed(), self.sent(is_check=True)), ([HOME], []))
            self.time += 2
            self.assertEqual([self.pushed(), self.pushed()], [[HOME], [TWO]])

    def test_a_group_that_was_starting_is_checked_again_when_it_serves(self) -> None:
        self.connect(patience="5s")
        self.answers[HOME], self.checks = forwarded(status=503), {}
        self.assertRaises(tenure.Unavailable, self.push)
        self.answers[HOME], self.checks = forwarded(), {ONE: ready()}
        self.assertEqual(self.pushed(), [HOME])
        self.assertEqual((self.rounds_in_background(60), self.pushed()), (1, [ONE]))

    def test_checks_go_on_between_failures_and_end_after_them(self) -> None:
        for is_served, rounds in ((False, range(19, 22)), (True, range(1, 2))):
            self.connect(patience="1s")
            self.checks = {}
            self.push()
            self.assertEqual(self.jobs, [])
            self.answers[HOME] = REFUSED
            self.assertRaises(tenure.Unavailable, self.push)
            if is_served:
                self.answers[HOME] = forwarded()
                self.push()
            self.assertIn(self.rounds_in_background(60), rounds)

    def test_an_owner_that_refuses_every_request_gets_one_a_minute(self) -> None:
        self.answers[ONE] = answer(401, code="x")
        self.push()
        self.time += 1
        self.assertEqual(self.pushed(), [ONE, HOME])
        self.assertEqual((self.rounds_in_background(50), self.pushed()), (0, [HOME]))

    def test_without_tls_only_loopback_is_checked(self) -> None:
        self.connect("http://home")
        self.answers["http://home"] = forwarded(f"{BOTH}, 127.0.0.1:1, [::1]:2, 127.0.0.1.x:3")
        self.push()
        self.assertEqual(self.sent(is_check=True), ["http://127.0.0.1:1", "http://[::1]:2"])

    def test_a_malformed_hint_is_ignored(self) -> None:
        self.push()
        words = ["", "a", "a:0", "a:65536", "a:1/b", "u@a:1", "http://a:1", "a..b:1", "[1:2]:1"]
        words += ["::1:1", "a." * 130 + "a:1", ",".join(["a:1"] * 9)]
        hints = [forwarded(f"b:1, {word}", "Oslo") for word in words]
        for hint in (*hints, forwarded(group=""), forwarded(group="g" * 257)):
            self.answers[ONE] = hint
            self.assertEqual((self.pushed(), self.sent(is_check=True)), ([ONE], []), hint)

    def test_a_server_that_failed_is_checked_before_its_next_request(self) -> None:
        for outcome in (REFUSED, None, answer(503, code="not-ready"), answer(401, code="x")):
            self.connect()
            self.client._servers.settings.api_key = None
            self.assertEqual([self.pushed(), self.pushed()], [[HOME], [ONE]])
            self.time += 1
            self.answers[ONE], self.checks[ONE] = outcome, ready("Another")
            self.assertEqual([self.pushed(), self.pushed()], [[ONE, HOME], [TWO]])

    def test_the_owner_is_found_again_while_the_configured_server_is_down(self) -> None:
        for direct_requests in (0, 1):
            self.connect()
            for _ in range(1 + direct_requests):
                self.push()
            self.answers, self.checks = {}, {}
            self.assertRaises(tenure.Unavailable, self.push)
            self.assertLessEqual(self.sent(is_check=True).count(TWO), 31)
            self.answers, self.checks = {TWO: answer()}, {TWO: ready()}
            self.assertEqual(self.pushed()[-1], TWO)

    def test_a_silent_owner_leaves_time_for_a_renewal(self) -> None:
        self.answers[HOME] = dataclasses.replace(answer(ttl_ms=6000), owner=BOTH, group="Perth")
        self.answers[ONE] = answer(ttl_ms=6000)
        lease = self.lease(ttl="6s")
        self.push()
        self.answers[ONE] = self.answers[TWO] = None
        self.time += 2
        self.attempts.clear()
        self.perform(lease.renew())
        self.assertEqual((self.sent(), lease.loss()), ([ONE, HOME], None))

    def renew_with_recovery(self, at: float, reply: Outcome) -> Lease:
        """Renews a lease of 18 s. From the given time on, the owner passes a check each second."""
        self.answers[HOME] = dataclasses.replace(answer(ttl_ms=18000), owner=BOTH, group="Perth")
        lease = self.lease(ttl="18s")
        self.answers, self.checks, self.time = {HOME: None, OTHER: None}, {}, 6
        step, owner = self.step, self.client._servers.owner

        def step_with_recovery(each: Step) -> object:
            nonlocal at
            if owner and self.time > at:
                at += 1
                self.answers[ONE] = reply
                owner.server = owner.server or owner.hosts[0].servers[0]
            return step(each)

        self.attempts.clear()
        with mock.patch.object(self, "step", step_with_recovery):
            self.perform(lease.renew())
        return lease

    def test_a_renewal_leaves_a_hanging_server_when_the_owner_is_found(self) -> None:
        self.client = tenure.Client([HOME, OTHER])
        lease = self.renew_with_recovery(11, answer(ttl_ms=18000))
        self.assertEqual((self.sent(), lease.loss()), ([ONE, HOME, OTHER, HOME, ONE], None))
        self.assertLess(self.time, 12)

    def test_a_renewal_leaves_for_the_owner_only_once(self) -> None:
        with contextlib.suppress(tenure.TenureError):
            self.renew_with_recovery(9, REFUSED)
        self.assertLessEqual(self.sent().count(HOME), 4)

    def test_a_silent_owner_leaves_enough_of_a_short_patience(self) -> None:
        self.connect(patience="1s")
        self.push()
        self.answers[ONE] = None
        self.assertEqual(self.pushed(), [ONE, HOME])

    def test_a_second_move_is_followed(self) -> None:
        self.push()
        self.answers[ONE] = forwarded("[fd00::2]:7600", "Oslo")
        self.checks[TWO] = ready("Oslo")
        self.assertEqual([self.pushed(), self.pushed()], [[ONE], [TWO]])

    def test_a_raw_request_neither_gives_nor_follows_a_hint(self) -> None:
        self.push()
        self.answers[HOME] = forwarded(group="Oslo")
        self.attempts.clear()
        self.perform(_requests.request(self.client._servers, self, "GET", "/v1/zones/other/locks"))
        self.assertEqual([self.sent(), self.pushed()], [[HOME], [ONE]])


def naming(*addresses: str, **changes: object) -> Response:
    members = {"version": "7", "group": "Perth", "addresses": addresses, **changes}
    return dataclasses.replace(answer(), members=json.dumps(members))


class Members(Learning):
    def setUp(self) -> None:
        super().setUp()
        self.answers[HOME] = naming(*BOTH.split(", "))

    def test_members_are_checked_after_a_failure_and_kept_while_they_work(self) -> None:
        self.push()
        self.push()
        self.assertEqual(self.headers("Tenure-Members"), ["0", "7"])
        self.answers[HOME], self.checks[ONE] = REFUSED, ready("Another")
        self.assertEqual(self.pushed(), [HOME, TWO])
        self.assertEqual(self.sent(is_check=True), [ONE, TWO])
        key = "Bearer tnr_key"
        self.assertEqual(self.headers("Authorization"), [key, None, None, key])
        self.assertEqual(self.headers("Tenure-Group")[-1], "Perth")
        self.assertEqual(self.headers("Tenure-Members")[-1], "7")
        self.answers[HOME] = answer()
        self.perform(_requests.request(self.client._servers, self, "GET", "/v1/config"))
        self.assertEqual([self.sent()[-1], *self.pushed()], [TWO, TWO])

    def test_a_configured_server_that_has_answered_stays_in_use(self) -> None:
        self.client = tenure.Client([HOME, OTHER])
        self.push()
        self.answers, self.checks = {OTHER: answer()}, {}
        self.assertEqual(self.pushed(), [HOME, OTHER])
        self.checks = {ONE: ready()}
        self.rounds_in_background(1)
        self.assertEqual(self.pushed(), [OTHER])

    def test_a_member_that_was_not_used_is_checked_again_at_the_next_failure(self) -> None:
        self.push()
        self.client._servers.note_failure(self.client._servers.configured()[0], self)
        self.client._servers.note_served(self.client._servers.configured()[0])
        self.assertEqual(self.pushed(), [HOME])
        self.time += 3600
        self.answers[HOME] = self.answers[ONE] = self.checks[ONE] = None
        self.assertEqual(self.pushed(), [HOME, TWO])

    def test_configured_addresses_get_every_second_attempt(self) -> None:
        self.push()
        self.answers = {HOME: None, ONE: None}
        self.assertRaises(tenure.Unavailable, self.pushed)
        self.assertEqual(self.sent()[:5], [HOME, ONE, HOME, ONE, HOME])

    def test_a_client_outlives_all_servers_that_it_knew_at_first(self) -> None:
        self.answers[HOME] = naming("10.8.0.1:7600")
        self.push()
        self.answers[HOME] = _steps.untrusted(OSError(), Trust())  # another cluster has the address
        self.client._servers.settings.api_key = None
        self.answers[ONE] = naming("[fd00::2]:7600", version="8")
        self.assertEqual(self.pushed(), [HOME, ONE])
        self.answers[ONE], self.time = REFUSED, 5
        self.assertEqual(self.pushed(), [ONE, HOME, TWO])

    def test_without_discovery_the_members_are_not_used(self) -> None:
        self.client = tenure.Client(HOME, discovery=False)
        self.push()
        self.answers[HOME] = REFUSED
        self.assertRaises(tenure.Unavailable, self.push)
        self.assertEqual({each.send.url for each in self.attempts}, {HOME})

    def test_the_owner_is_not_asked_for_members(self) -> None:
        self.answers[HOME] = forwarded()
        self.push()
        self.assertEqual((self.pushed(), self.headers("Tenure-Members")), ([ONE], [None]))

    def test_a_malformed_list_is_ignored(self) -> None:
        texts = ["[]", "{", "7", '{"version":"7"}', "[" * 5000]
        lists = [dataclasses.replace(answer(), members=text) for text in texts]
        lists += [naming("a"), naming(*["a:1"] * 65), naming(addresses=[1]), naming(addresses=None)]
        for self.answers[HOME] in (*lists, naming(version="7\n"), naming(group=None)):
            self.push()
            self.assertIsNone(self.client._servers.members)

    def test_a_holder_asks_for_the_members_after_a_quiet_minute(self) -> None:
        self.lease().start(self)
        self.attempts.clear()
        for self.time in (59, 61, 62):
            self.timer.tick(self)
        self.assertEqual(len(self.jobs), 1)
        self.perform(self.jobs.pop())
        self.assertEqual([each.send.target for each in self.attempts], ["/v1/me"])

    def test_the_request_for_the_members_gives_no_index_to_raw_requests(self) -> None:
        self.time = 61
        refresh_members(self.client._servers, self)
        self.perform(self.jobs.pop())
        self.perform(_requests.request(self.client._servers, self, "POST", "/v1/zones/z/locks/a"))
        self.assertEqual(self.headers("Sent-After"), [None, "0"])

    def test_a_waiting_claim_learns_the_members_from_its_answers(self) -> None:
        self.script(dataclasses.replace(naming(), status=202), answer())
        self.lease()
        self.assertEqual(self.headers("Tenure-Members"), ["0", "7"])

    def test_without_an_address_only_a_development_server_causes_no_warning(self) -> None:
        for reply, count in ((naming(dev=True), 0), (naming(), 1), (answer(), 1)):
            _steps._logged.clear()
            with only(), mock.patch.object(_steps.log, "warning") as warn:
                self.client = tenure.Client(discovery=False)
                self.script(answer(503, code="not-ready"), reply, answer())
                self.push()
                self.push()
            self.assertEqual(warn.call_count, count)
        self.assertIn("set TENURE_ENDPOINTS", warn.call_args.args[-1])


class Reading(unittest.TestCase):
    def test_the_fast_reader_leaves_a_hint_to_the_full_one(self) -> None:
        head = b"HTTP/1.1 200 OK\r\nLock-Index: 1\r\nContent-Length: 2\r\n"
        self.assertIsNotNone(_plain(head + b"\r\n{}"))
        self.assertIsNone(_plain(head + b"Tenure-Group: Perth\r\n\r\n{}"))
        self.assertIsNone(_plain(head + b"Tenure-Members: {}\r\n\r\n{}"))


class Checks(WithClient):
    def test_a_check_delays_neither_a_request_nor_the_exit(self) -> None:
        self.ends_silently("""
            import asyncio, select, socket
            from unittest import mock
            from tenure._cluster import hints, learned, servers
            silent = socket.create_server(("127.0.0.1", 0))
            hint = hints.Hint("Perth", [f"127.0.0.1:{silent.getsockname()[1]}"])
            learned._CHECK_TIMEOUT = 3600
            servers.owner_in = lambda response: hint
            with mock.patch("threading.Thread.start", side_effect=RuntimeError):
                tenure.Client().inspect(name)
            assert not select.select([silent], [], [], 0)[0], "it checked without a thread"
            tenure.Client().inspect(name)
            kept = silent.accept()
            async def main():
                async with tenure.AsyncClient() as client:
                    await client.inspect(name)
                    check, _ = await asyncio.to_thread(silent.accept)
                with check:
                    while await asyncio.to_thread(check.recv, 1000): pass
            asyncio.run(main())
        """)
