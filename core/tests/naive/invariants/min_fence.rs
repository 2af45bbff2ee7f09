//! Promises about gates: after a fence has passed, no lower one passes, unless the gate was
//! removed.

use super::{Checked, Ledger, ensure};
use tenure_core::base::ids::{Fence, ZoneId};
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::{Command, Operation, RetryIdentity};
use tenure_core::protocol::key::Key;

/// The highest fence that passed a gate.
pub(super) struct Gate {
    pub(super) zone: ZoneId,
    pub(super) key: Key,
    pub(super) fence: Fence,
}

impl Ledger {
    pub(super) fn on_gate_answer(&mut self, command: &Command, answer: &Answer) -> Checked {
        let Operation::Pass { key, fence } = &command.operation else {
            return Ok(());
        };
        let details = || format!("{command:?}: {answer:?}");
        let highest = self.gate(command.zone, key);
        match (answer, fence) {
            (Answer::Passed { gate }, Some(fence)) => {
                let rises = gate == fence && *fence >= highest && fence.get() > 0;
                ensure(rises, "no lower fence passes after a higher one", details)?;
                let was_granted = self.was_granted(command.zone, *fence);
                ensure(was_granted, "what was never given passes nowhere", details)?;
            }
            (Answer::Passed { gate }, None) => {
                ensure(gate.get() == 0, "a gate is taken away as a whole", details)?;
            }
            // A retry gets the first answer, even if the gate was removed since.
            (Answer::Refused(_), _) if command.client != RetryIdentity::None => return Ok(()),
            (Answer::Refused(Refusal::FenceBehind { gate }), fence) => {
                let late = fence.is_some_and(|fence| fence < highest);
                let is_justified = late && *gate == highest;
                return ensure(is_justified, "only a late fence is refused", details);
            }
            _ => return Ok(()),
        }
        self.gates
            .retain(|gate| (gate.zone, &gate.key) != (command.zone, key));
        self.gates.extend(fence.map(|fence| Gate {
            zone: command.zone,
            key: key.clone(),
            fence,
        }));
        Ok(())
    }

    /// The gate of a lock. Zero means that there is none.
    pub(super) fn gate(&self, zone: ZoneId, key: &Key) -> Fence {
        let mut all = self.gates.iter();
        let found = all.find(|gate| (gate.zone, &gate.key) == (zone, key));
        found.map_or(Fence::new(0), |gate| gate.fence)
    }

    /// Whether a fence was granted. A fence below a granted one counts too, since not all are
    /// recorded.
    fn was_granted(&self, zone: ZoneId, fence: Fence) -> bool {
        let all = self.highest.iter().chain(&self.granted);
        let mut here = all.filter(|(of, _)| *of == zone);
        here.any(|(_, granted)| fence <= *granted)
    }
}
