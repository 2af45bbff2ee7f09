//! Writes to a segment whose pages the kernel has reclaimed.

use crate::common::{INCARNATION, OWNER, accepted, ballot, put};
use bytes::Bytes;
use rustix::fs::{Advice, fadvise};
use std::fs::{self, File};
use tempfile::TempDir;
use tenure_disk::{Disk, DiskOptions};

const GROUPS: u64 = 40;
const GROUP_BYTES: u64 = 4096;

/// The bytes that this thread had read from disks, and those that it made the kernel write.
fn io_of_this_thread() -> (u64, u64) {
    let text = fs::read_to_string("/proc/thread-self/io").unwrap();
    let of = |name| {
        let line = text.lines().find_map(|line| line.strip_prefix(name));
        line.unwrap().trim().parse().unwrap()
    };
    (of("read_bytes:"), of("write_bytes:"))
}

#[test]
fn a_group_costs_the_same_where_the_segment_left_the_page_cache() {
    let dir = TempDir::new().unwrap();
    let options = DiskOptions::default();
    Disk::format(
        dir.path(),
        OWNER.identity(INCARNATION),
        Bytes::new(),
        &options,
    )
    .unwrap();
    let mut disk = Disk::open(dir.path(), OWNER, options).unwrap().0;
    disk.store_promise(ballot(1), None).unwrap();
    let segment = File::open(dir.path().join("wal/00000001.seg")).unwrap();
    fadvise(&segment, 0, None, Advice::DontNeed).unwrap();

    let (read_before, written_before) = io_of_this_thread();
    for slot in 1..=GROUPS {
        put(&mut disk, slot, &accepted(slot, 100)).unwrap();
    }
    let (read, written) = io_of_this_thread();
    // The count includes the file system's own blocks and the pages of this program.
    let read = read - read_before;
    assert!(
        read < GROUPS * GROUP_BYTES,
        "{GROUPS} pages were overwritten, and {read} bytes read"
    );
    let written = written - written_before;
    assert!(
        written <= 2 * GROUPS * GROUP_BYTES,
        "{GROUPS} groups of {GROUP_BYTES} bytes wrote {written}"
    );
}
