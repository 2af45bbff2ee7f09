"""How the test helpers find their program, and keep tests away from the configured cluster."""

import asyncio
import os
import subprocess
import sys
import tempfile
import unittest
import warnings
from pathlib import Path
from unittest import mock

import tenure.testing
from support import URL, WithClient, ask, only


class Program(unittest.TestCase):
    def fails_with(self, kind: type[Exception], message: str) -> None:
        with self.assertRaisesRegex(kind, message), tenure.testing.server():
            pass

    def test_the_variable_goes_before_the_path_and_that_before_the_wheel(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(only(PATH=str(folder / "path")))

        def add(name: str, text: str) -> None:
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text)
            (folder / name).chmod(0o755)

        self.fails_with(FileNotFoundError, "tenure_bin")
        add("lib/tenure_bin-1.dist-info/RECORD", "../bin/tenure,,\n")
        add("bin/tenure", "#!/bin/sh\necho of the wheel")
        self.enterContext(mock.patch("sys.path", [str(folder / "lib"), *sys.path]))
        self.fails_with(RuntimeError, "of the wheel")
        add("path/tenure", "#!/bin/sh\necho in the path")
        self.fails_with(RuntimeError, "in the path")
        os.environ["TENURE"] = "/none-such"
        self.fails_with(FileNotFoundError, "none-such")


class Redirection(WithClient):
    """The server at `URL` plays the real cluster."""

    def test_without_it_an_earlier_client_keeps_its_cluster_and_warns_once(self) -> None:
        strict = tenure.Client()
        with tenure.testing.server(), warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            for intended in (tenure.Client(), tenure.Client(URL)):
                intended.inspect(self.name)
            self.assertEqual(caught, [])
            with self.client.lock(self.name):
                self.assertTrue(self.client.inspect(self.name).locked)
                self.assertEqual(self.view()["state"], "held")
            self.assertEqual([URL in str(each.message) for each in caught], [True])
            warnings.simplefilter("error")
            with self.assertLogs("tenure", "WARNING"):
                strict.inspect(self.name)

    def test_claims_move_and_return_but_grants_and_given_urls_stay(self) -> None:
        claim = self.client.lock(self.name, wait=0, reentrant=True)
        with claim as real:
            with tenure.testing.server(redirect=True) as url:
                self.assertEqual(self.client.urls, (url,))
                self.assertFalse(claim.locked())
                self.assertTrue(tenure.Client(URL).inspect(self.name).locked)
                with claim:
                    self.assertTrue(tenure.Client(url).inspect(self.name).locked)
                real.renew()
                later = self.client.lock(self.name)
                with tenure.testing.server() as inner:
                    self.assertEqual((self.client.urls, tenure.Client().urls), ((url,), (inner,)))
            self.assertTrue(claim.locked() and later.locked())

    def test_a_client_keeps_its_holder_and_its_own_zone_but_not_its_key(self) -> None:
        with only(TENURE_URLS=URL, TENURE_ZONE="prod", TENURE_API_KEY="tnr_" + "a" * 40):
            ann, bob = tenure.Client(holder="ann"), tenure.Client(holder="bob", zone="shop")
        with tenure.testing.server(redirect=True), ann.lock("a"), bob.lock("a", wait=0):
            self.assertEqual(tenure.Client().inspect("a").holder, "ann")
            self.assertEqual(tenure.Client(zone="shop").inspect("a").holder, "bob")

    def test_an_async_client_moves_while_it_has_connections(self) -> None:
        async def main() -> None:
            async with tenure.AsyncClient() as client, client.lock(self.name):
                with tenure.testing.server(redirect=True):
                    self.assertFalse((await client.inspect(self.name)).locked)
                    async with client.lock(self.name, wait=0):
                        self.assertTrue(self.client.inspect(self.name).locked)

        asyncio.run(main())


PROJECT = """
import sys
assert "tenure" not in sys.modules, "gevent could not patch first"
import pytest, tenure

client = tenure.Client()
assert client.inspect(NAME).locked is False  # it has connected

@client.lock(NAME, at_least="10h", wait=0)
def send_mail():
    with client.take(NAME, wait=0) as item:
        return item.data

@pytest.fixture(scope="session", autouse=True)
def application():
    client.push(NAME, "start")
    yield
    client.push(NAME, "stop")

def test_other():
    client.push(NAME, "other")

@pytest.mark.parametrize("data", [b"first", b"second"])
def test_mail(tenure_server, data):
    assert client.urls == (tenure_server,)
    client.push(NAME, data)
    assert send_mail() == data
"""


class Pytest(WithClient):
    def items_after(self, *arguments: str) -> list[str]:
        """Runs pytest for a developer who is logged in. Returns the real cluster's items."""
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "tenure").mkdir()
        (folder / "tenure/client.toml").write_text(f'endpoints = ["{URL}"]')
        (folder / "test_project.py").write_text(f"NAME = {self.name!r}{PROJECT}")
        self.client.push(self.name, "real")
        run = subprocess.run(
            [sys.executable, "-m", "pytest", "-Werror", "--assert=plain", *arguments],
            cwd=folder,
            env=os.environ | {"TENURE_URLS": "", "XDG_CONFIG_HOME": str(folder)},
            capture_output=True,
            text=True,
        )
        self.assertEqual(run.returncode, 0, run.stdout + run.stderr)
        return [item["data"] for item in ask(f"queues/{self.name}/items")["items"]]

    def test_a_run_with_the_fixture_leaves_the_cluster_unchanged(self) -> None:
        self.assertEqual(self.items_after(), ["real"])
        self.assertEqual(self.view()["state"], "free")

    def test_a_run_without_the_fixture_is_not_redirected(self) -> None:
        self.assertCountEqual(self.items_after("-k", "other"), ["real", "start", "other", "stop"])
