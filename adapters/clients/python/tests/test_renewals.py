"""Renewals by hand. The conformance suite plays them with real servers."""

import json
from typing import Any

import tenure
from tenure._steps import Send, Sleep
from test_core import Core, answer


class ByHand(Core):
    def lock(self, **options: Any) -> tenure.Lock:
        lock = self.perform(self.client.lock("a", **options)._acquire(self, True, None))
        assert lock
        return lock

    def test_a_lock_without_automatic_renewals_gets_a_later_deadline(self) -> None:
        lock, self.time = self.lock(renew=False), 500
        self.script(answer(ttl_ms=900_000))
        self.perform(lock._renew(" 15 Min", None))
        self.assertAlmostEqual(lock._lease.alarm, 500 + 900 * 0.999 - 4)

    def test_a_shorter_ttl_counts_without_its_answer(self) -> None:
        lock = self.lock(renew=False)
        self.script(None)
        self.assertRaises(tenure.LockLost, self.perform, lock._renew(8, None))
        self.assertAlmostEqual(self.time, 6, 1)

    def test_a_renewal_follows_the_last_one_and_keeps_the_minimum_time(self) -> None:
        lock = self.lock(at_least="1m")
        self.script(answer(renewal=7))
        self.perform(lock._lease.renew())
        self.perform(lock._renew(1, None))
        sent = json.loads(self.attempts[-1].send.body or b"")
        self.assertEqual(sent, {"ttl": "60000ms", "follows": 7})

    def test_renewals_never_overlap(self) -> None:
        lock = self.lock()
        first, automatic, last = lock._renew(60, None), lock._lease.renew(), lock._renew(9, None)
        self.assertIsInstance(next(first), Send)
        self.assertIsInstance(next(automatic), Sleep)
        first.close()
        self.assertIsInstance(next(automatic), Send)
        self.assertRaisesRegex(tenure.Unavailable, "previous renewal", self.perform, last)

    def test_only_an_ended_grant_costs_the_lock(self) -> None:
        lock = self.lock()
        self.assertRaisesRegex(ValueError, "500ms", self.perform, lock._renew(0, None))
        for outcome in (None, answer(400, code="bad-value")):
            self.script(outcome)
            self.assertRaises(tenure.TenureError, self.perform, lock._renew("1y", None))
            self.assertTrue(lock.held)
        self.script(answer(409, code="not-held"))
        with self.assertLogs("tenure"):
            self.assertRaises(tenure.LockLost, self.perform, lock._renew(None, None))
        self.assertFalse(lock.held)

    def test_a_static_lock_gets_no_deadline(self) -> None:
        self.script(answer(ttl_ms=None), answer(409, code="not-leased"))
        lock = self.lock(ttl=None)
        self.assertRaisesRegex(tenure.TenureError, "not-leased", self.perform, lock._renew(1, None))
        self.time = 10
        self.assertTrue(lock.held)

    def test_the_warning_about_a_dropped_lock_names_the_line_to_write(self) -> None:
        self.lock()
        self.time = 200
        self.timer.tick(self)
        with self.assertLogs("tenure") as logs:
            self.perform(self.jobs.pop())
        self.assertIn("`lock = client.lock(...).acquire(...)`", logs.output[0])
