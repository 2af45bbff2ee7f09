//! Computes how long a client may rely on an answer.

use crate::base::time::HostTime;
use core::time::Duration;

/// How much a clock may run fast or slow, in parts per million. It is 500, as in NTP (RFC 5905,
/// §4), which is five times the drift of usual crystals. `docs/use/guarantees.md` states it as an
/// assumption.
pub const DRIFT_PPM: u64 = 500;

const MILLION: u64 = 1_000_000;

/// The part of a ttl that a client may rely on by its own clock: `ttl × (1 - 2ρ)`.
///
/// The cluster's clock may run fast by ρ, and the client's slow by ρ. `(1 - 2ρ) ≤ (1 - ρ) / (1 +
/// ρ)`, so the client's time ends before the cluster's.
pub fn safe_ttl(ttl: Duration) -> Duration {
    let nanos = u64::try_from(ttl.as_nanos()).unwrap_or(u64::MAX);
    // Rounds down, in an order that neither overflows nor loses a millionth.
    let millions = nanos / MILLION;
    let rest = nanos % MILLION;
    let part = MILLION - 2 * DRIFT_PPM;
    Duration::from_nanos(millions * part + rest * part / MILLION)
}

/// Until when the client may rely on something with this `ttl` that it first asked for at `sent`.
pub fn valid_until(sent: HostTime, ttl: Duration) -> HostTime {
    sent.plus(safe_ttl(ttl))
}

const _: () = {
    // (1 - 2ρ)(1 + ρ) ≤ (1 - ρ), in millionths.
    let fast = MILLION + DRIFT_PPM;
    let slow = MILLION - DRIFT_PPM;
    assert!((MILLION - 2 * DRIFT_PPM) * fast <= slow * MILLION);
};
