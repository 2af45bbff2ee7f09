//! A machine without locks reaches the same configuration as one with locks.

use super::snapshots::WrittenSnapshot;
use super::*;
use crate::base::ids::{ChangeId, ClusterId};
use crate::config::{Change, Member, Policy, Role, Seat, SharedConfig};
use crate::protocol::command::Configure;
use crate::protocol::log_codec;
use alloc::vec;
use proptest::prelude::*;
use snapshot::{RestoreError, SnapshotRestorer};

fn limits() -> Limits {
    Limits {
        snapshot_bytes: 900,
        snapshot_entry_bytes_min: 100,
        snapshot_chunk_bytes: 64,
        ..Limits::default()
    }
}

fn genesis() -> SharedConfig {
    let member = |node| Member {
        node: NodeId::new(node),
        ..Member::default()
    };
    SharedConfig::genesis(ClusterId([7; 16]), [1, 2, 3].map(member).into()).unwrap()
}

fn full() -> Machine {
    Machine::with_limits(limits()).with_genesis(genesis())
}

fn witness() -> Machine {
    full().with_scope(StateScope::Witness)
}

/// A random command: its kind, and two numbers that select its details.
type Choice = (u8, u8, u8);

fn operation((kind, a, b): Choice, shared: &SharedConfig) -> Operation {
    let config_version = shared.version().change.get();
    // The present configuration, an earlier one, or one that never existed.
    let expect = ChangeId::new(config_version.saturating_sub(u64::from(b % 3)));
    let change = match a % 4 {
        0 => Change::Policy(Policy {
            members_min: a / 4 % 5,
            ..Policy::default()
        }),
        1 => Change::Role {
            node: NodeId::new(u64::from(a / 4 % 4)),
            role: Role::QuorumOnly,
        },
        2 => Change::Invite {
            secret_hash: [b; 32],
            role: Role::Voter,
            approve: false,
            ttl_ms: 1_500,
        },
        _ => Change::Uninvite {
            secret_hash: [b; 32],
        },
    };
    match kind % 4 {
        0 => lease("a"),
        1 => Operation::OpenSession {
            ttl_ms: 1000,
            identifier: Bytes::new(),
            threads: false,
            grace_ms: None,
        },
        _ => Operation::Configure(Configure {
            expect,
            by: "bob".into(),
            change,
        }),
    }
}

/// An entry with one command for each choice. Some of them repeat earlier commands of the log.
fn entry(machine: &Machine, ms: u64, choices: &[Choice], sent: &mut Vec<Bytes>) -> Entry {
    let mut commands = vec![];
    for choice in choices {
        let again = sent.get(usize::from(choice.1)).filter(|_| choice.2 > 200);
        let command = again.cloned().unwrap_or_else(|| {
            let command_id = CommandId {
                node: NodeId::new(1 + u64::from(choice.2 % 2)),
                boot: Boot::new(1),
                seq: 1 + sent.len() as u64,
            };
            log_codec::encode(&Command {
                validity: Validity::ALWAYS,
                zone: ZoneId::new(0),
                principal: Bytes::new(),
                client: RetryIdentity::None,
                command_id,
                operation: operation(*choice, machine.shared_config()),
            })
        });
        sent.push(command.clone());
        commands.push(command);
    }
    let stamp = ClusterTime::ZERO.plus(Duration::from_millis(ms));
    Entry::new(EntryKind::Batch, stamp, &commands)
}

/// A stop entry that begins the next epoch, in which a server without locks votes. `None` if the
/// membership does not change.
fn stop(machine: &Machine) -> Option<Entry> {
    let next = machine
        .shared_config()
        .next_membership(machine.applied().next(), |_| true)?;
    assert!(
        next.seats()
            .iter()
            .any(|seat: &Seat| seat.role == Role::QuorumOnly)
    );
    Some(Entry::new(
        EntryKind::Stop,
        machine.stamp(),
        &[next.encode()],
    ))
}

fn apply(machine: &mut Machine, entry: &Entry) -> Vec<Event> {
    let mut events = vec![];
    machine.apply(machine.applied().next(), entry, &mut events);
    assert_eq!(machine.audit(), Ok(()));
    events
}

fn check_same_config(full: &Machine, witness: &Machine) -> Result<(), TestCaseError> {
    prop_assert_eq!(full.shared_config(), witness.shared_config());
    prop_assert_eq!(full.applied(), witness.applied());
    prop_assert_eq!(full.stamp(), witness.stamp());
    prop_assert_eq!(
        full.snapshots.log_bytes_since_due(),
        witness.snapshots.log_bytes_since_due()
    );
    prop_assert_eq!(full.grace, witness.grace);
    prop_assert_eq!(full.last_leader_start(), witness.last_leader_start());
    prop_assert_eq!(full.fence_floor, witness.fence_floor);
    prop_assert_eq!(full.unreadable_count, witness.unreadable_count);
    let seen = |machine: &Machine| -> Vec<_> {
        let command_ids = machine.applied_commands.iter();
        command_ids
            .map(|(node, command_id)| {
                (
                    *node,
                    command_id.boot,
                    command_id.highest,
                    command_id.seen.clone(),
                )
            })
            .collect()
    };
    prop_assert_eq!(seen(full), seen(witness));
    Ok(())
}

/// The answers to changes of the configuration.
fn config_answers(events: &[Event]) -> Vec<&Event> {
    let is_of_change = |event: &&Event| match event {
        Event::Answered { answer, .. } => matches!(
            answer,
            Answer::Configured { .. }
                | Answer::Refused(Refusal::ConfigMoved { .. } | Refusal::ConfigUnfit { .. })
        ),
        Event::Offered { .. }
        | Event::PassedOver { .. }
        | Event::Ended { .. }
        | Event::Lost { .. }
        | Event::SessionExpired { .. }
        | Event::SessionKilled { .. }
        | Event::Revoked { .. } => false,
    };
    events.iter().filter(is_of_change).collect()
}

proptest! {
    #![proptest_config(crate::base::test_case_counts::proptest_config(100))]

    #[test]
    fn all_that_it_keeps_is_what_the_others_have(
        entries in prop::collection::vec((0..2000u64, prop::collection::vec(any::<Choice>(), 0..4)), 1..40),
        restore_at in 0..40usize,
    ) {
        let (mut full, mut witness) = (full(), witness());
        let (mut ms, mut sent) = (0, vec![]);
        for (number, (step, choices)) in entries.iter().enumerate() {
            ms += step;
            let entry = match step % 8 {
                0 => Entry::leader_start(
                    Ballot::epoch_floor(full.shared_config().epoch()).next_for(NodeId::new(1 + step % 3)),
                    ClusterTime::ZERO.plus(Duration::from_millis(ms)),
                    &log_codec::encode_leader_start(Fence::new(1 << 20), Level::LATEST),
                ),
                1 => stop(&full).unwrap_or_else(|| entry(&full, ms, choices, &mut sent)),
                _ => entry(&full, ms, choices, &mut sent),
            };
            let (ours, theirs) = (apply(&mut full, &entry), apply(&mut witness, &entry));
            prop_assert_eq!(config_answers(&ours), theirs.iter().collect::<Vec<_>>());
            prop_assert_eq!(full.snapshot_due(), witness.snapshot_due());
            check_same_config(&full, &witness)?;
            if number == restore_at {
                let mut restored = restore_as_witness(&WrittenSnapshot::from_machine(&mut full)).unwrap();
                check_same_config(&full, &restored)?;
                core::mem::swap(&mut restored, &mut witness);
            }
        }
        prop_assert_eq!((witness.locks_len(), witness.sessions_len(), witness.zones.len()), (0, 0, 0));
        prop_assert_eq!(witness.digest(), 0);
    }
}

fn restore_as_witness(written: &WrittenSnapshot) -> Result<Machine, RestoreError> {
    let restore = SnapshotRestorer::new(written.id.unwrap(), limits(), Seed::new(1));
    let mut restore = restore.with_scope(StateScope::Witness);
    let mut chunks = written.chunks.iter();
    chunks.try_for_each(|chunk| restore.read_chunk(chunk))?;
    restore.finish()
}

/// A snapshot of some locks, in many chunks.
fn sample_snapshot() -> WrittenSnapshot {
    let mut world = World::with_limits(limits());
    for name in ["a", "b", "c", "d"] {
        world.granted(RetryIdentity::None, lease(name));
    }
    WrittenSnapshot::from_machine(&mut world.machine)
}

#[test]
fn a_snapshot_is_read_to_where_the_locks_begin_and_its_hash_to_the_end() {
    let written = sample_snapshot();
    let machine = restore_as_witness(&written).unwrap();
    assert_eq!(machine.applied(), written.id.unwrap().slot);
    assert_eq!(
        (machine.scope(), machine.locks_len()),
        (StateScope::Witness, 0)
    );

    // A witness reads no records from the last chunk, but checks its hash.
    let mut other = written.clone();
    let mut last = other.chunks.pop().unwrap().to_vec();
    last[0] ^= 1;
    other.chunks.push(last.into());
    let found = restore_as_witness(&other).unwrap_err();
    assert!(matches!(found, RestoreError::Hash { .. }), "{found}");
}

#[test]
fn a_snapshot_that_ends_before_the_locks_is_none() {
    let mut written = sample_snapshot();
    written.chunks.truncate(1);
    let found = restore_as_witness(&written).unwrap_err();
    assert!(matches!(found, RestoreError::Ends { .. }), "{found}");
}

#[test]
fn a_snapshot_of_another_slot_is_not_this_one() {
    let mut written = sample_snapshot();
    let slot = written.id.unwrap().slot.next();
    written.id.as_mut().unwrap().slot = slot;
    let found = restore_as_witness(&written).unwrap_err();
    assert!(matches!(found, RestoreError::Slot { .. }), "{found}");
}

#[test]
#[should_panic(expected = "only a server with the whole state writes a snapshot")]
fn it_writes_no_snapshot() {
    witness().begin_snapshot();
}
