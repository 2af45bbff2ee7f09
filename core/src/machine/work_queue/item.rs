//! An item of a work queue, and its states.
//!
//! ```text
//! push ─> Waiting ─> Taken ─> done
//!   │      ^  ^        ├─> Retrying ─> Waiting, still the first of its channel
//!   v      │  │        ├─> Delayed, if it is retried at the back
//!  Delayed ┘  └ retry ─┴─> Failed ─> removed after 7 days
//! ```

use super::ItemFailure;
use crate::base::feature_level::Level;
use crate::base::ids::{ItemId, ZoneId};
use crate::base::limits::{FAILED_ITEM_RETENTION, RETRY_FIRST, RETRY_MAX};
use crate::base::time::ClusterTime;
use crate::machine::store::SearchMarks;
use crate::protocol::key::Key;
use alloc::boxed::Box;
use bytes::Bytes;

/// The approximate size of an item and its channel, without their texts.
const ITEM_BYTES: usize = 512;

/// What an item waits for.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum ItemState {
    /// A worker gets the item after those before it in its channel.
    Waiting,
    /// The item joins the end of its channel later.
    Delayed,
    /// An attempt failed. The channel rests until the next one.
    Retrying,
    /// A worker has the item.
    Taken,
    /// The item's attempts are used up.
    Failed,
}

impl ItemState {
    /// All states.
    pub const ALL: [Self; 5] = [
        Self::Waiting,
        Self::Delayed,
        Self::Retrying,
        Self::Taken,
        Self::Failed,
    ];

    /// The name in documents.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Delayed => "delayed",
            Self::Retrying => "retrying",
            Self::Taken => "taken",
            Self::Failed => "failed",
        }
    }

    /// The number in snapshots and in the native protocol.
    pub const fn number(self) -> u8 {
        match self {
            Self::Waiting => 1,
            Self::Delayed => 2,
            Self::Retrying => 3,
            Self::Taken => 4,
            Self::Failed => 5,
        }
    }

    /// Whether the state ends at a time.
    pub(in crate::machine) const fn is_timed(self) -> bool {
        matches!(self, Self::Delayed | Self::Retrying | Self::Failed)
    }
}

/// An item of a work queue.
#[derive(Clone, Debug)]
pub(crate) struct Item {
    pub(crate) id: ItemId,
    pub(in crate::machine) zone: ZoneId,
    pub(crate) channel: Key,
    pub(in crate::machine) data: Bytes,
    /// When it was pushed.
    pub(in crate::machine) since: ClusterTime,
    /// The position in the log at which it joined the end of its channel.
    pub(in crate::machine) turn: u64,
    /// The position in the log at which its last pause between attempts ended, or zero. It keeps its place
    /// in its channel, but the channel goes behind those that were ready before.
    pub(in crate::machine) resumed: u64,
    pub(in crate::machine) marks: SearchMarks,
    pub(crate) state: ItemState,
    /// When the state ends, if it is timed. Otherwise zero.
    pub(in crate::machine) until: ClusterTime,
    pub(in crate::machine) priority: u8,
    /// How often workers took it, without the times at which they only released it.
    pub(in crate::machine) attempts: u32,
    /// Zero means that it is retried without end.
    pub(in crate::machine) attempts_max: u32,
    pub(in crate::machine) retries_last: bool,
    /// Whether a push replaced it while a worker had it. Its successor makes a retry needless, and
    /// endless retries of outdated data would keep the successor waiting for ever.
    pub(in crate::machine) is_replaced: bool,
    /// The last failed attempt.
    pub(in crate::machine) failure: Option<Box<ItemFailure>>,
}

impl Item {
    /// The size that counts towards the bounds of its queue and its zone.
    pub(in crate::machine) fn quota_bytes(&self) -> usize {
        ITEM_BYTES + self.channel.as_bytes().len() + self.data.len()
    }

    /// The position in its channel. A failed item has none.
    pub(in crate::machine) const fn channel_position(&self) -> Option<(u64, ItemId)> {
        match self.state {
            ItemState::Taken | ItemState::Retrying => Some((0, self.id)),
            ItemState::Waiting => Some((self.turn, self.id)),
            ItemState::Delayed => Some((u64::MAX, self.id)),
            ItemState::Failed => None,
        }
    }

    pub(super) const fn set_untimed_state(&mut self, state: ItemState) {
        (self.state, self.until) = (state, ClusterTime::ZERO);
    }

    /// Ends a delay, a pause between attempts or a failure. `turn` is the present position in the log.
    pub(super) fn return_to_waiting(&mut self, turn: u64, level: Level) {
        if matches!(self.state, ItemState::Delayed | ItemState::Failed) {
            self.turn = turn;
        } else if self.state == ItemState::Retrying && level >= Level::SENDER_TIME {
            self.resumed = turn;
        }
        self.set_untimed_state(ItemState::Waiting);
    }

    pub(super) fn end_failed_attempt(&mut self, now: ClusterTime) {
        let factor = 2_u32.saturating_pow(self.attempts.saturating_sub(1));
        let pause = RETRY_FIRST.saturating_mul(factor).min(RETRY_MAX);
        (self.state, self.until) = if (1..=self.attempts).contains(&self.attempts_max) {
            (ItemState::Failed, now.plus(FAILED_ITEM_RETENTION))
        } else if self.retries_last {
            (ItemState::Delayed, now.plus(pause))
        } else {
            (ItemState::Retrying, now.plus(pause))
        };
    }
}
