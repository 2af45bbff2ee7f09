//! Test helpers: a log in memory, a simple model of its content, and ways to damage it.

use super::damage::LogDamage;
use super::recovery::{LogTail, Recovery, SnapshotFloor};
use super::superblock::{self, DurableSuperblock, Superblock};
use super::writer::{LogWriter, WriteGroup};
use super::{ATOM_BYTES, LogIdentity, SegmentSizes};
use crate::base::ids::{
    Ballot, Boot, ClusterId, Epoch, Incarnation, NodeId, RecordNo, Round, SegmentNo, Slot,
};
use crate::base::time::ClusterTime;
use crate::entry::{Entry, EntryKind};
use crate::replica::durable_state::{Record, RecoveredEntry};
use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use bytes::Bytes;

pub(super) const SIZES: SegmentSizes = SegmentSizes::new(32 << 10, 48 << 10);

pub(super) fn identity() -> LogIdentity {
    LogIdentity {
        cluster: ClusterId(*b"0123456789abcdef"),
        node: NodeId::new(3),
        incarnation: Incarnation::new(0xfeed_beef),
    }
}

pub(super) fn ballot(round: u64) -> Ballot {
    Ballot {
        epoch: Epoch::new(1),
        round: Round::new(round),
        node: NodeId::new(2),
    }
}

/// An entry with one command of `len` bytes, all of them `fill`.
pub(super) fn entry(stamp: u64, fill: u8, len: usize) -> Entry {
    let command = Bytes::from(vec![fill; len]);
    Entry::new(EntryKind::Batch, ClusterTime::from_nanos(stamp), &[command])
}

pub(super) fn accepted(round: u64, slot: u64, entry: Entry) -> Record {
    Record::Accepted {
        ballot: ballot(round),
        base: Slot::new(0),
        slot: Slot::new(slot),
        entry,
    }
}

/// A superblock that promised ballot 99.
pub(super) fn durable_superblock() -> DurableSuperblock {
    let made = superblock::format(identity(), Bytes::new());
    made.confirm_durable()
        .begin_promise(ballot(99), None)
        .confirm_durable()
}

pub(super) fn superblock() -> Superblock {
    let mut made = durable_superblock().superblock().clone();
    made.boot = Boot::new(4);
    made
}

/// Segments in memory.
#[derive(Clone, Debug, Default)]
pub(super) struct DiskImage(pub(super) BTreeMap<SegmentNo, Vec<u8>>);

impl DiskImage {
    pub(super) fn fresh() -> Self {
        let mut image = Self::default();
        image.segment(SegmentNo::new(1));
        image
    }

    pub(super) fn segment(&mut self, number: SegmentNo) -> &mut Vec<u8> {
        let bytes = SIZES.segment_bytes(number) as usize;
        self.0.entry(number).or_insert_with(|| vec![0; bytes])
    }

    pub(super) fn store(&mut self, group: &WriteGroup) {
        self.store_atoms(group, |_| true);
    }

    /// Stores only some atoms of a group, as a power cut in the middle of its sync may.
    pub(super) fn store_atoms(&mut self, group: &WriteGroup, stored: impl Fn(usize) -> bool) {
        let at = group.offset as usize;
        let segment = self.segment(group.segment);
        for (index, atom) in group.bytes.chunks(ATOM_BYTES).enumerate() {
            if stored(index) {
                let from = at + index * ATOM_BYTES;
                segment[from..from + ATOM_BYTES].copy_from_slice(atom);
            }
        }
    }

    pub(super) fn recover(&self) -> Result<LogTail, LogDamage> {
        self.recover_with(&superblock())
    }

    pub(super) fn recover_with(&self, superblock: &Superblock) -> Result<LogTail, LogDamage> {
        let none = Slot::new(0);
        let floor = SnapshotFloor::from_snapshots(superblock, none, none).unwrap();
        self.recover_above(superblock, floor)
    }

    pub(super) fn recover_above(
        &self,
        superblock: &Superblock,
        floor: SnapshotFloor,
    ) -> Result<LogTail, LogDamage> {
        let mut recovery = Recovery::new(superblock, SIZES, floor);
        for (number, bytes) in &self.0 {
            if *number < superblock.first_segment {
                continue;
            }
            if *number != recovery.next_segment() {
                return Err(recovery.missing_segment_damage(recovery.next_segment()));
            }
            recovery.read_segment(*number, bytes)?;
        }
        recovery.finish()
    }

    /// Does to the image what a server does after recovery.
    pub(super) fn apply_recovery(&mut self, tail: &LogTail) {
        if let Some(zero) = tail.zero {
            let from = zero.offset as usize;
            self.segment(zero.segment)[from..from + zero.len as usize].fill(0);
        }
    }
}

/// A fresh log's writer.
pub(super) fn writer() -> LogWriter {
    DiskImage::fresh().recover().unwrap().confirm_durable().1
}

/// The meaning of the records, computed in the simplest way.
#[derive(Clone, Debug, Default)]
pub(super) struct LogModel {
    pub(super) records: Vec<Record>,
}

impl LogModel {
    pub(super) fn decided_upto(&self) -> Slot {
        let hints = self.records.iter().filter_map(|record| match record {
            Record::DecidedHint { upto } => Some(*upto),
            _ => None,
        });
        hints.max().unwrap_or_default()
    }

    /// The highest slot of any record.
    pub(super) fn highest_slot(&self) -> u64 {
        let slots = self.records.iter().map(|record| match record {
            Record::Accepted { slot, .. } | Record::Decided { slot, .. } => slot.get(),
            Record::DecidedHint { upto } => upto.get(),
        });
        slots.max().unwrap_or_default()
    }

    /// The best value of a slot, with its ballot.
    pub(super) fn best_value(&self, slot: Slot) -> Option<(Option<Ballot>, &Entry)> {
        let values = self.records.iter().filter_map(|record| match record {
            Record::Accepted {
                ballot,
                slot: at,
                entry,
                ..
            } if *at == slot => Some((0, Some(*ballot), entry)),
            Record::Decided { slot: at, entry } if *at == slot => Some((1, None, entry)),
            _ => None,
        });
        let best = values.max_by_key(|(decided, ballot, _)| (*decided, *ballot));
        best.map(|(_, ballot, entry)| (ballot, entry))
    }

    pub(super) fn accepted(&self) -> Vec<RecoveredEntry> {
        let from = self.decided_upto().next();
        let slots = (from.get()..from.get() + 200).map(Slot::new);
        let found = slots.filter_map(|slot| {
            let (ballot, entry) = self.best_value(slot)?;
            Some(RecoveredEntry {
                slot,
                ballot,
                entry: entry.clone(),
            })
        });
        found.collect()
    }
}

/// A written log: its image, and what each group added.
#[derive(Debug)]
pub(super) struct WrittenLog {
    pub(super) image: DiskImage,
    pub(super) writer: LogWriter,
    pub(super) model: LogModel,
    pub(super) groups: Vec<WriteGroup>,
    pub(super) buffered: Vec<Record>,
    slots: Vec<Vec<Slot>>,
    number: RecordNo,
}

impl WrittenLog {
    pub(super) fn new() -> Self {
        Self {
            image: DiskImage::fresh(),
            writer: writer(),
            model: LogModel::default(),
            groups: Vec::new(),
            buffered: Vec::new(),
            slots: Vec::new(),
            number: RecordNo::default(),
        }
    }

    pub(super) fn append(&mut self, record: Record) {
        if self.writer.append(self.number.next(), &record).is_err() {
            self.sync();
            self.writer.append(self.number.next(), &record).unwrap();
        }
        self.number = self.number.next();
        self.buffered.push(record);
    }

    pub(super) fn sync(&mut self) {
        if let Some(group) = self.writer.seal() {
            self.store_group(group);
        }
    }

    pub(super) fn write_trailing_seal(&mut self) {
        if let Some(group) = self.writer.make_trailing_seal() {
            self.store_group(group);
        }
    }

    /// The last record's number.
    pub(super) const fn last_record_number(&self) -> RecordNo {
        self.number
    }

    pub(super) const fn set_last_record_number(&mut self, number: RecordNo) {
        self.number = number;
    }

    /// The slots that a group holds entries for.
    pub(super) fn slots_of(&self, group: &WriteGroup) -> Vec<Slot> {
        let mut at = self.groups.iter().zip(&self.slots);
        let found = at.find(|(other, _)| *other == group);
        found.map(|(_, slots)| slots.clone()).unwrap_or_default()
    }

    fn store_group(&mut self, group: WriteGroup) {
        self.image.store(&group);
        let slots = self.buffered.iter().filter_map(|record| match record {
            Record::Accepted { slot, .. } | Record::Decided { slot, .. } => Some(*slot),
            Record::DecidedHint { .. } => None,
        });
        self.slots.push(slots.collect());
        self.model.records.append(&mut self.buffered);
        self.groups.push(group);
    }

    /// The log as it was before its last group, and that group.
    pub(super) fn split_last_group(&self, records: usize) -> (DiskImage, LogModel, WriteGroup) {
        let mut image = DiskImage::fresh();
        let (last, others) = self.groups.split_last().unwrap();
        others.iter().for_each(|group| image.store(group));
        let mut model = self.model.clone();
        model.records.truncate(model.records.len() - records);
        (image, model, last.clone())
    }
}

/// Whether a recovered log matches the model.
pub(super) fn matches_model(tail: LogTail, model: &LogModel) -> bool {
    let (recovered, _) = tail.confirm_durable();
    recovered.decided == model.decided_upto() && recovered.accepted == model.accepted()
}

/// Bytes as hexadecimal text, for golden vectors.
pub(super) fn hex(bytes: &[u8]) -> alloc::string::String {
    bytes
        .iter()
        .map(|byte| alloc::format!("{byte:02x}"))
        .collect()
}
