//! Snapshots of the lock machine.

use crate::input_choices::Choices;
use crate::memory_limit;
use bytes::Bytes;
use std::time::Duration;
use tenure_core::base::ids::{
    Boot, Fence, NodeId, RequestId, RequestSeq, Seed, SessionId, Slot, SnapshotId, TicketId, ZoneId,
};
use tenure_core::base::time::ClusterTime;
use tenure_core::entry::{Entry, EntryKind};
use tenure_core::machine::snapshot::{RestoreError, SnapshotRestorer, SnapshotSlice, hash_chunks};
use tenure_core::machine::{Limits, Machine, StateScope};
use tenure_core::protocol::answer::{Answer, Event};
use tenure_core::protocol::command::{
    Acquire, Command, CommandId, Lifetime, Mode, Operation, RetryIdentity, Validity,
};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};
use tenure_core::protocol::log_codec;

const STEPS_MAX: usize = 60;
/// The size of the chunks into which the content is cut.
const PIECE_BYTES: usize = 100;
/// The memory limit, as a multiple of the input. The worst case is a single record, which allocates
/// a whole group of 64 slots.
const MEMORY_FACTOR: u64 = 256;

/// The first byte chooses whether the others are a history or the content of a snapshot.
pub fn snapshot(bytes: &[u8]) {
    let mut choices = Choices::new(bytes);
    if choices.byte().is_multiple_of(2) {
        check_snapshot_during_writes(&mut choices);
    } else {
        check_arbitrary_snapshot(choices.rest());
    }
}

/// Reads any content, under a name that fits it. It must be refused, or be what a machine would
/// write, and that machine must continue.
fn check_arbitrary_snapshot(bytes: &[u8]) {
    let slot = bytes.get(2..).and_then(<[u8]>::first_chunk);
    let id = SnapshotId {
        slot: Slot::new(slot.map_or(0, |slot| u64::from_le_bytes(*slot))),
        hash: hash_chunks(bytes.chunks(PIECE_BYTES)),
    };
    let witness = restore_with_scope(StateScope::Witness, id, bytes, PIECE_BYTES);
    let full = restore_machine(id, bytes, PIECE_BYTES);
    if let Ok(full) = &full {
        let witness = witness
            .as_ref()
            .expect("it reads a part of what is believed");
        assert_eq!(witness.shared_config(), full.shared_config());
        assert_eq!(witness.stamp(), full.stamp());
    }
    if let Ok(mut witness) = witness {
        check_machine_continues(&mut witness);
    }
    if let Ok(mut full) = full {
        let again = write_snapshot(&mut full).1;
        // Content in an older format is written again in the current one.
        let is_of_now = bytes.get(..2) == again.get(..2);
        assert!(!is_of_now || again == bytes, "one state has one form");
        check_machine_continues(&mut full);
    }
}

fn check_machine_continues(machine: &mut Machine) {
    assert_eq!(
        machine.audit_restored(),
        Ok(()),
        "what is believed is sound"
    );
    for hours in [0, 1, 30] {
        let stamp = machine.stamp().plus(Duration::from_secs(3600 * hours));
        let entry = Entry::new(EntryKind::Batch, stamp, &[]);
        machine.apply(machine.applied().next(), &entry, &mut Vec::new());
        assert_eq!(machine.audit_restored(), Ok(()), "it goes on");
    }
}

/// Writes a snapshot while a random history continues, and reads it back, unchanged and with a
/// changed byte.
fn check_snapshot_during_writes(choices: &mut Choices<'_>) {
    let chunk_bytes = 1 + choices.below(300);
    let limits = Limits {
        snapshot_chunk_bytes: chunk_bytes,
        ..Limits::default()
    };
    let mut log = RandomLog {
        machine: Machine::with_limits_and_seed(limits, Seed::new(0)),
        ..RandomLog::default()
    };
    for _ in 0..choices.below(STEPS_MAX) {
        log.apply_random_command(choices);
    }
    let full = log.machine.state_hash();
    log.machine.begin_snapshot();
    let mut bytes = Vec::new();
    let mut id = None;
    while id.is_none() {
        match log.machine.write_snapshot_slice(1 + choices.below(64)) {
            Some(SnapshotSlice::Chunk { bytes: chunk, .. }) => bytes.extend_from_slice(&chunk),
            Some(SnapshotSlice::Done { id: done, .. }) => id = Some(done),
            Some(SnapshotSlice::More) => log.apply_random_command(choices),
            None => panic!("a snapshot is open until it is done"),
        }
    }
    let id = id.expect("the loop ended");
    let machine = restore_machine(id, &bytes, chunk_bytes).expect("what was written is read");
    assert_eq!(machine.state_hash(), full, "it is what it was");
    let at = choices.below(bytes.len().min(1 << 16));
    let change = choices.byte();
    bytes[at] ^= change;
    let again = restore_machine(id, &bytes, chunk_bytes);
    assert_eq!(again.is_ok(), change == 0, "a name is that of its bytes");
    check_arbitrary_snapshot(&bytes);
}

fn restore_machine(id: SnapshotId, bytes: &[u8], piece: usize) -> Result<Machine, RestoreError> {
    restore_with_scope(StateScope::Full, id, bytes, piece)
}

fn restore_with_scope(
    form: StateScope,
    id: SnapshotId,
    bytes: &[u8],
    piece: usize,
) -> Result<Machine, RestoreError> {
    let restore = SnapshotRestorer::new(id, Limits::default(), Seed::new(3));
    let mut restore = restore.with_scope(form);
    memory_limit::with_memory_limit(bytes.len(), MEMORY_FACTOR, || {
        bytes
            .chunks(piece)
            .try_for_each(|chunk| restore.read_chunk(chunk))?;
        restore.finish()
    })
}

fn write_snapshot(machine: &mut Machine) -> (SnapshotId, Vec<u8>) {
    machine.begin_snapshot();
    let mut bytes = Vec::new();
    loop {
        match machine.write_snapshot_slice(usize::MAX) {
            Some(SnapshotSlice::Chunk { bytes: chunk, .. }) => bytes.extend_from_slice(&chunk),
            Some(SnapshotSlice::Done { id, .. }) => return (id, bytes),
            Some(SnapshotSlice::More) => {}
            None => panic!("a snapshot is open until it is done"),
        }
    }
}

/// A machine with its own log, and the identifiers that its log has assigned.
#[derive(Debug, Default)]
struct RandomLog {
    machine: Machine,
    ms: u64,
    seq: u64,
    fences: Vec<Fence>,
    sessions: Vec<SessionId>,
    tickets: Vec<TicketId>,
}

impl RandomLog {
    /// Applies an entry with one random command.
    fn apply_random_command(&mut self, choices: &mut Choices<'_>) {
        self.ms += [0, 0, 1, 400, 1000, 6000, 61_000][choices.below(7)];
        let stamp = ClusterTime::ZERO.plus(Duration::from_millis(self.ms));
        self.seq += 1;
        let client = match choices.below(3) {
            0 => RetryIdentity::None,
            1 => RetryIdentity::Key(RequestId::new(u128::from(choices.byte() % 8))),
            _ => self.random_identity(choices),
        };
        let command = Command {
            validity: Validity::ALWAYS,
            zone: ZoneId::new(u32::from(choices.byte() == 1)),
            principal: Bytes::from_static(b"ann"),
            client,
            command_id: CommandId {
                node: NodeId::new(1 + u64::from(choices.byte() % 3)),
                boot: Boot::new(1),
                seq: self.seq,
            },
            operation: self.random_operation(choices, client),
        };
        let entry = Entry::new(EntryKind::Batch, stamp, &[log_codec::encode(&command)]);
        let mut events = Vec::new();
        self.machine
            .apply(self.machine.applied().next(), &entry, &mut events);
        events
            .iter()
            .for_each(|event| self.record_assigned_ids(event));
    }

    fn random_identity(&self, choices: &mut Choices<'_>) -> RetryIdentity {
        let seq = u64::from(choices.byte() % 12);
        let Some(id) = pick_recent(&self.sessions, choices) else {
            return RetryIdentity::None;
        };
        RetryIdentity::Session {
            id,
            seq: RequestSeq::new(1 + seq),
            done_through: RequestSeq::new(seq.saturating_sub(6)),
        }
    }

    fn random_operation(&self, choices: &mut Choices<'_>, client: RetryIdentity) -> Operation {
        let key = Key::from_path(["a", "b", "c"][choices.below(3)]).expect("it is a path");
        let ttl_ms = [500, 1000, 60_000][choices.below(3)];
        match choices.below(11) {
            0..=4 => Operation::Acquire(Acquire {
                wait_ms: [0, 600, 70_000][choices.below(3)],
                holder: Bytes::from_static([b"".as_slice(), b"h"][choices.below(2)]),
                delay_ms: [0, 0, 700][choices.below(3)],
                ..Acquire::of(
                    random_lock_set(key, choices),
                    match (choices.below(3), client) {
                        (0, _) => Lifetime::Static,
                        (1, RetryIdentity::Session { .. }) => Lifetime::Session,
                        _ => Lifetime::Lease { ttl_ms },
                    },
                )
            }),
            5 => Operation::Release {
                key,
                fence: pick_recent(&self.fences, choices).unwrap_or_default(),
                all: choices.below(4) == 0,
            },
            6 => Operation::Confirm {
                ticket: pick_recent(&self.tickets, choices).unwrap_or_default(),
            },
            7 => Operation::Cancel {
                ticket: pick_recent(&self.tickets, choices).unwrap_or_default(),
            },
            8 => Operation::OpenSession {
                ttl_ms,
                identifier: Bytes::from_static([b"".as_slice(), b"i", b"j"][choices.below(3)]),
                threads: false,
                grace_ms: None,
            },
            9 => Operation::Resize {
                key,
                capacity: [1, 3, 4][choices.below(3)],
            },
            _ => Operation::CloseSession {
                session: pick_recent(&self.sessions, choices).unwrap_or_default(),
            },
        }
    }

    fn record_assigned_ids(&mut self, event: &Event) {
        let (Event::Answered { answer, .. } | Event::Ended { answer, .. }) = event else {
            return;
        };
        match answer {
            Answer::Granted(grant) => self.fences.push(grant.fence),
            Answer::Queued { ticket, .. } => self.tickets.push(*ticket),
            Answer::SessionOpened { session, .. } => self.sessions.push(*session),
            _ => {}
        }
    }
}

const MODES: [Mode; 8] = [
    Mode::Exclusive,
    Mode::Shared,
    Mode::Shared,
    Mode::Null,
    Mode::ConcurrentRead,
    Mode::ConcurrentWrite,
    Mode::ProtectedWrite,
    Mode::Permits { n: 2, capacity: 3 },
];

/// A claim for `key`, and in one of four cases for further keys.
fn random_lock_set(key: Key, choices: &mut Choices<'_>) -> LockSet {
    let mut mode = || MODES[choices.below(MODES.len())];
    let mut parts = vec![Part { key, mode: mode() }];
    let all = mode();
    let more = mode();
    if (all, more) == (Mode::Shared, Mode::Shared) {
        for name in ["b", "d"] {
            let key = Key::from_path(name).expect("it is a path");
            if parts[0].key != key {
                parts.push(Part { key, mode: all });
            }
        }
    }
    LockSet::new(parts).expect("they are few, each once")
}

/// Chooses one of the last values.
fn pick_recent<T: Copy>(from: &[T], choices: &mut Choices<'_>) -> Option<T> {
    let back = choices.below(from.len().clamp(1, 8));
    from.iter().rev().nth(back).copied()
}
