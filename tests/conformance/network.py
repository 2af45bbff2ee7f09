"""TCP proxies between one client and the servers, which a case can cut and block."""

import asyncio
import contextlib
from dataclasses import dataclass, field

# A part of the refusal `late`, in both protocols. Without it a new client changes nothing.
_LATE = b"repeat it with the log index"


@dataclass(eq=False)
class _Connection:
    server: int
    task: asyncio.Task[None]
    ends: list[asyncio.StreamWriter] = field(default_factory=list)
    is_marked: bool = False
    kept: bytearray = field(default_factory=bytearray)


class Network:
    """The ways from one client to the HTTP and the native port of each server."""

    def __init__(self) -> None:
        self.http: list[str] = []
        self.native: list[str] = []
        self.last_used = 0
        self._listeners: list[asyncio.Server] = []
        self._connections: set[_Connection] = set()
        self._silent: set[int] = set()
        self._mark: bytes | None = None
        self._is_keeping = False
        self._kept: list[tuple[int, bytearray]] = []
        self._changed = asyncio.Event()

    async def open(self, ports: list[int]) -> None:
        for server, port in enumerate(ports):
            self.http.append(await self._listen(server, port))
            self.native.append(await self._listen(server, port + 1))

    async def _listen(self, server: int, port: int) -> str:
        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            task = asyncio.current_task()
            assert task
            connection = _Connection(server, task, [writer])
            self._connections.add(connection)
            self._kept.append((port, connection.kept))
            with contextlib.suppress(OSError, asyncio.CancelledError):
                answers, requests = await asyncio.open_connection("127.0.0.1", port)
                connection.ends.append(requests)
                await asyncio.gather(
                    self._carry(connection, reader, requests, is_answer=False),
                    self._carry(connection, answers, writer, is_answer=True),
                )
            self._cut(connection)

        self._listeners.append(await asyncio.start_server(serve, "127.0.0.1", 0))
        return f"127.0.0.1:{self._listeners[-1].sockets[0].getsockname()[1]}"

    async def _carry(
        self,
        connection: _Connection,
        source: asyncio.StreamReader,
        sink: asyncio.StreamWriter,
        is_answer: bool,
    ) -> None:
        while True:
            data = b""
            with contextlib.suppress(OSError):
                data = await source.read(65536)
            if data and self._is_keeping and not is_answer:
                connection.kept += data
                continue
            if self._mark and not is_answer and self._mark in data:
                connection.is_marked = True
            may_withhold = is_answer and _LATE not in data
            while connection in self._connections and (
                connection.server in self._silent or (may_withhold and connection.is_marked)
            ):
                await self._changed.wait()
            if not data or connection not in self._connections or sink.is_closing():
                sink.close()
                return
            if is_answer:
                self.last_used = connection.server
            sink.write(data)

    def _cut(self, connection: _Connection) -> None:
        self._connections.discard(connection)
        for end in connection.ends:
            end.transport.abort()

    def _wake(self) -> None:
        self._changed.set()
        self._changed = asyncio.Event()

    def cut(self) -> None:
        """Closes all connections, and drops what they have not delivered."""
        for connection in list(self._connections):
            self._cut(connection)
            connection.task.cancel()

    def silence(self, *servers: int) -> None:
        """Delivers nothing to or from these servers, not even the end of a connection."""
        self._silent.update(servers)

    def withhold_answers(self, mark: str) -> None:
        """Delivers no more answers but `late` on connections on which this text is sent."""
        self._mark = mark.encode()

    def keep_requests(self) -> None:
        """Keeps all further requests for `deliver_until_late`, also after their client has left."""
        self._is_keeping = True

    async def deliver_until_late(self, mark: str) -> None:
        """Delivers the first kept request with this text, and awaits its refusal as `late`."""
        copies = [(port, kept) for port, kept in self._kept if mark.encode() in kept]
        assert copies, "the client sent no such request"
        port, copy = copies[0]
        answers, requests = await asyncio.open_connection("127.0.0.1", port)
        with contextlib.closing(requests):
            requests.write(copy)
            await answers.readuntil(_LATE)

    def mend(self) -> None:
        """Delivers everything again, also what was held back, but not what was kept."""
        self._mark, self._is_keeping = None, False
        self._silent.clear()
        for connection in self._connections:
            connection.is_marked = False
        self._wake()

    def close(self) -> None:
        for listener in self._listeners:
            listener.close()
        self.cut()
