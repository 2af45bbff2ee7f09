//! Grants that outlive a process: owners, adoption, and the minimum time after a release.

use super::claims::reported_or_first;
use super::lock_delay::DelayedGrant;
use super::machine_choices::MachineChoices;
use super::{Grant, MS, Nanos, Ticket, Zone};
use bytes::Bytes;
use tenure_core::base::ids::Fence;
use tenure_core::config::Access;
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::{Force, Lifetime, RetryIdentity};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;

impl Zone {
    fn grant_of(&self, key: &Key, fence: Fence) -> Option<Grant> {
        let mut all = self.grants.iter();
        all.find(|it| it.fence == fence && it.parts.of(key).is_some())
            .cloned()
    }

    /// The refusals of a claim whose owner holds one of its locks, by another grant than `ending`.
    pub(super) fn owned_refusals(&self, claim: &Ticket, ending: Option<Fence>) -> Vec<Answer> {
        self.owned_refusals_at(claim.owner.as_ref(), &claim.parts, ending)
    }

    /// The same for only these locks.
    pub(super) fn owned_refusals_at(
        &self,
        owner: Option<&Bytes>,
        locks: &LockSet,
        ending: Option<Fence>,
    ) -> Vec<Answer> {
        let is_own = |grant: &Grant| {
            grant.owner.is_some() && grant.owner.as_ref() == owner && Some(grant.fence) != ending
        };
        let own = self.blockers_of(is_own).into_iter();
        let own = own.filter(|(key, _)| locks.of(key).is_some());
        own.map(|(_, one)| Answer::Refused(Refusal::Owned { by: vec![one] }))
            .collect()
    }

    /// Such a claim is refused instead of being served. It may be refused earlier, when it is the
    /// first in one of its queues. A claim for any lock may have been served before its owner got another.
    pub(super) fn owned_refusal_in_queue(
        &self,
        ticket: &Ticket,
        seen: &MachineChoices<'_>,
    ) -> Option<Answer> {
        if ticket.may_own_other_candidates() {
            return self.owned_refusal_of_chosen(ticket, seen);
        }
        let refusals = self.owned_refusals(ticket, None);
        let reported = seen.end_so_far(ticket.id);
        let mut keys = ticket.parts.iter().map(|part| &part.key);
        let is_early = keys.any(|key| self.is_first_in_queue(ticket, key))
            && reported.is_some_and(|it| refusals.contains(it));
        let was_served = ticket.any.is_some() && seen.locks_of(ticket.id).is_some();
        let is_due = self.grantable_locks(ticket, None).is_some() && !was_served;
        reported_or_first(&refusals, reported).filter(|_| is_early || is_due)
    }

    /// From level 5 on, a claim for any is refused only at its turn, and for a lock that it would get.
    fn owned_refusal_of_chosen(
        &self,
        ticket: &Ticket,
        seen: &MachineChoices<'_>,
    ) -> Option<Answer> {
        let chosen = self.grantable_locks(ticket, None)?;
        let refusals = |locks: &LockSet| self.owned_refusals_at(ticket.owner.as_ref(), locks, None);
        let free = ticket
            .parts
            .iter()
            .filter(|it| self.is_free_for(ticket, it));
        let free = LockSet::new(free.cloned().collect()).expect("the chosen ones are free");
        match seen.end_so_far(ticket.id) {
            Some(reported) if refusals(&free).contains(reported) => Some(reported.clone()),
            _ if seen.locks_of(ticket.id).is_some() => None,
            _ => refusals(&chosen).pop(),
        }
    }

    /// The grant gets a new fence. A lease also starts its ttl again, but ends no earlier than before.
    pub(super) fn adopt(
        &mut self,
        key: &Key,
        fence: Fence,
        now: Nanos,
        reported: Option<&Answer>,
    ) -> Answer {
        let Some(old) = self.grant_of(key, fence) else {
            return Answer::Refused(Refusal::NotHeld);
        };
        let reasons = [
            (old.session.is_some(), Refusal::NotLeased),
            (self.has_waiting_conversion(fence), Refusal::Converting),
            (old.revoked.is_some(), Refusal::Revoked),
            (self.access == Access::Frozen, Refusal::ZoneClosed),
        ];
        let reasons = reasons.into_iter().filter(|(applies, _)| *applies);
        let reasons = Vec::from_iter(reasons.map(|(_, reason)| Answer::Refused(reason)));
        if let Some(answer) = reported_or_first(&reasons, reported) {
            return answer;
        }
        self.replace_grant(fence, &old.parts, now, MachineChoices::fence(reported));
        let new = self.grants.last_mut().expect("it was just granted");
        new.owner = None;
        if let Lifetime::Lease { ttl_ms } = new.life {
            new.until = new.until.max(Some(now + ttl_ms * MS));
            new.leased_until = new.leased_until.max(Some(now + ttl_ms * MS));
        }
        let new = new.clone();
        Answer::Granted(self.grant_answer(&new, now, false))
    }

    /// Releases a lease. Its locks stay closed as if it expired `at_least_ms` after its grant.
    pub(super) fn release_at_least(
        &mut self,
        key: &Key,
        fence: Fence,
        at_least_ms: u64,
        now: Nanos,
    ) -> Answer {
        let grant = self.grant_of(key, fence);
        if grant.as_ref().is_some_and(|it| it.leased_until.is_none()) {
            return Answer::Refused(Refusal::NotLeased);
        }
        let answer = self.release(RetryIdentity::None, key, fence, true, now, None);
        if let Some(grant) = grant.filter(|it| it.revoked.is_none())
            && let Some(end) = grant.leased_until.min(Some(grant.since + at_least_ms * MS))
            && end > now
        {
            let promised = end + grant.delay_ms * MS;
            self.lost.push(DelayedGrant {
                grant,
                promised,
                until: promised.max(self.floor),
            });
        }
        answer
    }

    /// An operator ends the minimum time of a released grant, but not the lock delay after it.
    pub(super) fn end_min_hold_time(&mut self, force: &Force, now: Nanos) -> Option<Answer> {
        let delayed = self
            .lost
            .iter_mut()
            .find(|it| it.grant.fence == force.fence && it.grant.parts.of(&force.key).is_some())?;
        let promised = now + delayed.grant.delay_ms * MS;
        if force.after_ms.is_some() || delayed.promised <= promised {
            return None;
        }
        delayed.promised = promised;
        delayed.until = promised.max(self.floor);
        let holder = delayed.grant.holder.clone();
        self.lost
            .retain(|it| it.grant.fence != force.fence || promised > now);
        Some(Answer::Forced {
            fence: force.fence,
            holder,
            remaining_ms: Some(0),
            hard: true,
        })
    }
}
