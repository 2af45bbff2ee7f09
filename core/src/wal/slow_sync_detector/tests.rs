use super::{SAMPLE_COUNT, SlowSyncDetector};
use core::time::Duration;

#[test]
fn a_disk_is_slow_when_its_syncs_are_and_fast_when_they_are_again() {
    let mut recent = SlowSyncDetector::default();
    for _ in 0..SAMPLE_COUNT {
        recent.record_sync(Duration::from_micros(30));
    }
    assert!(!recent.is_slow);
    for _ in 0..SAMPLE_COUNT {
        recent.record_sync(Duration::from_micros(900));
    }
    assert!(recent.is_slow);
    for _ in 0..SAMPLE_COUNT {
        recent.record_sync(Duration::from_micros(170));
    }
    assert!(recent.is_slow, "between the limits nothing changes");
    for _ in 0..SAMPLE_COUNT {
        recent.record_sync(Duration::from_micros(100));
    }
    assert!(!recent.is_slow);
}

#[test]
fn one_sync_that_stalls_makes_the_disk_slow_at_once() {
    let mut recent = SlowSyncDetector::default();
    for _ in 0..SAMPLE_COUNT {
        recent.record_sync(Duration::from_micros(30));
    }
    recent.record_sync(Duration::from_millis(50));
    assert!(recent.is_slow);
}

#[test]
fn one_slow_sync_of_a_hundred_changes_nothing() {
    let mut recent = SlowSyncDetector::default();
    for turn in 0..10 * SAMPLE_COUNT {
        let slow = turn % SAMPLE_COUNT == 7;
        recent.record_sync(Duration::from_micros(if slow { 5_000 } else { 30 }));
        assert!(turn < SAMPLE_COUNT || !recent.is_slow);
    }
}
