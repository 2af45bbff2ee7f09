"""Sends a request to one server after another until one knows the outcome.

This is "Send a request" of docs/internals/retries.md.
"""

import random

from .._errors import TenureError, Unavailable, refusal
from .._steps import Failed, Spawner, Steps, log
from .._time import now
from .attempts import Attempts
from .hosts import Host, Server
from .messages import ME, Answer, Request
from .servers import Servers

_PAUSE_MIN, _PAUSE_MAX = 0.05, 0.5
# An attempt that the program interrupts earlier says nothing about its server.
_SILENCE_MIN = 0.1
_MEMBERS_INTERVAL, _MEMBERS_PATIENCE = 60.0, 10.0
_NO_SERVER = "no server listens (set `urls` or TENURE_ENDPOINTS, or run `tenure serve --dev`)"
_IGNORED_PROXY = "HTTPS_PROXY is set, but ignored: to use it, set TENURE_PROXY=env"


def ask(servers: Servers, request: Request, spawner: Spawner) -> Steps[Answer]:
    """Returns a successful answer, or raises the server's refusal or `Unavailable`."""
    attempts = Attempts(servers, request, spawner)
    try:
        return (yield from _Rounds(servers, request, spawner, attempts).run())
    finally:
        attempts.close()


def refresh_members(servers: Servers, spawner: Spawner) -> None:
    """Keeps the list of members current for a client that holds a lease."""

    def refresh(request: Request) -> Steps[None]:
        try:
            yield from ask(servers, request, spawner)
        except TenureError as error:
            log.info("the list of members may be outdated: %s", error)

    if servers.settings.has_discovery and now() >= servers.members_confirmed + _MEMBERS_INTERVAL:
        servers.members_confirmed = now()
        request = Request("GET", ME, ends=now() + _MEMBERS_PATIENCE, is_raw=True)
        spawner.spawn(refresh(request), is_optional=True)


class _Rounds:
    """Chooses the server of each attempt. A round ends when each configured one has had one."""

    def __init__(
        self, servers: Servers, request: Request, spawner: Spawner, attempts: Attempts
    ) -> None:
        self._servers, self._request, self._spawner = servers, request, spawner
        self._attempts = attempts
        self._pause = _PAUSE_MIN
        # The last failure of each configured server, and those of this round.
        self._failures: dict[Server, Failed] = {}
        self._round: dict[Server, Failed] = {}

    def run(self) -> Steps[Answer]:
        attempts = self._attempts
        may_use_learned = True
        waits_at: Server | None = None
        while has_turn := (yield from attempts.take_turn()):
            # The index is read before the clock: one from after a long pause would let a copy pass.
            index = attempts.index()
            if not attempts.may_begin():
                break
            if may_use_learned:
                learned, may_use_learned = attempts.learned_server(), False
            server = waits_at or learned or (self._untried() or self._servers.configured())[0]
            began = now()
            try:
                if not server.ip:
                    yield from server.host.resolve(self._spawner, attempts.timeout())
                    continue
                answer = yield from attempts.make(server, index)
                if answer.status != 202 or self._request.waits_until is None:
                    return answer
                waits_at = server
                self._on_healthy_wait(answer)
                continue
            except Failed as failure:
                failure.forget_frames()
                is_outdated = failure.kind == "late" and attempts.index() != index
                if failure.kind == "repeat" or is_outdated:
                    continue
                waits_at = None
                self._on_failure(server, failure)
            except BaseException as error:
                if not isinstance(error, TenureError | GeneratorExit):
                    self._on_interruption(server, began)
                raise
            if learned:  # the configured servers get at least every second attempt
                learned = None
                continue
            if self._is_hopeless():
                break
            if not self._untried() and (late := (yield from self._end_round())):
                return late
            may_use_learned = True
        raise self._unavailable("not asked" if has_turn else "earlier requests still await answers")

    def _untried(self) -> list[Server]:
        servers = self._servers.configured()
        return [each for each in servers if each not in self._round] if self._round else servers

    def _on_healthy_wait(self, answer: Answer) -> None:
        self._attempts.note_healthy_wait(answer)
        self._pause = _PAUSE_MIN
        self._failures.clear()  # the other servers have had time to recover
        self._round.clear()

    def _on_failure(self, server: Server, failure: Failed) -> None:
        log.info(
            "%s %s at %s failed: %s", self._request.method, self._request.route, server, failure
        )
        self._servers.note_failure(server, self._spawner)
        self._attempts.note_failure()
        if server.host.group:  # only the configured servers decide how a request fails
            return
        self._round[server] = failure
        # An attempt that the end of the patience cuts short says less than the one before it.
        if failure.kind != "timeout" or self._attempts.left() > 0 or server not in self._failures:
            self._failures[server] = failure

    def _on_interruption(self, server: Server, began: float) -> None:
        """A program whose own time limit is short would otherwise never leave a silent server."""
        if not self._request.poll and server.answered < began < now() - _SILENCE_MIN:
            self._servers.note_failure(server, self._spawner)

    def _is_hopeless(self) -> bool:
        """Whether a further round would fail in the same way. Raises a refusal that all repeat."""
        servers = self._servers
        problems = [each.problem for each in self._failures.values() if each.problem]
        if problems and all(server in self._failures for server in servers.configured()):
            raise refusal(problems[-1])
        return not self._request.deadline and all(map(self._has_rejected, servers.hosts))

    def _has_rejected(self, host: Host) -> bool:
        # A configured address may have passed to another cluster, while the members go on.
        final = {"rejected"} if self._servers.has_learned() else {"rejected", "untrusted"}
        kinds = self._kinds(host.servers) - {"refused"}  # such as ::1 for localhost
        return bool(kinds) and kinds <= final

    def _kinds(self, servers: list[Server]) -> set[str | None]:
        return {self._failures[each].kind if each in self._failures else None for each in servers}

    def _end_round(self) -> Steps[Answer | None]:
        """Pauses. An attempt that has timed out may be answered meanwhile."""
        attempts, failures = self._attempts, list(self._round.values())
        self._round.clear()
        if any(failure.kind == "timeout" for failure in failures):
            attempts.double_timeout()
        asked = max((failure.retry_after for failure in failures), default=0)
        seconds = max(self._pause * random.uniform(0.5, 1), min(asked, attempts.timeout()))
        self._pause = min(2 * self._pause, _PAUSE_MAX)
        return (yield from attempts.pause(max(min(seconds, attempts.left()), 0)))

    def _unavailable(self, why_unasked: str) -> Unavailable:
        servers = self._servers
        configured = [server for host in servers.hosts for server in host.servers]
        is_direct = not any(host.proxy for host in servers.hosts)
        is_absent = is_direct and self._kinds(configured) == {"refused"}
        what = _NO_SERVER if is_absent else "no server served the request"
        why = [f"{each}: {self._failures.get(each, why_unasked)}" for each in configured]
        has_no_answer = servers.index == servers.raw_index == "0"
        if has_no_answer and servers.settings.ignores_https_proxy():
            why.append(_IGNORED_PROXY)
        return Unavailable("unavailable", f"{what}: {'; '.join(why)}")
