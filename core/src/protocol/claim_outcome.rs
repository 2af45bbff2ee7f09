//! How waits and grants end, as the history tells it.

use super::lock_event::LockEventKind;
use crate::base::ids::ItemId;
use serde::{Deserialize, Serialize};

// The order of the variants is their number on disk: add at the end only.
/// How a wait or a grant ended. Several outcomes share a [`LockEventKind`], to which no kind can be
/// added, because released programs expect those that they know.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum Outcome {
    /// A wait ended before the cluster recorded how.
    Unknown,
    /// A waiting claim got its locks.
    Granted,
    /// The time of a wait was over.
    TimedOut,
    /// The client or an operator ended a wait.
    Cancelled,
    /// The client of a waiting claim went away.
    Abandoned,
    /// A waiting claim could no longer be granted. The record has the reason.
    Refused,
    /// A claim for any of several locks stopped waiting for this one.
    Skipped,
    /// The holder released the grant, or closed its session.
    Released,
    /// The holder passed its locks to a waiting claim.
    Transferred,
    /// Another process took the grant over, with a new fence.
    Adopted,
    /// The holder upgraded the grant, and got a new fence.
    Replaced,
    /// The holder did not renew the grant in time.
    Expired,
    /// An operator revoked the grant. Its holder released it then, or its time was over.
    Revoked,
    /// An operator took the grant.
    Forced,
    /// An operator ended the grant's session.
    Killed,
    /// The worker finished its item.
    Done,
    /// The worker reported that its attempt failed.
    Failed,
    /// A grant that had only permits of rates has expired. It needed no release.
    Used,
}

/// What the history knows of an event of a lock from the fourth level on.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub struct EventDetails {
    /// The outcome, unless the kind of the event implies it.
    pub outcome: Option<Outcome>,
    /// The attempt that the grant of a worker is.
    pub attempt: Option<Attempt>,
    /// Whether the operator's name is one that a client without a user has typed.
    pub is_operator_unverified: bool,
}

/// An attempt at an item of a work queue.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct Attempt {
    /// The item.
    pub item: ItemId,
    /// Counts from 1, and again after an operator has retried the item.
    pub number: u32,
    /// The time from the push to the start of the attempt.
    pub item_age_ms: u64,
}

impl EventDetails {
    /// No details.
    pub const NONE: Self = Self {
        outcome: None,
        attempt: None,
        is_operator_unverified: false,
    };
}

impl Outcome {
    /// The outcome of an event without details. `None` if it ends neither a wait nor a grant.
    pub(super) const fn implied_by(kind: LockEventKind) -> Option<Self> {
        match kind {
            LockEventKind::Left => Some(Self::Unknown),
            LockEventKind::Released => Some(Self::Released),
            LockEventKind::Replaced => Some(Self::Replaced),
            LockEventKind::Expired => Some(Self::Expired),
            LockEventKind::Forced => Some(Self::Forced),
            LockEventKind::Killed => Some(Self::Killed),
            LockEventKind::Waits
            | LockEventKind::Granted
            | LockEventKind::Converted
            | LockEventKind::Revoked
            | LockEventKind::Freed
            | LockEventKind::Written => None,
        }
    }

    /// The name in documents.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Granted => "granted",
            Self::TimedOut => "timed_out",
            Self::Cancelled => "cancelled",
            Self::Abandoned => "abandoned",
            Self::Refused => "refused",
            Self::Skipped => "skipped",
            Self::Released => "released",
            Self::Transferred => "transferred",
            Self::Adopted => "adopted",
            Self::Replaced => "replaced",
            Self::Expired => "expired",
            Self::Revoked => "revoked",
            Self::Forced => "forced",
            Self::Killed => "killed",
            Self::Done => "done",
            Self::Failed => "failed",
            Self::Used => "used",
        }
    }

    /// Whether a claim waited in vain.
    pub const fn is_failed_wait(self) -> bool {
        matches!(
            self,
            Self::TimedOut | Self::Cancelled | Self::Abandoned | Self::Refused
        )
    }

    /// Whether an operator ended a grant.
    pub const fn is_forced_end(self) -> bool {
        matches!(self, Self::Revoked | Self::Forced | Self::Killed)
    }
}
