//! Tests of the machine's rules, and the helpers that they share.

use super::*;
use crate::base::ids::{Ballot, Boot, Epoch, RequestId, RequestSeq, Seed};
use crate::base::limits::{GRACE, OFFER_MS};
use crate::base::rng::Rng;
use crate::protocol::answer::{Blocker, Grant as Granted, Loss, TakenGrant};
use crate::protocol::command::{
    Acquire, Cause, Command, CommandId, Convert, Force, Kill, Lifetime, Mode, Operation,
    RetryIdentity, Validity,
};
use crate::protocol::key::Key;
use crate::protocol::lock_set::{LockSet, Part};
use crate::protocol::log_codec;
use crate::protocol::tags::Tags;
use bytes::Bytes;
use core::time::Duration;

mod any_of;
mod api_key_warnings;
mod bookings;
mod budget_sharing;
mod config;
mod contended;
mod convert;
mod deadlock;
mod dedup;
mod departed_zones;
mod device_changes;
mod device_dispatch;
mod dry_run;
mod expiry;
mod expiry_before_command;
mod first_release;
mod force;
mod forged_snapshots;
mod from_backup;
mod grants;
mod handover;
mod history;
mod kill;
mod level_4_formats;
mod level_5_formats;
mod level_6_formats;
mod limit_claims;
mod lock_delay;
mod lock_sets;
mod metadata;
mod min_fence;
mod modes;
mod outcomes;
mod pool_positions;
mod pools;
mod queue_order;
mod quota;
mod recheck;
mod reenter;
mod removed_zones;
mod renewal;
mod revoke;
mod session_connections;
mod sessions;
mod snapshots;
mod tag_edits;
mod taints;
mod transfer;
mod undelivered;
mod users;
mod wait_queue;
mod waiter_presence;
mod withdraw;
mod witness;
mod work_queues;
mod workload;

/// A machine with a clock, and a server that numbers its commands.
pub(super) struct World {
    pub(super) machine: Machine,
    pub(super) ms: u64,
    pub(super) seq: u64,
    pub(super) zone: u32,
    /// The server that takes the requests.
    pub(super) node: u64,
    /// The number of that server's start.
    pub(super) boot: u64,
    pub(super) principal: &'static str,
    audits: bool,
    /// The offers that the leader measures, each with the time at which it ends them.
    offers: Vec<(u64, OpenOffer)>,
}

impl World {
    pub(super) fn new() -> Self {
        Self::with_limits(Limits::default())
    }

    /// A machine in a cluster at this level.
    pub(super) fn at_level(level: Level, limits: Limits) -> Self {
        let mut world = Self::without_leader(limits);
        world.lead(Fence::new(1 << 20), level);
        world
    }

    pub(super) fn with_limits(limits: Limits) -> Self {
        let mut world = Self::without_leader(limits);
        world.start(Fence::new(1 << 20));
        world
    }

    fn without_leader(limits: Limits) -> Self {
        Self {
            machine: Machine::with_limits(limits),
            offers: Vec::new(),
            ms: 1000,
            seq: 0,
            zone: 0,
            node: 1,
            boot: 1,
            principal: "ann",
            audits: true,
        }
    }

    /// Applies the first entry of a new leader. Returns the events.
    pub(super) fn start(&mut self, floor: Fence) -> Vec<Event> {
        let is_first = self.machine.applied() == Slot::default();
        let level = if is_first {
            Level::LATEST
        } else {
            self.machine.level()
        };
        self.lead(floor, level)
    }

    fn lead(&mut self, floor: Fence, level: Level) -> Vec<Event> {
        let note = log_codec::encode_leader_start(floor, level);
        let by = Ballot::epoch_floor(Epoch::new(1)).next_for(NodeId::new(2));
        self.apply(&Entry::leader_start(by, self.stamp(), &note))
    }

    pub(super) fn apply_entry(&mut self, kind: EntryKind, commands: &[Bytes]) -> Vec<Event> {
        let mut events = self.expire_offers();
        events.extend(self.apply(&Entry::new(kind, self.stamp(), commands)));
        events
    }

    /// Does what a leader with a fast log has done since the last entry.
    fn expire_offers(&mut self) -> Vec<Event> {
        let due = self.offers.extract_if(.., |(at, _)| *at <= self.ms);
        let open = due.filter(|(_, offer)| self.machine.is_offer_open(offer));
        let first_seq = self.machine.applied().get() << 16;
        let commands = Vec::from_iter(open.zip(first_seq..).map(|((_, offer), seq)| {
            log_codec::encode(&Command {
                zone: offer.zone(),
                principal: Bytes::new(),
                client: RetryIdentity::None,
                command_id: CommandId {
                    node: NodeId::new(9),
                    boot: Boot::new(1),
                    seq,
                },
                validity: Validity::ALWAYS,
                operation: offer.expiry(),
            })
        }));
        if commands.is_empty() {
            return Vec::new();
        }
        let mut events = self.apply(&Entry::new(
            EntryKind::Batch,
            self.machine.stamp(),
            &commands,
        ));
        events.retain(|event| !matches!(event, Event::Answered { .. }));
        events
    }

    fn stamp(&self) -> ClusterTime {
        ClusterTime::ZERO.plus(Duration::from_millis(self.ms))
    }

    fn apply(&mut self, entry: &Entry) -> Vec<Event> {
        let mut events = Vec::new();
        let slot = self.machine.applied().next();
        self.machine.apply(slot, entry, &mut events);
        let ends_at = |offer: &OpenOffer| (self.ms + offer.timeout().as_millis() as u64, *offer);
        self.offers
            .extend(self.machine.new_offers().iter().map(ends_at));
        if self.audits {
            assert_eq!(self.machine.audit(), Ok(()));
        }
        events
    }

    /// Does the same as [`Self::batch`] without an audit, which would take too long for many commands.
    pub(super) fn batch_unaudited(&mut self, commands: &[(RetryIdentity, Operation)]) {
        self.audits = false;
        self.batch(commands);
        self.audits = true;
    }

    /// Applies one entry with these commands. Returns the events.
    pub(super) fn batch(&mut self, commands: &[(RetryIdentity, Operation)]) -> Vec<Event> {
        let mut encoded = Vec::new();
        for (client, operation) in commands {
            encoded.push(self.encode(Validity::ALWAYS, *client, operation.clone()));
        }
        self.apply_entry(EntryKind::Batch, &encoded)
    }

    fn encode(&mut self, validity: Validity, client: RetryIdentity, operation: Operation) -> Bytes {
        log_codec::encode(&self.command(validity, client, operation))
    }

    fn command(
        &mut self,
        validity: Validity,
        client: RetryIdentity,
        operation: Operation,
    ) -> Command {
        self.seq += 1;
        Command {
            zone: ZoneId::new(self.zone),
            principal: Bytes::from_static(self.principal.as_bytes()),
            client,
            command_id: CommandId {
                node: NodeId::new(self.node),
                boot: Boot::new(self.boot),
                seq: self.seq,
            },
            validity,
            operation,
        }
    }

    /// Applies a command with this validity. Returns its answer.
    pub(super) fn execute_with_validity(
        &mut self,
        validity: Validity,
        client: RetryIdentity,
        operation: Operation,
    ) -> Answer {
        let command = self.encode(validity, client, operation);
        let events = self.apply_entry(EntryKind::Batch, &[command]);
        match events.into_iter().next() {
            Some(Event::Answered { answer, .. }) => answer,
            other => panic!("{other:?}"),
        }
    }

    /// Applies one entry with this command. Returns its answer and all other events.
    pub(super) fn execute_with_events(
        &mut self,
        client: RetryIdentity,
        operation: Operation,
    ) -> (Answer, Vec<Event>) {
        let mut events = self.batch(&[(client, operation)]);
        let at = events
            .iter()
            .position(|event| matches!(event, Event::Answered { .. }));
        let Event::Answered { answer, .. } = events.remove(at.unwrap()) else {
            panic!("an answer")
        };
        (answer, events)
    }

    /// Applies one entry with this command. Returns its answer, and checks that nothing else
    /// happens.
    pub(super) fn execute(&mut self, client: RetryIdentity, operation: Operation) -> Answer {
        let (answer, events) = self.execute_with_events(client, operation);
        assert_eq!(events, [], "nothing but an answer");
        answer
    }

    /// Applies an empty entry `ms` later. Returns the events.
    pub(super) fn advance(&mut self, ms: u64) -> Vec<Event> {
        self.ms += ms;
        self.batch(&[])
    }

    pub(super) fn granted(&mut self, client: RetryIdentity, operation: Operation) -> Granted {
        match self.execute(client, operation) {
            Answer::Granted(grant) => grant,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn queued(
        &mut self,
        client: RetryIdentity,
        operation: Operation,
    ) -> (TicketId, u64) {
        match self.execute(client, operation) {
            Answer::Queued { ticket, position } => (ticket, position),
            other => panic!("{other:?}"),
        }
    }

    /// Opens a session whose claims may come from several threads.
    pub(super) fn session(&mut self, ttl_ms: u64, identifier: &'static str) -> SessionId {
        self.session_with_threads(ttl_ms, identifier, true)
    }

    pub(super) fn session_with_threads(
        &mut self,
        ttl_ms: u64,
        identifier: &'static str,
        threads: bool,
    ) -> SessionId {
        let identifier = Bytes::from_static(identifier.as_bytes());
        match self.execute(
            RetryIdentity::None,
            Operation::OpenSession {
                ttl_ms,
                identifier,
                threads,
                grace_ms: None,
            },
        ) {
            Answer::SessionOpened { session, .. } => session,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn inspect(&self, name: &str) -> LockView {
        let (zone, now) = (ZoneId::new(self.zone), self.machine.stamp());
        self.machine.lock_view(zone, &path(name), now)
    }
}

pub(super) fn path(name: &str) -> Key {
    Key::from_path(name).unwrap()
}

pub(super) fn acquire(name: &str, mode: Mode, life: Lifetime, wait_ms: u64) -> Operation {
    Operation::Acquire(Acquire {
        wait_ms,
        holder: Bytes::from_static(b"h"),
        ..Acquire::of(LockSet::one(path(name), mode), life)
    })
}

/// The same claim with a lock delay of `delay_ms`.
pub(super) fn with_lock_delay(delay_ms: u64, mut operation: Operation) -> Operation {
    if let Operation::Acquire(acquire) = &mut operation {
        acquire.delay_ms = delay_ms;
    }
    operation
}

/// The same claim with this priority.
pub(super) fn with_priority(priority: u8, mut operation: Operation) -> Operation {
    if let Operation::Acquire(acquire) = &mut operation {
        acquire.priority = priority;
    }
    operation
}

pub(super) fn reentrant(mut operation: Operation) -> Operation {
    if let Operation::Acquire(acquire) = &mut operation {
        acquire.reentrant = true;
    }
    operation
}

pub(super) fn parts(names: &[(&str, Mode)]) -> LockSet {
    let part = |(name, mode): &(&str, Mode)| Part {
        key: path(name),
        mode: *mode,
    };
    LockSet::new(names.iter().map(part).collect()).unwrap()
}

/// A claim for several locks, with a lease.
pub(super) fn claim(names: &[(&str, Mode)], wait_ms: u64) -> Operation {
    let mut operation = acquire("x", Exclusive, LEASE, wait_ms);
    if let Operation::Acquire(acquire) = &mut operation {
        acquire.parts = parts(names);
    }
    operation
}

pub(super) const LEASE: Lifetime = Lifetime::Lease { ttl_ms: 10_000 };
pub(super) use crate::protocol::command::Mode::{Exclusive, Shared};

pub(super) fn lease(name: &str) -> Operation {
    acquire(name, Exclusive, LEASE, 0)
}

pub(super) fn key(id: u128) -> RetryIdentity {
    RetryIdentity::Key(RequestId::new(id))
}

pub(super) fn numbered(id: SessionId, seq: u64, done_through: u64) -> RetryIdentity {
    RetryIdentity::Session {
        id,
        seq: RequestSeq::new(seq),
        done_through: RequestSeq::new(done_through),
    }
}

pub(super) fn release(name: &str, fence: Fence) -> Operation {
    Operation::Release {
        key: path(name),
        fence,
        all: false,
    }
}

pub(super) fn transfer(name: &str, fence: Fence, to: TicketId) -> Operation {
    let key = path(name);
    Operation::Transfer { key, fence, to }
}

pub(super) fn renew(name: &str, fence: Fence, ttl_ms: Option<u64>) -> Operation {
    Operation::Renew {
        key: path(name),
        fence,
        ttl_ms,
    }
}

pub(super) fn cause() -> Cause {
    Cause {
        by: "olga".into(),
        reason: "the host is gone".into(),
    }
}

pub(super) fn force(name: &str, fence: Fence) -> Operation {
    Operation::Force(Force {
        key: path(name),
        fence,
        after_ms: None,
        cause: cause(),
    })
}

pub(super) fn revoke(name: &str, fence: Fence, after_ms: u64) -> Operation {
    Operation::Force(Force {
        key: path(name),
        fence,
        after_ms: Some(after_ms),
        cause: cause(),
    })
}

pub(super) fn kill(session: SessionId) -> Operation {
    Operation::Kill(Kill {
        session,
        cause: cause(),
    })
}

pub(super) fn held_by(fence: Fence, mode: Mode) -> Refusal {
    Refusal::Held {
        by: alloc::vec![Blocker {
            holder: Bytes::from_static(b"h"),
            fence,
            mode,
            delay_ms: None,
        }],
    }
}

/// The tickets that ended, with their answers.
pub(super) fn ended_tickets(events: &[Event]) -> Vec<(TicketId, Answer)> {
    let ends = events.iter().filter_map(|event| match event {
        Event::Ended { ticket, answer } => Some((*ticket, answer.clone())),
        _ => None,
    });
    ends.collect()
}

#[test]
fn slots_are_applied_once_in_order() {
    let entry = Entry::new(EntryKind::Noop, ClusterTime::ZERO, &[]);
    let skip = || Machine::new().apply(Slot::new(2), &entry, &mut Vec::new());
    assert!(std::panic::catch_unwind(skip).is_err());
}

#[test]
fn agreed_time_never_goes_back() {
    let mut world = World::new();
    world.granted(RetryIdentity::None, lease("a"));
    let stamp = world.machine.stamp();
    world.ms -= 500;
    assert_eq!(
        world.execute(RetryIdentity::None, lease("a")),
        Answer::Refused(held_by(Fence::new((1 << 20) + 1), Exclusive))
    );
    assert_eq!(world.machine.stamp(), stamp);
}

#[test]
fn a_command_that_cannot_be_read_changes_nothing_and_is_counted() {
    let mut world = World::new();
    let events = world.apply_entry(
        EntryKind::Batch,
        &[Bytes::from_static(b"\xff\xff"), Bytes::new()],
    );
    assert_eq!(events, []);
    assert_eq!(world.machine.unreadable_commands(), 2);
}

#[test]
fn a_command_out_of_bounds_is_answered_and_changes_nothing() {
    let mut world = World::new();
    let answer = world.execute(
        RetryIdentity::None,
        acquire("a", Exclusive, Lifetime::Lease { ttl_ms: 1 }, 0),
    );
    assert_eq!(
        answer,
        Answer::Refused(Refusal::Invalid {
            what: "the ttl is too short"
        })
    );
    assert_eq!(world.machine.grants_len(), 0);
}

#[test]
fn a_forwarded_command_is_applied_once() {
    let mut world = World::new();
    let command = log_codec::encode(&Command {
        validity: Validity::ALWAYS,
        zone: ZoneId::new(0),
        principal: Bytes::new(),
        client: RetryIdentity::None,
        command_id: CommandId {
            node: NodeId::new(2),
            boot: Boot::new(3),
            seq: 7,
        },
        operation: acquire("a", Shared, LEASE, 0),
    });
    assert_eq!(
        world
            .apply_entry(EntryKind::Batch, &[command.clone(), command.clone()])
            .len(),
        1
    );
    assert_eq!(world.apply_entry(EntryKind::Batch, &[command]), []);
    assert_eq!(world.machine.grants_len(), 1);
}

/// Machines with the same log have the same digests, also if their hash tables differ.
#[test]
fn digests_see_the_log_and_not_the_tables() {
    let run = |detour: bool| {
        let mut world = World::without_leader(Limits::default());
        world.machine = Machine::with_seed(Seed::new(u64::from(detour)));
        world.start(Fence::new(1 << 20));
        let mut digests = Vec::new();
        let mut rng = Rng::new(Seed::new(7));
        if detour {
            let lock = world.machine.locks.insert(ZoneId::new(9), b"detour");
            for _ in 0..40 {
                world
                    .machine
                    .locks
                    .insert(ZoneId::new(9), &rng.next().to_le_bytes());
            }
            let all: Vec<_> = world.machine.locks.iter().map(|(at, _)| at).collect();
            all.into_iter().for_each(|at| {
                world
                    .machine
                    .locks
                    .remove_if_unused(at, &mut world.machine.queues)
            });
            assert!(world.machine.locks.try_at(lock).is_none());
        }
        let mut rng = Rng::new(Seed::new(8));
        for step in 0..300 {
            world.ms += rng.below(3000);
            let name = ["a", "b", "c", "d"][rng.below(4) as usize];
            let mode = if rng.below(2) == 0 { Shared } else { Exclusive };
            let operation = acquire(name, mode, LEASE, rng.below(2) * 5000);
            let client = if rng.below(2) == 0 {
                RetryIdentity::None
            } else {
                key(step)
            };
            world.batch(&[(client, operation)]);
            digests.push((world.machine.digest(), world.machine.state_hash()));
        }
        digests
    };
    assert_eq!(run(false), run(true));
}

#[test]
fn digests_tell_different_answers_apart() {
    let mut worlds = [World::new(), World::new()];
    let digests = worlds.each_mut().map(|world| {
        world.granted(RetryIdentity::None, lease("a"));
        world.machine.digest()
    });
    assert_eq!(digests[0], digests[1]);
    let [a, b] = &mut worlds;
    a.granted(RetryIdentity::None, lease("b"));
    b.granted(RetryIdentity::None, acquire("b", Shared, LEASE, 0));
    assert_ne!(a.machine.digest(), b.machine.digest());
    assert_ne!(a.machine.state_hash(), b.machine.state_hash());
}

/// Machines with different limits answer the same log differently. Their digests differ at once.
#[test]
fn digests_tell_different_answers_to_one_log_apart() {
    let run = |limits| {
        let mut world = World::with_limits(limits);
        let mut answer = || {
            let answer = world.execute(RetryIdentity::None, lease("a"));
            (
                matches!(answer, Answer::Refused(Refusal::Held { .. })),
                world.machine.digest(),
            )
        };
        [answer(), answer()]
    };
    let none = Limits {
        locks: 0,
        ..Limits::default()
    };
    let [(_, granted), (held, after)] = run(Limits::default());
    let [(_, refused), (_, after_refused)] = run(none);
    assert!(held);
    assert_ne!(granted, refused);
    assert_ne!(after, after_refused);
}

#[test]
fn the_first_leader_start_gives_the_floor_of_all_fences() {
    let mut world = World::new();
    assert_eq!(
        world.granted(RetryIdentity::None, lease("a")).fence,
        Fence::new((1 << 20) + 1)
    );
    world.start(Fence::new(1 << 40));
    assert_eq!(
        world.granted(RetryIdentity::None, lease("b")).fence,
        Fence::new((1 << 20) + 2)
    );
    world.zone = 4;
    assert_eq!(
        world.granted(RetryIdentity::None, lease("a")).fence,
        Fence::new((1 << 20) + 1)
    );
}

#[test]
fn zones_do_not_meet() {
    let mut world = World::new();
    let fence = world.granted(RetryIdentity::None, lease("a")).fence;
    world.zone = 1;
    let other = world.granted(RetryIdentity::None, lease("a"));
    assert_eq!(other.fence, fence, "fences are compared per key only");
    assert_eq!(other.zone, ZoneId::new(1));
    world.execute(RetryIdentity::None, release("a", fence));
    world.zone = 0;
    assert_eq!(world.inspect("a").holders.len(), 1);
}
