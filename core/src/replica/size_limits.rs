//! Upper bounds of a replica's queues and frames.

use crate::base::limits;

/// The upper bounds of a replica's queues and frames. All servers of a cluster have the same.
#[derive(Clone, Copy, Debug)]
pub struct ReplicaBounds {
    /// Slots that a leader may have proposed and not yet decided; at least 1.
    pub open_slots: usize,
    /// Bytes that a leader may have proposed and not yet decided; at least 1.
    pub open_bytes: usize,
    /// Commands that wait at the leader for a slot, without the reserve for quiet lanes; at least 1.
    pub proposals: usize,
    /// Linearizable reads that wait at the leader for a round; at least 1.
    pub reads: usize,
    /// Commands in one entry; at least 1.
    pub entry_commands: usize,
    /// Bytes of entries or commands in one frame. A larger one travels alone.
    pub batch_bytes: usize,
    /// Entries in quick succession after which a follower tries to defer its syncs.
    pub streak_to_defer: u32,
}

impl Default for ReplicaBounds {
    fn default() -> Self {
        Self {
            open_slots: limits::OPEN_SLOTS_MAX,
            open_bytes: limits::OPEN_BYTES_MAX,
            proposals: limits::PROPOSALS_MAX,
            reads: limits::READS_MAX,
            entry_commands: limits::ENTRY_COMMANDS_MAX,
            batch_bytes: limits::BATCH_BYTES_MAX,
            streak_to_defer: limits::STREAK_TO_DEFER,
        }
    }
}
