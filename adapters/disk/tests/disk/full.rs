//! A full disk leads to an error, never to a signal.

use crate::common::{INCARNATION, OWNER, accepted, ballot, put, slots, tiny_options};
use rustix::mount::{MountFlags, UnmountFlags, mount, mount_remount, unmount};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tenure_core::base::ids::{Slot, SnapshotId};
use tenure_core::wal::SegmentSizes;
use tenure_disk::{
    Disk, DiskError, DiskOpener, DiskOptions, DiskSpace, SnapshotFiles, SnapshotOutcome,
};

/// A small file system, which is removed after the test.
struct SmallDisk {
    dir: TempDir,
}

/// Set in a process that already runs in its own namespace.
const INSIDE: &str = "TENURE_INSIDE_NAMESPACE";

/// Runs `body` with a small disk. Without the right to mount, the test with this name runs again in
/// its own namespace.
fn on_small_disk(name: &str, bytes: u64, body: impl FnOnce(&SmallDisk)) {
    // Whether a disk can be mounted shows below.
    if !crate::skip::can_run("mount", || true) {
        return;
    }
    match SmallDisk::mount(bytes) {
        Ok(small) => body(&small),
        Err(error) if std::env::var_os(INSIDE).is_none() => rerun_in_namespace(name, error),
        Err(error) => panic!("nothing can be mounted, not even in a namespace: {error}"),
    }
}

fn rerun_in_namespace(name: &str, error: rustix::io::Errno) {
    let ran = Command::new("unshare")
        .args(["--user", "--map-root-user", "--mount"])
        .arg(std::env::current_exe().unwrap())
        .args(["--include-ignored", "--exact", name, "--nocapture"])
        .env(INSIDE, "yes")
        .output()
        .unwrap();
    let stdout = String::from_utf8_lossy(&ran.stdout);
    assert!(
        ran.status.success() && stdout.contains("1 passed"),
        "a small disk is needed: nothing can be mounted ({error}), and in a namespace of its own the \
         test did not pass. Where small disks can't be had at all, set TENURE_SKIP=mount.\n{stdout}{}",
        String::from_utf8_lossy(&ran.stderr)
    );
}

impl SmallDisk {
    fn mount(bytes: u64) -> rustix::io::Result<Self> {
        let dir = TempDir::new().unwrap();
        let size = std::ffi::CString::new(format!("size={bytes}")).unwrap();
        let flags = MountFlags::empty();
        mount("tmpfs", dir.path(), "tmpfs", flags, Some(size.as_c_str()))?;
        Ok(Self { dir })
    }

    fn path(&self) -> &Path {
        self.dir.path()
    }

    fn data(&self) -> PathBuf {
        self.path().join("data")
    }

    fn grow(&self, bytes: u64) {
        let size = std::ffi::CString::new(format!("size={bytes}")).unwrap();
        mount_remount(self.path(), MountFlags::empty(), size.as_c_str()).unwrap();
    }

    fn free(&self) -> u64 {
        let found = rustix::fs::statvfs(self.path()).unwrap();
        found.f_bavail * found.f_frsize
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        unmount(self.dir.path(), UnmountFlags::DETACH).unwrap();
    }
}

fn options() -> DiskOptions {
    DiskOptions {
        sizes: SegmentSizes::new(64 << 10, 256 << 10),
        ..tiny_options()
    }
}

/// Writes until there is no room for another segment. Returns the number of acknowledged records.
fn fill(disk: &mut Disk) -> u64 {
    for slot in 1.. {
        match put(disk, slot, &accepted(slot, 3000)) {
            Ok(()) => {}
            Err(DiskError::Full { path, .. }) => {
                assert!(path.ends_with(PathBuf::from(&path).file_name().unwrap()));
                return slot - 1;
            }
            Err(other) => panic!("after {slot} records: {other}"),
        }
    }
    unreachable!("a small disk is full some time")
}

/// Asks the disk until `is_done` returns true. The disk looks for room by itself.
fn poll_until(disk: &mut Disk, label: &str, mut is_done: impl FnMut(&mut Disk) -> bool) {
    let started = Instant::now();
    while !is_done(disk) {
        let waited = started.elapsed();
        assert!(waited < Duration::from_secs(30), "{label}: it never comes");
        std::thread::park_timeout(Duration::from_millis(1));
    }
}

fn fresh(small: &SmallDisk) -> (Disk, SnapshotFiles) {
    let dir = small.data();
    Disk::format(
        &dir,
        OWNER.identity(INCARNATION),
        bytes::Bytes::new(),
        &options(),
    )
    .unwrap();
    let opening = DiskOpener::begin(&dir, OWNER, options()).unwrap();
    let (mut disk, keeper, _) = opening.finish().unwrap();
    disk.store_promise(ballot(1), None).unwrap();
    (disk, keeper)
}

/// Writes a snapshot of `chunks` chunks of 256 KiB each.
fn snapshot(keeper: &mut SnapshotFiles, slot: u64, chunks: u32) -> SnapshotOutcome {
    let slot = Slot::new(slot);
    for index in 0..chunks {
        keeper.write_chunk(slot, index, &[7; 256 << 10]).unwrap();
    }
    keeper
        .finish_snapshot(SnapshotId { slot, hash: 9 }, chunks, &[])
        .unwrap()
}

#[test]
#[ignore = "needs root or mount namespaces"]
fn a_full_disk_is_said_before_anything_is_appended() {
    let name = "full::a_full_disk_is_said_before_anything_is_appended";
    on_small_disk(name, 1 << 20, |small| {
        let (mut disk, _) = fresh(small);
        assert_eq!(disk.space_status().unwrap(), DiskSpace::Enough);
        let acked = fill(&mut disk);
        assert!(acked > 50, "{acked} records fit in a megabyte");
        assert_eq!(disk.space_status().unwrap(), DiskSpace::Low);
        // The promise and the earlier records are unaffected.
        disk.store_promise(ballot(2), None).unwrap();
        let again = put(&mut disk, acked + 1, &accepted(acked + 1, 3000));
        assert!(matches!(again, Err(DiskError::Full { .. })), "{again:?}");
        drop(disk);
        let (mut disk, recovered) = Disk::open(&small.data(), OWNER, options()).unwrap();
        assert_eq!(slots(&recovered), (1..=acked).collect::<Vec<u64>>());
        // With more room the disk works again.
        small.grow(4 << 20);
        let record = accepted(acked + 1, 3000);
        poll_until(&mut disk, "room", |disk| put(disk, 1, &record).is_ok());
        poll_until(&mut disk, "room", |disk| {
            disk.space_status().unwrap() == DiskSpace::Enough
        });
    });
}

/// The emergency segment is for work that has begun. The disk is low before it uses that segment,
/// so there is room for a whole segment of work. Once there is room, the disk takes new work
/// without a restart.
#[test]
#[ignore = "needs root or mount namespaces"]
fn a_whole_segment_is_left_when_the_disk_is_low() {
    let name = "full::a_whole_segment_is_left_when_the_disk_is_low";
    on_small_disk(name, 2 << 20, |small| {
        let (mut disk, _) = fresh(small);
        let mut slot = 0;
        while disk.space_status().unwrap() == DiskSpace::Enough {
            slot += 1;
            put(&mut disk, slot, &accepted(slot, 3000)).unwrap();
            // The syncs of a real disk leave time to fill the next segment. Here they take none.
            std::thread::park_timeout(Duration::from_millis(1));
        }
        let low = slot;
        let full = loop {
            slot += 1;
            match put(&mut disk, slot, &accepted(slot, 3000)) {
                Ok(()) => assert_eq!(
                    disk.space_status().unwrap(),
                    DiskSpace::Low,
                    "it stays low at {slot}"
                ),
                Err(error) => break error,
            }
        };
        assert!(full.is_full(), "{full}");
        // A record takes a group of 4096 bytes here.
        let segment = 256 << 10;
        assert!((slot - low) * 4096 >= segment, "{low} to {slot}");
        small.grow(8 << 20);
        let record = accepted(slot, 3000);
        poll_until(&mut disk, "room", |disk| put(disk, slot, &record).is_ok());
        poll_until(&mut disk, "room", |disk| {
            disk.space_status().unwrap() == DiskSpace::Enough
        });
        for slot in slot + 1..slot + 100 {
            put(&mut disk, slot, &accepted(slot, 3000)).unwrap();
        }
        assert_eq!(disk.space_status().unwrap(), DiskSpace::Enough);
    });
}

/// Free space that is too small for a segment is left to snapshots at all times.
#[test]
#[ignore = "needs root or mount namespaces"]
fn a_low_disk_is_not_filled_with_zeros_in_vain() {
    let name = "full::a_low_disk_is_not_filled_with_zeros_in_vain";
    on_small_disk(name, 2 << 20, |small| {
        let (mut disk, _) = fresh(small);
        let acked = fill(&mut disk);
        let free = small.free();
        assert!(free > 0 && free < 256 << 10, "{free} bytes are left");
        let started = Instant::now();
        // The disk looks for room once a second.
        while started.elapsed() < Duration::from_millis(2500) {
            assert_eq!(disk.space_status().unwrap(), DiskSpace::Low);
            assert_eq!(small.free(), free, "after {acked} records");
            std::thread::park_timeout(Duration::from_micros(200));
        }
    });
}

/// A snapshot without room is given up, and the log continues.
#[test]
#[ignore = "needs root or mount namespaces"]
fn a_snapshot_without_room_is_given_up_and_nothing_else() {
    let name = "full::a_snapshot_without_room_is_given_up_and_nothing_else";
    on_small_disk(name, 2 << 20, |small| {
        let (mut disk, mut keeper) = fresh(small);
        let outcome = snapshot(&mut keeper, 5, 20);
        assert!(
            matches!(&outcome, SnapshotOutcome::Aborted(why) if why.contains("tmp/5.snap")),
            "{outcome:?}"
        );
        assert_eq!(fs::read_dir(small.data().join("tmp")).unwrap().count(), 0);
        put(&mut disk, 1, &accepted(1, 3000)).unwrap();
        assert!(
            matches!(snapshot(&mut keeper, 5, 1), SnapshotOutcome::Durable),
            "a small one has room"
        );
    });
}

/// Two snapshots that are kept and one that is being written need room for three. With room for
/// two, the first attempt removes the older one, and the next attempt has room.
#[test]
#[ignore = "needs root or mount namespaces"]
fn a_snapshot_without_room_takes_that_of_the_oldest_one() {
    let name = "full::a_snapshot_without_room_takes_that_of_the_oldest_one";
    on_small_disk(name, 4 << 20, |small| {
        let (_disk, mut keeper) = fresh(small);
        for slot in [5, 6] {
            assert!(matches!(
                snapshot(&mut keeper, slot, 5),
                SnapshotOutcome::Durable
            ));
        }
        let names = || {
            let found = fs::read_dir(small.data().join("snap")).unwrap();
            let mut names: Vec<_> = found.map(|entry| entry.unwrap().file_name()).collect();
            names.sort();
            names.into_iter().map(|name| name.into_string().unwrap())
        };
        assert!(matches!(
            snapshot(&mut keeper, 7, 5),
            SnapshotOutcome::Aborted(_)
        ));
        let left: Vec<String> = names().collect();
        assert_eq!(left, ["6-0000000000000009.snap"], "the newest stays");
        assert!(matches!(
            snapshot(&mut keeper, 7, 5),
            SnapshotOutcome::Durable
        ));
        assert_eq!(names().count(), 2);
    });
}

/// A limit on the size of files has the same effect and needs no rights.
#[test]
fn a_limit_on_file_sizes_is_an_answer_too() {
    let dir = TempDir::new().unwrap();
    let data = dir.path().join("data");
    // 2 MiB is enough for the first two segments but not for the third.
    let script = "trap '' XFSZ; ulimit -f 2048; exec \"$0\" \"$1\" acks";
    let ran = Command::new("bash")
        .args(["-c", script, env!("CARGO_BIN_EXE_disk-bench")])
        .arg(&data)
        .output()
        .unwrap();
    let stderr = String::from_utf8(ran.stderr).unwrap();
    assert_eq!(ran.status.code(), Some(1), "{stderr}");
    assert!(stderr.contains("no space for 4194304 bytes at"), "{stderr}");
    assert!(stderr.contains("00000003.seg"), "{stderr}");
    let acked = String::from_utf8(ran.stdout).unwrap();
    assert!(
        acked.lines().count() > 100,
        "{} lines",
        acked.lines().count()
    );
    assert!(fs::exists(data.join("superblock")).unwrap());
    assert!(!fs::exists(data.join("wal/00000003.new")).unwrap());
}
