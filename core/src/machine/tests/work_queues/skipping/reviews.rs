//! What a change of a limit costs, and that one which takes several entries has the same result.

use super::*;

const HOUR_MS: u64 = 3_600_000;

fn unaudited() -> World {
    let mut world = World::new();
    world.audits = false;
    world
}

#[test]
fn changes_and_claims_cost_the_same_beside_other_limits_and_their_waiters() {
    let costs = |others: usize| {
        let mut world = unaudited();
        world.set_limit("per-site", "site", 1);
        world.load((0..others).map(|n| set(&format!("l{n}"), &format!("l={n}u32"), Some(1))));
        let plain = |n: usize| acquire(&(n / 2).to_string(), Exclusive, LEASE, HOUR_MS);
        world.load((0..2 * others).map(plain));
        world.load((0..2 * others).map(|n| job(&format!("site={}u32", n / 2), HOUR_MS)));
        let before = world.machine.total_record_visits();
        world.run(&set("per-tenant", "tenant", Some(2)));
        world.run(&set("per-tenant/a", r#"tenant="a""#, Some(1)));
        let (changes, before) = (
            world.machine.total_record_visits() - before,
            world.machine.limit_store.visits(),
        );
        world.acquire_granted(&job(r#"l=1u32, tenant="a""#, 0));
        [changes, world.machine.limit_store.visits() - before]
    };
    // The ordered index of limits is deeper.
    assert_at_most_twice(&costs(100), &costs(2000));
}

/// The most visits of an entry while changes serve, move and free the claims of so many tenants.
fn longest_entries(claims: usize, tenants: usize) -> Vec<u64> {
    let mut world = unaudited();
    world.set_limit("per-tenant", "tenant", 1);
    let claim = |n| job(&format!("kind=1u8, tenant={}u32", n % tenants), HOUR_MS);
    world.load((0..tenants + claims).map(claim));
    let name = "per-tenant".into();
    let changes = [
        set("per-tenant", "tenant", Some(1)),
        set("per-tenant/one", "kind=1u8", Some(1)),
        Operation::RemoveLimit { name },
    ];
    let mut offered = 0;
    let longest = changes.map(|change| {
        let (mut longest, mut commands) = (0, Vec::from([(RetryIdentity::None, change)]));
        while !commands.is_empty() || world.has_work() {
            let before = world.machine.total_record_visits();
            offered += offers(&world.batch(&core::mem::take(&mut commands))).len();
            longest = longest.max(world.machine.total_record_visits() - before);
        }
        longest
    });
    assert_eq!((offered, world.machine.audit()), (claims, Ok(())));
    longest.into()
}

#[test]
fn the_entries_of_a_change_do_not_grow_with_the_claims_that_wait_for_the_limit() {
    assert_at_most_twice(&longest_entries(5000, 1), &longest_entries(15_000, 1));
    assert_at_most_twice(&longest_entries(600, 600), &longest_entries(4000, 4000));
}

/// A world whose entries review few claims. Those of the tenant `z` come last, and have the user `bob`.
fn with_waiting_claims() -> (World, [TicketId; 2]) {
    let mut world = World::with_limits(Limits {
        expiry_batch: 2,
        ..Limits::default()
    });
    world.set_limit("per-tenant", "tenant", 1);
    world.load((0..40).map(|n| job(&format!("tenant={}u8", n / 2), HOUR_MS)));
    world.acquire_granted(&job(r#"tenant="z""#, 0));
    let last = [(); 2].map(|()| world.queued(RetryIdentity::None, job(BOBS, HOUR_MS)).0);
    (world, last)
}

const BOBS: &str = r#"tenant="z", user="bob""#;

#[test]
fn no_claim_worker_or_change_overtakes_an_unfinished_review() {
    let bobs = |max| set("per-tenant/bob", r#"user="bob""#, Some(max));
    for (max, is_granted) in [(2, false), (3, true)] {
        for later in [job(BOBS, 0), take()] {
            let (mut world, last) = with_waiting_claims();
            world.run(&push_to(BOBS, 0));
            assert_eq!(
                offers(&world.execute_with_events(RetryIdentity::None, bobs(max)).1),
                []
            );
            world.restart();
            assert_eq!(
                world.execute_with_events(RetryIdentity::None, bobs(0)).0,
                OUTDATED
            );
            let other = world
                .execute_with_events(RetryIdentity::None, job("other=1u8", 0))
                .0;
            assert!(matches!(other, Answer::Granted(_)) && world.has_work());
            let (answer, mut events) = world.decide(RetryIdentity::None, &later);
            events.extend(world.finish_work());
            assert_eq!(offers(&events), last, "{later:?}");
            let is_served = matches!(answer, Answer::Granted(_));
            assert_eq!(is_served, is_granted, "{later:?}: {answer:?}");
        }
    }
}

#[test]
fn a_worker_counts_in_an_override_that_is_added_during_its_search_or_its_offer() {
    for is_offered in [false, true] {
        let mut world = slow_world();
        world.set_limit("per-host", "host", 5);
        world.push_unwanted(0..10);
        world.load([push_to(r#"host="up""#, 0)].into_iter());
        let (ticket, _) = world.queued(RetryIdentity::None, wait(r#"host="up""#));
        assert!(world.has_work());
        if is_offered {
            assert_eq!(offers(&world.finish_work()), [ticket]);
        }
        world.run(&set("per-host/up", r#"host="up""#, Some(5)));
        if is_offered {
            world.run(&Operation::Confirm { ticket });
            assert_eq!(world.machine.grants_len(), 0, "it gets a new offer");
        }
        world.confirmed(ticket);
        assert_eq!(
            ["per-host", "per-host/up"].map(|it| world.limit_view(it).used),
            [0, 1]
        );
    }
}
