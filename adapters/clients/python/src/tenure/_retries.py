"""Sends a request to one server after another until one knows the outcome.

This is "Send a request" and "Wait for a lock" of docs/RETRIES.md.
"""

import math
import random
from dataclasses import dataclass

from ._errors import Unavailable, refusal
from ._messages import FIRST_TIMEOUT, Answer, Request, decode
from ._owner import follow_hint, note_failure
from ._servers import TIMEOUT_MAX, Check, Server, Servers
from ._settings import Address
from ._steps import Exchange, Failed, Receive, Response, Send, Sleep, Spawner, Steps, log
from ._time import now

_PAUSE_MIN, _PAUSE_MAX = 0.05, 0.5
_CHECK_AFTER = 2.0
_CHECK_POLL = 0.25
# How often a renewal looks for the answer to its earlier attempt.
_LATE_POLL = 0.02
_RECONNECT_MIN, _RECONNECT_MAX = 5.0, 20.0
# The least time that a waiting claim's new connection gets before the old one is closed.
_OVERLAP = 0.25
_NO_SERVER = "no server listens (set `urls` or TENURE_URLS, or run `tenure serve --dev`)"


def ask(servers: Servers, request: Request, spawner: Spawner) -> Steps[Answer]:
    """Returns a successful answer, or raises the server's refusal or `Unavailable`."""
    return _Attempts(servers, request, spawner).run()


@dataclass(slots=True)
class _Sent:
    """An attempt that awaits its answer."""

    exchange: Exchange
    server: Server
    url: str
    at: float


class _Attempts:
    """The attempts of one request."""

    def __init__(self, servers: Servers, request: Request, spawner: Spawner) -> None:
        self._servers, self._request, self._spawner = servers, request, spawner
        self._timeout = servers.first_timeout(request.timeout)
        self._patient_since = now() + request.poll
        self._reconnect_after = _RECONNECT_MIN
        self._traceparent = servers.trace()
        # After a failure, the idle connections may be broken too.
        self._needs_new_connection = False
        self._failures: dict[Server, Failed] = {}
        # The last attempt that timed out, if attempts overlap.
        self._overdue: _Sent | None = None
        self._has_left_for_owner = False

    def _left(self) -> float:
        """The time until the request fails."""
        request = self._request
        if request.deadline:
            return request.deadline() - now()
        since = min(self._patient_since, request.waits_until or math.inf)
        return since + self._servers.patience - now()

    def run(self) -> Steps[Answer]:
        try:
            return (yield from self._rounds())
        finally:
            self._keep_open(None)

    def _rounds(self) -> Steps[Answer]:
        servers, request = self._servers, self._request
        turn, tried, pause, retry_after = servers.preferred, 0, _PAUSE_MIN, 0.0
        learned = self._learned_server()
        # The index is read before the clock: one from after a long pause would let a copy pass.
        while (index := self._index()) and self._left() > 0 and now() < request.last_attempt:
            server, authorities = learned or servers.all[turn], servers.authorities
            try:
                return (yield from self._at_either_port(server, index))
            except Failed as failure:
                _forget_frames(failure)
                if failure.kind == "late" and self._index() != index:
                    continue
                is_rejected = failure.kind == "rejected" and not learned
                if is_rejected and servers.reload_authorities() != authorities:
                    continue
                self._on_failure(server, failure)
                retry_after = max(retry_after, failure.retry_after)
            if learned:  # the configured servers get at least every second attempt
                learned = None
                continue
            following = (turn + 1) % len(servers.all)
            if servers.preferred == turn:
                servers.preferred = following
            turn, tried = following, tried + 1
            problems = [each.problem for each in self._failures.values() if each.problem]
            if problems and len(self._failures) == len(servers.all):
                raise refusal(problems[-1])
            if self._all_failed("rejected") and not request.deadline:
                break
            if tried % len(servers.all) == 0:
                seconds = max(pause * random.uniform(0.5, 1), min(retry_after, self._timeout))
                seconds = max(min(seconds, self._left()), 0)
                if not self._overdue:
                    yield Sleep(seconds)
                elif answer := (yield from self._late_answer(seconds)):
                    return answer
                pause, retry_after = min(2 * pause, _PAUSE_MAX), 0
            learned = self._learned_server()
        what = _NO_SERVER if self._all_failed("refused") else "no server served the request"
        why = (f"{at.address.url}: {self._failures.get(at, 'not asked')}" for at in servers.all)
        raise Unavailable("unavailable", f"{what}: {'; '.join(why)}")

    def _index(self) -> str:
        return self._servers.raw_index if self._request.is_raw else self._servers.index

    def _learned_server(self) -> Server | None:
        owner = self._servers.owner
        return owner.server if owner and not self._request.is_raw else None

    def _on_failure(self, server: Server, failure: Failed) -> None:
        request = self._request
        log.info("%s %s%s failed: %s", request.method, server.address.url, request.path, failure)
        self._needs_new_connection = True
        note_failure(self._servers, server, self._spawner)
        if server.is_learned:  # only the configured servers decide how a request fails
            return
        # An attempt that the end of the patience cuts short says less than the one before it.
        if failure.kind != "timeout" or self._left() > 0 or server not in self._failures:
            self._failures[server] = failure
        if failure.kind == "timeout":
            self._timeout = min(2 * self._timeout, TIMEOUT_MAX)

    def _all_failed(self, kind: str) -> bool:
        count = sum(failure.kind == kind for failure in self._failures.values())
        return count == len(self._servers.all)

    def _at_either_port(self, server: Server, index: str) -> Steps[Answer]:
        """Until one of a server's two ports has answered, either may be the HTTP port."""
        address = server.address
        try:
            return (yield from self._attempt(server, address.url, index))
        except Failed as first:
            _forget_frames(first)
            is_wrong = first.kind == "not-http" or (first.kind == "refused" and address.is_lowered)
            if not is_wrong or not address.fallback:
                raise
            try:
                return (yield from self._attempt(server, address.fallback, index))
            except Failed as second:
                _forget_frames(second)
                if second.kind not in ("refused", "not-http"):
                    raise
            raise

    def _attempt(self, server: Server, url: str, index: str) -> Steps[Answer]:
        request, at = self._request, now()
        if request.waits_until is not None:
            if response := (yield from self._wait(server, url, index, request.waits_until)):
                return self._answer(server, url, at, response)
            raise Failed("no answer", "timeout")
        if self._overdue and (answer := (yield from self._late_answer(0))):
            return answer
        timeout = max(min(self._timeout, self._left()), 0.001)
        # A thread cannot read a late answer while it connects, so it must leave time for that.
        to_connect = max(min(timeout, self._left() / 2), 0.001) if self._overdue else timeout
        sent = _Sent((yield self._send(server, url, index, to_connect)), server, url, at)
        # After a failure, a renewal goes to the owner as soon as that is found. It does so only
        # once, since an owner that fails requests would leave a slow server no time to answer.
        may_leave = request.overlaps and self._failures and not self._has_left_for_owner
        awaits_owner = may_leave and self._servers.owner and not self._learned_server()
        try:
            while True:
                left = at + request.poll + timeout - now()
                seconds = min(left, _LATE_POLL) if self._overdue or awaits_owner else left
                if response := (yield Receive(sent.exchange, seconds)):
                    return self._answer(server, url, at, response)
                if self._overdue and (answer := (yield from self._late_answer(0))):
                    return answer
                is_found = bool(awaits_owner and self._learned_server())
                if seconds == left or is_found:
                    self._has_left_for_owner |= is_found
                    self._keep_open(sent if request.overlaps else None)
                    raise Failed("no answer", "timeout")
        finally:
            if sent is not self._overdue:
                sent.exchange.close()

    def _keep_open(self, sent: _Sent | None) -> None:
        if self._overdue:
            self._overdue.exchange.close()
        self._overdue = sent

    def _late_answer(self, seconds: float) -> Steps[Answer | None]:
        """Waits for the attempt that has timed out. Its failure has been counted."""
        sent = self._overdue
        assert sent, "only an open attempt can be answered"
        try:
            if response := (yield Receive(sent.exchange, seconds)):
                return self._answer(sent.server, sent.url, sent.at, response)
        except Failed as failure:
            _forget_frames(failure)
            self._keep_open(None)
        return None

    def _answer(self, server: Server, url: str, sent: float, response: Response) -> Answer:
        """Raises `Failed` if the response does not tell the outcome, or else a refusal."""
        servers, request = self._servers, self._request
        if request.is_raw:
            servers.raw_index = response.index or servers.raw_index
        else:
            servers.index = response.index or servers.index
        if response.index and server.address.fallback:
            server.address = Address(url)
        if response.status < 500:
            server.answered = now()
        if request.waits_until is None and not request.poll:
            servers.round_trip = now() - sent
        if not request.is_raw:
            follow_hint(servers, url, response, self._spawner)
        body = decode(request, response)
        # A server that lags may not know a new key, and a configured one may need none.
        if response.status == 401 and (servers.api_key or server.is_learned):
            raise Failed(f"{body['detail']} ({body['code']})", "rejected", problem=body)
        servers.note_served(server)
        if response.status >= 400:
            raise refusal(body)
        return Answer(response.status, body, response.index, sent)

    def _send(self, server: Server, url: str, index: str, timeout: float) -> Send:
        servers, request = self._servers, self._request
        target, body = request.encode()
        headers = {"Tenure-Group": server.group} if server.group else {}
        if servers.api_key:
            headers["Authorization"] = f"Bearer {servers.api_key.current()}"
        if request.token:
            headers["Lock-Token"] = request.token
        if request.key:
            headers["Idempotency-Key"] = request.key
            # A late copy of a release is harmless, since its grant has ended.
            if request.method != "DELETE" or not request.token:
                headers["Sent-After"] = index
        if self._traceparent:
            headers["traceparent"] = self._traceparent
        if body:
            headers["Content-Type"] = "application/json"
        headers.update(request.headers)
        is_new = self._needs_new_connection
        return Send(
            url, servers.authorities, request.method, target, headers, body, timeout, is_new
        )

    def _wait(self, server: Server, url: str, index: str, until: float) -> Steps[Response | None]:
        """The attempt of a waiting claim, which replaces its connection from time to time."""
        end = max(until, now()) + min(self._timeout, self._servers.patience)
        exchanges: list[Exchange] = [(yield self._send(server, url, index, self._timeout))]
        silence = _Silence(self._servers, server, url, self._spawner)
        reconnects, reconnect_at = self._servers.reconnects, now() + self._reconnect_after
        try:
            while True:
                stop = min(reconnect_at, end)
                response = yield from silence.receive(exchanges[0], stop)
                if response or stop == end:
                    return response
                overlap = min(max(_OVERLAP, 4 * self._servers.round_trip), self._timeout)
                if (reconnect_at := reconnects[0] + overlap) > now():
                    continue  # many claims at once would use up the program's files
                reconnects.append(now())
                self._reconnect_after = min(2 * self._reconnect_after, _RECONNECT_MAX)
                reconnect_at = now() + self._reconnect_after
                self._needs_new_connection = True
                send = self._send(server, url, self._index(), self._timeout)
                exchanges.append((yield send))
                early: Response | None = yield Receive(exchanges[1], overlap)
                if early:
                    return early
                exchanges.pop(0).close()
        finally:
            for exchange in exchanges:
                exchange.close()
            # Not from the last check: a short patience, or a suspend, would leave no retry.
            if silence.was_healthy:
                self._patient_since = now()
                self._failures.clear()  # the other servers have had time to recover


def _forget_frames(failure: BaseException) -> None:
    """A traceback forms cycles with its frames, and these would keep a dropped lock renewed."""
    failure.__traceback__ = failure.__context__ = None


class _Silence:
    """Tells the silence of a healthy server from that of a frozen one."""

    def __init__(self, servers: Servers, server: Server, url: str, spawner: Spawner) -> None:
        self._servers, self._server, self._url, self._spawner = servers, server, url, spawner
        self._after = min(_CHECK_AFTER, servers.silence_max)
        self._check_at = now() + self._after
        self._check: Check | None = None
        self.was_healthy = False

    def receive(self, exchange: Exchange, stop: float) -> Steps[Response | None]:
        """Waits for the answer until `stop`. Raises `Failed` if the server fails a check."""
        while True:
            wake = now() + min(_CHECK_POLL, self._after / 8) if self._check else self._check_at
            response: Response | None = yield Receive(exchange, min(wake, stop) - now())
            if response or now() >= stop:
                return response
            self._look()

    def _look(self) -> None:
        server, check = self._server, self._check
        if check and not check.has_passed:
            if check.has_passed is False or now() > check.deadline:
                raise Failed("it is not ready, or does not answer")
        elif check or now() < server.answered + self._after:
            self._check, self.was_healthy = None, True
            self._check_at = server.answered + self._after
        else:
            timeout = self._servers.first_timeout(FIRST_TIMEOUT)
            began = now()
            mine = Check(began + timeout + _CHECK_POLL)
            if server.check.has_passed is not None or server.check.deadline < began:
                server.check = mine
                self._spawner.spawn(self._run_check(mine, timeout))
            self._check = server.check

    def _run_check(self, check: Check, timeout: float) -> Steps[None]:
        servers, response = self._servers, None
        key = servers.api_key  # for a proxy that refuses requests without one
        headers = {"Authorization": f"Bearer {key.current()}"} if key else {}
        send = Send(self._url, servers.authorities, "GET", "/readyz", headers, None, timeout, False)
        try:
            exchange: Exchange = yield send
            try:
                response = yield Receive(exchange, timeout)
            finally:
                exchange.close()
        except Failed as failure:
            log.info("GET %s/readyz failed: %s", self._url, failure)
        has_passed = response is not None and response.status < 500
        if response and has_passed:
            self._server.answered = now()
            servers.index = response.index or servers.index  # or a new connection would be `late`
        check.has_passed = has_passed
