"""Requests take turns for a bounded number of connections."""

import asyncio
import contextlib
import json
import math
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest import mock

import tenure
from support import WithClient, until
from tenure import _requests
from tenure._cluster.turns import Turns
from tenure._endings import Ending
from tenure._runtime.threads import Flag, current
from tenure._steps import Failed, Send, Signal, Sleep, Step, Steps
from tenure._transport.connections import Pool
from tenure._transport.sockets import TURNS
from test_core import Core, answer
from test_hosts import GEVENT


def occupy(turns: Turns, count: int = TURNS) -> list[Flag]:
    taken = [Flag() for _ in range(count)]
    assert all(turns.take(turn, False) for turn in taken)
    return taken


class Rules(Core):
    def setUp(self) -> None:
        super().setUp()
        self.turns = self.client._servers.turns(self, is_renewal=False)
        self.taken: list[Flag] = []
        # Until then, other requests are answered and keep all turns.
        self.busy_until = 0.0

    def step(self, step: Step) -> Any:
        result = super().step(step)
        if isinstance(step, Sleep) and step.signal and self.busy_until:
            self.client._servers.note_served(self.client._servers.configured()[0])
            if self.time >= self.busy_until:
                self.turns.end(self.taken.pop())
        return result

    def pushing(self, timeout: float | None = None) -> Steps[str]:
        return _requests.push(self.client._servers, self, "q", "data", timeout=timeout)

    def test_a_renewal_passes_the_queue_and_a_release_goes_first(self) -> None:
        lease = self.lease()
        pushes = [self.pushing() for _ in range(TURNS + 1)]
        self.assertEqual([type(next(push)) for push in pushes], [Send] * TURNS + [Sleep])
        self.assertIsInstance(next(lease.renew()), Send)
        release = Ending(lease).call("release")
        self.assertIsInstance(next(release), Sleep)
        pushes[0].close()
        self.assertIsInstance(next(pushes[-1]), Sleep)
        self.assertIsInstance(next(release), Send)

    def test_patience_timeout_and_key_count_from_the_turn(self) -> None:
        self.taken, self.busy_until = occupy(self.turns), 100
        self.script(None, answer())
        self.push()
        self.assertEqual(self.route(), [(100, "a"), (102, "b")])

    def test_a_lease_counts_from_its_first_attempt(self) -> None:
        self.taken, self.busy_until = occupy(self.turns), 100
        self.script(None, answer())
        left = self.lease(wait=1).left()
        self.assertAlmostEqual(self.time + left, 100 + 600 * 0.999 - 4)

    def test_a_long_poll_that_has_queued_is_repeated_like_any_other(self) -> None:
        self.taken, self.busy_until = occupy(self.turns), 1
        self.script(None, answer())
        self.perform(_requests.request(self.client._servers, self, "GET", "events?wait=5m"))
        self.assertEqual([server for _, server in self.route()], ["a", "b"])

    def test_the_queue_consumes_the_timeout_of_the_program(self) -> None:
        self.taken, self.busy_until = occupy(self.turns), 100
        self.assertRaises(tenure.Unavailable, self.perform, self.pushing(timeout=45))
        self.assertEqual(self.time, 45)

    def test_without_answers_a_queued_claim_fails_and_needs_no_withdrawal(self) -> None:
        self.taken = occupy(self.turns)
        self.assertRaisesRegex(tenure.Unavailable, "earlier requests", self.lease, wait="1h")
        self.assertEqual((self.time, self.attempts, len(self.queue)), (30, [], 0))

    def test_without_a_spare_file_a_claim_keeps_its_turn_and_waits_only_briefly(self) -> None:
        self.enterContext(mock.patch("tenure._cluster.turns.spare_files", lambda: 0))
        self.script(answer(202), Failed("cut"), answer(202), answer())
        self.lease()
        sent = [attempt.send for attempt in self.attempts]
        polls = [json.loads(send.body or b"")["ask_again"] for send in sent]
        self.assertEqual(polls, ["50ms", "2000ms"] * 2)
        self.assertEqual([bool(send.on_connected) for send in sent], [False, True] * 2)

    def test_the_turn_of_an_interrupted_request_is_not_lost(self) -> None:
        occupy(self.turns)
        self.push()
        self.assertEqual(self.time, 0)


@contextlib.contextmanager
def queueing() -> Iterator[threading.Event]:
    """Yields an event that a request sets when it finds no turn."""
    queued, take = threading.Event(), Turns.take

    def observed(turns: Turns, turn: Signal, is_urgent: bool) -> bool:
        if not (has_come := take(turns, turn, is_urgent)):
            queued.set()
        return has_come

    with mock.patch.object(Turns, "take", observed):
        yield queued


class Runtimes(WithClient):
    def test_a_queued_thread_can_be_cancelled(self) -> None:
        self.taken = occupy(self.client._servers.turns(current(), is_renewal=False))
        claim = self.client.lock(self.name)
        with queueing() as queued, ThreadPoolExecutor() as pool:
            waiting = pool.submit(claim.acquire)
            until(queued.is_set)
            claim.cancel()
            self.assertRaisesRegex(tenure.NotAcquired, "cancelled", waiting.result)

    def test_close_ends_a_queued_task(self) -> None:
        async def main(client: tenure.AsyncClient) -> None:
            self.taken = occupy(client._servers.turns(client._loops.current(), is_renewal=False))
            waiting = asyncio.create_task(client.lock(self.name).acquire())
            await asyncio.sleep(0)
            await client.close()
            self.assertRaisesRegex(tenure.NotAcquired, "closed", waiting.result)

        asyncio.run(main(tenure.AsyncClient(patience=math.inf)))

    def test_tasks_that_find_a_connection_do_not_queue(self) -> None:
        async def main() -> None:
            async with tenure.AsyncClient() as client:
                await asyncio.gather(client.leader(self.name), client.leader(self.name))
                with mock.patch("tenure._cluster.turns.TURNS", 1), queueing() as queued:
                    await asyncio.gather(client.leader(self.name), client.leader(self.name))
                self.assertFalse(queued.is_set())

        asyncio.run(main())

    def test_a_queued_task_gets_its_turn_in_the_next_round_of_the_loop(self) -> None:
        async def main() -> None:
            async with tenure.AsyncClient() as client:
                await client.leader(self.name)
                turns = client._servers.turns(client._loops.current(), is_renewal=False)
                taken = occupy(turns)
                queued = [asyncio.create_task(client.leader(self.name)) for _ in range(2)]
                await asyncio.sleep(0)
                turns.end(taken.pop())
                await asyncio.sleep(0)
                self.assertFalse(turns._others, "the first has passed the turn on")
                await asyncio.gather(*queued)

        asyncio.run(main())

    def test_long_polls_keep_no_turn(self) -> None:
        path = f"locks/{self.name}?wait=1m&mode=shared"
        self.enterContext(mock.patch("tenure._cluster.turns.TURNS", 1))
        self.enterContext(mock.patch("tenure._cluster.turns.spare_files", lambda: 0))

        async def two_tasks() -> None:
            async with tenure.AsyncClient() as client:
                await asyncio.gather(client.request("POST", path), client.request("POST", path))

        with ThreadPoolExecutor(3) as pool, tenure.Client().lock(self.name):
            threads = [pool.submit(self.client.request, "POST", path) for _ in range(2)]
            tasks = pool.submit(asyncio.run, two_tasks())
            until(lambda: self.view()["waiting"] == 4)
        self.assertEqual([each.result()["lock"] for each in threads], [self.name] * 2)
        tasks.result()

    def test_the_connections_of_a_crowd_stay_until_they_are_stale(self) -> None:
        pool, size = Pool(), 3 * TURNS
        send = Send(self.client._servers.urls[0], "127.0.0.1", None, "GET", "/readyz", {}, None, 60)
        for exchange in [pool.send(send) for _ in range(size)]:
            exchange.receive(60)
        idle = pool._idle(send)
        self.assertEqual(len(idle), size)
        send.failed_at = idle[-2].idle_since
        pool.send(send).receive(60)
        self.assertEqual(len(idle), 1)

    def test_a_burst_of_greenlets_finishes(self) -> None:
        text = """
            client = tenure.Client()
            gevent.joinall([gevent.spawn(client.leader, name) for _ in range(40)], raise_error=True)
        """
        for patch in ("patch_all()", "patch_all(thread=False)"):
            self.ends_silently(text, first=GEVENT.replace("patch_all()", patch))
