//! A preferred location in which the leader does not stay is left alone. The cluster does not move
//! the leader there again and again, each time until it fails.

use super::Violations;
use crate::Nanos;
use std::collections::BTreeMap;
use tenure_core::base::ids::{ChangeId, NodeId};

/// The shortest time between two moves, less the possible clock drift. No leader of a simulated
/// world stays so long that its end would be no failure.
const APART: Nanos = 29_000_000_000;

/// The leader that moved the leadership: the server, its start, and the last change of the
/// configuration that it knew. After a change of the preferred location a leader may try again.
pub type RelocatingLeader = (usize, u64, ChangeId);

/// The servers to which the leadership was moved, by which leader, and when.
#[derive(Debug, Default)]
pub struct PlacementChecker {
    attempts: BTreeMap<(RelocatingLeader, NodeId), Nanos>,
}

impl PlacementChecker {
    /// A leader moves the leadership to a server in the preferred location.
    pub fn on_leader_relocated(
        &mut self,
        giver: RelocatingLeader,
        to: NodeId,
        errors: &mut Violations,
    ) {
        let now = errors.now;
        if let Some(before) = self.attempts.insert((giver, to), now) {
            let apart = now - before;
            errors.check(apart >= APART, "a place that failed is left alone", || {
                let server = giver.0 + 1;
                let ms = apart / 1_000_000;
                format!("server {server} hands over to {to} again after {ms} ms")
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::node_id;

    const SECOND: Nanos = 1_000_000_000;

    /// Lets server 1 move the leadership to server 3 at these seconds, after these changes. Returns
    /// whether a property was violated.
    fn are_moves_reported(moves: &[(u64, u64)]) -> bool {
        let (mut placement, mut errors) = (PlacementChecker::default(), Violations::default());
        for (second, change) in moves {
            errors.now = second * SECOND;
            let giver = (0, 1, ChangeId::new(*change));
            placement.on_leader_relocated(giver, node_id(2), &mut errors);
        }
        errors.first().is_some()
    }

    #[test]
    fn a_location_that_is_tried_again_soon_failed_or_is_preferred_anew() {
        assert!(
            are_moves_reported(&[(5, 7), (16, 7)]),
            "it did not stay there"
        );
        assert!(
            !are_moves_reported(&[(5, 7), (35, 7)]),
            "half a minute later"
        );
        assert!(
            !are_moves_reported(&[(5, 7), (16, 9)]),
            "it was wanted back"
        );
    }
}
