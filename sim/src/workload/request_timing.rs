//! What a client tells servers about the time and order of its requests.

use super::operation::{Op, OpKind};
use super::{Client, ClientContext};
use crate::run::coverage::Mark;
use tenure_core::base::ids::Slot;
use tenure_core::node::input::RequestTiming;
use tenure_core::protocol::command::RetryIdentity;

impl Client {
    /// The timing of the next attempt. Two clients in three date their requests, as Tenure's own do.
    /// The others are like programs that send plain HTTP.
    pub(super) fn attempt_timing(&self, op: &Op) -> RequestTiming {
        let is_dated = self.index % 3 != 1 && op.request.client != RetryIdentity::None;
        let follows = match op.kind {
            OpKind::Renew { fence } => {
                let held = self.held.iter().find(|held| held.fence == fence);
                held.map(|held| held.renewal)
            }
            _ => None,
        };
        RequestTiming {
            arrived: None,
            sent_after: is_dated.then_some(self.last_slot),
            follows,
            asks_again: self.knobs.asks_again
                && self.index % 3 != 1
                && matches!(
                    (&op.kind, op.request.client),
                    (OpKind::Acquire(_), RetryIdentity::Key(_))
                ),
        }
    }

    /// An attempt was refused because its date was too old. The client repeats it at once, if the
    /// server has told it a newer one.
    pub(super) fn on_refused_as_late(
        &mut self,
        id: u64,
        slot: Slot,
        scene: &mut ClientContext<'_>,
    ) {
        scene.marks.hit(Mark::AnsweredLate);
        self.last_slot = self.last_slot.max(slot);
        let named = self
            .ops
            .get(&id)
            .and_then(|op| op.request.timing.sent_after);
        if named.is_some_and(|named| named < self.last_slot) {
            self.send_attempt(id, scene);
        }
    }
}
