//! After a change of the configuration, each entry checks some of the waiting claims.

use super::config::{apply_change, world};
use super::snapshots::WrittenSnapshot;
use super::*;
use crate::config::{Change, Right, Rule, UserQuota, Verb};
use crate::protocol::command;
use crate::protocol::key::parse_pattern;
use alloc::format;

const BATCH: usize = 4;
const CLAIMS: usize = 50 * BATCH;
const HOUR_MS: u64 = 3_600_000;

fn rule(locks: &str) -> Rule {
    let right = Right {
        verb: Verb::Lock,
        locks: parse_pattern(locks).unwrap(),
        zone: None,
        quota: UserQuota::NONE,
    };
    let user = "ann".into();
    Rule { user, right }
}

fn wait(name: &str) -> Operation {
    acquire(
        name,
        Exclusive,
        Lifetime::Lease { ttl_ms: HOUR_MS },
        HOUR_MS,
    )
}

/// Many claims of a user wait at server 3 for `crowd`.
fn world_with_many_waiters(level: Level) -> World {
    let mut world = world();
    world.machine.limits.expiry_batch = BATCH;
    world.lead(Fence::new(1 << 20), level);
    for locks in ["crowd", "last", "other"] {
        apply_change(&mut world, Change::Allow(rule(locks)));
    }
    world.granted(RetryIdentity::None, wait("crowd"));
    world.node = 3;
    for _ in 0..CLAIMS {
        world.queued(RetryIdentity::None, wait("crowd"));
    }
    world.node = 1;
    world
}

/// The most visits of an entry, from that of `change` on until no work is left.
fn longest_entry(world: &mut World, change: impl FnOnce(&mut World)) -> u64 {
    world.audits = false;
    let mut before = world.machine.total_record_visits();
    change(world);
    let mut longest = 0;
    loop {
        longest = longest.max(world.machine.total_record_visits() - before);
        if world.machine.next_deadline() != Some(world.machine.stamp()) {
            return longest;
        }
        before = world.machine.total_record_visits();
        world.advance(0);
    }
}

#[test]
fn no_entry_visits_all_waiting_claims() {
    let mut world = world_with_many_waiters(Level::LATEST);
    for change in [Change::Allow(rule("new")), Change::Disallow(rule("new"))] {
        let longest = longest_entry(&mut world, |world| {
            apply_change(world, change);
        });
        assert!(longest < len_to_u64(CLAIMS), "{longest}");
    }
    assert_eq!(world.machine.tickets_len(), CLAIMS);
}

#[test]
fn the_second_level_ends_all_forbidden_waits_in_one_entry() {
    let mut world = world_with_many_waiters(Level::IN_TIME);
    apply_change(&mut world, Change::Disallow(rule("crowd")));
    let mut tickets = world.machine.tickets.iter();
    assert!(tickets.all(|(_, ticket)| !world.machine.is_ticket_alive(ticket)));
}

#[test]
fn the_claims_of_a_removed_server_end_some_at_a_time() {
    let mut world = world_with_many_waiters(Level::LATEST);
    let node = NodeId::new(3);
    apply_change(&mut world, Change::Remove { node });
    let next = world.machine.shared_config();
    let next = next.next_membership(world.machine.applied().next(), |_| true);
    world.apply_entry(EntryKind::Stop, &[next.unwrap().encode()]);
    let tickets = world.machine.tickets.iter();
    let alive = tickets.filter(|(_, ticket)| world.machine.is_ticket_alive(ticket));
    assert_eq!(alive.count(), CLAIMS - BATCH);
    longest_entry(&mut world, |_| {});
    assert_eq!(world.machine.tickets_len(), 0);
}

#[test]
fn a_claim_that_the_pass_has_not_reached_gets_no_lock() {
    for way in ["release", "transfer", "confirm"] {
        let mut world = world_with_many_waiters(Level::LATEST);
        let fence = world.granted(RetryIdentity::None, wait("last")).fence;
        let session = numbered(world.session(HOUR_MS, "s"), 1, 0);
        let is_offered = way == "confirm";
        let client = if is_offered {
            RetryIdentity::None
        } else {
            session
        };
        let (ticket, _) = world.queued(client, wait("last"));
        if is_offered {
            world.execute_with_events(RetryIdentity::None, release("last", fence));
        }
        apply_change(&mut world, Change::Disallow(rule("last")));
        let (key, to) = (path("last"), ticket);
        let command = match way {
            "release" => release("last", fence),
            "transfer" => Operation::Transfer { key, fence, to },
            _ => Operation::Confirm { ticket },
        };
        world.execute_with_events(RetryIdentity::None, command);
        assert!(world.machine.recheck.is_some());
        longest_entry(&mut world, |_| {});
        let holders = world.inspect("last").holders;
        assert!(holders.iter().all(|it| it.fence == fence), "{way}");
        assert_eq!(world.machine.tickets_len(), CLAIMS, "{way}");
    }
}

#[test]
fn further_changes_neither_hold_up_a_pass_nor_are_missed_by_it() {
    let mut world = world_with_many_waiters(Level::LATEST);
    world.granted(RetryIdentity::None, wait("last"));
    let (last, _) = world.queued(RetryIdentity::None, wait("last"));
    apply_change(&mut world, Change::Disallow(rule("last")));
    for n in 0..CLAIMS / BATCH {
        let rule = rule(&format!("{n}"));
        for change in [Change::Allow(rule.clone()), Change::Disallow(rule)] {
            let expect = world.machine.shared_config().version().change;
            let by = "bob".into();
            let configure = command::Configure { expect, by, change };
            world.execute_with_events(RetryIdentity::None, Operation::Configure(configure));
        }
    }
    assert_eq!(world.machine.ticket_view(ZoneId::default(), last), None);
    assert!(world.machine.recheck.is_some());
    apply_change(&mut world, Change::Disallow(rule("crowd")));
    longest_entry(&mut world, |_| {});
    assert_eq!(world.machine.tickets_len(), 0);
}

#[test]
fn a_pass_goes_on_after_a_snapshot() {
    let mut world = world_with_many_waiters(Level::LATEST);
    apply_change(&mut world, Change::Disallow(rule("crowd")));
    world.advance(0);
    let written = WrittenSnapshot::from_machine(&mut world.machine);
    let mut other = World::new();
    other.machine = written.restored(world.machine.limits, 7).unwrap();
    while world.machine.tickets_len() > 0 {
        assert_eq!(world.advance(0), other.advance(0));
        assert_eq!(world.machine.state_hash(), other.machine.state_hash());
    }
}
