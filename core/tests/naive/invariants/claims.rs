//! What a claim gets: all of its locks, or as many as its count if any are enough.

use super::{Checked, Ledger, Step, WaitingClaim, ensure};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{TicketId, ZoneId};
use tenure_core::machine::TicketView;
use tenure_core::protocol::answer::{Answer, Event, Grant};
use tenure_core::protocol::command::Acquire;
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};

impl Ledger {
    /// Checks a claim that is granted at once: it gets what it requested, and no lock with a taint
    /// that it does not tolerate.
    pub(super) fn check_grant_matches_claim(&self, claim: &Acquire, grant: &Grant) -> Checked {
        let details = || format!("{grant:?} of {claim:?}");
        let count = claim.any.map(|_| claim.wanted_count());
        // A re-entrant claim may get more locks, which its session had already.
        let whole = grant.entered > 1 || is_complete_grant(&claim.parts, count, &grant.parts);
        ensure(whole, "all or nothing, or one of many", details)?;
        // A session that holds a lock keeps it in spite of taints, and may enter it again.
        let mut parts = grant.parts.iter();
        let may = grant.entered > 1
            || parts.all(|part| self.tolerates_taints(grant.zone, &claim.tolerates, part));
        ensure(may, "taints keep claims out", details)
    }

    /// The locks that a new claim may come to wait for. From level 5 on, a claim for any drops the untainted
    /// ones that its owner holds.
    pub(super) fn candidates(&self, zone: ZoneId, claim: &Acquire) -> Option<LockSet> {
        let drops_owned = claim.any.is_some() && self.level >= Level::VERSION_0_4;
        let owner = claim.owner.as_ref().filter(|_| drops_owned);
        let is_owned = |part: &Part| {
            let mut live = self
                .held
                .iter()
                .filter(|it| it.zone == zone && !self.is_over(it.session, it.ends));
            owner.is_some()
                && live.any(|it| it.owner.as_ref() == owner && it.parts.of(&part.key).is_some())
        };
        let stays =
            |it: &&Part| !is_owned(it) || !self.tolerates_taints(zone, &claim.tolerates, it);
        LockSet::new(claim.parts.iter().filter(stays).cloned().collect()).ok()
    }

    /// The locks in whose queues a claim waits from now on. `None` if they are too few.
    pub(super) fn awaited_locks(&self, zone: ZoneId, claim: &Acquire) -> Option<LockSet> {
        let tolerated = |part: &&Part| self.tolerates_taints(zone, &claim.tolerates, part);
        let candidates = self.candidates(zone, claim)?;
        let open: Vec<Part> = candidates.iter().filter(tolerated).cloned().collect();
        let needed = claim
            .any
            .map_or(claim.parts.count(), |_| claim.wanted_count());
        LockSet::new(open).ok().filter(|it| it.count() >= needed)
    }
}

/// Whether these are all locks that a claim should get. Only a claim for any has a `count`.
pub(super) fn is_complete_grant(
    requested: &LockSet,
    count: Option<usize>,
    granted: &LockSet,
) -> bool {
    let count = count.unwrap_or(requested.count());
    let named = |part: &Part| requested.of(&part.key).is_some();
    granted.count() == count && granted.iter().all(named)
}

impl WaitingClaim {
    /// Records that a claim for any lock leaves the other queues when one lock is offered. The next
    /// view or the end of the wait shows which lock that is. If the claim was cancelled at once, it
    /// stays unknown.
    pub(super) fn leave_other_queues(&mut self, step: &Step<'_>) {
        if !self.any {
            return;
        }
        let seen = step.after.ticket(self.zone, self.id);
        let seen = seen.map(|view| &view.parts);
        let had = seen.or_else(|| granted_to(step, self.id));
        if let Some(had) = had.filter(|had| is_complete_grant(&self.parts, Some(self.count), had)) {
            self.parts = had.clone();
            self.any = false;
        }
    }

    /// Records that a claim for any lock waits for all of them again after it was passed over and
    /// its client is back.
    pub(super) fn rejoin_all_queues(&mut self) {
        if let Some(all) = &self.any_of {
            self.parts.clone_from(all);
            self.any = true;
        }
    }

    /// Whether a claim must be served if `is_free` holds for its locks: for all, or for as many as
    /// its count.
    pub(super) fn is_due(&self, ticket: &TicketView, is_free: impl Fn(&Part) -> bool) -> bool {
        let mut parts = ticket.parts.iter();
        if self.any {
            parts.filter(|it| is_free(it)).count() >= self.count
        } else {
            parts.all(is_free)
        }
    }

    /// How many claims are ahead of this one, given their number in the queue of each lock.
    pub(super) fn count_ahead(&self, before: impl Fn(&Key) -> Option<usize>) -> Option<usize> {
        let before = self.parts.iter().map(|part| before(&part.key));
        let before: Option<Vec<usize>> = before.collect();
        let before = before?.into_iter();
        if self.any_of.is_some() {
            before.min()
        } else {
            Some(before.sum())
        }
    }
}

fn granted_to<'s>(step: &Step<'s>, id: TicketId) -> Option<&'s LockSet> {
    step.events.iter().find_map(|event| match event {
        Event::Ended {
            ticket,
            answer: Answer::Granted(grant),
        } if *ticket == id => Some(&grant.parts),
        _ => None,
    })
}
