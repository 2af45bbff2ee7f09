//! Re-entrant grants: which claims enter a grant of their own session, and which do not.

use super::super::Violations;
use super::super::lock_holders::{LiveGrant, are_modes_compatible};
use super::LogReplay;
use super::convert::converted_fence;
use crate::run::coverage::{Mark, Marks};
use tenure_core::base::ids::Fence;
use tenure_core::protocol::answer::{Blocker, Event, Grant, Loss, Refusal};
use tenure_core::protocol::command::{Acquire, Command, Mode, Operation, RetryIdentity};
use tenure_core::protocol::lock_set::{LockSet, Part};

const MODES: [Mode; 6] = [
    Mode::Null,
    Mode::ConcurrentRead,
    Mode::ConcurrentWrite,
    Mode::Shared,
    Mode::ProtectedWrite,
    Mode::Exclusive,
];

/// Whether `held` covers `requested`: each key, in a mode that excludes every mode that the asked one
/// excludes.
pub(super) fn is_covered_by(requested: &LockSet, held: &LockSet) -> bool {
    let has = |part: &Part| {
        let mine = held.of(&part.key);
        mine.is_some_and(|mine| {
            let mut others = MODES.iter();
            others.all(|other| {
                are_modes_compatible(part.mode, *other) || !are_modes_compatible(mine.mode, *other)
            })
        })
    };
    requested.iter().all(has)
}

impl LogReplay {
    /// How much of an entry's work limit an event uses, in keys.
    pub(super) fn event_budget_cost(&self, event: &Event) -> usize {
        match event {
            Event::Offered { ticket }
            | Event::PassedOver { ticket }
            | Event::Ended { ticket, .. } => self.queue_order.requested_lock_count(*ticket),
            // Grants that an operator takes do not count towards the limit.
            Event::Lost {
                loss: Loss::Forced(_),
                ..
            } => 0,
            Event::Lost { keys, .. } => keys.len(),
            Event::SessionExpired { .. } => 1,
            Event::Revoked { .. } | Event::SessionKilled { .. } | Event::Answered { .. } => 0,
        }
    }

    pub(super) fn is_live_grant(&self, grant: &Grant) -> bool {
        self.locks.live_grant(grant.zone, grant.fence).is_some()
    }

    /// The re-entrant grant by which the session of a re-entrant claim already holds some of its
    /// locks.
    pub(super) fn reentered_grant(&self, command: &Command) -> Option<&LiveGrant> {
        let (Operation::Acquire(acquire), RetryIdentity::Session { id, .. }) =
            (&command.operation, command.client)
        else {
            return None;
        };
        let mut keys = acquire.parts.iter();
        let mut fences = keys.find_map(|part| {
            let fences = self.locks.holders(command.zone, &part.key);
            let mut of = fences
                .into_iter()
                .filter_map(|fence| self.locks.live_grant(command.zone, fence));
            of.find(|live| {
                let is_over = self.locks.is_past_revocation(live, self.stamp);
                live.session == Some(id) && live.entered > 0 && !is_over
            })
        });
        fences.take_if(|_| acquire.reentrant)
    }

    /// A claim was answered with an existing grant.
    pub(super) fn on_reentered(
        &mut self,
        command: &Command,
        grant: &Grant,
        errors: &mut Violations,
    ) {
        let Operation::Acquire(acquire) = &command.operation else {
            return;
        };
        let live = self.reentered_grant(command);
        let may = live.is_some_and(|live| {
            let is_it = live.session == grant.session && live.parts == grant.parts;
            is_it && is_covered_by(&acquire.parts, &live.parts) && grant.entered == live.entered + 1
        });
        errors.check(
            may,
            "only the session itself enters, once for each claim",
            || format!("{command:?} was granted {grant:?} beside {live:?}"),
        );
        self.locks.on_reentered(grant);
    }

    /// A claim waits, or is refused because a lock is held. Checks that its own session does not
    /// hold the lock by a re-entrant grant.
    pub(super) fn check_no_self_wait(
        &self,
        command: &Command,
        acquire: &Acquire,
        errors: &mut Violations,
    ) {
        let own = self.reentered_grant(command);
        errors.check(own.is_none(), "a session never waits for itself", || {
            format!("{acquire:?} beside {own:?}")
        });
    }

    /// A re-entrant claim was refused because of what its session holds.
    pub(super) fn check_reentry_refusal(
        &self,
        command: &Command,
        refusal: &Refusal,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        if !matches!(refusal, Refusal::NotCovered { .. }) {
            return;
        }
        marks.hit(Mark::NotCovered);
        let live = self.reentered_grant(command);
        let is_valid = match (&command.operation, live) {
            (Operation::Acquire(acquire), Some(live)) => {
                !is_covered_by(&acquire.parts, &live.parts)
            }
            (_, _) => false,
        };
        errors.check(is_valid, "no refusal without its reason", || {
            format!("{command:?} beside {live:?}")
        });
    }

    /// A claim was refused because its session would wait for itself. Checks that the reported
    /// circle ends at that session, and that the holders in it exist.
    pub(super) fn check_deadlock_refusal(
        &self,
        command: &Command,
        by: &[Blocker],
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        marks.hit(Mark::Deadlock);
        let waits = |blocker: &Blocker| blocker.fence == Fence::default();
        marks.hit_if(by.iter().any(waits), Mark::DeadlockInLine);
        let session = match command.client {
            RetryIdentity::Session { id, .. } => Some(id),
            RetryIdentity::None | RetryIdentity::Key(_) => None,
        };
        // Other claims may wait for a claim with a priority or for a conversion, even if that has
        // no session.
        let is_urgent = matches!(&command.operation, Operation::Acquire(acquire) if acquire.priority > 0)
            || converted_fence(command).is_some();
        errors.check(
            session.is_some() || is_urgent,
            "only a session that others wait for can wait for itself",
            || format!("{command:?}"),
        );
        let live = |blocker: &Blocker| self.locks.live_grant(command.zone, blocker.fence);
        let all_live = by
            .iter()
            .all(|blocker| waits(blocker) || live(blocker).is_some());
        let closes = by.last().is_some_and(|last| {
            waits(last)
                || live(last).is_some_and(|live| session.is_some() && live.session == session)
        });
        errors.check(all_live && closes, "no refusal without its reason", || {
            format!("{command:?}: {by:?} is no circle")
        });
    }
}
