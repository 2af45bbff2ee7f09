//! The lock delay of a grant that its holder has lost (rule 41).
//!
//! A holder that lost a lock may still be at work, or its last requests may be on their way. If its
//! claim asked for a lock delay, the grant stays for a while without a holder. No command finds it,
//! and it excludes the same claims as before. (Lock-delay: Burrows, The Chubby lock service for
//! loosely-coupled distributed systems, OSDI 2006, 2.4.)
//!
//! Meanwhile the lock counts for its user: the limit of a user is about what others cannot have, and
//! short leases with long delays would get around it.
//!
//! There is no delay unless the claim asks for one, because it makes every crash of a holder more
//! expensive. It cannot be ended early. Otherwise operators would do so out of habit, and it would
//! protect nothing.

use crate::base::time::ClusterTime;
use crate::machine::Machine;
use crate::machine::store::records::{Grant, SessionEnding};
use core::time::Duration;

impl Machine {
    /// The rest of a lost grant's lock delay at `now`. A grant that has expired and was not yet
    /// processed has its full delay left. `None` if the grant is held, or does not keep its locks
    /// closed.
    pub(in crate::machine) fn lock_delay_left(
        &self,
        grant: &Grant,
        now: ClusterTime,
    ) -> Option<Duration> {
        if grant.is_lost() {
            let end = self
                .grant_end_time(grant)
                .filter(|_| self.is_grant_alive(grant));
            return end.map(|end| end.since(now));
        }
        let is_due = grant.delay_ms > 0
            && !self.is_grant_alive(grant)
            && self.session_ending_of(grant) != Some(SessionEnding::Closed);
        is_due.then(|| lock_delay_of(grant))
    }
}

pub(super) fn lock_delay_of(grant: &Grant) -> Duration {
    Duration::from_millis(grant.delay_ms.into())
}
