"""How a client chooses among its configured servers by their round trips."""

import dataclasses
import json
import unittest

import tenure
from support import URL
from tenure._steps import Failed, Response, Send
from tenure._transport.connections import Pool
from test_core import Core, Outcome, answer

MEMBERS = json.dumps({"group": "Perth", "addresses": [], "version": "1"})


class Quickest(Core):
    def setUp(self) -> None:
        super().setUp()
        self.client = tenure.Client(["http://a", "http://b"])  # with the simulated clock
        self.quorum_only = ""
        self.trips = {"a": 0.08, "b": 0.001}
        self.ready = dict.fromkeys("ab", Response(200, None, b"{}", group="Perth"))
        self.serve = self.outcome

    def outcome(self, send: Send) -> Outcome:
        if (name := send.url[-1]) not in self.trips:
            return Failed("refused", "refused")
        self.time += self.trips[name]
        if send.target != "/readyz":
            if name == self.quorum_only:
                return answer(503, code="not-ready")
            return dataclasses.replace(answer(), members=MEMBERS)
        self.assertEqual((send.headers, send.bypasses_pool), ({}, True))
        return self.ready[name]

    def used_after(self, *pauses: float) -> str:
        """The server in use after each pause, and the measurement that is then due."""
        used = ""
        for pause in pauses:
            self.time += pause
            self.push()
            while self.jobs:
                self.perform(self.jobs.pop())
            self.push()
            self.push()
            used += self.route()[-1][1]
        return used

    def test_it_moves_after_two_wins_and_then_measures_every_five_minutes(self) -> None:
        self.assertEqual(self.used_after(8, 3, 8, 3), "aaab")
        self.trips = {"a": 0.001, "b": 0.08}
        self.assertEqual(self.used_after(280, 11, 11, 11), "bbba")

    def test_a_small_gain_does_not_count(self) -> None:
        for self.trips in ({"a": 0.002, "b": 0.0005}, {"a": 0.1, "b": 0.081}):
            self.assertEqual(self.used_after(301, 301), "aa")

    def test_the_wins_must_be_in_a_row(self) -> None:
        for self.trips["b"] in (0.001, 0.08, 0.001):
            self.assertEqual(self.used_after(301), "a")

    def test_only_a_ready_server_of_the_group_wins(self) -> None:
        for status, group in ((503, "Perth"), (200, "Oslo")):
            self.ready["b"] = Response(status, None, b"{}", group=group)
            self.assertEqual(self.used_after(301, 301), "aa")

    def test_a_failure_ends_the_preference(self) -> None:
        self.assertEqual(self.used_after(11, 11), "ab")
        del self.trips["b"]
        self.push()
        self.trips["b"] = 0.001
        self.assertEqual(self.used_after(1, 11, 11), "aab")

    def test_a_ready_server_that_serves_nothing_is_chosen_once(self) -> None:
        self.quorum_only = "b"
        self.used_after(*[301] * 6)
        self.assertEqual([name for _, name in self.route()].count("b"), 1)


class Connections(unittest.TestCase):
    def test_a_measurement_leaves_the_idle_connection_alone(self) -> None:
        pool, send = Pool(), Send(URL, "127.0.0.1", None, "GET", "/readyz", {}, None, 25)
        pool.send(send).receive(25)
        [idle] = pool._idle(send)
        measurement = dataclasses.replace(send, needs_new_connection=True, bypasses_pool=True)
        pool.send(measurement).receive(25)
        self.assertEqual(list(pool._idle(send)), [idle])
