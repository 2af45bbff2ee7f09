//! A client that renews its leases, with the same time to live or another one.

use super::operation::OpKind;
use super::{Client, ClientAction, ClientContext, HeldGrant, WakeReason, ZONE, lease_validity_ns};
use crate::run::coverage::Mark;
use tenure_core::base::ids::{Fence, Slot};
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::command::Lifetime;

impl Client {
    pub(super) fn renew(&mut self, fence: Fence, scene: &mut ClientContext<'_>) {
        let Some(held) = self.held.iter().find(|held| held.fence == fence) else {
            return self.renew_converted(fence, scene);
        };
        if held.releasing || held.forgotten {
            return;
        }
        let Lifetime::Lease { ttl_ms } = held.life else {
            return;
        };
        let proof = held.proof.clone();
        let other = self.choose_new_ttl(fence, ttl_ms, scene);
        // Each attempt has its own number (rule 15).
        let name = self.next_identity();
        let request = ClientRequest::Renew {
            proof,
            ttl_ms: other,
        };
        self.start_operation(OpKind::Renew { fence }, name, request, scene);
        let ttl_ms = other.unwrap_or(ttl_ms);
        scene.actions.push(ClientAction::Wake {
            at: scene.now + ttl_ms * 1_000_000 / 3,
            reason: WakeReason::Renew { fence },
        });
    }

    /// A renewal that was sent at `sent` was answered.
    pub(super) fn on_renewed(
        &mut self,
        fence: Fence,
        ttl_ms: u64,
        number: Option<u32>,
        sent: u64,
        slot: Slot,
        scene: &mut ClientContext<'_>,
    ) {
        scene.marks.hit(Mark::Renewed);
        let Some(held) = self.held.iter_mut().find(|held| held.fence == fence) else {
            return;
        };
        held.renewal = held.renewal.max(number.unwrap_or(0));
        if held.ttl_changed_at <= sent {
            let until = sent.saturating_add(lease_validity_ns(ttl_ms));
            self.extend_grant_validity(fence, until, slot, scene);
        }
    }

    /// A new time to live. A shorter one may take effect as soon as the client asks, so the client
    /// believes in the grant no longer than that.
    fn choose_new_ttl(
        &mut self,
        fence: Fence,
        had_ms: u64,
        scene: &mut ClientContext<'_>,
    ) -> Option<u64> {
        if self.knobs.renew_ppm == 0 || !self.rand.chance(self.knobs.renew_ppm) {
            return None;
        }
        let (low, high) = self.knobs.ttl_ms;
        let ttl_ms = self.rand.log_uniform(low, high);
        let mark = [Mark::RenewedForLonger, Mark::RenewedForLess][usize::from(ttl_ms < had_ms)];
        scene.marks.hit(mark);
        let local = self.local_time(scene.now);
        let until = local.saturating_add(lease_validity_ns(ttl_ms));
        let until_true = self.valid_until(scene, until);
        let is_it = |held: &&mut HeldGrant| held.fence == fence;
        if let Some(held) = self.held.iter_mut().find(is_it) {
            held.life = Lifetime::Lease { ttl_ms };
            held.until = held.until.min(until);
            held.ttl_changed_at = local;
        }
        let beliefs = &mut scene.checkers.validity;
        beliefs.on_shortened(ZONE, fence, until_true);
        Some(ttl_ms)
    }
}
