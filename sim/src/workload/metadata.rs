//! A client that writes the metadata of locks: their values, taints and lowest accepted fences.

use super::operation::OpKind;
use super::taints::sample_taints;
use super::{Client, ClientContext};
use bytes::Bytes;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::command::{RetryIdentity, Write};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::tags::Tags;

impl Client {
    /// Writes metadata on a lock, as its holder if the client holds it. Every other write is
    /// conditional on the version that the client saw. Nothing is drawn for that, as for all reads.
    pub(super) fn write_metadata(&mut self, key: Key, scene: &mut ClientContext<'_>) {
        if (self.reads / 5) % 3 == 2 {
            return self.change_min_fence(key, scene);
        }
        let is_mine = |held: &&super::HeldGrant| held.proof.key == key && !held.releasing;
        let proof = self
            .held
            .iter()
            .find(is_mine)
            .map(|held| held.proof.clone());
        let seen = self.versions.get(&key).copied();
        let turn = self.reads / 5;
        let write = Write {
            key,
            fence: None,
            expect: seen.filter(|_| turn.is_multiple_of(2)),
            value: Some(Bytes::from(format!(
                "client-{}: {}",
                self.index, self.reads
            ))),
            labels: None,
            // The next write by any client removes the taint.
            taints: Some(
                if turn % 4 == 3 && scene.checkers.replay.can_check_taints() {
                    sample_taints()
                } else {
                    Tags::NONE
                },
            ),
        };
        let name = match proof {
            // A write with the proof of a session's grant belongs to that session.
            Some(_) => self.next_identity(),
            None => RetryIdentity::Key(self.next_request_id()),
        };
        let write = Box::new(write);
        self.start_operation(
            OpKind::Write,
            name,
            ClientRequest::Write { write, proof },
            scene,
        );
    }

    /// Raises the lowest fence that a lock accepts to that of its holder, or to an old fence, as a
    /// former holder that does not know better. Sometimes an operator removes the limit.
    fn change_min_fence(&mut self, key: Key, scene: &mut ClientContext<'_>) {
        let is_mine = |held: &&super::HeldGrant| held.parts.of(&key).is_some();
        let held = self.held.iter().find(is_mine).map(|held| held.fence);
        let seen = self.seen_grants.iter().find(|(seen, ..)| *seen == key);
        let fence = held.or(seen.map(|(_, fence, _)| *fence));
        let fence = fence.filter(|_| !(self.reads / 15).is_multiple_of(8));
        let name = RetryIdentity::Key(self.next_request_id());
        self.start_operation(
            OpKind::Write,
            name,
            ClientRequest::Pass { key, fence },
            scene,
        );
    }
}
