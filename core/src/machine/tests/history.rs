//! The history of locks shows which claims hold them and wait for them.

use super::*;
use crate::protocol::history_record::Claim;
use crate::protocol::lock_event::{EventId, LockEventKind};
use alloc::collections::BTreeMap;
use alloc::vec;

/// Reconstructs the claims of a zone, with their modes, from its transitions alone.
#[derive(Debug, Default)]
pub(super) struct Follower {
    upto: EventId,
    claims: BTreeMap<(Key, Claim), Mode>,
    /// The grants that were lost, but whose locks are not free yet.
    lost: BTreeMap<(Key, Claim), Mode>,
}

fn event_page(machine: &Machine, zone: ZoneId, after: EventId) -> EventPage {
    machine.lock_event_page(zone, Some(after), 7, |_| true)
}

impl Follower {
    /// Reads the new transitions, and compares the claims with the machine's tables.
    pub(super) fn follow(&mut self, machine: &Machine, zone: ZoneId) {
        loop {
            let past = event_page(machine, zone, self.upto);
            assert!(!past.is_cut);
            past.transitions
                .into_iter()
                .for_each(|one| self.on_event(one));
            let is_all = past.upto == EventId::end_of(machine.applied());
            self.upto = past.upto;
            if is_all {
                break;
            }
        }
        let grants = machine.grants.iter().map(|(_, grant)| grant);
        let grants = grants.filter(|grant| grant.zone == zone);
        let key = |lock| Key::copied(&machine.locks.at(lock).key);
        let (mut claims, mut lost) = (vec![], vec![]);
        for grant in grants {
            let of = if grant.is_lost() {
                &mut lost
            } else {
                &mut claims
            };
            let claim = Claim::Grant(grant.fence);
            of.extend(
                machine
                    .grants
                    .holds_of(grant)
                    .map(|(_, hold)| (key(hold.lock), claim)),
            );
        }
        let tickets = machine.tickets.iter().map(|(_, ticket)| ticket);
        for ticket in tickets.filter(|ticket| ticket.zone == zone) {
            let claim = Claim::Ticket(ticket.id);
            let requested = machine.claimed_locks(ticket);
            claims.extend(requested.map(|requested| (key(requested.lock), claim)));
        }
        claims.sort();
        lost.sort();
        assert!(self.claims.keys().eq(&claims), "{:?}", self.claims);
        assert!(self.lost.keys().eq(&lost), "{:?}", self.lost);
    }

    fn on_event(&mut self, one: LockEvent) {
        assert!(one.moment > self.upto);
        let (name, kind) = ((one.key, one.claim), one.what);
        let is_news = match kind {
            LockEventKind::Granted | LockEventKind::Waits => {
                self.claims.insert(name, one.mode).is_none()
            }
            LockEventKind::Converted => self.claims.insert(name, one.mode).is_some(),
            LockEventKind::Revoked => self.claims.contains_key(&name),
            LockEventKind::Left | LockEventKind::Released | LockEventKind::Replaced => {
                self.claims.remove(&name).is_some()
            }
            // After a lock delay, another transition tells that the lock is free.
            LockEventKind::Expired | LockEventKind::Forced | LockEventKind::Killed => {
                let was = self.claims.remove(&name);
                was.is_some_and(|mode| one.delay_ms == 0 || self.lost.insert(name, mode).is_none())
            }
            LockEventKind::Freed => self.lost.remove(&name).is_some(),
            LockEventKind::Written => true,
        };
        assert!(is_news, "{kind:?}");
    }
}

fn last_events_of(world: &World, name: &str) -> Vec<LockEvent> {
    let (name, zone) = (path(name), ZoneId::new(world.zone));
    let past = world
        .machine
        .lock_event_page(zone, None, 100, |key| key == name.as_bytes());
    past.transitions
}

fn event_kinds(transitions: &[LockEvent]) -> Vec<LockEventKind> {
    transitions.iter().map(|one| one.what).collect()
}

#[test]
fn the_history_of_a_lock_names_its_holder_and_the_operator_that_took_it() {
    let mut world = World::new();
    let held = world.granted(RetryIdentity::None, lease("a")).fence;
    world.granted(RetryIdentity::None, lease("b"));
    world.ms += 3_000;
    world.principal = "";
    world.execute_with_events(RetryIdentity::None, revoke("a", held, 60_000));
    world.execute_with_events(RetryIdentity::None, force("a", held));
    let seen = last_events_of(&world, "a");
    assert_eq!(
        event_kinds(&seen),
        [
            LockEventKind::Granted,
            LockEventKind::Revoked,
            LockEventKind::Forced
        ]
    );
    for taken in &seen[1..] {
        assert_eq!(taken.cause, Some(cause()));
        assert_eq!(taken.claim, Claim::Grant(held));
        assert_eq!(taken.holder, Bytes::from_static(b"h"));
        assert_eq!(taken.stamp.since(seen[0].stamp).as_millis(), 3_000);
    }
}

#[test]
fn each_way_in_which_a_grant_ends_has_its_name() {
    let mut world = World::new();
    let held = world.granted(RetryIdentity::None, lease("a")).fence;
    world.execute(RetryIdentity::None, release("a", held));
    world.granted(RetryIdentity::None, with_lock_delay(2_000, lease("a")));
    let session = world.session(60_000, "");
    let waits = acquire("a", Exclusive, Lifetime::Session, 30_000);
    world.queued(numbered(session, 1, 0), waits);
    world.advance(10_000);
    world.advance(2_000);
    world.execute_with_events(RetryIdentity::None, Operation::CloseSession { session });
    use LockEventKind::{Expired, Freed, Granted, Left, Released, Waits};
    let expected = [
        Granted, Released, Granted, Waits, Expired, Freed, Left, Granted, Released,
    ];
    assert_eq!(event_kinds(&last_events_of(&world, "a")), expected);
}

#[test]
fn each_lock_of_a_killed_session_names_the_operator() {
    let mut world = World::new();
    let session = world.session(60_000, "");
    for (seq, name) in [(1, "a"), (2, "b")] {
        let lives = acquire(name, Exclusive, Lifetime::Session, 0);
        world.granted(numbered(session, seq, 0), lives);
    }
    world.principal = "";
    let cause = cause();
    world.execute_with_events(RetryIdentity::None, kill(session));
    world.advance(1);
    for name in ["a", "b"] {
        let seen = last_events_of(&world, name);
        assert_eq!(
            event_kinds(&seen),
            [LockEventKind::Granted, LockEventKind::Killed]
        );
        assert_eq!(seen[1].cause.as_ref(), Some(&cause));
    }
}

#[test]
fn a_waiter_is_told_the_claims_before_it_and_the_expected_wait() {
    let mut world = World::new();
    let held = |world: &mut World, ms| {
        let fence = world.granted(RetryIdentity::None, lease("a")).fence;
        world.ms += ms;
        fence
    };
    for _ in 0..3 {
        let fence = held(&mut world, 4_000);
        world.execute(RetryIdentity::None, release("a", fence));
    }
    let fence = held(&mut world, 1_000);
    let wait = |priority| {
        let mut wait = acquire("a", Exclusive, LEASE, 60_000);
        if let Operation::Acquire(acquire) = &mut wait {
            acquire.priority = priority;
        }
        wait
    };
    let (first, _) = world.queued(key(1), wait(0));
    let (last, _) = world.queued(key(2), wait(0));
    let (urgent, _) = world.queued(key(3), wait(1));
    let position_of = |world: &World, ticket| {
        let (zone, now) = (ZoneId::new(0), world.machine.stamp());
        world.machine.position_view(zone, ticket, now)
    };
    let seen = position_of(&world, last).unwrap();
    let ahead: Vec<TicketId> = seen.ahead.iter().map(|one| one.ticket).collect();
    assert_eq!((seen.position, ahead), (3, vec![urgent, first]));
    // Each earlier holder had the lock for 4 s. The present one has had it for 1 s.
    assert_eq!(seen.eta_ms, Some(11_000));
    world.execute_with_events(RetryIdentity::None, release("a", fence));
    assert_eq!(
        position_of(&world, last).unwrap().position,
        3,
        "it is offered first"
    );
    assert_eq!(position_of(&world, TicketId::new(7)), None);
}

#[test]
fn what_has_no_room_is_forgotten_and_that_is_told() {
    let mut world = World::with_limits(Limits {
        history: 4,
        ..Limits::default()
    });
    let begun = EventId::end_of(world.machine.applied());
    for _ in 0..3 {
        let held = world.granted(RetryIdentity::None, lease("a")).fence;
        world.execute(RetryIdentity::None, release("a", held));
    }
    let zone = ZoneId::new(0);
    let seen = event_page(&world.machine, zone, begun);
    assert!(seen.is_cut);
    assert_eq!(seen.transitions.len(), 4);
    let last = seen.transitions[3].moment;
    let rest = event_page(&world.machine, zone, seen.transitions[1].moment);
    assert!(!rest.is_cut);
    assert_eq!(rest.transitions, seen.transitions[2..]);
    assert_eq!(rest.upto, EventId::end_of(last.slot));
    let last = |limit| {
        world
            .machine
            .lock_event_page(zone, None, limit, |_| true)
            .is_cut
    };
    assert!(
        last(10),
        "the answer tells that earlier transitions are missing"
    );
    assert!(!last(2));
    // Another zone has a history of its own.
    world.zone = 1;
    world.granted(RetryIdentity::None, lease("a"));
    assert_eq!(last_events_of(&world, "a").len(), 1);
}

/// A server that started from a snapshot reports that it does not know what happened before.
#[test]
fn a_restored_server_knows_what_came_after() {
    let mut world = World::new();
    let held = world.granted(RetryIdentity::None, lease("a")).fence;
    let written = snapshots::WrittenSnapshot::from_machine(&mut world.machine);
    let upto = EventId::end_of(world.machine.applied());
    world.machine = written.restored(Limits::default(), 1).unwrap();
    let zone = ZoneId::new(0);
    let page_after = |world: &World, after| event_page(&world.machine, zone, after);
    assert!(page_after(&world, EventId::default()).is_cut);
    assert!(!page_after(&world, upto).is_cut);
    world.execute(RetryIdentity::None, release("a", held));
    let past = page_after(&world, upto);
    assert_eq!(
        (event_kinds(&past.transitions), past.is_cut),
        (vec![LockEventKind::Released], false)
    );
    assert!(page_after(&world, EventId::default()).is_cut);
}

#[test]
#[ignore = "slow"]
fn long_keys_take_no_more_room_than_short_ones() {
    use crate::base::limits::{HISTORY_BYTES_MAX, HISTORY_PAGE_BYTES};
    use crate::protocol::key::Value;
    let mut world = World::new();
    let pairs = ["a", "b", "c"].map(|name| (name, Value::String("x".repeat(4_000))));
    let long = Key::from_pairs(&pairs).unwrap();
    let mut take = acquire("a", Exclusive, LEASE, 0);
    if let Operation::Acquire(acquire) = &mut take {
        acquire.parts = LockSet::one(long.clone(), Exclusive);
    }
    let begun = EventId::end_of(world.machine.applied());
    let a_page = HISTORY_PAGE_BYTES / long.as_bytes().len();
    let most = a_page * HISTORY_BYTES_MAX / HISTORY_PAGE_BYTES;
    for _ in 0..most {
        let give = Operation::Release {
            key: long.clone(),
            fence: world.granted(RetryIdentity::None, take.clone()).fence,
            all: false,
        };
        world.execute(RetryIdentity::None, give);
    }
    let history = world.machine.zone_event_log(ZoneId::new(0)).unwrap();
    let retained = history.events_after(begun).count();
    assert!(
        (most - a_page..=most).contains(&retained),
        "{retained} of {most}"
    );
}
