"""Which certificates a connection accepts, and how to find an authority by its ID."""

import functools
import hashlib
import ssl
from dataclasses import dataclass
from typing import Any

# To this name a server always shows the cluster's own certificate.
INTERNAL_NAME = "tenure.internal"
_SEQUENCE, _VERSION = 0x30, 0xA0
# Version, serial number, algorithm, issuer, validity and subject (RFC 5280, 4.1).
_TAGS_BEFORE_KEY = (_VERSION, 0x02, _SEQUENCE, _SEQUENCE, _SEQUENCE, _SEQUENCE)


@dataclass(frozen=True, slots=True)
class Trust:
    """The authorities that may have signed a server's certificate. `None` means the system's."""

    authorities: str | None = None
    is_from_key: bool = False
    """The API key names the authority, and the certificate is that for `INTERNAL_NAME`."""

    def server_name(self, host: str) -> str:
        """The name that the handshake asks for, and that the certificate must have."""
        return INTERNAL_NAME if self.is_from_key else host.rstrip(".")


def tls_context(trust: Trust) -> ssl.SSLContext:
    """TLS settings that accept only what `trust` does."""
    return _tls_context(trust, ssl.SSLContext)


@functools.lru_cache(maxsize=16)
def _tls_context(trust: Trust, kind: type) -> ssl.SSLContext:
    """`kind` changes with gevent's patch. A context from before it would block all greenlets."""
    context = ssl.create_default_context(cadata=trust.authorities)
    if trust.is_from_key:  # during a key rotation, the old authority signs the new one
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    return context


def unverified_context() -> ssl.SSLContext:
    """TLS settings for a handshake that only looks at the certificates."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


def shown_chain(connection: Any) -> list[bytes]:
    """The certificates that the server of an `SSLSocket` has sent, in DER."""
    if hasattr(connection, "get_unverified_chain"):
        return list(connection.get_unverified_chain())
    # The method is private before Python 3.13, and in gevent.
    chain = connection._sslobj.get_unverified_chain() or ()
    return [ssl.PEM_cert_to_DER_cert(certificate.public_bytes()) for certificate in chain]


def find_authority(chain: list[bytes], authority: str) -> Trust | None:
    """Trusts the certificate whose public key has this ID. Only a handshake can prove it."""
    for certificate in chain:
        try:
            public_key = _public_key(certificate)
        except ValueError:
            continue
        if hashlib.sha256(public_key).digest()[:16].hex() == authority:
            return Trust(ssl.DER_cert_to_PEM_cert(certificate), is_from_key=True)
    return None


def _public_key(certificate: bytes) -> bytes:
    """The SubjectPublicKeyInfo. The standard library has no function for that."""
    fields = certificate
    for _ in range(2):  # the certificate, and its signed part
        fields = fields[_content(fields, _SEQUENCE)]
    for tag in _TAGS_BEFORE_KEY:
        fields = fields[_content(fields, tag).stop :]
    return fields[: _content(fields, _SEQUENCE).stop]


def _content(data: bytes, tag: int) -> slice:
    """Where the content of the first element is.

    OpenSSL also reads indefinite lengths. With those it could find another key than this parser.
    """
    if len(data) < 2 or data[0] != tag or data[1] == 0x80:
        raise ValueError("not a certificate in DER")
    start = 2 if data[1] < 0x80 else 2 + data[1] - 0x80
    end = start + (data[1] if data[1] < 0x80 else int.from_bytes(data[2:start]))
    if end > len(data):
        raise ValueError("the certificate is truncated")
    return slice(start, end)
