"""The ways to use a claim, and its options."""

import contextlib
import os
import pickle
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest import mock

import tenure
from support import WithClient, ask, suspended, until
from tenure._steps import log


class OneObject(WithClient):
    def test_a_claim_is_tried_acquired_and_released(self) -> None:
        claim = self.client.lock(self.name)
        self.assertRaisesRegex(RuntimeError, "earlier acquire", claim.release)
        claim.acquire()
        self.assertIs(claim.acquire(blocking=False), False)
        self.assertIs(claim.acquire(timeout="1ms"), False)
        self.assertRegex(claim.holder() or "", f":{os.getpid()}$")
        with self.assertRaises(tenure.NotAcquired) as refused:
            self.client.lock(self.name, wait=0).acquire()
        self.assertEqual(pickle.loads(pickle.dumps(refused.exception)).holders, (claim.holder(),))
        claim.release()
        claim.release()
        self.assertFalse(claim.locked())

    def test_a_second_release_does_not_end_the_grant_of_another_thread(self) -> None:
        claim = self.client.lock(self.name)
        claim.acquire()
        claim.release()
        with ThreadPoolExecutor(1) as other:
            lock = other.submit(claim.acquire).result()
            claim.release()
            self.assertTrue(lock.held)
            other.submit(claim.release).result()
        self.assertFalse(lock.held)

    def test_a_release_after_a_failed_try_does_not_end_the_grant_of_another_thread(self) -> None:
        claim = self.client.lock(self.name)
        with ThreadPoolExecutor(1) as other:
            lock = other.submit(claim.acquire).result()
        self.assertIs(claim.acquire(blocking=False), False)
        self.assertRaisesRegex(RuntimeError, "same thread", claim.release)
        self.assertTrue(lock.held)
        lock.release()

    def test_a_claim_does_not_report_the_release_of_a_detached_lock(self) -> None:
        claim = self.client.lock(self.name)
        claim.acquire().detach()
        self.assertRaisesRegex(tenure.TenureError, "detach", claim.release)

    def test_a_claim_forgets_a_lost_grant_unless_a_release_would_hit_another(self) -> None:
        claim = self.client.lock(self.name, shared=True, renew=False)
        first, second, third = (claim.acquire() for _ in range(3))
        for lost in (first, third):
            lost._lease.record_loss("test")
        fourth = claim.acquire()
        self.assertEqual(list(claim._acquired), [second, third, fourth])
        with self.assertLogs("tenure"):
            for lock in (first, second, third, fourth):
                lock.release()

    def test_a_pool_that_enters_and_leaves_blocks_ends_no_other_item(self) -> None:
        claim = self.client.take(self.name)
        for data in "ab":
            self.client.push(self.name, data, channel={"job": data})
        with ThreadPoolExecutor(1) as pool:
            items = [pool.submit(claim.__enter__).result() for _ in range(2)]
            leaving = pool.submit(claim.__exit__, None, None, None)
        self.assertRaisesRegex(RuntimeError, "which block", leaving.result)
        for item in items:
            item.done()

    def test_a_pool_that_enters_and_leaves_blocks_ends_a_lost_lock_first(self) -> None:
        claim = self.client.lock(self.name, shared=True)
        with ThreadPoolExecutor(1) as pool:
            lost, held = (pool.submit(claim.__enter__).result() for _ in range(2))
            lost._lease.record_loss("test")
            with self.assertLogs("tenure"), self.assertRaises(tenure.LockLost):
                pool.submit(claim.__exit__, None, None, None).result()
            self.assertTrue(held.held)
            pool.submit(claim.__exit__, None, None, None).result()

    def test_a_decorated_function_runs_under_the_lock(self) -> None:
        @self.client.lock(self.name)
        def look(field: str) -> Any:
            return self.view()[field]

        self.assertEqual((look("state"), self.view()["state"]), ("held", "free"))
        self.assertRaisesRegex(TypeError, "generator", self.client.lock("a"), lambda: (yield))

    def test_a_cancellation_ends_an_open_wait(self) -> None:
        claim = self.client.lock(self.name)
        with ThreadPoolExecutor() as threads, self.client.lock(self.name, ttl="1h"):
            waiting = threads.submit(claim.acquire)
            until(lambda: self.view()["waiting"])
            with suspended(60):  # it is a cancellation, although the patience has passed
                claim.cancel()
                self.assertRaisesRegex(tenure.NotAcquired, "cancelled", waiting.result, 25)

    def test_another_thread_ends_a_watch(self) -> None:
        states = self.client.watch(self.name)
        next(states)
        with ThreadPoolExecutor() as threads:
            rest = threads.submit(list, states)
            until(lambda: states._cancellation._wakers)
            states.close()
            self.assertEqual(rest.result(25), [])

    def test_a_block_that_ends_in_another_thread_ends_its_own_item(self) -> None:
        claim = self.client.take(self.name)

        @contextlib.contextmanager
        def job() -> Iterator[tenure.Item]:
            with contextlib.ExitStack() as stack:
                yield stack.enter_context(claim)

        for data in "ab":
            self.client.push(self.name, data, channel={"job": data})
        quick, slow = job(), job()
        with ThreadPoolExecutor(1) as other:
            finished, unfinished = other.submit(quick.__enter__).result(), slow.__enter__()
        quick.__exit__(None, None, None)
        self.assertEqual((finished.held, unfinished.held), (False, True))
        slow.__exit__(None, None, None)

    def test_an_item_has_one_outcome(self) -> None:
        self.client.push(self.name, "a")
        with self.client.take(self.name) as item:
            item.release()
            item.fail()
            self.assertRaisesRegex(tenure.TenureError, "cannot follow release", item.done)
        with self.client.take(self.name) as item:
            item.done()
            item.release()
            item.fail()


class Nesting(WithClient):
    def test_a_claim_inside_its_own_block_raises_at_once(self) -> None:
        @contextlib.contextmanager
        def wrapped() -> Iterator[None]:
            with self.client.lock([self.name, f"{self.name}2"]):
                yield

        waits = {None: "deadlock", "1h": "wait-timeout"}
        for outer in (self.client.lock(self.name), wrapped()):
            with outer:
                for wait, code in waits.items():
                    with self.assertRaises(tenure.Deadlock) as refused:
                        tenure.Client().lock(self.name, wait=wait, shared=True).acquire()
                    self.assertEqual(refused.exception.code, code)

    def test_a_claim_waits_for_a_block_that_was_handed_over(self) -> None:
        def close_later(stack: contextlib.ExitStack) -> None:
            with stack:
                until(lambda: self.view()["waiting"])

        with ThreadPoolExecutor(1) as other, self.assertLogs("tenure") as logs:
            stack = contextlib.ExitStack()
            stack.enter_context(self.client.lock(self.name))
            other.submit(close_later, stack)
            self.client.lock(self.name).acquire().release()
        self.assertIn("which it has taken itself", "".join(logs.output))

    def test_a_block_that_may_end_meanwhile_is_no_certain_deadlock(self) -> None:
        def rows() -> Iterator[None]:
            with self.client.lock(self.name):
                yield

        inner = self.client.lock(self.name)
        with self.assertLogs("tenure"):
            for _ in rows():
                self.assertIs(inner.acquire(timeout="1ms"), False)
            with self.client.lock(self.name, renew=False):
                self.assertIs(inner.acquire(timeout="1ms"), False)

    def test_an_exit_stack_re_enters_a_lock_in_a_loop(self) -> None:
        claim = self.client.lock(self.name, reentrant=True, wait=0)
        with contextlib.ExitStack() as stack:
            self.assertEqual(len({stack.enter_context(claim).fence for _ in range(2)}), 1)

    def test_a_lock_is_re_entered_by_its_own_name(self) -> None:
        with (
            self.client.lock({"user": self.name}) as outer,
            self.client.lock(outer.name, reentrant=True, wait=0) as inner,
        ):
            self.assertEqual(inner.fence, outer.fence)

    def test_an_adopted_lock_is_re_entered_only_in_its_mode(self) -> None:
        writer = self.client.lock(self.name, reentrant=True)
        modes: list[dict[str, Any]] = [{"shared": True}, {"capacity": 2}, {}]
        for mode in modes:
            token = self.client.lock(self.name, **mode).acquire().detach()
            with self.client.adopt(self.name, token), contextlib.ExitStack() as stack:
                with contextlib.suppress(tenure.TenureError):
                    stack.callback(writer.acquire().release)
                self.assertEqual(len(writer._acquired), not mode)

    def test_a_released_block_does_not_count(self) -> None:
        with self.client.lock(self.name) as first:
            first.release()
            with self.client.lock(self.name, reentrant=True) as second:
                self.assertGreater(second.fence, first.fence)

    def test_the_last_entry_releases(self) -> None:
        claim = self.client.lock(self.name, reentrant=True)
        first, second = claim.acquire(), claim.acquire()
        first.release()
        first.release()
        self.assertEqual((first.held, second.held, self.view()["state"]), (False, True, "held"))
        claim.release()
        self.assertEqual(self.view()["state"], "free")

    def test_a_re_entry_warns_of_a_longer_minimum_time_or_lock_delay(self) -> None:
        self.enterContext(mock.patch("tenure._steps._logged", set()))
        with self.client.lock(self.name, at_least="1s", lock_delay="1s"):
            for option in ("at_least", "lock_delay"):
                same: dict[str, Any] = {option: 1}
                longer: dict[str, Any] = {option: 2}
                with self.assertNoLogs("tenure"):
                    self.client.lock(self.name, reentrant=True, **same).acquire().release()
                with self.assertLogs("tenure") as logs:
                    self.client.lock(self.name, reentrant=True, **longer).acquire().release()
                self.assertRegex("".join(logs.output), f"{self.name}: .* cannot raise {option}")

    def test_a_re_entry_cannot_ask_for_more(self) -> None:
        with self.client.lock(self.name, shared=True), self.client.lock(self.name, shared=True):
            self.assertRaises(tenure.Deadlock, self.client.lock(self.name, reentrant=True).acquire)
        with self.client.lock(self.name):
            more = self.client.lock([self.name, f"{self.name}2"], reentrant=True)
            self.assertRaises(tenure.Deadlock, more.acquire)

    def test_only_a_mode_that_the_outer_one_excludes_is_a_deadlock(self) -> None:
        with self.client.lock(self.name, mode="cw") as outer:
            self.client.lock(self.name, mode="cr").acquire().release()
            with self.client.lock(self.name, mode="cr", reentrant=True) as inner:
                self.assertEqual(inner.fence, outer.fence)
            reader = self.client.lock(self.name, shared=True, reentrant=True)
            self.assertRaises(tenure.Deadlock, reader.acquire)

    def test_a_claim_for_any_lock_holds_only_the_one_that_it_got(self) -> None:
        names = [self.name, f"{self.name}2"]
        claim = self.client.lock(names, any=True)
        with claim as first:
            with self.client.lock(names[1], reentrant=True) as other:
                self.assertNotEqual(other.fence, first.fence)
            with claim:
                self.assertRaises(tenure.Deadlock, claim.acquire)

    def test_a_mode_from_further_fields_is_not_re_entered_as_exclusive(self) -> None:
        with self.client.lock(self.name, fields={"mode": "shared"}):
            self.assertFalse(self.client.lock(self.name, reentrant=True).acquire(blocking=False))

    def test_permits_are_taken_again_while_there_is_room(self) -> None:
        claim = self.client.lock(self.name, capacity=2)
        with claim, claim:
            self.assertRaises(tenure.Deadlock, claim.acquire)

    def test_the_next_job_of_a_pool_waits_for_the_block_of_the_last(self) -> None:
        first, second = (self.client.lock(self.name, reentrant=True) for _ in range(2))
        with ThreadPoolExecutor(1) as pool:
            lock = pool.submit(first.__enter__).result()
            waiting = pool.submit(second.__enter__)
            until(lambda: waiting.done() or self.view()["waiting"])
            first.__exit__(None, None, None)
        self.assertGreater(waiting.result().fence, lock.fence)
        second.__exit__(None, None, None)


class Options(WithClient):
    def test_a_path_or_a_value_cannot_change_the_structure_of_a_name(self) -> None:
        texts = ['ann", x="1', "a\\b\n", '"q"', "q", "{q=1}", "{q}", "any", "1f32", ".."]
        names: list[tenure.Name] = [{self.name: text} for text in texts]
        names += [tenure.path(text) for text in texts]
        with self.client.lock([*names, "{tenant}:7", "{user:1000}:cart", "{a"]) as lock:
            self.assertEqual(len(lock._lease.grant["all"]), len(names) + 3)
            self.assertTrue(self.client.inspect("{q=1}").state == "free")
            self.assertTrue(all(self.client.inspect(name).locked for name in names))
        self.assertFalse(self.client.inspect("{tenant}:7").locked)

    def test_a_block_knows_the_locks_that_it_got_from_a_pool(self) -> None:
        for name in (f"{self.name}/1", f"{self.name}/2"):
            self.client.request("POST", f"/v1/locks/{name}:write", {"labels": {"of": self.name}})
        with self.client.lock_from_pool({"of": self.name}, count=2, owner="ann") as lock:
            self.assertRaises(tenure.Deadlock, self.client.lock(lock.names[1], wait=1).acquire)
            with self.assertRaises(tenure.NotAcquired) as refused:
                self.client.lock(lock.name, wait=0).acquire()
        assert refused.exception.problem
        self.assertEqual(refused.exception.problem["holders"][0]["owner"], "ann")

    def test_each_of_several_locks_has_the_mode(self) -> None:
        names = [self.name, f"{self.name}2"]
        with self.client.lock(names, capacity=2), self.client.lock(names, capacity=2, wait=0):
            self.assertEqual(len(self.client.inspect(names[1]).holders), 2)

    def test_a_wrong_mix_of_options_is_named(self) -> None:
        mistakes: dict[str, dict[str, Any]] = {
            "not a mode": {"mode": "read"},
            "2 locks, but 1 modes": {"mode": ["ex"]},
            "two modes": {"mode": ["ex", "pr"]},
            "either `shared` or `mode`": {"mode": "ex", "shared": True},
            "never re-entrant": {"any": True, "reentrant": True},
            "cannot have wait_ms": {"fields": {"wait_ms": 1}},
        }
        for text, options in mistakes.items():
            self.assertRaisesRegex(ValueError, text, self.client.lock, ["a", "a"], **options)

    def test_each_kind_of_claim_passes_its_options_on(self) -> None:
        self.client.push(self.name, "a")
        more: dict[str, Any] = {"fields": {"holder": "eve"}, "timeout": "25s"}
        for claim in (
            self.client.lock(self.name, priority=1, tolerates={"a": 1}, **more),
            self.client.limits({"a": 1}, priority=1, **more),
            self.client.take(self.name, tolerates={"a": 1}, **more),
            self.client.campaign(self.name, "a", priority=1, tolerates={"a": 1}, **more),
        ):
            with claim as lock:
                self.assertEqual(lock._lease.grant["holder"], "eve")

    def test_mappings_select_channels_and_limits(self) -> None:
        odd = {f"k{self.name}": 'o"hara'}
        self.client.set_limit(self.name, group=odd, max=0)
        self.assertIs(self.client.limits(odd).acquire(blocking=False), False)
        self.client.remove_limit(self.name)
        self.client.push(self.name, "other")
        self.client.push(self.name, "odd", channel=odd)
        with self.client.take(self.name, selector=odd, wait=0) as item:
            self.assertEqual(item.data, b"odd")

    def test_a_detached_lock_is_adopted(self) -> None:
        for ttl in (None, "1h"):
            with self.client.lock(self.name, ttl=ttl) as first:
                token = first.detach()
            self.assertRaisesRegex(tenure.TenureError, "detach", first.release)
            with self.client.adopt(self.name, token) as second:
                self.assertEqual((second.fence, second.held), (first.fence, True))
                with suspended(3600):
                    self.assertEqual(second._lease.left() > 0, ttl is None)
            self.assertRaises(tenure.LockLost, self.client.adopt(self.name, token).acquire)

    def test_a_try_reports_that_its_owner_holds_the_lock(self) -> None:
        with self.client.lock(self.name, owner="ann"):
            self.assertRaises(tenure.Owned, self.client.lock(self.name, owner="ann").acquire, False)
            self.assertFalse(self.client.lock(self.name, owner="bob").acquire(False))

    def test_a_static_lock_has_no_minimum_time(self) -> None:
        for ttl in (None, "none"):
            self.assertRaises(ValueError, self.client.lock, self.name, ttl=ttl, at_least="1m")

    def test_the_release_of_a_lost_lock_keeps_its_minimum_time(self) -> None:
        lock = self.client.lock(self.name, at_least="1h", renew=False).acquire()
        with suspended(3600):
            self.assertFalse(lock.held)
        lock.release()
        states = (seen.state for seen in self.client.watch(self.name) if not seen.locked)
        self.assertEqual(next(states), "delayed")

    def test_the_release_of_a_lost_lock_does_not_skip_its_delay(self) -> None:
        lock = self.client.lock(self.name, lock_delay="1m", renew=False).acquire()
        with suspended(30):
            lock.release()
        self.assertEqual(self.view()["state"], "held")
        ask(f"locks/{self.name}:force-unlock", fence=lock.fence, hard=True, reason="test")
        self.assertEqual(self.view()["state"], "delayed")

    def test_a_delay_in_the_fields_is_not_skipped_either(self) -> None:
        lock = self.client.lock(self.name, fields={"lock_delay_ms": 60_000}, renew=False).acquire()
        with suspended(30):
            lock.release()
        self.assertEqual(self.view()["state"], "held")

    def test_a_raw_request_has_its_fields_and_errors(self) -> None:
        path = f"/v1/locks/{self.name} ü"
        grant = self.client.request("post", path, {"ttl": "1h"})
        found = self.client.request("GET", "/v1/locks", {"prefix": self.name, "stale": False})
        self.assertEqual([lock["lock"] for lock in found["locks"]], [grant["lock"]])
        self.assertRaises(tenure.NotAcquired, self.client.request, "POST", path, {"wait": "1ms"})
        self.assertFalse(self.client.request("DELETE", path, token=grant["token"])["already"])

    def test_a_raw_request_claims_in_a_session(self) -> None:
        session = self.client.request("POST", "/v1/sessions")
        secret, path = {"Lock-Session": session["secret"]}, f"/v1/sessions/{session['session']}"
        grant = self.client.request("POST", f"/v1/locks/{self.name}", {"seq": 1}, headers=secret)
        self.assertEqual(grant["session"], session["session"])
        self.client.request("POST", f"{path}:keepalive", headers=secret)
        self.client.request("DELETE", path, headers=secret)
        self.assertEqual(self.view()["state"], "free")

    def test_the_data_of_an_item_can_name_a_lock(self) -> None:
        data: Any = self.name.encode()
        with self.client.lock(data) as lock:
            self.assertEqual(lock.name, self.name)

    def test_a_blocked_log_handler_delays_no_loss(self) -> None:
        resumed, lost = threading.Event(), threading.Semaphore(0)
        self.addCleanup(resumed.set)
        self.enterContext(mock.patch.object(log, "handle", lambda record: resumed.wait()))
        locks = [self.client.lock(self.name, shared=True, renew=False).acquire() for _ in range(2)]
        for lock in locks:
            lock.on_lost(lost.release)
        with suspended(30):
            self.assertTrue(all(lost.acquire(timeout=10) for _ in locks))

    def test_a_lock_without_a_reference_is_no_longer_renewed(self) -> None:
        lost = threading.Event()
        with self.assertLogs("tenure") as logs:
            self.client.lock(self.name, ttl="1h").acquire().on_lost(lost.set)
            with suspended(1800):
                until(lambda: any("no reference" in line for line in logs.output))
            with suspended(3600):
                self.assertTrue(lost.wait(25))

    def test_a_check_can_refuse_a_revoked_grant(self) -> None:
        with self.client.lock(self.name, ttl="1h") as lock:
            self.assertTrue(self.client.verify(self.name, lock.fence, unless_revoked=True))
            fields = {"fence": lock.fence, "after": "1h", "reason": "a test"}
            self.client.request("POST", f"/v1/locks/{self.name}:revoke", fields)
            self.assertFalse(self.client.verify(self.name, lock.fence, unless_revoked=True))
            self.assertTrue(self.client.verify(self.name, lock.fence))
