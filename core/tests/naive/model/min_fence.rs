//! Gates, for storages that can't remember the highest fence that they have seen.

use super::Zone;
use super::claims::reported_or_first;
use super::metadata::BLANK;
use tenure_core::base::ids::Fence;
use tenure_core::machine::Limits;
use tenure_core::protocol::answer::{Answer, Refusal, Table};
use tenure_core::protocol::key::Key;
use tenure_core::query::MetadataView;

impl Zone {
    /// Raises the gate to this fence, and refuses lower ones. `None` removes the gate.
    pub(super) fn pass_gate(
        &mut self,
        key: &Key,
        fence: Option<Fence>,
        limits: &Limits,
        reported: Option<&Answer>,
    ) -> Answer {
        let before = self.metadata(key).unwrap_or(BLANK);
        let mut reasons = Vec::new();
        if fence.is_some_and(|fence| fence == BLANK.gate || fence > self.highest) {
            reasons.push(Answer::Refused(Refusal::NotHeld));
        }
        if fence.is_some_and(|fence| fence < before.gate) {
            let gate = before.gate;
            reasons.push(Answer::Refused(Refusal::FenceBehind { gate }));
        }
        let gate = fence.unwrap_or(BLANK.gate);
        let after = MetadataView { gate, ..before };
        let named = self.named_taints_of(key);
        if !self.has_quota_for(key, &after, &named, &self.taint_origins, limits) {
            let table = Table::Cards;
            reasons.push(Answer::Refused(Refusal::Quota { what: table }));
        }
        if let Some(answer) = reported_or_first(&reasons, reported) {
            return answer;
        }
        self.set_metadata(key, after);
        Answer::Passed { gate }
    }
}
