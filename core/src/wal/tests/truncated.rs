//! The rules of a log whose beginning was removed. What is above the snapshot is recovered as if
//! nothing had been removed, and only entries that a snapshot covers are removed.

use crate::base::ids::{RecordNo, Seed, SegmentNo, Slot};
use crate::base::rng::Rng;
use crate::replica::durable_state::{Record, RecoveredState};
use crate::wal::damage::{DamageKind, LogDamage};
use crate::wal::recovery::{LogTail, SnapshotFloor, SnapshotMissing};
use crate::wal::superblock::{Superblock, open};
use crate::wal::testing::{
    DiskImage, LogModel, WrittenLog, accepted, durable_superblock, entry, superblock,
};
use alloc::vec::Vec;
use core::time::Duration;

/// A log of `slots` slots, each accepted under ballot 1 and decided soon after.
fn log_of(slots: u64, rng: &mut Rng) -> WrittenLog {
    let mut log = WrittenLog::new();
    for slot in 1..=slots {
        let len = rng.below(3000) as usize;
        log.append(accepted(1, slot, entry(slot, 9, len)));
        if rng.below(3) == 0 {
            log.append(Record::DecidedHint {
                upto: Slot::new(slot),
            });
        }
        if rng.below(2) == 0 {
            log.sync();
        }
    }
    log.append(Record::DecidedHint {
        upto: Slot::new(slots),
    });
    log.sync();
    log
}

/// What a disk does: it writes the superblock first, and then removes the segments.
fn truncate(log: &mut WrittenLog, upto: Slot) -> Superblock {
    let first = log.writer.first_needed_segment(upto);
    let next = durable_superblock()
        .begin_log_truncation(first, upto)
        .confirm_durable();
    log.image.0.retain(|number, _| *number >= first);
    log.writer.unindex_segments_before(first);
    let mut superblock = superblock();
    superblock.first_segment = next.superblock().first_segment;
    superblock.snapshot = next.superblock().snapshot;
    superblock
}

fn recover(image: &DiskImage, superblock: &Superblock, whole: u64) -> Result<LogTail, LogDamage> {
    let whole = Slot::new(whole);
    image.recover_above(
        superblock,
        SnapshotFloor::from_snapshots(superblock, whole, whole).unwrap(),
    )
}

/// Whether the recovered log matches the model above `floor`.
fn is_equal_to_model(recovered: &RecoveredState, model: &LogModel, floor: u64) -> bool {
    let decided = model.decided_upto().max(Slot::new(floor));
    let mut accepted = model.accepted();
    accepted.retain(|held| held.slot > decided);
    recovered.decided == decided && recovered.accepted == accepted
}

/// Checks that every decided slot above `floor` is loaded as it was written.
fn assert_loads_decided(log: &WrittenLog, floor: u64) {
    let mut next = Slot::new(floor + 1);
    while next <= log.model.decided_upto() {
        let mut plan = log
            .writer
            .slot_index()
            .plan_read(next, log.model.decided_upto());
        while let Some(piece) = plan.next_piece() {
            let from = piece.offset as usize;
            let bytes = &log.image.0[&piece.segment][from..from + piece.len as usize];
            plan.collect_entries(&piece, bytes).unwrap();
        }
        let entries = plan.finish();
        assert!(!entries.is_empty(), "slot {next} is in the log");
        for found in entries {
            assert_eq!(log.model.best_value(next).unwrap().1, &found);
            next = next.next();
        }
    }
}

#[test]
fn what_is_above_the_snapshot_is_recovered_as_if_nothing_had_gone() {
    let mut rng = Rng::new(Seed::new(21));
    let mut removed = 0;
    for round in 0..60 {
        let slots = 20 + rng.below(60);
        let mut log = log_of(slots, &mut rng);
        let (mut below, mut number) = (0, log.last_record_number());
        for _ in 0..3 {
            let upto = below + rng.below(log.model.decided_upto().get() - below + 1);
            below = upto;
            let superblock = truncate(&mut log, Slot::new(upto));
            removed += superblock.first_segment.get() - 1;
            assert_loads_decided(&log, upto);
            // The snapshot may be newer than the one for which the log was truncated.
            let whole = upto + rng.below(log.model.decided_upto().get() - upto + 3);
            let tail = recover(&log.image, &superblock, whole).unwrap();
            let (recovered, writer) = tail.confirm_durable();
            assert!(
                is_equal_to_model(&recovered, &log.model, whole),
                "round {round}"
            );
            // The log continues with the writer that wrote it, or after a restart.
            if rng.below(2) == 0 {
                log.writer = writer;
                number = RecordNo::default();
            }
            log.set_last_record_number(number);
            let next = log.model.highest_slot().max(whole) + 1;
            log.append(accepted(2, next, entry(next, 3, 900)));
            log.sync();
            number = log.last_record_number();
            assert_loads_decided(&log, whole);
        }
    }
    assert!(removed > 50, "{removed} segments were removed");
}

#[test]
fn only_segments_without_a_record_above_go() {
    let mut rng = Rng::new(Seed::new(22));
    let mut log = log_of(40, &mut rng);
    let last = log.writer.current_segment();
    for upto in 0..=40 {
        let upto = Slot::new(upto);
        let first = log.writer.first_needed_segment(upto);
        assert!(first <= last, "the segment that is written to stays");
        for group in log.groups.iter().filter(|group| group.segment < first) {
            let slots = log.slots_of(group);
            assert!(slots.iter().all(|slot| *slot <= upto), "{upto}: {slots:?}");
        }
    }
    assert!(log.writer.first_needed_segment(Slot::new(40)) >= last.before());
    // A late acceptance of a high slot keeps everything from its segment on.
    log.append(accepted(3, 90, entry(90, 1, 10)));
    log.sync();
    let segment = log.writer.current_segment();
    while log.writer.current_segment() <= segment.next() {
        log.append(accepted(3, 41, entry(41, 1, 5000)));
        log.sync();
    }
    assert_eq!(log.writer.first_needed_segment(Slot::new(89)), segment);
    assert!(log.writer.first_needed_segment(Slot::new(90)) > segment);
}

/// The group that starts a segment may not be synced yet, so the log can't begin with it.
#[test]
fn a_segment_that_was_just_opened_is_not_the_first() {
    let mut log = WrittenLog::new();
    let mut slot = 0;
    while log.writer.current_segment() == SegmentNo::new(1) {
        slot += 1;
        log.append(accepted(1, slot, entry(slot, 9, 5000)));
        log.sync();
    }
    let all = Slot::new(slot);
    assert_eq!(log.writer.first_needed_segment(all), SegmentNo::new(1));
    log.write_trailing_seal();
    assert_eq!(log.writer.first_needed_segment(all), SegmentNo::new(2));
}

#[test]
fn a_log_above_no_snapshot_is_refused_with_the_one_that_is_missing() {
    let mut rng = Rng::new(Seed::new(23));
    let mut log = log_of(60, &mut rng);
    let superblock = truncate(&mut log, Slot::new(40));
    for whole in [0, 39] {
        let whole = Slot::new(whole);
        let missing = SnapshotMissing {
            needed: Slot::new(40),
            found: whole,
        };
        let floor = SnapshotFloor::from_snapshots(&superblock, whole, whole);
        assert_eq!(floor.unwrap_err(), missing);
    }
    assert!(SnapshotFloor::from_snapshots(&superblock, Slot::new(40), Slot::new(40)).is_ok());
}

/// An older snapshot is not enough, even if the log continues from it. The newer one may have
/// skipped entries that were never chosen.
#[test]
fn a_snapshot_that_has_a_name_must_be_whole() {
    let superblock = superblock();
    let missing = SnapshotMissing {
        needed: Slot::new(30),
        found: Slot::new(10),
    };
    let floor = SnapshotFloor::from_snapshots(&superblock, Slot::new(10), Slot::new(30));
    assert_eq!(floor.unwrap_err(), missing);
}

/// By the log, some slots are decided that neither the log nor the snapshot has.
#[test]
fn a_hole_between_the_snapshot_and_what_is_decided_is_refused() {
    let mut log = WrittenLog::new();
    for slot in [1, 2, 3, 8, 9] {
        log.append(accepted(1, slot, entry(slot, 9, 10)));
    }
    log.append(Record::DecidedHint { upto: Slot::new(9) });
    log.sync();
    let superblock = superblock();
    for whole in [0, 3, 6] {
        let damage = recover(&log.image, &superblock, whole).unwrap_err();
        let upto = Slot::new(9);
        assert_eq!(damage.problem, DamageKind::SlotMissing { upto }, "{whole}");
    }
    for whole in [7, 9, 20] {
        let (recovered, _) = recover(&log.image, &superblock, whole)
            .unwrap()
            .confirm_durable();
        assert_eq!(recovered.decided, Slot::new(whole.max(9)));
    }
}

#[test]
fn the_first_segment_that_is_left_is_believed_only_whole() {
    let mut rng = Rng::new(Seed::new(25));
    let mut log = log_of(60, &mut rng);
    let superblock = truncate(&mut log, Slot::new(40));
    let first = superblock.first_segment;
    assert!(first > SegmentNo::new(1));
    let group = log.groups.iter().find(|group| group.segment == first);
    let group = group.unwrap().clone();
    for byte in (0..group.bytes.len()).step_by(37) {
        let mut image = log.image.clone();
        image.segment(first)[byte] ^= 1 << (byte % 8);
        let damage = recover(&image, &superblock, 40).unwrap_err();
        assert_eq!(damage.segment, first, "byte {byte}: {damage}");
    }
    // The first segment is never dropped as torn: the log was only truncated to it because it was
    // synced.
    let mut only = DiskImage::default();
    only.segment(first).fill(0);
    let damage = recover(&only, &superblock, 40).unwrap_err();
    assert_eq!(damage.problem, DamageKind::Missing);
    only.store_atoms(&group, |atom| atom != 9);
    let damage = recover(&only, &superblock, 40).unwrap_err();
    assert_eq!(damage.segment, first);
    // Nor can another segment replace it, or a later one stand without it.
    let mut without = log.image.clone();
    without.0.remove(&first);
    let damage = recover(&without, &superblock, 40).unwrap_err();
    assert_eq!(
        (damage.segment, damage.problem),
        (first, DamageKind::Missing)
    );
    let mut later = superblock.clone();
    later.first_segment = first.next();
    let moved = log.image.0.remove(&first).unwrap();
    log.image.0.insert(first.next(), moved);
    assert!(recover(&log.image, &later, 40).is_err());
}

#[test]
fn segments_that_were_to_go_are_not_read() {
    let mut rng = Rng::new(Seed::new(26));
    let mut log = log_of(60, &mut rng);
    let whole_image = log.image.clone();
    let superblock = truncate(&mut log, Slot::new(40));
    // The superblock was written, but the power failed before a file was removed.
    let mut left = whole_image;
    left.segment(SegmentNo::new(1)).fill(0xee);
    let (recovered, _) = recover(&left, &superblock, 40).unwrap().confirm_durable();
    assert!(is_equal_to_model(&recovered, &log.model, 40));
}

#[test]
fn the_superblock_remembers_what_was_relied_on() {
    let change = durable_superblock().begin_log_truncation(SegmentNo::new(3), Slot::new(77));
    let copies: Vec<_> = change.writes().iter().map(|write| &*write.bytes).collect();
    assert_eq!(
        copies[0][112..128],
        [3, 0, 0, 0, 0, 0, 0, 0, 77, 0, 0, 0, 0, 0, 0, 0]
    );
    let opened = open([copies[0], copies[1], copies[2], copies[3]], Duration::ZERO).unwrap();
    let superblock = opened.superblock();
    assert_eq!(superblock.first_segment, SegmentNo::new(3));
    assert_eq!(superblock.snapshot, Slot::new(77));
}

#[test]
#[should_panic(expected = "what was removed from the log does not come back")]
fn what_was_removed_does_not_come_back() {
    let durable = durable_superblock()
        .begin_log_truncation(SegmentNo::new(3), Slot::new(77))
        .confirm_durable();
    let _ = durable.begin_log_truncation(SegmentNo::new(2), Slot::new(80));
}
