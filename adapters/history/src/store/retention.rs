//! Deletes whole segments: those that are too old, and then the oldest of the largest zone. So a zone
//! with many events evicts only its own.

use super::Store;
use crate::format::summary::Summary;
use crate::zone_log::{Segment, ZoneLog};
use std::time::Duration;
use tenure_core::base::ids::ZoneId;
use tenure_core::base::time::TimeOfDay;
use tenure_core::config::Retention;
use tenure_core::protocol::history_record::LogPoint;

const SEGMENT_BYTES_MAX: u64 = 4 << 20;
/// A segment has at most about this part of `history_size`, and covers this part of `history_age`.
const SEGMENTS_MIN: u64 = 16;
/// The room that the history leaves to the log and the snapshots: this, or a quarter of a small disk.
const RESERVE_BYTES: u64 = 1 << 30;

/// Gaps are filled only with this much room, or each copy would evict what was copied before.
const FILL_ROOM_BYTES: u64 = 4 * SEGMENT_BYTES_MAX;
/// How far two working clocks may differ.
pub(crate) const CLOCK_ERROR_MAX: Duration = Duration::from_secs(60);

/// Whether a block may be added to a segment.
pub(super) fn has_room(segment: &Segment, block: &Summary, retention: Retention) -> bool {
    let covered = block.times.max.distance_to(segment.summary.times.min);
    segment.bytes < SEGMENT_BYTES_MAX.min(retention.bytes / SEGMENTS_MIN)
        && covered <= segment_duration(retention)
}

const fn segment_duration(retention: Retention) -> Duration {
    Duration::from_millis(retention.age_ms / SEGMENTS_MIN)
}

impl Store {
    /// Deletes what exceeds the limits of age and size, or takes room that the log may need.
    /// Files go before the manifest is written, which a full disk would not allow otherwise.
    pub fn enforce_retention(&mut self, now: TimeOfDay) {
        let before = self.bytes();
        self.delete_expired(now);
        let allowed = self.allowed_bytes();
        while self.bytes() > allowed {
            let largest = self
                .manifest
                .zones
                .iter()
                .max_by_key(|(_, log)| log.bytes());
            let oldest = largest.and_then(|(zone, log)| Some((*zone, *log.segments().first()?)));
            let Some((zone, segment)) = oldest else { break };
            let end = segment.summary.span().through;
            match self.bytes() > self.manifest.retention.bytes {
                true => self.delete_segments(zone, |log| log.delete_through(end)),
                false => self.evict_through(zone, end),
            }
        }
        if self.bytes() < before {
            self.commit();
        }
    }

    /// Deletes for lack of room. That leaves a gap, which is filled when there is room again.
    pub(super) fn evict_through(&mut self, zone: ZoneId, end: LogPoint) {
        self.delete_segments(zone, |log| log.evict_through(end));
    }

    fn delete_segments(&mut self, zone: ZoneId, remove: impl FnOnce(&mut ZoneLog) -> Vec<Segment>) {
        let deleted = remove(self.manifest.log_mut(zone));
        self.remove_segment_files(zone, &deleted);
        self.is_dirty = true;
    }

    fn delete_expired(&mut self, now: TimeOfDay) {
        let (retention, through) = (self.manifest.retention, self.manifest.through);
        let overdue = now.minus(segment_duration(retention));
        let is_overdue = |summary: Summary| summary.times.min < overdue;
        if !retention.keeps_history() {
            self.open.clear();
        } else if self
            .open
            .values()
            .any(|it| it.summary().is_some_and(is_overdue))
        {
            self.write_open_blocks();
        }
        let oldest_kept = now.minus(Duration::from_millis(retention.age_ms));
        let mut deleted = Vec::new();
        for (zone, log) in self.manifest.logs_mut() {
            let end = match retention.keeps_history() {
                true => last_expired_entry(log, oldest_kept, now).or(log.excess_gap_end()),
                false => Some(through).filter(|through| *through != log.start()),
            };
            deleted.extend(end.map(|end| (zone, log.delete_through(end))));
        }
        for (zone, segments) in deleted {
            self.remove_segment_files(zone.unwrap_or_default(), &segments);
            self.is_dirty = true;
        }
    }

    fn allowed_bytes(&mut self) -> u64 {
        let Ok(room) = self.files.room() else {
            return self.manifest.retention.bytes;
        };
        let available = room.free.saturating_add(self.bytes());
        let available = available.saturating_sub(RESERVE_BYTES.min(room.total / 4));
        self.has_room_to_fill = available >= self.bytes().saturating_add(FILL_ROOM_BYTES);
        let was_low = std::mem::replace(&mut self.is_disk_low, available == 0);
        if self.is_disk_low && !was_low && self.manifest.retention.keeps_history() {
            tracing::warn!("the disk is nearly full, so this server keeps no history: free space");
        }
        available.min(self.manifest.retention.bytes)
    }
}

/// The end of the first segments and gaps that are all older than `oldest_kept`. A segment from far in
/// the future has the time of a wrong clock, and expires with those after it.
fn last_expired_entry(log: &ZoneLog, oldest_kept: TimeOfDay, now: TimeOfDay) -> Option<LogPoint> {
    let ends = log.segments().iter().map(|it| it.summary.span().through);
    let kept_times = oldest_kept..=now.plus(CLOCK_ERROR_MAX);
    let first_kept = ends.clone().find(|end| kept_times.contains(&end.time));
    let all = ends.chain(log.gaps().iter().map(|gap| gap.through));
    let is_before_kept = |end: &LogPoint| first_kept.is_none_or(|kept| end.slot < kept.slot);
    let expired = all
        .filter(|end| end.time < oldest_kept)
        .filter(is_before_kept);
    expired.max_by_key(|end| end.slot)
}
