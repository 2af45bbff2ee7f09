"""TCP proxies between one client and the servers, which a case can cut and block."""

import asyncio
import contextlib
import socket
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

# How the record begins with which TLS 1.3 ends a connection, and its length.
_CLOSE_NOTIFY, _CLOSE_NOTIFY_BYTES = b"\x17\x03\x03\x00\x13", 24


@dataclass(eq=False)
class _Connection:
    server: int
    task: asyncio.Task[None]
    ends: list[asyncio.StreamWriter] = field(default_factory=list)
    is_lost: bool = False
    is_older_than_keeping: bool = False
    kept: bytearray = field(default_factory=bytearray)
    answer_to_kept: bytearray = field(default_factory=bytearray)


def _write(sink: asyncio.StreamWriter, data: bytes) -> None:
    if not sink.is_closing():
        sink.write(data)


def _adjacent_ports(others: set[int]) -> list[socket.socket]:
    """Two free ports in a row, since clients derive each port of a server from the other.

    For the same reason, they do not adjoin the pairs that begin at `others`.
    """
    while True:
        with contextlib.suppress(OSError, OverflowError), contextlib.ExitStack() as sockets:
            first = sockets.enter_context(socket.create_server(("127.0.0.1", 0)))
            port = first.getsockname()[1]
            if others & {port - 2, port + 2}:
                continue
            second = socket.create_server(("127.0.0.1", port + 1))
            sockets.pop_all()
            return [first, second]


class Network:
    """The ways from one client to the HTTP and the native port of each server.

    The proxies do not interpret what they carry, so they work alike for each protocol and for TLS.
    """

    def __init__(self) -> None:
        self.http: list[str] = []
        self.native: list[str] = []
        # The servers that sent the last answer, and that got the last request.
        self.last_used = self.last_asked = 0
        # How many connections the client has opened, and each write of either side.
        self.accepted = 0
        self.sent: list[bytes] = []
        self.answered: list[bytes] = []
        # How many bytes each server has got.
        self.received = Counter[int]()
        self._listeners: list[asyncio.Server] = []
        self._connections: set[_Connection] = set()
        self._silent: set[int] = set()
        self._answer_delays: dict[int, float] = {}
        self._effect: Callable[[], Awaitable[object]] | None = None
        self._is_withholding = False
        self._is_keeping = False
        self._header = b""
        self._changed = asyncio.Event()

    async def open(self, ports: list[int], used: set[int]) -> None:
        """`used` has the HTTP ports of the case's proxies, and gains the new ones."""
        for server, port in enumerate(ports):
            http, native = _adjacent_ports(used)
            used.add(http.getsockname()[1])
            self.http.append(await self._listen(http, server, port))
            self.native.append(await self._listen(native, server, port + 1))

    async def _listen(self, listener: socket.socket, server: int, port: int) -> str:
        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            task = asyncio.current_task()
            assert task
            # asyncio does this only for sockets that it has made.
            writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection = _Connection(server, task, [writer])
            self._connections.add(connection)
            self.accepted += 1
            with contextlib.suppress(OSError, asyncio.CancelledError):
                answers, requests = await asyncio.open_connection("127.0.0.1", port)
                connection.ends.append(requests)
                await asyncio.gather(
                    self._carry(connection, reader, requests, is_answer=False),
                    self._carry(connection, answers, writer, is_answer=True),
                )
            self._cut(connection)

        self._listeners.append(await asyncio.start_server(serve, sock=listener, backlog=4096))
        return f"127.0.0.1:{listener.getsockname()[1]}"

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
            if data:
                (self.answered if is_answer else self.sent).append(data)
            if is_answer and connection.kept and data:
                connection.answer_to_kept += data
                self._wake()
                continue
            if not is_answer and (connection.kept or (self._is_keeping and data)):
                if not data:
                    return  # the server's end stays open
                connection.kept += data
                continue
            if is_answer and data:
                await self._look_for_effect()
            while connection in self._connections and self._is_blocked(connection, is_answer):
                await self._changed.wait()
            delay = self._answer_delays.get(connection.server, 0) if is_answer else 0
            if delay and not data:
                await asyncio.sleep(delay)  # the end must not overtake the last bytes
            if not data or connection not in self._connections or sink.is_closing():
                sink.close()
                return
            if self._header and data.startswith(b"HTTP/1.1 "):
                data = data.replace(b"\r\n", b"\r\n%b\r\n" % self._header, 1)
            if is_answer:
                self.last_used = connection.server
            else:
                self.last_asked = connection.server
                self.received[connection.server] += len(data)
            if delay:
                asyncio.get_running_loop().call_later(delay, _write, sink, data)
            else:
                sink.write(data)

    async def _look_for_effect(self) -> None:
        effect = self._effect
        if effect and not self._is_withholding and await effect() and effect is self._effect:
            self._is_withholding = True

    def _is_blocked(self, connection: _Connection, is_answer: bool) -> bool:
        is_withheld = is_answer and self._is_withholding
        return is_withheld or connection.is_lost or connection.server in self._silent

    def _cut(self, connection: _Connection) -> None:
        self._connections.discard(connection)
        for end in connection.ends:
            end.transport.abort()

    def _wake(self) -> None:
        self._changed.set()
        self._changed = asyncio.Event()

    @property
    def connections(self) -> int:
        """How many connections are open."""
        return len(self._connections)

    @property
    def kept_by_client(self) -> int:
        """How many of those the client has not closed. Unless silenced, the proxies notice that."""
        return sum(not each.ends[-1].is_closing() for each in self._connections)

    def has_sent(self, text: bytes) -> bool:
        return text in b"".join(self.sent)

    def cut(self) -> None:
        """Closes all connections, and drops what they have not delivered."""
        for connection in list(self._connections):
            self._cut(connection)
            connection.task.cancel()

    def silence(self, *servers: int) -> None:
        """Delivers nothing to or from these servers, not even the end of a connection."""
        self._silent.update(servers)

    def delay_answers(self, seconds: float, *servers: int) -> None:
        """Delivers what these servers send, or else all, so much later, also after `mend`."""
        self._answer_delays |= dict.fromkeys(servers or range(len(self.http)), seconds)

    def add_to_answers(self, header: str) -> None:
        """Adds this line, and no earlier one, to each answer of HTTP without TLS."""
        self._header = header.encode()

    def lose_connections(self) -> None:
        """Delivers nothing on the connections that are open. New ones work."""
        for connection in self._connections:
            connection.is_lost = True

    def withhold_answers(self, effect: Callable[[], Awaitable[object]]) -> None:
        """Delivers no more answers once `effect` finds that a request has taken effect."""
        self._effect = effect

    def keep_requests(self) -> None:
        """Keeps all further requests for `deliver_kept`, also after their client has left."""
        self._is_keeping = True
        for connection in self._connections:
            connection.is_older_than_keeping = True

    async def deliver_kept(self, expected: bytes) -> None:
        """Delivers the first request that was kept, and awaits an answer with this text.

        It uses the original connection, because TLS accepts the bytes on no other.
        """
        found = [each for each in self._connections if each.kept and each.is_older_than_keeping]
        assert len(found) == 1, "the client must send it on the connection that it had open"
        connection = found[0]
        if connection.kept[-_CLOSE_NOTIFY_BYTES:].startswith(_CLOSE_NOTIFY):
            del connection.kept[-_CLOSE_NOTIFY_BYTES:]  # or the server might drop the request
        connection.answer_to_kept.clear()
        connection.ends[1].write(bytes(connection.kept))
        while not connection.answer_to_kept or expected not in connection.answer_to_kept:
            await self._changed.wait()

    def mend(self) -> None:
        """Delivers everything again, also what was held back, but not what was kept."""
        self._effect, self._is_withholding, self._is_keeping = None, False, False
        self._silent.clear()
        for connection in self._connections:
            connection.is_lost = False
        self._wake()

    def close(self) -> None:
        for listener in self._listeners:
            listener.close()
        self.cut()
