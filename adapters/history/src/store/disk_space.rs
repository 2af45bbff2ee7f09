//! Decides how much of its disk the history may use.
//!
//! A disk often fills up during the very incident that is reviewed later, so the history gives way in
//! steps. Below a reserve it stops growing, and new events replace old ones. Only if the log needs the
//! room does it stop recording and shrink, and it always keeps a floor.

use super::retention::SEGMENT_BYTES_MAX;
use crate::files::DiskRoom;

/// The room that the history leaves free as it grows: this, or a quarter of a small disk.
const RESERVE_BYTES: u64 = 1 << 30;
/// The room for the next segments of the log and a snapshot: this, or an eighth of a small disk.
const LOG_ROOM_BYTES: u64 = 256 << 20;
/// What is never deleted for lack of room: this, or a sixteenth of a small disk.
const FLOOR_BYTES: u64 = 64 << 20;
/// Gaps are filled only with this much room, or each copy would evict what was copied before.
const FILL_ROOM_BYTES: u64 = 4 * SEGMENT_BYTES_MAX;

/// The result of the last look at the disk.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DiskSpace {
    /// While the reserve is not free: the size at which the history has stopped growing.
    size_max: Option<u64>,
    /// While the log needs the room: the size to which the history must shrink.
    shrink_to: Option<u64>,
    lacks_room_to_fill: bool,
}

impl DiskSpace {
    /// Takes a new measurement, at which the history has `bytes`.
    pub(super) fn update(&mut self, room: DiskRoom, bytes: u64) {
        let reserve = RESERVE_BYTES.min(room.total / 4);
        let floor = FLOOR_BYTES.min(room.total / 16);
        let lacking = LOG_ROOM_BYTES.min(room.total / 8).saturating_sub(room.free);
        if lacking > 0 && self.shrink_to.is_none() {
            tracing::warn!(
                "the disk is nearly full, so this server records no history, and deletes old events: free space"
            );
        }
        *self = Self {
            size_max: (room.free < reserve).then(|| self.size_max.unwrap_or(bytes.max(floor))),
            shrink_to: (lacking > 0).then(|| bytes.saturating_sub(lacking).max(floor)),
            lacks_room_to_fill: room.free < reserve.saturating_add(FILL_ROOM_BYTES),
        };
    }

    pub(super) fn size_max(&self) -> u64 {
        self.size_max.unwrap_or(u64::MAX)
    }

    pub(super) fn shrink_to(&self) -> u64 {
        self.shrink_to.unwrap_or(u64::MAX)
    }

    pub(super) const fn is_needed_by_log(&self) -> bool {
        self.shrink_to.is_some()
    }

    pub(super) const fn has_room_to_fill(&self) -> bool {
        !self.lacks_room_to_fill
    }
}
