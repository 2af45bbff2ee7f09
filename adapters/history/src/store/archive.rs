//! Makes room in a history that has reached its size, so that one user cannot push out the others.
//!
//! Only the records of the heavy users are deleted from the oldest segment. The others are spared, until
//! they take half of the zone's history. The changes of the configuration outlast both, in up to a
//! sixteenth of `history_size`.
//!
//! ```text
//!  changes only <── spared <── segments <── new records
//! ```

use super::Store;
use super::retention::{SEGMENTS_MIN, has_room};
use crate::format::block::OpenBlock;
use crate::format::summary::Summary;
use crate::view::{BlockVisitor, ScanPlan};
use crate::zone_log::{Archive, Segment, total_bytes};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::ControlFlow;
use tenure_core::base::ids::ZoneId;
use tenure_core::protocol::history_record::{HistoryEvent, HistoryRecord, RecordReader};

/// The shares of the users are estimated from one block at each of so many places.
const SAMPLES: u64 = 32;

/// The records of a segment that stay.
#[derive(Clone, Copy)]
enum Kept<'a> {
    Changes,
    AllButUsers(&'a BTreeSet<Box<[u8]>>),
}

struct KeptRecords<'a> {
    kept: Kept<'a>,
    records: Vec<u8>,
}

/// Sums up each user's share of some blocks.
#[derive(Default)]
struct UserShares(BTreeMap<Box<[u8]>, f64>);

impl Kept<'_> {
    fn contains(self, record: &HistoryRecord<'_>) -> bool {
        record.event == HistoryEvent::Configured
            || matches!(self, Self::AllButUsers(users) if !users.contains(own_user(record)))
    }

    const fn tier(self, archive: &mut Archive) -> &mut Vec<Segment> {
        match self {
            Self::Changes => &mut archive.changes,
            Self::AllButUsers(_) => &mut archive.spared,
        }
    }
}

/// Any user may act as `user+other`, under as many names as it likes.
fn own_user<'a>(record: &HistoryRecord<'a>) -> &'a [u8] {
    record
        .user
        .split(|byte| *byte == b'+')
        .next()
        .unwrap_or_default()
}

impl Store {
    /// Deletes one segment of a zone, except for the records that stay. Returns its size.
    pub(super) fn trim_oldest_segment(&mut self, zone: ZoneId) -> u64 {
        let log = self.manifest.log(zone);
        let changes_max = self.manifest.retention.bytes / SEGMENTS_MIN;
        let oldest = log.segments().first().copied();
        let spared = log.archive.spared.first().copied();
        let changes = log.archive.changes.first().copied();
        if let Some(changes) = changes
            && (total_bytes(&log.archive.changes) > changes_max || oldest.or(spared).is_none())
        {
            self.delete_segments(zone, |log| vec![log.archive.changes.remove(0)]);
            return changes.bytes;
        }
        let has_spared_half = 2 * total_bytes(&log.archive.spared) > log.bytes();
        if let Some(spared) = spared.filter(|_| has_spared_half || oldest.is_none()) {
            self.copy_to_archive(zone, &spared, Kept::Changes);
            self.delete_segments(zone, |log| vec![log.archive.spared.remove(0)]);
            return spared.bytes;
        }
        let Some(oldest) = oldest else { return 0 };
        let heavy = self.find_heavy_users(zone);
        let kept = Kept::AllButUsers(&heavy);
        self.copy_to_archive(zone, &oldest, kept);
        self.delete_segments(zone, |log| {
            log.delete_through(oldest.summary.span().through)
        });
        oldest.bytes
    }

    /// The users who have at least half as much of a zone's history as the largest one.
    fn find_heavy_users(&self, zone: ZoneId) -> BTreeSet<Box<[u8]>> {
        let log = self.manifest.log(zone);
        let distance = log.bytes().div_ceil(SAMPLES).max(1);
        let mut view = self.view(zone);
        let mut shares = UserShares::default();
        let mut offset = distance / 2;
        for segment in log.all_segments() {
            while offset < segment.bytes {
                shares.add_block(&view.read_block_at(segment, offset).unwrap_or_default());
                offset += distance;
            }
            offset -= segment.bytes;
        }
        let largest = shares.0.values().copied().fold(0.0, f64::max);
        let heavy = shares
            .0
            .into_iter()
            .filter(|(_, share)| 2.0 * share >= largest);
        heavy.map(|(user, _)| user).collect()
    }

    /// What can't be read or written is lost, as it would be without an archive.
    fn copy_to_archive(&mut self, zone: ZoneId, segment: &Segment, kept: Kept<'_>) {
        let plan = ScanPlan {
            lock: matches!(kept, Kept::Changes).then_some(&[]),
            ..ScanPlan::default()
        };
        let mut found = KeptRecords {
            kept,
            records: Vec::new(),
        };
        let _ = self.view(zone).scan_segment(segment, plan, &mut found);
        let mut reader = RecordReader::new(&found.records);
        while !reader.rest().is_empty() {
            let mut block = OpenBlock::default();
            block.fill_from(&mut reader);
            let Some((summary, bytes)) = block.seal() else {
                return;
            };
            let written = self.append_to_archive(zone, kept, summary, &bytes);
            self.log_write_result(&written);
        }
    }

    fn append_to_archive(
        &mut self,
        zone: ZoneId,
        kept: Kept<'_>,
        summary: Summary,
        block: &[u8],
    ) -> io::Result<()> {
        let retention = self.manifest.retention;
        let last = kept
            .tier(&mut self.manifest.log_mut(zone).archive)
            .last_mut();
        if let Some(last) = last.filter(|segment| has_room(segment, &summary, retention)) {
            self.files
                .write_at(&last.file_name(zone), last.bytes, block)?;
            last.bytes += block.len() as u64;
            last.summary = last.summary.union(summary);
            self.unsynced.insert((zone, last.number));
        } else {
            let segment = self.create_segment(zone, summary, block)?;
            kept.tier(&mut self.manifest.log_mut(zone).archive)
                .push(segment);
        }
        Ok(())
    }
}

impl BlockVisitor for KeptRecords<'_> {
    fn wants(&self, _: &Summary) -> bool {
        true
    }

    fn visit(&mut self, _: &Summary, records: Option<RecordReader<'_>>) -> ControlFlow<()> {
        for record in records.into_iter().flatten() {
            if self.kept.contains(&record) {
                record.append_to(&mut self.records);
            }
        }
        ControlFlow::Continue(())
    }
}

impl UserShares {
    fn add_block(&mut self, records: &[u8]) {
        let mut reader = RecordReader::new(records);
        let mut left = records.len();
        while let Some(record) = reader.next() {
            let share = (left - reader.rest().len()) as f64 / records.len() as f64;
            *self.0.entry(own_user(&record).into()).or_default() += share;
            left = reader.rest().len();
        }
    }
}
