//! A failed disk refuses every further call.

use super::*;
use crate::opening::{DirectoryOwner, DiskOptions};
use bytes::Bytes;
use std::fs::File;
use std::path::Path;
use tempfile::TempDir;
use tenure_core::base::ids::{ClusterId, Epoch, Incarnation, NodeId, Round};
use tenure_core::wal::SegmentSizes;

fn ballot(round: u64) -> Ballot {
    Ballot {
        epoch: Epoch::new(1),
        round: Round::new(round),
        node: NodeId::new(2),
    }
}

fn disk(dir: &Path) -> Disk {
    let owner = DirectoryOwner {
        cluster: ClusterId([7; 16]),
        node: NodeId::new(2),
    };
    let options = DiskOptions {
        sizes: SegmentSizes::new(32 << 10, 64 << 10),
        ..DiskOptions::default()
    };
    if !Disk::is_formatted(dir) {
        Disk::format(
            dir,
            owner.identity(Incarnation::new(1)),
            Bytes::new(),
            &options,
        )
        .unwrap();
    }
    Disk::open(dir, owner, options).unwrap().0
}

/// A file that accepts every write but can't be synced.
fn unsyncable_file() -> File {
    File::options().write(true).open("/dev/null").unwrap()
}

fn assert_refuses_all(disk: &mut Disk) {
    let hint = Record::DecidedHint { upto: Slot::new(0) };
    let appended = disk.append(RecordNo::new(9), &hint);
    assert!(matches!(appended, Err(DiskError::Failed)));
    assert!(matches!(disk.seal_group(), Err(DiskError::Failed)));
    assert!(matches!(
        disk.store_promise(ballot(9), None),
        Err(DiskError::Failed)
    ));
    let loaded = disk.plan_read(Slot::new(1), Slot::new(1));
    assert!(matches!(loaded, Err(DiskError::Failed)));
}

#[test]
fn after_a_failed_sync_everything_is_refused() {
    let dir = TempDir::new().unwrap();
    let mut disk = disk(dir.path());
    disk.active.redirect_file(unsyncable_file());
    let hint = Record::DecidedHint { upto: Slot::new(0) };
    disk.append(RecordNo::new(1), &hint).unwrap();
    let failed = disk.seal_group().unwrap().sync().unwrap_err();
    assert!(
        matches!(&failed, DiskError::Io { action: "synced", path, .. } if path.ends_with("wal/00000001.seg")),
        "{failed}"
    );
    assert_refuses_all(&mut disk);
}

#[test]
fn after_a_failed_promise_everything_is_refused() {
    let dir = TempDir::new().unwrap();
    let mut first = disk(dir.path());
    first.store_promise(ballot(3), None).unwrap();
    Arc::get_mut(&mut first.superblock_file)
        .unwrap()
        .redirect_file(unsyncable_file());
    let failed = first.store_promise(ballot(4), None).unwrap_err();
    assert!(
        matches!(&failed, DiskError::Io { action: "synced", path, .. } if path.ends_with("superblock")),
        "{failed}"
    );
    assert_refuses_all(&mut first);
    assert!(first.superblock().is_none());
    drop(first);
    // The old promise is still valid.
    let second = disk(dir.path());
    assert_eq!(second.superblock().unwrap().promised, ballot(3));
}
