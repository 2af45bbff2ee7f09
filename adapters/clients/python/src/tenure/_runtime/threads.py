"""Runs the core in the calling thread, and its background work in daemon threads.

Signal handlers, finalizers and the exit of the interpreter can run while any thread is at any
line. So nothing here holds a mutex, and every wait for another thread has a timeout.
"""

import atexit
import contextlib
import math
import os
import sys
import threading
import weakref
from collections.abc import Callable

from .._cluster.servers import Servers
from .._cluster.withdrawals import Withdrawals
from .._endings import CLEANUP_WAIT
from .._lease import Lease
from .._steps import (
    CLOSE_WAIT,
    Cancelled,
    Join,
    Receive,
    Result,
    Send,
    Sleep,
    Step,
    Steps,
    log,
    log_unfinished,
)
from .._time import now
from .._transport.background import start_thread
from .._transport.connections import Pool, patched_gevent
from .timer import TICK, Timer


class Flag:
    """Wakes one waiting thread. Unlike `threading.Event`, a signal handler may set it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()

    def set(self) -> None:
        """Ends the present or the next wait."""
        with contextlib.suppress(RuntimeError):
            self._lock.release()

    def wait(self, seconds: float) -> bool:
        """Returns whether the flag was set, and clears it."""
        return self._lock.acquire(timeout=-1 if seconds == math.inf else max(seconds, 0))


class Cancellation:
    """Ends the waits of other threads."""

    def __init__(self) -> None:
        self.is_set = False
        self._wakers: set[Callable[[], None]] = set()

    def set(self) -> None:
        """Ends present and later waits."""
        self.is_set = True
        for wake in self._wakers.copy():
            wake()

    def during(
        self, wait: Callable[[float], Result], seconds: float, wake: Callable[[], None]
    ) -> Result:
        """Calls `wait`, which `wake` ends early."""
        self._wakers.add(wake)
        try:
            if not self.is_set:
                result = wait(seconds)
                if not self.is_set:
                    return result
        except Exception:
            if not self.is_set:
                raise
        finally:
            self._wakers.discard(wake)
        raise Cancelled


class Threads:
    """The connections and the timer of one process."""

    has_threads = True

    def __init__(self) -> None:
        self._pid = os.getpid()
        self._pool = Pool()
        self._timer = Timer()
        self._timer_thread: dict[None, threading.Thread] = {}
        self._tick_now = Flag()
        self._cleanups: set[Flag] = set()
        self._withdrawals = weakref.WeakKeyDictionary[Servers, Withdrawals]()

    def run(
        self,
        steps: Steps[Result],
        cancellation: Cancellation | None = None,
        deadline: float = math.inf,
    ) -> Result:
        """Performs the steps of an operation. After `deadline` it is closed with `Cancelled`."""
        try:
            step = next(steps)
            while deadline == math.inf or _shorten(step, deadline - now()):
                try:
                    if cancellation and cancellation.is_set and not isinstance(step, Join):
                        raise Cancelled
                    result = self._perform(step, cancellation)
                except BaseException as error:
                    step = steps.throw(error)
                else:
                    step = steps.send(result)
            raise Cancelled
        except StopIteration as stop:
            value: Result = stop.value
            return value
        finally:
            steps.close()

    def _perform(self, step: Step, cancellation: Cancellation | None) -> object:
        if isinstance(step, Send):
            return self._pool.send(step)
        if isinstance(step, Receive):
            exchange = step.exchange
            if cancellation:
                return cancellation.during(exchange.receive, step.seconds, exchange.interrupt)
            return exchange.receive(step.seconds)
        if isinstance(step, Sleep):
            flag = step.signal or Flag()
            return (cancellation or Cancellation()).during(flag.wait, step.seconds, flag.set)
        return step.signal.wait(step.seconds)

    def finish(self, steps: Steps[None]) -> None:
        """Runs the end of a lease, which in a finalizer must delay neither timer nor exit."""
        if sys.is_finalizing():
            # Modules, or the hub of gevent, may be gone. The lock then ends with its ttl.
            with contextlib.suppress(Exception, Cancelled):
                self.run(steps, None, now() + CLEANUP_WAIT)
        elif self._timer_thread.get(None) is threading.current_thread():
            self.spawn(steps, is_cleanup=True)
        else:
            self.run(steps)

    def spawn(
        self, steps: Steps[None], *, is_cleanup: bool = False, is_optional: bool = False
    ) -> Flag:
        """Runs an operation in a new thread. Without one, it gets a moment in this thread."""
        ended = Flag()

        def work(deadline: float = math.inf) -> None:
            try:
                self.run(steps, None, deadline)
            except Cancelled:
                pass
            except Exception:
                if not sys.is_finalizing():
                    log.exception("an operation in the background failed")
            finally:
                self._cleanups.discard(ended)
                ended.set()

        if is_cleanup:
            self._cleanups.add(ended)
        if not start_thread(work, "tenure") and not is_optional:
            work(now() + CLEANUP_WAIT)
        return ended

    def new_signal(self) -> Flag:
        """A signal that is not set."""
        return Flag()

    def withdrawals(self, servers: Servers) -> Withdrawals:
        """The queue of this client."""
        return self._withdrawals.setdefault(servers, Withdrawals())

    def caller(self) -> object:
        """The running thread or greenlet."""
        if sys.is_finalizing():
            return threading.main_thread()
        return gevent.getcurrent() if (gevent := patched_gevent()) else threading.current_thread()

    def watch(self, lease: Lease) -> None:
        """Adds a lease to the timer, whose thread starts with the first one."""
        if self._timer.add(lease):
            self._tick_now.set()
        if not self._timer_thread and not start_thread(self._keep_time, "tenure-timer"):
            log.warning("cannot start a thread, so the lock %s is not renewed", lease.grant["lock"])

    def unwatch(self, lease: Lease) -> None:
        """Removes a lease from the timer."""
        self._timer.remove(lease)

    def _keep_time(self) -> None:
        # The thread registers itself: a signal can interrupt its starter, and several may start.
        thread = threading.current_thread()
        if self._timer_thread.setdefault(None, thread) is thread:
            while self._pid == os.getpid():  # a greenlet lives on in a forked child
                try:
                    self._timer.tick(self)
                except Exception:
                    log.exception("the timer of the locks failed, and goes on")
                    self._timer.next_tick = now() + TICK
                self._tick_now.wait(self._timer.next_tick - now())

    def wait_for_cleanups(self) -> None:
        """Gives the releases and withdrawals in the background a moment."""
        deadline = now() + CLOSE_WAIT
        while (cleanups := self._cleanups.copy()) and now() < deadline:
            cleanups.pop().wait(deadline - now())
        log_unfinished(len(self._cleanups) + sum(map(len, self._withdrawals.copy().values())))


def _shorten(step: Step, left: float) -> bool:
    """Fits a step into the time that is left. Returns whether any is."""
    if isinstance(step, Send):
        step.timeout = min(step.timeout, left)
    else:
        step.seconds = min(step.seconds, left)
    return left > 0


_runtimes: dict[int, Threads] = {}


def current() -> Threads:
    """The runtime of this process. A forked child must not use its parent's connections."""
    pid = os.getpid()
    return _runtimes.get(pid) or _runtimes.setdefault(pid, Threads())


atexit.register(lambda: current().wait_for_cleanups())
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_runtimes.clear)
