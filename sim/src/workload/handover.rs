//! A client that leaves a lease to processes that adopt it, or releases it with a minimum time.

use super::operation::OpKind;
use super::{Client, ClientContext, HeldGrant, RequestNaming, ZONE};
use tenure_core::base::ids::Fence;
use tenure_core::node::input::{ClientRequest, Proof};
use tenure_core::protocol::command::{Lifetime, RetryIdentity};
use tenure_core::protocol::key::KeyKind;

/// The most processes that get the token of one lease.
const ADOPTERS_MAX: u64 = 3;
/// The longest minimum time, in milliseconds. Some leases are shorter.
const AT_LEAST_MS_MAX: u64 = 2_000;

fn is_lease_of_locks(held: &HeldGrant) -> bool {
    matches!(held.life, Lifetime::Lease { .. }) && held.proof.key.kind() != KeyKind::Channel
}

impl Client {
    /// Passes the token of a lease to some processes, which all try to adopt it. The client plays these
    /// too, and sometimes releases the lease meanwhile.
    pub(super) fn hand_over_lease(&mut self, scene: &mut ClientContext<'_>) {
        let is_ready = |held: &HeldGrant| is_lease_of_locks(held) && !held.releasing;
        let found = self.held.iter().position(is_ready);
        let Some(at) = found.filter(|_| !self.is_closing_session()) else {
            return;
        };
        let proof = self.held.remove(at).proof;
        self.give_up_grant(proof.fence, scene);
        for _ in 0..self.rand.range(1, ADOPTERS_MAX) {
            self.home = self.rand.index(scene.servers);
            let name = match self.naming {
                RequestNaming::Session => self.next_identity(),
                _ => RetryIdentity::Key(self.next_request_id()),
            };
            let proof = proof.clone();
            self.start_operation(OpKind::Adopt, name, ClientRequest::Adopt { proof }, scene);
        }
        if self.rand.chance(300_000) {
            self.home = self.rand.index(scene.servers);
            self.release_without_belief(proof, scene);
        }
    }

    /// Tells the checkers that a grant may end at any time from now on.
    fn give_up_grant(&self, fence: Fence, scene: &mut ClientContext<'_>) {
        let checkers = &mut *scene.checkers;
        checkers.validity.on_abandoned(ZONE, fence);
        let live = checkers.replay.locks.live_grant(ZONE, fence);
        for part in live.iter().flat_map(|live| live.parts.iter()) {
            let calls = &mut checkers.calls;
            calls.on_release_requested(self.index, &part.key, scene.now, fence);
        }
    }

    /// Releases a grant that the client does not count among its own.
    pub(super) fn release_without_belief(&mut self, proof: Proof, scene: &mut ClientContext<'_>) {
        self.give_up_grant(proof.fence, scene);
        let replay = &mut scene.checkers.replay;
        replay.on_release_requested(scene.now, ZONE, proof.fence);
        let name = RetryIdentity::Key(self.next_request_id());
        let request = ClientRequest::release(proof);
        self.start_operation(OpKind::ReleaseWithoutBelief, name, request, scene);
    }

    /// The request that releases a grant, sometimes with a minimum time. The client may later end that
    /// time, as an operator.
    pub(super) fn release_request(&mut self, proof: Proof, all: bool) -> ClientRequest {
        let is_it = |held: &HeldGrant| held.fence == proof.fence && is_lease_of_locks(held);
        if !self.held.iter().any(is_it) || !self.environment_chance(250_000) {
            return ClientRequest::Release { proof, all };
        }
        self.seen_grants.clear();
        self.seen_grants
            .push((proof.key.clone(), proof.fence, None));
        let at_least_ms = self.rand.range(1, AT_LEAST_MS_MAX);
        ClientRequest::ReleaseAtLeast { proof, at_least_ms }
    }
}
