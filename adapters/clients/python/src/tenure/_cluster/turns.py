"""Bounds handshakes and open files. This is "Turns" of docs/internals/retries.md."""

import contextlib
import weakref
from collections import OrderedDict

from .._steps import Signal
from .._transport.background import can_wait_for_others
from .._transport.sockets import TURNS, spare_files

# The turns of all clients whose attempt has a spare file.
_with_spare_file = weakref.WeakSet[Signal]()


class Turns:
    """A request's signal stands for its turn. Without a mutex, a race may admit a few too many."""

    def __init__(self) -> None:
        # Weak, because the exception of a signal handler can keep a request from calling `end`.
        self._taken = weakref.WeakSet[Signal]()
        self._urgent, self._others = OrderedDict[Signal, None](), OrderedDict[Signal, None]()

    def take(self, turn: Signal, is_urgent: bool) -> bool:
        """Returns whether the turn has come. If not, it is queued, and set when it comes."""
        is_free = len(self._taken) < TURNS and not self._urgent and not self._others
        if is_free or not can_wait_for_others():
            self._taken.add(turn)
            return True
        if turn not in self._taken:
            (self._urgent if is_urgent else self._others)[turn] = None
            self._admit()
        return turn in self._taken

    def end(self, turn: Signal) -> None:
        """Gives up the turn and its spare file, or leaves the queue."""
        self._urgent.pop(turn, None)
        self._others.pop(turn, None)
        _with_spare_file.discard(turn)
        self.pass_on(turn)

    def pass_on(self, turn: Signal) -> None:
        """Gives up only the turn."""
        self._taken.discard(turn)
        self._admit()

    def take_spare_file(self, turn: Signal) -> bool:
        """Returns whether one was left."""
        if len(_with_spare_file) < spare_files():
            _with_spare_file.add(turn)
        return turn in _with_spare_file

    def _admit(self) -> None:
        while (queue := self._urgent or self._others) and len(self._taken) < TURNS:
            with contextlib.suppress(KeyError):  # another thread has emptied the queue
                turn, _ = queue.popitem(last=False)
                self._taken.add(turn)
                turn.set()
