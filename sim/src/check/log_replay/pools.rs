//! Claims for a pool: a retry may name other candidates, but not another search or count.

pub(super) mod bookings;
pub(super) mod devices;
pub(super) mod search;
pub(super) mod selectors;

use super::LogReplay;
use crate::check::Violations;
use crate::run::coverage::{Mark, Marks};
use std::collections::{BTreeMap, BTreeSet};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{RequestId, RequestSeq, SessionId};
use tenure_core::base::limits::LEASE_MS_MAX;
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::{Acquire, Command, Lifetime, Operation, RetryIdentity};

/// The first claim for a pool under each key.
pub(super) type ClaimsByKey = BTreeMap<RequestId, Acquire>;
/// The numbers of the sessions' claims for pools.
pub(super) type SessionClaims = BTreeSet<(SessionId, RequestSeq)>;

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
        let is_refused = *answer == Answer::Refused(Refusal::RequestIdReused);
        // The log cannot match such an attempt. The clients check that they are not told so.
        let has_lost_search = self.track_search(command) && self.first_level() < Level::VERSION_0_4;
        errors.check(
            is_reused == is_refused || has_lost_search,
            "a key stands for one request",
            || format!("{command:?} was answered {answer:?}"),
        );
    }

    /// Returns whether a claim was proposed below level 5, and follows an attempt that has kept its search.
    fn track_search(&mut self, command: &Command) -> bool {
        let Operation::Acquire(claim) = &command.operation else {
            return false;
        };
        let has_search = claim.search_hash.is_some();
        match command.client {
            RetryIdentity::None => false,
            RetryIdentity::Key(id) => !has_search && self.pool_claims.contains_key(&id),
            RetryIdentity::Session { id, seq, .. } if has_search => {
                self.session_pool_claims.insert((id, seq));
                false
            }
            RetryIdentity::Session { id, seq, .. } => self.session_pool_claims.contains(&(id, seq)),
        }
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
