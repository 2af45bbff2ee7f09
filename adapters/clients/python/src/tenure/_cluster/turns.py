"""Bounds the attempts that are open at once. This is "Turns" of docs/internals/retries.md."""

import contextlib
import weakref
from collections import OrderedDict

from .._steps import Signal
from .._transport.background import can_wait_for_others

# Each needs a connection. A renewal may also need a thread.
REQUESTS_MAX, RENEWALS_MAX = 32, 64


class Turns:
    """A request's signal stands for its turn. Without a mutex, a race may admit a few too many."""

    def __init__(self, count: int) -> None:
        self._count = count
        # Weak, because the exception of a signal handler can keep a request from calling `end`.
        self._taken = weakref.WeakSet[Signal]()
        self._urgent, self._others = OrderedDict[Signal, None](), OrderedDict[Signal, None]()

    def take(self, turn: Signal, is_urgent: bool) -> bool:
        """Returns whether the turn has come. If not, it is queued, and set when it comes."""
        is_free = len(self._taken) < self._count and not self._urgent and not self._others
        if is_free or not can_wait_for_others():
            self._taken.add(turn)
            return True
        if turn not in self._taken:
            (self._urgent if is_urgent else self._others)[turn] = None
            self._admit()
        return turn in self._taken

    def end(self, turn: Signal) -> None:
        """Passes the turn on, or leaves the queue."""
        self._urgent.pop(turn, None)
        self._others.pop(turn, None)
        self._taken.discard(turn)
        self._admit()

    def are_scarce(self) -> bool:
        """Whether over half of the turns are taken."""
        return len(self._taken) > self._count / 2

    def _admit(self) -> None:
        while (queue := self._urgent or self._others) and len(self._taken) < self._count:
            with contextlib.suppress(KeyError):  # another thread has emptied the queue
                turn, _ = queue.popitem(last=False)
                self._taken.add(turn)
                turn.set()
