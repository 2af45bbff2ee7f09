//! Deletes whole segments: those that are too old, and then the oldest of the largest zone. So a zone
//! with many events evicts only its own. `archive.rs` does the same for the users of a zone.

use super::Store;
use crate::format::summary::Summary;
use crate::zone_log::{Segment, ZoneLog};
use std::time::Duration;
use tenure_core::base::ids::ZoneId;
use tenure_core::base::time::TimeOfDay;
use tenure_core::config::Retention;
use tenure_core::protocol::history_record::LogPoint;

pub(super) const SEGMENT_BYTES_MAX: u64 = 4 << 20;
/// A segment has at most about this part of `history_size`, and covers this part of `history_age`.
pub(super) const SEGMENTS_MIN: u64 = 16;
/// One call deletes at most about this much for its size, since it has to read it.
const TRIM_BYTES_MAX: u64 = 4 * SEGMENT_BYTES_MAX;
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
        if let Ok(room) = self.files.room() {
            self.space.update(room, self.bytes());
        }
        let within_limits = self.bytes().min(self.manifest.retention.bytes);
        while self.space.is_needed_by_log() && self.evict_oldest_segment() {}
        let mut trimmed = 0;
        while self.bytes() > self.manifest.retention.bytes.min(self.space.size_max())
            && trimmed < TRIM_BYTES_MAX
            && let Some(zone) = self.largest_zone()
        {
            trimmed += self.trim_oldest_segment(zone).max(1);
        }
        if self.space.size_max() < self.manifest.retention.bytes || self.space.is_needed_by_log() {
            self.evicted_bytes += within_limits.saturating_sub(self.bytes());
        }
        if self.bytes() < before || trimmed > 0 {
            self.commit();
        }
    }

    fn largest_zone(&self) -> Option<ZoneId> {
        let largest = self
            .manifest
            .zones
            .iter()
            .max_by_key(|(_, log)| log.bytes());
        largest.map(|(zone, _)| *zone)
    }

    /// Deletes for lack of room. That leaves a gap, which is filled when there is room again. Returns
    /// false if the history would become smaller than the disk requires.
    fn evict_oldest_segment(&mut self) -> bool {
        let Some(zone) = self.largest_zone() else {
            return false;
        };
        let log = self.manifest.log(zone);
        let Some(oldest) = log
            .archive
            .spared
            .first()
            .or(log.segments().first())
            .copied()
        else {
            return false;
        };
        if self.bytes() - oldest.bytes < self.space.shrink_to() {
            return false;
        }
        self.delete_segments(zone, |log| match log.archive.spared.is_empty() {
            true => log.evict_through(oldest.summary.span().through),
            false => vec![log.archive.spared.remove(0)],
        });
        true
    }

    pub(super) fn delete_segments(
        &mut self,
        zone: ZoneId,
        remove: impl FnOnce(&mut ZoneLog) -> Vec<Segment>,
    ) {
        let deleted = remove(self.manifest.log_mut(zone));
        self.remove_segment_files(zone, &deleted);
        self.is_dirty = true;
    }

    fn delete_expired(&mut self, now: TimeOfDay) {
        let retention = self.manifest.retention;
        let through = self.manifest.through;
        let overdue = now.minus(segment_duration(retention));
        let is_overdue = |summary: Summary| summary.times.min < overdue;
        if !retention.keeps_history() {
            self.open.clear();
        } else if self
            .open
            .values()
            .any(|builder| builder.summary().is_some_and(is_overdue))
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
            let is_expired = |segment: &mut Segment| {
                !retention.keeps_history() || segment.summary.times.max < oldest_kept
            };
            for tier in [&mut log.archive.changes, &mut log.archive.spared] {
                let expired = Vec::from_iter(tier.extract_if(.., is_expired));
                deleted.extend((!expired.is_empty()).then_some((zone, expired)));
            }
        }
        for (zone, segments) in deleted {
            self.remove_segment_files(zone.unwrap_or_default(), &segments);
            self.is_dirty = true;
        }
    }
}

/// The end of the first segments and gaps that are all older than `oldest_kept`. A segment from far in
/// the future has the time of a wrong clock, and expires with those after it.
fn last_expired_entry(log: &ZoneLog, oldest_kept: TimeOfDay, now: TimeOfDay) -> Option<LogPoint> {
    let ends = log
        .segments()
        .iter()
        .map(|segment| segment.summary.span().through);
    let kept_times = oldest_kept..=now.plus(CLOCK_ERROR_MAX);
    let first_kept = ends.clone().find(|end| kept_times.contains(&end.time));
    let all = ends.chain(log.gaps().iter().map(|gap| gap.through));
    let is_before_kept = |end: &LogPoint| first_kept.is_none_or(|kept| end.slot < kept.slot);
    let expired = all
        .filter(|end| end.time < oldest_kept)
        .filter(is_before_kept);
    expired.max_by_key(|end| end.slot)
}
