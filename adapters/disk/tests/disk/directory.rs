//! A data directory is created, opened, and refused with an error that names it.

use crate::common::{
    INCARNATION, OWNER, accepted, ballot, begin_opening, entry, format, fresh, load, open, put,
    slots, tiny_options,
};
use bytes::Bytes;
use std::sync::mpsc::Receiver;
use std::time::Duration;
use std::{fs, io};
use tempfile::TempDir;
use tenure_core::base::ids::{Boot, ClusterId, NodeId, RecordNo, SegmentNo, Slot};
use tenure_core::base::time::ClusterTime;
use tenure_core::entry::{Entry, EntryKind};
use tenure_core::machine::Machine;
use tenure_core::replica::durable_state::Record;
use tenure_disk::{DirectoryOwner, Disk, DiskError, DiskOpener, DiskOptions, DiskSpace, FileEvent};

#[test]
fn what_was_synced_is_there_after_a_restart() {
    let dir = TempDir::new().unwrap();
    let mut disk = fresh(dir.path());
    for slot in 1..=50 {
        put(&mut disk, slot, &accepted(slot, 3000)).unwrap();
    }
    let hint = Record::DecidedHint {
        upto: Slot::new(45),
    };
    disk.append(RecordNo::new(51), &hint).unwrap();
    disk.seal_group().unwrap().sync().unwrap();
    drop(disk);
    let (mut disk, recovered) = open(dir.path()).unwrap();
    assert_eq!(recovered.boot, Boot::new(2));
    assert_eq!(recovered.promised, ballot(1));
    assert_eq!(recovered.decided, Slot::new(45));
    assert_eq!(slots(&recovered), [46, 47, 48, 49, 50]);
    let loaded = load(&disk, 10, 30);
    let expected: Vec<_> = (10..=30).map(|slot| entry(slot, 3000)).collect();
    assert_eq!(loaded, expected);
    assert_eq!(load(&disk, 51, 60), []);
    // The log continues.
    put(&mut disk, 1, &accepted(51, 3000)).unwrap();
    assert_eq!(load(&disk, 51, 60).len(), 1);
    drop(disk);
    let (_, recovered) = open(dir.path()).unwrap();
    assert_eq!(slots(&recovered), [46, 47, 48, 49, 50, 51]);
}

#[test]
fn a_promise_is_there_after_a_restart() {
    let dir = TempDir::new().unwrap();
    let mut disk = fresh(dir.path());
    disk.store_promise(ballot(9), None).unwrap();
    assert_eq!(disk.counters().promises, 2);
    drop(disk);
    let (disk, recovered) = open(dir.path()).unwrap();
    assert_eq!(recovered.promised, ballot(9));
    assert_eq!(disk.superblock().unwrap().promised, ballot(9));
}

#[test]
fn readers_share_a_directory_with_each_other_and_not_with_a_server() {
    let dir = TempDir::new().unwrap();
    let disk = fresh(dir.path());
    let read = || DiskOpener::begin_reading(dir.path());
    assert!(matches!(read(), Err(DiskError::InUse(_))));
    drop(disk);
    let _readers = [read().unwrap(), read().unwrap()];
    assert!(matches!(open(dir.path()), Err(DiskError::InUse(_))));
}

#[test]
fn a_check_of_a_directory_keeps_no_server_from_starting() {
    let dir = TempDir::new().unwrap();
    drop(fresh(dir.path()));
    let _check = DiskOpener::begin_reading_unlocked(dir.path()).unwrap();
    let _server = open(dir.path()).unwrap();
    let late = DiskOpener::begin_reading_unlocked(dir.path());
    assert!(matches!(late, Err(DiskError::InUse(_))));
}

#[test]
fn a_directory_in_use_is_named() {
    let dir = TempDir::new().unwrap();
    let disk = fresh(dir.path());
    let refused = open(dir.path()).err().unwrap();
    let path = dir.path().display();
    assert_eq!(
        refused.to_string(),
        format!("the data directory {path} is in use by another server")
    );
    assert_eq!(io::Error::from(refused).kind(), io::ErrorKind::ResourceBusy);
    fs::remove_file(dir.path().join("LOCK")).unwrap();
    assert!(matches!(open(dir.path()), Err(DiskError::InUse(_))));
    drop(disk);
    assert!(open(dir.path()).is_ok());
}

#[test]
fn another_servers_directory_is_left_alone() {
    let dir = TempDir::new().unwrap();
    drop(fresh(dir.path()));
    let before = fs::read(dir.path().join("superblock")).unwrap();
    let cluster = DirectoryOwner {
        cluster: ClusterId([8; 16]),
        ..OWNER
    };
    let node = DirectoryOwner {
        node: NodeId::new(3),
        ..OWNER
    };
    let refused = Disk::open(dir.path(), cluster, tiny_options())
        .err()
        .unwrap();
    assert!(
        matches!(refused, DiskError::OtherCluster { .. }),
        "{refused}"
    );
    let refused = Disk::open(dir.path(), node, tiny_options()).err().unwrap();
    assert!(
        refused
            .to_string()
            .ends_with("belongs to server 2, not to 3"),
        "{refused}"
    );
    assert_eq!(fs::read(dir.path().join("superblock")).unwrap(), before);
}

#[test]
fn a_directory_is_made_once() {
    let dir = TempDir::new().unwrap();
    assert!(!Disk::is_formatted(dir.path()));
    let refused = open(dir.path()).err().unwrap();
    assert!(
        matches!(refused, DiskError::NotFormatted { .. }),
        "{refused}"
    );
    format(dir.path());
    assert!(Disk::is_formatted(dir.path()));
    let again = Disk::format(
        dir.path(),
        OWNER.identity(INCARNATION),
        Bytes::new(),
        &tiny_options(),
    );
    assert!(matches!(again, Err(DiskError::AlreadyFormatted { .. })));
}

#[test]
fn a_format_that_was_cut_off_is_made_anew_and_a_lost_superblock_is_not() {
    let dir = TempDir::new().unwrap();
    format(dir.path());
    let superblock = dir.path().join("superblock");
    fs::rename(&superblock, dir.path().join("superblock.new")).unwrap();
    let refused = open(dir.path()).err().unwrap();
    assert!(
        matches!(refused, DiskError::NotFormatted { .. }),
        "{refused}"
    );
    format(dir.path());
    fs::remove_file(&superblock).unwrap();
    let refused = open(dir.path()).err().unwrap();
    assert!(
        matches!(refused, DiskError::SuperblockMissing { .. }),
        "{refused}"
    );
    let again = Disk::format(
        dir.path(),
        OWNER.identity(INCARNATION),
        Bytes::new(),
        &tiny_options(),
    );
    assert!(matches!(again, Err(DiskError::SuperblockMissing { .. })));
}

#[test]
fn damage_is_named_and_nothing_is_repaired() {
    let dir = TempDir::new().unwrap();
    let mut disk = fresh(dir.path());
    put(&mut disk, 1, &accepted(1, 100)).unwrap();
    disk.seal_group().unwrap().sync().unwrap();
    drop(disk);
    let path = dir.path().join("wal/00000001.seg");
    let mut bytes = fs::read(&path).unwrap();
    let entry = entry(1, 100);
    let at = bytes
        .windows(entry.bytes().len())
        .position(|window| window == &entry.bytes()[..]);
    bytes[at.unwrap()] ^= 1;
    fs::write(&path, &bytes).unwrap();
    let refused = open(dir.path()).err().unwrap();
    let DiskError::Damaged { damage, .. } = &refused else {
        panic!("{refused}");
    };
    assert_eq!(damage.segment, SegmentNo::new(1));
    assert_eq!(damage.slot, Some(Slot::new(1)));
    assert!(
        refused
            .to_string()
            .contains("segment 1, byte 8192 (slot 1)"),
        "{refused}"
    );
    assert_eq!(fs::read(&path).unwrap(), bytes);
}

#[test]
fn one_group_at_a_time_is_synced() {
    let dir = TempDir::new().unwrap();
    let mut disk = fresh(dir.path());
    disk.append(RecordNo::new(1), &accepted(1, 10)).unwrap();
    let sealed = disk.seal_group().unwrap();
    assert!(!sealed.is_empty());
    // Appending and reading go on, but sealing must wait.
    disk.append(RecordNo::new(2), &accepted(2, 10)).unwrap();
    assert_eq!(load(&disk, 1, 1), [entry(1, 10)]);
    assert!(matches!(disk.seal_group(), Err(DiskError::NotSynced)));
    let synced = std::thread::spawn(move || sealed.sync()).join().unwrap();
    assert_eq!(synced.unwrap(), Some(RecordNo::new(1)));
    assert_eq!(
        disk.seal_group().unwrap().sync().unwrap(),
        Some(RecordNo::new(2))
    );
    // Then one trailing seal follows, and no second one.
    assert!(!{
        let trailing = disk.seal_group().unwrap();
        let empty = trailing.is_empty();
        trailing.sync().unwrap();
        empty
    });
    assert!(disk.seal_group().unwrap().is_empty());
}

/// The thread that appends is the node's. Each operation on a file waits here until the test has
/// taken its event, so a call that made one, or that waited for a segment, would never return.
#[test]
fn appending_sealing_and_planning_wait_for_no_file() {
    let dir = TempDir::new().unwrap();
    format(dir.path());
    let (trace, events) = std::sync::mpsc::sync_channel(0);
    let options = DiskOptions {
        trace: Some(trace),
        ..tiny_options()
    };
    // Takes events while `job` runs.
    fn beside<T: Send>(events: &Receiver<FileEvent>, job: impl FnOnce() -> T + Send) -> T {
        std::thread::scope(|scope| {
            let running = scope.spawn(job);
            while !running.is_finished() {
                drop(events.recv_timeout(Duration::from_millis(1)));
            }
            running.join().unwrap()
        })
    }
    let mut disk = beside(&events, || {
        Disk::open(dir.path(), OWNER, options).unwrap().0
    });
    // Dropped before the disk, which waits for its threads.
    let events = events;
    let writer = disk.superblock_writer();
    beside(&events, || writer.store_promise(ballot(1), None).unwrap());
    for slot in 1..=12 {
        let record = accepted(slot, 20_000);
        while disk.is_awaiting_segment(Some(&record)) {
            drop(events.recv_timeout(Duration::from_millis(1)));
        }
        disk.append(RecordNo::new(slot), &record).unwrap();
        let sealed = disk.seal_group().unwrap();
        disk.space_status().unwrap();
        assert_eq!(load(&disk, slot, slot), [entry(slot, 20_000)]);
        assert_eq!(load(&disk, 1, slot)[0], entry(1, 20_000));
        beside(&events, || sealed.sync().unwrap());
    }
}

#[test]
fn counters_count_and_space_is_enough() {
    let dir = TempDir::new().unwrap();
    let mut disk = fresh(dir.path());
    let before = disk.counters();
    put(&mut disk, 1, &accepted(1, 10)).unwrap();
    let after = disk.counters();
    assert_eq!(
        (after.syncs - before.syncs, after.bytes - before.bytes),
        (1, 4096)
    );
    assert!(after.sync_time >= before.sync_time);
    assert_eq!(disk.space_status().unwrap(), DiskSpace::Enough);
}

#[test]
fn what_was_never_finished_is_thrown_away() {
    let dir = TempDir::new().unwrap();
    drop(fresh(dir.path()));
    let stray = dir.path().join("wal/00000009.new");
    fs::write(&stray, [0; 100]).unwrap();
    let spare = dir.path().join("wal/00000002.seg");
    assert!(spare.exists());
    drop(open(dir.path()).unwrap());
    assert!(!stray.exists() && spare.exists());
}

/// A process that was killed after it had named a segment has left that name only in the cache.
#[test]
fn the_names_of_the_segments_are_synced_before_one_is_written_to() {
    let dir = TempDir::new().unwrap();
    format(dir.path());
    let (trace, events) = std::sync::mpsc::sync_channel(1000);
    let options = DiskOptions {
        trace: Some(trace),
        ..tiny_options()
    };
    drop(Disk::open(dir.path(), OWNER, options).unwrap());
    // The next segment is made meanwhile, which syncs the folder too.
    let wal = dir.path().join("wal");
    let mut before = events.try_iter().take_while(|event| match event {
        FileEvent::Created(path) | FileEvent::Stored { path, .. } => !path.starts_with(&wal),
        _ => true,
    });
    assert!(before.any(|event| event == FileEvent::FolderSynced(wal.clone())));
}

#[test]
fn a_flipped_bit_in_a_spare_segment_is_erased() {
    let dir = TempDir::new().unwrap();
    let mut disk = fresh(dir.path());
    let spare = dir.path().join("wal/00000003.seg");
    while !spare.exists() {
        disk.space_status().unwrap();
        std::thread::yield_now();
    }
    drop(disk);
    let mut bytes = fs::read(&spare).unwrap();
    let last = bytes.len() - 1;
    bytes[last] = 1;
    fs::write(&spare, &bytes).unwrap();
    drop(open(dir.path()).unwrap());
    assert!(fs::read(&spare).unwrap().iter().all(|byte| *byte == 0));
    // A whole sector may be what is left of a group.
    bytes[..512].fill(1);
    fs::write(&spare, &bytes).unwrap();
    let refused = open(dir.path()).err().unwrap().to_string();
    assert!(refused.contains("but segment 3 is not"), "{refused}");
}

#[test]
fn nothing_is_stored_into_a_spare_segment_that_was_removed() {
    let dir = TempDir::new().unwrap();
    let mut disk = fresh(dir.path());
    disk.close().unwrap();
    let spare = dir.path().join("wal/00000002.seg");
    fs::remove_file(&spare).unwrap();
    let failed = (1..20).find_map(|slot| put(&mut disk, slot, &accepted(slot, 3000)).err());
    assert!(matches!(failed, Some(DiskError::Removed(path)) if path == spare));
}

/// A process that opened it before the end of that sync would miss a failure.
#[test]
fn no_server_opens_a_directory_whose_last_group_is_being_synced() {
    let dir = TempDir::new().unwrap();
    let mut disk = fresh(dir.path());
    disk.append(RecordNo::new(1), &accepted(1, 10)).unwrap();
    let sealed = disk.seal_group().unwrap();
    drop(disk);
    assert!(matches!(open(dir.path()), Err(DiskError::InUse { .. })));
    sealed.sync().unwrap();
    assert_eq!(slots(&open(dir.path()).unwrap().1), [1]);
}

/// A restore is interrupted after its snapshot, and the operator then founds an empty cluster.
#[test]
fn a_directory_with_a_state_is_no_server_until_the_state_is_durable() {
    let dir = TempDir::new().unwrap();
    let mut state = Machine::new();
    let noop = Entry::new(EntryKind::Noop, ClusterTime::ZERO, &[]);
    state.apply(Slot::new(1), &noop, &mut Vec::new());
    let (trace, events) = std::sync::mpsc::sync_channel(1000);
    let options = DiskOptions {
        trace: Some(trace),
        ..tiny_options()
    };
    let identity = OWNER.identity(INCARNATION);
    Disk::format_with_snapshot(
        dir.path(),
        identity,
        Bytes::new(),
        Some(&mut state),
        &options,
    )
    .unwrap();
    let renamed = events.try_iter().filter_map(|event| match event {
        FileEvent::Renamed { to, .. } => Some(to),
        _ => None,
    });
    assert_eq!(renamed.last(), Some(dir.path().join("superblock")));
    assert_eq!(
        begin_opening(dir.path())
            .unwrap()
            .newest_snapshot()
            .unwrap()
            .slot,
        Slot::new(1)
    );

    fs::rename(
        dir.path().join("superblock"),
        dir.path().join("superblock.new"),
    )
    .unwrap();
    format(dir.path());
    assert_eq!(begin_opening(dir.path()).unwrap().newest_snapshot(), None);
}
