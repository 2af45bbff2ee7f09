"""Runs each framework's example in its real server or worker, which inherits the test server."""

import contextlib
import http.client
import os
import re
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import pytest
import tenure.testing

README = Path(__file__).resolve().parents[3] / "adapters/clients/python/README.md"
# It only ends a test that hangs.
SECONDS = 120
# More than FastAPI has threads.
REQUESTS = 60

# `charge` reports whether it runs under the lock, and lasts until the test lets it end.
COMMON = """
import tenure
client = control = tenure.Client()
control.inspect("cart/7")  # forked workers inherit a connection

def report(event):
    control.push("events", f"{event} {'locked' if control.inspect('cart/7').locked else 'free'}")

def charge(cart):
    report(f"charging {cart}")
    control.take("proceed").acquire().done()
"""
FASTAPI = """
from fastapi import FastAPI
app = FastAPI()
EXAMPLE
"""
# Like a middleware with a timeout, which passes when the test says so.
CANCELLING = """
import asyncio

async def app(scope, receive, send, inner=app):
    if scope["type"] == "http":
        request = asyncio.create_task(inner(scope, receive, send))
        async with tenure.AsyncClient() as own:
            await (await own.take("cancel").acquire()).done()
            request.cancel()
            await own.push("cancelled", "")
        await asyncio.wait([request])
"""
DJANGO = """
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.db import transaction
from django.http import HttpResponse
from django.urls import path

database = {"ENGINE": "django.db.backends.sqlite3", "NAME": "db", "ATOMIC_REQUESTS": True}
settings.configure(ROOT_URLCONF="shop", ALLOWED_HOSTS=["*"], DATABASES={"default": database})
app = get_asgi_application()

def charge(cart, work=charge):
    transaction.on_commit(lambda: report("committed"))
    work(cart)
    return HttpResponse()
EXAMPLE
urlpatterns = [path("carts/<int:cart>", check_out)]
"""
CELERY = """
from celery import Celery, signals
folders = {"data_folder_in": "broker", "data_folder_out": "broker"}
app = Celery(broker="filesystem://", broker_transport_options=folders)
EXAMPLE
signals.worker_ready.connect(lambda **_: [check_out.delay(7) for _ in range(2)], weak=False)
signals.task_retry.connect(lambda **_: control.push("retries", "retry"), weak=False)
signals.task_success.connect(lambda **_: control.push("results", "success"), weak=False)
"""

tenure.testing.isolate()
client = tenure.Client()


@pytest.fixture(autouse=True)
def project(tenure_server: str, tmp_path: Path) -> Iterator[None]:
    with contextlib.chdir(tmp_path):
        yield


def write_application(framework: str, template: str) -> None:
    [example] = re.findall(f"```python {framework}\n(.*?)```", README.read_text(), re.S)
    Path("shop.py").write_text(COMMON + template.replace("EXAMPLE", example))


@contextlib.contextmanager
def running(arguments: str, *descriptors: int) -> Iterator[None]:
    command = [sys.executable, "-m", *arguments.split()]
    with subprocess.Popen(command, pass_fds=descriptors, start_new_session=True) as process:
        try:
            yield
        finally:
            os.killpg(process.pid, signal.SIGKILL)


@contextlib.contextmanager
def serving() -> Iterator[Callable[[], Future[int]]]:
    """Yields a function that begins a request, whose result is the status."""

    def post() -> int:
        host, port = listener.getsockname()
        connection = http.client.HTTPConnection(host, port, timeout=SECONDS)
        with contextlib.closing(connection):
            connection.request("POST", "/carts/7")
            return connection.getresponse().status

    with (
        ThreadPoolExecutor(REQUESTS) as pool,
        socket.create_server(("127.0.0.1", 0)) as listener,
        running(f"uvicorn shop:app --fd {listener.fileno()}", listener.fileno()),
    ):
        yield lambda: pool.submit(post)


def next_of(queue: str) -> str:
    with client.take(queue, wait=SECONDS) as item:
        return item.data.decode()


def test_fastapi_serves_more_waiters_than_it_has_threads() -> None:
    write_application("fastapi", FASTAPI)
    with serving() as post:
        requests = [post() for _ in range(REQUESTS)]
        for _ in requests:
            assert next_of("events") == "charging 7 locked"
            assert not client.take("events").acquire(blocking=False), "two charge at once"
            client.push("proceed", "")
        assert [request.result() for request in requests] == [200] * REQUESTS


def test_fastapi_keeps_the_lock_of_a_cancelled_request_until_its_thread_ends() -> None:
    write_application("fastapi", FASTAPI + CANCELLING)
    with serving() as post:
        post()
        assert next_of("events") == "charging 7 locked"
        client.push("cancel", "")
        next_of("cancelled")
        post()
        while not client.inspect("cart/7").waiting:
            assert not client.take("events").acquire(blocking=False), "two charge at once"
        client.push("proceed", "")
        assert next_of("events") == "charging 7 locked"


def test_django_refuses_a_second_request_and_commits_under_the_lock() -> None:
    write_application("django", DJANGO)
    with serving() as post:
        first = post()
        assert next_of("events") == "charging 7 locked"
        assert post().result() == 409
        client.push("proceed", "")
        assert next_of("events") == "committed locked"
        assert first.result() == 200
        assert not client.inspect("cart/7").locked


def test_celery_retries_a_task_whose_lock_another_process_holds() -> None:
    write_application("celery", CELERY)
    Path("broker").mkdir()
    with running("celery --app shop worker --pool prefork --concurrency 2"):
        assert next_of("retries") == "retry"
        for _ in range(2):
            assert next_of("events") == "charging 7 locked"
            client.push("proceed", "")
            assert next_of("results") == "success"
        assert not client.inspect("cart/7").locked
