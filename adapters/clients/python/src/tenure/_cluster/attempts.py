"""The attempts of one request, each at one server, and the time that they have.

This includes "Wait for a lock" of docs/internals/retries.md.
"""

import functools
import math
from collections.abc import Callable
from dataclasses import dataclass

from .._errors import refusal
from .._settings.addresses import Address, split
from .._steps import Exchange, Failed, Receive, Response, Send, Signal, Sleep, Spawner, Steps
from .._time import now
from .hosts import Server, at_either_port
from .messages import FIRST_TIMEOUT, ME, TIMEOUT_MAX, Answer, Request, decode
from .pace import Pace
from .servers import Servers
from .trust import key_for, trust_for, with_trust

# How often a renewal looks for the answer to its earlier attempt.
_LATE_POLL = 0.02
# How long a claim that keeps its turn may wait at a server.
_POLL_WITH_TURN = 0.05


@dataclass(slots=True, eq=False)
class _Sent:
    """An attempt that awaits its answer."""

    exchange: Exchange
    server: Server
    url: str
    at: float
    root: str
    is_old: bool
    """Whether it has the form for servers before version 0.4."""


class Attempts:
    """Makes the attempts of one request."""

    def __init__(self, servers: Servers, request: Request, spawner: Spawner) -> None:
        self._servers, self._request, self._spawner = servers, request, spawner
        self._began = began = now()
        # For a wait it is the first failure, so that a pause of the process leaves time to retry.
        self._patient_since = began + request.poll if request.waits_until is None else math.inf
        self._time_for_all = min(servers.patience, request.ends - began)
        # The factor of the first timeout.
        self._growth = 1
        self._traceparent = servers.trace()
        # Up to two attempts that timed out, if attempts overlap.
        self._overdue: list[_Sent] = []
        self._sent_key: str | None = None
        self._has_failed = self._has_left_early = False
        self._turns = servers.turns(spawner, is_renewal=request.overlaps)
        self._turn: Signal | None = None
        # Whether the last answer was that the claim waits.
        self._is_waiting = False
        self._pace = Pace(request)
        # The time in the queue for turns during which the servers answered other requests.
        self._excused = 0.0

    def take_turn(self) -> Steps[bool]:
        """Waits for a turn, if the next attempt needs one. Returns false if the time ends first."""
        if self._turn or self._is_waiting:
            return True
        self._turn = turn = self._spawner.new_signal()
        request = self._request
        is_urgent = self._has_failed or bool(request.token) or request.is_harmless_if_late()
        if self._turns.take(turn, is_urgent):
            return True
        began, excused, patient_since = now(), self._excused, self._patient_since
        while not self._turns.take(turn, is_urgent):
            self._patient_since = min(self._patient_since, began)
            if self.left() <= 0:
                return False
            yield Sleep(min(self.left(), TIMEOUT_MAX), turn)
            self._excused = excused + max(self._servers.served_at - began, 0)
        if request.waits_until is None and self.left() > 0:  # a long poll has yet to wait
            self._patient_since = patient_since
        if not is_urgent and not request.uncertain_attempts:  # no server has seen its key
            request.queued += now() - began
        return True

    def _end_turn(self) -> None:
        turn, self._turn = self._turn, None
        if turn:
            self._turns.end(turn)

    def left(self) -> float:
        """The time until the request fails."""
        request = self._request
        since = min(self._patient_since, request.waits_until or math.inf) + self._excused
        end = request.deadline() if request.deadline else since + self._servers.patience
        return min(end, request.ends) - now()

    def may_begin(self) -> bool:
        """Whether there is time for another attempt."""
        return self.left() > 0 and now() < self._request.last_attempt + self._request.queued

    def timeout(self) -> float:
        """The timeout of the next attempt."""
        return max(min(self._full_timeout(), self.left()), 0.001)

    def double_timeout(self) -> None:
        """Gives slow servers more time."""
        self._growth *= 2 if self._full_timeout() < TIMEOUT_MAX else 1

    def _full_timeout(self) -> float:
        # A silent server must leave time for another, and a slow network must cost no attempt.
        first, share = self._request.timeout, self._time_for_all / 3
        if share < first and self._servers.has_choice():
            first = share
        return min(self._growth * max(first, 2 * self._servers.round_trip), TIMEOUT_MAX)

    def index(self) -> str:
        """The value of `Sent-After`."""
        return self._servers.raw_index if self._request.is_raw else self._servers.index

    def learned_server(self) -> Server | None:
        """The server from an answer that should get the next attempt, if any."""
        return self._servers.learned(self._request.is_raw, self._has_failed)

    def note_failure(self) -> None:
        """Takes note of a failed attempt."""
        self._end_turn()
        self._pace.note_failure()
        self._has_failed, self._is_waiting = True, False
        if self._patient_since == math.inf:
            self._patient_since = now()

    def note_healthy_wait(self, answer: Answer) -> None:
        """Counts the patience and the timeouts from their beginning again."""
        self._pace.follow(answer.body.get("ask_again_ms"))
        self._has_failed, self._is_waiting = False, True
        self._patient_since, self._excused = math.inf, 0.0
        self._growth = 1

    def close(self) -> None:
        """Closes the attempts that are still open."""
        self._end_turn()
        self._close_overdue(kept=0)

    def make(self, server: Server, index: str) -> Steps[Answer]:
        """Makes one attempt."""
        address = server.host.address
        if not address.fallback:
            return self._at_port(server, address.url, index)
        return at_either_port(
            server, self._spawner, self.timeout(), lambda url: self._at_port(server, url, index)
        )

    def _at_port(self, server: Server, url: str, index: str) -> Steps[Answer]:
        if not split(url).is_tls:
            return self._counted(server, url, index)
        attempt = functools.partial(self._counted, server, url, index)
        return with_trust(self._servers.settings, self._spawner, server, url, self.timeout, attempt)

    def _counted(self, server: Server, url: str, index: str, is_old: bool = False) -> Steps[Answer]:
        """Counts an attempt as uncertain, unless it has no effect. Repeats it for an old server."""
        self._request.uncertain_attempts += 1
        try:
            return (yield from self._ask(server, url, index, is_old))
        except Failed as failure:
            self._request.uncertain_attempts -= failure.is_unapplied
            if failure.kind != "old":
                raise
            failure.forget_frames()
        return (yield from self._counted(server, url, index, is_old=True))

    def _ask(self, server: Server, url: str, index: str, is_old: bool) -> Steps[Answer]:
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
        end = self._end_of_attempt(at, timeout, is_old)
        root = self._servers.root
        exchange = yield self._send(server, url, index, to_connect, is_old)
        sent = _Sent(exchange, server, url, at, root, is_old)
        try:
            while True:
                left = end - now()
                seconds = min(left, _LATE_POLL) if self._overdue or may_leave else left
                if response := (yield Receive(sent.exchange, seconds)):
                    return self._answer(sent, response)
                if is_old and now() < (request.waits_until or -math.inf):
                    return Answer(202, {}, None, at)  # such a server is silent while a claim waits
                if self._overdue and (answer := (yield from self._late_answer(0))):
                    return answer
                has_better = bool(self.learned_server()) or server not in server.host.servers
                leaves = may_leave and has_better
                if seconds == left or leaves:
                    self._has_left_early |= leaves
                    if request.overlaps:
                        self._keep_open(sent)
                    raise Failed("no answer", "timeout")
        finally:
            if sent not in self._overdue:
                sent.exchange.close()

    def _end_of_attempt(self, began: float, timeout: float, is_old: bool) -> float:
        request = self._request
        end = began + self._pace.poll() + timeout
        if request.waits_until is not None:
            last = max(began, request.waits_until) + timeout
            if is_old:
                # Such a server is silent while a claim waits. If it hangs, another must get time.
                share = (min(request.ends, request.waits_until) - self._began) / 3
                end = began + min(max(share, FIRST_TIMEOUT), TIMEOUT_MAX)
                end = last if request.waits_until <= end else end
            end = min(end, last)
        return min(end, request.ends)

    def _keep_open(self, sent: _Sent) -> None:
        """The oldest stays until its server times out again, since others must first connect."""
        is_repeated = self._overdue and self._overdue[0].server is sent.server
        self._close_overdue(kept=0 if is_repeated else 1)
        self._overdue.append(sent)

    def _close_overdue(self, kept: int) -> None:
        while len(self._overdue) > kept:
            self._overdue.pop().exchange.close()

    def pause(self, seconds: float) -> Steps[Answer | None]:
        """Returns early if an attempt that has timed out is answered."""
        if self._overdue:
            return (yield from self._late_answer(seconds))
        yield Sleep(seconds)
        return None

    def _late_answer(self, seconds: float) -> Steps[Answer | None]:
        """Waits for the attempts that have timed out. Their failures have been counted."""
        share = seconds / len(self._overdue)
        for sent in self._overdue.copy():
            try:
                if response := (yield Receive(sent.exchange, share)):
                    return self._answer(sent, response)
            except Failed as failure:
                failure.forget_frames()
                self._overdue.remove(sent)
                sent.exchange.close()
        return None

    def _answer(self, sent: _Sent, response: Response) -> Answer:
        """Raises `Failed` if the response does not tell the outcome, or else a refusal."""
        servers, request = self._servers, self._request
        server = sent.server
        if not request.is_raw:
            servers.index = response.index or servers.index
        elif request.route is not ME:  # the program's requests may concern another group
            servers.raw_index = response.index or servers.raw_index
        if response.index and server.host.address.fallback:
            server.host.address = Address(sent.url)
        if response.status < 500:
            server.answered = now()
        if not request.poll:
            servers.round_trip = now() - sent.at
        if not request.is_raw:
            servers.follow_owner(server, response, self._spawner)
        is_in_api = not request.is_raw or request.route.template.startswith("/v1/")
        knows_members = is_in_api and not servers.is_owner(server)
        if knows_members:
            servers.follow_members(server, response)
        if response.key_expires_in:
            servers.warn_of_key_expiry(response.key_expires_in)
        body = decode(request, response, sent.is_old)
        # A server that lags may not know a new key, and a configured one may need none.
        if response.status == 401 and (servers.settings.api_key or server.host.group):
            why = f"{body['detail']} ({body['code']})"
            if key_for(servers.settings, server.host) != self._sent_key:  # its file was replaced
                raise Failed(why, is_unapplied=True)
            raise Failed(why, "rejected", is_unapplied=True, problem=body)
        servers.note_served(server)
        servers.measure_if_due(server, self._spawner)
        if knows_members and response.status != 401:
            servers.note_members_confirmed()
        if body.get("code") == "unknown-zone" and not request.is_raw:
            servers.note_unknown_zone()
            if servers.root != sent.root:
                raise Failed(body["detail"], "repeat", is_unapplied=True)
        if request.has_long_wait and (body.get("field") == "wait" or body.get("code") == "invalid"):
            request.has_long_wait = False
            raise Failed(body["detail"], "repeat", is_unapplied=True)
        if response.status >= 400:
            raise refusal(body)
        if sent.is_old:
            request.route.check_answer(body.get("lock"))
        return Answer(response.status, body, response.index, sent.at)

    def _send(self, server: Server, url: str, index: str, timeout: float, is_old: bool) -> Send:
        servers, request = self._servers, self._request
        target = request.target(servers.root, is_old)
        poll = self._pace.poll()
        on_connected: Callable[[], None] | None = None
        if request.poll and (self._is_waiting or is_old or request.waits_until is None):
            on_connected = self._end_turn
        elif self._turn and self._turns.take_spare_file(self._turn):
            on_connected = functools.partial(self._turns.pass_on, self._turn)
        body = request.body(is_old, poll if on_connected else min(poll, _POLL_WITH_TURN))
        self._sent_key = key = key_for(servers.settings, server.host)
        trust = trust_for(servers.settings, server.host, url, key)
        headers = {"Authorization": f"Bearer {key}"} if key else {}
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
        if body:
            headers["Content-Type"] = "application/json"
        headers.update(request.headers)
        send = Send(
            url, server.ip, trust, request.method, target, headers, body, timeout, servers.failed_at
        )
        send.proxy, send.on_connected = server.host.proxy, on_connected
        return send
