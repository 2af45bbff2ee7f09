//! Promises about the lock delay: a lost grant keeps out for a while the claims that it kept out
//! before, and no others.

use super::{Checked, Ledger, LiveGrant, Step, ensure};
use crate::model::compatible;
use tenure_core::base::ids::{Fence, ZoneId};
use tenure_core::protocol::answer::{Answer, Event, Grant};
use tenure_core::protocol::command::{Command, Operation};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;

/// A lost grant whose lock delay still lasts.
pub(super) struct DelayedGrant {
    zone: ZoneId,
    fence: Fence,
    parts: LockSet,
    /// Set during the minimum time of a released grant: the lock delay that follows it.
    later_delay_ms: Option<u64>,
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
                later_delay_ms: None,
                ends: self.now + held.delay_ms * 1_000_000,
            });
        }
    }

    /// Begins the minimum time of a lease that this command releases, if it names one.
    pub(super) fn begin_min_hold_time(&mut self, command: &Command) {
        let Operation::ReleaseAtLeast {
            fence, at_least_ms, ..
        } = command.operation
        else {
            return;
        };
        let mut all = self.held.iter();
        let held = all.find(|it| (it.zone, it.fence) == (command.zone, fence));
        if let Some(held) = held.filter(|it| it.revocation.is_none())
            && let Some(end) = held
                .leased_until
                .min(Some(held.since + at_least_ms * 1_000_000))
            && end > self.now
        {
            self.delayed.push(DelayedGrant {
                zone: held.zone,
                fence,
                parts: held.parts.clone(),
                later_delay_ms: Some(held.delay_ms),
                ends: self.grace_floor().max(end + held.delay_ms * 1_000_000),
            });
        }
    }

    /// Applies the next answer among these events if it is that of a force. The grants that a force allows
    /// come before its answer.
    pub(super) fn end_min_hold_time_if_forced(&mut self, step: &Step<'_>, events: &[Event]) {
        if let Some(event) = events
            .iter()
            .find(|it| matches!(it, Event::Answered { .. }))
            && let Event::Answered { answer, .. } = event
            && let Answer::Forced {
                fence, hard: true, ..
            } = answer
            && let Some(command) = step.input.command_of(event)
        {
            self.end_min_hold_time(command.zone, *fence);
        }
    }

    /// Records that an operator has forced this fence. Of a released grant only the lock delay is left.
    fn end_min_hold_time(&mut self, zone: ZoneId, fence: Fence) {
        let floor = self.grace_floor();
        let mut all = self.delayed.iter_mut();
        if let Some(delayed) = all.find(|it| (it.zone, it.fence) == (zone, fence)) {
            match delayed.later_delay_ms.take() {
                Some(0) => delayed.ends = self.now,
                Some(ms) => delayed.ends = floor.max(self.now + ms * 1_000_000),
                None => {}
            }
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
