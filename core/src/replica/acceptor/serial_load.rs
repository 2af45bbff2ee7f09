//! Notices that the log takes one command at a time, all from the clients of one server (rule 56).
//!
//! Then only latency counts. Every server finds the same from the entries that it applies, so they agree
//! without a message. A server that lags disagrees for a while, which can only cost time.

use crate::base::ids::{NodeId, Slot};
use crate::replica::Replica;

/// The entries in a row that show such a load.
const STREAK_MIN: u32 = 16;

#[derive(Clone, Copy, Debug, Default)]
pub(in crate::replica) struct SerialLoad {
    sender: Option<NodeId>,
    streak: u32,
    /// Whether the last entry was decided before this server had synced it.
    is_own_sync_late: bool,
}

/// The order in which followers are chosen to complete a majority. The lowest come first.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(in crate::replica) enum FollowerRank {
    /// It must get each entry and each decision at once anyway.
    SerialSender,
    Other(NodeId),
}

impl SerialLoad {
    /// The server whose clients cause the load.
    pub(in crate::replica) fn sender(self) -> Option<NodeId> {
        self.sender.filter(|_| self.streak >= STREAK_MIN)
    }

    pub(in crate::replica) fn rank(self, follower: NodeId) -> FollowerRank {
        match self.sender() == Some(follower) {
            true => FollowerRank::SerialSender,
            false => FollowerRank::Other(follower),
        }
    }
}

impl Replica {
    /// Counts an applied entry. `sender` is the server of its command, if it did nothing but answer one.
    pub(crate) fn count_serial_entry(&mut self, slot: Slot, sender: Option<NodeId>) {
        let is_own_sync_late = self.accepted() <= slot && self.durable < self.records;
        let load = &mut self.serial_load;
        load.is_own_sync_late = is_own_sync_late;
        if core::mem::replace(&mut load.sender, sender) != sender {
            load.streak = 0;
        }
        load.streak = load.streak.saturating_add(1);
    }

    /// Whether the last entries each had one command from the same server, and no answer could have left
    /// during this server's sync.
    pub(crate) fn is_load_serial(&self) -> bool {
        self.serial_load.sender().is_some() && !self.serial_load.is_own_sync_late
    }
}
