//! A disk that fails, tested with a real process whose system calls fail. After a failed sync the
//! disk is not trusted any more, no store meets a hole, and everything that was acknowledged is
//! still there.

use crate::common::{INCARNATION, OWNER, accepted, open, slots, tiny_options};
use bytes::Bytes;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tenure_core::base::ids::{ClusterId, NodeId, RecordNo};
use tenure_disk::{DirectoryOwner, Disk, DiskError, DiskOptions};

const SYNC: &str = "FAIL_SYNC";
const WRITE: &str = "FAIL_WRITE";

/// Builds the library that makes calls fail, with the compiler that also links the tests.
fn build_fault_library(folder: &Path) -> PathBuf {
    let library = folder.join("failing_disk.so");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/disk/failing_disk.c");
    let built = Command::new("cc")
        .args(["-shared", "-fPIC", "-o"])
        .arg(&library)
        .args([source, "-ldl"])
        .status();
    assert!(
        built.is_ok_and(|built| built.success()),
        "cc builds {source}"
    );
    library
}

/// Runs the program that appends records and prints the durable ones, and makes a call fail.
/// Returns the last acknowledged slot and the program's last output.
fn run(dir: &Path, variable: &str, which: &str) -> (u64, String) {
    let preload = build_fault_library(dir);
    let ran = Command::new("timeout")
        .args(["-s", "KILL", "20", env!("CARGO_BIN_EXE_disk-bench")])
        .arg(dir.join("data"))
        .arg("acks")
        .env("LD_PRELOAD", preload)
        .env(variable, which)
        .output()
        .unwrap();
    let stderr = String::from_utf8(ran.stderr).unwrap();
    assert_eq!(ran.status.code(), Some(1), "it goes on: {stderr}");
    let acked = String::from_utf8(ran.stdout).unwrap();
    let last = acked.lines().last().map_or(0, |slot| slot.parse().unwrap());
    (last, stderr)
}

/// The slots that are recovered from the data directory.
fn recovered_slots(dir: &Path) -> Vec<u64> {
    let owner = DirectoryOwner {
        cluster: ClusterId(*b"disk-bench......"),
        node: NodeId::new(1),
    };
    let (_, recovered) = Disk::open(&dir.join("data"), owner, DiskOptions::default()).unwrap();
    slots(&recovered)
}

#[test]
fn a_group_whose_sync_fails_once_is_never_acknowledged() {
    let dir = TempDir::new().unwrap();
    // A segment is synced once for each MiB of zeros, and at its end. Opening the directory takes
    // two syncs.
    let (acked, stderr) = run(dir.path(), SYNC, "100 00000001.seg");
    assert!(stderr.contains("00000001.seg can't be synced"), "{stderr}");
    assert!((50..100).contains(&acked), "{acked} are acknowledged");
    let found = recovered_slots(dir.path());
    // The next record may be there too, since it was stored.
    assert!(found.len() as u64 >= acked, "{found:?} of {acked}");
}

#[test]
fn a_promise_whose_sync_fails_once_is_never_acknowledged() {
    let dir = TempDir::new().unwrap();
    // Opening the directory takes four syncs, and the promise takes four.
    let (acked, stderr) = run(dir.path(), SYNC, "6 superblock");
    assert!(stderr.contains("superblock can't be synced"), "{stderr}");
    assert_eq!(acked, 0);
    assert_eq!(recovered_slots(dir.path()), []);
}

/// A name may be lost if its folder was not synced, even if the next sync succeeds. The failure is
/// reported without waiting until the segment is needed.
#[test]
fn a_spare_segment_that_is_not_synced_ends_it() {
    let name = "io_errors::a_spare_segment_that_is_not_synced_ends_it";
    // The first sync of the folder belongs to the first segment, and the second to the opening.
    with_failing_sync(name, &["3 data/wal", "1 00000002.new"], spare_is_not_synced);
}

/// A server that gets another role opens its disk again in the same process, perhaps before the
/// segment is made.
#[test]
fn a_spare_segment_that_is_not_synced_is_told_at_the_end() {
    let name = "io_errors::a_spare_segment_that_is_not_synced_is_told_at_the_end";
    with_failing_sync(name, &["3 data/wal", "1 00000002.new"], || {
        let dir = TempDir::new().unwrap();
        let mut disk = format_and_open(&dir.path().join("data"));
        let failed = disk.close().expect_err("it was not synced");
        assert!(failed.is_failed_sync(), "{failed}");
        assert!(matches!(disk.close(), Err(DiskError::Failed)));
    });
}

/// Runs this test again in processes in which a sync fails. There it calls `test`.
fn with_failing_sync(name: &str, syncs: &[&str], test: impl Fn()) {
    if std::env::var_os(SYNC).is_some() {
        return test();
    }
    let dir = TempDir::new().unwrap();
    for fails in syncs {
        let ran = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", name, "--nocapture"])
            .env("LD_PRELOAD", build_fault_library(dir.path()))
            .env(SYNC, fails)
            .output()
            .unwrap();
        let stdout = String::from_utf8_lossy(&ran.stdout);
        assert!(
            ran.status.success() && stdout.contains("1 passed"),
            "{stdout}"
        );
    }
}

fn format_and_open(data: &Path) -> Disk {
    Disk::format(
        data,
        OWNER.identity(INCARNATION),
        Bytes::new(),
        &tiny_options(),
    )
    .unwrap();
    open(data).unwrap().0
}

fn spare_is_not_synced() {
    let dir = TempDir::new().unwrap();
    let data = dir.path().join("data");
    let mut disk = format_and_open(&data);
    let started = Instant::now();
    let failed = loop {
        if let Err(error) = disk.space_status() {
            break error;
        }
        assert!(started.elapsed() < Duration::from_secs(20), "it goes on");
        std::thread::park_timeout(Duration::from_millis(1));
    };
    assert!(failed.is_failed_sync(), "{failed}");
    let refused = disk.append(RecordNo::new(1), &accepted(1, 10));
    assert!(matches!(refused, Err(DiskError::Failed)));
    drop(disk);
    assert!(open(&data).is_ok(), "a start finds out what is there");
}

/// The system reported free space, but there is none: because of quotas, reserved blocks, or other
/// programs that write.
#[test]
fn room_that_ends_in_the_middle_of_a_segment_leaves_no_hole() {
    let dir = TempDir::new().unwrap();
    let (acked, stderr) = run(dir.path(), WRITE, "200 00000002.new");
    assert!(stderr.contains("no space for 2097152 bytes at"), "{stderr}");
    assert!(stderr.contains("00000002.seg"), "{stderr}");
    assert!(acked > 100, "{acked} are acknowledged");
    let wal = std::fs::read_dir(dir.path().join("data/wal")).unwrap();
    let names: Vec<_> = wal.map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(names, ["00000001.seg"]);
    assert_eq!(recovered_slots(dir.path()).len() as u64, acked);
}
