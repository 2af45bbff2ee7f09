//! The rules of the whole module: what was synced is recovered. What was not synced is dropped or
//! kept as a whole. Damage is refused with its position.

mod truncated;

use super::damage::DamageKind;
use super::recovery::TailVerdict;
use super::testing::{
    DiskImage, LogModel, WrittenLog, accepted, ballot, entry, matches_model, superblock,
};
use super::{ATOM_BYTES, SECTOR_BYTES};
use crate::base::ids::{Epoch, NodeId, RecordNo, Seed, SegmentNo, Slot};
use crate::base::rng::Rng;
use crate::base::time::ClusterTime;
use crate::config::{Membership, Role, Seat};
use crate::entry::{Entry, EntryKind, LeadershipStart};
use crate::replica::durable_state::Record;
use alloc::vec::Vec;
use bytes::Bytes;

/// Returns a log of random records in random groups, and the number of records in the last group.
fn random_log(rng: &mut Rng) -> (WrittenLog, usize) {
    let mut log = WrittenLog::new();
    let mut last = 0;
    let (mut top, mut decided) = (0_u64, 0_u64);
    for _ in 0..=rng.below(8) {
        for _ in 0..=rng.below(5) {
            let size = match rng.below(4) {
                0 => rng.below(9000),
                _ => rng.below(700),
            };
            let fill = if rng.below(2) == 0 {
                0
            } else {
                rng.below(256) as u8
            };
            let round = 1 + rng.below(4);
            // Only one value for each slot and ballot, as in the protocol.
            let slot = 1 + decided + rng.below(top - decided + 1);
            let value = entry(slot * 100 + round, fill, size as usize);
            match rng.below(8) {
                0 if top > decided => {
                    decided += 1 + rng.below(top - decided);
                    log.append(Record::DecidedHint {
                        upto: Slot::new(decided),
                    });
                }
                1 => {
                    top = top.max(slot);
                    log.append(Record::Decided {
                        slot: Slot::new(slot),
                        entry: entry(slot, 7, 40),
                    });
                }
                _ => {
                    top = top.max(slot);
                    let mine = accepted(round, slot, value);
                    let clash = |r: &&Record| {
                        matches!((r, &mine),
                        (Record::Accepted { ballot: a, slot: s, .. }, Record::Accepted { ballot: b, slot: t, .. }) if a == b && s == t)
                    };
                    let known = log.model.records.iter().chain(&log.buffered).find(clash);
                    let record = known.cloned().unwrap_or(mine);
                    log.append(record);
                }
            }
        }
        last = log.buffered.len();
        log.sync();
        if rng.below(3) == 0 {
            log.write_trailing_seal();
            last = 0;
        }
    }
    (log, last)
}

#[test]
fn what_was_synced_is_recovered() {
    let mut rng = Rng::new(Seed::new(1));
    for round in 0..100 {
        let (log, _) = random_log(&mut rng);
        let tail = log.image.recover().unwrap();
        assert_eq!(tail.verdict, TailVerdict::Clean, "round {round}");
        assert!(matches_model(tail, &log.model), "round {round}");
    }
}

/// Recovers an image in which some atoms of `group` were not stored, and continues from there.
fn crash_and_recover(
    image: &DiskImage,
    model: &LogModel,
    group: &super::writer::WriteGroup,
    whole: &LogModel,
    lost: &[usize],
) {
    let mut torn = image.clone();
    torn.store_atoms(group, |atom| !lost.contains(&atom));
    let full = |atom: &usize| {
        let from = atom * ATOM_BYTES;
        group.bytes[from..from + ATOM_BYTES]
            .iter()
            .any(|byte| *byte != 0)
    };
    let differs = lost.iter().any(full);
    let mut stored = (0..group.bytes.len() / ATOM_BYTES).filter(|atom| !lost.contains(atom));
    let nothing = !stored.any(|atom| full(&atom));
    let tail = torn
        .recover()
        .unwrap_or_else(|damage| panic!("lost {lost:?}: {damage}"));
    assert_eq!(
        tail.verdict == TailVerdict::Clean,
        !differs || nothing,
        "lost {lost:?}: {:?}",
        tail.verdict
    );
    let expected = if differs { model } else { whole };
    torn.apply_recovery(&tail);
    let (recovered, mut writer) = tail.confirm_durable();
    assert_eq!(recovered.decided, expected.decided_upto(), "lost {lost:?}");
    assert_eq!(recovered.accepted, expected.accepted(), "lost {lost:?}");
    // The log continues at the point where it was cut off.
    let mut more = expected.clone();
    let record = accepted(50, expected.decided_upto().get() + 1, entry(5, 5, 600));
    writer.append(RecordNo::new(1), &record).unwrap();
    more.records.push(record);
    torn.store(&writer.seal().unwrap());
    torn.store(&writer.make_trailing_seal().unwrap());
    assert!(
        matches_model(torn.recover().unwrap(), &more),
        "lost {lost:?}"
    );
}

#[test]
fn a_group_that_was_not_synced_is_there_whole_or_not_at_all() {
    let mut rng = Rng::new(Seed::new(2));
    for _ in 0..12 {
        let (log, records) = random_log(&mut rng);
        let (image, model, group) = log.split_last_group(records);
        let atoms = group.bytes.len() / ATOM_BYTES;
        let mut images: Vec<Vec<usize>> = (0..atoms).map(|atom| Vec::from([atom])).collect();
        images.extend((0..=atoms).map(|cut| (cut..atoms).collect()));
        images.extend((0..=atoms).map(|cut| (0..cut).collect()));
        for _ in 0..40 {
            let (mask, more) = (rng.next(), rng.next());
            let chosen = |atom: &usize| (mask & more) >> (atom % 64) & 1 == 1;
            images.push((0..atoms).filter(chosen).collect());
        }
        for lost in &images {
            crash_and_recover(&image, &model, &group, &log.model, lost);
        }
    }
}

#[test]
fn every_image_of_one_sector_is_recovered() {
    let mut log = WrittenLog::new();
    log.append(accepted(1, 1, entry(1, 9, 100)));
    log.sync();
    log.append(accepted(1, 2, entry(2, 0, 1500)));
    log.append(accepted(2, 1, entry(3, 8, 60)));
    log.sync();
    let (image, model, group) = log.split_last_group(2);
    assert_eq!(group.bytes.len(), SECTOR_BYTES);
    for mask in 0..256_usize {
        let lost: Vec<usize> = (0..8).filter(|atom| mask >> atom & 1 == 1).collect();
        crash_and_recover(&image, &model, &group, &log.model, &lost);
    }
}

#[test]
fn every_image_of_a_segments_first_group_is_recovered() {
    let mut log = WrittenLog::new();
    log.append(accepted(1, 1, entry(1, 0, 1200)));
    log.sync();
    let (image, model, group) = log.split_last_group(1);
    assert_eq!((group.offset, group.bytes.len()), (0, 2 * SECTOR_BYTES));
    for mask in 0..1 << 16 {
        if mask % 211 != 0 {
            continue;
        }
        let lost: Vec<usize> = (0..16).filter(|atom| mask >> atom & 1 == 1).collect();
        crash_and_recover(&image, &model, &group, &log.model, &lost);
    }
}

/// Stores that were interrupted in the middle of an atom: the process was killed while the kernel
/// copied the group. The first eight bytes are stored last.
#[test]
fn a_group_whose_stores_were_cut_off_is_dropped() {
    let mut log = WrittenLog::new();
    log.append(accepted(1, 1, entry(1, 9, 100)));
    log.sync();
    log.append(accepted(1, 2, entry(2, 9, 3000)));
    log.sync();
    let (image, model, group) = log.split_last_group(1);
    let mut cut_off = group.bytes.to_vec();
    cut_off[..8].fill(0);
    for len in (8..=cut_off.len()).step_by(11) {
        let mut torn = image.clone();
        let at = group.offset as usize;
        torn.segment(group.segment)[at..at + len].copy_from_slice(&cut_off[..len]);
        let tail = torn
            .recover()
            .unwrap_or_else(|damage| panic!("after {len} bytes: {damage}"));
        assert!(matches_model(tail, &model), "after {len} bytes");
    }
}

/// Flips each byte of each group in turn. Recovery must name the segment and a byte of the group.
fn flip_everywhere(log: &WrittenLog, step: usize) {
    let mut image = log.image.clone();
    for group in &log.groups {
        let at = group.offset as usize;
        for byte in (at..at + group.bytes.len()).step_by(step) {
            let bit = 1 << (byte % 8);
            image.segment(group.segment)[byte] ^= bit;
            let result = image.recover();
            image.segment(group.segment)[byte] ^= bit;
            let Err(damage) = result else {
                panic!(
                    "byte {byte} of segment {} was flipped, unseen",
                    group.segment
                );
            };
            assert_eq!(damage.segment, group.segment, "byte {byte}: {damage}");
            let offset = damage.offset as usize;
            assert!(
                (at..at + group.bytes.len()).contains(&offset) && offset <= byte,
                "byte {byte} in {at}..: {damage}"
            );
        }
    }
}

#[test]
fn a_flipped_bit_in_any_synced_group_is_refused() {
    let mut log = WrittenLog::new();
    log.append(accepted(1, 1, entry(1, 9, 100)));
    log.sync();
    log.append(accepted(1, 2, entry(2, 0, 2600)));
    log.append(accepted(2, 1, entry(3, 8, 60)));
    log.sync();
    log.append(Record::DecidedHint { upto: Slot::new(1) });
    log.sync();
    // As the last group, first without a trailing seal and then with one.
    log.append(accepted(2, 3, entry(3, 0, 3000)));
    log.sync();
    flip_everywhere(&log, 31);
    log.write_trailing_seal();
    flip_everywhere(&log, 31);
}

#[test]
fn a_flipped_bit_in_any_segment_is_refused() {
    let mut rng = Rng::new(Seed::new(3));
    let (log, _) = (0..)
        .map(|_| random_log(&mut rng))
        .find(|(log, _)| log.image.0.len() > 2)
        .unwrap();
    flip_everywhere(&log, 509);
}

#[test]
fn the_slot_of_a_damaged_record_is_named() {
    let mut log = WrittenLog::new();
    log.append(accepted(1, 1, entry(1, 9, 100)));
    log.append(accepted(1, 2, entry(2, 9, 100)));
    log.sync();
    log.write_trailing_seal();
    let group = log.groups[0].clone();
    let second = SECTOR_BYTES + 80 + 120 + 4;
    // The header, whose slot is then only known from the seal, and the payload.
    for byte in [second + 30, second + 100] {
        let mut image = log.image.clone();
        image.segment(group.segment)[byte] ^= 1;
        let damage = image.recover().unwrap_err();
        assert_eq!(damage.slot, Some(Slot::new(2)), "{damage}");
    }
    // Both header and seal are lost. The next group's seal repeats what they said.
    let mut image = log.image.clone();
    image.segment(group.segment)[second + 30] ^= 1;
    image.segment(group.segment)[2 * SECTOR_BYTES - 60] ^= 1;
    let damage = image.recover().unwrap_err();
    assert_eq!(damage.slot, Some(Slot::new(2)), "{damage}");
}

#[test]
fn an_acknowledged_group_that_was_lost_is_missed() {
    let mut log = WrittenLog::new();
    for slot in 1..=2 {
        log.append(accepted(1, slot, entry(slot, 9, 100)));
        log.sync();
    }
    log.write_trailing_seal();
    let lost = &log.groups[1];
    let at = lost.offset as usize;
    log.image.segment(lost.segment)[at..at + lost.bytes.len()].fill(0);
    let damage = log.image.recover().unwrap_err();
    assert_eq!((damage.segment, damage.offset), (lost.segment, lost.offset));
}

#[test]
fn a_lost_group_at_the_end_of_a_segment_is_missed_there() {
    let mut log = WrittenLog::new();
    while log.image.0.len() < 2 {
        let slot = log.model.records.len() as u64 + 1;
        log.append(accepted(1, slot, entry(slot, 9, 5000)));
        log.sync();
    }
    let first = SegmentNo::new(1);
    let mut groups = log.groups.iter().rev();
    let lost = groups.find(|group| group.segment == first).unwrap();
    let at = lost.offset as usize;
    log.image.segment(first)[at..at + lost.bytes.len()].fill(0);
    let damage = log.image.recover().unwrap_err();
    assert_eq!((damage.segment, damage.offset), (first, lost.offset));
}

/// A group that lost an atom after it was synced. Of the group after it, only the middle of a
/// payload was stored: no header shows it, but some bytes are there.
#[test]
fn a_group_with_anything_after_it_was_synced() {
    let mut log = WrittenLog::new();
    log.append(accepted(1, 1, entry(1, 9, 1000)));
    log.sync();
    log.append(accepted(1, 2, entry(2, 9, 3000)));
    log.sync();
    let (mut image, _, torn) = log.split_last_group(1);
    image.store_atoms(&torn, |atom| atom == 3);
    let hurt = &log.groups[0];
    let at = hurt.offset as usize + SECTOR_BYTES + ATOM_BYTES;
    image.segment(hurt.segment)[at..at + ATOM_BYTES].fill(0);
    let damage = image.recover().unwrap_err();
    assert_eq!((damage.segment, damage.offset), (hurt.segment, 4096));
}

#[test]
fn a_missing_or_empty_segment_is_named() {
    let mut log = WrittenLog::new();
    while log.image.0.len() < 3 {
        let slot = log.model.records.len() as u64 + 1;
        log.append(accepted(1, slot, entry(slot, 9, 5000)));
        log.sync();
    }
    for number in [1, 2].map(SegmentNo::new) {
        let mut without = log.image.clone();
        without.0.remove(&number);
        let damage = without.recover().unwrap_err();
        assert_eq!(
            (damage.segment, damage.problem),
            (number, DamageKind::Missing)
        );
        let mut empty = log.image.clone();
        empty.segment(number).fill(0);
        let damage = empty.recover().unwrap_err();
        let used = number.next();
        assert_eq!(damage.segment, number);
        assert_eq!(damage.problem, DamageKind::EmptyBefore { used });
    }
    let nothing = DiskImage::default().recover().unwrap_err();
    assert_eq!(nothing.problem, DamageKind::Missing);
}

#[test]
fn a_torn_end_of_a_segment_that_is_not_the_last_is_damage() {
    let mut log = WrittenLog::new();
    while log.image.0.len() < 2 {
        let slot = log.model.records.len() as u64 + 1;
        log.append(accepted(1, slot, entry(slot, 9, 5000)));
        log.sync();
    }
    let last = log
        .groups
        .iter()
        .rev()
        .find(|group| group.segment == SegmentNo::new(1))
        .unwrap();
    let at = last.offset as usize;
    log.image.segment(last.segment)[at + 512..at + 1024].fill(0);
    let damage = log.image.recover().unwrap_err();
    assert_eq!((damage.segment, damage.offset), (last.segment, last.offset));
}

#[test]
fn a_record_above_the_promise_means_that_the_superblock_was_lost() {
    let mut log = WrittenLog::new();
    log.append(accepted(99, 1, entry(1, 1, 10)));
    log.sync();
    assert!(log.image.recover().is_ok());
    let mut old = superblock();
    old.promised = ballot(98);
    let damage = log.image.recover_with(&old).unwrap_err();
    assert!(
        matches!(damage.problem, DamageKind::PromiseLost { .. }),
        "{damage}"
    );
    assert_eq!(damage.slot, Some(Slot::new(1)));
}

#[test]
fn another_logs_segment_is_refused() {
    let mut log = WrittenLog::new();
    log.append(accepted(1, 1, entry(1, 1, 10)));
    log.sync();
    let mut other = superblock();
    other.identity.incarnation = crate::base::ids::Incarnation::new(1);
    let damage = log.image.recover_with(&other).unwrap_err();
    assert_eq!(
        damage.problem,
        DamageKind::SegmentHeader("it belongs to another log")
    );
}

#[test]
fn the_highest_ballot_wins_and_never_the_last_record() {
    let mut log = WrittenLog::new();
    log.append(accepted(5, 1, entry(5, 1, 10)));
    log.append(accepted(2, 1, entry(2, 1, 10)));
    log.sync();
    let (recovered, _) = log.image.recover().unwrap().confirm_durable();
    assert_eq!(recovered.accepted[0].ballot, Some(ballot(5)));
    log.append(Record::Decided {
        slot: Slot::new(1),
        entry: entry(2, 1, 10),
    });
    log.append(accepted(9, 1, entry(2, 1, 10)));
    log.sync();
    let (recovered, _) = log.image.recover().unwrap().confirm_durable();
    assert_eq!(recovered.accepted[0].ballot, None);
    assert_eq!(recovered.accepted[0].entry, entry(2, 1, 10));
}

/// A later leader proposes the start of an earlier one again, and decided entries stay in the log.
/// Still only the latest start counts.
#[test]
fn the_log_names_the_latest_leader_start_also_below_what_is_decided() {
    let start =
        |round| Entry::leader_start(ballot(round), ClusterTime::from_nanos(round), &Bytes::new());
    let mut log = WrittenLog::new();
    log.append(accepted(1, 1, start(1)));
    log.append(accepted(2, 1, start(1)));
    log.append(accepted(2, 2, start(2)));
    log.append(accepted(3, 1, start(1)));
    log.append(accepted(3, 3, entry(3, 1, 10)));
    log.append(Record::DecidedHint { upto: Slot::new(2) });
    log.sync();
    let (recovered, _) = log.image.recover().unwrap().confirm_durable();
    assert_eq!(recovered.decided, Slot::new(2));
    let (ballot, slot) = (ballot(2), Slot::new(2));
    assert_eq!(recovered.started, LeadershipStart { ballot, slot });
}

/// Agreed time depends on the leader that a server followed last, even if all entries accepted from
/// that leader are decided. Entries that the server only learned as decided do not count.
#[test]
fn the_log_names_the_last_followed_leader_also_below_what_is_decided() {
    let mut log = WrittenLog::new();
    log.append(accepted(4, 1, entry(4, 1, 10)));
    log.append(accepted(4, 2, entry(4, 2, 10)));
    log.append(Record::DecidedHint { upto: Slot::new(2) });
    log.append(Record::Decided {
        slot: Slot::new(3),
        entry: entry(7, 3, 10),
    });
    log.sync();
    let (recovered, _) = log.image.recover().unwrap().confirm_durable();
    assert_eq!(recovered.decided, Slot::new(2));
    assert_eq!(recovered.followed, Some(ballot(4)));
}

/// A server may write a hint between two epochs. Without the stop-sign, a restart would leave it in
/// the epoch that has ended.
#[test]
fn the_log_names_the_last_decided_stop_sign_below_the_hint() {
    let stop_sign = |epoch, slot| {
        let seat = Seat {
            node: NodeId::new(1),
            role: Role::Voter,
        };
        let next = Membership::new(Epoch::new(epoch), Slot::new(slot), alloc::vec![seat]).unwrap();
        Entry::new(EntryKind::Stop, ClusterTime::ZERO, &[next.encode()])
    };
    let mut log = WrittenLog::new();
    log.append(accepted(1, 1, stop_sign(2, 1)));
    log.append(accepted(1, 2, stop_sign(3, 2)));
    log.append(Record::DecidedHint { upto: Slot::new(2) });
    // One stop-sign is replaced before it is decided, and another one is undecided.
    log.append(accepted(1, 3, stop_sign(4, 3)));
    log.append(accepted(2, 3, entry(2, 1, 10)));
    log.append(accepted(2, 4, stop_sign(4, 4)));
    log.append(Record::DecidedHint { upto: Slot::new(3) });
    log.sync();
    let (recovered, _) = log.image.recover().unwrap().confirm_durable();
    assert_eq!(recovered.stop_sign, Some(stop_sign(3, 2)));
}

/// A machine that starts empty is told how much it is going to apply.
#[test]
fn the_log_says_how_much_of_it_is_to_be_applied() {
    let mut log = WrittenLog::new();
    let entries = [10, 20, 30].map(|len| entry(4, 1, len));
    for (slot, entry) in (1..).zip(&entries) {
        log.append(accepted(4, slot, entry.clone()));
    }
    log.sync();
    let bytes = |entries: &[Entry]| -> u64 {
        let lens = entries.iter().map(|entry| entry.bytes().len());
        lens.sum::<usize>().try_into().unwrap()
    };
    let (recovered, _) = log.image.recover().unwrap().confirm_durable();
    assert_eq!(recovered.bytes, bytes(&entries));
}

#[test]
fn two_values_under_one_ballot_are_refused() {
    let mut log = WrittenLog::new();
    log.append(accepted(5, 1, entry(5, 1, 10)));
    log.append(accepted(5, 1, entry(5, 2, 10)));
    log.sync();
    let damage = log.image.recover().unwrap_err();
    assert!(
        matches!(damage.problem, DamageKind::TwoValues { .. }),
        "{damage}"
    );
}

#[test]
fn a_decided_slot_that_the_log_does_not_hold_is_refused() {
    let mut log = WrittenLog::new();
    log.append(accepted(1, 1, entry(1, 1, 10)));
    log.append(accepted(1, 3, entry(3, 1, 10)));
    log.append(Record::DecidedHint { upto: Slot::new(3) });
    log.sync();
    let damage = log.image.recover().unwrap_err();
    let upto = Slot::new(3);
    assert_eq!(damage.problem, DamageKind::SlotMissing { upto });
}
