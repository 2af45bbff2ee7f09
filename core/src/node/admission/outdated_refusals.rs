//! Keeps a server that is behind from refusing what the leader would allow.
//!
//! A client does not repeat a request whose key, permission or zone was refused, and a holder gives
//! up its lock. Any server may lack the latest entries without knowing it, even one that believes it
//! leads. So it first catches up to a read index, and then checks the request again. Without a leader
//! the client gets `NoQuorum`. Requests that are allowed do not wait: the log checks them again.

use super::RejectReason;
use crate::base::feature_level::Level;
use crate::base::limits::WAIT_MS_MAX;
use crate::config::Unauthenticated;
use crate::node::Node;
use crate::node::input::{ClientRequest, Request};
use crate::node::level_upgrade::LEVEL_TOO_LOW;
use crate::node::output::Failure;
use crate::node::reads::Sender;

/// Whether this server has applied all that was decided before a request arrived.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::node) enum Freshness {
    Unknown,
    CaughtUp,
}

impl Node {
    /// If later entries may change the answer to a request, who has sent it. `stop` is the reason for
    /// which the state of this server refuses it.
    pub(super) fn sender_to_defer(
        &self,
        request: &Request,
        stop: Option<&RejectReason>,
    ) -> Option<Sender> {
        let is_open = match stop {
            Some(RejectReason::Failed(Failure::Unauthenticated(
                Unauthenticated::UnknownKey | Unauthenticated::TrustRuleRemoved,
            ))) => {
                return Some(Sender::Stranger);
            }
            Some(RejectReason::Failed(Failure::Forbidden(_)) | RejectReason::Answered(_)) => true,
            Some(RejectReason::Failed(Failure::Invalid(reason))) => {
                reason.starts_with(LEVEL_TOO_LOW)
            }
            Some(RejectReason::Failed(Failure::NoQuorum)) => self.is_sole_voter_starting(),
            Some(_) => false,
            None if is_reduced_below_level_6(&request.body) => {
                self.machine.level() < Level::VERSION_0_5
            }
            None if self.would_lose_search(&request.body) => true,
            None => matches!(request.body, ClientRequest::Elsewhere { .. }),
        };
        is_open.then_some(Sender::Authenticated)
    }

    /// Below level 5 a claim loses its search, and then does not match an attempt that has kept it.
    pub(super) fn would_lose_search(&self, request: &ClientRequest) -> bool {
        matches!(request, ClientRequest::Acquire(claim) if claim.search_hash.is_some())
            && self.machine.level() < Level::VERSION_0_4
    }

    /// Whether a request that has passed the checks of its sender may still have to be deferred.
    pub(super) fn may_lack_current_level(&self) -> bool {
        self.machine.level() < Level::LATEST || self.is_sole_voter_starting()
    }

    /// Whether the cluster has one voter, and this server has applied no new entry since its start. It
    /// does not know the level and the users yet, but will soon, and no other server knows them earlier.
    fn is_sole_voter_starting(&self) -> bool {
        self.config.quorum() == 1 && self.machine.applied() <= self.readiness.decided_slot_at_boot()
    }
}

/// Whether a request would lose its pool, or most of the longest wait. A stale dry run must not wait.
fn is_reduced_below_level_6(request: &ClientRequest) -> bool {
    if let ClientRequest::Explain { body, is_stale } = request {
        return !is_stale && is_reduced_below_level_6(body);
    }
    matches!(request, ClientRequest::Acquire(claim) if claim.pool.is_some() || claim.wait_ms == WAIT_MS_MAX)
        || matches!(request, ClientRequest::Convert(convert) if convert.wait_ms == WAIT_MS_MAX)
}
