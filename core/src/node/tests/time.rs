//! Agreed time after changes of leader: no grant ends before its holder must stop using it.

use super::*;

const TTL: u64 = 1000;

fn leased(path: &str) -> ClientRequest {
    match acquire(path, 0) {
        ClientRequest::Acquire(claim) => ClientRequest::Acquire(Acquire {
            life: Lifetime::Lease { ttl_ms: TTL },
            ..claim
        }),
        other => other,
    }
}

/// Lets time pass until a condition holds, for at most a second.
fn run_until(world: &mut World, condition: impl Fn(&mut World) -> bool) {
    let end = world.now.plus(MS * 1000);
    while !condition(world) {
        assert!(world.now < end, "it is so within a second");
        world.run(MS);
    }
}

/// Transfers the lead to server 1.
fn transfer_lead_back(world: &mut World) {
    world.cut.clear();
    run_until(world, |world| {
        let to = Some(NodeId::new(1));
        world.step(2, Input::HandOver { to });
        world.leaders() == [1]
    });
}

/// Server 2 grants a lease, and server 1 leads again. Asserts that the lease does not end before
/// its holder must stop.
fn assert_lease_outlives_holder(world: &mut World, returns: impl Fn(&mut World)) {
    let granted = world.submit(2, RetryIdentity::None, leased("a"));
    let requested_at = world.now;
    world.run(MS);
    assert!(matches!(world.answer(granted), Answer::Granted(_)));

    returns(world);
    world.run(MS * (TTL as u32 - 5) - world.now.since(requested_at));
    let other = world.submit(1, RetryIdentity::None, leased("a"));
    world.run(MS);
    assert!(
        matches!(world.answer(other), Answer::Refused(_)),
        "its holder still believes"
    );
    world.run(MS * 400);
    let other = world.submit(1, RetryIdentity::None, leased("a"));
    world.run(MS);
    assert!(matches!(world.answer(other), Answer::Granted(_)));
}

/// The first leader is cut off, and its time advances alone for T_e. The second one continues from
/// the time that a majority heard last, and grants a lease. When the first one leads again, its
/// advance must not count as time that passed since that grant.
#[test]
fn a_leader_that_was_deposed_brings_no_time_back() {
    let mut world = World::new(3);
    world.run(MS * 2000);
    world.isolate(1);
    run_until(&mut world, |world| world.leaders().contains(&2));
    assert_lease_outlives_holder(&mut world, transfer_lead_back);
}

/// The first leader is cut off and writes entries alone, with times two seconds ahead of what the
/// others remember after their restart. Some of the entries are at slots that the next leader has
/// not reached.
fn with_isolated_leader_ahead() -> World {
    let mut world = World::new(3);
    world.run(MS * 2000);
    world.isolate(1);
    for path in ["p", "q", "r", "s", "t", "u", "v", "w"] {
        world.submit(1, RetryIdentity::None, leased(path));
        world.run(MS * 5);
    }
    for node in [2, 3] {
        world.start(node);
    }
    run_until(&mut world, |world| world.leaders().contains(&2));
    let written = world.nodes[&1].view().accepted;
    assert!(world.nodes[&2].view().accepted < written);
    world
}

#[test]
fn what_a_deposed_leader_wrote_alone_brings_no_time_back() {
    let mut world = with_isolated_leader_ahead();
    assert_lease_outlives_holder(&mut world, transfer_lead_back);
}

/// No server remembers the time that it heard. The log must show where the second leader began.
#[test]
fn what_a_deposed_leader_wrote_alone_brings_no_time_back_after_a_power_cut() {
    let mut world = with_isolated_leader_ahead();
    assert_lease_outlives_holder(&mut world, |world| {
        world.cut.clear();
        for node in [1, 2, 3] {
            world.start(node);
        }
        world.isolate(3);
        run_until(world, |world| world.leaders() == [1]);
    });
}

/// Starts the only server again after each `run` for a minute. Returns whether a lease of 10 s has ended.
fn lease_ends_between_restarts(run: Duration, is_orderly: bool) -> bool {
    let mut world = World::new(1);
    world.run(MS * 50);
    world.submit(1, RetryIdentity::None, acquire("a", 0));
    let end = world.now.plus(MS * 60_000);
    while world.now < end {
        world.run(run);
        if is_orderly {
            world.step(1, Input::Stop);
        }
        world.start(1);
    }
    world.run(MS * 50);
    let other = world.submit(1, RetryIdentity::None, acquire("a", 0));
    world.run(MS);
    matches!(world.answer(other), Answer::Granted(_))
}

#[test]
fn a_server_that_crashes_every_few_seconds_ends_leases() {
    assert!(lease_ends_between_restarts(MS * 3_000, false));
}

#[test]
fn a_server_writes_the_time_before_it_stops() {
    assert!(lease_ends_between_restarts(MS * 900, true));
}
