"""How long a server may hold the next attempt of a request."""

import math

from .._time import now
from .messages import Request

_SUGGESTED_MS = range(2001, 14_001)
# How long attempts stay short after a long one has failed, since a proxy may have ended it.
_DISTRUST = 60.0


class Pace:
    """Lets a claim that is far from its turn ask as rarely as its server suggests."""

    def __init__(self, request: Request) -> None:
        self._request = request
        self._suggested = 0.0
        self._distrusts_until = -math.inf

    def poll(self) -> float:
        """How long the server may stay silent."""
        return self._suggested or self._request.poll

    def follow(self, ask_again_ms: object) -> None:
        """Takes the suggestion of a 202, if a silent server would leave time for another."""
        self._suggested = 0.0
        if isinstance(ask_again_ms, int) and ask_again_ms in _SUGGESTED_MS:
            left = min(self._request.ends, self._request.waits_until or math.inf) - now()
            if ask_again_ms / 1000 <= left / 3 and now() >= self._distrusts_until:
                self._suggested = ask_again_ms / 1000

    def note_failure(self) -> None:
        """Returns to short attempts."""
        if self._suggested:
            self._suggested, self._distrusts_until = 0.0, now() + _DISTRUST
