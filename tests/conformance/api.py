"""The runner's own requests to servers."""

import asyncio
import contextlib
import json
import random
import ssl
import uuid
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

Json = dict[str, Any]
Found = TypeVar("Found")


async def until(look: Callable[[], Awaitable[Found | None]], pause: float = 0.1) -> Found:
    """Looks until it finds something. The time limit is that of the case."""
    while not (found := await look()):
        await asyncio.sleep(pause)
    return found


def unchecked_tls() -> ssl.SSLContext:
    """For the requests that come before the runner has the authority's certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


class Api:
    """The HTTP API of a cluster. `addresses` has a `HOST:PORT` for each server that is asked."""

    def __init__(self, addresses: list[str]) -> None:
        self.addresses = addresses
        self.admin_key: str | None = None
        self._tls: ssl.SSLContext | None = None

    async def send(self, address: str, line: str, fields: Json, key: str = "") -> tuple[int, bytes]:
        """One attempt. Its status is 0 if the connection fails."""
        host, port = address.split(":")
        fields = dict(fields)
        token = fields.pop("token", None)
        body = json.dumps(fields) if fields else ""
        head = [f"{line} HTTP/1.0", f"Host: {host}", f"Content-Length: {len(body)}"]
        head += ["Content-Type: application/json"] if body else []
        head += [f"Idempotency-Key: {key}"] if key else []
        head += [f"Lock-Token: {token}"] if token else []
        head += [f"Authorization: Bearer {self.admin_key}"] if self.admin_key else []
        try:
            reader, writer = await asyncio.open_connection(host, port, ssl=self._tls)
            with contextlib.closing(writer):
                writer.write("\r\n".join([*head, "", body]).encode())
                answer, _, content = (await reader.read()).partition(b"\r\n\r\n")
        except OSError:
            return 0, b""
        return int(answer.split()[1]) if content else 0, content

    async def ask(self, line: str, **fields: object) -> Json:
        """Repeats a request such as `GET /v1/cluster` until a server serves it with success."""
        key = "" if line.startswith("GET") else uuid.uuid4().hex
        while True:
            status, content = await self.send(random.choice(self.addresses), line, fields, key)
            if status in (200, 201):
                answer: Json = json.loads(content)
                return answer
            is_passing = status in (0, 202, 429, 500, 503) or b'"config-moved"' in content
            assert is_passing, f"{line}: {content.decode()}"
            await asyncio.sleep(0.02)

    async def leader(self) -> int:
        """The leader's number."""

        async def look() -> int | None:
            return (await self.ask("GET /v1/cluster")).get("leader")

        return await until(look)
