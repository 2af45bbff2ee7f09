//! Conversions. A weaker mode takes effect at once under the same fence. A stronger one is a new
//! grant that replaces the old one.

use super::super::Violations;
use super::super::lease_validity::LeaseValidityChecker;
use super::reentry::is_covered_by;
use super::{AnsweredCommand, LogReplay, PendingClaim};
use crate::run::coverage::{Mark, Marks};
use tenure_core::base::ids::{Fence, TicketId};
use tenure_core::protocol::answer::{Answer, Blocker, Grant};
use tenure_core::protocol::command::{Command, Convert, Mode, Operation};
use tenure_core::protocol::lock_set::{LockSet, Part};

impl LogReplay {
    /// A conversion was answered for the first time, and not refused.
    pub(super) fn on_converted(
        &mut self,
        convert: &Convert,
        case: &AnsweredCommand<'_>,
        beliefs: &mut LeaseValidityChecker,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let command = case.command;
        match case.answer {
            Answer::Converted { fence } => {
                marks.hit(Mark::HadLess);
                self.on_downgraded(command, convert, *fence, errors);
            }
            Answer::Granted(grant) => {
                if let Some(parts) = self.changed_parts(command, convert) {
                    self.queue_order
                        .on_converted_at_once(command.zone, &parts, self.stamp, errors);
                }
                self.owners.on_granted(command, grant);
                self.on_upgraded(convert.fence, grant, true, beliefs, errors);
                marks.hit(Mark::HadMore);
            }
            Answer::Queued { ticket, .. } => {
                self.on_upgrade_queued(command, convert, *ticket, errors)
            }
            _ => {}
        }
    }

    /// The parts of the conversion that differ from what the grant has. The conversion waits only
    /// in their queues.
    fn changed_parts(&self, command: &Command, convert: &Convert) -> Option<LockSet> {
        let live = self.locks.live_grant(command.zone, convert.fence)?;
        let is_held = |part: &&Part| live.parts.of(&part.key).is_some_and(|held| held == *part);
        let changed = convert.parts.iter().filter(|part| !is_held(part));
        LockSet::new(changed.cloned().collect()).ok()
    }

    fn on_downgraded(
        &mut self,
        command: &Command,
        convert: &Convert,
        fence: Fence,
        errors: &mut Violations,
    ) {
        let live = self.locks.live_grant(command.zone, fence);
        let is_less = live.is_some_and(|live| {
            is_covered_by(&convert.parts, &live.parts)
                && has_enough_permits(&convert.parts, &live.parts)
        });
        errors.check(
            is_less && fence == convert.fence,
            "only less is had under the same fence",
            || format!("{convert:?} of {live:?} was answered {fence}"),
        );
        self.locks
            .on_downgraded(command.zone, fence, &convert.parts);
    }

    /// A grant replaced another one.
    pub(super) fn on_upgraded(
        &mut self,
        old: Fence,
        grant: &Grant,
        at_once: bool,
        beliefs: &mut LeaseValidityChecker,
        errors: &mut Violations,
    ) {
        self.locks
            .on_upgraded(grant.zone, old, grant, at_once, self.stamp, errors);
        self.lease_ends.on_ended(grant.zone, old);
        if let Some(ms) = grant.remaining_ms {
            self.lease_ends
                .on_lease_set(grant.zone, grant.fence, ms, errors);
        }
        self.past.on_replaced(old, grant.fence);
        beliefs.on_upgraded(grant.zone, old, grant.fence);
        beliefs.on_granted(errors.now, grant, errors);
    }

    fn on_upgrade_queued(
        &mut self,
        command: &Command,
        convert: &Convert,
        ticket: TicketId,
        errors: &mut Violations,
    ) {
        if let Some(parts) = self.changed_parts(command, convert) {
            self.queue_order
                .on_conversion_queued(ticket, command.zone, &parts, self.stamp, errors);
        }
        self.tickets.entry(ticket).or_insert_with(|| PendingClaim {
            command: command.clone(),
            parts: convert.parts.clone(),
            arrived: self.stamp,
            level: self.machine.level(),
            candidates: Vec::new(),
        });
    }

    /// Two holders ask for stronger modes that exclude each other: the first of them waits.
    pub(super) fn check_upgrade_refusal(
        &mut self,
        command: &Command,
        by: &[Blocker],
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        marks.hit(Mark::UpgradeDeadlock);
        if !self.dedup.is_first_refusal(command) {
            return;
        }
        let waits = |blocker: &Blocker| {
            let mut claims = self.tickets.values();
            claims.any(|claim| {
                let other = &claim.command;
                other.zone == command.zone && converted_fence(other) == Some(blocker.fence)
            })
        };
        let is_valid = !by.is_empty() && by.iter().all(waits);
        errors.check(is_valid, "no refusal without its reason", || {
            format!("{command:?}: {by:?} wait for nothing")
        });
    }
}

/// Whether `held` has at least as many permits of each lock as `requested`.
fn has_enough_permits(requested: &LockSet, held: &LockSet) -> bool {
    let number = |part: &Part| match part.mode {
        Mode::Permits { n, .. } => n,
        _ => 0,
    };
    let has = |part: &Part| number(part) <= held.of(&part.key).map_or(0, number);
    requested.iter().all(has)
}

/// The fence of the grant that a command converts.
pub(super) const fn converted_fence(command: &Command) -> Option<Fence> {
    match &command.operation {
        Operation::Convert(convert) => Some(convert.fence),
        _ => None,
    }
}
