//! A machine that is restored from a snapshot equals the one that wrote it.

use super::snapshot::{RestoreError, SnapshotRestorer, SnapshotSlice};
use super::workload::{Choice, Workload, entries, limits};
use super::*;
use crate::base::ids::SnapshotId;
use crate::base::test_case_counts::sample_cases;
use alloc::vec;
use proptest::prelude::*;

pub(super) mod one_of_each;

use one_of_each::{one_of_each, one_of_each_at};

/// Chunks are so small that many records span two of them.
const CHUNK_BYTES: usize = 100;

/// A snapshot that is complete or still being written.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub(super) struct WrittenSnapshot {
    pub(super) id: Option<SnapshotId>,
    pub(super) chunks: Vec<Bytes>,
}

impl WrittenSnapshot {
    /// Writes the next slice. Returns false when the snapshot is complete.
    fn write_slice(&mut self, machine: &mut Machine, records_max: usize) -> bool {
        match machine.write_snapshot_slice(records_max) {
            Some(SnapshotSlice::More) => true,
            Some(SnapshotSlice::Chunk { slot, index, bytes }) => {
                assert_eq!(Some(slot), machine.snapshot_in_progress());
                assert_eq!(index as usize, self.chunks.len());
                assert!(!bytes.is_empty() && bytes.len() <= machine.limits.snapshot_chunk_bytes);
                self.chunks.push(bytes);
                true
            }
            Some(SnapshotSlice::Done { id, chunks }) => {
                assert_eq!(chunks as usize, self.chunks.len());
                assert_eq!(machine.snapshot_in_progress(), None);
                self.id = Some(id);
                false
            }
            None => false,
        }
    }

    /// Writes a whole snapshot.
    pub(super) fn from_machine(machine: &mut Machine) -> Self {
        let mut written = Self::default();
        machine.begin_snapshot();
        while written.write_slice(machine, 100) {}
        written
    }

    pub(super) fn bytes(&self) -> Vec<u8> {
        self.chunks.concat()
    }

    /// Restores a machine from the snapshot.
    pub(super) fn restored(&self, limits: Limits, seed: u64) -> Result<Machine, RestoreError> {
        let mut restore = SnapshotRestorer::new(self.id.unwrap(), limits, Seed::new(seed));
        let mut chunks = self.chunks.iter();
        chunks.try_for_each(|chunk| restore.read_chunk(chunk))?;
        restore.finish()
    }
}

pub(super) fn restored(
    id: SnapshotId,
    bytes: &[u8],
    limits: Limits,
    seed: u64,
) -> Result<Machine, RestoreError> {
    let mut restore = SnapshotRestorer::new(id, limits, Seed::new(seed));
    let mut chunks = bytes.chunks(CHUNK_BYTES);
    chunks.try_for_each(|chunk| restore.read_chunk(chunk))?;
    restore.finish()
}

/// Applies the last entry of `load` to another machine, and checks that both do the same.
fn replay_last_entry(load: &Workload, machine: &mut Machine) -> Result<(), TestCaseError> {
    let mut events = vec![];
    let slot = machine.applied().next();
    machine.apply(slot, load.entry.as_ref().unwrap(), &mut events);
    prop_assert_eq!(&events, &load.events);
    prop_assert_eq!(machine.digest(), load.machine.digest());
    prop_assert_eq!(machine.snapshot_due(), load.machine.snapshot_due());
    prop_assert_eq!(machine.next_deadline(), load.machine.next_deadline());
    Ok(())
}

type History = Vec<(u8, Vec<Choice>)>;

/// Writes snapshots in the middle of a history, on machines with different seeds and slices. A
/// machine that is restored from them must continue like the others.
fn check_restored_continues(
    limits: Limits,
    histories: &[History; 3],
    slices: &[usize],
) -> Result<(), TestCaseError> {
    let [before, during, after] = histories;
    let mut load = Workload::new(limits);
    let mut twin = Machine::with_limits_and_seed(limits, Seed::new(5));
    for (time, choices) in before {
        load.step(*time, choices);
        replay_last_entry(&load, &mut twin)?;
    }
    let (mut ours, mut theirs) = (WrittenSnapshot::default(), WrittenSnapshot::default());
    let full = load.machine.state_hash();
    load.machine.begin_snapshot();
    twin.begin_snapshot();
    let mut entries = vec![];
    for ((time, choices), slice) in during.iter().zip(slices.iter().cycle()) {
        load.step(*time, choices);
        replay_last_entry(&load, &mut twin)?;
        entries.push((load.entry.clone().unwrap(), load.events.clone()));
        ours.write_slice(&mut load.machine, *slice);
        theirs.write_slice(&mut twin, slice / 3);
    }
    while ours.write_slice(&mut load.machine, 1) {}
    while theirs.write_slice(&mut twin, 1000) {}
    prop_assert_eq!(&ours, &theirs, "equal logs give equal bytes");
    let mut third = ours.restored(limits, 77).unwrap();
    prop_assert_eq!(third.state_hash(), full);
    for (entry, expected) in entries {
        let mut events = vec![];
        third.apply(third.applied().next(), &entry, &mut events);
        prop_assert_eq!(events, expected);
    }
    for (time, choices) in after {
        load.step(*time, choices);
        replay_last_entry(&load, &mut third)?;
    }
    prop_assert_eq!(third.audit(), Ok(()));
    prop_assert_eq!(third.state_hash(), load.machine.state_hash());
    let again = WrittenSnapshot::from_machine(&mut third);
    prop_assert_eq!(
        &again,
        &WrittenSnapshot::from_machine(&mut load.machine),
        "whatever way they came there"
    );
    let mut fourth = again.restored(limits, 3).unwrap();
    prop_assert_eq!(WrittenSnapshot::from_machine(&mut fourth), again);
    Ok(())
}

proptest! {
    #![proptest_config(crate::base::test_case_counts::proptest_config(60))]

    #[test]
    fn a_restored_machine_goes_on_as_the_one_that_wrote_it(
        limits in limits(),
        histories in [entries(), entries(), entries()],
        slices in prop::collection::vec(1..200usize, 1..8),
    ) {
        check_restored_continues(limits, &histories, &slices)?;
    }
}

/// The golden snapshot with this name.
fn golden(name: &str) -> &'static str {
    let all = include_str!("../../../../tests/vectors/snapshot.txt").lines();
    let mut named = all.filter(|line| line.split(' ').next() == Some(name));
    named.next().unwrap_or_default()
}

/// A snapshot of the first release can be read, and is written again in the same form.
#[test]
fn a_snapshot_of_the_first_release_is_read() {
    let hex = golden("one_of_each_10").split(' ').nth(2).unwrap();
    let digit = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    let bytes: Vec<u8> = (0..hex.len()).step_by(2).map(digit).collect();
    assert_eq!(bytes[..2], [10, 0]);
    assert_eq!(restore_forged(&bytes), None);
}

#[test]
fn the_bytes_are_the_golden_ones() {
    let levels = [
        (Level::FIRST, "one_of_each_10"),
        (Level::IN_TIME, "one_of_each"),
        (Level::SENDER_TIME, "one_of_each_13"),
    ];
    for (level, name) in levels {
        let mut machine = one_of_each_at(level);
        assert_eq!(machine.deferred.len(), 2, "there is work of both kinds");
        let written = WrittenSnapshot::from_machine(&mut machine);
        let hex: std::string::String = written
            .bytes()
            .iter()
            .map(|b| std::format!("{b:02x}"))
            .collect();
        let found = std::format!("{name} {} {hex}", written.id.unwrap());
        assert!(found == golden(name), "frozen bytes changed; now:\n{found}");
    }
}

/// The identifier of a snapshot with these bytes.
fn id_of(bytes: &[u8]) -> SnapshotId {
    let slot = bytes.get(2..10).map(|slot| slot.try_into().unwrap());
    SnapshotId {
        slot: Slot::new(slot.map_or(0, u64::from_le_bytes)),
        hash: snapshot::hash_chunks(bytes.chunks(CHUNK_BYTES)),
    }
}

/// Restores a snapshot from bytes that no machine wrote, under the identifier that fits them.
/// Returns the refusal. If there is none, checks that a machine could have written the bytes, and
/// that the restored one continues.
pub(super) fn restore_forged(bytes: &[u8]) -> Option<RestoreError> {
    let mut machine = match restored(id_of(bytes), bytes, Limits::default(), 9) {
        Ok(machine) => machine,
        Err(error) => return Some(error),
    };
    assert_eq!(machine.audit_restored(), Ok(()));
    assert_eq!(WrittenSnapshot::from_machine(&mut machine).bytes(), bytes);
    for hours in 1..4 {
        let stamp = machine.stamp().plus(Duration::from_secs(3600 * hours));
        let entry = Entry::new(EntryKind::Batch, stamp, &[]);
        machine.apply(machine.applied().next(), &entry, &mut vec![]);
        assert_eq!(machine.audit_restored(), Ok(()));
    }
    None
}

#[test]
fn every_byte_counts() {
    let written = WrittenSnapshot::from_machine(&mut one_of_each());
    let (id, bytes) = (written.id.unwrap(), written.bytes());
    assert_eq!(id_of(&bytes), id);
    assert_eq!(restore_forged(&bytes), None);
    let mut refused = 0;
    for at in sample_cases(0..bytes.len()) {
        let mut changed = bytes.clone();
        changed[at] ^= if at % 2 == 0 { 1 << (at / 2 % 8) } else { 0xff };
        if at % 16 == 0 {
            let error = restored(id, &changed, Limits::default(), 9);
            assert!(error.is_err(), "byte {at}: the name is that of other bytes");
        }
        // A snapshot of an earlier version is written again in the present version.
        let is_version = at < 2;
        refused += usize::from(is_version || restore_forged(&changed).is_some());
    }
    assert!(
        refused > sample_cases(0..bytes.len()).count() / 4,
        "{refused} were refused for themselves"
    );
}

#[test]
fn a_snapshot_that_ends_early_or_late_is_refused() {
    let bytes = WrittenSnapshot::from_machine(&mut one_of_each()).bytes();
    for len in sample_cases(0..bytes.len()) {
        let error = restore_forged(&bytes[..len]);
        assert_eq!(error, Some(RestoreError::Ends { offset: len as u64 }));
    }
    let longer = [&bytes[..], &[0; 3]].concat();
    let Some(RestoreError::Bad {
        offset, expected, ..
    }) = restore_forged(&longer)
    else {
        panic!("bytes after the end are refused")
    };
    assert_eq!((offset, expected), (bytes.len() as u64, "the end"));
}

/// Snapshots with equal identifiers have equal chunks, so a server can fetch them from several
/// peers. The same bytes in chunks of another size have another identifier.
#[test]
fn equal_names_have_equal_chunks() {
    let with = |chunk: usize| {
        let mut machine = one_of_each();
        machine.limits.snapshot_chunk_bytes = chunk;
        WrittenSnapshot::from_machine(&mut machine)
    };
    let (one, other) = (with(CHUNK_BYTES), with(CHUNK_BYTES + 1));
    assert_eq!(one.bytes(), other.bytes());
    assert_ne!(one.id, other.id);
    let mut mixed = one.clone();
    mixed.chunks.clone_from(&other.chunks);
    let error = mixed.restored(Limits::default(), 1).err();
    assert!(
        matches!(error, Some(RestoreError::Hash { .. })),
        "{error:?}"
    );
    assert!(one.restored(Limits::default(), 1).is_ok());
}

#[test]
fn chunks_of_two_snapshots_are_refused() {
    let mut machine = one_of_each();
    let one = WrittenSnapshot::from_machine(&mut machine);
    let entry = Entry::new(EntryKind::Noop, ClusterTime::ZERO, &[]);
    machine.apply(machine.applied().next(), &entry, &mut vec![]);
    let other = WrittenSnapshot::from_machine(&mut machine);
    let both = one.chunks.len().min(other.chunks.len());
    for at in 0..both {
        let mut mixed = one.clone();
        mixed.chunks[at] = other.chunks[at].clone();
        let same = mixed == one;
        assert_eq!(
            mixed.restored(Limits::default(), 1).is_ok(),
            same,
            "chunk {at}"
        );
        mixed.chunks.swap(at, 0);
        let same = mixed == one;
        assert_eq!(
            mixed.restored(Limits::default(), 1).is_ok(),
            same,
            "chunk {at}"
        );
    }
}

#[test]
fn a_snapshot_of_another_version_or_slot_is_refused() {
    let written = WrittenSnapshot::from_machine(&mut one_of_each());
    let bytes = written.bytes();
    let mut other = bytes.clone();
    for version in [9, 18] {
        other[0] = version;
        let refused = RestoreError::Version {
            found: version.into(),
            expected: 17,
        };
        assert_eq!(restore_forged(&other), Some(refused));
    }
    let mut id = written.id.unwrap();
    let found = id.slot;
    id.slot = found.next();
    assert_eq!(
        restored(id, &bytes, Limits::default(), 1).err(),
        Some(RestoreError::Slot {
            found,
            expected: found.next()
        })
    );
}

#[test]
fn after_an_error_all_further_chunks_give_the_same() {
    let mut restore = SnapshotRestorer::new(SnapshotId::default(), Limits::default(), Seed::new(1));
    let error = restore.read_chunk(&[9, 9]).unwrap_err();
    assert_eq!(restore.read_chunk(&[1, 0]), Err(error.clone()));
    assert_eq!(restore.finish().err(), Some(error));
}

#[test]
fn a_snapshot_is_due_after_so_many_bytes() {
    let mut world = World::with_limits(Limits {
        snapshot_bytes: 1000,
        snapshot_entry_bytes_min: 20,
        ..Limits::default()
    });
    let mut bytes = world.machine.snapshots.log_bytes_since_due();
    assert!(bytes > 0, "the first entry is counted");
    let mut due = 0;
    for step in 0..300 {
        world.batch(&[(RetryIdentity::None, acquire("a", Shared, LEASE, 0))][..step % 2]);
        let before = bytes;
        bytes = world.machine.snapshots.log_bytes_since_due();
        if let Some(slot) = world.machine.snapshot_due() {
            assert_eq!(slot, world.machine.applied());
            assert!(before > 900 && bytes == 0, "{before} then {bytes}");
            due += 1;
        } else {
            assert!(before + 20 <= bytes && bytes <= 1000);
        }
    }
    assert!(due > 5, "{due}");
    assert!(
        !WrittenSnapshot::from_machine(&mut world.machine)
            .chunks
            .is_empty(),
        "also when none is due"
    );
}

/// A snapshot shows the state at the time when it was opened, whatever changes while it is written.
#[test]
fn a_slice_is_bounded_and_the_image_stands_still() {
    let limits = Limits {
        snapshot_chunk_bytes: 4096,
        ..Limits::default()
    };
    let mut world = World::with_limits(limits);
    let names: Vec<_> = (0..1000).map(|n| std::format!("lock-{n}")).collect();
    let claims: Vec<_> = names
        .iter()
        .map(|name| (RetryIdentity::None, lease(name)))
        .collect();
    world.batch_unaudited(&claims);
    let full = world.machine.state_hash();
    world.machine.begin_snapshot();
    world.audits = false;
    world.advance(60_000);
    let mut written = WrittenSnapshot::default();
    let mut slices = 0;
    while written.write_slice(&mut world.machine, 10) {
        slices += 1;
        world.batch(&[(RetryIdentity::None, lease(&names[slices % 1000]))]);
    }
    assert!(slices > 2000 / 128, "{slices} slices of at most two groups");
    let restored = written.restored(limits, 5).unwrap();
    assert_eq!(restored.state_hash(), full);
    assert_eq!(restored.grants_len(), 1000);
}

#[test]
fn one_snapshot_at_a_time() {
    let mut machine = one_of_each();
    machine.begin_snapshot();
    assert_eq!(machine.snapshot_in_progress(), Some(machine.applied()));
    let twice = std::panic::AssertUnwindSafe(|| machine.begin_snapshot());
    assert!(std::panic::catch_unwind(twice).is_err());
    assert_eq!(one_of_each().write_snapshot_slice(1), None);
}

/// A remembered refusal names the lock's holder. If the claim gave no name, that is the identifier
/// of its session.
#[test]
fn the_longest_names_are_written_and_read_back() {
    let mut world = World::with_limits(Limits::default());
    let open = Operation::OpenSession {
        ttl_ms: 10_000,
        identifier: vec![b'i'; limits::IDENTIFIER_BYTES_MAX].into(),
        threads: false,
        grace_ms: None,
    };
    let Answer::SessionOpened { session, .. } = world.execute(RetryIdentity::None, open) else {
        panic!("a session is opened");
    };
    let nameless = |name: &str, life| {
        let mut operation = acquire(name, Exclusive, life, 0);
        if let Operation::Acquire(acquire) = &mut operation {
            acquire.holder = Bytes::new();
        }
        operation
    };
    world.granted(numbered(session, 1, 0), nameless("a", Lifetime::Session));
    let refused = world.execute(key(7), lease("a"));
    assert!(matches!(&refused, Answer::Refused(Refusal::Held { by }) if by[0].holder.len() > 100));
    let written = WrittenSnapshot::from_machine(&mut world.machine);
    let machine = written.restored(Limits::default(), 3).unwrap();
    assert_eq!(machine.state_hash(), world.machine.state_hash());
    world.machine = machine;
    assert_eq!(world.execute(key(7), lease("a")), refused, "remembered");
}
