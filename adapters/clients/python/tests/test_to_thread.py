"""Threads that work under a lock of `AsyncClient`."""

import asyncio
import contextlib
import threading
import unittest
import uuid
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import tenure
from support import URL, force


class ToThread(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        self.loop = asyncio.get_running_loop()
        self.loop.set_debug(False)
        self.client = await self.enterAsyncContext(tenure.AsyncClient(URL))
        self.name = uuid.uuid4().hex
        self.began, self.may_end = asyncio.Event(), threading.Event()
        self.addCleanup(self.may_end.set)

    def work(self, lock: tenure.AsyncLock) -> None:
        self.lock = lock
        self.loop.call_soon_threadsafe(self.began.set)
        self.may_end.wait()

    async def block(self) -> None:
        async with self.client.lock(self.name) as lock:
            await lock.to_thread(self.work, lock)

    async def is_locked(self) -> bool:
        return (await self.client.inspect(self.name)).locked

    async def test_it_passes_arguments_results_and_errors_while_the_lock_is_held(self) -> None:
        async with self.client.lock(self.name) as lock:
            self.assertEqual(await lock.to_thread(str.split, "a,b", sep=","), ["a", "b"])
            with self.assertRaises(ValueError):
                await lock.to_thread(int, "ff")
        with self.assertRaises(tenure.LockLost):
            await lock.to_thread(self.fail)

    async def test_no_cancellation_releases_the_lock_under_its_thread(self) -> None:
        task = asyncio.create_task(self.block())
        await self.began.wait()
        for _ in range(3):
            task.cancel()
            self.assertTrue(await self.is_locked() and self.lock.held)
        self.may_end.set()
        await asyncio.wait([task])
        self.assertTrue(task.cancelled())
        async with self.client.lock(self.name, wait="25s"):
            pass

    async def test_a_loss_is_raised_when_the_thread_has_ended(self) -> None:
        task = asyncio.create_task(self.block())
        await self.began.wait()
        force(self.lock)
        with self.assertLogs("tenure"), contextlib.suppress(tenure.LockLost):
            await self.lock.renew()
        self.assertFalse(await self.is_locked() or self.lock._lease.is_ended or task.done())
        self.may_end.set()
        with self.assertRaises(tenure.LockLost):
            await task

    async def test_each_ending_waits_for_the_thread_of_another_task(self) -> None:
        for verb in ("release", "done", "fail"):
            self.began.clear()
            self.may_end.clear()
            await self.client.push(self.name + verb, "data")
            item = await self.client.take(self.name + verb).acquire()
            thread = asyncio.create_task(item.to_thread(self.work, item))
            await self.began.wait()
            end: Callable[[], Awaitable[None]] = getattr(item, verb)
            ending = asyncio.ensure_future(end())
            await asyncio.sleep(0)
            self.assertTrue(item.held, verb)
            ending.cancel()
            self.may_end.set()
            await asyncio.wait([thread, ending])
            self.assertTrue(ending.cancelled())
            self.assertFalse(item.held)

    async def test_a_cancelled_call_that_has_no_thread_yet_never_runs(self) -> None:
        self.loop.set_default_executor(ThreadPoolExecutor(1))
        self.loop.run_in_executor(None, self.may_end.wait)
        work = mock.Mock()
        with self.assertRaises(TimeoutError):
            async with self.client.lock(self.name) as lock, asyncio.timeout(0):
                await lock.to_thread(work)
        self.assertFalse(await self.is_locked())
        self.may_end.set()
        await asyncio.to_thread(work.assert_not_called)
