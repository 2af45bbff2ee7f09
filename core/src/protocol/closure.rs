//! Why a lock without a holder kept claims out, as the history tells it.

use crate::base::ids::Fence;
use crate::base::time::TimeOfDay;
use serde::{Deserialize, Serialize};

// The order of the variants is their number on disk: add at the end only.
/// What closes a lock.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum ClosureKind {
    /// Taints of the lock or of a prefix. The record has their canonical bytes as its reason.
    Taint,
    /// The minimum time of a released grant, with the lock delay that follows it.
    MinimumTime,
    /// The lock delay of a lost grant.
    LockDelay,
    /// A permit that counts for the period of a rate. It follows from its grant, and has no record.
    Rate,
}

/// A time in which a lock was closed. Like a grant, it is recorded at its end.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct RecordedClosure {
    /// What closed the lock.
    pub kind: ClosureKind,
    /// The grant that left it closed. Zero for taints.
    pub fence: Fence,
    /// The start. Zero for taints from before the fifth level.
    pub began: TimeOfDay,
}

// The order of the variants is their number on disk: add at the end only.
/// What refuses a request at once.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum RefusalKind {
    /// Taints, which the record has as its reason.
    Tainted,
    /// A limit, whose name is the reason.
    Limited,
    /// A gate, whose number is the reason.
    FenceBehind,
}

/// Similar refusals of one minute. A record without a lock has those for which there was no room.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct RecordedRefusals {
    /// The cause of the first.
    pub kind: RefusalKind,
    /// Their number.
    pub count: u64,
    /// The time of the first.
    pub first: TimeOfDay,
    /// The time of the last.
    pub last: TimeOfDay,
}

impl RefusalKind {
    /// The part of a reason by which refusals are told apart. The number of a gate rises all the time.
    pub const fn distinct_reason(self, reason: &[u8]) -> &[u8] {
        match self {
            Self::Tainted | Self::Limited => reason,
            Self::FenceBehind => &[],
        }
    }
}

impl ClosureKind {
    /// The name in documents.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Taint => "taint",
            Self::MinimumTime => "minimum_time",
            Self::LockDelay => "lock_delay",
            Self::Rate => "rate",
        }
    }
}
