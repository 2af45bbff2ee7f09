//! When the leader logs the time of day, and which times events get from it.

use super::*;

const HOUR: Duration = Duration::from_secs(3600);

/// The notices of the time of day in a server's log.
fn notice_count(world: &World, node: u64) -> usize {
    let entries = world.disks[&node]
        .records
        .iter()
        .filter_map(|record| match record {
            Record::Accepted { entry, .. } | Record::Decided { entry, .. } => Some(entry),
            Record::DecidedHint { .. } => None,
        });
    let commands = entries.flat_map(Entry::commands);
    commands.filter_map(log_codec::decode_time_notice).count()
}

fn assert_close(found: TimeOfDay, expected: TimeOfDay) {
    assert!(
        found.distance_to(expected) <= MS * 2,
        "{found:?}, not {expected:?}"
    );
}

fn last_event_time(world: &mut World, node: u64) -> TimeOfDay {
    decode(&world.records(node)).last().unwrap().time
}

/// All servers are down for an hour, in which agreed time stands still.
fn stop_for_an_hour(world: &mut World) {
    world.nodes.clear();
    world.net.clear();
    world.now = world.now.plus(HOUR);
    (1..=world.size).for_each(|node| world.start(node));
    world.run(A_WHILE);
}

#[test]
fn the_first_event_after_an_outage_has_its_time_and_an_older_grant_keeps_its_start() {
    let mut world = World::new(3).with_history();
    let began = world.time_of_day();
    let granted = world.decide(1, static_claim("a", Mode::Exclusive));
    stop_for_an_hour(&mut world);
    let ended = world.time_of_day();
    world.decide(1, release_of(&world, granted));
    let records = world.records(2);
    let [grant, release] = decode(&records)[..] else {
        panic!("{:?}", describe(&records));
    };
    assert_close(grant.time, began);
    assert_close(release.time, ended);
    assert_eq!(release.ended_grant().unwrap().1, grant.time);
}

#[test]
fn a_request_that_waits_for_the_first_leader_after_an_outage_has_its_time() {
    let mut world = World::new(1).with_history();
    world.decide(1, acquire("before", 0));
    world.now = world.now.plus(HOUR);
    world.start(1);
    let now = world.time_of_day();
    world.decide(1, acquire("after", 0));
    assert!(last_event_time(&mut world, 1) >= now.minus(MS * 2));
}

#[test]
fn the_starts_of_grants_survive_a_snapshot() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default()).with_history();
    let began = world.time_of_day();
    world.decide(1, static_claim("a", Mode::Exclusive));
    stop_for_an_hour(&mut world);
    acquire_locks(&mut world, 1, 0, 80);
    let restarted = follower(&world);
    assert_eq!(
        notice_count(&world, restarted),
        0,
        "only the snapshot has the time"
    );
    world.start(restarted);
    world.run(A_WHILE);
    let access = world.history_access(restarted, live_grants(all_locks(), 1));
    assert_close(
        access.live.grants.claims().values().next().unwrap().began,
        began,
    );
    let now = world.time_of_day();
    world.decide(restarted, acquire("b", 0));
    assert_close(last_event_time(&mut world, restarted), now);
}

#[test]
fn an_idle_cluster_writes_no_entry_for_the_time() {
    let mut world = World::new(3).with_history();
    let leader = world.leader();
    world.decide(leader, static_claim("a", Mode::Exclusive));
    world.run(A_WHILE);
    let before = world.applied_slot(leader);
    world.set_wall_clock(leader, world.time_of_day().plus(HOUR));
    world.run(Duration::from_secs(30));
    assert_eq!(world.applied_slot(leader), before);
    let now = world.time_of_day().plus(HOUR);
    world.decide(leader, acquire("b", 0));
    assert_close(last_event_time(&mut world, leader), now);
}

#[test]
fn the_time_is_logged_again_only_after_a_drift_of_100_ms() {
    let mut world = World::new(1).with_history();
    for (drift, notices) in [(0, 1), (0, 1), (90, 1), (110, 2), (110, 2), (0, 3)] {
        world.set_wall_clock(1, world.time_of_day().plus(MS * drift));
        world.decide(1, static_claim("a", Mode::Shared));
        assert_eq!(notice_count(&world, 1), notices, "{drift} ms");
    }
}

#[test]
fn a_leader_whose_clock_is_behind_does_not_turn_the_time_back() {
    let mut world = World::new(3).with_history();
    let next = follower(&world);
    world.set_wall_clock(next, world.time_of_day().minus(MS * 5000));
    world.decide(next, acquire("a", 0));
    let before = last_event_time(&mut world, next);
    let to = Some(NodeId::new(next));
    world.step(world.leader(), Input::HandOver { to });
    world.run(A_WHILE);
    assert_eq!(world.leader(), next);
    world.decide(next, acquire("b", 0));
    assert!(last_event_time(&mut world, next) >= before);
    world.run(MS * 10_000);
    let now = world.time_of_day().minus(MS * 5000);
    world.decide(next, acquire("c", 0));
    assert_close(last_event_time(&mut world, next), now);
}

#[test]
fn no_notice_is_written_before_the_upgrade() {
    let mut world = cluster_before_upgrade();
    hold(&mut world, 1, "a");
    world.run(A_WHILE);
    assert_eq!(notice_count(&world, 1), 0);
    finish_upgrade(&mut world);
    assert!(notice_count(&world, 1) > 0);
}

/// A leader that has not applied its first entry does not know the level, and may write one.
#[test]
fn a_notice_before_the_upgrade_changes_nothing() {
    let mut world = cluster_before_upgrade();
    let machine = &mut world.nodes.get_mut(&1).unwrap().machine;
    let notice = log_codec::encode_time_notice(ORIGIN);
    let entry = Entry::new(crate::entry::EntryKind::Batch, machine.stamp(), &[notice]);
    machine.apply(machine.applied().next(), &entry, &mut Vec::new());
    assert_eq!(machine.time_of_day(machine.stamp()), None);
}

#[test]
fn a_grant_keeps_its_duration_when_the_clock_is_set_back_far() {
    let mut world = World::new(1).with_history();
    let taken = world.decide(1, static_claim("a", Mode::Exclusive));
    world.run(MS * 2000);
    world.set_wall_clock(1, world.time_of_day().minus(Duration::from_secs(600)));
    let release = release_of(&world, taken);
    world.decide(1, release);
    let records = world.records(1);
    let held_ms = decode(&records)
        .last()
        .unwrap()
        .lock_event()
        .unwrap()
        .elapsed_ms;
    assert!((2000..3000).contains(&held_ms), "{held_ms}");
}

#[test]
fn a_large_step_back_is_reported_until_its_events_are_deleted() {
    let mut world = World::new(1).with_history();
    let (age_ms, bytes) = (10_000, 1 << 30);
    set_retention(&mut world, Retention { age_ms, bytes });
    let began = world.time_of_day();
    world.decide(1, static_claim("a", Mode::Exclusive));
    world.run(MS * 2000);
    let (set_at, size) = (world.time_of_day(), Duration::from_secs(600));
    let access = |world: &mut World, lock| {
        world.decide(1, static_claim(lock, Mode::Exclusive));
        world.history_access(1, live_grants(all_locks(), 1))
    };
    world.set_wall_clock(1, set_at.minus(size));
    let after_step = access(&mut world, "b");
    let [period] = &after_step.unreliable[..] else {
        panic!("{after_step:?}");
    };
    assert!(period.contains(&set_at) && period.contains(&began.minus(size)));
    let held = after_step.live.grants.claims().values().next().unwrap();
    assert_close(held.began, began.minus(size));
    world.run(MS * 21_000);
    assert_eq!(access(&mut world, "c").unreliable, []);
}
