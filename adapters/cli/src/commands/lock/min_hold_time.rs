//! `lock --at-least`: keeps the lock for a minimum time, although no process stays.
//!
//! The lock's ttl is at least that time, so it also holds if this machine dies. When the command
//! ends early, a last renewal sets the end of the lease to what is left of the time.

use crate::args::Ttl;
use crate::output::duration::to_millis;
use crate::output::exit::Exit;
use std::time::Duration;
use tenure_client::{Client, Error, Guard, codes};
use tenure_core::base::limits::TTL_MS_MIN;

/// The ttl of a lock that is held for at least `time`.
pub(super) fn effective_ttl(time: Duration, ttl: Ttl) -> Result<Duration, Exit> {
    match ttl {
        Ttl::Lease(ttl) => Ok(ttl.max(time)),
        Ttl::None => Err(Exit::usage("--at-least cannot be used with --ttl none")),
    }
}

/// Lets the lock expire after `rest`. Returns whether it had ended before. After an error the lock
/// expires with its ttl, which is no earlier.
pub(super) async fn let_lock_expire(
    guard: Guard,
    client: &Client,
    rest: Duration,
) -> Result<bool, Error> {
    let ttl = Some(Duration::from_millis(TTL_MS_MIN.max(to_millis(rest) + 1)));
    let mut renewal = client.renew_following(guard.proof(), ttl, None).await;
    let proof = guard.leave();
    // A shorter ttl has no effect if one of the client's regular renewals came in between.
    if let Ok(last) = renewal
        && last.remaining.is_some()
    {
        renewal = client.renew_following(proof, ttl, last.number).await;
    }
    match renewal {
        Err(error) if error.is(codes::NOT_HELD) => Ok(true),
        renewal => renewal.map(|_| false),
    }
}
