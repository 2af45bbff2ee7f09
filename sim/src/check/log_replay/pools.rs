//! Claims for a pool: a retry may name other candidates, but not another search or count.

pub(super) mod bookings;
pub(super) mod devices;
pub(super) mod search;
pub(super) mod selectors;

use super::LogReplay;
use crate::check::Violations;
use crate::run::coverage::{Mark, Marks};
use std::collections::BTreeMap;
use tenure_core::base::ids::RequestId;
use tenure_core::base::limits::LEASE_MS_MAX;
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::{Acquire, Command, Lifetime, Operation, RetryIdentity};

/// The first claim for a pool under each key.
pub(super) type ClaimsByKey = BTreeMap<RequestId, Acquire>;

impl LogReplay {
    /// Clients use a key for another request only after its claim for a pool was granted.
    pub(super) fn check_key_reuse(
        &mut self,
        command: &Command,
        answer: &Answer,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let mut is_reused = false;
        if let Operation::Acquire(claim) = &command.operation
            && let RetryIdentity::Key(id) = command.client
            && claim.search_hash.is_some()
            && *answer != Answer::Refused(Refusal::Outdated)
        {
            let first = self.pool_claims.entry(id).or_insert_with(|| claim.clone());
            is_reused = first.search_hash != claim.search_hash
                || first.wanted_count() != claim.wanted_count();
            marks.hit_if(is_reused, Mark::KeyReused);
            marks.hit_if(
                !is_reused && first.parts != claim.parts,
                Mark::RetryWithOtherCandidates,
            );
        }
        errors.check(
            is_reused == (*answer == Answer::Refused(Refusal::RequestIdReused)),
            "a key stands for one request",
            || format!("{command:?} was answered {answer:?}"),
        );
    }

    /// Whether a new claim for any has its count of locks that are neither tainted nor its owner's.
    pub(super) fn has_enough_candidates(&self, command: &Command) -> bool {
        let Operation::Acquire(claim) = &command.operation else {
            return false;
        };
        let mut open = self.unowned_candidates(command);
        open.retain(|it| self.taints.admit(command.zone, &it.key, &claim.tolerates));
        open.len() >= claim.wanted_count()
    }

    /// Call this before the grant of the claim is recorded.
    pub(super) fn record_pool_coverage(
        &self,
        command: &Command,
        claim: &Acquire,
        marks: &mut Marks,
    ) {
        let skips =
            claim.any.is_some() && self.unowned_candidates(command).len() < claim.parts.count();
        marks.hit_if(skips, Mark::OwnedCandidateSkipped);
        marks.hit_if(claim.wanted_count() > 1, Mark::CountGranted);
        let is_long = matches!(
            claim.life,
            Lifetime::Lease {
                ttl_ms: LEASE_MS_MAX
            }
        );
        marks.hit_if(is_long, Mark::LongLease);
    }
}
