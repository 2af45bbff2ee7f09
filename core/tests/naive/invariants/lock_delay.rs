//! Promises about the lock delay: a lost grant keeps out for a while the claims that it kept out
//! before, and no others.

use super::{Checked, Ledger, LiveGrant, Step, ensure};
use crate::model::compatible;
use tenure_core::base::ids::{Fence, ZoneId};
use tenure_core::protocol::answer::Grant;
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;

/// A lost grant whose lock delay still lasts.
pub(super) struct DelayedGrant {
    zone: ZoneId,
    fence: Fence,
    parts: LockSet,
    pub(super) ends: u64,
}

impl Ledger {
    /// Begins the lock delay of a lost grant.
    pub(super) fn begin_lock_delay(&mut self, held: &LiveGrant) {
        if held.delay_ms > 0 {
            self.delayed.push(DelayedGrant {
                zone: held.zone,
                fence: held.fence,
                parts: held.parts.clone(),
                ends: self.now + held.delay_ms * 1_000_000,
            });
        }
    }

    /// Checks that a new grant is compatible with the lost ones.
    pub(super) fn check_grant_respects_delays(&self, grant: &Grant) -> Checked {
        let lasts = |delayed: &&DelayedGrant| delayed.zone == grant.zone && delayed.ends > self.now;
        for delayed in self.delayed.iter().filter(lasts) {
            let fits = grant.parts.iter().all(|part| {
                let lost = delayed.parts.of(&part.key);
                lost.is_none_or(|lost| compatible(lost.mode, part.mode))
            });
            ensure(fits, "a lock delay keeps others out", || {
                format!("{grant:?} beside {}, lost", delayed.fence)
            })?;
        }
        Ok(())
    }

    /// Checks that each lock delay belongs to a lost grant, and is not longer than requested.
    pub(super) fn check_lock_delays(&self, step: &Step<'_>) -> Checked {
        let mut expected: Vec<(ZoneId, Fence, &Key)> = Vec::new();
        for delayed in self
            .delayed
            .iter()
            .filter(|delayed| delayed.ends > self.now)
        {
            expected.extend(
                delayed
                    .parts
                    .iter()
                    .map(|part| (delayed.zone, delayed.fence, &part.key)),
            );
        }
        let mut seen: Vec<(ZoneId, Fence, &Key)> = Vec::new();
        for (zone, lock) in &step.after.locks {
            seen.extend(
                lock.delays
                    .iter()
                    .map(|lost| (*zone, lost.fence, &lock.key)),
            );
        }
        let agree = step.events_match_state(expected.clone(), seen.clone());
        ensure(agree, "a lock delay begins with a loss, and ends", || {
            format!("told {expected:?}, seen {seen:?}")
        })
    }
}
