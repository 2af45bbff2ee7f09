//! A claim gets a lock only if it tolerates the taints of that lock.

use super::super::Violations;
use super::LogReplay;
use tenure_core::base::ids::ZoneId;
use tenure_core::protocol::command::{Acquire, Command};
use tenure_core::protocol::key::Key;

impl LogReplay {
    /// A claim was granted or queued. Checks that no taint keeps it out.
    pub(super) fn check_taints(
        &self,
        command: &Command,
        acquire: &Acquire,
        errors: &mut Violations,
    ) {
        self.rights
            .check_claim_still_allowed(self.stamp, command, errors);
        let is_open = self.are_taints_tolerated(command.zone, acquire);
        errors.check(
            is_open,
            "no claim gets a lock that is tainted for it",
            || format!("{acquire:?}"),
        );
    }

    /// Whether the claim tolerates the taints of its locks: of all, or of at least one if it is for
    /// any of them.
    pub(super) fn are_taints_tolerated(&self, zone: ZoneId, acquire: &Acquire) -> bool {
        let mut parts = acquire.parts.iter();
        let is_open = |key: &Key| {
            let (_, taints) = self.metadata.latest(zone, key);
            let tolerated = acquire.tolerates.pairs();
            taints.pairs().iter().all(|taint| tolerated.contains(taint))
        };
        if acquire.any.is_some() {
            parts.any(|part| is_open(&part.key))
        } else {
            parts.all(|part| is_open(&part.key))
        }
    }
}
