//! The log after a crash, after damage, and with random bytes.

use self::disk_image::DiskImage;
use self::model::{LogContent, ModelLog};
use crate::input_choices::Choices;
use tenure_core::base::ids::{SegmentNo, Slot};
use tenure_core::wal::ATOM_BYTES;
use tenure_core::wal::recovery::{LogTail, TailVerdict};

mod disk_image;
mod forged_segment;
mod model;

/// The first byte chooses the test. The next bytes choose what was written before, and the last
/// ones where the damage is.
pub fn wal(bytes: &[u8]) {
    let mut choices = Choices::new(bytes);
    match choices.byte() {
        5 => check_truncated_log(&mut choices),
        kind => match kind % 5 {
            0 => check_power_cut(&mut choices),
            1 => check_bit_rot(&mut choices),
            2 => check_arbitrary_damage(&mut choices),
            3 => forged_segment::check_forged_segment(&mut choices),
            _ => check_raw_segment(choices.rest()),
        },
    }
}

/// The power failed while the last group was stored, so any of its 512-byte sectors may be missing.
/// Recovery always succeeds, and returns the group as a whole or not at all.
fn check_power_cut(choices: &mut Choices<'_>) {
    let mut log = ModelLog::random(choices);
    let Some(last) = log.groups.last().cloned() else {
        return;
    };
    let at = usize::try_from(last.offset).expect("a segment fits memory");
    let segment = log.image.segment_mut(last.segment);
    let mut whole = true;
    let mut mask = 0;
    for (index, atom) in last.bytes.chunks(ATOM_BYTES).enumerate() {
        if index % 8 == 0 {
            mask = choices.byte();
        }
        if mask >> (index % 8) & 1 == 1 {
            whole &= atom.iter().all(|byte| *byte == 0);
            let from = at + index * ATOM_BYTES;
            segment[from..from + ATOM_BYTES].fill(0);
        }
    }
    let expected = log.expected_content(log.groups.len() - usize::from(!whole));
    let tail = log.image.recover().expect("a power cut is survived");
    let (content, _) = check_recovered_and_continue(&mut log, tail);
    assert_eq!(
        content, expected,
        "the last group is there, or nothing of it"
    );
}

/// Some bits are flipped. Only the last group may be mistaken for one that was never synced.
fn check_bit_rot(choices: &mut Choices<'_>) {
    let mut log = ModelLog::random(choices);
    for _ in 0..=choices.below(3) {
        let segment = log.image.segment_mut(pick_segment(choices, &log.image));
        let at = choices.below(segment.len());
        segment[at] ^= 1 << choices.below(8);
    }
    let written = log.groups.len();
    if let Ok(tail) = log.image.recover() {
        let (_, groups) = check_recovered_and_continue(&mut log, tail);
        assert!(
            groups + 1 >= written,
            "{groups} of {written} groups are left"
        );
    }
}

/// The beginning of the log was removed, and a snapshot replaces it. Recovery returns the rest as
/// if the log were complete. If it is damaged, recovery returns a prefix or refuses.
fn check_truncated_log(choices: &mut Choices<'_>) {
    let mut log = ModelLog::random(choices);
    let expected = log.expected_content(log.groups.len());
    let below = |choices: &mut Choices<'_>, slot: Slot| {
        let bound = usize::try_from(slot.get()).expect("slots are few");
        u64::try_from(choices.below(bound + 1)).expect("it is small")
    };
    let upto = Slot::new(below(choices, expected.last_decided_slot()));
    let floor = Slot::new(upto.get() + u64::from(choices.byte() % 4));
    let superblock = log.truncate(upto);
    let rots = choices.byte() % 4 == 3;
    if rots {
        let last = log.image.last_segment();
        let segment = log.image.segment_mut(last);
        let at = choices.below(segment.len());
        segment[at] ^= 1 << choices.below(8);
    }
    let found = log.image.recover_above_snapshot(&superblock, floor);
    let tail = match found {
        Ok(tail) => tail,
        Err(damage) => {
            assert!(rots, "nothing is wrong with it: {damage}");
            return;
        }
    };
    log.image.repair_tail(&tail);
    let found = LogContent::from_recovered(tail.confirm_durable().0);
    let mut groups = (0..=log.groups.len()).rev();
    let groups = groups.find(|groups| log.expected_content(*groups).above_snapshot(floor) == found);
    let groups = groups.expect("what is believed was written, with all that was before it");
    assert!(rots || groups == log.groups.len(), "all of it is there");
}

fn pick_segment(choices: &mut Choices<'_>, image: &DiskImage) -> SegmentNo {
    SegmentNo::new(1 + u64::from(choices.byte()) % image.last_segment().get())
}

/// Bytes were overwritten, copied or lost. Recovery returns only states that existed at some time.
fn check_arbitrary_damage(choices: &mut Choices<'_>) {
    let mut log = ModelLog::random(choices);
    for _ in 0..=choices.below(8) {
        let number = pick_segment(choices, &log.image);
        let bytes = log.image.segment_mut(number);
        let at = choices.below(bytes.len());
        let len = choices.below(8192).min(bytes.len() - at);
        match choices.byte() % 5 {
            0 => bytes[at..at + len].fill(0),
            1 => bytes[at..at + len].fill(choices.byte()),
            2 => bytes[at] ^= choices.byte(),
            3 => {
                let copy = bytes[at..at + len].to_vec();
                let other = pick_segment(choices, &log.image);
                let to = log.image.segment_mut(other);
                let at = choices.below(to.len());
                let len = len.min(to.len() - at);
                to[at..at + len].copy_from_slice(&copy[..len]);
            }
            _ => log.image.remove_segment(number),
        }
    }
    if let Ok(tail) = log.image.recover() {
        check_recovered_and_continue(&mut log, tail);
    }
}

/// A segment that begins with these bytes.
fn check_raw_segment(bytes: &[u8]) {
    let mut image = DiskImage::fresh();
    let segment = image.segment_mut(SegmentNo::new(1));
    let len = bytes.len().min(segment.len());
    segment[..len].copy_from_slice(&bytes[..len]);
    if let Ok(tail) = image.recover() {
        image.repair_tail(&tail);
        let clean = image.recover().expect("what was settled is clean");
        assert_eq!(
            clean.verdict,
            TailVerdict::Clean,
            "settled once and for all"
        );
        assert_eq!(
            LogContent::from_recovered(clean.confirm_durable().0),
            LogContent::from_recovered(tail.confirm_durable().0)
        );
    }
}

/// Continues after a recovery. The recovered state must be that of some first groups, it can be
/// loaded, and new records follow it. Returns the state and the number of groups.
fn check_recovered_and_continue(log: &mut ModelLog, tail: LogTail) -> (LogContent, usize) {
    assert!(
        tail.verdict == TailVerdict::Clean || tail.zero.is_some(),
        "what is dropped is set to zero"
    );
    log.image.repair_tail(&tail);
    let (recovered, writer) = tail.confirm_durable();
    let content = LogContent::from_recovered(recovered);
    let groups = (0..=log.groups.len()).rev();
    let groups = groups
        .into_iter()
        .find(|groups| log.expected_content(*groups) == content);
    let groups = groups.expect("what is believed was written, with all that was before it");
    log.continue_after_groups(groups, writer);
    log.check_decided_slots_load(&content);
    log.append_record_and_seal(&content);
    let again = log.image.recover().expect("the log goes on where it ended");
    assert_eq!(again.verdict, TailVerdict::Clean, "and ends with a seal");
    assert_eq!(
        LogContent::from_recovered(again.confirm_durable().0),
        log.expected_content(log.groups.len())
    );
    (content, groups)
}
