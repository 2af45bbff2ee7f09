//! Decides whether a claim is served at once, waits, or is refused.

use super::deadlock::NewClaim;
use super::grant::ClaimedLock;
use crate::base::collections::record_table::Ref;
use crate::base::ids::ZoneId;
use crate::config::Access;
use crate::machine::Machine;
use crate::machine::store::records::{Lock, Session};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::protocol::answer::Refusal;
use crate::protocol::command::Acquire;
use crate::protocol::lock_set::{LockSet, PerLock};

#[derive(Clone, Copy, Debug)]
pub(in crate::machine) struct ClaimPlanInput<'a> {
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) acquire: &'a Acquire,
    /// Its locks, in the order of their keys. `None` for a lock that is free and not waited for.
    pub(in crate::machine) found: &'a [Option<Ref<Lock>>],
    pub(in crate::machine) queue_key: QueueKey,
    pub(in crate::machine) session: Option<Ref<Session>>,
    /// The name to show in refusals.
    pub(in crate::machine) name: &'a [u8],
    /// The user that makes the claim. It is empty if the client did not authenticate.
    pub(in crate::machine) user: &'a [u8],
}

/// The outcome for a claim that is not refused.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(in crate::machine) enum ClaimPlan {
    /// The claim gets all of its locks at once.
    Free,
    /// The claim is for any of several locks, and can get these. It continues as a claim for them.
    OneOf(LockSet),
    Wait,
}

impl Acquire {
    /// The same claim for the locks that were chosen for it.
    pub(in crate::machine) fn narrowed_to(&self, parts: LockSet) -> Self {
        Self {
            parts,
            any: None,
            count: None,
            search_hash: None,
            pool: None,
            ..self.clone()
        }
    }
}

impl Machine {
    /// Decides whether a claim is served at once, waits, or is refused, without changing anything.
    /// The waits that a search for a deadlock follows are taken from `visits`.
    pub(in crate::machine) fn plan_claim(
        &self,
        claim: &ClaimPlanInput<'_>,
        visits: &mut usize,
    ) -> Result<ClaimPlan, Refusal> {
        let ClaimPlanInput {
            zone,
            acquire,
            found,
            queue_key,
            ..
        } = *claim;
        if self.shared.access(zone) != Access::Open {
            return Err(self.closed_zone_refusal(zone));
        }
        self.check_taints(zone, &acquire.parts, &acquire.tolerates)?;
        self.check_owner_holds_none(zone, claim.user, acquire.owner.as_deref(), &acquire.parts)?;
        for (lock, part) in found.iter().zip(acquire.parts.iter()) {
            lock.map_or(Ok(()), |lock| self.check_sharing_kind(lock, part.mode))?;
        }
        if let Some(parts) = self.first_free_locks(zone, queue_key, acquire, found) {
            return Ok(ClaimPlan::OneOf(parts));
        }
        let known = existing_locks(found, &acquire.parts);
        let is_any = acquire.any.is_some();
        let mut parts = acquire.parts.iter().zip(found);
        let free = !is_any
            && parts.all(|(part, lock)| self.can_take_found_lock(zone, queue_key, part, *lock));
        if !free && acquire.wait_ms == 0 {
            let by = self.blocking_holders(queue_key, None, known.into_iter());
            return Err(Refusal::Held { by });
        }
        if let Some(quota) = self.zone_limit_exceeded_by(zone, acquire, free) {
            return Err(Refusal::Quota { what: quota });
        }
        if let Some(allowance) = self.user_allowance(zone, claim.user) {
            allowance.check_lock_quota(&acquire.parts, acquire.quota_lock_count())?;
        }
        if free {
            return Ok(ClaimPlan::Free);
        }
        if !is_any || acquire.parts.count() == acquire.wanted_count() {
            let new_claim = NewClaim {
                queue_key,
                session: claim.session,
                name: claim.name,
                claimed: &known,
                reentrant: acquire.reentrant,
                converts: None,
            };
            self.check_deadlock(new_claim, visits)?;
        }
        Ok(ClaimPlan::Wait)
    }
}

/// The locks of a claim that are held or waited for, with the requested modes.
pub(in crate::machine) fn existing_locks(
    found: &[Option<Ref<Lock>>],
    parts: &LockSet,
) -> PerLock<ClaimedLock> {
    let parts = found.iter().zip(parts.iter());
    let known = parts.filter_map(|(at, part)| Some(ClaimedLock::new((*at)?, part.mode)));
    known.collect()
}
