//! Promises about taints: no claim is granted past one, and only a taint sets a claim aside.
//!
//! No event tells that a review of taints has reached a claim. So the ledger knows which claims a change
//! concerns, and takes their new state from the reads until no work is left.

use super::queue_order::Arrival;
use super::{Checked, Ledger, Step, WaitingClaim, ensure};
use crate::model::tag_edits::{answered_write, taints_named_by};
use crate::model::taints::{taints_apply, tolerates_all};
use tenure_core::base::ids::{TicketId, ZoneId};
use tenure_core::protocol::answer::{Event, Grant};
use tenure_core::protocol::command::{Command, Operation};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};
use tenure_core::protocol::tags::Tags;

/// What is known of the changes of taints that may not have reached all claims yet.
#[derive(Default)]
pub(super) struct TaintReview {
    /// The old and the new taints of the locks and prefixes that were written since no work was left.
    changes: Vec<ChangedTaints>,
    /// The taints that were set by name in that time.
    named: Vec<ChangedTaints>,
    /// The claims that these concern, with their turns before this entry. They may have ended.
    claims: Vec<(TicketId, Arrival)>,
    /// The grants to waiting claims since the last answer.
    grants: Vec<QueuedGrant>,
    /// Whether a command of this entry was answered. Until then, time may have caused a grant.
    has_answer: bool,
}

struct ChangedTaints {
    zone: ZoneId,
    key: Key,
    taints: Tags,
}

impl ChangedTaints {
    /// Whether a claim does not tolerate them, and they apply to one of its locks.
    fn concerns(&self, claim: &WaitingClaim) -> bool {
        let requested = claim.any_of.as_ref().unwrap_or(&claim.parts);
        self.zone == claim.zone
            && claim
                .tolerates
                .as_ref()
                .is_some_and(|it| !tolerates_all(it, &self.taints))
            && requested
                .iter()
                .any(|part| taints_apply(&self.key, &part.key))
    }
}

struct QueuedGrant {
    grant: Grant,
    tolerated: Tags,
    /// Whether it may have come before the first command of its entry, and no taint forbade it then.
    is_allowed_before_commands: bool,
}

impl TaintReview {
    pub(super) const fn is_running(&self) -> bool {
        !self.changes.is_empty()
    }

    pub(super) fn concerns(&self, id: TicketId) -> bool {
        self.claims.iter().any(|(one, _)| *one == id)
    }

    /// Whether a claim may have returned to a turn before that of another.
    pub(super) fn returns_ahead_of(&self, id: TicketId, other: &WaitingClaim) -> bool {
        let turn = (other.arrival.effective_time(), other.id);
        let mut all = self.claims.iter();
        all.any(|(one, arrival)| *one == id && (arrival.effective_time(), id) < turn)
    }

    /// Notes a claim if it does not tolerate the old or the new taints of one of its locks.
    pub(super) fn add_if_concerned(&mut self, claim: &WaitingClaim) {
        if self.changes.iter().any(|it| it.concerns(claim)) {
            self.claims.push((claim.id, claim.arrival));
        }
    }

    /// Checks a wait that a taint has ended.
    pub(super) fn check_may_refuse(&self, claim: &WaitingClaim) -> Checked {
        let has_reason = claim.any_of.is_none() && self.named.iter().any(|it| it.concerns(claim));
        let promise = "only a taint by name ends a wait, and none for any lock";
        ensure(has_reason, promise, || claim.id.to_string())
    }
}

impl Ledger {
    /// Notes the taints that an entry writes. The events that they cause come before the answers.
    pub(super) fn begin_taint_review(&mut self, step: &Step<'_>) {
        for event in step.events {
            if let Event::Answered { answer, .. } = event
                && let Some(command) = step.input.command_of(event)
                && let Some(write) = answered_write(&command.operation, answer)
                && let Some(new) = write.taints
            {
                let old = self.metadata(command.zone, &write.key);
                let old = old.map(|it| it.taints.clone());
                let changes = old.into_iter().chain([new]).map(|taints| ChangedTaints {
                    zone: command.zone,
                    key: write.key.clone(),
                    taints,
                });
                self.review.changes.extend(changes);
                self.review.named.push(ChangedTaints {
                    zone: command.zone,
                    key: write.key,
                    taints: taints_named_by(&command.operation),
                });
            }
        }
        self.review.has_answer = false;
        self.review.claims.clear();
        for claim in &self.waiting {
            self.review.add_if_concerned(claim);
        }
    }

    pub(super) fn end_taint_review_if_settled(&mut self, step: &Step<'_>) {
        if step.settled {
            self.review.changes.clear();
            self.review.named.clear();
        }
    }

    /// Notes a new grant to a waiting claim. It is judged when the command that caused it is known.
    pub(super) fn record_queued_grant(&mut self, claim: &WaitingClaim, grant: &Grant) {
        let Some(tolerated) = claim.tolerates.clone() else {
            return;
        };
        let is_allowed = self.tolerates_locks(grant.zone, &tolerated, &grant.parts);
        self.review.grants.push(QueuedGrant {
            grant: grant.clone(),
            tolerated,
            is_allowed_before_commands: is_allowed && !self.review.has_answer,
        });
    }

    /// Checks the grants that came before the answer to a command, which has taken effect.
    pub(super) fn check_grants_before_answer(&mut self, command: &Command) -> Checked {
        // Renewals are answered before the ends of their entry.
        self.review.has_answer |= !matches!(
            command.operation,
            Operation::Renew { .. } | Operation::KeepAlive { .. }
        );
        self.check_no_grant_past_taint()
    }

    pub(super) fn check_no_grant_past_taint(&mut self) -> Checked {
        for queued in core::mem::take(&mut self.review.grants) {
            let grant = &queued.grant;
            let is_allowed = queued.is_allowed_before_commands
                || self.tolerates_locks(grant.zone, &queued.tolerated, &grant.parts);
            ensure(is_allowed, "no grant past a taint", || {
                format!("{grant:?} tolerates {}", queued.tolerated)
            })?;
        }
        Ok(())
    }

    fn tolerates_locks(&self, zone: ZoneId, tolerated: &Tags, parts: &LockSet) -> bool {
        let mut parts = parts.iter();
        parts.all(|part| self.tolerates_taints(zone, tolerated, part))
    }

    /// Takes from the reads what the taints have done to the waiting claims.
    pub(super) fn record_reviewed_claims(&mut self, step: &Step<'_>) {
        for claim in &mut self.waiting {
            let view = step.after.ticket(claim.zone, claim.id);
            claim.is_blocked = view.is_some_and(|view| view.is_tainted);
            if !self.review.concerns(claim.id) {
                continue;
            }
            claim.has_met_taint = true;
            // Reads do not show a claim whose wait has ended during the offer.
            let is_withdrawn = view.map_or(claim.ends > self.now, |view| !view.offered);
            if claim.offered && is_withdrawn {
                claim.offered = false;
                claim.ends = claim.waits_until;
            }
            claim.allow_last_position(step, self.now);
        }
    }

    /// Checks that a claim is set aside if and only if it waits for a tainted lock, and that a claim for
    /// any lock does that only if it has too few others.
    pub(super) fn check_claims_follow_taints(&self, step: &Step<'_>) -> Checked {
        for claim in &self.waiting {
            let view = step.after.ticket(claim.zone, claim.id);
            let Some(view) = view.filter(|_| step.settled || !self.review.concerns(claim.id))
            else {
                continue;
            };
            let is_tainted = |part: &&Part| {
                let mut tolerated = claim.tolerates.iter();
                tolerated.any(|it| !self.tolerates_taints(claim.zone, it, part))
            };
            let tainted = view.parts.iter().filter(is_tainted).count();
            let has_other = claim.any_of.is_some() && tainted + claim.count <= view.parts.count();
            let follows = match view.is_tainted {
                true => tainted > 0 && !has_other && !view.offered,
                false => tainted == 0,
            };
            ensure(follows, "a claim waits aside for a tainted lock", || {
                format!("{}: {view:?}", claim.id)
            })?;
            let may_stay = |part: &Part| {
                let mut tolerated = claim.tolerates.iter();
                tolerated.all(|it| self.tolerates_named_taints(claim.zone, it, part))
            };
            let stays = claim.any_of.is_some() || view.parts.iter().all(may_stay);
            ensure(stays, "a taint by name ends waits for named locks", || {
                format!("{}: {view:?}", claim.id)
            })?;
        }
        Ok(())
    }
}
