"""The setting `proxy`. The conformance suite has the cases with a real proxy."""

import base64
import unittest

import tenure
from support import only
from tenure._settings.proxies import Proxy


def proxy_for(endpoint: str, proxy: str | None = None, **variables: str) -> Proxy | None:
    with only(TENURE_ENDPOINTS=endpoint, **variables):
        return tenure.Client(proxy=proxy)._servers.hosts[0].proxy


class Proxies(unittest.TestCase):
    def test_the_first_source_counts(self) -> None:
        self.assertEqual(str(proxy_for("a", "http://[::1]", TENURE_PROXY="p:1")), "[::1]:80")
        self.assertIsNone(proxy_for("a", " None ", TENURE_PROXY="p:1"))
        self.assertEqual(str(proxy_for("a", "env", https_proxy="p:1", HTTPS_PROXY="p:2")), "p:1")
        self.assertIsNone(proxy_for("a", "env"))
        self.assertIsNone(proxy_for("a", HTTPS_PROXY="socks5://p"))

    def test_a_password_is_decoded_and_not_shown(self) -> None:
        proxy = proxy_for("a", "http://ann:sesame%2F@ü:%ff%@p")
        assert proxy
        sent = base64.b64decode(proxy.headers()["Proxy-Authorization"].removeprefix("Basic "))
        self.assertEqual(sent, "ann:sesame/@ü:".encode() + b"\xff%")
        self.assertEqual(repr(proxy), "Proxy(host='p', port=80)")

    def test_other_text_is_refused(self) -> None:
        for text in ("off", "p:0", "p:65536", "http://p/proxy.pac", "http://"):
            self.assertRaisesRegex(ValueError, "not the URL", proxy_for, "a", text)

    def test_no_proxy_takes_networks_and_ports(self) -> None:
        for entry, exempt, other in (
            ("10.0.0.0/8", "10.1.2.3", "11.0.0.1"),
            ("10.0.0.1:7601", "10.0.0.1:7601", "10.0.0.1:7611"),
            ("fd00::/8,10.0.0.0/99", "[fd00::2]", "10.0.0.1"),
            ("[fd00::2]:443", "[fd00::2]:443", "[fd00::2]"),
            ("0.1,a.test", "A.test.", "10.0.0.1"),
            ("*:443", "https://a", "a"),
        ):
            with self.subTest(entry):
                self.assertIsNone(proxy_for(exempt, "env", HTTPS_PROXY="p:1", no_proxy=entry))
                self.assertTrue(proxy_for(other, "env", HTTPS_PROXY="p:1", no_proxy=entry))
