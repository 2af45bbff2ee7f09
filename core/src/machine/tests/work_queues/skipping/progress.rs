//! Waiting workers are woken, and searches end, whatever happens to the groups of channels.

use super::*;
use crate::base::limits::ENTRY_COST_MAX;
use crate::protocol::log_codec::{self, LevelNotice};

#[test]
fn a_worker_that_waited_before_the_rise_of_the_level_gets_the_next_permit() {
    let mut world = World::at_level(Level::IN_TIME, Limits::default());
    world.set_limit("per-tenant", "tenant", 1);
    let holder = world.acquire_granted(&job(r#"tenant="a""#, 0));
    world.run(&push_to(r#"tenant="a""#, 0));
    let (worker, _) = world.queued(RetryIdentity::None, wait(""));
    let level = Level::SENDER_TIME.get();
    world.apply_entry(
        EntryKind::Batch,
        &[log_codec::encode_level_notice(LevelNotice::Raise { level })],
    );
    assert_eq!(offers(&world.run(&release_grant(&holder))), [worker]);
}

#[test]
fn a_worker_gets_the_permit_after_a_claim_beside_many_open_groups() {
    let mut world = World::new();
    world.set_limit("per-tenant", "tenant", 1);
    world.queued(RetryIdentity::None, wait("idle=any"));
    let tenants = (0..=8).map(|n| format!("tenant={n}u32"));
    let holders: Vec<_> = tenants
        .map(|it| world.acquire_granted(&job(&it, 0)))
        .collect();
    let (ticket, _) = world.queued(RetryIdentity::None, job("tenant=8u32", 60_000));
    let (worker, _) = world.queued(RetryIdentity::None, wait("tenant=8u32"));
    world.load((0..=8).map(|n| push_to(&format!("tenant={n}u32"), 0)));
    for holder in &holders {
        world.run(&release_grant(holder));
    }
    let (Answer::Granted(claim), _) =
        world.execute_with_events(RetryIdentity::None, Operation::Confirm { ticket })
    else {
        panic!("the claim has an offer");
    };
    assert_eq!(offers(&world.run(&release_grant(&claim))), [worker]);
}

#[test]
fn a_worker_gets_an_item_that_came_while_groups_were_dissolved() {
    let mut world = slow_world();
    world.set_limit("per-tenant", "tenant", 1);
    let holder = world.acquire_granted(&job(r#"tenant="a""#, 0));
    world.acquire_granted(&job(r#"tenant="big""#, 0));
    let (worker, _) = world.queued(RetryIdentity::None, wait(r#"tenant="a""#));
    for n in 0..20 {
        world.run(&push_to(&format!(r#"n={n}u32, tenant="big""#), 0));
    }
    // The worker's kind rejects all of them from here on, so its searches need no steps.
    world.run(&set("per-tenant/x", "x", Some(1)));
    world.run(&take());
    world.run(&set("per-tenant/y", "y", Some(1)));
    assert!(world.machine.items.has_groups_to_reopen(ZoneId::new(0)));
    world.run(&push_to(r#"tenant="a""#, 0));
    world.run(&take_by(r#"tenant="big""#, ChannelOrder::Oldest, 0));
    assert_eq!(offers(&world.run(&release_grant(&holder))), [worker]);
}

#[test]
fn an_early_and_a_late_worker_do_not_undo_each_others_searches() {
    let mut world = slow_world();
    world.set_limit("per-tenant", "tenant", 2);
    world.queued(RetryIdentity::None, wait("idle=any"));
    for n in 0..12 {
        let text = format!("tenant={n}u32");
        world.acquire_granted(&job(&text, 0));
        let both = Acquire::of(
            LockSet::one(pairs(&text).limited(2).unwrap(), Shared),
            LEASE,
        );
        let wait_ms = 60_000;
        world.run(&Operation::Acquire(Acquire { wait_ms, ..both }));
        world.run(&push_to(&text, 0));
    }
    world.run(&wait(""));
    let events = world.run(&push_to(r#"tenant="free""#, 0));
    assert_eq!(offers(&events).len(), 1);
}

#[test]
fn a_backlog_that_grew_beside_waiting_workers_needs_no_long_search() {
    let mut world = World::new();
    world.audits = false;
    for n in 0..40 {
        world.run(&wait(&format!("idle={n}u32")));
    }
    for first in (0..5000).step_by(100) {
        world.push_unwanted(first..first + 100);
    }
    let before = world.machine.applied().get();
    assert_eq!(offers(&world.run(&push_to("idle=0u32", 0))).len(), 1);
    assert!(world.machine.applied().get() - before <= 2);
}

#[test]
fn new_kinds_of_workers_share_one_search() {
    let mut world = World::new();
    world.audits = false;
    world.push_unwanted(0..2 * SEARCH_STEPS_MAX);
    let take = |n| take_by(&format!("new={n}u32"), ChannelOrder::Oldest, 0);
    world.load((0..7).map(take));
    world.run(&take(0));
    world.run(&take(1));
    for n in 2..7 {
        assert_eq!(world.refusal_of(take(n)), Refusal::NoItem);
    }
}

#[test]
fn an_override_for_another_tenant_leaves_a_backlog_in_its_group() {
    let mut world = slow_world();
    world.set_limit("per-tenant", "tenant", 0);
    world.load((0..5).map(|n| push_to(&format!(r#"n={n}u32, tenant="big""#), 0)));
    world.run(&take());
    world.run(&set("per-tenant/a", r#"tenant="a""#, Some(1)));
    assert!(world.is_idle());
    world.run(&set("per-tenant/big", r#"tenant="big""#, Some(1)));
    world.acquire_granted(&take());
}

#[test]
fn pausing_and_resuming_a_tenant_with_items_leaves_the_backlog_of_another_in_its_group() {
    let mut world = slow_world();
    world.set_limit("per-tenant", "tenant", 1);
    let holders = ["a", "big"].map(|it| world.acquire_granted(&job(&format!("tenant={it:?}"), 0)));
    world.load((0..50).map(|n| push_to(&format!(r#"n={n}u32, tenant="big""#), 0)));
    world.run(&push_to(r#"tenant="a""#, 0));
    world.run(&take());
    let before = world.machine.applied().get();
    world.run(&set("per-tenant/a", r#"tenant="a""#, Some(0)));
    world.run(&take());
    world.run(&release_grant(&holders[0]));
    let name = "per-tenant/a".into();
    world.run(&Operation::RemoveLimit { name });
    world.restart();
    assert_eq!(
        world.acquire_granted(&take()).key(),
        &channel_of(r#"tenant="a""#)
    );
    let entries = world.machine.applied().get() - before;
    assert!(entries < 20, "{entries}");
}

#[test]
fn an_override_for_some_values_leaves_the_backlog_of_others_in_its_group() {
    let mut world = slow_world();
    world.set_limit("l", "region, tenant", 1);
    let pairs = |tenant| format!("region=1u8, tenant={tenant:?}");
    let holders = ["a", "big"].map(|it| world.acquire_granted(&job(&pairs(it), 0)));
    world.load((0..50).map(|n| push_to(&format!("n={n}u32, {}", pairs("big")), 0)));
    world.run(&push_to(&pairs("a"), 0));
    world.run(&take());
    let before = world.machine.applied().get();
    world.run(&set("l/a", r#"region, tenant="a""#, Some(0)));
    world.run(&take());
    world.run(&release_grant(&holders[0]));
    world.run(&Operation::RemoveLimit { name: "l/a".into() });
    assert_eq!(
        world.acquire_granted(&take()).key(),
        &channel_of(&pairs("a"))
    );
    let entries = world.machine.applied().get() - before;
    assert!(entries < 20, "{entries}");
}

#[test]
fn a_take_without_room_to_wait_gets_its_item_after_a_long_search() {
    let mut world = World::with_limits(Limits {
        search_steps: 1,
        selectors: 1,
        ..Limits::default()
    });
    world.queued(RetryIdentity::None, wait(r#"host="b""#));
    world.push_unwanted(0..20);
    world.run(&push_to(r#"host="a""#, 0));
    let grant = world.acquire_granted(&wait(r#"host="a""#));
    assert_eq!(grant.key(), &channel_of(r#"host="a""#));
}

#[test]
fn a_take_that_may_wait_is_queued_while_its_search_is_unfinished() {
    let mut world = slow_world();
    world.push_unwanted(0..20);
    world.run(&push_to(r#"host="a""#, 0));
    let (ticket, _) = world.queued(RetryIdentity::None, wait(r#"host="a""#));
    world.restart();
    assert_eq!(offers(&world.finish_work()), [ticket]);
}

#[test]
fn pushes_that_long_selectors_make_costly_fill_an_entry_soon_and_none_is_put_off() {
    let mut world = World::new();
    world.audits = false;
    let cost = |world: &mut World| {
        let push = push_to(r#"host="down", n=0u32"#, 0);
        let command = world.encode(Validity::ALWAYS, RetryIdentity::None, push);
        world.machine.command_lane_and_cost(&command).1
    };
    for n in 0..100 {
        let terms: Vec<_> = (0..64).map(|k| format!("x={}u32", 64 * n + k)).collect();
        world.run(&wait(&terms.join(" or ")));
    }
    assert!(ENTRY_COST_MAX / cost(&mut world) < 30);
    // One that is proposed again would come after later pushes to its channel.
    world.push_unwanted(0..100);
    assert_eq!(world.items().len(), 100);
    world.advance(3_600_000);
    world.finish_work();
    assert_eq!((cost(&mut world), world.machine.audit()), (1, Ok(())));
}
