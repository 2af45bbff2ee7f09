//! Zones, expiry and left-over work share the budget of an entry (rule 42).

use super::taints::taint_prefix;
use super::*;
use crate::base::limits::{EXPIRY_BATCH_MAX, key_budget_for_commands};
use crate::protocol::log_codec;
use alloc::format;

/// The locks of a backlog that takes 8 entries at least.
const MANY: u64 = 8 * EXPIRY_BATCH_MAX as u64;

/// Makes a backlog that begins after 10 s at the latest.
type Backlog = fn(&mut World);

fn backlog_of_expiries(world: &mut World) {
    let leases = (0..MANY).map(|nth| (RetryIdentity::None, lease(&format!("many/{nth}"))));
    world.batch(&leases.collect::<Vec<_>>());
}

fn session_with(
    world: &mut World,
    life: Lifetime,
    name: fn(u64) -> alloc::string::String,
) -> SessionId {
    let session = world.session(600_000, "");
    let claims = (1..=MANY).map(|seq| {
        let claim = acquire(&name(seq), Shared, life, 600_000);
        (numbered(session, seq, seq - 1), claim)
    });
    world.batch(&claims.collect::<Vec<_>>());
    session
}

fn backlog_of_closed_session(world: &mut World) {
    let session = session_with(world, Lifetime::Session, |nth| format!("many/{nth}"));
    world.execute_with_events(RetryIdentity::None, Operation::CloseSession { session });
}

fn backlog_of_waiters(world: &mut World) {
    let held = world.granted(RetryIdentity::None, lease("crowd")).fence;
    session_with(world, Lifetime::Session, |_| "crowd".into());
    world.execute_with_events(RetryIdentity::None, release("crowd", held));
}

/// A lease in this zone that ends after 10.001 s, and the ticket that waits for it.
fn lease_with_waiter(world: &mut World, zone: u32) -> TicketId {
    world.zone = zone;
    let life = Lifetime::Lease { ttl_ms: 10_001 };
    world.granted(RetryIdentity::None, acquire("quiet", Exclusive, life, 0));
    let waits = acquire("quiet", Exclusive, LEASE, 600_000);
    world.queued(RetryIdentity::None, waits).0
}

/// In which entry after its end a lease of `zone` passes on, beside a backlog in zone 1.
fn entries_until_offer(level: Level, backlog: Backlog, zone: u32) -> usize {
    let mut world = World::at_level(level, Limits::default());
    let ticket = lease_with_waiter(&mut world, zone);
    world.zone = 1;
    backlog(&mut world);
    world.ms += 10_001;
    let offered = (1..100).find(|_| world.advance(0).contains(&Event::Offered { ticket }));
    offered.expect("the lease passes on")
}

#[test]
fn a_lease_passes_on_at_once_beside_any_backlog() {
    let cases: [(Backlog, &[u32]); 3] = [
        (backlog_of_expiries, &[0, 2]),
        (backlog_of_closed_session, &[0, 1, 2]),
        (backlog_of_waiters, &[0, 1, 2]),
    ];
    for (backlog, zones) in cases {
        for zone in zones {
            assert_eq!(entries_until_offer(Level::LATEST, backlog, *zone), 1);
        }
        assert!(entries_until_offer(Level::IN_TIME, backlog, 0) >= 8);
    }
}

/// Begins a review of taints that searches for a deadlock for each claim, since their session has several.
fn backlog_of_deadlock_searches(world: &mut World) {
    let life = Lifetime::Lease { ttl_ms: 600_000 };
    world.granted(RetryIdentity::None, acquire("crowd", Exclusive, life, 0));
    session_with(world, Lifetime::Session, |_| "crowd".into());
    world.offers_after(taint_prefix("crowd", "freeze=audit"));
    while !world.machine.taint_reviews.is_empty() {
        world.advance(0);
    }
    world.offers_after(taint_prefix("crowd", ""));
}

/// One search takes the whole budget of an entry with one command, if the review has the first turn.
#[test]
fn a_review_of_taints_delays_expiry_by_two_entries_at_most() {
    let mut world = World::new();
    let count = 20;
    for nth in 1..=count {
        let life = Lifetime::Lease { ttl_ms: 1000 * nth };
        let claim = acquire(&format!("quiet/{nth}"), Exclusive, life, 0);
        world.granted(RetryIdentity::None, claim);
    }
    backlog_of_deadlock_searches(&mut world);
    let delays = (1..=count).map(|_| {
        world.ms += 1000;
        let has_lost_lease = |_: &usize| {
            let (_, events) = world.execute_with_events(RetryIdentity::None, lease("crowd"));
            events
                .iter()
                .any(|event| matches!(event, Event::Lost { .. }))
        };
        (0..100).find(has_lost_lease).expect("the lease ends")
    });
    let longest = delays.max().unwrap();
    assert!((1..=2).contains(&longest), "{longest}");
    assert!(!world.machine.taint_reviews.is_empty());
}

#[test]
fn a_backlog_gets_all_that_others_leave() {
    let mut world = World::new();
    lease_with_waiter(&mut world, 0);
    world.zone = 1;
    backlog_of_expiries(&mut world);
    assert_eq!(world.advance(10_001).len(), key_budget_for_commands(0));
}

#[test]
fn expiry_keeps_up_with_the_commands_of_an_entry() {
    let mut world = World::new();
    backlog_of_expiries(&mut world);
    world.advance(10_001);
    for (commands, ended) in [(10, key_budget_for_commands(10)), (256, EXPIRY_BATCH_MAX)] {
        let before = world.machine.grants_len();
        let claim = |nth| (RetryIdentity::None, lease(&format!("new/{commands}/{nth}")));
        world.batch(&(0..commands).map(claim).collect::<Vec<_>>());
        assert_eq!(world.machine.grants_len(), before + commands - ended);
    }
}

#[test]
fn zones_take_turns_if_they_are_more_than_the_budget() {
    let mut world = World::with_limits(Limits {
        expiry_batch: 4,
        ..Limits::default()
    });
    for zone in 0..16 {
        world.zone = zone;
        let leases = (0..16).map(|nth| (RetryIdentity::None, lease(&format!("{nth}"))));
        world.batch(&leases.collect::<Vec<_>>());
    }
    world.ms += 10_000;
    let events = (0..8).flat_map(|_| world.advance(0));
    let zones = events.map(|event| match event {
        Event::Lost { zone, .. } => zone,
        other => panic!("{other:?}"),
    });
    assert_eq!(zones.collect::<BTreeSet<_>>().len(), 16);
}

#[test]
fn a_deferred_claim_takes_nothing_from_the_share_of_another_zone() {
    let mut world = World::with_limits(Limits {
        expiry_batch: 2,
        ..Limits::default()
    });
    lease_with_waiter(&mut world, 0);
    lease_with_waiter(&mut world, 1);
    let events = world.advance(10_001);
    assert!(
        matches!(events[..], [Event::Lost { .. }, Event::Lost { .. }]),
        "{events:?}"
    );
}

#[test]
fn a_backlog_does_not_defer_what_a_command_of_another_zone_causes() {
    let mut world = World::new();
    let held = world.granted(RetryIdentity::None, lease("a")).fence;
    for _ in 0..3 {
        world.queued(RetryIdentity::None, acquire("a", Shared, LEASE, 60_000));
    }
    world.zone = 1;
    backlog_of_closed_session(&mut world);
    world.zone = 0;
    let (_, events) = world.execute_with_events(RetryIdentity::None, release("a", held));
    let offers = events.iter();
    let offers = offers.filter(|event| matches!(event, Event::Offered { .. }));
    assert_eq!(offers.count(), 3);
}

#[test]
fn a_full_zone_says_so_while_another_one_is_behind() {
    let mut world = World::new();
    world.zone = 1;
    backlog_of_closed_session(&mut world);
    world.zone = 0;
    world.granted(RetryIdentity::None, lease("a"));
    world.machine.limits.sessions = 0;
    let open = Operation::OpenSession {
        ttl_ms: 1000,
        identifier: Bytes::new(),
        threads: true,
        grace_ms: None,
    };
    let answer = world.execute(RetryIdentity::None, open);
    assert!(matches!(answer, Answer::Refused(Refusal::Quota { .. })));
}

#[test]
fn left_over_work_goes_to_its_zone_when_the_level_rises() {
    let mut world = World::at_level(Level::IN_TIME, Limits::default());
    world.zone = 1;
    backlog_of_closed_session(&mut world);
    let zones = |world: &World| world.machine.deferred.zones().collect::<Vec<_>>();
    assert_eq!(zones(&world), [ZoneId::default()]);
    let level = Level::SENDER_TIME.get();
    world
        .machine
        .on_level_notice(&log_codec::encode_level_notice(
            log_codec::LevelNotice::Raise { level },
        ));
    assert_eq!(zones(&world), [ZoneId::new(1)]);
}

/// A search is charged when it ends, and may have passed more channels than the entry had.
#[test]
fn searches_of_one_turn_leave_the_next_one_its_share() {
    let mut budget = WorkBudget::new(8, 0, 8);
    let share = budget.share_per_turn(2);
    budget.begin_zone_turn(share);
    budget.spend_on_locks(4);
    budget.spend_channel_steps(1000);
    assert!(budget.is_used_up() && !budget.has_channel_steps_left());
    budget.begin_zone_turn(share);
    assert!(!budget.is_used_up() && budget.has_channel_steps_left());
    budget.end_zone_turn();
    assert!(!budget.has_channel_steps_left());
}
