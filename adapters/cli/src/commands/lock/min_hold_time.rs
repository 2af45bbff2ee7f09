//! `lock --at-least`: keeps the lock for a minimum time, although no process stays.
//!
//! The lock's ttl is at least that time, so it also holds if this machine dies. When the command
//! ends early, the release names the time. Servers of version 0.2 don't know such a release: there a
//! last renewal sets the end of the lease to what is left of the time.

use crate::args::Ttl;
use crate::output::duration::to_millis;
use crate::output::exit::Exit;
use std::time::Duration;
use tenure_client::{Client, Error, Guard, Proof, codes};
use tenure_core::base::limits::TTL_MS_MIN;
use tenure_core::base::time::HostTime;
use tenure_rt::clock;

/// The ttl of a lock that is held for at least `time`.
pub(super) fn effective_ttl(time: Duration, ttl: Ttl) -> Result<Duration, Exit> {
    match ttl {
        Ttl::Lease(ttl) => Ok(ttl.max(time)),
        Ttl::None => Err(Exit::usage("--at-least cannot be used with --ttl none")),
    }
}

/// The minimum time of a lock that this process holds.
#[derive(Clone, Copy)]
pub(super) struct MinHoldTime {
    time: Duration,
    until: HostTime,
}

impl MinHoldTime {
    pub(super) fn from_now(time: Duration) -> Self {
        let until = clock::now().plus(time);
        Self { time, until }
    }

    pub(super) fn has_passed(&self) -> bool {
        self.until <= clock::now()
    }

    /// Returns whether the lock had ended before. After an error it expires with its ttl, which is no
    /// earlier.
    pub(super) async fn release(self, guard: Guard, client: &Client) -> Result<bool, Error> {
        let proof = guard.leave();
        match client.release_at_least(proof.clone(), self.time).await {
            Err(error) if error.is(codes::INVALID) || error.is(codes::INVALID_COMMAND) => {
                let_lock_expire(proof, client, self.until.since(clock::now())).await
            }
            released => released,
        }
    }
}

/// Lets the lock expire after `rest`. Returns whether it had ended before.
async fn let_lock_expire(proof: Proof, client: &Client, rest: Duration) -> Result<bool, Error> {
    let ttl = Some(Duration::from_millis(TTL_MS_MIN.max(to_millis(rest) + 1)));
    let mut renewal = client.renew_following(proof.clone(), ttl, None).await;
    // A shorter ttl has an effect only if it names the number of the last renewal.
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
