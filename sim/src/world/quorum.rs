//! Whether the voters can serve without some of their servers.

use super::World;
use crate::server::index_of;
use tenure_core::base::ids::Slot;

impl World {
    /// The present voters without `one`.
    pub(super) fn other_voters(&self, one: usize) -> Vec<usize> {
        let membership = self.checkers.replay.shared_config().membership();
        let seats = membership.seats().iter();
        let others = seats.map(|seat| index_of(seat.node));
        others.filter(|index| *index != one).collect()
    }

    /// Whether one of these voters knows that their epoch began. Until then only a majority of the
    /// previous epoch's voters can tell it.
    pub(super) fn has_voter_aware_of_epoch(&self, voters: &[usize]) -> bool {
        let base = self.checkers.replay.shared_config().membership().base();
        let knows = |index: &usize| {
            let process = self.servers[*index].process_ref();
            process.is_some_and(|process| process.node.view().decided >= base)
        };
        base == Slot::new(0) || voters.iter().any(knows)
    }

    /// Whether the present voters are a majority without `one` and without all that are lost.
    pub(super) fn has_quorum_without(&self, one: Option<usize>) -> bool {
        let membership = self.checkers.replay.shared_config().membership();
        let is_there = |index: usize| {
            let server = &self.servers[index];
            Some(index) != one && server.is_intact()
        };
        let seats = membership.seats().iter();
        let whole = seats.filter(|seat| is_there(index_of(seat.node)));
        whole.count() >= membership.quorum()
    }
}
