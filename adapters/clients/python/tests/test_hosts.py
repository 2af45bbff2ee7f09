"""The blocking client in programs that fork, patch, interrupt and exit."""

import os
import signal
import socket

from support import URL, WithClient, until

NO_FORK_WARNING = "import warnings; warnings.filterwarnings('ignore', '.*fork')"
GEVENT = f"from gevent import monkey; monkey.patch_all(); import gevent; {NO_FORK_WARNING}"


class Hosts(WithClient):
    def test_the_blocking_client_needs_no_event_loop(self) -> None:
        self.ends_silently("""
            import sys
            with tenure.Client().lock(name): pass
            assert not {"asyncio", "aiohttp"} & sys.modules.keys()
        """)

    def test_an_async_client_serves_one_loop_after_another(self) -> None:
        self.ends_silently("""
            import asyncio
            client = tenure.AsyncClient()
            for _ in range(2):
                asyncio.run(asyncio.run(client.lock(name, wait=0).acquire()).release())
        """)

    def test_greenlets_take_turns_and_fork(self) -> None:
        text = """
            client, turns = tenure.Client(), []
            def work():
                with client.lock(name) as lock:
                    turns.append(lock.fence)
                    gevent.sleep(0)
                    turns.append(lock.fence)
            gevent.joinall([gevent.spawn(work) for _ in range(5)], raise_error=True)
            assert turns == sorted(turns) and len(set(turns)) == 5
            child = os.fork()
            work()
            assert not child or os.waitpid(child, 0)[1] == 0
        """
        self.ends_silently(text, first=GEVENT)

    def test_tls_follows_a_late_patch_of_gevent(self) -> None:
        self.ends_silently("""
            import warnings; warnings.simplefilter("ignore")
            from tenure._transport.tls import Trust, tls_context
            tls_context(Trust())
            from gevent import monkey, ssl; monkey.patch_all()
            assert isinstance(tls_context(Trust()), ssl.SSLContext)
        """)

    def test_an_interrupted_wait_leaves_the_queue(self) -> None:
        with self.client.lock(self.name):
            program = self.program("tenure.Client().lock(name).acquire()")
            until(lambda: self.view()["waiting"])
            program.send_signal(signal.SIGINT)
            self.assertTrue(program.communicate()[1].endswith("KeyboardInterrupt\n"))
            until(lambda: not self.view()["waiting"])

    def test_the_end_of_an_event_loop_withdraws_its_claims(self) -> None:
        with self.client.lock(self.name):
            self.ends_silently("""
                import asyncio
                from tenure import _grants
                _grants._WITHDRAWAL_WAIT = 0
                async def main():
                    client = tenure.AsyncClient()
                    waiting = asyncio.create_task(client.lock(name).acquire())
                    async for state in client.watch(name):
                        if state.waiting: break
                    waiting.cancel()
                    await asyncio.wait([waiting])
                asyncio.run(main())
            """)
            self.assertEqual(self.view()["waiting"], 0)

    def test_the_exit_reports_a_withdrawal_that_no_server_has_confirmed(self) -> None:
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        claim = f"('127.0.0.1:{silent.getsockname()[1]}').lock(name).acquire(timeout=0)"
        for call in (f"tenure.Client{claim}", f"asyncio.run(tenure.AsyncClient{claim})"):
            program = self.program(f"""
                import asyncio, contextlib
                from tenure._runtime import loops, threads
                loops.CLOSE_WAIT = threads.CLOSE_WAIT = 0.1
                with contextlib.suppress(tenure.Unavailable): {call}
            """)
            self.assertRegex(program.communicate(timeout=25)[1], "^no server has confirmed 1 .*\n$")

    def test_the_os_error_of_a_signal_handler_is_not_retried(self) -> None:
        with self.client.lock(self.name):
            for error in ("TimeoutError('timed out')", "OSError(62, 'timed out')"):
                program = self.program(f"""
                    def expire(*_): raise {error}
                    signal.signal(signal.SIGALRM, expire)
                    tenure.Client().lock(name).acquire()
                """)
                until(lambda: self.view()["waiting"])
                program.send_signal(signal.SIGALRM)
                self.assertTrue(program.communicate(timeout=25)[1].endswith("timed out\n"))

    def test_a_time_limit_of_gevent_is_not_retried(self) -> None:
        text = """
            import contextlib
            with contextlib.suppress(TimeoutError), gevent.Timeout(0.1, TimeoutError("too slow")):
                tenure.Client().lock(name).acquire()
        """
        with self.client.lock(self.name):
            self.ends_silently(text, first=GEVENT)

    def test_gevent_may_leave_the_threads_as_they_are(self) -> None:
        text = """
            import threading
            claim = tenure.Client().lock(name, shared=True)
            mine, other = claim.acquire(), gevent.spawn(claim.acquire).get()
            claim.release()
            assert other.held and not mine.held
            thread = threading.Thread(target=other.release)
            thread.start()
            thread.join()
        """
        self.ends_silently(text, first=GEVENT.replace("patch_all()", "patch_all(thread=False)"))

    def test_a_signal_handler_may_release_at_any_line(self) -> None:
        self.ends_silently("""
            import itertools, sys
            client = tenure.Client()
            for line in itertools.count():
                lock, lines = client.lock(name, wait=0).acquire(), itertools.count()
                def trace(frame, event, argument):
                    if event == "line" and next(lines) == line:
                        lock.release()
                    return trace
                sys.settrace(trace)
                lock.wait_lost(0)
                sys.settrace(None)
                if lock.held:
                    break
            assert line > 10
        """)

    def test_a_finalizer_in_the_thread_of_the_timer_does_not_block_it(self) -> None:
        self.ends_silently("""
            import threading
            client, used = tenure.Client(), threading.Event()
            lock, threads = client.lock(name).acquire(), []
            client._servers.traceparent = lambda: threads.append(threading.current_thread().name)
            other = tenure.Client().lock(name + "2").acquire()
            def finalize():
                lock.release()
                used.set()
            other._lease.on_alarm, other._lease.alarm = finalize, 0
            other._lease.runtime.watch(other._lease)
            used.wait()
            assert "tenure-timer" not in threads
        """)
        self.assertEqual(self.view()["state"], "free")

    def test_a_suspended_generator_does_not_disturb_the_exit(self) -> None:
        text = """
            def rows():
                with tenure.Client().lock(name):
                    yield
            reader = rows()
            next(reader)
        """
        self.ends_silently(text)
        self.assertEqual(self.view()["state"], "free")
        self.ends_silently(text, first=GEVENT)

    def test_a_forked_child_has_its_own_timer_and_not_the_locks_of_its_parent(self) -> None:
        text = """
            import logging, sys, threading
            logging.disable()
            client, lost = tenure.Client(), threading.Event()
            with client.lock(name) as lock:
                lock.on_lost(lambda: os._exit(1))
                if not os.fork():
                    client.lock(name + "2", ttl=1, renew=False).acquire().on_lost(lost.set)
                    sys.exit(lock.held or not lost.wait(20))
                assert os.wait()[1] == 0
        """
        self.ends_silently(text, first=NO_FORK_WARNING)

    def test_a_forked_child_keeps_no_connection_of_its_parent_open(self) -> None:
        blocking = "tenure.Client(url).lock(name).acquire()"
        in_loop = "asyncio.run(tenure.AsyncClient(url).lock(name).acquire())"
        for scheme, claim, while_connecting in (
            ("http", blocking, True),
            ("https", blocking, False),
            ("http", in_loop, True),
        ):
            with self.subTest(scheme=scheme, claim=claim):
                server = self.enterContext(socket.create_server(("127.0.0.1", 0)))
                server.settimeout(25)
                text = f"""
                    import asyncio, sys
                    url = "{scheme}://127.0.0.1:{server.getsockname()[1]}"
                    children = []
                    def fork():
                        children[:] = children or [os.fork()]
                        if not children[0]:
                            print(os.getpid(), file=sys.stderr, flush=True)
                            signal.pause()
                    if {while_connecting}:
                        sys.addaudithook(lambda event, _: event == "socket.connect" and fork())
                    signal.signal(signal.SIGUSR1, lambda *_: fork() or signal.pause())
                    {claim}
                """
                program = self.program(text, first=NO_FORK_WARNING)
                connection = self.enterContext(server.accept()[0])
                connection.recv(1)
                program.send_signal(signal.SIGUSR1)
                assert program.stderr
                self.addCleanup(os.kill, int(program.stderr.readline()), signal.SIGKILL)
                connection.setblocking(False)
                with self.assertRaises(BlockingIOError):  # the parent is still connected
                    while connection.recv(4096):
                        pass
                program.kill()
                connection.settimeout(5)
                while connection.recv(4096):
                    pass

    def test_a_thread_that_outlives_the_main_thread_finds_servers_by_name(self) -> None:
        self.ends_silently(f"""
            import threading
            def work():
                threading.main_thread().join()
                with tenure.Client("localhost:{URL.rpartition(":")[2]}").lock(name): pass
            threading.Thread(target=work).start()
        """)
