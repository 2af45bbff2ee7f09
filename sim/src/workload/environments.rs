//! A client that shares locks as a team shares environments and devices: it books them as an owner, hands
//! them over, taints them and limits their rates.

use super::operation::OpKind;
use super::{Client, ClientContext};
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::protocol::key::KeyKind;
use tenure_core::protocol::lock_set::LockSet;

impl Client {
    /// True with this chance, if the client shares environments. Otherwise nothing is drawn, so the
    /// other draws of a seed stay the same.
    pub(super) fn environment_chance(&mut self, ppm: u64) -> bool {
        self.knobs.environment_ppm > 0 && self.rand.chance(ppm)
    }

    pub(super) fn start_environment_action(&mut self, scene: &mut ClientContext<'_>) {
        match self.rand.below(100) {
            0..15 => {
                let key = self.random_lock_key();
                self.write_lock_taints(key, scene);
            }
            15..25 => self.write_prefix_taints(scene),
            25..35 if self.knobs.work_ppm > 0 => self.change_rate_limit(scene),
            35..40 => self.book_lock(scene),
            40..55 => self.hand_over_lease(scene),
            55..70 => self.inspect_held_lock(scene),
            _ => self.find_owned_grant(scene),
        }
    }

    /// Reads a held lock, so that the client can transfer it to a waiter.
    fn inspect_held_lock(&mut self, scene: &mut ClientContext<'_>) {
        let mut keys = self.held.iter().map(|held| &held.proof.key);
        if let Some(key) = keys.find(|key| key.kind() == KeyKind::Plain).cloned() {
            let request = ClientRequest::Read(Query::Inspect { key });
            self.start_operation(OpKind::Inspect, RetryIdentity::None, request, scene);
        }
    }

    /// Sometimes a taint, a label or a lower limit follows a release at once. It then arrives between the offer
    /// to the next claim and its confirmation.
    pub(super) fn maybe_restrict_released_lock(
        &mut self,
        parts: &LockSet,
        scene: &mut ClientContext<'_>,
    ) {
        if scene.draining || !self.environment_chance(200_000) {
            return;
        }
        let key = &parts.first().key;
        match key.kind() {
            KeyKind::Plain if self.knobs.sends_selectors && self.rand.chance(800_000) => {
                self.relabel(key.clone(), scene)
            }
            KeyKind::Plain if self.rand.chance(self.knobs.pool_ppm) => {
                self.edit_taints(key.clone(), false, scene)
            }
            KeyKind::Plain => self.write_lock_taints(key.clone(), scene),
            _ => self.lower_limit(scene),
        }
    }
}
