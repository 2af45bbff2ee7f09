"""Sends a request to one server after another until one knows the outcome."""

import asyncio
import errno
import json
import logging
import os
import uuid
from collections.abc import Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

import aiohttp
from yarl import URL

from ._errors import Unavailable, refusal
from ._settings import Address, ApiKey, addresses, bare, trusting, variable
from ._time import now

_ATTEMPTS_OPEN = 3
_SILENCE_MAX = 10.0
_CONNECT = 5.0
_PAUSE_MAX = 0.25
_CLOSING = 5.0
# A server closes a connection that is idle for 60 s.
_REUSE = 50.0
# A server forgets a key after 60 s, and a request takes effect within 10 s.
_KEY_LASTS = 49.0
# A proxy would refuse the same credentials or the same size again.
_PROXY_REFUSALS = (401, 403, 413)
_NO_SERVER = "no server listens (set `urls` or TENURE_URLS, or run `tenure serve --dev`)"

log = logging.getLogger("tenure")


def new_key() -> str:
    """An `Idempotency-Key`."""
    return uuid.uuid4().hex


def segment(name: str) -> str:
    """A name as one segment of a path."""
    return quote(name, safe="")


@dataclass(frozen=True)
class Request:
    """A request that is safe to send any number of times."""

    method: str
    path: str
    fields: Mapping[str, object] = field(default_factory=dict)
    token: str | None = field(default=None, repr=False)
    key: str | None = None
    wait: float = 0
    """How long the server may rightly stay silent."""
    silence: float = 2.0
    """After this time without an answer, the next server is asked as well."""

    @property
    def needs_deadline(self) -> bool:
        """Whether a late copy could do harm. A release cannot, since its fence has ended."""
        return self.key is not None and not (self.method == "DELETE" and self.token)


@dataclass(frozen=True)
class Answer:
    """A server's answer. `sent` is the time at which the answered attempt began."""

    status: int
    body: Any
    index: str | None
    sent: float


class _Undecided(Exception):
    """An attempt did not tell the outcome."""

    def __init__(
        self, why: str, pause: float = 0, is_lasting: bool = False, is_refused: bool = False
    ) -> None:
        super().__init__(why)
        self.pause = pause
        self.is_lasting = is_lasting
        self.is_refused = is_refused


class _Late(_Undecided):
    """The attempt named an old log index. The same server accepts the one in its answer."""


class _NotHttp(_Undecided):
    """The port speaks another protocol, as the native port does."""


class Pool:
    """The connections and the background work of one event loop."""

    def __init__(self) -> None:
        self._session: aiohttp.ClientSession | None = None
        self._chores: set[asyncio.Task[Any]] = set()

    def session(self) -> aiohttp.ClientSession:
        """The connections."""
        if self._session is None:
            # No limit, since waiting claims would use up the connections that renewals need.
            pool = aiohttp.TCPConnector(limit=0, keepalive_timeout=_REUSE)
            timeout = aiohttp.ClientTimeout(total=None, sock_connect=_CONNECT)
            self._session = aiohttp.ClientSession(
                connector=pool, timeout=timeout, cookie_jar=aiohttp.DummyCookieJar()
            )
        return self._session

    def chore(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        """Gives something back in the background. If that fails, it ends with its ttl."""
        task = asyncio.create_task(work)
        self._chores.add(task)
        task.add_done_callback(self._chores.discard)
        task.add_done_callback(lambda task: task.cancelled() or task.exception())
        return task

    async def close(self) -> None:
        """Gives the chores a moment, and closes the connections."""
        if self._chores:
            await asyncio.wait(self._chores, timeout=_CLOSING)
        for task in self._chores:
            task.cancel()
        session, self._session = self._session, None
        if session:
            await session.close()


class Servers:
    """The servers of a cluster."""

    def __init__(
        self,
        urls: str | Sequence[str] | None,
        api_key: str | None,
        ca: str | os.PathLike[str] | None,
        zone: str | None,
        patience: float,
        pool: Callable[[], Pool],
    ) -> None:
        api_key = api_key or variable("TENURE_API_KEY")
        ca = ca or variable("TENURE_CA")
        zone = zone or variable("TENURE_ZONE")
        self._addresses = addresses(urls, has_ca=bool(ca))
        self.urls = tuple(address.url for address in self._addresses)
        self.root = f"/v1/zones/{segment(bare(zone))}" if zone else "/v1"
        self._api_key = ApiKey(api_key) if api_key else None
        self._tls = trusting(ca) if ca else None
        self._patience = patience
        self._best = 0
        # The `Lock-Index` of the last answer, by which the servers refuse a late copy.
        self._index = "0"
        self.pool = pool

    def lock_path(self, name: str) -> str:
        """The path of a lock. The names `.` and `..` need quotes to survive in an address."""
        return f"{self.root}/locks/" + segment(f'"{name}"' if name in (".", "..") else name)

    async def ask(self, request: Request) -> Answer:
        """Returns a successful answer, or raises the server's refusal or `Unavailable`.

        A slow attempt stays open while the next server is asked: a slow network then costs no
        renewal, and a waiting claim is never without a connection.
        """
        patience = min(self._patience, _KEY_LASTS) if request.key else self._patience
        end = last = now() + request.wait + patience
        turn, silence, pause = self._best, request.silence, 0.01
        attempts: dict[asyncio.Task[Answer | _Undecided], int] = {}
        failures: dict[int, _Undecided] = {}
        try:
            # The index is read before the clock: one from after a long pause would let a copy pass.
            while (index := self._index) and now() < end:
                if len(attempts) == _ATTEMPTS_OPEN:
                    oldest = next(iter(attempts))
                    oldest.cancel()
                    del attempts[oldest]
                attempts[asyncio.create_task(self._attempt(turn, request, index))] = turn
                turn = (turn + 1) % len(self.urls)
                limit = min(silence, last - now())
                ended, _ = await asyncio.wait(
                    attempts, timeout=limit, return_when=asyncio.FIRST_COMPLETED
                )
                if not ended and request.wait:  # the request may be waiting there
                    end, silence = last, min(silence * 2, _SILENCE_MAX)
                rest = 0.0
                for attempt in ended:
                    server, outcome = attempts.pop(attempt), attempt.result()
                    if isinstance(outcome, Answer):
                        self._best = server
                        if outcome.status >= 400:
                            raise refusal(outcome.body)
                        _log_warnings(outcome.body)
                        return outcome
                    failures[server] = outcome
                    end = min(end, now() + patience)
                    if isinstance(outcome, _Late):
                        turn = server
                        if self._index != index:
                            continue
                    rest = max(pause, outcome.pause)
                    pause = min(pause * 2, _PAUSE_MAX, silence / 4)
                if sum(failure.is_lasting for failure in failures.values()) == len(self.urls):
                    break
                await asyncio.sleep(min(rest, silence))
        finally:
            for attempt in attempts:
                attempt.cancel()
        urls = (address.url for address in self._addresses)
        why = (f"{url}: {failures.get(at, 'no answer')}" for at, url in enumerate(urls))
        has_none = sum(failure.is_refused for failure in failures.values()) == len(self.urls)
        what = _NO_SERVER if has_none else "no server served the request"
        raise Unavailable("unavailable", f"{what}: {'; '.join(why)}")

    async def _attempt(self, server: int, request: Request, index: str) -> Answer | _Undecided:
        """Asks one server. Until one of its two ports has answered, either may be the HTTP port."""
        address = self._addresses[server]
        url = address.url
        outcome = await self._exchange(url, request, index)
        is_closed = isinstance(outcome, _Undecided) and outcome.is_refused
        is_wrong = isinstance(outcome, _NotHttp) or (is_closed and address.is_lowered)
        if is_wrong and address.fallback:
            second = await self._exchange(address.fallback, request, index)
            if isinstance(second, Answer) or not (
                second.is_refused or isinstance(second, _NotHttp)
            ):
                url, outcome = address.fallback, second
        if isinstance(outcome, Answer | _Late):
            self._addresses[server] = Address(url)
        return outcome

    async def _exchange(self, url: str, request: Request, index: str) -> Answer | _Undecided:
        headers = {
            "Authorization": self._api_key and f"Bearer {self._api_key.current()}",
            "Lock-Token": request.token,
            "Idempotency-Key": request.key,
            "Sent-After": index if request.needs_deadline else None,
        }
        fields = {name: value for name, value in request.fields.items() if value is not None}
        is_read = request.method == "GET"
        query = "&".join(f"{n}={segment(str(v))}" for n, v in fields.items()) if is_read else ""
        sent = now()
        try:
            async with (
                self.pool()
                .session()
                .request(
                    request.method,
                    URL(f"{url}{request.path}{'?' if query else ''}{query}", encoded=True),
                    json=fields if fields and not is_read else None,
                    headers={name: value for name, value in headers.items() if value},
                    allow_redirects=False,
                    ssl=self._tls or True,
                ) as response
            ):
                content = await response.read()
        except aiohttp.ClientConnectorCertificateError as error:
            why = f"{error.certificate_error}; `ca` or TENURE_CA names the cluster's ca.crt"
            return _Undecided(why, is_lasting=True)
        except aiohttp.ClientResponseError:
            return _NotHttp("its answer is not HTTP: check the port")
        except (aiohttp.ClientError, OSError) as error:
            is_refused = getattr(error, "errno", None) == errno.ECONNREFUSED
            return _Undecided(str(error) or type(error).__name__, is_refused=is_refused)
        self._index = response.headers.get("Lock-Index") or self._index
        return _read(request, response, content, sent)


def _log_warnings(body: Mapping[str, Any]) -> None:
    """Passes on the server's warnings about a request."""
    subject = f"{body['lock']}: " if "lock" in body else ""
    for warning in body.get("warnings", []):
        log.warning("%s%s", subject, warning)


def _read(
    request: Request, response: aiohttp.ClientResponse, content: bytes, sent: float
) -> Answer | _Undecided:
    status = response.status
    try:
        body = json.loads(content)
    except ValueError:
        body = None
    if not isinstance(body, dict) or (status >= 300 and not {"code", "detail"} <= body.keys()):
        is_lasting = status in _PROXY_REFUSALS
        return _Undecided(f"HTTP {status}, not from a Tenure server", is_lasting=is_lasting)
    if status == 202 and not request.fields.get("async"):
        return _Undecided("no majority has decided")
    if status == 412 and body["code"] == "late":
        return _Late("the request arrived too late")
    # A retry with the same key would get `quota` again.
    if status >= 500 or (status == 429 and body["code"] != "quota"):
        pause = (body.get("retry_after_ms") or 0) / 1000 if status == 429 else 0
        return _Undecided(f"{body['detail']} ({body['code']})", pause)
    return Answer(status, body, response.headers.get("Lock-Index"), sent)
