//! The batches that nodes give for the history on disk: which entries they cover, and when they leave.

use super::members::{A_WHILE, apply_change, hold};
use super::snapshots::{acquire_locks, cluster_without_log_cache, follower, release_of};
use super::*;
use crate::base::limits::HISTORY_BATCH_BYTES;
use crate::base::time::TimeOfDay;
use crate::config::{Retention, Role};
use crate::node::output::QueryResult;
use crate::protocol::history_record::{HistoryBatch, HistoryRecord, LogSpan, RecordReader};
use crate::query::{ClaimFilter, HistoryAccess, HistoryQuery, LiveClaimQuery, LivePart, Scope};
use alloc::format;

mod closures;
mod live_claims;
mod records;
mod time_of_day;

/// The time of day at host time zero.
const ORIGIN: TimeOfDay = TimeOfDay::from_millis(1_800_000_000_000);

/// What the servers have given for their histories.
#[derive(Debug, Default)]
pub(super) struct Histories {
    is_enabled: bool,
    /// The batches of each server since its start.
    batches: BTreeMap<u64, Vec<HistoryBatch>>,
    /// Each completed snapshot: its server, its slot, and the end of the last batch before it.
    snapshots: Vec<(u64, Slot, Slot)>,
}

impl Histories {
    pub(super) fn observe(&mut self, node: u64, output: &Output) {
        let batches = self.batches.entry(node).or_default();
        if let Output::History(batch) = output {
            batches.push((**batch).clone());
        } else if let Output::SnapshotDone { id, .. } = output {
            let through = batches.last().map(|batch| batch.span.through.slot);
            self.snapshots
                .push((node, id.slot, through.unwrap_or_default()));
        }
    }
}

impl World {
    /// Starts all servers again, with a history and a wall clock from now on.
    pub(super) fn with_history(mut self) -> Self {
        self.histories.is_enabled = true;
        (1..=self.size).for_each(|node| self.start(node));
        self.run(MS * 500);
        self
    }

    /// Prepares a server that has just started.
    pub(super) fn start_history(&mut self, node: u64) {
        if self.histories.is_enabled {
            let started = self.nodes.remove(&node).unwrap();
            self.nodes.insert(node, started.with_history());
            self.histories.batches.remove(&node);
            self.set_wall_clock(node, self.time_of_day());
        }
    }

    fn time_of_day(&self) -> TimeOfDay {
        ORIGIN.plus(self.now.since(HostTime::ZERO))
    }

    fn set_wall_clock(&mut self, node: u64, time: TimeOfDay) {
        self.step(node, Input::WallClock { at: self.now, time });
    }

    pub(super) fn history_access(&mut self, node: u64, query: Query) -> HistoryAccess {
        let tag = self.submit(node, RetryIdentity::None, ClientRequest::Read(query));
        self.run(MS * 50);
        match self.reply(tag) {
            Some(Reply::Read(_, QueryResult::History(access))) => (**access).clone(),
            other => panic!("{other:?}"),
        }
    }

    /// The batches of a server, after a query has made it give all records.
    fn batches(&mut self, node: u64) -> &[HistoryBatch] {
        self.history_access(node, live_grants(all_locks(), 1));
        &self.histories.batches[&node]
    }

    /// The encoded records of a server since its start.
    pub(super) fn records(&mut self, node: u64) -> Vec<u8> {
        let zones = self.batches(node).iter().flat_map(|it| it.records.values());
        zones.flatten().copied().collect()
    }

    /// Submits a request, and waits until it is decided.
    fn decide(&mut self, node: u64, request: ClientRequest) -> Tag {
        let tag = self.submit(node, RetryIdentity::None, request);
        self.run(MS * 50);
        assert!(!matches!(self.answer(tag), Answer::Refused(_)));
        tag
    }

    fn applied_slot(&self, node: u64) -> Slot {
        self.nodes[&node].machine.applied()
    }
}

pub(super) fn all_locks() -> Scope {
    let (prefix, selector) = (Bytes::new(), None);
    Scope::Locks { prefix, selector }
}

fn all_grants(limit: usize) -> LiveClaimQuery {
    LiveClaimQuery {
        filter: ClaimFilter::default(),
        began: TimeOfDay::ZERO..=TimeOfDay::MAX,
        part: LivePart::Grants(Fence::default()),
        limit,
    }
}

fn select_grants(of: Scope, live: LiveClaimQuery) -> Query {
    let live = Some(live);
    Query::History(Box::new(HistoryQuery { of, live }))
}

pub(super) fn live_grants(of: Scope, limit: usize) -> Query {
    select_grants(of, all_grants(limit))
}

fn static_claim(path: &str, mode: Mode) -> ClientRequest {
    let parts = LockSet::one(Key::from_path(path).unwrap(), mode);
    ClientRequest::Acquire(Acquire::of(parts, Lifetime::Static))
}

fn decode(records: &[u8]) -> Vec<HistoryRecord<'_>> {
    let mut reader = RecordReader::new(records);
    let decoded = reader.by_ref().collect();
    assert!(reader.rest().is_empty());
    decoded
}

/// The name of each event, with its lock if it has one.
fn describe(records: &[u8]) -> Vec<String> {
    let describe = |record: HistoryRecord<'_>| match record.lock {
        [] => record.event.name().into(),
        lock => format!("{} {}", record.event.name(), Key::copied(lock)),
    };
    decode(records).into_iter().map(describe).collect()
}

/// The entries that no batch covers, up to the last batch.
fn gaps(batches: &[HistoryBatch]) -> Vec<LogSpan> {
    let mut gap = LogSpan::default();
    let gaps = batches.iter().map(|batch| {
        gap.through = batch.span.after;
        let before = gap;
        gap.after = batch.span.through;
        before
    });
    gaps.filter(|gap| !gap.is_empty()).collect()
}

fn set_retention(world: &mut World, retention: Retention) {
    apply_change(world, 1, Change::Retention(retention));
}

#[test]
fn all_servers_give_equal_records_also_after_a_restart_with_another_clock() {
    let mut world = World::new(3).with_history();
    let granted = world.decide(2, acquire("a", 0));
    world.decide(3, acquire("b", 0));
    world.decide(2, release_of(&world, granted));
    world.run(Duration::from_secs(11));
    let records = world.records(1);
    let expected = ["granted a", "granted b", "released a", "expired b"];
    assert_eq!(describe(&records), expected);
    let restarted = follower(&world);
    world.start(restarted);
    world.set_wall_clock(restarted, TimeOfDay::from_millis(1));
    world.run(A_WHILE);
    for node in 1..=3 {
        assert_eq!(world.records(node), records, "server {node}");
        assert_eq!(gaps(world.batches(node)), []);
    }
}

#[test]
fn records_leave_without_a_query_when_they_are_many_or_old() {
    let mut world = World::new(1).with_history();
    let emitted = |world: &World| {
        let batches = world.histories.batches[&1].iter();
        let zones = batches.flat_map(|batch| batch.records.values());
        zones.map(|records| decode(records).len()).sum::<usize>()
    };
    world.decide(1, static_claim("first", Mode::Exclusive));
    assert_eq!(emitted(&world), 0);
    world.run(Duration::from_secs(61));
    world.decide(1, static_claim("later", Mode::Exclusive));
    assert!(emitted(&world) > 0);
    let (before, name) = (emitted(&world), "x".repeat(200));
    for number in 0..HISTORY_BATCH_BYTES / name.len() {
        world.submit(
            1,
            RetryIdentity::None,
            acquire(&format!("{name}{number}"), 0),
        );
    }
    assert!(emitted(&world) > before);
}

#[test]
fn records_leave_before_the_snapshot_that_replaces_their_entries() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default()).with_history();
    let leader = world.leader();
    acquire_locks(&mut world, leader, 0, 40);
    let snapshots = &world.histories.snapshots;
    assert!(snapshots.len() >= 6, "{snapshots:?}");
    for (node, slot, emitted) in snapshots {
        assert!(emitted >= slot, "server {node}: {emitted} before {slot}");
    }
}

#[test]
fn an_installed_snapshot_shows_as_a_gap_and_the_records_around_it_are_given() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default()).with_history();
    let (leader, cold) = (world.leader(), follower(&world));
    hold(&mut world, leader, "before");
    world.isolate(cold);
    let last = world.applied_slot(cold);
    acquire_locks(&mut world, leader, 0, 80);
    world.cut.clear();
    world.run(A_WHILE);
    let [gap] = gaps(&world.histories.batches[&cold])[..] else {
        panic!("one gap, which shows without a query");
    };
    assert_eq!(gap.after.slot, last);
    hold(&mut world, leader, "after");
    let (own, all) = (world.records(cold), world.records(leader));
    let (lost, kept): (Vec<_>, _) =
        (decode(&all).into_iter()).partition(|it| gap.contains(it.slot));
    assert_eq!(decode(&own), kept);
    assert!(kept.len() >= 2 && !lost.is_empty());
    let times = gap.after.time..=gap.through.time;
    assert!(lost.iter().all(|record| times.contains(&record.time)));
}

#[test]
fn nothing_is_recorded_while_the_history_is_off() {
    for (age_ms, bytes) in [(0, 1 << 30), (1000, 0)] {
        let mut world = World::new(1).with_history();
        let off = Retention { age_ms, bytes };
        set_retention(&mut world, off);
        let last = world.histories.batches[&1].last().unwrap();
        assert_eq!(last.retention, off, "the host learns it at once");
        world.decide(1, acquire("unrecorded", 0));
        let unrecorded = world.applied_slot(1);
        set_retention(&mut world, Retention::default());
        world.decide(1, acquire("a", 0));
        assert_eq!(describe(&world.records(1)), ["configured", "granted a"]);
        let mut batches = world.batches(1).iter();
        assert!(!batches.any(|batch| batch.span.contains(unrecorded)));
    }
}

#[test]
fn a_witness_gives_no_batch_until_it_keeps_locks_again() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default()).with_history();
    let (leader, witness) = (world.leader(), follower(&world));
    let set_role = |world: &mut World, role| {
        let node = NodeId::new(witness);
        apply_change(world, leader, Change::Role { node, role });
        world.run(A_WHILE);
    };
    set_role(&mut world, Role::QuorumOnly);
    acquire_locks(&mut world, leader, 0, 100);
    world.run(A_WHILE * 2);
    assert_eq!(world.applied_slot(witness), world.applied_slot(leader));
    assert_eq!(world.histories.batches[&witness], []);
    set_role(&mut world, Role::Voter);
    world.decide(witness, acquire("a", 0));
    assert_eq!(
        describe(&world.records(witness)).last().unwrap(),
        "granted a"
    );
}

/// A cluster at level 2, which stays there until [`finish_upgrade`].
fn cluster_before_upgrade() -> World {
    let mut world = levels::upgraded_from(Level::IN_TIME);
    world.disks.get_mut(&3).unwrap().loses_level = true;
    world.with_history()
}

fn finish_upgrade(world: &mut World) {
    world.disks.get_mut(&3).unwrap().loses_level = false;
    world.start(3);
    world.run(MS * 4000);
    assert_eq!(world.nodes[&1].machine.level(), Level::LATEST);
}

#[test]
fn a_retention_is_refused_before_the_upgrade() {
    let mut world = cluster_before_upgrade();
    let retention = Retention {
        age_ms: 1000,
        ..Retention::default()
    };
    let request = members::change(&world, Change::Retention(retention));
    let tag = world.submit(1, RetryIdentity::None, request);
    world.run(MS * 50);
    let reply = world.reply(tag);
    assert!(matches!(reply, Some(Reply::Failed(Failure::Invalid(why))) if why.contains("upgrade")));
    finish_upgrade(&mut world);
    set_retention(&mut world, retention);
}

#[test]
fn the_history_begins_with_the_upgrade_and_has_the_static_locks_from_before() {
    let mut world = cluster_before_upgrade();
    let began = world.time_of_day();
    world.decide(1, static_claim("old", Mode::Exclusive));
    let old = world.applied_slot(1);
    assert_eq!(world.batches(1), [], "they would cover no time");
    finish_upgrade(&mut world);
    // No request has made the leader write an entry since then.
    let access = world.history_access(1, live_grants(all_locks(), 10));
    let [grant] = Vec::from_iter(access.live.grants.claims().values())[..] else {
        panic!("{access:?}");
    };
    assert!(grant.began.distance_to(began) <= MS * 100);
    world.decide(1, acquire("new", 0));
    assert_eq!(describe(&world.records(1)), ["granted new"]);
    let [gap] = gaps(world.batches(1))[..] else {
        panic!("one gap");
    };
    assert_eq!((gap.after.slot, gap.through.slot), (Slot::default(), old));
}
