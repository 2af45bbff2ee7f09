//! The work that searches for channels cause in one entry, mostly at the second level.

use super::workers::job;
use super::*;
use crate::base::limits::DEADLOCK_SEARCHES_MAX;

/// A queue in which a search passes as many stopped channels as an entry may, and two workers.
fn world() -> (World, [TicketId; 2]) {
    let mut world = World::at_level(
        Level::IN_TIME,
        Limits {
            deadlock_visits: 1,
            ..Limits::default()
        },
    );
    world.set_limit("closed", "name", 0);
    world.set_limit("closed/a", r#"name="a""#, 1);
    world.set_limit("closed/b", r#"name="b""#, 1);
    let stopped = (0..DEADLOCK_SEARCHES_MAX).map(|nth| item(&nth.to_string()));
    world.batch(&stopped.collect::<Vec<_>>());
    let workers = [(); 2].map(|()| world.queued(RetryIdentity::None, wait("")).0);
    (world, workers)
}

fn item(name: &str) -> (RetryIdentity, Operation) {
    (RetryIdentity::None, push(name, "", PushOptions::default()))
}

#[test]
fn pushes_of_one_entry_do_not_each_search_all_channels_that_a_limit_stops() {
    let (mut world, [first, second]) = world();
    // The first search uses up the entry's budget. A new claim may still wait.
    let newcomer = (RetryIdentity::None, acquire("a", Exclusive, LEASE, 1000));
    let events = world.batch(&[item("a"), item("b"), newcomer]);
    assert_eq!(offers(&events), [first]);
    assert_eq!(world.inspect("a").holders.len(), 1);
    assert_eq!(world.machine.next_deadline(), Some(world.machine.stamp()));
    assert_eq!(offers(&world.advance(0)), [second]);
}

#[test]
fn a_push_to_a_channel_that_a_limit_stops_causes_no_search() {
    let (mut world, [first, _]) = world();
    let events = world.batch(&[item("stopped"), item("a")]);
    assert_eq!(offers(&events), [first]);
}

#[test]
fn a_permit_of_the_limit_of_another_queue_causes_no_search() {
    let (mut world, [first, _]) = world();
    world.set_limit("pools", "_queue", 99);
    world.advance(0);
    let other = world.granted(RetryIdentity::None, job(r#"_queue="other""#, 0));
    let events = world.batch(&[(RetryIdentity::None, release_grant(&other)), item("a")]);
    assert_eq!(offers(&events), [first]);
}

#[test]
fn a_limit_that_stays_full_causes_no_search() {
    let (mut world, [first, _]) = world();
    world.set_limit("per-repo", "repo", 2);
    let [holder, _] = [(); 2].map(|()| world.granted(RetryIdentity::None, job(r#"repo="web""#, 0)));
    world.set_limit("per-repo", "repo", 1);
    let events = world.batch(&[(RetryIdentity::None, release_grant(&holder)), item("a")]);
    assert_eq!(offers(&events), [first]);
}

#[test]
fn searches_in_each_entry_do_not_keep_a_lease_from_ending() {
    for level in [Level::IN_TIME, Level::LATEST] {
        check_expiry_beside_searches(level, 2, 4, Limits::default().deadlock_visits);
    }
}

#[test]
fn searches_that_are_left_to_the_next_entry_do_not_keep_a_lease_from_ending() {
    for level in [Level::IN_TIME, Level::LATEST] {
        check_expiry_beside_searches(level, 4, 100, 1);
    }
}

fn check_expiry_beside_searches(level: Level, workers: usize, expiry_batch: usize, visits: usize) {
    let mut world = World::at_level(
        level,
        Limits {
            expiry_batch,
            deadlock_visits: visits,
            search_steps: visits,
            ..Limits::default()
        },
    );
    world.set_limit("per-repo", "_queue, repo", 9);
    for nth in 0..workers {
        world.queued(
            RetryIdentity::None,
            wait(&alloc::format!(r#"name="worker {nth}""#)),
        );
    }
    let unwanted = (0..100).map(|nth| item(&nth.to_string()));
    world.batch(&unwanted.collect::<Vec<_>>());
    world.granted(RetryIdentity::None, lease("db"));
    let next = acquire("db", Exclusive, LEASE, 60_000);
    let (next, _) = world.queued(RetryIdentity::None, next);
    world.ms += 9_999;
    let jobs =
        [(); 2].map(|()| world.granted(RetryIdentity::None, job(r#"_queue="q", repo="web""#, 0)));
    world.execute_with_events(RetryIdentity::None, release_grant(&jobs[0]));
    world.ms += 1;
    let (_, events) = world.execute_with_events(RetryIdentity::None, release_grant(&jobs[1]));
    assert_eq!(offers(&events), [next]);
}
