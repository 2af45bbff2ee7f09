//! Segments in memory.

use crate::memory_limit;
use bytes::Bytes;
use std::collections::BTreeMap;
use tenure_core::base::ids::{
    Ballot, ClusterId, Epoch, Incarnation, NodeId, Round, SegmentNo, Slot,
};
use tenure_core::wal::damage::LogDamage;
use tenure_core::wal::recovery::{LogTail, Recovery, SnapshotFloor};
use tenure_core::wal::superblock::{self, DurableSuperblock, Superblock};
use tenure_core::wal::writer::WriteGroup;
use tenure_core::wal::{LogIdentity, SegmentSizes};

/// Small sizes, so that a log has several segments.
const SIZES: SegmentSizes = SegmentSizes::new(16 << 10, 20 << 10);

pub(super) fn sample_log_identity() -> LogIdentity {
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

/// A superblock that promised ballot 99.
pub(super) fn sample_superblock() -> DurableSuperblock {
    let made = superblock::format(sample_log_identity(), Bytes::new()).confirm_durable();
    made.begin_promise(ballot(99), None).confirm_durable()
}

#[derive(Clone, Debug)]
pub(super) struct DiskImage(BTreeMap<SegmentNo, Vec<u8>>);

impl DiskImage {
    /// A log with one segment of zeros.
    pub(super) fn fresh() -> Self {
        let mut image = Self(BTreeMap::new());
        image.segment_mut(SegmentNo::new(1));
        image
    }

    /// The segment with this number. A new one consists of zeros.
    pub(super) fn segment_mut(&mut self, number: SegmentNo) -> &mut Vec<u8> {
        let bytes = usize::try_from(SIZES.segment_bytes(number)).expect("a segment fits memory");
        self.0.entry(number).or_insert_with(|| vec![0; bytes])
    }

    /// The bytes of an existing segment.
    pub(super) fn segment_bytes(&self, number: SegmentNo) -> &[u8] {
        &self.0[&number]
    }

    /// The number of the last segment, or of the first if there is none.
    pub(super) fn last_segment(&self) -> SegmentNo {
        let last = self.0.last_key_value();
        last.map_or(SegmentNo::new(1), |(number, _)| *number)
    }

    pub(super) fn remove_segment(&mut self, number: SegmentNo) {
        self.0.remove(&number);
    }

    pub(super) fn store_group(&mut self, group: &WriteGroup) {
        let at = usize::try_from(group.offset).expect("a segment fits memory");
        let target = &mut self.segment_mut(group.segment)[at..at + group.bytes.len()];
        assert!(target.iter().all(|byte| *byte == 0), "written only once");
        target.copy_from_slice(&group.bytes);
    }

    pub(super) fn recover(&self) -> Result<LogTail, LogDamage> {
        let bytes = self.0.values().map(Vec::len).sum();
        let superblock = sample_superblock();
        let none = Slot::new(0);
        memory_limit::with_memory_limit(bytes, 4, || {
            self.run_recovery(superblock.superblock(), none)
        })
    }

    /// Recovers the log above a snapshot of slot `whole`.
    pub(super) fn recover_above_snapshot(
        &self,
        superblock: &Superblock,
        whole: Slot,
    ) -> Result<LogTail, LogDamage> {
        let bytes = self.0.values().map(Vec::len).sum();
        memory_limit::with_memory_limit(bytes, 4, || self.run_recovery(superblock, whole))
    }

    fn run_recovery(&self, superblock: &Superblock, whole: Slot) -> Result<LogTail, LogDamage> {
        let floor =
            SnapshotFloor::from_snapshots(superblock, whole, whole).expect("the snapshot is there");
        let mut recovery = Recovery::new(superblock, SIZES, floor);
        for (number, bytes) in &self.0 {
            if *number != recovery.next_segment() {
                return Err(recovery.missing_segment_damage(recovery.next_segment()));
            }
            recovery.read_segment(*number, bytes)?;
        }
        recovery.finish()
    }

    /// Repairs the end of the log as a server does after a recovery.
    pub(super) fn repair_tail(&mut self, tail: &LogTail) {
        if let Some(zero) = tail.zero {
            let from = usize::try_from(zero.offset).expect("a segment fits memory");
            let len = usize::try_from(zero.len).expect("a segment fits memory");
            self.segment_mut(zero.segment)[from..from + len].fill(0);
        }
    }
}
