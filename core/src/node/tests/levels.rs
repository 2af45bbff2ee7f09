//! How the level of a cluster rises, and what its servers store and refuse.

use super::*;

fn remove_limit(world: &mut World, node: u64) -> Option<Reply> {
    let name = "builds".into();
    let tag = world.submit(
        node,
        RetryIdentity::None,
        ClientRequest::RemoveLimit { name },
    );
    world.run(MS * 100);
    world.reply(tag).cloned()
}

#[test]
fn a_server_that_has_not_applied_the_log_asks_for_a_retry_and_not_for_an_upgrade() {
    let mut world = World::new(3);
    let later = Some(Reply::Failed(Failure::NoQuorum));
    assert_eq!(remove_limit(&mut world, 3), later, "in a new cluster");
    let reply = remove_limit(&mut world, 3);
    assert!(matches!(reply, Some(Reply::Decided { .. })), "{reply:?}");
    world.start(3);
    assert_eq!(remove_limit(&mut world, 3), later, "after a restart");
}

#[test]
fn a_single_server_serves_a_request_that_comes_before_its_first_entry() {
    let mut world = World::new(1);
    for _ in 0..2 {
        let reply = remove_limit(&mut world, 1);
        assert!(matches!(reply, Some(Reply::Decided { .. })), "{reply:?}");
        world.start(1);
    }
}

impl Disk {
    pub(super) fn store_level(&mut self, level: Level) -> Option<Input> {
        (!self.loses_level).then(|| {
            self.level = level;
            Input::LevelStored { level }
        })
    }
}

/// Three servers of this version, on the data of a cluster that began with `note`.
fn upgraded(note: &Bytes) -> World {
    let mut world = World::new(3);
    let by = Ballot::epoch_floor(crate::base::ids::Epoch::new(1)).next_for(NodeId::new(1));
    let (slot, entry) = (
        Slot::new(1),
        Entry::leader_start(by, ClusterTime::ZERO, note),
    );
    for node in 1..=3 {
        let disk = world.disks.get_mut(&node).unwrap();
        let entry = entry.clone();
        (disk.level, disk.promised) = (Level::FIRST, by);
        disk.records = alloc::vec![
            Record::Decided { slot, entry },
            Record::DecidedHint { upto: slot }
        ];
        world.start(node);
    }
    world
}

pub(super) fn upgraded_from(level: Level) -> World {
    upgraded(&log_codec::encode_leader_start(Fence::new(1 << 20), level))
}

/// The level in use and the stored one, of each running server.
fn levels(world: &World) -> Vec<(Level, Level)> {
    let of = |(node, live): (_, &Node)| (live.machine.level(), world.disks[node].level);
    world.nodes.iter().map(of).collect()
}

#[test]
fn the_level_rises_only_after_every_server_has_stored_it() {
    for before in [Level::FIRST, Level::IN_TIME] {
        let mut world = upgraded_from(before);
        world.disks.get_mut(&3).unwrap().loses_level = true;
        world.run(MS * 4000);
        let stored = (before, Level::LATEST);
        assert_eq!(levels(&world), [stored, stored, (before, Level::FIRST)]);
        world.disks.get_mut(&3).unwrap().loses_level = false;
        world.start(3);
        world.run(MS * 4000);
        assert_eq!(levels(&world), [(Level::LATEST, Level::LATEST); 3]);
    }
}

#[test]
fn no_level_is_stored_while_a_member_is_down_but_level_2_gets_a_snapshot() {
    for (before, snapshots) in [(Level::FIRST, 0), (Level::IN_TIME, 1)] {
        let mut world = upgraded_from(before);
        world.nodes.remove(&3);
        world.run(MS * 4000);
        world.start(2);
        world.run(MS * 2000);
        assert_eq!(levels(&world), [(before, Level::FIRST); 2]);
        assert_eq!(world.disks[&2].snapshots.len(), snapshots);
    }
}

#[test]
fn a_server_that_finds_a_level_in_its_log_stores_it() {
    let mut world = upgraded_from(Level::LATEST);
    world.run(MS * 100);
    assert_eq!(levels(&world), [(Level::LATEST, Level::LATEST); 3]);
}

#[test]
fn a_server_stops_at_a_level_that_it_does_not_know() {
    let mut note = log_codec::encode_leader_start(Fence::new(1 << 20), Level::LATEST).to_vec();
    *note.last_mut().unwrap() += 1;
    let mut world = upgraded(&note.into());
    (1..=3).for_each(|node| world.step(node, Input::Tick));
    let level = Level::LATEST.get() + 1;
    let halts = [1, 2, 3].map(|node| (node, HaltReason::UnknownLevel { level }));
    assert_eq!(world.halts, halts);
}

#[test]
fn one_server_holds_the_level_until_it_starts_without_its_maximum() {
    let mut world = upgraded_from(Level::VERSION_0_4);
    let held = world
        .nodes
        .remove(&3)
        .unwrap()
        .with_max_level(Level::VERSION_0_4, Fence::new(1 << 20));
    world.nodes.insert(3, held);
    world.run(MS * 4000);
    assert_eq!(
        levels(&world),
        [(Level::VERSION_0_4, Level::VERSION_0_4); 3]
    );
    world.start(3);
    world.run(MS * 4000);
    assert_eq!(levels(&world), [(Level::LATEST, Level::LATEST); 3]);
}

fn search(search_hash: u64) -> ClientRequest {
    let device = LockSet::one(Key::from_path("device").unwrap(), Mode::Exclusive);
    ClientRequest::Acquire(Acquire {
        any: Some(0),
        search_hash: Some(search_hash),
        ..Acquire::of(device, Lifetime::Lease { ttl_ms: 60_000 })
    })
}

#[test]
fn a_reused_key_is_refused_while_claims_lose_their_search() {
    let mut world = upgraded_from(Level::VERSION_0_3);
    world.nodes.remove(&3);
    world.run(MS * 1000);
    let leader = world.leader();
    let client = RetryIdentity::Key(crate::base::ids::RequestId::new(7));
    let lock = LockSet::one(Key::from_path("other").unwrap(), Mode::Exclusive);
    let named = Acquire::of(lock, Lifetime::Lease { ttl_ms: 60_000 });
    let first = world.submit(leader, client, ClientRequest::Acquire(named));
    world.run(MS * 100);
    assert!(matches!(world.answer(first), Answer::Granted(_)));
    let other = world.submit(leader, client, search(1));
    world.run(MS * 100);
    let reused = crate::protocol::answer::Refusal::RequestIdReused;
    assert_eq!(world.answer(other), &Answer::Refused(reused));
}

#[test]
fn a_claim_that_lost_its_search_is_retried_if_another_attempt_has_kept_it() {
    let mut world = upgraded_from(Level::VERSION_0_3);
    world.nodes.remove(&3);
    world.run(MS * 1000);
    let leader = world.leader();
    let follower = 3 - leader;
    let client = RetryIdentity::Key(crate::base::ids::RequestId::new(7));
    // The servers also forward their levels.
    world.is_lost = |_, message| {
        let is_claim = |command: &Bytes| command.windows(6).any(|it| it == b"device");
        matches!(message, Message::Forward { proposals } if proposals.iter().any(|it| is_claim(&it.command)))
    };
    let overtaken = world.submit(follower, client, search(1));
    world.run(MS * 100);
    world.start(3);
    world.run(MS * 4000);
    assert_eq!(levels(&world), [(Level::LATEST, Level::LATEST); 3]);
    let overtaking = world.submit(leader, client, search(1));
    assert!(matches!(world.answer(overtaking), Answer::Granted(_)));

    world.is_lost = |_, _| false;
    world.run(MS * 4000);
    let unknown = Reply::Failed(Failure::Unknown);
    assert_eq!(world.reply(overtaken), Some(&unknown));
    let retry = world.submit(follower, client, search(1));
    let other = world.submit(follower, client, search(2));
    world.run(MS * 100);
    assert!(matches!(world.answer(retry), Answer::Granted(_)));
    let reused = crate::protocol::answer::Refusal::RequestIdReused;
    assert_eq!(world.answer(other), &Answer::Refused(reused));
}
