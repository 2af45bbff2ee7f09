//! A candidate gets promises that take long on a slow link.

use super::*;
use crate::base::ids::{Boot, ClusterId, Epoch, Round, Seed};
use crate::base::time::ClusterTime;
use crate::config::{Config, Member, Membership, Role as MemberRole, Seat};
use crate::entry::{Entry, EntryKind};
use crate::replica::durable_state::{RecoveredEntry, RecoveredState};
use crate::replica::{LogWindow, ReplicaBounds};
use alloc::collections::VecDeque;
use alloc::vec;
use bytes::Bytes;
use core::time::Duration;

/// The number of slots that were accepted but not decided.
const OPEN: u64 = 60;
/// The time that one entry takes in a promise, before the next one follows. The whole promise takes
/// 1.2 s, which is nearly three times as long as a candidate waits without hearing anything.
const PART_TAKES: u64 = 20;

/// The size of a server's entries, and the maximum size of them in one frame.
#[derive(Clone, Copy)]
struct FrameSizes {
    entry_bytes: usize,
    batch_bytes: usize,
}

/// Each entry is a part of the promise by itself.
const EACH_ALONE: FrameSizes = FrameSizes {
    entry_bytes: 8,
    batch_bytes: 1,
};

fn entry(slot: u64, bytes: usize) -> Entry {
    let mut word = vec![0; bytes];
    word[..8].copy_from_slice(&slot.to_le_bytes());
    Entry::new(EntryKind::Batch, ClusterTime::ZERO, &[word.into()])
}

fn candidate_of(servers: &[Replica; 2]) -> usize {
    let stands = |server: &Replica| matches!(server.role, Role::Preparing(_));
    servers.iter().position(stands).expect("a server stands")
}

fn server(number: u64, frames: FrameSizes) -> Replica {
    let ballot = Ballot {
        epoch: Epoch::new(1),
        round: Round::new(1),
        node: NodeId::new(3),
    };
    start(number, frames, Boot::new(1), HostTime::ZERO, ballot)
}

/// A server that accepted all open slots under a ballot of server 3, and then promised another
/// ballot.
fn start(number: u64, frames: FrameSizes, boot: Boot, now: HostTime, promised: Ballot) -> Replica {
    let member = |number| Member {
        node: NodeId::new(number),
        ..Member::default()
    };
    let members = (1..=3).map(member).collect();
    let config = Config::new(ClusterId([9; 16]), NodeId::new(number), members).unwrap();
    let ballot = Ballot {
        epoch: Epoch::new(1),
        round: Round::new(1),
        node: NodeId::new(3),
    };
    let accepted = |slot| RecoveredEntry {
        slot: Slot::new(slot),
        ballot: Some(ballot),
        entry: entry(slot, frames.entry_bytes),
    };
    let recovered = RecoveredState {
        boot,
        promised,
        accepted: (1..=OPEN).map(accepted).collect(),
        ..RecoveredState::default()
    };
    let seed = Seed::new(number);
    let mut replica = Replica::boot(config, recovered, seed, Bytes::new(), now);
    let bounds = ReplicaBounds {
        batch_bytes: frames.batch_bytes,
        ..ReplicaBounds::default()
    };
    replica.set_bounds(LogWindow::default(), bounds);
    replica
}

/// Servers 1 and 2 of three, with disks that need no time. Server 3 is gone.
struct World {
    servers: [Replica; 2],
    boots: [u64; 2],
    /// From when the link of each server is free for the next frame, in ms.
    free: [u64; 2],
    /// Messages with their time of arrival, sender and receiver.
    on_the_way: Vec<(u64, usize, usize, Message)>,
    /// The time that an entry takes in a promise, and in an accept.
    takes: [u64; 2],
    parts: u64,
    now: u64,
    loses: Option<u64>,
    /// Up to this time in ms, voters are too busy to read a prepare.
    busy_until: u64,
    /// The time that a message takes from one server to the other, in ms.
    way: u64,
}

impl World {
    fn new() -> Self {
        Self::with_frames(EACH_ALONE)
    }

    fn with_frames(frames: FrameSizes) -> Self {
        Self {
            servers: [server(1, frames), server(2, frames)],
            boots: [1; 2],
            free: [0; 2],
            on_the_way: vec![],
            takes: [PART_TAKES, 0],
            parts: 0,
            now: 0,
            loses: None,
            busy_until: 0,
            way: 1,
        }
    }

    fn host_time(&self) -> HostTime {
        HostTime::ZERO.plus(Duration::from_millis(self.now))
    }

    fn apply_effects(&mut self, from: usize, effects: Vec<Effect>) {
        let now = self.host_time();
        let mut effects = VecDeque::from(effects);
        while let Some(effect) = effects.pop_front() {
            let mut more = vec![];
            match effect {
                Effect::Promise { ballot, .. } => {
                    self.servers[from].on_promise_durable(now, ballot, &mut more);
                }
                Effect::Append { number, .. } => self.servers[from].on_records_durable(now, number),
                Effect::Send { to, message, .. } if to.get() <= 2 => self.send(from, to, message),
                _ => {}
            }
            effects.extend(more);
        }
    }

    fn send(&mut self, from: usize, to: NodeId, message: Message) {
        let is_prepare = matches!(message, Message::Prepare { .. });
        if is_prepare && self.now < self.busy_until {
            return;
        }
        let is_part = matches!(message, Message::Promise { .. });
        let takes = match &message {
            Message::Promise { reports, .. } => self.takes[0] * reports.len() as u64,
            Message::Accept { entries, .. } => self.takes[1] * entries.len() as u64,
            _ => 0,
        };
        self.free[from] = self.free[from].max(self.now) + takes;
        let arrives = self.free[from] + if takes == 0 { self.way } else { 0 };
        if is_part {
            self.parts += 1;
            if self
                .loses
                .is_some_and(|every| self.parts.is_multiple_of(every))
            {
                return;
            }
        }
        let to = usize::from(to == NodeId::new(2));
        self.on_the_way.push((arrives, from, to, message));
    }

    /// Lets one millisecond pass.
    fn step(&mut self) {
        self.now += 1;
        let now = self.host_time();
        let due = |(at, ..): &mut (u64, usize, usize, Message)| *at <= self.now;
        let arrived: Vec<_> = self.on_the_way.extract_if(.., due).collect();
        for (_, from, to, message) in arrived {
            let mut out = vec![];
            let sender = NodeId::new(from as u64 + 1);
            let boot = Boot::new(self.boots[from]);
            self.servers[to].on_message(now, sender, boot, message, &mut out);
            self.apply_effects(to, out);
        }
        for index in 0..2 {
            let mut out = vec![];
            self.servers[index].on_tick(now, &mut out);
            self.servers[index].on_flush(now, &mut out);
            self.apply_effects(index, out);
        }
    }

    /// Runs until a server leads, and returns that time in ms.
    fn run_until_elected(&mut self) -> u64 {
        while !self.servers.iter().any(Replica::is_leader) {
            assert!(self.now < 20_000, "no server leads, {} parts", self.parts);
            self.step();
        }
        self.now
    }
}

/// The answer to each question arrives when the next one has already been sent.
#[test]
fn servers_that_are_far_apart_elect_a_leader() {
    for way in [20, 45, 50] {
        let mut world = World::with_frames(FrameSizes {
            entry_bytes: 8,
            batch_bytes: 256 << 10,
        });
        (world.takes, world.way) = ([0; 2], way);
        let took = world.run_until_elected();
        assert!(took < 150 + 8 * way + 100, "{way} ms apart, took {took} ms");
    }
}

/// Otherwise each attempt would end before the promise is complete, and the voter would become a
/// candidate itself.
#[test]
fn a_promise_that_takes_longer_than_a_try_is_waited_for() {
    let mut world = World::new();
    let whole = OPEN * PART_TAKES;
    let took = world.run_until_elected();
    assert!(took < whole + 600, "took {took} ms of {whole}");
    assert_eq!(world.parts, OPEN, "nothing is told twice");
}

/// A lost part is requested again, with little else.
#[test]
fn a_part_that_is_lost_is_asked_for_again() {
    let mut world = World::new();
    world.loses = Some(7);
    world.run_until_elected();
    assert!(world.parts < 2 * OPEN, "{} parts", world.parts);
}

/// The voter may still be writing another promise. The question is short, so it is sent in each
/// round.
#[test]
fn a_voter_that_has_not_promised_is_asked_in_each_round() {
    let mut world = World::new();
    world.busy_until = 500;
    let took = world.run_until_elected();
    let transfer_ms = OPEN * (PART_TAKES + 1);
    assert!(
        took < world.busy_until + transfer_ms + 100,
        "took {took} ms"
    );
}

/// The first part is short, so that it arrives before the others become impatient. Each further
/// part is longer, or a long promise would need many round trips.
#[test]
fn the_parts_of_a_promise_grow_as_long_as_the_link_is_slow() {
    let mut world = World::with_frames(FrameSizes {
        entry_bytes: 4 << 10,
        batch_bytes: 256 << 10,
    });
    let took = world.run_until_elected();
    let whole = OPEN * PART_TAKES;
    assert!(took < whole + 600, "took {took} ms of {whole}");
    assert!((5..=9).contains(&world.parts), "{} parts", world.parts);
}

/// While a long part is on the way, no other message of the voter can pass the link, so the voter
/// seems to be silent.
#[test]
fn a_single_part_that_takes_longer_than_a_try_is_waited_for() {
    let mut world = World::with_frames(FrameSizes {
        entry_bytes: 4 << 10,
        batch_bytes: 256 << 10,
    });
    world.takes[0] = 2 * PART_TAKES;
    let took = world.run_until_elected();
    let whole = OPEN * 2 * PART_TAKES;
    assert!(took < whole + 600, "took {took} ms of {whole}");
}

/// Otherwise the leader's pings would wait behind sixteen accepts, and no server would follow it.
/// As long as slots are decided, nothing stalls.
#[test]
fn a_new_leader_is_heard_while_it_proposes_again() {
    let mut world = World::new();
    world.takes[1] = 40;
    world.run_until_elected();
    let leader = world.servers.iter().position(Replica::is_leader).unwrap();
    while world.servers[leader].decided() <= Slot::new(OPEN) {
        world.step();
        assert!(
            world.servers[leader].is_leader(),
            "deposed at {} ms",
            world.now
        );
        assert!(world.now < 10_000, "nothing is decided");
    }
    assert!(world.servers[leader].decided() > Slot::new(OPEN));
}

impl World {
    /// Runs until this many parts have arrived.
    fn run_until_parts(&mut self, parts: u64) {
        while self.parts < parts {
            self.step();
        }
    }

    /// A server learns from server 3 that these entries are decided, from the first slot on.
    fn learn_decided(&mut self, index: usize, entries: Vec<Entry>) {
        let decided = Slot::new(entries.len() as u64);
        let message = Message::Decided {
            first: Slot::new(1),
            entries,
            decided,
        };
        let (mut out, now) = (vec![], self.host_time());
        let third = NodeId::new(3);
        self.servers[index].on_message(now, third, Boot::new(1), message, &mut out);
        self.apply_effects(index, out);
        assert_eq!(self.servers[index].decided(), decided);
    }
}

fn entries(upto: u64) -> Vec<Entry> {
    (1..=upto).map(|slot| entry(slot, 8)).collect()
}

/// The promises that it has gathered still count, and it leads above what it learned.
#[test]
fn a_candidate_that_learns_decisions_keeps_its_promises() {
    let mut world = World::new();
    world.run_until_parts(OPEN / 2);
    let candidate = candidate_of(&world.servers);
    world.learn_decided(candidate, entries(10));
    world.run_until_elected();
    assert_eq!(world.parts, OPEN, "nothing is told twice");
    assert!(world.servers[candidate].is_leader());
}

/// Slots that are decided between two parts of a promise are left out of the next part, and are
/// fetched.
#[test]
fn a_voter_may_learn_between_two_parts() {
    let mut world = World::new();
    world.run_until_parts(OPEN / 2);
    let candidate = candidate_of(&world.servers);
    world.learn_decided(1 - candidate, entries(40));
    world.run_until_elected();
    assert!(world.servers[candidate].is_leader());
    assert!(world.parts <= OPEN - 8, "{} parts", world.parts);
}

/// Half a promise from before the restart does not count. All of it is sent again.
#[test]
fn a_voter_may_restart_between_two_parts() {
    let mut world = World::new();
    world.run_until_parts(OPEN / 2);
    let candidate = candidate_of(&world.servers);
    let voter = 1 - candidate;
    let promised = world.servers[voter].promised();
    world.boots[voter] = 2;
    world.servers[voter] = start(
        voter as u64 + 1,
        EACH_ALONE,
        Boot::new(2),
        world.host_time(),
        promised,
    );
    world.on_the_way.clear();
    world.run_until_elected();
    assert!(world.servers[candidate].is_leader());
    let parts = OPEN / 2 + OPEN;
    assert!(
        (parts..parts + 3).contains(&world.parts),
        "{} parts",
        world.parts
    );
}

/// A voter that learns of the epoch's end reports no more of it. Half a promise makes no leader.
#[test]
fn a_voter_may_learn_of_a_stop_sign_between_two_parts() {
    let mut world = World::new();
    world.run_until_parts(OPEN / 2);
    let candidate = candidate_of(&world.servers);
    let seat = |number| Seat {
        node: NodeId::new(number),
        role: MemberRole::Voter,
    };
    let seats = vec![seat(1), seat(2)];
    let next = Membership::new(Epoch::new(2), Slot::new(41), seats).unwrap();
    let mut decided = entries(40);
    decided.push(Entry::new(
        EntryKind::Stop,
        ClusterTime::ZERO,
        &[next.encode()],
    ));
    world.learn_decided(1 - candidate, decided);
    let parts = world.parts;
    for _ in 0..3_000 {
        world.step();
        for server in world.servers.iter().filter(|server| server.is_leader()) {
            assert_eq!(server.ballot().epoch, Epoch::new(2));
        }
    }
    let voter = world.servers[1 - candidate].promised();
    assert_eq!(voter.epoch, Epoch::new(2));
    assert_eq!(world.parts, parts, "no part after the epoch's end");
}
