use super::Spares;
use crate::files::Files;
use crate::segments::Segments;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use tempfile::TempDir;
use tenure_core::ids::SegmentNo;
use tenure_core::wal::Sizes;

/// Each operation on a file waits until its event is taken, or until the receiver is dropped.
#[test]
fn asking_whether_a_segment_is_finished_does_not_wait_for_it() {
    let dir = TempDir::new().unwrap();
    let (trace, events) = sync_channel(0);
    let segments = Segments::of(dir.path(), Files::new(Some(trace)));
    std::fs::create_dir(segments.folder()).unwrap();
    let (sizes, first) = (Sizes::new(32 << 10, 64 << 10), SegmentNo::new(2));
    let mut spares = Spares::new(segments, sizes, first, Vec::new(), Arc::default());
    events.recv().unwrap();
    assert!(spares.is_next_unfinished());
    drop(events);
    spares.wait();
    assert!(!spares.is_next_unfinished());
}
