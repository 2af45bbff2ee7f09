//! The gate of a lock: a register that only rises (docs/use/fencing.md).
//!
//! A store refuses writes under a lower fence than it has seen. A store that cannot remember that
//! fence asks the gate before each write. A fence that passes closes the gate to all earlier
//! holders.
//!
//! The gate is not simply the highest granted fence. Otherwise a writer would be refused as soon as
//! another client has the lock, even before that one writes.

use crate::base::ids::{Fence, ZoneId};
use crate::machine::Machine;
use crate::machine::store::records::LockMetadata;
use crate::protocol::answer::{Answer, Refusal};
use crate::protocol::key::Key;

impl Machine {
    /// Lets a fence pass if no higher one has passed. Without a fence it removes the gate.
    pub(in crate::machine) fn check_and_raise_fence_gate(
        &mut self,
        zone: ZoneId,
        key: &Key,
        fence: Option<Fence>,
    ) -> Result<Answer, Refusal> {
        self.metadata
            .put(self.plan_fence_gate_update(zone, key, fence)?);
        let gate = fence.unwrap_or_default();
        Ok(Answer::Passed { gate })
    }

    pub(in crate::machine) fn plan_fence_gate_update(
        &self,
        zone: ZoneId,
        key: &Key,
        fence: Option<Fence>,
    ) -> Result<LockMetadata, Refusal> {
        let metadata = self.metadata_or_blank(zone, key.as_bytes());
        if let Some(fence) = fence {
            // A fence above all granted ones would keep out every holder.
            if fence == Fence::default() || fence > self.highest_fence_in(zone) {
                return Err(Refusal::NotHeld);
            }
            if fence < metadata.gate {
                return Err(Refusal::FenceBehind {
                    gate: metadata.gate,
                });
            }
        }
        let gate = fence.unwrap_or_default();
        self.check_metadata_quota(LockMetadata { gate, ..metadata })
    }
}
