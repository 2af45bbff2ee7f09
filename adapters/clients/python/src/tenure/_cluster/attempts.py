"""The attempts of one request, each at one server, and the time that they have.

This includes "Wait for a lock" of docs/RETRIES.md.
"""

import functools
import math
from collections.abc import Callable
from dataclasses import dataclass

from .._errors import refusal
from .._settings.addresses import Address
from .._steps import Exchange, Failed, Receive, Response, Send, Sleep, Spawner, Steps
from .._time import now
from .hosts import Server
from .messages import FIRST_TIMEOUT, ME, TIMEOUT_MAX, Answer, Request, decode
from .servers import Servers
from .silence import CHECK_AFTER, Silence
from .trust import key_for, trust_for, with_trust

# How often a renewal looks for the answer to its earlier attempt.
_LATE_POLL = 0.02
_RECONNECT_MIN, _RECONNECT_MAX = 5.0, 20.0
# The least time that a waiting claim's new connection gets before the old one is closed.
_OVERLAP = 0.25


@dataclass(slots=True)
class _Sent:
    """An attempt that awaits its answer."""

    exchange: Exchange
    server: Server
    url: str
    at: float


class Attempts:
    """A claim that waits calls `during_wait` from time to time."""

    def __init__(
        self,
        servers: Servers,
        request: Request,
        spawner: Spawner,
        during_wait: Callable[[Servers, Spawner], None],
    ) -> None:
        self._servers, self._request, self._spawner = servers, request, spawner
        self._during_wait = during_wait
        self._patient_since = now() + request.poll
        self._time_for_all = min(servers.patience, request.ends - now())
        # The factor of the first timeout.
        self._growth = 1
        self._reconnect_after = _RECONNECT_MIN
        self._traceparent = servers.trace()
        # The last attempt that timed out, if attempts overlap.
        self._overdue: _Sent | None = None
        self._sent_key: str | None = None
        self._has_failed = self._has_left_early = self._has_waited = False

    def left(self) -> float:
        """The time until the request fails."""
        request = self._request
        since = min(self._patient_since, request.waits_until or math.inf)
        end = request.deadline() if request.deadline else since + self._servers.patience
        return min(end, request.ends) - now()

    def may_begin(self) -> bool:
        """Whether there is time for another attempt."""
        return self.left() > 0 and now() < self._request.last_attempt

    def timeout(self) -> float:
        """The timeout of the next attempt."""
        return max(min(self._full_timeout(), self.left()), 0.001)

    def double_timeout(self) -> None:
        """Gives slow servers more time."""
        self._growth *= 2 if self._full_timeout() < TIMEOUT_MAX else 1

    def _full_timeout(self) -> float:
        return min(self._growth * self._first_timeout(self._request.timeout), TIMEOUT_MAX)

    def _first_timeout(self, usual: float) -> float:
        """It is longer on a slow network."""
        return min(max(min(usual, self._silence_max()), 2 * self._servers.round_trip), TIMEOUT_MAX)

    def _silence_max(self) -> float:
        """How much of the time a silent server may use up, if there is another to try."""
        return self._time_for_all / 3 if self._servers.has_choice() else math.inf

    def index(self) -> str:
        """The value of `Sent-After`."""
        return self._servers.raw_index if self._request.is_raw else self._servers.index

    def learned_server(self) -> Server | None:
        """The server from an answer that should get the next attempt, if any."""
        return self._servers.learned(self._request.is_raw, self._has_failed)

    def note_failure(self) -> bool:
        """Takes note of a failed attempt. Returns whether it had waited at a healthy server."""
        has_waited, self._has_waited, self._has_failed = self._has_waited, False, True
        return has_waited

    def close(self) -> None:
        """Closes the attempt that is still open."""
        self._keep_open(None)

    def make(self, server: Server, index: str) -> Steps[Answer]:
        """Until one of a server's two ports has answered, either may be the HTTP port."""
        address = server.host.address
        try:
            return (yield from self._at_port(server, address.url, index))
        except Failed as first:
            first.forget_frames()
            is_wrong = first.kind == "not-http" or (first.kind == "refused" and address.is_lowered)
            if not is_wrong or not address.fallback:
                raise
            try:
                return (yield from self._at_port(server, address.fallback, index))
            except Failed as second:
                second.forget_frames()
                if second.kind not in ("refused", "not-http"):
                    raise
            raise

    def _at_port(self, server: Server, url: str, index: str) -> Steps[Answer]:
        attempt = functools.partial(self._counted, server, url, index)
        return with_trust(self._servers.settings, self._spawner, server, url, self.timeout, attempt)

    def _counted(self, server: Server, url: str, index: str) -> Steps[Answer]:
        """Counts an attempt as uncertain, unless it fails without an effect."""
        request = self._request
        request.uncertain_attempts += 1
        try:
            if request.waits_until is None:
                return (yield from self._ask(server, url, index))
            at = now()
            response = yield from self._wait(server, url, index, request.waits_until)
            return self._answer(server, url, at, response)
        except Failed as failure:
            request.uncertain_attempts -= failure.is_unapplied
            raise

    def _ask(self, server: Server, url: str, index: str) -> Steps[Answer]:
        request, at = self._request, now()
        if self._overdue and (answer := (yield from self._late_answer(0))):
            return answer
        timeout = self.timeout()
        # After a failure, a renewal leaves as soon as a learned server is found or the name has
        # moved. It does so only once, or a slow server might never have the time to answer.
        is_retry = request.overlaps and self._has_failed
        may_leave = is_retry and not self._has_left_early and not self.learned_server()
        # A thread can neither leave nor read a late answer while it connects, so it keeps time.
        to_connect = max(min(timeout, self.left() / 2), 0.001) if is_retry else timeout
        sent = _Sent((yield self._send(server, url, index, to_connect)), server, url, at)
        try:
            while True:
                left = min(at + request.poll + timeout, request.ends) - now()
                seconds = min(left, _LATE_POLL) if self._overdue or may_leave else left
                if response := (yield Receive(sent.exchange, seconds)):
                    return self._answer(server, url, at, response)
                if self._overdue and (answer := (yield from self._late_answer(0))):
                    return answer
                has_better = bool(self.learned_server()) or server not in server.host.servers
                leaves = may_leave and has_better
                if seconds == left or leaves:
                    self._has_left_early |= leaves
                    self._keep_open(sent if request.overlaps else None)
                    raise Failed("no answer", "timeout")
        finally:
            if sent is not self._overdue:
                sent.exchange.close()

    def _keep_open(self, sent: _Sent | None) -> None:
        if self._overdue:
            self._overdue.exchange.close()
        self._overdue = sent

    def pause(self, seconds: float) -> Steps[Answer | None]:
        """Returns early if an attempt that has timed out is answered."""
        if self._overdue:
            return (yield from self._late_answer(seconds))
        yield Sleep(seconds)
        return None

    def _late_answer(self, seconds: float) -> Steps[Answer | None]:
        """Waits for the attempt that has timed out. Its failure has been counted."""
        sent = self._overdue
        assert sent, "only an open attempt can be answered"
        try:
            if response := (yield Receive(sent.exchange, seconds)):
                return self._answer(sent.server, sent.url, sent.at, response)
        except Failed as failure:
            failure.forget_frames()
            self._keep_open(None)
        return None

    def _wait(self, server: Server, url: str, index: str, until: float) -> Steps[Response]:
        """The attempt of a waiting claim, which replaces its connection from time to time."""
        servers, request = self._servers, self._request
        end = min(max(until, now()) + min(self._full_timeout(), servers.patience), request.ends)
        exchanges: list[Exchange] = [(yield self._send(server, url, index, self._to_connect()))]
        after = min(CHECK_AFTER, self._silence_max())
        silence = Silence(servers, self._spawner, server, after, lambda: self._readyz(server, url))
        reconnect_at = now() + self._reconnect_after
        try:
            while True:
                stop = min(reconnect_at, end)
                if response := (yield from silence.receive(exchanges[0], stop)):
                    return response
                if stop == end:
                    raise Failed("no answer", "timeout")
                self._during_wait(servers, self._spawner)
                overlap = min(max(_OVERLAP, 4 * servers.round_trip), self._to_connect())
                if (reconnect_at := servers.reconnects[0] + overlap) > now():
                    continue  # many claims at once would use up the program's files
                servers.reconnects.append(now())
                self._reconnect_after = min(2 * self._reconnect_after, _RECONNECT_MAX)
                reconnect_at = now() + self._reconnect_after
                request.uncertain_attempts += 1
                send = self._send(server, url, self.index(), self._to_connect())
                send.needs_new_connection = True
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
                self._patient_since, self._has_waited = now(), True

    def _to_connect(self) -> float:
        """The timeout of a waiting claim's connection. A healthy wait uses up no patience."""
        return max(min(self._full_timeout(), self._request.ends - now()), 0.001)

    def _answer(self, server: Server, url: str, sent: float, response: Response) -> Answer:
        """Raises `Failed` if the response does not tell the outcome, or else a refusal."""
        servers, request = self._servers, self._request
        if not request.is_raw:
            servers.index = response.index or servers.index
        elif request.path != ME:  # the program's requests may concern another group
            servers.raw_index = response.index or servers.raw_index
        if response.index and server.host.address.fallback:
            server.host.address = Address(url)
        if response.status < 500:
            server.answered = now()
        if request.waits_until is None and not request.poll:
            servers.round_trip = now() - sent
        if not request.is_raw:
            servers.follow_owner(server, response, self._spawner)
        knows_members = request.path.startswith("/v1/") and not servers.is_owner(server)
        if knows_members:
            servers.follow_members(server, response)
        body = decode(request, response)
        # A server that lags may not know a new key, and a configured one may need none.
        if response.status == 401 and (servers.settings.api_key or server.host.group):
            why = f"{body['detail']} ({body['code']})"
            if key_for(servers.settings, server.host) != self._sent_key:  # its file was replaced
                raise Failed(why, is_unapplied=True)
            raise Failed(why, "rejected", is_unapplied=True, problem=body)
        servers.note_served(server)
        if knows_members and response.status != 401:
            servers.note_members_confirmed()
        if response.status >= 400:
            raise refusal(body)
        return Answer(response.status, body, response.index, sent)

    def _send(self, server: Server, url: str, index: str, timeout: float) -> Send:
        servers, request = self._servers, self._request
        self._sent_key = key_for(servers.settings, server.host)
        send = self._authorized(server, url, self._sent_key, timeout)
        send.method, headers = request.method, send.headers
        send.target, send.body = request.encode()
        if server.host.group:
            headers["Tenure-Group"] = server.host.group
        if not servers.is_owner(server):
            headers["Tenure-Members"] = servers.members_version
        if request.token:
            headers["Lock-Token"] = request.token
        if request.key:
            headers["Idempotency-Key"] = request.key
            if not request.is_harmless_if_late():
                headers["Sent-After"] = index
        if self._traceparent:
            headers["traceparent"] = self._traceparent
        if send.body:
            headers["Content-Type"] = "application/json"
        headers.update(request.headers)
        return send

    def _readyz(self, server: Server, url: str) -> Send:
        """It has the API key, for a proxy that refuses requests without one."""
        key = key_for(self._servers.settings, server.host)
        try:
            return self._authorized(server, url, key, self._first_timeout(FIRST_TIMEOUT))
        except Failed as failure:
            failure.is_unapplied = False  # the claim has been sent
            raise

    def _authorized(self, server: Server, url: str, key: str | None, timeout: float) -> Send:
        """A `GET /readyz` with the API key, and with what the server must prove to get that key."""
        servers = self._servers
        trust = trust_for(servers.settings, server.host, url, key)
        headers = {"Authorization": f"Bearer {key}"} if key else {}
        return Send(
            url, server.ip, trust, "GET", "/readyz", headers, None, timeout, servers.failed_at
        )
