"""Withdraws the claims that the program has given up.

Closing the connection is not enough: a claim with a key keeps its position, and its grant.
"""

import math
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass

from .._errors import TenureError, Unavailable
from .._steps import Signal, Spawner, Steps, log_once
from .._time import now
from .messages import WITHDRAW, Request
from .retries import ask
from .servers import Servers

_QUEUE_MAX = 10_000
_GIVE_UP_AFTER = 60.0
# How many are open at a time while the servers answer. Otherwise it is one.
_JOBS_MAX = 8


@dataclass(slots=True)
class _Withdrawal:
    key: str
    deadline: float
    ended: Signal


class Withdrawals:
    """The queue of one client in one runtime. Like a lease, it has no mutex."""

    def __init__(self) -> None:
        self._queue: deque[_Withdrawal] = deque()
        # The job in each place. That in place 0 goes on while requests fail.
        self._jobs: dict[int, object] = {}

    def __len__(self) -> int:
        """How many wait for a job."""
        return len(self._queue)

    def add(self, servers: Servers, spawner: Spawner, key: str, is_static: bool) -> Signal:
        """Withdraws the claim with this key in the background, and then sets the result."""
        deadline = math.inf if is_static else now() + _GIVE_UP_AFTER
        withdrawal = _Withdrawal(key, deadline, spawner.new_signal())
        if len(self._queue) >= _QUEUE_MAX:
            _give_up(withdrawal, f"{_QUEUE_MAX} others wait for a server")
        else:
            self._queue.append(withdrawal)
            self.resume(servers, spawner)
        return withdrawal.ended

    def resume(self, servers: Servers, spawner: Spawner) -> None:
        """Starts the first job, if there is work and that job does not run."""
        self._start(servers, spawner, 0)

    def _start(self, servers: Servers, spawner: Spawner, place: int) -> None:
        # A job takes its place itself, since it may be cancelled before it begins.
        if self._queue and place not in self._jobs and place < _JOBS_MAX:
            spawner.spawn(self._work(servers, spawner, place), is_cleanup=True)

    def _work(self, servers: Servers, spawner: Spawner, place: int) -> Steps[None]:
        job, began = object(), now()

        def may_go_on() -> bool:
            return not place or servers.failed_at < began

        # The place is free whenever the job looks at the queue, so no new entry is overlooked.
        while self._queue and may_go_on() and self._jobs.setdefault(place, job) is job:
            try:
                is_answered = yield from self._withdraw_next(servers, spawner, may_go_on)
            finally:
                del self._jobs[place]
            if is_answered:
                self._start(servers, spawner, place + 1)
        if place:
            self.resume(servers, spawner)

    def _withdraw_next(
        self, servers: Servers, spawner: Spawner, may_go_on: Callable[[], bool]
    ) -> Steps[bool]:
        try:
            withdrawal = self._queue.popleft()
        except IndexError:  # another job has taken it
            return False
        request = Request("POST", WITHDRAW, key=withdrawal.key)
        request.deadline = lambda: withdrawal.deadline if may_go_on() else -math.inf
        try:
            yield from ask(servers, request, spawner)
        except Unavailable:
            if now() < withdrawal.deadline:
                self._queue.appendleft(withdrawal)
            else:
                _give_up(withdrawal, f"no server has answered for {_GIVE_UP_AFTER:.0f} s")
            return False
        except TenureError as error:
            is_old = error.code in ("not-found", "method-not-allowed", "unsupported")
            _give_up(withdrawal, "the servers need an upgrade for that" if is_old else str(error))
        except BaseException:
            self._queue.appendleft(withdrawal)
            raise
        withdrawal.ended.set()
        return True


def _give_up(withdrawal: _Withdrawal, why: str) -> None:
    withdrawal.ended.set()
    outcome = "ends with its wait or its ttl"
    if withdrawal.deadline == math.inf:
        outcome = "may hold a static lock, which needs `tenure force-unlock`"
    log_once(f"a cancelled claim is not withdrawn, and {outcome}: {why}")
