//! Two of four copies must agree, and what they agreed on is never lost.

use super::*;
use crate::wal::testing::{ballot, hex, identity};
use alloc::vec;

/// The file, in memory.
#[derive(Clone)]
struct File(Vec<u8>);

impl File {
    fn new() -> Self {
        Self(vec![0; FILE_BYTES as usize])
    }

    fn write(&mut self, write: &CopyWrite) {
        let at = write.offset as usize;
        self.0[at..at + write.bytes.len()].copy_from_slice(&write.bytes);
    }

    fn all(mut self, pending: &PendingSuperblock) -> Self {
        pending.writes().iter().for_each(|write| self.write(write));
        self
    }

    fn copy(&self, copy: usize) -> &[u8] {
        let at = copy * COPY_STRIDE as usize;
        &self.0[at..at + COPY_BYTES]
    }

    fn lose(&mut self, copy: usize) {
        let at = copy * COPY_STRIDE as usize;
        self.0[at..at + COPY_BYTES].fill(0xee);
    }

    fn open(&self) -> Result<PendingSuperblock, SuperblockError> {
        self.open_at(Duration::ZERO)
    }

    fn open_at(&self, since_1970: Duration) -> Result<PendingSuperblock, SuperblockError> {
        open([0, 1, 2, 3].map(|copy| self.copy(copy)), since_1970)
    }

    fn promised(&self) -> Result<Ballot, SuperblockError> {
        self.open()
            .map(|pending| pending.confirm_durable().current.promised)
    }
}

/// A file that promised the ballots 1 to `round`.
fn promised(round: u64) -> (File, DurableSuperblock) {
    let pending = format(identity(), Bytes::from_static(b"config"));
    let mut file = File::new().all(&pending);
    let mut durable = pending.confirm_durable();
    for round in 1..=round {
        let pending = durable.begin_promise(ballot(round), None);
        file = file.all(&pending);
        durable = pending.confirm_durable();
    }
    (file, durable)
}

#[test]
fn the_bytes_are_the_golden_ones() {
    let (file, _) = promised(1);
    assert_eq!(
        hex(&file.copy(2)[..HEAD_BYTES + 8]),
        "\
         ada00d05cc72a249544e52535550455202000000000000000100000006000000\
         0200000000000000c752ff3836338f0530313233343536373839616263646566\
         0300000000000000efbeedfe0000000000000000000000000100000000000000\
         0100000000000000020000000000000001000000000000000000000000000000\
         636f6e6669670000"
    );
    assert!(file.copy(2)[HEAD_BYTES + 6..].iter().all(|byte| *byte == 0));
}

#[test]
fn what_was_written_is_read_and_the_boot_is_one_more() {
    let (file, durable) = promised(3);
    let before = durable.superblock().clone();
    let pending = file.open().unwrap();
    let file = file.all(&pending);
    let after = pending.confirm_durable();
    assert_eq!(
        after.current,
        Superblock {
            boot: before.boot.next(),
            ..before.next_version()
        }
    );
    let again = file.open().unwrap().confirm_durable();
    assert_eq!(again.current.boot, Boot::new(2));
}

/// An old copy of the file is restored after later starts of its server. Then the server starts
/// again.
#[test]
fn a_start_from_an_older_copy_has_a_number_of_its_own() {
    let start = |file: File, second: u64| {
        let pending = file.open_at(Duration::from_secs(second)).unwrap();
        (pending.superblock().boot, file.all(&pending))
    };
    let now = 1_800_000_000;
    let (first, copy) = start(promised(0).0, now);
    assert_eq!(first, Boot::FIRST);
    let (second, file) = start(copy.clone(), now + 10);
    let (third, file) = start(file, now - 1_000_000); // the clock was set back
    let (counted, file) = start(file, 0); // the clock has lost the time
    let (last, _) = start(file, now + 20);
    let starts = [first, second, third, counted, last];
    assert!(starts.is_sorted_by(|one, next| one < next), "{starts:?}");
    let (again, _) = start(copy, now + 30);
    assert!(!starts.contains(&again));
    assert!(again > second, "it follows the start that was lost");
    assert!(
        again < third,
        "and is known to be older than its server's last start"
    );
    let questions = [first, second, again].map(Boot::first_query_number);
    let distance = |one: u64, other: u64| one.abs_diff(other) >= 1 << 40;
    assert!(distance(questions[0], questions[1]) && distance(questions[1], questions[2]));
}

#[test]
fn any_two_copies_may_be_lost() {
    let (file, _) = promised(3);
    for (one, two) in [(0, 1), (0, 2), (0, 3), (1, 2), (1, 3), (2, 3)] {
        let mut hurt = file.clone();
        hurt.lose(one);
        assert_eq!(hurt.promised(), Ok(ballot(3)));
        hurt.lose(two);
        assert_eq!(hurt.promised(), Ok(ballot(3)));
        let third = (0..4).find(|copy| ![one, two].contains(copy)).unwrap();
        hurt.lose(third);
        assert_eq!(
            hurt.promised(),
            Err(SuperblockError::QuorumLost { readable: 1 })
        );
    }
}

/// A change that was interrupted after some copies, with the next copy torn at any atom.
#[test]
fn a_change_that_was_cut_off_is_there_or_not() {
    let (file, durable) = promised(3);
    let pending = durable.begin_promise(ballot(4), None);
    for written in 0..COPIES {
        for atoms in 0..=8 {
            let mut cut = file.clone();
            pending.writes()[..written]
                .iter()
                .for_each(|write| cut.write(write));
            let next = &pending.writes()[written];
            let bytes = next.bytes.slice(..atoms * 512);
            cut.write(&CopyWrite { bytes, ..*next });
            // One atom holds all bytes that are not zero, so a copy is new as soon as its first
            // atom is.
            let new = if atoms > 0 { written + 1 } else { written };
            let expected = if new >= 2 { 4 } else { 3 };
            assert_eq!(
                cut.promised(),
                Ok(ballot(expected)),
                "{written} and {atoms} atoms"
            );
        }
    }
}

/// If two copies have one version and two another, opening the file first writes the chosen one to
/// all copies. So it survives the loss of any copy, even if the opening itself is interrupted.
#[test]
fn a_split_is_healed_before_anything_is_said() {
    let (file, durable) = promised(3);
    let pending = durable.begin_promise(ballot(4), None);
    let mut split = file;
    pending.writes()[..2]
        .iter()
        .for_each(|write| split.write(write));
    let opening = split.open().unwrap();
    for cut in 0..=opening.writes().len() {
        let mut opened = split.clone();
        opening.writes()[..cut]
            .iter()
            .for_each(|write| opened.write(write));
        assert_eq!(opened.promised(), Ok(ballot(4)), "after {cut} writes");
        if cut < 2 {
            continue;
        }
        for copy in 0..COPIES {
            let mut hurt = opened.clone();
            hurt.lose(copy);
            assert_eq!(
                hurt.promised(),
                Ok(ballot(4)),
                "after {cut} writes, without {copy}"
            );
        }
    }
}

#[test]
fn what_can_not_be_is_refused_by_name() {
    let (old, _) = promised(3);
    let (new, durable) = promised(5);
    // Three copies went back by two promises, although the one in between was once in all four.
    let mut fallen = new.clone();
    for copy in 0..3 {
        let bytes = Bytes::copy_from_slice(old.copy(copy));
        let offset = copy as u64 * COPY_STRIDE;
        fallen.write(&CopyWrite { offset, bytes });
    }
    let skipped = SuperblockError::Skipped {
        agreed: 4,
        found: 6,
    };
    assert_eq!(fallen.promised(), Err(skipped));
    // Two versions with the same number.
    let (_, other) = promised(4);
    let mut forked = new.clone();
    let fork = other.begin_promise(ballot(9), None);
    fork.writes()[..2]
        .iter()
        .for_each(|write| forked.write(write));
    assert_eq!(
        forked.promised(),
        Err(SuperblockError::Fork { sequence: 6 })
    );
    // The next number, but not a child of the version before.
    let stranger = Superblock {
        parent: 1,
        ..durable.current.next_version()
    };
    let mut strange = new;
    strange.write(&stranger.write_for_copy(0));
    assert_eq!(
        strange.promised(),
        Err(SuperblockError::ParentUnknown { sequence: 7 })
    );
}

#[test]
fn a_copy_in_the_place_of_another_does_not_count() {
    let (mut file, _) = promised(1);
    let bytes = Bytes::copy_from_slice(file.copy(0));
    for copy in 1..4 {
        let bytes = bytes.clone();
        file.write(&CopyWrite {
            offset: copy * COPY_STRIDE,
            bytes,
        });
    }
    assert_eq!(
        file.promised(),
        Err(SuperblockError::QuorumLost { readable: 1 })
    );
}

#[test]
#[should_panic(expected = "a promise never goes back")]
fn a_promise_never_goes_back() {
    let (_, durable) = promised(3);
    let _ = durable.begin_promise(ballot(2), None);
}

#[test]
fn a_counter_without_a_next_number_is_a_damaged_copy() {
    let (_, durable) = promised(1);
    let good = durable.superblock().clone();
    let end = u64::MAX;
    let strange = [
        Superblock {
            sequence: end,
            ..good.clone()
        },
        Superblock {
            boot: Boot::new(end),
            ..good.clone()
        },
        Superblock {
            promised: ballot(end),
            ..good.clone()
        },
        Superblock {
            first_segment: SegmentNo::new(end),
            ..good
        },
    ];
    for superblock in strange {
        let copies = [0, 1, 2, 3].map(|copy| superblock.encode(copy));
        let opened = open(
            [0, 1, 2, 3].map(|copy: usize| &*copies[copy]),
            Duration::ZERO,
        );
        let lost = SuperblockError::QuorumLost { readable: 0 };
        assert_eq!(opened.unwrap_err(), lost, "{superblock:?}");
    }
}

#[test]
fn a_stored_level_makes_version_2_and_stays() {
    let (file, durable) = promised(1);
    let pending = durable.begin_storing_level(Level::SENDER_TIME);
    let file = file.all(&pending);
    let file = file.all(&pending.confirm_durable().begin_promise(ballot(2), None));
    assert_eq!(hex(&file.copy(2)[24..28]), "02000000");
    assert_eq!(
        hex(&file.copy(2)[HEAD_BYTES..HEAD_BYTES + 12]),
        "636f6e666967000003000000"
    );
    assert_eq!(file.open().unwrap().next.level, Level::SENDER_TIME);
}

#[test]
fn one_copy_with_an_unknown_level_or_version_is_refused() {
    let (file, durable) = promised(1);
    let file = file.all(&durable.begin_storing_level(Level::LATEST));
    let found = Level::LATEST.get() + 1;
    let cases = [
        (HEAD_BYTES + 8, SuperblockError::Level { found }),
        (24, SuperblockError::Version { found: VERSION + 1 }),
    ];
    for (at, error) in cases {
        let (mut file, mut copy) = (file.clone(), file.copy(0).to_vec());
        copy[at] += 1;
        put_checksum(&mut copy);
        let bytes = copy.into();
        file.write(&CopyWrite { offset: 0, bytes });
        assert_eq!(file.promised(), Err(error));
    }
}

#[test]
fn a_configuration_beyond_its_room_is_a_damaged_copy() {
    let good = promised(1).1.superblock().clone();
    let open_with_len = |len: usize| {
        let copies = [0, 1, 2, 3].map(|copy| {
            let mut bytes = Superblock {
                level: Level::FIRST,
                ..good.clone()
            }
            .encode(copy);
            bytes[28..32].copy_from_slice(&(len as u32).to_le_bytes());
            put_checksum(&mut bytes);
            bytes
        });
        let opened = open(
            [0, 1, 2, 3].map(|copy: usize| &*copies[copy]),
            Duration::ZERO,
        );
        opened.map(|pending| pending.confirm_durable().superblock().config.len())
    };
    assert_eq!(open_with_len(CONFIG_BYTES_MAX), Ok(CONFIG_BYTES_MAX));
    let lost = SuperblockError::QuorumLost { readable: 0 };
    assert_eq!(open_with_len(CONFIG_BYTES_MAX + 1), Err(lost));
}
