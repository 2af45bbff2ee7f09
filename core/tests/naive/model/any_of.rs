//! Claims for any of several locks.

use super::{Ticket, Zone};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::Acquire;
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};

impl Zone {
    /// The locks that a claim may have or wait for, or the taints that keep it out. If any lock is
    /// enough, tainted ones are left out.
    pub(super) fn tolerated_locks(&self, claim: &Acquire) -> Result<LockSet, Vec<Answer>> {
        let (mut open, mut tainted) = (Vec::new(), Vec::new());
        for part in claim.parts.iter() {
            let refusals = self.taint_refusals(&claim.tolerates, &part.key);
            open.extend(refusals.is_empty().then(|| part.clone()));
            tainted.extend(refusals);
        }
        if claim.any.is_none() && !tainted.is_empty() {
            return Err(tainted);
        }
        LockSet::new(open).map_err(|_| tainted)
    }

    /// What a claim can get now. A claim waits if another one is ahead of it in the queue of a
    /// lock, even if the lock would be compatible.
    pub(super) fn grantable_locks(
        &self,
        ticket: &Ticket,
        reported: Option<&LockSet>,
    ) -> Option<LockSet> {
        let is_free = |part: &Part| {
            self.is_first_in_queue(ticket, &part.key) && self.is_compatible(part, ticket.converts)
        };
        ticket.choose(is_free, reported)
    }
}

impl Ticket {
    /// Keeps what a claim tolerates, and the locks that it has left out for their taints.
    pub(super) fn keep_tolerations(&mut self, claim: &Acquire) {
        self.tolerates = Some(claim.tolerates.clone());
        let is_skipped = |part: &&Part| self.parts.of(&part.key).is_none();
        self.skipped = claim.parts.iter().filter(is_skipped).cloned().collect();
        if self.any.is_some() || !self.skipped.is_empty() {
            self.wait_for_any();
        }
    }

    /// Makes it a waiting claim for any of its locks. It tries them in the order of their keys.
    pub(super) fn wait_for_any(&mut self) {
        self.any = Some(self.parts.first().key.clone());
    }

    /// All free locks of the claim, or one of them if any is enough. A new claim gets the first one
    /// from its starting point on. A waiting one gets any that became free in this entry, and
    /// `reported` shows which.
    pub(super) fn choose(
        &self,
        is_free: impl Fn(&Part) -> bool,
        reported: Option<&LockSet>,
    ) -> Option<LockSet> {
        let Some(from) = &self.any else {
            return self.parts.iter().all(is_free).then(|| self.parts.clone());
        };
        let free = rotated_from(&self.parts, from).into_iter();
        let free = free.filter(|part| is_free(part));
        let free: Vec<LockSet> = free
            .map(|part| LockSet::one(part.key.clone(), part.mode))
            .collect();
        let reported = reported.filter(|reported| free.contains(reported));
        reported.or(free.first()).cloned()
    }
}

/// The locks in order, beginning at a starting point.
fn rotated_from<'p>(parts: &'p LockSet, from: &Key) -> Vec<&'p Part> {
    let is_before = |part: &&Part| part.key.as_bytes() < from.as_bytes();
    let (before, after): (Vec<_>, Vec<_>) = parts.iter().partition(is_before);
    after.into_iter().chain(before).collect()
}

/// The lock that a claim for any tries first. `None` if only one lock is left.
pub(super) fn first_choice(claim: &Acquire, open: &LockSet) -> Option<Key> {
    let nth = usize::from(claim.any?) % claim.parts.count();
    let first = claim.parts.iter().nth(nth).filter(|_| open.count() > 1);
    first.map(|part| part.key.clone())
}
