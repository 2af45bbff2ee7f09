//! The four copies of the superblock.

use crate::input_choices::Choices;
use crate::memory_limit;
use bytes::Bytes;
use std::time::Duration;
use tenure_core::base::hash::hash64;
use tenure_core::base::ids::{
    Ballot, Boot, ClusterId, Epoch, Incarnation, NodeId, Round, SegmentNo,
};
use tenure_core::wal::superblock::{
    COPIES, COPY_BYTES, COPY_STRIDE, DurableSuperblock, PendingSuperblock, Superblock, format, open,
};
use tenure_core::wal::{ATOM_BYTES, LogIdentity};

const STEPS_MAX: usize = 16;

/// The first byte chooses whether the others are a history or the bytes of copies.
pub fn superblock(bytes: &[u8]) {
    let mut choices = Choices::new(bytes);
    if choices.byte().is_multiple_of(2) {
        check_random_crash_sequence(&mut choices);
    } else {
        check_forged_copies(&mut choices);
    }
}

type SuperblockFile = [Vec<u8>; COPIES];

fn open_superblock(
    file: &SuperblockFile,
) -> Result<PendingSuperblock, tenure_core::wal::superblock::SuperblockError> {
    let copies = [&*file[0], &*file[1], &*file[2], &*file[3]];
    memory_limit::with_memory_limit(COPIES * COPY_BYTES, 4, || open(copies, Duration::ZERO))
}

/// The copy to which a write goes.
fn copy_index(offset: u64) -> usize {
    usize::try_from(offset / COPY_STRIDE).expect("there are four copies")
}

fn write_all_copies(file: &mut SuperblockFile, pending: PendingSuperblock) -> DurableSuperblock {
    for write in pending.writes() {
        file[copy_index(write.offset)].copy_from_slice(&write.bytes);
    }
    pending.confirm_durable()
}

fn ballot(round: u64) -> Ballot {
    Ballot {
        epoch: Epoch::new(1),
        round: Round::new(round),
        node: NodeId::new(1),
    }
}

/// Promises, restarts, and a power failure during a change. A copy may be damaged afterwards.
fn check_random_crash_sequence(choices: &mut Choices<'_>) {
    let identity = LogIdentity {
        cluster: ClusterId([7; 16]),
        node: NodeId::new(1),
        incarnation: Incarnation::new(5),
    };
    let mut file = std::array::from_fn(|_| vec![0; COPY_BYTES]);
    let mut durable = write_all_copies(&mut file, format(identity, Bytes::from_static(b"three")));
    let mut round = 0;
    for _ in 0..choices.below(STEPS_MAX) {
        durable = if choices.byte() < 64 {
            let opened = open_superblock(&file).expect("four copies agree");
            write_all_copies(&mut file, opened)
        } else {
            round += 1 + choices.boundary_number() % 100;
            write_all_copies(&mut file, durable.begin_promise(ballot(round), None))
        };
    }
    let before = durable.superblock().clone();
    let change = if choices.byte() < 64 {
        open_superblock(&file).expect("four copies agree")
    } else {
        durable.begin_promise(ballot(round + 1), None)
    };
    simulate_torn_write(choices, &mut file, &change);
    let after = change.confirm_durable().superblock().clone();
    let rot = choices.byte();
    if rot < 128 {
        let at = (usize::from(rot) % COPIES, choices.below(COPY_BYTES));
        file[at.0][at.1] ^= 1 << choices.below(8);
    }
    match open_superblock(&file) {
        Ok(pending) => check_recovered(&mut file, pending, [&before, &after]),
        Err(error) => assert!(rot < 128, "a crash alone is survived: {error}"),
    }
}

/// Stores some of the writes, and some sectors of the next one.
fn simulate_torn_write(
    choices: &mut Choices<'_>,
    file: &mut SuperblockFile,
    change: &PendingSuperblock,
) {
    let done = choices.below(change.writes().len() + 1);
    for write in &change.writes()[..done] {
        file[copy_index(write.offset)].copy_from_slice(&write.bytes);
    }
    let (Some(write), stored) = (change.writes().get(done), choices.byte()) else {
        return;
    };
    let copy = &mut file[copy_index(write.offset)];
    for atom in 0..COPY_BYTES / ATOM_BYTES {
        if stored >> atom & 1 == 1 {
            let bytes = atom * ATOM_BYTES..(atom + 1) * ATOM_BYTES;
            copy[bytes.clone()].copy_from_slice(&write.bytes[bytes]);
        }
    }
}

/// Checks that the opened superblock is one of the two versions around the crash, with a new boot,
/// and that it stays.
fn check_recovered(
    file: &mut SuperblockFile,
    pending: PendingSuperblock,
    versions: [&Superblock; 2],
) {
    let durable = write_all_copies(file, pending);
    let now = durable.superblock();
    let known = versions.into_iter().find(|one| {
        (one.promised, one.boot.next()) == (now.promised, now.boot) && one.config == now.config
    });
    assert!(known.is_some(), "{now:?} comes after none of {versions:?}");
    let again = open_superblock(file)
        .expect("four copies agree")
        .confirm_durable();
    assert_eq!(again.superblock().promised, now.promised, "it stays");
    assert_eq!(
        again.superblock().boot,
        now.boot.next(),
        "boots are counted"
    );
}

/// Copies with random numbers and right checksums.
fn check_forged_copies(choices: &mut Choices<'_>) {
    let mut shared = vec![0; COPY_BYTES];
    shared[8..16].copy_from_slice(b"TNRSUPER");
    shared[24] = 1;
    for at in (32..128).step_by(8) {
        if choices.byte() % 2 == 1 {
            shared[at..at + 8].copy_from_slice(&choices.boundary_number().to_le_bytes());
        }
    }
    let file: SuperblockFile = std::array::from_fn(|index| {
        let mut copy = shared.clone();
        copy[16] = u8::try_from(index).expect("there are four");
        for _ in 0..choices.below(4) {
            let at = 8 + choices.below(COPY_BYTES - 8);
            copy[at] = choices.byte();
        }
        let check = hash64(&copy[8..]);
        copy[..8].copy_from_slice(&check.to_le_bytes());
        copy.truncate(COPY_BYTES - choices.below(2) * choices.below(COPY_BYTES));
        copy
    });
    if let Ok(pending) = open_superblock(&file) {
        let now = pending.confirm_durable();
        assert_ne!(now.superblock().boot, Boot::new(0), "a boot began");
        assert!(now.superblock().first_segment >= SegmentNo::new(0));
    }
}
