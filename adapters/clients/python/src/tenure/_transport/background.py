"""Blocking calls in threads of their own. The program's work may have filled any shared pool."""

import copy
import os
import socket
import sys
import threading
from collections.abc import Callable

from .._steps import Failed, Join, Signal, Spawner, Steps
from .._time import now


def start_thread(work: Callable[[], object], name: str) -> bool:
    """Starts a daemon thread, unless the interpreter exits or the system has none left."""
    if sys.is_finalizing():
        return False
    try:
        threading.Thread(target=work, name=name, daemon=True).start()
    except RuntimeError:
        return False
    return True


def can_wait_for_others() -> bool:
    """False at the exit, which stops other threads, and if a lock would block all greenlets."""
    has_greenlets = socket.socket.__module__.startswith(("gevent", "eventlet"))
    blocks_all = has_greenlets and type(threading.Lock()).__module__ == "_thread"
    return not blocks_all and not sys.is_finalizing()


class Background:
    """One call, for which any number of requests may wait. It may raise `Failed`."""

    def __init__(self, call: Callable[[], None]) -> None:
        self.began = now()
        self._call, self._pid = call, os.getpid()
        self._failure: Failed | None = None
        self._has_ended = False
        self._waiting: set[Signal] = set()
        self._has_thread = start_thread(self._run, "tenure-lookup")

    def is_running(self) -> bool:
        """Whether a thread of this process is still at work on it."""
        return self._has_thread and not self._has_ended and self._pid == os.getpid()

    def wait(self, spawner: Spawner, seconds: float, what: str) -> Steps[None]:
        """Raises `Failed` unless the call succeeds in time."""
        signal = spawner.new_signal()
        self._waiting.add(signal)
        try:
            if self.is_running():
                yield Join(signal, seconds)
            elif not self._has_ended:
                self._run()
        finally:
            self._waiting.discard(signal)
        if not self._has_ended:
            raise Failed(f"no answer from {what}", "timeout", is_unapplied=True)
        if self._failure:
            raise copy.copy(self._failure)

    def _run(self) -> None:
        try:
            self._call()
        except Failed as failure:
            self._failure = copy.copy(failure)  # without its frames
        finally:
            self._has_ended = True
            for signal in self._waiting.copy():
                signal.set()
