//! A client that names owners in its claims, and releases by its owner what it has lost track of.

use super::operation::OpKind;
use super::{Client, ClientContext, RequestNaming, ZONE};
use crate::check::log_replay::Owner;
use crate::run::coverage::Mark;
use bytes::Bytes;
use tenure_core::base::ids::Slot;
use tenure_core::node::input::{ClientRequest, Proof, Query};
use tenure_core::protocol::command::{Lifetime, Mode, RetryIdentity};
use tenure_core::protocol::lock_set::LockSet;

/// The owner that all clients name. None releases by it, since the grant may be another client's.
const COMMON_OWNER: Bytes = Bytes::from_static(b"ci");

impl Client {
    fn own_owner_name(&self) -> Bytes {
        Bytes::from(format!("host-{}", self.index))
    }

    /// The owner of a new claim. A lock without an end gets one by which the client can release it.
    pub(super) fn random_owner(&mut self, parts: &LockSet, life: Lifetime) -> Option<Bytes> {
        if life == Lifetime::Session || parts.is_for_item() || !self.environment_chance(700_000) {
            None
        } else if life == Lifetime::Static || self.rand.chance(300_000) {
            Some(self.own_owner_name())
        } else {
            Some(COMMON_OWNER)
        }
    }

    /// Claims a lock without an end.
    pub(super) fn book_lock(&mut self, scene: &mut ClientContext<'_>) {
        let key = self.random_lock_key();
        if self.naming == RequestNaming::Keyed && !self.is_holding_or_claiming(&key) {
            let parts = LockSet::one(key, Mode::Shared);
            self.start_claim(parts, Lifetime::Static, false, scene);
        }
    }

    /// Asks whether the client's own owner holds a lock.
    pub(super) fn find_own_grant(&mut self, scene: &mut ClientContext<'_>) {
        let key = self.random_lock_key();
        let owner = self.own_owner_name();
        let request = ClientRequest::Read(Query::OwnedGrant { key, owner });
        self.start_operation(OpKind::Inspect, RetryIdentity::None, request, scene);
    }

    /// A server has named the grant of the client's owner. If the client does not know of it, because it
    /// crashed or the answer was lost, it releases the grant.
    pub(super) fn on_own_grant_found(
        &mut self,
        id: u64,
        proof: Option<&Proof>,
        slot: Slot,
        scene: &mut ClientContext<'_>,
    ) {
        let Some(op) = self.finish_operation(id, scene) else {
            return;
        };
        let ClientRequest::Read(Query::OwnedGrant { key, owner }) = op.request.ask else {
            return;
        };
        let checkers = &mut *scene.checkers;
        checkers.errors.check(
            slot >= op.min_slot,
            "a read sees what was answered before it",
            || format!("{proof:?} at {slot}, answers had spoken of {}", op.min_slot),
        );
        let owner = Owner {
            zone: ZONE,
            user: self.user.clone(),
            name: owner,
        };
        let found = proof.map(|it| it.fence);
        let replay = &checkers.replay;
        replay.check_owner_lookup(slot, &owner, &key, found, &mut checkers.errors);
        if let Some(proof) = proof.filter(|_| !self.is_holding_or_claiming(&key)) {
            scene.marks.hit(Mark::ReleasedByOwner);
            self.release_without_belief(proof.clone(), scene);
        }
    }
}
