use super::SpareSegments;
use crate::file_operation_trace::FileEvent;
use crate::segments::Segments;
use crate::traced_fs::TracedFs;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use tempfile::TempDir;
use tenure_core::base::ids::SegmentNo;
use tenure_core::wal::SegmentSizes;

/// Each operation on a file waits until its event is taken, or until the receiver is dropped.
#[test]
fn asking_whether_a_segment_is_finished_does_not_wait_for_it() {
    let dir = TempDir::new().unwrap();
    let (trace, events) = sync_channel(0);
    let segments = Segments::new(dir.path(), TracedFs::new(Some(trace)));
    std::fs::create_dir(segments.folder()).unwrap();
    let (sizes, first) = (SegmentSizes::new(32 << 10, 64 << 10), SegmentNo::new(2));
    let mut spares = SpareSegments::new(segments, sizes, first, Vec::new(), Arc::default());
    events.recv().unwrap();
    assert!(spares.is_next_unfinished());
    drop(events);
    spares.wait_for_creation();
    assert!(!spares.is_next_unfinished());
}

/// In how many steps a segment of 1 MiB is filled while so many others are ready. `meanwhile` runs when
/// its file was created.
fn count_fill_steps(ready: u64, meanwhile: fn(&mut SpareSegments)) -> usize {
    let dir = TempDir::new().unwrap();
    let (trace, events) = sync_channel(0);
    let segments = Segments::new(dir.path(), TracedFs::new(Some(trace)));
    std::fs::create_dir(segments.folder()).unwrap();
    let found = (0..ready).map(|nth| (SegmentNo::new(2 + nth), tempfile::tempfile().unwrap()));
    let (sizes, first) = (SegmentSizes::new(1 << 20, 1 << 20), SegmentNo::new(2));
    let mut spares = SpareSegments::new(segments, sizes, first, found.collect(), Arc::default());
    events.recv().unwrap();
    meanwhile(&mut spares);
    let filling = events
        .into_iter()
        .take_while(|it| !matches!(it, FileEvent::Renamed { .. }));
    let syncs = filling
        .filter(|it| matches!(it, FileEvent::FileSynced(_)))
        .count();
    spares.wait_for_creation();
    syncs - 1
}

#[test]
fn a_segment_is_filled_in_small_steps_unless_spares_run_out() {
    assert_eq!(count_fill_steps(2, |_| {}), 8);
    assert_eq!(count_fill_steps(1, |_| {}), 1);
    assert_eq!(
        count_fill_steps(2, |spares| drop(spares.take_next().unwrap())),
        1
    );
}
