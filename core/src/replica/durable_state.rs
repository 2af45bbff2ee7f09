//! What a server must remember across a crash, and what it finds when it starts.

use crate::base::ids::{Ballot, Boot, Slot};
use crate::config::Membership;
use crate::entry::{Entry, LeadershipStart};
use alloc::vec::Vec;

/// A record of the write-ahead log. The promise is not among them: it is durable in the superblock
/// before any record of its ballot is written (rule 3).
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Record {
    /// This server accepted `entry` for `slot` under `ballot`.
    Accepted {
        /// The ballot.
        ballot: Ballot,
        /// The base of the ballot's leader.
        base: Slot,
        /// The slot of the entry.
        slot: Slot,
        /// The accepted entry.
        entry: Entry,
    },
    /// `entry` is decided for `slot`, under an unknown ballot. This server learned it from a peer
    /// (rule 11).
    Decided {
        /// The slot of the entry.
        slot: Slot,
        /// The decided entry.
        entry: Entry,
    },
    /// Every slot up to `upto` was decided, with the value that the log held at this point.
    DecidedHint {
        /// The last decided slot.
        upto: Slot,
    },
}

/// What a server finds on its disk when it starts.
#[derive(Clone, Debug, Default)]
pub struct RecoveredState {
    /// The number of this start, one more than the last.
    pub boot: Boot,
    /// The highest ballot promised, from the superblock.
    pub promised: Ballot,
    /// The voters that the superblock remembers. `None` if they are the founding ones.
    pub membership: Option<Membership>,
    /// The slot up to which everything is decided and can be read from the log.
    pub decided: Slot,
    /// The last stop-sign up to `decided`, unless the snapshot covers it. The superblock may not
    /// have its epoch yet (rule 29).
    pub stop_sign: Option<Entry>,
    /// The accepted entries above `decided`, each with the highest ballot for its slot.
    pub accepted: Vec<RecoveredEntry>,
    /// The latest leader whose `LeaderStart` is in the log, decided or not.
    pub started: LeadershipStart,
    /// The ballot of the last accept. `None` if the log has no accept left.
    pub followed: Option<Ballot>,
    /// The size of the records above the latest snapshot, in bytes: roughly how much is left to
    /// apply.
    pub bytes: u64,
}

/// An entry that was found in the log.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct RecoveredEntry {
    /// The slot of the entry.
    pub slot: Slot,
    /// The highest ballot that it was accepted under. `None` if it is known to be decided.
    pub ballot: Option<Ballot>,
    /// The entry found for the slot.
    pub entry: Entry,
}
