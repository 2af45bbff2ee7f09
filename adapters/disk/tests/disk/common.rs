//! Helpers for the tests of the disk.

#![allow(
    dead_code,
    unreachable_pub,
    reason = "each test file uses its part of this"
)]

use bytes::Bytes;
use std::path::Path;
use tenure_core::base::ids::{
    Ballot, ClusterId, Epoch, Incarnation, NodeId, RecordNo, Round, Slot,
};
use tenure_core::base::time::ClusterTime;
use tenure_core::entry::{Entry, EntryKind};
use tenure_core::replica::durable_state::{Record, RecoveredState};
use tenure_core::wal::SegmentSizes;
use tenure_disk::{DirectoryOwner, Disk, DiskError, DiskOpener, DiskOptions};

pub(crate) const INCARNATION: Incarnation = Incarnation::new(1);
pub(crate) const OWNER: DirectoryOwner = DirectoryOwner {
    cluster: ClusterId([7; 16]),
    node: NodeId::new(2),
};

pub(crate) fn ballot(round: u64) -> Ballot {
    Ballot {
        epoch: Epoch::new(1),
        round: Round::new(round),
        node: NodeId::new(2),
    }
}

pub(crate) fn tiny_options() -> DiskOptions {
    DiskOptions {
        sizes: SegmentSizes::new(32 << 10, 64 << 10),
        ..DiskOptions::default()
    }
}

pub(crate) fn entry(slot: u64, len: usize) -> Entry {
    // Every third record is all zeros, which recovery could take for an empty payload.
    let fill = if slot.is_multiple_of(3) { 0 } else { 0x61 };
    let command = Bytes::from(vec![fill; len]);
    Entry::new(EntryKind::Batch, ClusterTime::from_nanos(slot), &[command])
}

pub(crate) fn accepted(slot: u64, len: usize) -> Record {
    Record::Accepted {
        ballot: ballot(1),
        base: Slot::new(0),
        slot: Slot::new(slot),
        entry: entry(slot, len),
    }
}

pub(crate) fn format(dir: &Path) {
    Disk::format(
        dir,
        OWNER.identity(INCARNATION),
        Bytes::new(),
        &tiny_options(),
    )
    .unwrap();
}

pub(crate) fn open(dir: &Path) -> Result<(Disk, RecoveredState), DiskError> {
    Disk::open(dir, OWNER, tiny_options())
}

pub(crate) fn begin_opening(dir: &Path) -> Result<DiskOpener, DiskError> {
    DiskOpener::begin(dir, OWNER, tiny_options())
}

/// Creates and opens a data directory, and promises ballot 1.
pub(crate) fn fresh(dir: &Path) -> Disk {
    format(dir);
    let mut disk = open(dir).unwrap().0;
    disk.store_promise(ballot(1), None).unwrap();
    disk
}

/// Appends a record and syncs it.
pub(crate) fn put(disk: &mut Disk, number: u64, record: &Record) -> Result<(), DiskError> {
    disk.append(RecordNo::new(number), record)?;
    let through = disk.seal_group()?.sync()?;
    assert_eq!(through, Some(RecordNo::new(number)));
    Ok(())
}

pub(crate) fn load(disk: &Disk, from: u64, upto: u64) -> Vec<Entry> {
    let read = disk.plan_read(Slot::new(from), Slot::new(upto));
    read.unwrap().read_entries().unwrap()
}

pub(crate) fn slots(recovered: &RecoveredState) -> Vec<u64> {
    let slots = recovered.accepted.iter();
    slots.map(|entry| entry.slot.get()).collect()
}
