"""How the test helpers find their program, and keep tests away from the configured cluster."""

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

    def test_the_variable_goes_before_the_wheel_and_that_before_the_path(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(only(PATH=str(folder / "path")))

        def add(name: str, text: str) -> None:
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text)
            (folder / name).chmod(0o755)

        self.fails_with(FileNotFoundError, "tenure_bin")
        add("path/tenure", "#!/bin/sh\necho in the path")
        self.fails_with(RuntimeError, "in the path")
        add("lib/tenure_bin-1.dist-info/RECORD", "../bin/tenure,,\n")
        add("bin/tenure", "#!/bin/sh\necho of the wheel")
        self.enterContext(mock.patch("sys.path", [str(folder / "lib"), *sys.path]))
        self.fails_with(RuntimeError, "of the wheel")
        os.environ["TENURE"] = "/none-such"
        self.fails_with(FileNotFoundError, "none-such")


class WithoutIsolation(WithClient):
    def test_an_earlier_client_keeps_its_cluster_and_warns_once(self) -> None:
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


PRELUDE = """
import asyncio, atexit, os, subprocess, sys
from unittest import mock
assert "tenure" not in sys.modules, "gevent could not patch first"
import pytest, tenure.testing

client, from_settings = tenure.Client(holder="ann"), tenure.Client(URL)

def command(*words):
    return subprocess.run([os.environ.get("TENURE", "tenure"), *words], capture_output=True)

def assert_refused():
    for each in (client, from_settings):
        for use in (lambda: each.push("q", "stray"), each.lock("a").acquire):
            with pytest.raises(tenure.TenureError, match="isolated"):
                use()
    assert b"isolated" in command("ls").stderr
"""
ISOLATED = """
held = client.lock("held", reentrant=True).acquire()
tenure.testing.isolate()
assert_refused()
atexit.register(assert_refused)
os.environ["TENURE_LOCK_PREFIX"] = "own"

@client.lock("daily", at_least="10h", wait=0)
def send_mail():
    with client.take("q", wait=0) as item:
        return item.data

@pytest.mark.parametrize("data", [b"first", b"second"])
def test_each_has_an_empty_server(tenure_server, data):
    from_settings.push("q", data)
    assert send_mail() == data

def test_without_the_fixture():
    assert_refused()
    mock.create_autospec(client)

def test_all_meet_in_the_configured_zone(tenure_server):
    async def holder():
        async with tenure.AsyncClient() as other:
            return (await other.inspect("a")).holder

    assert command("acquire", "b", "--ttl=10m").returncode == 0 and client.inspect("b").locked
    with client.lock("a"), mock.patch("tenure._settings.sources.Ca"):
        assert asyncio.run(holder()) == "ann"
        for options in ({"zone": ZONE}, {"ca": "ca.pem"}, {"api_key": "tnr_" + "a" * 40}):
            assert tenure.Client(**options).inspect("a").holder == "ann"
    assert os.environ["TENURE_LOCK_PREFIX"] == "own"

def test_a_child(tenure_server):
    text = f"import tenure; tenure.Client('{URL}', zone='shop').push('q', 'child')"
    text += "; tenure.Client(ignore_isolation=True).push('q', 'real child')"
    subprocess.run([sys.executable, "-c", text], check=True)
    with tenure.Client(zone="shop").take("q", wait=0) as item:
        assert item.data == b"child"

def test_the_newest_server_counts_unless_another_is_named(tenure_server):
    with tenure.testing.server() as inner:
        assert client.urls + tenure.Client(tenure_server).urls == (inner, tenure_server)

def test_deliberate_clients_and_old_grants_stay(tenure_server):
    for urls in (URL, None):
        tenure.Client(urls, ignore_isolation=True).push("q", "real")
    assert not client.inspect("held").locked
    held.renew()
    held.release()

def test_a_deliberate_client_keeps_its_key(monkeypatch):
    monkeypatch.setenv("TENURE_API_KEY", "tnr_" + "a" * 40)
    with tenure.testing.server(), pytest.raises(tenure.TenureError, match="unauthenticated"):
        assert command("ls").returncode == 0
        tenure.Client(ignore_isolation=True).inspect("a")
"""
ONLY_THE_FIXTURE = """
def test_forgot():
    assert_refused()

def test_with(tenure_server):
    client.push("q", "test")
"""
OWN_FIXTURE = """
@pytest.fixture
def tenure_server():
    return URL

def test_it(tenure_server):
    client.push("q", "real")
"""


class Pytest(WithClient):
    """The server at `URL` plays the real cluster."""

    def output_of(self, project: str, *arguments: str) -> str:
        """Runs pytest for a developer who is logged in to a zone."""
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        ask(f"zones/{self.name}", "PUT")
        (folder / "tenure").mkdir()
        (folder / "tenure/client.toml").write_text(f'endpoints = ["{URL}"]\nzone = "{self.name}"')
        constants = f"URL, ZONE = {URL, self.name}"
        (folder / "test_a.py").write_text(constants + PRELUDE + project)
        run = subprocess.run(
            [sys.executable, "-m", "pytest", "--assert=plain", *arguments],
            cwd=folder,
            env=os.environ | {"TENURE_URLS": "", "XDG_CONFIG_HOME": str(folder)},
            capture_output=True,
            text=True,
        )
        self.assertEqual((run.returncode, run.stderr), (0, ""), run.stdout)
        return run.stdout

    def real_items(self) -> list[str]:
        return [item["data"] for item in ask(f"zones/{self.name}/queues/q/items")["items"]]

    def test_only_deliberate_clients_leave_an_isolated_suite(self) -> None:
        self.output_of(ISOLATED, "-Werror")
        self.assertCountEqual(self.real_items(), ["real child", "real", "real"])

    def test_the_fixture_isolates_even_if_its_test_is_not_selected(self) -> None:
        self.output_of(ONLY_THE_FIXTURE, "test_a.py::test_forgot", "-k", "forgot")

    def test_the_fixture_asks_for_isolation_from_the_start(self) -> None:
        self.assertIn("isolate() in conftest.py", self.output_of(ONLY_THE_FIXTURE))

    def test_a_suite_with_its_own_fixture_of_that_name_is_unchanged(self) -> None:
        self.output_of(OWN_FIXTURE, "-Werror")
        self.assertEqual(self.real_items(), ["real"])
