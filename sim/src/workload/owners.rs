//! A client that names owners in its claims, and releases by its owner what it has lost track of.

use super::operation::{Op, OpKind};
use super::pools::LONG_LEASE;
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

    fn random_owner_name(&mut self) -> Bytes {
        match self.rand.chance(400_000) {
            true => self.own_owner_name(),
            false => COMMON_OWNER,
        }
    }

    /// The owner of a new claim. A lock that outlasts the run gets one by which the client can release it.
    pub(super) fn random_owner(&mut self, parts: &LockSet, life: Lifetime) -> Option<Bytes> {
        if self.knobs.environment_ppm == 0 || life == Lifetime::Session || parts.is_for_item() {
            None
        } else if life == Lifetime::Static || life == LONG_LEASE {
            Some(self.own_owner_name())
        } else {
            self.rand.chance(700_000).then(|| self.random_owner_name())
        }
    }

    /// Claims a lock without an end. Sometimes the client crashes before the answer.
    pub(super) fn book_lock(&mut self, scene: &mut ClientContext<'_>) {
        let key = self.random_lock_key();
        if self.naming == RequestNaming::Keyed && !self.is_holding_or_claiming(&key) {
            let parts = LockSet::one(key, Mode::Shared);
            self.start_claim(parts.into(), Lifetime::Static, false, scene);
            if self.rand.chance(300_000) {
                self.crash(scene);
            }
        }
    }

    /// Asks whether an owner holds a lock.
    pub(super) fn find_owned_grant(&mut self, scene: &mut ClientContext<'_>) {
        let key = self.random_lock_key();
        let owner = self.random_owner_name();
        let request = ClientRequest::Read(Query::OwnedGrant { key, owner });
        self.start_operation(OpKind::Inspect, RetryIdentity::None, request, scene);
    }

    /// A server has named the grant of an owner. If it is the client's, and the client does not know of it
    /// because it crashed or the answer was lost, it releases the grant.
    pub(super) fn on_owned_grant_found(
        &mut self,
        id: u64,
        proof: Option<&Proof>,
        slot: Slot,
        scene: &mut ClientContext<'_>,
    ) {
        let Some(op) = self.finish_operation(id, scene) else {
            return;
        };
        let ClientRequest::Read(Query::OwnedGrant { key, owner }) = op.request.body else {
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
        // A claim for a pool can get a device that it has not named.
        let is_for_pool =
            |op: &Op| matches!(&op.kind, OpKind::Acquire(claim) if claim.pool.is_some());
        let is_forgotten = owner.name != COMMON_OWNER
            && !self.is_holding_or_claiming(&key)
            && !self.ops.values().any(is_for_pool);
        if let Some(proof) = proof.filter(|_| is_forgotten) {
            scene.marks.hit(Mark::ReleasedByOwner);
            self.release_without_belief(proof.clone(), scene);
        }
    }
}
