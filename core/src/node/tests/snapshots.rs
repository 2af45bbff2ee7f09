//! Snapshots of a node: how it makes, fetches and installs them, truncates its log and restarts.

use super::*;
use crate::base::ids::RequestId;
use crate::machine;
use crate::machine::snapshot::SnapshotRestorer;
use crate::node::input::Proof;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec;

impl Disk {
    /// Performs outputs about snapshots. All writes are durable at once.
    pub(super) fn handle_snapshot_output(&mut self, output: Output) -> Vec<Input> {
        match output {
            Output::SnapshotChunk {
                slot,
                index,
                bytes,
                received,
            } => {
                if index == 0 {
                    self.building.clear();
                    self.reading = received.map(|of| of.restorer());
                    self.is_bad = false;
                }
                if let Some(reading) = &mut self.reading {
                    self.is_bad |= reading.read_chunk(&bytes).is_err();
                }
                self.building.push(bytes);
                vec![Input::ChunkStored { slot, index }]
            }
            Output::SnapshotAbandoned => {
                self.building.clear();
                self.reading = None;
                Vec::new()
            }
            Output::SnapshotDone { id, .. } if self.lacks_space => {
                self.failed_snapshots += 1;
                vec![Input::SnapshotFailed { id }]
            }
            Output::SnapshotDone { id, chunks, keep } => {
                self.pinned = keep;
                assert_eq!(self.building.len(), chunks as usize);
                let durable = match self.reading.take().map(SnapshotRestorer::finish) {
                    Some(Ok(machine)) if !self.is_bad => {
                        let machine = Box::new(machine);
                        Input::SnapshotRestored { id, machine }
                    }
                    Some(_) => return vec![Input::SnapshotBad { id }],
                    None => Input::SnapshotDurable { id },
                };
                self.snapshots.insert(id, self.building.clone());
                vec![durable]
            }
            Output::Truncate { .. } if self.keeps_log => Vec::new(),
            Output::Truncate { upto, .. } => {
                self.records.retain(|record| match record {
                    Record::Accepted { slot, .. } | Record::Decided { slot, .. } => *slot > upto,
                    Record::DecidedHint { .. } => true,
                });
                let mut newer = self.snapshots.len();
                self.snapshots.retain(|id, _| {
                    newer -= 1;
                    newer < 2 || self.pinned.contains(id)
                });
                Vec::new()
            }
            Output::LoadChunk { id, index } => {
                let chunks = self.snapshots.get(&id);
                let bytes = chunks.and_then(|chunks| chunks.get(index as usize).cloned());
                vec![Input::ChunkLoaded { id, index, bytes }]
            }
            _ => Vec::new(),
        }
    }

    pub(super) fn restored(
        &self,
        limits: machine::Limits,
        config: &Config,
    ) -> Option<RestoredSnapshot> {
        let membership = self.membership.as_ref();
        let form = StateScope::for_node(membership.unwrap_or(config.membership()), config.me());
        let mut newest_first = self.snapshots.iter().rev();
        let (id, chunks) = newest_first.next()?;
        let older = newest_first.next();
        let mut restore = SnapshotRestorer::new(*id, limits, Seed::new(1)).with_scope(form);
        for chunk in chunks {
            restore.read_chunk(chunk).unwrap();
        }
        Some(RestoredSnapshot {
            id: *id,
            chunks: chunks.len() as u32,
            machine: restore.finish().unwrap(),
            older: older.map(|(id, chunks)| (*id, chunks.len() as u32)),
        })
    }
}

/// Three servers that make a snapshot every few entries, and keep no entries in memory.
pub(super) fn cluster_without_log_cache(budget: CatchUpBudget) -> World {
    let limits = NodeLimits {
        machine: machine::Limits {
            snapshot_bytes: 1000,
            snapshot_entry_bytes_min: 0,
            snapshot_chunk_bytes: 1 << 10,
            ..machine::Limits::default()
        },
        window: LogWindow {
            slots_max: 2,
            ..LogWindow::default()
        },
        budget,
        ..NodeLimits::default()
    };
    let mut world = World::with_limits(3, None, limits);
    world.run(MS * 500);
    world
}

/// Takes `count` locks, one entry after another.
pub(super) fn acquire_locks(world: &mut World, node: u64, from: u64, count: u64) {
    for number in from..from + count {
        let path = alloc::format!("work/{number}");
        world.submit(node, RetryIdentity::None, acquire(&path, 0));
        world.run(MS * 3);
    }
}

pub(super) fn follower(world: &World) -> u64 {
    let leader = world.leader();
    (1..=3).find(|node| *node != leader).unwrap()
}

pub(super) fn applied(world: &World, node: u64) -> (Slot, u64) {
    let machine = world.nodes[&node].view().machine;
    (machine.applied(), machine.state_hash())
}

pub(super) fn release_of(world: &World, tag: Tag) -> ClientRequest {
    let Some(Reply::Decided {
        answer: Answer::Granted(grant),
        token: Some(token),
        ..
    }) = world.reply(tag)
    else {
        panic!("it was granted");
    };
    ClientRequest::release(Proof {
        key: grant.key().clone(),
        fence: grant.fence,
        session: None,
        token: *token,
        bound: None,
    })
}

pub(super) fn install_count(world: &World, node: u64) -> usize {
    let installed = |(of, note): &&(u64, OperatorEvent)| {
        *of == node && matches!(note, OperatorEvent::Installed { .. })
    };
    world.notes.iter().filter(installed).count()
}

#[test]
fn a_cold_follower_catches_up_while_the_load_goes_on() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default());
    let (leader, cold) = (world.leader(), follower(&world));
    world.isolate(cold);
    acquire_locks(&mut world, leader, 0, 80);
    let first = world.disks[&leader].load(Slot::new(1), Slot::new(1));
    assert!(first.is_empty(), "the leader's log begins later");

    world.cut.clear();
    acquire_locks(&mut world, leader, 100, 40);
    assert_eq!(install_count(&world, cold), 1);
    world.run(MS * 200);
    assert_eq!(applied(&world, cold), applied(&world, leader));
    assert_eq!(world.halts, []);
}

/// The source keeps the snapshot that a peer fetches, and the log after it. Otherwise the peer
/// would start again and again.
#[test]
fn a_learner_gets_done_though_snapshots_come_faster_than_it_fetches() {
    let budget = CatchUpBudget {
        bytes_per_second: 40_000,
        bytes_max: 1,
    };
    let mut world = cluster_without_log_cache(budget);
    let (leader, cold) = (world.leader(), follower(&world));
    world.isolate(cold);
    acquire_locks(&mut world, leader, 0, 80);

    world.cut.clear();
    let (mut submitted, mut made) = (100, BTreeSet::new());
    while install_count(&world, cold) == 0 {
        assert!(submitted < 300, "it gets done under load");
        acquire_locks(&mut world, leader, submitted, 1);
        made.extend(world.disks[&leader].snapshots.keys().copied());
        submitted += 1;
    }
    let installed = world.notes.iter().find_map(|(_, note)| match note {
        OperatorEvent::Installed { id } => Some(*id),
        _ => None,
    });
    let newer = made.iter().filter(|id| Some(**id) > installed).count();
    assert!(newer > 2, "{newer} came meanwhile");
    acquire_locks(&mut world, leader, 300, 40);
    world.run(MS * 2000);
    assert_eq!(applied(&world, cold), applied(&world, leader));
    assert_eq!(install_count(&world, cold), 1, "the rest is in the log");
    assert_eq!(world.halts, []);
}

#[test]
fn what_laggards_get_is_bounded_by_time() {
    let budget = CatchUpBudget {
        bytes_per_second: 50_000,
        bytes_max: 1,
    };
    let mut world = cluster_without_log_cache(budget);
    let (leader, cold) = (world.leader(), follower(&world));
    world.isolate(cold);
    acquire_locks(&mut world, leader, 0, 80);
    let (_, chunks) = world.disks[&leader].snapshots.last_key_value().unwrap();
    let bytes: usize = chunks.iter().map(Bytes::len).sum();
    let least = Duration::from_secs_f64(bytes as f64 / 50_000.0);

    world.cut.clear();
    let begun = world.now;
    while install_count(&world, cold) == 0 {
        assert!(
            world.now.since(begun) < least * 4 + MS * 500,
            "it comes at all"
        );
        world.run(MS);
    }
    // Two sources may serve, and the last read may exceed the budget.
    assert!(world.now.since(begun) > least / 3, "and not at once");
}

#[test]
fn a_source_of_a_snapshot_keeps_to_its_budget_beside_live_requests() {
    let mut world = cluster_without_log_cache(TIGHT);
    let cold = catch_up_under_load(&mut world);
    assert_eq!(install_count(&world, cold), 1);
    assert_within_budget(&world, cold, TIGHT);
}

#[test]
fn a_source_of_entries_keeps_to_its_budget_beside_live_requests() {
    // The leader repeats entries in its memory as accepts. Only followers that lag further read the
    // log.
    let limits = NodeLimits {
        window: LogWindow {
            slots_max: 2,
            ..LogWindow::default()
        },
        budget: TIGHT,
        ..NodeLimits::default()
    };
    let mut world = World::with_limits(3, None, limits);
    world.run(MS * 500);
    let cold = catch_up_under_load(&mut world);
    assert_eq!(install_count(&world, cold), 0);
    assert_within_budget(&world, cold, TIGHT);
}

const TIGHT: CatchUpBudget = CatchUpBudget {
    bytes_per_second: 40_000,
    bytes_max: 3_000,
};

/// A server that was away catches up, while requests are answered as quickly as without that.
fn catch_up_under_load(world: &mut World) -> u64 {
    let (leader, cold) = (world.leader(), follower(world));
    world.isolate(cold);
    acquire_locks(world, leader, 0, 120);
    world.cut.clear();
    world.transfers.clear();
    for number in 1_000.. {
        assert!(number < 1_400, "it gets done under load");
        let path = alloc::format!("live/{number}");
        let tag = world.submit(leader, RetryIdentity::None, acquire(&path, 0));
        assert!(matches!(world.answer(tag), Answer::Granted(_)), "at once");
        world.run(MS * 5);
        if applied(world, cold) == applied(world, leader) {
            break;
        }
    }
    cold
}

/// Asserts that no source sent more in any interval than its bucket held and regained, plus one
/// part, which may exceed the budget.
fn assert_within_budget(world: &World, cold: u64, budget: CatchUpBudget) {
    let rate = budget.bytes_per_second as f64;
    for source in 1..=3 {
        let by_it =
            |transfers: &&(u64, u64, HostTime, usize)| transfers.0 == source && transfers.1 == cold;
        let transfers: Vec<_> = world.transfers.iter().filter(by_it).collect();
        let piece = transfers
            .iter()
            .map(|transfers| transfers.3)
            .max()
            .unwrap_or(0);
        for (first, (_, _, begun, _)) in transfers.iter().enumerate() {
            let mut sum = 0;
            for (_, _, at, bytes) in &transfers[first..] {
                sum += bytes;
                let time = at.since(*begun).as_secs_f64();
                let most = budget.bytes_max as usize + piece + (rate * time).ceil() as usize;
                assert!(sum <= most, "{source} gave {sum} in {time} s");
            }
        }
    }
}

#[test]
fn a_restart_goes_on_from_the_newest_snapshot() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default());
    let leader = world.leader();
    acquire_locks(&mut world, leader, 0, 60);
    let before = applied(&world, leader);
    world.start(leader);
    assert!(
        applied(&world, leader).0 > Slot::new(20),
        "before the first step"
    );
    world.run(MS * 500);
    assert_eq!(world.halts, []);
    let after = applied(&world, leader);
    assert!(after.0 >= before.0);
    assert_eq!(after, applied(&world, world.leader()));
}

/// The log below the snapshot is gone.
#[test]
fn a_snapshot_remembers_the_latest_leader_start() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default());
    let leader = world.leader();
    acquire_locks(&mut world, leader, 0, 60);
    for node in 1..=3 {
        let disk = &world.disks[&node];
        let starts = disk.records.iter().filter_map(|record| match record {
            Record::Accepted { slot, entry, .. } => entry.leader_start_at(*slot),
            Record::Decided { .. } | Record::DecidedHint { .. } => None,
        });
        assert_eq!(starts.max(), None, "no start is left in a log");
        world.start(node);
    }
    world.promises.clear();
    world.run(MS * 500);
    assert!(!world.promises.is_empty());
    for started in &world.promises {
        assert_eq!(started.ballot.node.get(), leader);
    }
}

#[test]
fn callers_whose_answers_were_skipped_hear_that_it_is_unknown() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default());
    let (leader, cold) = (world.leader(), follower(&world));
    let held = world.submit(leader, RetryIdentity::None, acquire("held", 0));
    world.run(MS * 20);
    let named = RetryIdentity::Key(RequestId::new(7));
    let waits = world.submit(cold, named, acquire("held", 60_000));
    world.run(MS * 50);
    assert!(matches!(world.answer(waits), Answer::Queued { .. }));

    // The request is still sent, but the answer does not arrive.
    let others = (1..=3).filter(|node| *node != cold);
    world.cut = others.map(|node| (node, cold)).collect();
    let tag = world.submit(cold, RetryIdentity::None, acquire("asked", 0));
    world.run(MS * 20);
    assert_eq!(world.reply(tag), None);
    let release = release_of(&world, held);
    world.submit(leader, RetryIdentity::None, release);
    acquire_locks(&mut world, leader, 0, 80);

    world.cut.clear();
    acquire_locks(&mut world, leader, 100, 40);
    assert_eq!(install_count(&world, cold), 1);
    let unknown = Reply::Failed(Failure::Unknown);
    assert_eq!(world.reply(tag), Some(&unknown));
    // The skipped entries contained an offer of the lock, and the server accepts it in time.
    assert!(matches!(world.answer(waits), Answer::Granted(_)));
    assert_eq!(world.nodes[&cold].view().queued, [0; 4]);
}

#[test]
fn entries_that_an_install_skipped_are_sent_to_no_peer() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default());
    let (leader, cold) = (world.leader(), follower(&world));
    world.isolate(cold);
    acquire_locks(&mut world, leader, 0, 80);
    // The entry that the server accepted last was never chosen, and stays in its log.
    let next = world.nodes[&cold].view().decided.next();
    let disk = world.disks.get_mut(&cold).unwrap();
    disk.keeps_log = true;
    disk.records.push(Record::Accepted {
        ballot: Ballot::ZERO.next_for(NodeId::new(cold)),
        base: Slot::new(0),
        slot: next,
        entry: Entry::new(crate::entry::EntryKind::Noop, ClusterTime::ZERO, &[]),
    });
    world.cut.clear();
    acquire_locks(&mut world, leader, 100, 10);
    assert_eq!(install_count(&world, cold), 1);

    world.net.clear();
    let message = Message::CatchUp { from: next };
    let boot = world.nodes[&leader].id_and_boot().1;
    let from = NodeId::new(leader);
    world.step(
        cold,
        Input::Peer {
            from,
            boot,
            message,
        },
    );
    let sent: Vec<&Message> = world.net.iter().map(|(_, _, _, message)| message).collect();
    assert!(
        sent.iter()
            .any(|message| matches!(message, Message::SnapshotOffer { .. })),
        "{sent:?}"
    );
    assert!(
        !sent
            .iter()
            .any(|message| matches!(message, Message::Decided { .. }))
    );
}

#[test]
fn a_snapshot_that_is_not_its_name_is_refused() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default());
    let (leader, cold) = (world.leader(), follower(&world));
    world.isolate(cold);
    acquire_locks(&mut world, leader, 0, 80);
    world.run(MS * 100); // the last one may still be written
    for disk in world.disks.values_mut() {
        for chunks in disk.snapshots.values_mut() {
            let mut bytes = chunks[0].to_vec();
            let last = bytes.len() - 1;
            bytes[last] ^= 1;
            chunks[0] = bytes.into();
        }
    }
    world.cut.clear();
    world.run(MS * 800);
    let refused = |(node, note): &(u64, OperatorEvent)| {
        *node == cold && matches!(note, OperatorEvent::BadSnapshot { .. })
    };
    assert!(world.notes.iter().any(refused));
    assert_eq!(install_count(&world, cold), 0);
    assert!(
        applied(&world, cold).0 < Slot::new(30),
        "nothing was believed"
    );
}

/// Files can be damaged. A server that finds a damaged snapshot makes another one at once, because
/// the newest must be complete.
#[test]
fn a_snapshot_that_is_lost_is_not_offered_again_and_another_one_is_made() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default());
    let (leader, cold) = (world.leader(), follower(&world));
    world.isolate(cold);
    acquire_locks(&mut world, leader, 0, 80);
    let mut lost = Vec::new();
    for (node, disk) in &mut world.disks {
        if *node != cold {
            let (id, _) = disk.snapshots.pop_last().unwrap();
            lost.push((*node, id));
        }
    }
    world.cut.clear();
    world.run(MS * 800);
    assert_eq!(install_count(&world, cold), 1, "{:?}", world.notes);
    assert_eq!(applied(&world, cold), applied(&world, leader));
    // Servers that were asked for a chunk found the damage.
    let is_made = |(node, id): &&(u64, SnapshotId)| {
        world.disks[node].snapshots.last_key_value().unwrap().0.slot > id.slot
    };
    assert!(lost.iter().any(|lost| is_made(&lost)));
}

#[test]
fn after_a_restart_the_older_snapshot_is_given_too() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default());
    let (leader, peer) = (world.leader(), follower(&world));
    acquire_locks(&mut world, leader, 0, 60);
    let disk = &world.disks[&leader];
    let mut ids = disk.snapshots.keys().rev().copied();
    let (newest, older) = (ids.next().unwrap(), ids.next().unwrap());
    world.start(leader);
    world.net.clear();
    for id in [newest, older] {
        let from = NodeId::new(peer);
        let boot = world.nodes[&peer].id_and_boot().1;
        let message = Message::SnapshotGet { id, index: 0 };
        world.step(
            leader,
            Input::Peer {
                from,
                boot,
                message,
            },
        );
        let is_it = |message: &Message| matches!(message, Message::SnapshotChunk { id: given, .. } if *given == id);
        let is_sent = world.net.iter().any(|(_, _, _, message)| is_it(message));
        assert!(is_sent, "{id}");
    }
}
