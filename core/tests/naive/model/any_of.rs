//! Claims for any of several locks.

use super::{Ticket, Zone};
use tenure_core::base::feature_level::Level;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::Acquire;
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};

impl Zone {
    /// The locks that a claim may have or wait for, or what keeps it out. A claim for any leaves out the
    /// tainted ones, and from level 5 on those that its owner holds.
    pub(super) fn open_locks(&self, claim: &Acquire) -> Result<LockSet, Vec<Answer>> {
        let mut open = Vec::new();
        let mut reasons = Vec::new();
        for part in claim.parts.iter() {
            let mut refusals = self.taint_refusals(&claim.tolerates, &part.key);
            if self.count_of(claim).is_some() {
                let one = LockSet::one(part.key.clone(), part.mode);
                refusals.extend(self.owned_refusals_at(claim.owner.as_ref(), &one, None));
            }
            open.extend(refusals.is_empty().then(|| part.clone()));
            reasons.extend(refusals);
        }
        let needed = match claim.any {
            Some(_) => claim.wanted_count(),
            None => claim.parts.count(),
        };
        if open.len() < needed {
            return Err(reasons);
        }
        Ok(LockSet::new(open).expect("some locks of a claim"))
    }

    /// From level 5 on, every claim for any has a count.
    pub(super) fn count_of(&self, claim: &Acquire) -> Option<usize> {
        let has_count = claim.any.is_some() && self.level >= Level::VERSION_0_4;
        has_count.then(|| claim.wanted_count())
    }

    /// Keeps what a claim tolerates, and the locks that it has left out for their taints.
    pub(super) fn keep_tolerations(&self, ticket: &mut Ticket, claim: &Acquire) {
        ticket.tolerates = Some(claim.tolerates.clone());
        let is_tainted = |it: &&Part| !self.taint_refusals(&claim.tolerates, &it.key).is_empty();
        ticket.skipped = claim.parts.iter().filter(is_tainted).cloned().collect();
        if ticket.any.is_some() || !ticket.skipped.is_empty() {
            ticket.wait_for_any();
        }
    }

    /// Whether a claim is next for a lock, and fits.
    pub(super) fn is_free_for(&self, ticket: &Ticket, part: &Part) -> bool {
        self.is_first_in_queue(ticket, &part.key) && self.is_compatible(part, ticket.converts)
    }

    /// What a claim can get now. A claim waits if another one is ahead of it in the queue of a
    /// lock, even if the lock would be compatible.
    pub(super) fn grantable_locks(
        &self,
        ticket: &Ticket,
        reported: Option<&LockSet>,
    ) -> Option<LockSet> {
        ticket.choose(|part| self.is_free_for(ticket, part), reported)
    }
}

impl Ticket {
    /// How many locks it takes, if it is a claim for any.
    pub(super) fn wanted(&self) -> usize {
        self.count.unwrap_or(1)
    }

    /// Whether its owner may hold those of its locks that it does not get.
    pub(super) const fn may_own_other_candidates(&self) -> bool {
        self.any.is_some() && self.count.is_some()
    }

    /// Makes it a waiting claim for any of its locks. It tries them in the order of their keys.
    pub(super) fn wait_for_any(&mut self) {
        self.any = Some(self.parts.first().key.clone());
    }

    /// All locks of the claim if they are free, or as many as a claim for any wants. A new claim gets the
    /// first ones from its starting point on. A waiting one gets any that are free in this entry, and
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
        let free: Vec<Part> = free.filter(|part| is_free(part)).cloned().collect();
        let first = LockSet::new(free.get(..self.wanted())?.to_vec()).ok();
        let is_possible = |it: &&LockSet| {
            it.count() == self.wanted() && it.iter().all(|part| free.contains(part))
        };
        reported.filter(is_possible).cloned().or(first)
    }
}

/// The locks in order, beginning at a starting point.
fn rotated_from<'p>(parts: &'p LockSet, from: &Key) -> Vec<&'p Part> {
    let is_before = |part: &&Part| part.key.as_bytes() < from.as_bytes();
    let (before, after): (Vec<_>, Vec<_>) = parts.iter().partition(is_before);
    after.into_iter().chain(before).collect()
}

/// The lock that a claim for any tries first. `None` if it needs all that are left.
pub(super) fn first_choice(claim: &Acquire, open: &LockSet) -> Option<Key> {
    let nth = usize::from(claim.any?) % claim.parts.count();
    let first = claim
        .parts
        .iter()
        .nth(nth)
        .filter(|_| open.count() > claim.wanted_count());
    first.map(|part| part.key.clone())
}
