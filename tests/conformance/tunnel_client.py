"""A client of the tunnel that shares no code with Tenure (RFC 6455), and may break its rules."""

import asyncio
import contextlib
import struct
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass

from api import unchecked_tls

CONTINUATION, TEXT, BINARY, PING, PONG, FINAL = 0, 1, 2, 9, 10, 0x80


def upgrade_request(*headers: str) -> bytes:
    lines = ["GET /v1/tunnel HTTP/1.1", "Host: 127.0.0.1", "Connection: Upgrade"]
    lines += ["Upgrade: websocket", "Sec-WebSocket-Version: 13", f"Sec-WebSocket-Key: {'A' * 22}=="]
    return "\r\n".join([*lines, *headers, "", ""]).encode()


def frame_head(kind: int, length: int) -> bytes:
    """Its mask is zero, so the content follows unchanged."""
    if length < 126:
        return struct.pack("!BB4x", kind, 0x80 | length)
    if length < 1 << 16:
        return struct.pack("!BBH4x", kind, 0xFE, length)
    return struct.pack("!BBQ4x", kind, 0xFF, length)


def frame(kind: int, content: bytes) -> bytes:
    return frame_head(kind, len(content)) + content


@dataclass(frozen=True)
class Stream:
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter

    @staticmethod
    async def connect(port: int, tls: bool = True) -> "Stream":
        context = unchecked_tls() if tls else None
        return Stream(*await asyncio.open_connection("127.0.0.1", port, ssl=context))

    async def upgrade(self, *headers: str) -> int:
        """Returns the status."""
        self.writer.write(upgrade_request(*headers))
        return int((await self.reader.readuntil(b"\r\n\r\n")).split()[1])

    async def read(self) -> bytes:
        return await self.reader.read(1 << 14)

    def write(self, data: bytes) -> None:
        self.writer.write(data)

    async def rest(self) -> bytes:
        """All that arrives until the other side closes the connection."""
        received = b""
        with contextlib.suppress(OSError), contextlib.closing(self.writer):
            while part := await self.reader.read(1 << 14):
                received += part
        return received

    async def copy_to(self, sink: "Stream") -> None:
        with contextlib.suppress(OSError, EOFError), contextlib.closing(sink.writer):
            while data := await self.read():
                sink.write(data)


class Tunnel(Stream):
    @classmethod
    async def open(cls, port: int, tls: bool = True) -> "Tunnel":
        stream = await Stream.connect(port, tls)
        assert await stream.upgrade() == 101
        return cls(stream.reader, stream.writer)

    async def read(self) -> bytes:
        _, length = await self.reader.readexactly(2)
        if length >= 126:
            length = int.from_bytes(await self.reader.readexactly(2 if length == 126 else 8))
        return await self.reader.readexactly(length)

    def write(self, data: bytes) -> None:
        """In two fragments, as a proxy may pass a message on."""
        self.writer.write(frame(BINARY, data[:1]) + frame(FINAL | CONTINUATION, data[1:]))


@contextlib.asynccontextmanager
async def relay(connect: Callable[[], Awaitable[Stream]]) -> AsyncIterator[int]:
    """A port whose connections go on through such streams."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError, asyncio.CancelledError), contextlib.closing(writer):
            client, server = Stream(reader, writer), await connect()
            await asyncio.gather(client.copy_to(server), server.copy_to(client))

    with contextlib.closing(await asyncio.start_server(serve, "127.0.0.1", 0)) as listener:
        yield listener.sockets[0].getsockname()[1]
