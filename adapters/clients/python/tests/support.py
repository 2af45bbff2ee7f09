"""What the tests share. They need a server at TENURE_URLS."""

import contextlib
import json
import os
import subprocess
import sys
import textwrap
import time
import unittest
import urllib.request
import uuid
from collections.abc import Callable, Iterator
from typing import Any
from unittest import mock

import tenure
from tenure._runtime.threads import current

URL = os.environ["TENURE_URLS"]
# Variables with which a client sees neither a login nor the machine's file.
NO_FILES = {"XDG_CONFIG_HOME": os.devnull, "TENURE_CLIENT_FILE": os.devnull}
os.environ.update(NO_FILES)
PEM = "-----BEGIN CERTIFICATE-----\nMII\n-----END CERTIFICATE-----\n"


def only(**variables: str) -> contextlib.AbstractContextManager[object]:
    """Replaces all variables."""
    return mock.patch.dict(os.environ, NO_FILES | variables, clear=True)


def ask(path: str, method: str | None = None, **fields: object) -> Any:
    body = json.dumps(fields).encode() if fields else None
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(urllib.request.Request(f"{URL}/v1/{path}", body, method=method)) as answer:
        return json.load(answer)


def force(lock: tenure.Lock | tenure.AsyncLock) -> None:
    ask(f"locks/{lock.name}:force-unlock", fence=lock.fence, hard=True, reason="test")


def until(look: Callable[[], object]) -> None:
    """Gives up before a ticket or a lock with the default ttl would end by itself."""
    end = time.monotonic() + 25
    while not look():
        assert time.monotonic() < end, "it did not happen"
        time.sleep(0.05)


@contextlib.contextmanager
def suspended(seconds: float) -> Iterator[None]:
    """Shows the clocks of a machine that was suspended."""
    clock = time.clock_gettime
    with mock.patch(
        "time.clock_gettime", lambda kind: clock(kind) + seconds * (kind == time.CLOCK_BOOTTIME)
    ):
        yield
    current()._tick_now.set()  # the timer may have planned its next tick by the other clock


class WithClient(unittest.TestCase):
    """A test with a blocking client, and a name of its own."""

    def setUp(self) -> None:
        self.client, self.name = tenure.Client(), uuid.uuid4().hex

    def view(self) -> Any:
        return ask(f"locks/{self.name}")

    def program(self, text: str, first: str = "") -> subprocess.Popen[str]:
        """Starts a program that has `name`. It runs `first` before it imports the client."""
        head = "import os, signal, tenure\nsignal.signal(signal.SIGINT, signal.default_int_handler)"
        source = f"{first}\n{head}\nname = '{self.name}'\n{textwrap.dedent(text)}"
        command = [sys.executable, "-c", source]
        program = self.enterContext(subprocess.Popen(command, stderr=subprocess.PIPE, text=True))
        self.addCleanup(program.kill)
        return program

    def ends_silently(self, text: str, first: str = "") -> None:
        program = self.program(text, first)
        self.assertEqual((program.communicate(timeout=25)[1], program.returncode), ("", 0))
