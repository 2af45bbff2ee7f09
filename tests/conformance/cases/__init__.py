"""The cases, which every client must pass.

They run side by side, so each also meets the kills of the others. They judge by order, fences and
the machine's monotonic clock. A slow machine may fail a `timed` case, but never makes it `Unsafe`.
"""

# Cases start in the order of these imports, so the long ones come first.
from . import leases, retries, waits  # isort: skip
from . import (
    behind_proxies,
    bookings,
    bursts,
    claims,
    client_certificates,
    commands,
    forward_proxies,
    groups,
    handover,
    locks,
    members,
    one_url,
    queues,
    quickest,
    readmes,
    release_on_exit,
    security,
    settings,
    shutdown,
    trust,
    tunnel_outages,
    tunnel_refusals,
    withdrawals,
    zones,
)
from .rules import ALONE, CASES, HEAVY, NEEDS, SLOW, TIMED, Case, check_loss, tls_choices

__all__ = ["ALONE", "CASES", "HEAVY", "NEEDS", "SLOW", "TIMED", "Case", "check_loss", "tls_choices"]
__all__ += ["claims", "groups", "handover", "leases", "locks", "members", "queues", "readmes"]
__all__ += ["behind_proxies", "retries", "security", "settings", "shutdown", "waits"]
__all__ += ["bookings", "bursts", "forward_proxies", "one_url", "quickest", "withdrawals", "zones"]
__all__ += ["client_certificates", "commands", "trust", "tunnel_outages", "tunnel_refusals"]
__all__ += ["release_on_exit"]
