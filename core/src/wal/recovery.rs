//! Reads the log at a start, and decides which parts of it the server may rely on.

use self::group_reader::{BrokenGroup, GroupStart, IntactGroup, Segment};
use self::slot_records::SlotRecords;
use super::damage::{DamageKind, LogDamage};
use super::end_marker::LogEnd;
use super::group_seal::GroupEnd;
use super::record::CheckedRecord;
use super::segment::SegmentHeader;
use super::shared_fields::extend_crc;
use super::slices::{clamped_slice, is_all_zero, nonzero_data_end, round_up, to_u64, to_usize};
use super::slot_index::{GroupExtent, SlotIndex};
use super::superblock::Superblock;
use super::writer::{LogWriter, WritePosition};
use super::{SECTOR_BYTES, SEGMENT_BYTES_MIN, SegmentSizes};
use crate::base::ids::{Lsn, SegmentNo, Slot};
use crate::replica::durable_state::RecoveredState;

mod group_reader;
mod slot_records;

/// The header of a segment alone has sixty times as many bytes that are not zero.
const STRAY_BYTES_MAX: usize = 64;

/// Whether a segment would be all zero but for a few bytes that the disk has changed. No group was
/// ever synced to it, so the host may set it to zero and treat it as empty.
pub fn has_only_stray_bytes(segment: &[u8]) -> bool {
    let sectors = segment
        .chunks(SECTOR_BYTES)
        .filter(|bytes| !is_all_zero(bytes));
    let stray = sectors.flatten().filter(|byte| **byte != 0);
    (1..=STRAY_BYTES_MAX).contains(&stray.take(STRAY_BYTES_MAX + 1).count())
}

/// The state in which the log ended.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum TailVerdict {
    /// The log ends with a seal and zeros after it.
    Clean,
    /// The last records are whole but have no seal. They were never synced, so no message relied on
    /// them. They are dropped.
    Unsealed,
    /// The last group was only partly stored. It was never synced, so no message relied on it. It
    /// is dropped.
    Torn,
}

/// A range of a segment to set to zero and to sync.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct ZeroRange {
    /// The segment to write to.
    pub segment: SegmentNo,
    /// The offset of the first byte.
    pub offset: u64,
    /// The number of bytes.
    pub len: u64,
}

/// The end of the log, and what the host must do before it writes to the log or sends anything that
/// relies on it. After a crash of the process alone, groups can be readable and yet not synced.
#[derive(Debug)]
#[must_use = "the log can't be used before its end was made safe"]
pub struct LogTail {
    /// The state in which the log ended.
    pub verdict: TailVerdict,
    /// The range to set to zero first.
    pub zero: Option<ZeroRange>,
    /// The segment to sync after that, whatever the verdict.
    pub sync: SegmentNo,
    /// The first empty segment. It and all later ones may be used next or deleted.
    pub spare: SegmentNo,
    recovered: RecoveredState,
    writer: LogWriter,
}

impl LogTail {
    /// The place behind the last group that counts.
    pub fn end(&self) -> LogEnd {
        self.writer.end()
    }

    /// Confirms that the end of the log is safe, and returns what was recovered.
    pub fn confirm_durable(self) -> (RecoveredState, LogWriter) {
        (self.recovered, self.writer)
    }
}

/// A group at the end that is dropped, unless a later segment shows that it was synced.
#[derive(Debug)]
struct DroppedGroup {
    verdict: TailVerdict,
    zero: ZeroRange,
    damage: LogDamage,
}

/// The slot of the durable snapshot below the log. Only [`SnapshotFloor::from_snapshots`] makes one,
/// so a log whose beginning is gone is never read without the snapshot that replaces it.
#[derive(Clone, Copy, Debug)]
pub struct SnapshotFloor(Slot);

/// A snapshot that was durable is missing or damaged. The server must not start, because its log
/// was truncated or read on top of that snapshot.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error(
    "the log goes on from a snapshot of slot {needed} or a later one, but the newest whole snapshot is \
     of slot {found}"
)]
pub struct SnapshotMissing {
    /// The lowest slot that the snapshot must have.
    pub needed: Slot,
    /// The slot of the newest undamaged snapshot. Zero if there is none.
    pub found: Slot,
}

impl SnapshotFloor {
    /// Checks the snapshots on the disk. `whole` is the slot of the newest undamaged one (zero if
    /// there is none), and `named` that of the newest file, damaged or not.
    ///
    /// An older snapshot will not do, even if the log continues from it. A snapshot from a peer may
    /// have skipped entries that were accepted here and never chosen, and a later hint in the log
    /// declares all slots below it decided.
    pub fn from_snapshots(
        superblock: &Superblock,
        whole: Slot,
        named: Slot,
    ) -> Result<Self, SnapshotMissing> {
        let needed = superblock.snapshot.max(named);
        if whole < needed {
            return Err(SnapshotMissing {
                needed,
                found: whole,
            });
        }
        Ok(Self(whole))
    }
}

/// Reads a log, one segment after another.
#[derive(Debug)]
pub struct Recovery {
    superblock: Superblock,
    sizes: SegmentSizes,
    next: SegmentNo,
    at: Option<WritePosition>,
    dropped: Option<DroppedGroup>,
    /// The first empty segment after one with content.
    empty: Option<SegmentNo>,
    records: SlotRecords,
    index: SlotIndex,
}

impl Recovery {
    /// Starts to read the log of `superblock` above `floor`. New segments will have `sizes`.
    pub fn new(superblock: &Superblock, sizes: SegmentSizes, floor: SnapshotFloor) -> Self {
        Self {
            next: superblock.first_segment,
            superblock: superblock.clone(),
            sizes,
            at: None,
            dropped: None,
            empty: None,
            records: SlotRecords::above_floor(floor.0),
            index: SlotIndex::new(superblock.identity),
        }
    }

    /// The number of the segment to read next.
    pub fn next_segment(&self) -> SegmentNo {
        self.next
    }

    /// Reads all bytes of segment `number`. The caller passes all segments in order. If one is
    /// missing and later ones exist, it calls [`Self::missing_segment_damage`] instead.
    pub fn read_segment(&mut self, number: SegmentNo, bytes: &[u8]) -> Result<(), LogDamage> {
        assert!(
            number == self.next,
            "segments are handed in one after another"
        );
        self.next = number.next();
        let len = to_u64(bytes.len());
        if len < SEGMENT_BYTES_MIN || !bytes.len().is_multiple_of(SECTOR_BYTES) {
            return Err(segment_damage(number, DamageKind::SegmentLength { len }));
        }
        if is_all_zero(bytes) {
            if self.is_first_after_truncation(number) {
                // The log was truncated to this segment only after its header was synced.
                return Err(missing_segment(number));
            }
            self.empty.get_or_insert(number);
            if self.at.is_none() {
                let identity = &self.superblock.identity;
                self.at = Some(WritePosition::empty_log(identity, number, len));
            }
            return Ok(());
        }
        if let Some(segment) = self.empty {
            return Err(segment_damage(
                segment,
                DamageKind::EmptyBefore { used: number },
            ));
        }
        if let Some(dropped) = &self.dropped {
            return Err(dropped.damage.clone());
        }
        let mut at = self.start_position(number, bytes)?;
        let segment = Segment {
            number,
            bytes,
            first_lsn: at.first_lsn,
            seed: self.superblock.identity.checksum_seed(number),
        };
        self.read_groups(&segment, &mut at)?;
        if at.offset > 0 || self.at.is_none() {
            self.at = Some(at);
        }
        Ok(())
    }

    /// The damage to report if segment `number` is missing although a later one exists.
    pub fn missing_segment_damage(&self, number: SegmentNo) -> LogDamage {
        missing_segment(number)
    }

    /// Whether segment `number` is the first one left, after earlier ones were removed.
    fn is_first_after_truncation(&self, number: SegmentNo) -> bool {
        number == self.superblock.first_segment && number > SegmentNo::new(1)
    }

    /// The position at which the log continues in a segment.
    fn start_position(&self, number: SegmentNo, bytes: &[u8]) -> Result<WritePosition, LogDamage> {
        let identity = self.superblock.identity;
        let segment_bytes = to_u64(bytes.len());
        let late = self.is_first_after_truncation(number);
        match &self.at {
            Some(at) => Ok(WritePosition {
                segment: number,
                segment_bytes,
                first_lsn: Lsn::new(at.first_lsn.get() + at.segment_bytes),
                offset: 0,
                ..at.clone()
            }),
            // The earlier segments are gone, but the header remembers where they ended.
            None if late => SegmentHeader::decode(clamped_slice(bytes, 0, SECTOR_BYTES))
                .and_then(|header| {
                    header.position_after_truncation(&identity, number, segment_bytes)
                })
                .map_err(|problem| segment_damage(number, problem)),
            None => Ok(WritePosition::empty_log(&identity, number, segment_bytes)),
        }
    }

    /// Whether the group at `at` is the first one left, so that nothing remains to compare its
    /// predecessor with.
    fn is_first_remaining_group(&self, at: &WritePosition) -> bool {
        at.offset == 0 && self.is_first_after_truncation(at.segment)
    }

    /// Reads the segment's groups up to its end or the end of the log.
    fn read_groups(
        &mut self,
        segment: &Segment<'_>,
        at: &mut WritePosition,
    ) -> Result<(), LogDamage> {
        loop {
            let offset = to_usize(at.offset);
            if offset > 0 && is_all_zero(clamped_slice(segment.bytes, offset, segment.bytes.len()))
            {
                return Ok(());
            }
            let start = GroupStart {
                at: offset,
                records: offset,
                chain: at.end.chain,
            };
            let start = match self.read_segment_header(segment, at, start)? {
                Ok(start) => start,
                Err(broken) => return self.drop_broken_group(segment, start, broken),
            };
            match group_reader::read_group(segment, start) {
                Ok(whole) => self.add_intact_group(segment, at, start, whole)?,
                // This group was synced, since the log was truncated to begin here.
                Err(broken) if self.is_first_remaining_group(at) => {
                    return Err(segment.damage_at(broken.at, None, broken.problem));
                }
                Err(broken) => return self.drop_broken_group(segment, start, broken),
            }
        }
    }

    /// Reads the segment's header, if the group begins with it.
    fn read_segment_header(
        &self,
        segment: &Segment<'_>,
        at: &WritePosition,
        start: GroupStart,
    ) -> Result<Result<GroupStart, BrokenGroup>, LogDamage> {
        if start.at > 0 {
            return Ok(Ok(start));
        }
        let sector = clamped_slice(segment.bytes, 0, SECTOR_BYTES);
        let header = match SegmentHeader::decode(sector) {
            Ok(header) => header,
            Err(problem) => return Ok(Err(BrokenGroup { at: 0, problem })),
        };
        let compared =
            header.check_matches(&at.segment_header(self.superblock.identity, header.boot));
        compared.map_err(|problem| match &self.at {
            // The segment before lost whole groups from its end.
            Some(before) if header.previous_end.lsn > before.end.lsn => LogDamage {
                segment: before.segment,
                offset: before.offset,
                slot: None,
                problem,
            },
            Some(_) | None => segment.damage_at(0, None, problem),
        })?;
        Ok(Ok(GroupStart {
            records: SECTOR_BYTES,
            chain: extend_crc(start.chain, &[sector]),
            ..start
        }))
    }

    fn drop_broken_group(
        &mut self,
        segment: &Segment<'_>,
        start: GroupStart,
        broken: BrokenGroup,
    ) -> Result<(), LogDamage> {
        let damage = segment.damage_at(broken.at, None, broken.problem.clone());
        let verdict = group_reader::classify_broken_group(segment, start, broken)?;
        let end = round_up(nonzero_data_end(segment.bytes, start.at), SECTOR_BYTES);
        self.dropped = Some(DroppedGroup {
            verdict,
            zero: ZeroRange {
                segment: segment.number,
                offset: to_u64(start.at),
                len: to_u64(end.min(segment.bytes.len()) - start.at),
            },
            damage,
        });
        Ok(())
    }

    fn add_intact_group(
        &mut self,
        segment: &Segment<'_>,
        at: &mut WritePosition,
        start: GroupStart,
        whole: IntactGroup<'_>,
    ) -> Result<(), LogDamage> {
        let wrong_seal = |reason| Err(segment.damage_at(start.at, None, DamageKind::Seal(reason)));
        if whole.seal.number != at.groups + 1 {
            return wrong_seal("its number is not the next");
        }
        if whole.seal.previous_end != at.end
            || (whole.seal.previous != at.last && !self.is_first_remaining_group(at))
        {
            return wrong_seal("the group before it is not the one that it repeats");
        }
        for (offset, found) in &whole.records {
            let slot = Some(found.head.slot);
            let damage = |problem| segment.damage_at(*offset, slot, problem);
            self.check_ballot_was_promised(found).map_err(damage)?;
            let location = damage(DamageKind::Missing);
            self.records.add_record(found, location).map_err(damage)?;
        }
        let span = GroupExtent {
            segment: segment.number,
            offset: to_u64(start.records),
            first_lsn: segment.lsn(start.records),
            len: to_u64(whole.end - start.records),
            chain: start.chain,
        };
        self.index.add_group(span, whole.seal.group.slots());
        at.offset = to_u64(whole.end);
        at.end = GroupEnd {
            lsn: segment.lsn(whole.end),
            chain: whole.chain,
        };
        at.groups += 1;
        at.last = whole.seal.group;
        Ok(())
    }

    /// The promise is durable before any record of its ballot is written (rule 3).
    fn check_ballot_was_promised(&self, found: &CheckedRecord<'_>) -> Result<(), DamageKind> {
        let promised = self.superblock.promised;
        if found.head.ballot > promised {
            return Err(DamageKind::PromiseLost {
                promised,
                found: found.head.ballot,
            });
        }
        Ok(())
    }

    /// Ends the reading, and returns the end of the log with what was recovered.
    pub fn finish(self) -> Result<LogTail, LogDamage> {
        let superblock = self.superblock;
        let at = self.at.ok_or(missing_segment(superblock.first_segment))?;
        let recovered = self.records.finish(&superblock)?;
        let identity = superblock.identity;
        let boot = superblock.boot;
        Ok(LogTail {
            verdict: self
                .dropped
                .as_ref()
                .map_or(TailVerdict::Clean, |dropped| dropped.verdict),
            zero: self.dropped.map(|dropped| dropped.zero),
            sync: at.segment,
            spare: at.segment.next(),
            recovered,
            writer: LogWriter::new(identity, boot, self.sizes, at, self.index),
        })
    }
}

fn missing_segment(segment: SegmentNo) -> LogDamage {
    segment_damage(segment, DamageKind::Missing)
}

/// Damage of a segment as a whole.
fn segment_damage(segment: SegmentNo, problem: DamageKind) -> LogDamage {
    LogDamage {
        segment,
        offset: 0,
        slot: None,
        problem,
    }
}
