"""Names in the query, and the form of requests for older servers."""

from unittest import mock

import tenure
from tenure import _requests
from tenure._endings import Ending
from tenure._steps import Failed, Send
from test_core import Core, Outcome, answer


class WithTargets(Core):
    def targets(self) -> list[str]:
        return [attempt.send.target for attempt in self.attempts]


class OtherRequests(WithTargets):
    def request(self, path: str, zone: str = "z", method: str = "POST", **fields: object) -> None:
        servers = tenure.Client("http://a", zone=zone)._servers
        self.perform(_requests.request(servers, self, method, path, fields))

    def test_a_relative_path_is_in_the_zone_and_may_have_a_query(self) -> None:
        self.request("locks/-:write?name=a%2Fb c\r\n#")
        self.request("locks?prefix=a/", method="GET", stale=True)
        expected = ["locks/-:write?name=a%2Fb%20c%0D%0A%23", "locks?stale=true&prefix=a/"]
        self.assertEqual(self.targets(), [f"/v1/zones/z/{each}" for each in expected])
        for path in ("", "v1/locks", "me", "../default/locks", "http://a/v1/locks"):
            self.assertRaisesRegex(ValueError, "route of a zone", self.request, path)

    def test_a_path_that_misses_the_zone_causes_one_warning(self) -> None:
        self.enterContext(mock.patch("tenure._steps._logged", set()))
        with self.assertNoLogs("tenure"):
            for path in ("locks:write", "/v1/me", "/v1/zones/default/locks:write"):
                self.request(path)
            self.request("/v1/locks:write", zone="default")
        with self.assertLogs("tenure") as logs:
            self.request("/v1/locks:write")
            self.request("/v1/locks/a")
        (warning,) = logs.output
        self.assertIn("zone z, leave out `/v1/`", warning)

    def test_the_query_counts_like_the_fields(self) -> None:
        self.script(answer(202))
        self.request("locks/a?async=true&seq=1")
        self.assertEqual(self.headers("Idempotency-Key"), [None])
        for wait in ("wait=10s", "wait=10000", "wait_ms=10000"):
            self.script(None, answer())
            self.request(f"locks/a?{wait}")
            self.assertAlmostEqual(self.attempts[1].at - self.attempts[0].at, 12, 0)


class Names(WithTargets):
    def test_names_are_in_the_query_and_the_zone_is_in_the_path(self) -> None:
        self.client = tenure.Client("http://a", zone="z")
        servers = self.client._servers
        self.push()
        self.perform(_requests.remove_limit(servers, self, "a+b/c/d"))
        self.perform(_requests.request(servers, self, "GET", "/v1/locks/a/{}", {"stale": True}))
        expected = [
            "/v1/zones/z/queues/-/items?name=q",
            "/v1/zones/z/limits/-/overrides/-?name=a%2Bb&name=c%2Fd",
            "/v1/locks/a/%7B%7D?stale=true",
        ]
        self.assertEqual(self.targets(), expected)

    def test_later_requests_name_the_lock_of_the_grant(self) -> None:
        self.script(answer(lock="b//c", location="/v1/locks/other"))
        lease = self.lease()
        self.perform(lease.renew())
        self.perform(Ending(lease).call("done"))
        expected = ["-?name=a", "-?name=b%2F%2Fc", "-:done?name=b%2F%2Fc"]
        self.assertEqual(self.targets(), [f"/v1/locks/{each}" for each in expected])


class OlderServers(WithTargets):
    def setUp(self) -> None:
        super().setUp()
        self.outcome: Outcome = answer()
        self.serve = self.serve_as_before

    def serve_as_before(self, send: Send) -> Outcome:
        if "name=" in send.target:
            return answer(400, code="unknown-field", field="name")
        if b"ask_again" in (send.body or b""):
            return answer(400, code="unknown-field", field="ask_again")
        return self.outcome

    def test_each_request_begins_in_the_usual_form(self) -> None:
        self.perform(self.lease().renew())
        self.assertEqual(self.targets(), ["/v1/locks/-?name=a", "/v1/locks/a"] * 2)
        self.assertEqual(self.route(), [(0, "a")] * 4)
        self.assertTrue(self.perform(self.client.lock(["a", "b"])._acquire(self, True, None)))

    def test_a_field_of_the_program_is_refused(self) -> None:
        self.assertRaisesRegex(tenure.TenureError, "ask_again", self.lease, fields={"ask_again": 1})
        self.attempts.clear()
        raw = _requests.request(self.client._servers, self, "GET", "/v1/a", {"name": "a"})
        self.assertRaisesRegex(tenure.TenureError, "unknown-field", self.perform, raw)
        self.assertEqual(len(self.attempts), 1)

    def test_silence_during_a_wait_is_no_failure(self) -> None:
        def serve(send: Send) -> Outcome:
            self.outcome = answer() if self.time > 50 else None
            return self.serve_as_before(send)

        self.serve = serve
        self.lease()
        self.assertEqual(self.route()[1::2], [(0, "a"), (20, "a"), (40, "a"), (60, "a")])

    def test_silence_after_the_end_of_a_wait_is_a_failure(self) -> None:
        self.outcome = None
        self.assertRaises(tenure.Unavailable, self.lease, wait=1)
        self.assertEqual(self.route()[1:3], [(0, "a"), (3, "b")])

    def test_a_refusal_of_the_form_needs_no_withdrawal(self) -> None:
        self.outcome = Failed("refused", "refused", is_unapplied=True)
        self.assertRaises(tenure.Unavailable, self.lease)
        self.assertEqual(len(self.queue), 0)

    def test_a_claim_whose_name_a_proxy_has_changed_fails_and_is_withdrawn(self) -> None:
        for name in ("a//b", "a/./b", "a/.b"):
            self.outcome = answer(lock="a/b")
            claiming = self.client.lock(name)._acquire(self, True, None)
            self.assertRaisesRegex(tenure.TenureError, "proxy has changed", self.perform, claiming)
        self.assertEqual(len(self.queue), 3)
