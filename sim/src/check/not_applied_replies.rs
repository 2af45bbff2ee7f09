//! Checks promises that nothing was changed. After such an answer the server does not carry out the
//! request in the same start, unless the client sends it again.

use super::Violations;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use tenure_core::base::ids::{Boot, NodeId, RequestId, SessionId, Slot, Tag};
use tenure_core::node::input::{ClientRequest, Request};
use tenure_core::node::output::Failure;
use tenure_core::protocol::command::{Command, CommandId, Operation, RetryIdentity};

/// What connects a command of the log with a request.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum RequestIdentity {
    Key(RequestId),
    Session(SessionId, u64),
    /// The holder's name, for a claim without a request key or session. Simulated clients use a new
    /// one for each claim.
    Holder(Bytes),
}

impl RequestIdentity {
    pub(super) fn of_request(request: &Request) -> Option<Self> {
        let holder = match &request.body {
            ClientRequest::Acquire(acquire) => Some(&acquire.holder),
            _ => None,
        };
        Self::new(request.client, holder)
    }

    pub(super) fn of_command(command: &Command) -> Option<Self> {
        let holder = match &command.operation {
            Operation::Acquire(acquire) => Some(&acquire.holder),
            _ => None,
        };
        Self::new(command.client, holder)
    }

    fn new(client: RetryIdentity, holder: Option<&Bytes>) -> Option<Self> {
        match client {
            RetryIdentity::Key(id) => Some(Self::Key(id)),
            RetryIdentity::Session { id, seq, .. } => Some(Self::Session(id, seq.get())),
            RetryIdentity::None => holder.cloned().map(Self::Holder),
        }
    }
}

/// A server in one of its starts, and a request that it received.
pub(super) type ReceivedRequest = (NodeId, Boot, RequestIdentity);

/// The requests of clients, and the promises that servers made about them.
#[derive(Debug, Default)]
pub struct NotAppliedChecker {
    /// Whether no link duplicates messages. Of two copies a leader may refuse one and execute the
    /// other.
    pub is_enabled: bool,
    /// For each request the number of copies that a server received and has not refused.
    copies: BTreeMap<ReceivedRequest, u32>,
    by_tag: BTreeMap<Tag, ReceivedRequest>,
    applied: BTreeSet<ReceivedRequest>,
    /// Claims without a key whose clients disconnected before the answer.
    disconnected: BTreeMap<Bytes, Disconnection>,
}

#[derive(Debug)]
struct Disconnection {
    node: NodeId,
    /// The last chosen slot at that time.
    last: Slot,
}

impl NotAppliedChecker {
    /// A server received a request.
    pub fn on_request(&mut self, node: NodeId, boot: Boot, tag: Tag, request: &Request) {
        if let Some(name) = RequestIdentity::of_request(request) {
            let received = (node, boot, name);
            *self.copies.entry(received.clone()).or_default() += 1;
            self.by_tag.insert(tag, received);
        }
    }

    /// A server learned that a client disconnected, when `last` was the last chosen slot.
    pub fn on_disconnected(&mut self, tag: Tag, last: Slot) {
        if let Some((node, _, RequestIdentity::Holder(holder))) = self.by_tag.remove(&tag) {
            self.disconnected
                .insert(holder, Disconnection { node, last });
        }
    }

    /// A client got its final answer.
    pub fn on_answered(&mut self, tag: Tag) {
        self.by_tag.remove(&tag);
    }

    /// The last chosen slot when the client of this claim disconnected, if it did.
    pub fn disconnect_slot(&self, holder: &Bytes) -> Option<Slot> {
        self.disconnected.get(holder).map(|it| it.last)
    }

    /// Forgets the clients that have disconnected from this server after the slot `since`.
    pub fn forget_disconnections(&mut self, node: NodeId, since: Slot) {
        self.disconnected
            .retain(|_, it| it.node != node || it.last <= since);
    }

    /// A server failed a request. If the failure promises that nothing was changed, checks that the
    /// request did not take effect.
    pub fn on_failed(&mut self, tag: Tag, failure: &Failure, errors: &mut Violations) {
        let is_promise = match failure {
            Failure::Busy
            | Failure::TooFast
            | Failure::UserTooFast(_)
            | Failure::DiskFull
            | Failure::NotReady(_)
            | Failure::NoQuorum
            | Failure::Late { .. }
            | Failure::Stalled
            | Failure::BadProof
            | Failure::Unauthenticated(_)
            | Failure::Forbidden(_)
            | Failure::NoSuchZone
            | Failure::Invalid(_) => true,
            Failure::Unknown | Failure::CutOff => false,
        };
        // The claim of a user that lost its right was in the queue already, and leaves it.
        let is_barred = matches!(failure, Failure::Unauthenticated(_) | Failure::Forbidden(_));
        let is_new = |received: &ReceivedRequest| !(is_barred && self.applied.contains(received));
        let tagged = self.by_tag.remove(&tag).filter(|_| is_promise);
        let Some(received) = tagged.filter(is_new) else {
            return;
        };
        let taken = self.copies.entry(received.clone()).or_default();
        *taken = taken.saturating_sub(1);
        let is_done = self.is_enabled && *taken == 0 && self.applied.contains(&received);
        errors.check(!is_done, "what was refused is not carried out", || {
            format!("{received:?} was carried out, and then answered {failure:?}")
        });
    }

    /// A command took effect for the first time. Checks that the client was not told that nothing
    /// was changed.
    pub fn on_command_applied(&mut self, command: &Command, errors: &mut Violations) {
        let CommandId { node, boot, .. } = command.command_id;
        let Some(name) = RequestIdentity::of_command(command) else {
            return;
        };
        let received = (node, boot, name);
        let is_refused = self.is_enabled && self.copies.get(&received) == Some(&0);
        errors.check(!is_refused, "what was refused is not carried out", || {
            format!("{command:?}, of which its server had said that nothing was changed")
        });
        self.applied.insert(received);
    }
}
