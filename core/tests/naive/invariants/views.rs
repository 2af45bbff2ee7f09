//! Promises about the visible state: holders, waiting claims, and claims that must not be granted.

use super::conversions::{modes, without_capacity};
use super::{Checked, Ledger, Step, ensure, ticket_of};
use crate::model::compatible;
use tenure_core::base::ids::{Fence, TicketId, ZoneId};
use tenure_core::machine::{LockView, TicketView};
use tenure_core::protocol::answer::{Answer, Event};
use tenure_core::protocol::command::{Mode, Operation};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};

impl Ledger {
    pub(super) fn check_views(&self, step: &Step<'_>) -> Checked {
        for (zone, lock) in &step.after.locks {
            check_holders_compatible(lock)?;
            super::handover::check_one_grant_for_each_owner(lock)?;
            self.check_capacity(step, *zone, lock)?;
            self.check_queue_order(*zone, lock)?;
            self.check_no_upgrade_deadlock(step, *zone, &lock.key)?;
            self.check_no_overtaking(step, *zone, lock)?;
        }
        self.check_holders(step)?;
        self.check_waiters(step)?;
        self.check_lock_delays(step)?;
        self.check_metadata_unchanged(step)?;
        self.check_session_expiry(step)?;
        self.check_positions(step)?;
        self.check_no_needless_wait(step)?;
        self.check_claims_follow_taints(step)?;
        // A review of taints changes claims without an event, also in later entries.
        match self.review.is_running() {
            true => Ok(()),
            false => check_refusal_has_no_effect(step),
        }
    }

    /// Checks that exactly the living grants are shown as holders, each with all of its keys.
    fn check_holders(&self, step: &Step<'_>) -> Checked {
        let mut expected: Vec<(ZoneId, Fence, &Key, Mode, u32)> = Vec::new();
        for held in self
            .held
            .iter()
            .filter(|held| !self.is_over(held.session, held.ends))
        {
            for (key, mode) in modes(&held.parts) {
                expected.push((held.zone, held.fence, key, mode, held.entered));
            }
        }
        let mut seen = Vec::new();
        for (zone, lock) in &step.after.locks {
            for holder in &lock.holders {
                let mode = without_capacity(holder.mode);
                seen.push((*zone, holder.fence, &lock.key, mode, holder.entered));
            }
        }
        expected.sort_unstable();
        seen.sort_unstable();
        ensure(
            expected == seen,
            "all or nothing, and each end is told",
            || format!("told {expected:?}, seen {seen:?}"),
        )
    }

    fn check_waiters(&self, step: &Step<'_>) -> Checked {
        let mut expected: Vec<(ZoneId, TicketId, &Key)> = Vec::new();
        for waiting in &self.waiting {
            // A claim that is over may stay until an entry has room for its end.
            if self.is_wait_over(waiting) {
                ensure(!step.settled, "no wait ends late", || {
                    format!("{}", waiting.id)
                })?;
                continue;
            }
            for part in waiting.parts.iter() {
                expected.push((waiting.zone, waiting.id, &part.key));
            }
        }
        let mut seen = Vec::new();
        for (zone, lock) in &step.after.locks {
            for waiter in &lock.waiters {
                seen.push((*zone, waiter.ticket, &lock.key));
            }
        }
        let agree = step.events_match_state(expected.clone(), seen.clone());
        ensure(
            agree,
            "a claim waits in all of its lines, until it is told",
            || format!("told {expected:?}, seen {seen:?}"),
        )
    }
}

fn check_holders_compatible(lock: &LockView) -> Checked {
    for (at, one) in lock.holders.iter().enumerate() {
        for other in &lock.holders[at + 1..] {
            let fine = one.fence != other.fence && compatible(one.mode, other.mode);
            ensure(fine, "no two incompatible grants", || format!("{lock:?}"))?;
        }
    }
    Ok(())
}

impl Ledger {
    /// Checks that no more permits are held than the capacity, unless it was reduced. Then nothing
    /// more is granted.
    fn check_capacity(&self, step: &Step<'_>, zone: ZoneId, lock: &LockView) -> Checked {
        let (mut taken, mut has) = (0, 0);
        for holder in &lock.holders {
            if let Mode::Permits { n, capacity } = holder.mode {
                taken += n;
                has = capacity;
            }
        }
        let key = &lock.key;
        let mut commands = step.input.commands.iter().map(|command| &command.operation);
        let shrinks =
            commands.any(|one| matches!(one, Operation::Resize { key: of, .. } if of == key));
        let was = step.before.lock(zone, key);
        let drains = lock.holders.iter().map(|holder| holder.fence).all(|fence| {
            let old = was.is_some_and(|was| was.holders.iter().any(|h| h.fence == fence));
            // An offer is not withdrawn, and its confirm makes a new holder. Locks that a
            // conversion leaves as they are also stay with the new grant.
            let requested = self
                .applied_conversion(zone, fence)
                .map(|requested| requested.of(key));
            old || ticket_of(step, zone, fence).is_some()
                || requested == Some(None)
                || super::handover::is_adopted(step, zone, fence)
        });
        ensure(
            taken <= has || shrinks || drains,
            "no more permits than the capacity",
            || format!("{lock:?}"),
        )
    }

    /// The change that made this grant, if it was made by a conversion in this entry.
    pub(super) fn applied_conversion(&self, zone: ZoneId, fence: Fence) -> Option<&LockSet> {
        let mut all = self.anew.iter();
        let found = all.find(|one| (one.0, one.1) == (zone, fence));
        found.map(|(.., requested)| requested)
    }

    /// Checks that no claim waits without need: the first in all of its queues is served if its
    /// locks are free, or one of them if any is enough.
    fn check_no_needless_wait(&self, step: &Step<'_>) -> Checked {
        if !step.settled {
            return Ok(());
        }
        for (zone, id, ticket) in &step.after.tickets {
            let mut all = self.waiting.iter();
            let own = all.find(|one| one.zone == *zone && one.id == *id);
            let vain = own.is_some_and(|own| {
                let is_free = |part: &Part| {
                    let line = step.after.wait_queue(*zone, &part.key);
                    line.first() == Some(id) && is_grantable(step, *zone, part, own.converts)
                };
                let is_aside = ticket.passed_over || ticket.is_tainted;
                !ticket.offered && !is_aside && own.is_due(ticket, is_free)
            });
            ensure(!vain, "no claim waits in vain", || {
                format!("{id}: {ticket:?}")
            })?;
        }
        Ok(())
    }
}

fn is_grantable(step: &Step<'_>, zone: ZoneId, part: &Part, own: Option<Fence>) -> bool {
    let offered = step.after.tickets.iter();
    let offered = offered.filter(|(of, _, view)| *of == zone && view.offered);
    let offered = offered.filter_map(|(_, _, view)| mode_in(view, &part.key));
    let held = step.after.lock(zone, &part.key);
    let held = held.into_iter().flat_map(|lock| &lock.holders);
    let held = held.filter(|holder| Some(holder.fence) != own);
    let lost = step.after.lock(zone, &part.key);
    let lost = lost.into_iter().flat_map(|lock| &lock.delays);
    let held = held.map(|holder| holder.mode);
    let taken = held.chain(lost.map(|lost| lost.mode)).chain(offered);
    let taken: Vec<Mode> = taken.collect();
    is_compatible_with(&taken, part)
}

fn mode_in(view: &TicketView, key: &Key) -> Option<Mode> {
    Some(view.parts.of(key)?.mode)
}

fn is_compatible_with(taken: &[Mode], part: &Part) -> bool {
    let Mode::Permits { n, capacity } = part.mode else {
        return taken.iter().all(|mode| compatible(*mode, part.mode));
    };
    let numbers = taken.iter().map(|mode| match mode {
        Mode::Permits { n, .. } => *n,
        _ => u32::MAX,
    });
    numbers.fold(n, u32::saturating_add) <= capacity
}

/// Checks that a refusal changes nothing. Other events report what time changes in the same entry.
fn check_refusal_has_no_effect(step: &Step<'_>) -> Checked {
    let refused = |event: &Event| {
        matches!(
            event,
            Event::Answered {
                answer: Answer::Refused(_),
                ..
            }
        )
    };
    // If an end is left to the next entry, a holder that is over disappears before its event.
    if !step.settled || !step.events.iter().all(refused) {
        return Ok(());
    }
    // An offer to a session without a client ends without an event, since no server waits for one.
    // While that is left to the next entry, reads do not show the claim.
    let lapsed = |(zone, id, view): &(ZoneId, TicketId, TicketView)| {
        let was_offered = step.before.ticket(*zone, *id).is_none_or(|was| was.offered);
        was_offered && view.session.is_some() && !view.offered
    };
    if step.after.tickets.iter().any(lapsed) {
        return Ok(());
    }
    let before = step.before.clone().without_time();
    let after = step.after.clone().without_time();
    // Nothing changes without an event either.
    ensure(before == after, "a refusal changes nothing", || {
        format!("{:?}: {before:?}, then {after:?}", step.events)
    })
}
