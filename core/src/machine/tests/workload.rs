//! Random histories of a machine, for tests of snapshots, of dry runs and of damaged logs.

use super::history::Follower;
use super::*;
use crate::base::limits::DEADLOCK_VISITS_MAX;
use crate::protocol::command::Write;
use crate::protocol::key::Value;
use crate::protocol::log_codec;
use alloc::vec;
use proptest::prelude::*;

mod convert;

/// A random command: its kind, and three numbers that select its details.
pub(super) type Choice = (u8, u8, u8, u8);

pub(super) fn limits() -> impl Strategy<Value = Limits> {
    let tiny = (
        1..4usize,
        2..6usize,
        1..4usize,
        1..4usize,
        1..4usize,
        1..4u64,
        1..3usize,
        1..3u32,
        0..3usize,
    );
    let tiny = tiny.prop_map(
        |(expiry_batch, locks, tickets, sessions, answers, window, zones, entries, taken)| Limits {
            expiry_batch,
            locks,
            tickets,
            sessions,
            answers,
            metadata_bytes: 200 * answers,
            session_window: window,
            entries,
            taken,
            deadlock_visits: DEADLOCK_VISITS_MAX,
            zones,
            snapshot_bytes: 600,
            snapshot_entry_bytes_min: 100,
            snapshot_chunk_bytes: 64,
            ..Limits::default()
        },
    );
    let few_at_once = (1..4usize).prop_map(|expiry_batch| Limits {
        expiry_batch,
        ..Limits::default()
    });
    prop_oneof![Just(Limits::default()), few_at_once, tiny]
}

pub(super) fn entries() -> impl Strategy<Value = Vec<(u8, Vec<Choice>)>> {
    prop::collection::vec(
        (any::<u8>(), prop::collection::vec(any::<Choice>(), 0..5)),
        1..60,
    )
}

/// A machine, and what its history has created so far.
pub(super) struct Workload {
    pub(super) machine: Machine,
    ms: u64,
    pub(super) seq: u64,
    pub(super) sessions: Vec<SessionId>,
    grants: Vec<(ZoneId, Key, Fence)>,
    /// The locks that were granted under each fence.
    held: Vec<(Fence, LockSet)>,
    tickets: Vec<TicketId>,
    sent: Vec<Command>,
    /// The history of each zone, as its transitions show it.
    followers: [Follower; 2],
    /// The last entry.
    pub(super) entry: Option<Entry>,
    /// The events of the last entry.
    pub(super) events: Vec<Event>,
}

const STEPS_MS: [u64; 10] = [0, 1, 250, 499, 500, 1000, 3000, 5000, 10_001, 61_000];

/// The mode that these bits select. Lock `c` mostly has permits, the others mostly modes.
fn mode(name: char, bits: u8) -> Mode {
    let permits = Mode::Permits {
        n: 1 + u32::from(bits % 3),
        capacity: if bits % 16 == 8 { 4 } else { 3 },
    };
    match (name, bits % 16) {
        ('c', 0..15) | (_, 15) => permits,
        (_, 0..=2) => Exclusive,
        (_, 3..=5) => Shared,
        (_, 6 | 7) => Mode::Null,
        (_, 8 | 9) => Mode::ConcurrentRead,
        (_, 10 | 11) => Mode::ConcurrentWrite,
        _ => Mode::ProtectedWrite,
    }
}

/// One to three keys, each with its own mode.
fn parts(a: u8, c: u8) -> LockSet {
    let names = [
        "a", "b", "c", "a", "b", "ab", "bc", "ac", "abc", "cb", "ba", "c",
    ][a as usize % 12];
    let part = |(at, name): (usize, char)| Part {
        key: path(name.encode_utf8(&mut [0; 4])),
        mode: mode(name, c.rotate_right(3 * at as u32) ^ c >> 6),
    };
    LockSet::new(names.chars().enumerate().map(part).collect()).unwrap()
}

/// The tags that these bits select.
fn tags(bits: u8) -> Tags {
    let pairs = [("night", Value::U8(1)), ("broken", Value::U8(2))];
    let pairs = pairs.into_iter().zip([1, 2]);
    let pairs: Vec<_> = pairs
        .filter(|(_, bit)| bits & bit > 0)
        .map(|(pair, _)| pair)
        .collect();
    Tags::of(&pairs).unwrap()
}

/// Makes a claim valid: drops options that its modes or its life do not allow.
pub(super) fn make_valid(mut operation: Operation) -> Operation {
    if let Operation::Acquire(acquire) = &mut operation {
        let has_permits = |part: &Part| matches!(part.mode, Mode::Permits { .. });
        let by_permits = acquire.parts.iter().any(has_permits);
        acquire.any = acquire.any.filter(|_| !by_permits);
        let is_plain = !by_permits && acquire.any.is_none();
        acquire.reentrant &= acquire.life == Lifetime::Session && is_plain;
        if !acquire.may_have_value() {
            acquire.value = None;
        }
    }
    operation
}

pub(super) fn pick<T: Clone>(from: &[T], at: u8) -> Option<T> {
    // Prefers recent values, because those are most likely still alive.
    let at = at as usize % from.len().clamp(1, 8);
    from.iter().rev().nth(at).cloned()
}

impl Workload {
    pub(super) fn new(limits: Limits) -> Self {
        Self {
            machine: Machine::with_limits(limits),
            ms: 0,
            seq: 0,
            sessions: vec![],
            grants: vec![],
            held: vec![],
            tickets: vec![],
            sent: vec![],
            followers: Default::default(),
            entry: None,
            events: vec![],
        }
    }

    fn client(&self, which: u8, number: u8) -> RetryIdentity {
        match which % 3 {
            0 => RetryIdentity::None,
            1 => key(u128::from(number % 12)),
            _ => match pick(&self.sessions, number) {
                None => RetryIdentity::None,
                Some(id) => {
                    let seq = 1 + u64::from(number >> 3) % 12;
                    numbered(
                        id,
                        seq,
                        if number & 4 == 0 {
                            0
                        } else {
                            seq.saturating_sub(4)
                        },
                    )
                }
            },
        }
    }

    pub(super) fn operation(&self, (kind, a, b, c): Choice, client: RetryIdentity) -> Operation {
        let name = ["a", "b", "c"][a as usize % 3];
        let ttl_ms = [500, 1000, 5000][b as usize % 3];
        let session = pick(&self.sessions, b).unwrap_or_default();
        let ticket = pick(&self.tickets, a).unwrap_or_default();
        let (grant_key, fence) = pick(&self.grants, a)
            .map_or((path(name), Fence::new(5)), |(_, key, fence)| (key, fence));
        // A node refuses a claim with a value below this level.
        let has_value = b % 7 == 3 && self.machine.level() >= Level::SENDER_TIME;
        match kind % 24 {
            22 => Operation::Detach { session },
            23 => Operation::Pass {
                key: grant_key,
                fence: (b % 8 > 0).then(|| Fence::new(fence.get() + u64::from(b % 16 == 9))),
            },
            21 => self.write(a, b, c),
            0..=6 => Operation::Acquire(Acquire {
                value: has_value.then(|| Bytes::from(vec![c; 3])),
                reentrant: b >> 6 != 0,
                life: match (c >> 1) % 4 {
                    0 if b % 4 == 3 => Lifetime::Fixed { ms: ttl_ms },
                    0 => Lifetime::Static,
                    1 if matches!(client, RetryIdentity::Session { .. }) => Lifetime::Session,
                    2 if matches!(client, RetryIdentity::Session { .. }) => Lifetime::Session,
                    _ => Lifetime::Lease { ttl_ms },
                },
                wait_ms: [0, 600, 3000, 70_000][(c >> 3) as usize % 4],
                holder: Bytes::from_static([b"".as_slice(), b"h"][(c >> 5) as usize % 2]),
                delay_ms: [0, 0, 800, 4000][(a >> 4) as usize % 4],
                priority: [0, 0, 1, 9][(b >> 3) as usize % 4],
                tolerates: tags([0, 0, 1, 3][(a >> 2) as usize % 4]),
                any: (b % 5 == 4).then_some(c % 4),
                ..Acquire::of(parts(a, c), Lifetime::Static)
            }),
            7 | 8 => Operation::Release {
                key: grant_key,
                fence,
                all: c % 4 == 3,
            },
            9 | 10 => Operation::Renew {
                key: grant_key,
                fence,
                ttl_ms: (c & 1 == 0).then_some(ttl_ms),
            },
            11 if c % 2 == 0 => self.transfer(a, b, c),
            11 => Operation::Cancel { ticket },
            12 => Operation::Confirm { ticket },
            13 => Operation::OpenSession {
                ttl_ms: [ttl_ms, 100_000][c as usize % 2],
                identifier: Bytes::from_static([b"".as_slice(), b"i", b"j"][c as usize % 3]),
                threads: c >> 6 == 3,
                grace_ms: (b % 4 > 1).then_some(2_000),
            },
            14 => Operation::KeepAlive { session },
            15 => Operation::CloseSession { session },
            16 if a % 4 == 3 => Operation::Kill(Kill {
                session,
                cause: cause(),
            }),
            16 | 17 => Operation::Force(Force {
                key: grant_key,
                fence,
                after_ms: (b % 2 > 0).then_some(ttl_ms),
                cause: cause(),
            }),
            _ => self.conversion(a, b, c),
        }
    }

    /// A write on a lock: for one of its holders, for a made-up fence, or for no grant.
    fn write(&self, a: u8, b: u8, c: u8) -> Operation {
        let key = path(["a", "b", "c"][a as usize % 3]);
        let now = self.machine.stamp();
        let view = self.machine.lock_view(ZoneId::new(0), &key, now);
        let holder = view.holders.first().filter(|_| b % 4 == 1);
        let version = view
            .card
            .map_or(Version::default(), |metadata| metadata.version);
        let change = |bit: u8, to| (c >> bit & 1 == 0).then(|| tags(to));
        Operation::Write(Write {
            key,
            fence: holder
                .map(|holder| holder.fence)
                .or((b % 8 == 2).then_some(Fence::new(5))),
            expect: (b >> 4 < 4).then(|| Version::new(version.get() + u64::from(b >> 4 == 3))),
            value: Some(Bytes::from(vec![7; [0, 0, 9, 90][(a >> 2) as usize % 4]])),
            labels: change(1, a >> 6),
            taints: change(2, if c > 200 { a >> 6 } else { 0 }),
        })
    }

    /// A transfer of a lock from a holder to a waiting claim.
    fn transfer(&self, a: u8, b: u8, c: u8) -> Operation {
        let key = path(["a", "b", "c"][a as usize % 3]);
        let now = self.machine.stamp();
        let view = self.machine.lock_view(ZoneId::new(0), &key, now);
        let holder = view.holders.get(b as usize % view.holders.len().max(1));
        let waiter = view.waiters.get(c as usize % view.waiters.len().max(1));
        Operation::Transfer {
            key,
            fence: holder.map_or(Fence::new(5), |holder| holder.fence),
            to: waiter.map_or(pick(&self.tickets, c).unwrap_or_default(), |w| w.ticket),
        }
    }

    fn command(&mut self, choice: Choice) -> Command {
        let (kind, a, b, c) = choice;
        if kind >= 250
            && let Some(command) = pick(&self.sent, c)
        {
            return command; // the same command, forwarded twice
        }
        if kind >= 215
            && let Some(mut command) = pick(&self.sent, c)
        {
            self.seq += 2; // a retry of the client
            command.command_id.seq = self.seq;
            return command;
        }
        if (150..215).contains(&kind)
            && let Some(command) = self.reentrant_command(a, c)
        {
            return command;
        }
        let few = (120..150).contains(&kind);
        let few = few.then(|| self.scarce_permits_operation(b, c));
        let client = self.client(kind >> 4, b ^ c.rotate_left(3));
        let client = few.as_ref().map_or(client, |_| RetryIdentity::None);
        self.seq += 2;
        let operation = few
            .clone()
            .unwrap_or_else(|| make_valid(self.operation(choice, client)));
        let is_servers = matches!(operation, Operation::Detach { .. });
        let command = Command {
            validity: Validity::ALWAYS,
            zone: ZoneId::new(u32::from(a >> 6 == 3 && few.is_none())),
            principal: Bytes::from_static(b"ann"),
            client: if is_servers {
                RetryIdentity::None
            } else {
                client
            },
            command_id: CommandId {
                node: NodeId::new(1 + u64::from(c % 3)),
                boot: Boot::new(1),
                // Some commands arrive out of order.
                seq: self.seq.saturating_sub(if b % 4 == 0 { 7 } else { 0 }),
            },
            operation,
        };
        self.sent.push(command.clone());
        command
    }

    /// A re-entrant claim of the newest session. It repeats the last such claim for the same locks,
    /// for less, or for others. Sometimes a release of a recent grant instead.
    fn reentrant_command(&mut self, a: u8, c: u8) -> Option<Command> {
        let session = *self.sessions.last()?;
        let by_it = |command: &&Command| {
            matches!(command.client, RetryIdentity::Session { id, .. } if id == session)
                && matches!(&command.operation, Operation::Acquire(acquire) if acquire.reentrant)
        };
        let last = self.sent.iter().rev().find(by_it);
        let mut parts = match last.map(|command| &command.operation) {
            Some(Operation::Acquire(acquire)) if !a.is_multiple_of(8) => acquire.parts.clone(),
            _ => parts(a.rotate_left(3), c),
        };
        let numbers = self.sent.iter().filter_map(|command| match command.client {
            RetryIdentity::Session { id, seq, .. } if id == session => Some(seq.get()),
            _ => None,
        });
        let seq = numbers.max().unwrap_or_default() + 1;
        if a % 8 == 1 {
            parts = LockSet::one(parts.first().key.clone(), Mode::Null);
        }
        let acquire = Acquire {
            value: None,
            owner: None,
            count: None,
            search_hash: None,
            pool: None,
            detached: false,
            trust_rule: None,
            required_limits: None,
            parts,
            life: Lifetime::Session,
            wait_ms: u64::from(c % 4) * 20_000,
            holder: Bytes::new(),
            reentrant: true,
            delay_ms: u64::from(a % 2) * 600,
            priority: if a % 8 == 1 { 9 } else { 0 },
            tolerates: tags(3),
            any: None,
        };
        self.seq += 2;
        let command = Command {
            validity: Validity::ALWAYS,
            zone: ZoneId::new(0),
            principal: Bytes::from_static(b"ann"),
            client: numbered(session, seq, seq.saturating_sub(4)),
            command_id: CommandId {
                node: NodeId::new(1),
                boot: Boot::new(1),
                seq: self.seq,
            },
            operation: match pick(&self.grants, c >> 6) {
                Some((_, key, fence)) if c % 16 > 9 => Operation::Release {
                    key,
                    fence,
                    all: false,
                },
                _ => make_valid(Operation::Acquire(acquire)),
            },
        };
        self.sent.push(command.clone());
        Some(command)
    }

    /// Applies one entry, and checks the tables and the history of the locks.
    pub(super) fn step(&mut self, time: u8, choices: &[Choice]) {
        self.advance(time);
        // Some entries have an older time, as if a later leader had proposed them again.
        let back = if time >= 240 { 700 } else { 0 };
        let stamp = ClusterTime::ZERO.plus(Duration::from_millis(self.ms.saturating_sub(back)));
        let slot = self.machine.applied().next();
        let entry = if time % 32 == 31 || slot == Slot::new(1) {
            let floor = Fence::new(u64::from(time) << 20);
            let level = match slot == Slot::new(1) && time.is_multiple_of(2) {
                true => Level::FIRST,
                false => self.machine.level(),
            };
            let note = log_codec::encode_leader_start(floor, level);
            Entry::leader_start(Ballot::ZERO, stamp, &note)
        } else {
            let commands = choices.iter().map(|choice| self.command(*choice));
            let encoded: Vec<Bytes> = commands
                .map(|command| log_codec::encode(&command))
                .collect();
            Entry::new(EntryKind::Batch, stamp, &encoded)
        };
        let mut events = vec![];
        self.machine.apply(slot, &entry, &mut events);
        assert_eq!(self.machine.audit(), Ok(()));
        for (zone, follower) in (0..).zip(&mut self.followers) {
            follower.follow(&self.machine, ZoneId::new(zone));
        }
        self.record_events(&events);
        self.entry = Some(entry);
        self.events = events;
    }

    fn advance(&mut self, time: u8) {
        self.ms += STEPS_MS[time as usize % STEPS_MS.len()];
    }

    pub(super) fn record_events(&mut self, events: &[Event]) {
        for event in events {
            match event {
                Event::Answered { answer, .. } | Event::Ended { answer, .. } => match answer {
                    Answer::Granted(grant) if !grant.replayed => {
                        // Any key of a grant identifies it.
                        let mut keys = grant.parts.iter().map(|part| part.key.clone());
                        let at = grant.fence.get() as usize;
                        let key = keys.nth(at % grant.parts.count()).unwrap();
                        self.grants.push((grant.zone, key, grant.fence));
                        self.held.push((grant.fence, grant.parts.clone()));
                    }
                    Answer::Queued { ticket, .. } => self.tickets.push(*ticket),
                    Answer::SessionOpened { session, .. } => self.sessions.push(*session),
                    _ => {}
                },
                _ => {}
            }
        }
    }
}

proptest! {
    #![proptest_config(crate::base::test_case_counts::proptest_config(100))]

    /// Whatever bytes are in the log, every server treats them alike, and the machine stays sound.
    #[test]
    fn no_bytes_in_the_log_break_the_machine(
        entries in entries(),
        hits in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 60),
    ) {
        let mut load = Workload::new(Limits::default());
        let mut twin = Machine::with_seed(Seed::new(9));
        for ((time, choices), (at, byte)) in entries.into_iter().zip(hits) {
            load.advance(time);
            let mut encoded = vec![];
            for choice in choices {
                let mut bytes = log_codec::encode(&load.command(choice)).to_vec();
                let at = at.index(bytes.len());
                bytes[at] = byte;
                encoded.push(Bytes::from(bytes));
            }
            let kind = if time % 16 == 0 { EntryKind::LeaderStart } else { EntryKind::Batch };
            let stamp = ClusterTime::ZERO.plus(Duration::from_millis(load.ms));
            let entry = Entry::new(kind, stamp, &encoded);
            let slot = load.machine.applied().next();
            let (mut events, mut twins) = (vec![], vec![]);
            load.machine.apply(slot, &entry, &mut events);
            twin.apply(slot, &entry, &mut twins);
            prop_assert_eq!(&events, &twins);
            prop_assert_eq!(load.machine.state_hash(), twin.state_hash());
            prop_assert_eq!(load.machine.audit(), Ok(()));
            load.record_events(&events);
        }
    }
}
