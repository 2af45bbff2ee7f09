"""The files `client.toml`, and the servers that get an API key."""

import asyncio
import contextlib
import dataclasses
import functools
import hashlib
import os
import shutil
import socketserver
import ssl
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path
from typing import Any
from unittest import mock

import tenure
from support import PEM, only, until
from tenure._cluster import trust
from tenure._cluster.retries import _Rounds
from tenure._settings import files
from tenure._settings.credentials import authority_of
from tenure._steps import Response, Send
from tenure._transport import tls
from tenure._transport.connections import fetch_chain
from tenure.testing import _free_port, _without_settings
from test_core import Core, answer
from test_learned import naming

KEY, OTHER_KEY = "tnr_secret_aa", "tnr_other_bb"
PROGRAM = shutil.which(os.environ.get("TENURE") or "tenure") or "tenure"


class WithFiles(unittest.TestCase):
    def setUp(self) -> None:
        super().setUp()
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.login, self.machine = self.home / ".config/tenure/client.toml", self.home / "etc.toml"
        self.login.parent.mkdir(parents=True)
        self.enterContext(mock.patch.object(files, "MACHINE_FILE", self.machine))
        self.enterContext(only(HOME=str(self.home), XDG_CONFIG_HOME="", TENURE_CLIENT_FILE=""))


class OnWindows(WithFiles):
    def test_the_file_of_the_machine_gets_a_warning_unless_it_is_named(self) -> None:
        self.machine.write_text('zone = "shop"')
        self.enterContext(mock.patch("sys.platform", "win32"))
        named = mock.patch.dict(os.environ, TENURE_CLIENT_FILE=str(self.machine))
        with named, self.assertNoLogs("tenure"):
            list(files.settings_files(lambda: True))
        with self.assertLogs("tenure"):
            self.assertEqual([it.zone for it in files.settings_files(lambda: True)], ["shop"])


def settings(*urls: str, **options: Any) -> tuple[object, ...]:
    client = tenure.Client(urls or None, **options)
    found = client._servers.settings
    return client.urls[0], found.api_key and found.api_key.current(), found.zone


class Files(WithFiles, Core):
    def test_each_setting_comes_from_the_first_source_that_has_it(self) -> None:
        (self.home / "job.key").write_text(KEY)
        self.machine.write_text('endpoints = ["m:7601"]\napi_key = "@job.key"\nzone = "m"')
        self.assertEqual(settings(), ("https://m:7600", KEY, "m"))
        self.login.write_bytes(
            b"\xef\xbb\xbfendpoints = 'x:1'\r\nurls = 'l:80, k'\r\nzone = ''\r\n"
        )
        with self.assertLogs("tenure") as logs:
            self.assertEqual(settings(), ("https://l:80", KEY, "m"))
        self.assertIn("the empty `zone` is ignored", logs.output[0])
        os.environ.update(TENURE_ENDPOINTS="v:7601", TENURE_ZONE="v")
        self.assertEqual(settings(), ("https://v:7600", KEY, "v"))
        self.assertEqual(settings("a", zone="a"), ("https://a:7600", KEY, "a"))

    def test_discovery_is_a_switch(self) -> None:
        def is_on(**options: Any) -> bool:
            return tenure.Client("a", **options)._servers.settings.has_discovery

        self.assertTrue(is_on())
        for value in ("false", "'No'", "'off'", "0"):
            self.machine.write_text(f"discovery = {value}")
            self.assertFalse(is_on())
        os.environ["TENURE_DISCOVERY"] = " On\n"
        self.assertEqual((is_on(), is_on(discovery=False)), (True, False))
        os.environ["TENURE_DISCOVERY"] = "perhaps"
        self.assertRaisesRegex(ValueError, "TENURE_DISCOVERY must be", is_on)

    def test_a_file_about_another_cluster_is_skipped(self) -> None:
        self.login.write_text(f'endpoints = ["localhost:7601"]\napi_key = "{KEY}"\nzone = "l"')
        with self.assertLogs("tenure") as logs:
            self.assertEqual(settings("a", api_key=OTHER_KEY)[1:], (OTHER_KEY, None))
        self.assertIn("its zone l does not apply", logs.output[0])
        self.assertEqual(settings("a", api_key="tnr_mine_AA")[2], "l")
        self.assertEqual(settings("localhost:9000")[1:], (None, "l"))
        self.assertEqual(settings("localhost:9000", api_key=OTHER_KEY)[2], None)
        self.assertEqual(settings("a", api_key="tnr_withoutauthority")[2], "l")
        for port in (7600, 7601):
            self.assertEqual(settings(f"localhost:{port}")[1:], (KEY, "l"))

    def test_a_file_that_lists_the_address_gives_its_zone_during_a_key_rotation(self) -> None:
        self.machine.write_text(f'endpoints = ["m:7601"]\napi_key = "{KEY}"\nzone = "m"')
        self.assertEqual(settings("a", "m", api_key=OTHER_KEY)[1:], (OTHER_KEY, "m"))

    def test_a_skipped_zone_causes_a_warning_although_another_file_gives_one(self) -> None:
        self.login.write_text(f'api_key = "{KEY}"\nzone = "l"')
        self.machine.write_text('zone = "m"')
        with self.assertLogs("tenure"):
            self.assertEqual(settings("a", api_key=OTHER_KEY)[2], "m")

    def push_without_zones(self, urls: str, is_dev: bool = True, **options: Any) -> None:
        members = naming(dev=is_dev).members
        unknown = dataclasses.replace(answer(404, code="unknown-zone"), members=members)
        self.serve = lambda send: unknown if "/zones/" in send.target else answer()
        self.client = tenure.Client(urls, **options)
        self.push()

    def test_only_an_unlisted_development_server_replaces_the_zone_of_a_file(self) -> None:
        self.machine.write_text('endpoints = "localhost:7601"\nzone = "m"')
        with self.assertLogs("tenure") as logs:
            self.push_without_zones("localhost:9000")
        self.assertRegex(logs.output[0], "zone m of .*etc.toml")
        self.push()
        self.assertEqual(len(self.attempts), 3)
        refused = functools.partial(
            self.assertRaisesRegex, tenure.TenureError, "unknown-zone", self.push_without_zones
        )
        refused("localhost:9000", is_dev=False)
        refused("localhost:9000", zone="m")
        for urls in ("localhost:7600", "a", "localhost:9000 a"):
            refused(urls)

    def test_a_temporary_server_has_no_zone_of_a_login(self) -> None:
        self.login.write_text('zone = "l"')
        with _without_settings():
            self.assertEqual(settings("localhost:9000")[2], "default")

    def test_a_key_file_is_read_only_if_it_matters(self) -> None:
        self.machine.write_text('urls = ["m"]\napi_key = "@missing.key"')
        self.assertEqual(settings(api_key=KEY)[:2], ("https://m:7600", KEY))
        self.assertEqual(settings("localhost")[1], None)
        self.assertRaisesRegex(ValueError, "etc.toml: `api_key`.*missing.key", settings)

    def test_a_refused_request_is_repeated_if_its_key_was_replaced_meanwhile(self) -> None:
        file = self.home / "job.key"
        file.write_text(KEY)
        self.client = tenure.Client("a", api_key=f"@{file}")

        def replace_key(send: Send) -> Response:
            file.write_text(OTHER_KEY)
            return answer(401, code="unauthenticated")

        self.serve = replace_key
        self.assertRaisesRegex(tenure.TenureError, "unauthenticated", self.lease)
        self.assertEqual(self.headers("Authorization"), [f"Bearer {KEY}", f"Bearer {OTHER_KEY}"])

    def test_replaced_files_are_found_after_a_change_of_directory(self) -> None:
        self.enterContext(mock.patch("tenure._settings.credentials.tls_context"))
        key, ca = self.home / "job.key", self.home / "ca.crt"
        key.write_text(KEY)
        ca.write_text(PEM)
        with contextlib.chdir(self.home):
            found = tenure.Client("a", api_key="@job.key", ca="ca.crt")._servers.settings
        key.write_text(OTHER_KEY)
        ca.write_text(2 * PEM)
        assert found.api_key and found.ca
        found.ca.reload()
        self.assertEqual(found.api_key.current(), OTHER_KEY)
        self.assertEqual(found.ca.trust.authorities, 2 * PEM)

    def test_which_files_count(self) -> None:
        self.login.write_text('zone = "l"')
        os.environ["XDG_CONFIG_HOME"] = "relative"
        self.assertEqual(settings("a")[2], "l")
        self.login.unlink()
        self.login.mkdir()  # even root cannot read that
        self.assertRaisesRegex(ValueError, "cannot read .*client.toml", settings, "a")
        self.assertRaisesRegex(ValueError, "cannot read .*client.toml", settings, zone="z")
        self.assertEqual(settings("a", zone="z")[2], "z")
        self.login.rmdir()
        self.machine.mkdir()
        self.assertRaisesRegex(ValueError, "cannot read .*etc.toml", settings)
        os.environ["TENURE_CLIENT_FILE"] = str(self.home / "missing")
        self.assertRaisesRegex(ValueError, "TENURE_CLIENT_FILE names", settings, "a", zone="z")

    def test_a_closed_folder_is_an_error_unless_it_is_the_home(self) -> None:
        denied = PermissionError(13, "Permission denied")
        self.enterContext(mock.patch.object(files, "read_file", side_effect=denied))
        self.assertRaisesRegex(ValueError, "cannot read .*client.toml", settings)
        with (
            self.assertLogs("tenure") as logs,
            mock.patch("os.stat", side_effect=denied),
            self.assertRaisesRegex(ValueError, "cannot read .*etc.toml"),
        ):
            settings()
        self.assertIn("may not enter", logs.output[0])

    def test_a_mistake_names_its_file_and_no_secret(self) -> None:
        texts = [f"api_key = {KEY}", f"api_key = '@{KEY}'", f"urls = ['{KEY}']", "urls = [1]"]
        texts += ["zone = 7", "api_key = 'secret'", f"[{KEY}]\n[{KEY}]", "discovery = 2"]
        texts += ["[default]\nzone = 'a'", "a.b.zone = 'a'", "[[a]]\nurls = 'a'", "[zone]"]
        saved = [text.encode() for text in texts] + [b"zone = '\xfc'", "zone".encode("utf-16-le")]
        for data in saved:
            self.machine.write_bytes(data)
            with self.assertRaisesRegex(ValueError, "etc.toml", msg=data) as refused:
                settings()
            self.assertNotIn("secret", str(refused.exception))

    def test_an_unknown_key_is_named(self) -> None:
        self.machine.write_text('endpoint = "a"\npatience = 30\n[table]\na = [1]')
        with self.assertLogs("tenure") as logs:
            settings()
        self.assertRegex("".join(logs.output), "`endpoint` is ignored.*`patience`.*`table`")

    def test_a_key_that_was_issued_with_tls_uses_it_on_loopback(self) -> None:
        key = "tnr_715c1a55_aa"
        self.assertEqual(settings("localhost", api_key=key)[0], "https://localhost:7600")
        self.assertEqual(settings("http://localhost", api_key=key)[0], "http://localhost")

    def test_a_key_from_a_file_goes_without_tls_only_where_the_file_says_so(self) -> None:
        self.login.write_text(f'urls = ["http://a:80", "https://b:80"]\napi_key = "{KEY}"')
        with self.assertLogs("tenure") as logs:
            for host in "abc":
                self.client = tenure.Client(f"http://{host}:80")
                self.push()
        self.assertEqual(self.headers("Authorization"), [f"Bearer {KEY}", None, None])
        self.assertIn("not sent to http://b:80", logs.output[0])


class SecureServer:
    """A development server with TLS, and the key of a user."""

    def __init__(self, ending: contextlib.ExitStack) -> None:
        self.data = Path(ending.enter_context(tempfile.TemporaryDirectory()))
        self.port = _free_port()
        self.address = f"127.0.0.1:{self.port}"
        self._process = self._serve()
        ending.callback(self._stop)
        until(lambda: (self.data / "token.key").exists())
        self.key = self.operate("user", "add", "ann", "--allow", "lock *").strip()

    def _serve(self) -> subprocess.Popen[bytes]:
        words = ["serve", "--dev", "--tls", "--port", str(self.port), "--data", str(self.data)]
        quiet = subprocess.DEVNULL
        return subprocess.Popen([PROGRAM, *words], stdout=quiet, stderr=quiet)

    def _stop(self) -> None:
        self._process.kill()
        self._process.wait()

    def restart(self) -> None:
        """Makes the server read its token key at once."""
        self._stop()
        self._process = self._serve()
        self.operate("user", "ls")

    def operate(self, *words: str) -> str:
        place = ["--root", str(self.data), "--endpoints", f"127.0.0.1:{self.port + 1}"]
        return subprocess.check_output(
            [PROGRAM, *words, *place], text=True, stderr=subprocess.DEVNULL
        )

    def chain(self) -> list[bytes]:
        return fetch_chain("127.0.0.1", self.port, 25)


def user_at(address: str, **options: Any) -> object:
    """The user that the server sees. Both clients must agree."""

    async def with_asyncio() -> Any:
        return await tenure.AsyncClient(address, **options).request("GET", "/v1/me")

    trust._authorities.clear()
    try:
        user = asyncio.run(with_asyncio())["user"]
    except tenure.TenureError as error:
        user = error.code
    trust._authorities.clear()
    try:
        assert user == tenure.Client(address, **options).request("GET", "/v1/me")["user"]
    except tenure.TenureError as error:
        assert user == error.code, error
    return user


class Authorities(WithFiles):
    """A server that gets a key of another cluster answers `unauthenticated`."""

    one: SecureServer
    other: SecureServer

    @classmethod
    def setUpClass(cls) -> None:
        ending = cls.enterClassContext(contextlib.ExitStack())
        cls.one, cls.other = SecureServer(ending), SecureServer(ending)

    def let_system_trust(self, server: SecureServer) -> None:
        file = self.home / "system.crt"
        file.write_text(ssl.DER_cert_to_PEM_cert(server.chain()[-1]))
        os.environ["SSL_CERT_FILE"] = str(file)
        tls._tls_context.cache_clear()
        self.addCleanup(tls._tls_context.cache_clear)

    def test_an_address_and_a_key_are_enough(self) -> None:
        self.assertEqual(user_at(self.one.address, api_key=self.one.key), "ann")
        self.assertEqual(user_at(f"localhost:{self.one.port + 1}", api_key=self.one.key), "ann")
        self.assertEqual(user_at(self.other.address, api_key=self.one.key), "unavailable")

    def test_what_worked_is_remembered(self) -> None:
        user_at(self.one.address, api_key=self.one.key)
        with mock.patch.object(trust, "fetch_chain") as fetch:
            tenure.Client(self.one.address, api_key=self.one.key).inspect("a")
        fetch.assert_not_called()

    def test_it_is_not_enough_to_show_the_authority(self) -> None:
        with mock.patch.object(trust, "fetch_chain", return_value=self.one.chain()):
            self.assertEqual(user_at(self.other.address, api_key=self.one.key), "unavailable")

    def test_with_a_ca_the_authority_of_the_key_does_not_count(self) -> None:
        ca = ssl.DER_cert_to_PEM_cert(self.other.chain()[-1])
        self.assertEqual(user_at(self.one.address, api_key=self.one.key, ca=ca), "unavailable")

    def test_the_system_vouches_only_for_a_key_that_is_meant_for_the_address(self) -> None:
        self.let_system_trust(self.other)
        self.enterContext(mock.patch("tenure._settings.sources.is_loopback", return_value=False))
        self.assertEqual(user_at(self.other.address, api_key=self.one.key), "unauthenticated")
        self.login.write_text(f'api_key = "{self.one.key}"')
        self.assertEqual(user_at(self.other.address), "unavailable")
        self.assertEqual(user_at(self.one.address), "ann")
        self.login.write_text(f'api_key = "{self.one.key}"\nurls = "{self.other.address}"')
        self.assertEqual(user_at(self.other.address), "unauthenticated")

    def test_the_system_is_asked_again_when_a_proxy_refuses_the_internal_name(self) -> None:
        names: list[str | None] = []

        def refuse(connection: object, name: str | None, context: object) -> int:
            names.append(name)
            return ssl.ALERT_DESCRIPTION_UNRECOGNIZED_NAME

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.sni_callback = refuse
        proxy = socketserver.TCPServer(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.enterContext(proxy)
        proxy.socket = context.wrap_socket(proxy.socket, server_side=True)
        threading.Thread(target=proxy.serve_forever, args=(0.01,)).start()
        self.addCleanup(proxy.shutdown)
        url, authority = f"https://127.0.0.1:{proxy.server_address[1]}", authority_of(self.one.key)
        remembered = tls.find_authority(self.one.chain(), authority)
        assert remembered
        self.enterContext(mock.patch.object(_Rounds, "_is_hopeless", return_value=True))  # no retry
        self.enterContext(mock.patch("tenure._cluster.attempts.Attempts.timeout", return_value=25))
        for call in (
            lambda: tenure.Client(url, api_key=self.one.key).inspect("a"),
            lambda: asyncio.run(tenure.AsyncClient(url, api_key=self.one.key).inspect("a")),
        ):
            trust._authorities[url, authority] = remembered
            names.clear()
            self.assertRaises(tenure.Unavailable, call)
            self.assertEqual(names, [tls.INTERNAL_NAME, None])

    def test_a_replaced_key_file_changes_the_authority(self) -> None:
        file = self.home / "job.key"
        file.write_text(self.one.key)
        client = tenure.Client(self.one.address, api_key=f"@{file}")
        client.inspect("a")
        file.write_text(self.other.key)
        self.assertRaisesRegex(tenure.Unavailable, "that the API key names", client.inspect, "a")

    def test_both_authorities_of_a_rotation_are_found(self) -> None:
        server = SecureServer(self.enterContext(contextlib.ExitStack()))
        for step in ("--add", "--swap"):
            server.operate("token-key", step, str(server.data / "token.key"))
            server.restart()
        public_key = tls._public_key(server.chain()[1])
        new = hashlib.sha256(public_key).hexdigest()[:32]
        self.assertEqual(user_at(server.address, api_key=server.key), "ann")
        self.assertEqual(user_at(server.address, api_key=f"tnr_715c1a55_{new}"), "unauthenticated")

    def test_a_damaged_certificate_is_no_authority(self) -> None:
        certificate, authority = self.one.chain()[-1], authority_of(self.one.key)
        self.assertTrue(tls.find_authority([b"", certificate], authority))
        damaged = [certificate[:length] for length in range(len(certificate))]
        damaged.append(b"\x30\x80" + certificate[4:] + b"\0\0")
        self.assertIsNone(tls.find_authority(damaged, authority))
