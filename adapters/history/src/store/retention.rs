//! Keeps the history within its limits by deleting whole segments (files of events), in three ways:
//!
//! - *Expiry* deletes segments that are older than `history_age`.
//! - *Eviction* frees disk space that the consensus log needs (`DiskSpace`).
//! - *Trimming* keeps the history within `history_size`, or within a lower size if the disk is filling
//!   up. It first copies some records to the zone's archive (`archive.rs`): those of users with few
//!   events to `spared`, and later only the changes of the configuration to `changes`.
//!
//! Eviction and trimming take from the largest zone, so a busy zone displaces only its own events.
//! A `ZoneLog` lists one zone's segments and its *gaps*: ranges of entries whose events are missing.

use super::Store;
use crate::format::summary::Summary;
use crate::zone_log::{Segment, ZoneLog};
use std::time::Duration;
use tenure_core::base::ids::ZoneId;
use tenure_core::base::time::TimeOfDay;
use tenure_core::config::Retention;
use tenure_core::protocol::history_record::LogPoint;

pub(super) const SEGMENT_BYTES_MAX: u64 = 4 << 20;
/// Dividing `history_size` and `history_age` by this gives the approximate limits of one segment.
pub(super) const SEGMENTS_MIN: u64 = 16;
/// One call of `enforce_retention` stops trimming after this many bytes, because trimming reads them.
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
    /// Expires, evicts and trims segments, in that order. Files are deleted before the manifest (the
    /// list of segments) is written, because a full disk would otherwise have no room for it.
    pub fn enforce_retention(&mut self, now: TimeOfDay) {
        let before = self.bytes();
        self.delete_expired(now);
        if let Ok(room) = self.files.room() {
            self.space.update(room, self.bytes());
        }
        // What the settings alone would keep. Any loss below this size is due to lack of disk space.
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

    /// Deletes the largest zone's oldest `spared` segment, or else its oldest regular one. A regular
    /// segment leaves a gap, which is filled from other servers when there is room again. Returns
    /// false if there is no such segment, or if deleting it would shrink the history below
    /// `shrink_to`.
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

    /// Deletes the files of the segments that `remove` takes out of the zone's list.
    pub(super) fn delete_segments(
        &mut self,
        zone: ZoneId,
        remove: impl FnOnce(&mut ZoneLog) -> Vec<Segment>,
    ) {
        let deleted = remove(self.manifest.log_mut(zone));
        self.remove_segment_files(zone, &deleted);
        self.is_dirty = true;
    }

    /// Deletes the segments that are older than `history_age`, or all if the history is turned off. If
    /// nothing expires in a zone that has too many gaps, its history is cut after the excess gaps.
    fn delete_expired(&mut self, now: TimeOfDay) {
        let retention = self.manifest.retention;
        let through = self.manifest.through;
        // Events that are still in memory can expire only after they are written to a segment.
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

/// The point through which a zone's history has expired: the last end of a segment or gap that is
/// older than `oldest_kept` and precedes the first segment to keep. A segment dated far in the future
/// comes from a wrong clock, so it does not count as one to keep, and expires with those after it.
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
