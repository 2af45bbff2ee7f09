"""The cases, which every client must pass.

They run side by side, so each also meets the kills of the others. They judge by order, fences and
the machine's monotonic clock. A slow machine may fail a `timed` case, but never makes it `Unsafe`.
"""

# Cases start in the order of these imports, so the long ones come first.
from . import leases, retries, waits  # isort: skip
from . import groups, locks, queues, security
from .rules import CASES, HTTP_ONLY, TIMED, TLS_ONLY, Case, check_loss

__all__ = ["CASES", "HTTP_ONLY", "TIMED", "TLS_ONLY", "Case", "check_loss"]
__all__ += ["groups", "leases", "locks", "queues", "retries", "security", "waits"]
