//! A log that is written by random choices, and a naive model of its content.

use super::disk_image::sample_superblock;
use super::disk_image::{DiskImage, ballot};
use crate::input_choices::Choices;
use bytes::Bytes;
use std::collections::BTreeSet;
use tenure_core::base::ids::{Ballot, RecordNo, SegmentNo, Slot};
use tenure_core::base::time::ClusterTime;
use tenure_core::entry::{Entry, EntryKind};
use tenure_core::replica::durable_state::{Record, RecoveredEntry, RecoveredState};
use tenure_core::wal::superblock::Superblock;
use tenure_core::wal::writer::{LogWriter, WriteGroup};

const STEPS_MAX: usize = 64;
/// How far the records can be above the decided slots.
const SLOTS_AHEAD: usize = 8;

/// The content of a recovered log.
#[derive(Debug, PartialEq)]
pub(super) struct LogContent {
    decided: Slot,
    accepted: Vec<RecoveredEntry>,
}

impl LogContent {
    pub(super) const fn last_decided_slot(&self) -> Slot {
        self.decided
    }

    /// The content above a snapshot that covers everything up to `floor`.
    pub(super) fn above_snapshot(mut self, floor: Slot) -> Self {
        self.decided = self.decided.max(floor);
        self.accepted.retain(|entry| entry.slot > self.decided);
        self
    }

    pub(super) fn from_recovered(recovered: RecoveredState) -> Self {
        Self {
            decided: recovered.decided,
            accepted: recovered.accepted,
        }
    }
}

#[derive(Debug)]
pub(super) struct ModelLog {
    pub(super) image: DiskImage,
    pub(super) groups: Vec<WriteGroup>,
    /// The records of each group.
    records: Vec<Vec<Record>>,
    unsynced: Vec<Record>,
    writer: LogWriter,
    number: RecordNo,
}

/// The value of a slot in a ballot's round. Round 0 means the decided value.
fn entry_for(slot: u64, round: u64) -> Entry {
    let len = match (slot * 7 + round * 3) % 16 {
        0 => 0,
        1 => 6000,
        2 => 3000,
        other => other * 40,
    };
    let fill = u8::try_from((slot * 31 + round) % 256).expect("it is below 256");
    let fill = if slot.is_multiple_of(3) { 0 } else { fill };
    let len = usize::try_from(len).expect("it is small");
    let stamp = ClusterTime::from_nanos(slot * 100 + round);
    Entry::new(EntryKind::Batch, stamp, &[Bytes::from(vec![fill; len])])
}

impl ModelLog {
    fn new() -> Self {
        let image = DiskImage::fresh();
        let (_, writer) = image.recover().expect("nothing is a log").confirm_durable();
        Self {
            image,
            groups: Vec::new(),
            records: Vec::new(),
            unsynced: Vec::new(),
            writer,
            number: RecordNo::default(),
        }
    }

    /// A log with records, groups, trailing seals and restarts.
    pub(super) fn random(choices: &mut Choices<'_>) -> Self {
        let mut log = Self::new();
        let mut decided = 0;
        let mut held = BTreeSet::new();
        for _ in 0..choices.below(STEPS_MAX) {
            let slot =
                decided + 1 + u64::try_from(choices.below(SLOTS_AHEAD)).expect("it is small");
            match choices.byte() {
                0..=39 => log.sync(),
                40..=55 => log.write_trailing_seal(),
                56..=71 => log.restart(),
                72..=103 => {
                    let whole = (decided + 1..=slot).all(|slot| held.contains(&slot));
                    if whole {
                        decided = slot;
                        let upto = Slot::new(decided);
                        log.append(Record::DecidedHint { upto });
                    }
                }
                104..=127 => {
                    held.insert(slot);
                    log.append(Record::Decided {
                        slot: Slot::new(slot),
                        entry: entry_for(slot, 0),
                    });
                }
                choice => {
                    held.insert(slot);
                    let round = 1 + u64::from(choice % 4);
                    log.append(accepted_record(round, slot));
                }
            }
        }
        log.sync();
        log
    }

    fn append(&mut self, record: Record) {
        let number = self.number.next();
        if self.writer.append(number, &record).is_err() {
            self.sync();
            let appended = self.writer.append(number, &record);
            assert_eq!(appended, Ok(()), "an empty group has room");
        }
        self.number = number;
        self.unsynced.push(record);
    }

    fn sync(&mut self) {
        if let Some(group) = self.writer.seal() {
            self.store_group(group);
        }
    }

    fn write_trailing_seal(&mut self) {
        if let Some(group) = self.writer.make_trailing_seal() {
            self.store_group(group);
        }
    }

    fn store_group(&mut self, group: WriteGroup) {
        self.image.store_group(&group);
        self.groups.push(group);
        self.records.push(std::mem::take(&mut self.unsynced));
    }

    /// Removes the segments without entries above slot `upto`. Returns the changed superblock.
    pub(super) fn truncate(&mut self, upto: Slot) -> Superblock {
        let first = self.writer.first_needed_segment(upto);
        for number in (1..first.get()).map(SegmentNo::new) {
            self.image.remove_segment(number);
        }
        self.writer.unindex_segments_before(first);
        sample_superblock()
            .begin_log_truncation(first, upto)
            .confirm_durable()
            .superblock()
            .clone()
    }

    fn restart(&mut self) {
        self.sync();
        let tail = self.image.recover().expect("what was synced is whole");
        let (recovered, writer) = tail.confirm_durable();
        assert_eq!(
            LogContent::from_recovered(recovered),
            self.expected_content(self.groups.len())
        );
        self.continue_after_groups(self.groups.len(), writer);
    }

    /// Drops all but the first `groups` groups, and continues with `writer`.
    pub(super) fn continue_after_groups(&mut self, groups: usize, writer: LogWriter) {
        self.groups.truncate(groups);
        self.records.truncate(groups);
        self.writer = writer;
        self.number = RecordNo::default();
    }

    /// Adds a record above all others, and a trailing seal.
    pub(super) fn append_record_and_seal(&mut self, content: &LogContent) {
        let slot = content
            .accepted
            .last()
            .map_or(content.decided, |last| last.slot);
        self.append(accepted_record(98, slot.get() + 1));
        self.sync();
        self.write_trailing_seal();
    }

    fn records_in_groups(&self, groups: usize) -> impl Iterator<Item = &Record> {
        self.records[..groups].iter().flatten()
    }

    /// The content of the first groups, computed in a simple and slow way.
    pub(super) fn expected_content(&self, groups: usize) -> LogContent {
        let hints = self
            .records_in_groups(groups)
            .filter_map(|record| match record {
                Record::DecidedHint { upto } => Some(*upto),
                Record::Accepted { .. } | Record::Decided { .. } => None,
            });
        let decided = hints.max().unwrap_or_default();
        let slots = self.records_in_groups(groups).filter_map(slot_of);
        let open: BTreeSet<Slot> = slots.filter(|slot| *slot > decided).collect();
        let accepted = open.into_iter().map(|slot| {
            let (ballot, entry) = self.winning_value(groups, slot).expect("it has a record");
            RecoveredEntry {
                slot,
                ballot,
                entry,
            }
        });
        LogContent {
            decided,
            accepted: accepted.collect(),
        }
    }

    /// The value that counts for a slot: the decided one, or else that of the highest ballot.
    fn winning_value(&self, groups: usize, slot: Slot) -> Option<(Option<Ballot>, Entry)> {
        let values = self
            .records_in_groups(groups)
            .filter_map(|record| match record {
                Record::Accepted {
                    ballot,
                    slot: at,
                    entry,
                    ..
                } if *at == slot => Some((Some(*ballot), entry)),
                Record::Decided { slot: at, entry } if *at == slot => Some((None, entry)),
                Record::Accepted { .. } | Record::Decided { .. } | Record::DecidedHint { .. } => {
                    None
                }
            });
        let best = values.max_by_key(|(ballot, _)| (ballot.is_none(), *ballot));
        best.map(|(ballot, entry)| (ballot, entry.clone()))
    }

    pub(super) fn check_decided_slots_load(&self, content: &LogContent) {
        let mut next = Slot::new(1);
        while next <= content.decided {
            let mut plan = self.writer.slot_index().plan_read(next, content.decided);
            while let Some(piece) = plan.next_piece() {
                let from = usize::try_from(piece.offset).expect("a segment fits memory");
                let len = usize::try_from(piece.len).expect("a segment fits memory");
                let bytes = &self.image.segment_bytes(piece.segment)[from..from + len];
                plan.collect_entries(&piece, bytes)
                    .expect("what was recovered is whole");
            }
            let entries = plan.finish();
            assert!(!entries.is_empty(), "slot {next} is decided");
            for entry in entries {
                let best = self.winning_value(self.groups.len(), next);
                let (_, expected) = best.expect("what is loaded was written");
                assert_eq!(entry, expected, "slot {next}");
                next = next.next();
            }
        }
    }
}

fn accepted_record(round: u64, slot: u64) -> Record {
    Record::Accepted {
        ballot: ballot(round),
        base: Slot::new(0),
        slot: Slot::new(slot),
        entry: entry_for(slot, round),
    }
}

fn slot_of(record: &Record) -> Option<Slot> {
    match record {
        Record::Accepted { slot, .. } | Record::Decided { slot, .. } => Some(*slot),
        Record::DecidedHint { .. } => None,
    }
}
