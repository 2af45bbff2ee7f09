//! A command that waits for its answer from the log, and its caller.

use crate::base::collections::fair_queue::Lane;
use crate::base::ids::{Tag, TraceId, ZoneId};
use crate::base::limits::FORWARD_RETRY;
use crate::base::time::{ClusterTime, HostTime};
use crate::config::Identity;
use crate::node::admission::stale_requests::Deadline;
use crate::node::input::Request;
use crate::protocol::command::RetryIdentity;
use crate::replica::message::{Proposal, ProposalRefusal};
use alloc::boxed::Box;
use bytes::Bytes;

/// The caller to which an answer goes.
#[derive(Clone, Debug)]
pub(in crate::node) struct ReplyTo {
    /// Its request. None if the caller disconnected, or if there never was one.
    pub(in crate::node) tag: Option<Tag>,
    /// The zone of the request.
    pub(in crate::node) zone: ZoneId,
    pub(in crate::node) lane: Lane,
    /// How its retries are recognized.
    pub(in crate::node) client: RetryIdentity,
    pub(in crate::node) identity: Identity,
    /// The request of a user, to check it again if rights change before it is applied.
    pub(in crate::node) recheck: Option<Box<Request>>,
    /// Until when the request may take effect, as its client has stated.
    pub(in crate::node) deadline: Deadline,
    /// The renewal that the request follows.
    pub(in crate::node) follows: Option<u32>,
    /// Whether the caller repeats its claim when it is told of an offer.
    pub(in crate::node) asks_again: bool,
    /// Whether a caller made the request, and not this server itself.
    pub(in crate::node) is_request: bool,
    /// Whether the caller converts a grant that it holds. It relies on the lock, so the new grant
    /// is not released when the caller disconnects.
    pub(in crate::node) converts: bool,
    /// The caller disconnected, and was told to ask again at any time.
    pub(in crate::node) returns: bool,
    /// Whether the claim was proposed without its search, because the level was below 5.
    pub(in crate::node) has_lost_search: bool,
    /// The ID of the request in the logs.
    pub(in crate::node) trace: TraceId,
}

/// Whether a claim's locks are offered to a client that is not connected, because it was told to
/// ask again. A session needs no offer: its claim becomes a grant.
pub(in crate::node) const fn needs_offer_for_retry(client: RetryIdentity, returns: bool) -> bool {
    returns && matches!(client, RetryIdentity::Key(_))
}

/// A command that was proposed, or will be.
#[derive(Debug)]
pub(in crate::node) struct ProposedCommand {
    pub(in crate::node) caller: ReplyTo,
    pub(in crate::node) command: Bytes,
    /// The agreed time until which the command may take effect.
    pub(super) until: ClusterTime,
    /// When the request arrived at this server.
    pub(in crate::node) arrived_at: HostTime,
    pub(super) sent_at: HostTime,
    /// How often the command was proposed. Unless the last attempt was refused, any of them may
    /// still reach the log.
    pub(super) sends: u32,
    /// Why the last proposal was refused before it was appended, if it was.
    pub(super) refused: Option<ProposalRefusal>,
}

impl ProposedCommand {
    /// The proposal of the command, which has this number.
    pub(super) fn proposal(&self, number: u64) -> Proposal {
        Proposal {
            number,
            command: self.command.clone(),
            trace: self.caller.trace,
        }
    }

    /// Whether it is certain that the command was not and will not be done.
    pub(super) const fn was_never_appended(&self) -> bool {
        self.sends == 0 || self.sends == 1 && self.refused.is_some()
    }

    /// Whether to propose the command again. Once its caller has disconnected, it is not proposed
    /// again, but an earlier proposal may still be decided. A command without an end of validity is
    /// always repeated, because nothing else makes certain that it is over.
    pub(super) fn needs_retry(&self) -> bool {
        let ReplyTo { tag, returns, .. } = self.caller;
        tag.is_some() || returns || !self.caller.is_request || self.until == ClusterTime::MAX
    }

    /// When to propose the command again. The pause doubles with each attempt, so that a slow
    /// leader does not get too many copies. It stays short if the server that got the command does
    /// not lead, or if a command that was sent later has an answer already. Then this one was lost.
    pub(super) fn retry_at(&self, answered: HostTime) -> HostTime {
        let shift = match self.refused {
            Some(ProposalRefusal::NotLeader) => 0,
            None if self.sent_at < answered => 0,
            Some(ProposalRefusal::Busy | ProposalRefusal::DiskFull) | None => {
                self.sends.saturating_sub(1).min(4)
            }
        };
        self.sent_at.plus(FORWARD_RETRY * 2_u32.pow(shift))
    }
}
