//! The positions and kinds of the events of locks.

use crate::base::ids::Slot;
use core::fmt::{self, Display, Formatter};
use serde::{Deserialize, Serialize};

/// The position of an event in the log.
#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub struct EventId {
    /// The slot of the log entry.
    pub slot: Slot,
    /// The number of the event among those of the entry in one zone, from 1.
    pub number: u32,
}

impl EventId {
    /// The position after all events of this entry.
    pub const fn end_of(slot: Slot) -> Self {
        let number = u32::MAX;
        Self { slot, number }
    }
}

/// Writes `4711.2`, or `4711` for the end of an entry. Every answer names its slot in the second
/// form.
impl Display for EventId {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if *self == Self::end_of(self.slot) {
            return write!(f, "{}", self.slot);
        }
        write!(f, "{}.{}", self.slot, self.number)
    }
}

impl EventId {
    /// Parses the text that `Display` writes.
    pub fn parse(text: &str) -> Option<Self> {
        let (slot, number) = match text.split_once('.') {
            Some((slot, number)) => (slot, number.parse().ok()?),
            None => (text, u32::MAX),
        };
        let slot = Slot::new(slot.parse().ok()?);
        Some(Self { slot, number })
    }
}

// The order of the variants is their number in the history on disk: add at the end only.
/// The kinds of events of a lock.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum LockEventKind {
    /// A claim began to wait for the lock.
    Waits,
    /// A claim stopped waiting. If it got the lock, that event comes next.
    Left,
    /// A claim got the lock.
    Granted,
    /// The holder released the lock, or closed its session.
    Released,
    /// The holder changed its mode and kept its fence.
    Converted,
    /// The holder converted its grant to more. The new grant is the next event.
    Replaced,
    /// An operator revoked the grant. Its holder may finish.
    Revoked,
    /// The holder's time ended.
    Expired,
    /// An operator took the lock.
    Forced,
    /// An operator ended the session that held the lock.
    Killed,
    /// The lock delay after one of the last three events ended, or the minimum time after a release.
    Freed,
    /// Data was written on the lock.
    Written,
}

impl LockEventKind {
    /// The name of the event.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Waits => "waits",
            Self::Left => "left",
            Self::Granted => "granted",
            Self::Released => "released",
            Self::Converted => "converted",
            Self::Replaced => "replaced",
            Self::Revoked => "revoked",
            Self::Expired => "expired",
            Self::Forced => "forced",
            Self::Killed => "killed",
            Self::Freed => "freed",
            Self::Written => "written",
        }
    }

    /// Whether the event ends a grant.
    pub const fn is_grant_end(self) -> bool {
        match self {
            Self::Released | Self::Replaced | Self::Expired | Self::Forced | Self::Killed => true,
            Self::Waits
            | Self::Left
            | Self::Granted
            | Self::Converted
            | Self::Revoked
            | Self::Freed
            | Self::Written => false,
        }
    }
}
