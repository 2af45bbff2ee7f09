//! The time for the answer to an offer starts when servers can know of the offer.

use super::*;
use crate::base::limits::{ANSWER_MS, OFFER_MS, REQUEST_FRESHNESS};
use crate::node::output::QueryResult;
use crate::node::tests::snapshots::{acquire_locks, cluster_without_log_cache, install_count};

const ANSWER: Duration = Duration::from_millis(ANSWER_MS);

/// A holder, and two clients that wait for its lock, at these servers.
struct Line {
    held: Proof,
    first: Tag,
    second: Tag,
}

fn line_up(world: &mut World, first_at: u64, second_at: u64) -> Line {
    let held = world.submit(1, RetryIdentity::None, acquire("a", 0));
    world.run(MS);
    let first = world.submit(first_at, key(1), acquire("a", 600_000));
    world.run(MS);
    let second = world.submit(second_at, key(2), acquire("a", 600_000));
    world.run(MS);
    let held = proof(&grant(world, held));
    Line {
        held,
        first,
        second,
    }
}

fn is_granted(world: &World, tag: Tag) -> bool {
    matches!(world.answer(tag), Answer::Granted(_))
}

#[test]
fn slow_syncs_let_no_later_waiter_overtake() {
    for slow in [[1, 2, 3].as_slice(), &[2, 3]] {
        for first_at in [1, 2] {
            let mut world = cluster();
            let line = line_up(&mut world, first_at, 3);
            slow.iter()
                .for_each(|node| world.slow_disk(*node, MS * 1_300));
            world.submit(1, RetryIdentity::None, ClientRequest::release(line.held));
            // The confirmation waits behind the entries of other clients.
            for n in 0..70 {
                world.submit(3, RetryIdentity::None, acquire(&alloc::format!("b{n}"), 0));
                world.run(MS * 100);
            }
            assert!(is_granted(&world, line.first), "{slow:?}, {first_at}");
            assert!(!is_granted(&world, line.second));
        }
    }
}

#[test]
fn the_leader_ends_the_offer_of_a_silent_server_after_a_second() {
    let mut world = cluster();
    let line = line_up(&mut world, 3, 2);
    world.isolate(3);
    world.submit(1, RetryIdentity::None, ClientRequest::release(line.held));
    world.run(ANSWER - MS * 5);
    assert!(!is_granted(&world, line.second));
    world.run(MS * 10);
    assert!(is_granted(&world, line.second));
}

#[test]
fn a_new_leader_ends_the_offers_that_it_finds() {
    let mut world = cluster();
    let line = line_up(&mut world, 1, 3);
    // The leader dies when the others have learned of the offer, but not of its confirmation.
    world.is_lost = |_, message| match message {
        Message::Accept { entries, .. } => entries.iter().flat_map(Entry::commands).any(|it| {
            let command = log_codec::decode(&Bytes::copy_from_slice(it));
            command.is_ok_and(|it| matches!(it.operation, Operation::Confirm { .. }))
        }),
        _ => false,
    };
    world.submit(1, RetryIdentity::None, ClientRequest::release(line.held));
    world.run(MS * 50);
    world.nodes.remove(&1);
    world.is_lost = |_, _| false;
    world.run(ANSWER);
    assert!(
        !is_granted(&world, line.second),
        "the new leader waits anew"
    );
    world.run(ANSWER / 2);
    assert!(is_granted(&world, line.second));
}

#[test]
fn a_leader_ends_the_offers_of_a_snapshot_that_it_has_installed_or_started_from() {
    for installs in [false, true] {
        let mut world = cluster_without_log_cache(CatchUpBudget::default());
        let line = line_up(&mut world, 3, 3);
        let tag = line.first;
        world.step(3, Input::Gone { tag, returns: true });
        world.run(MS);
        if installs {
            world.isolate(2);
        }
        world.submit(1, RetryIdentity::None, ClientRequest::release(line.held));
        acquire_locks(&mut world, 1, 0, 100);
        if !installs {
            world.start(2);
        }
        world.cut.clear();
        world.run(MS * 1_000);
        let to = Some(NodeId::new(2));
        world.step(1, Input::HandOver { to });
        world.run(MS * 100);
        assert_eq!(world.leader(), 2);
        assert!(!is_granted(&world, line.second));
        world.run(Duration::from_millis(OFFER_MS));
        assert!(is_granted(&world, line.second), "{installs}");
    }
}

#[test]
fn a_polling_client_that_has_missed_its_offer_is_told_to_repeat_its_claim() {
    let mut world = cluster();
    let line = line_up(&mut world, 3, 2);
    let &Answer::Queued { ticket, .. } = world.answer(line.first) else {
        panic!("it waits");
    };
    let tag = line.first;
    world.step(3, Input::Gone { tag, returns: true });
    world.run(MS);
    let position = |world: &mut World| {
        let query = ClientRequest::Read(Query::Position { ticket });
        let tag = world.submit(3, RetryIdentity::None, query);
        world.run(MS);
        match world.reply(tag) {
            Some(Reply::Read(_, QueryResult::Position(Some(place)))) => place.position,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(position(&mut world), 1);
    world.submit(1, RetryIdentity::None, ClientRequest::release(line.held));
    world.run(Duration::from_millis(OFFER_MS) + MS * 10);
    assert!(is_granted(&world, line.second));
    assert_eq!(position(&mut world), 0);
    world.submit(3, key(1), acquire("a", 600_000));
    world.run(MS);
    assert_eq!(position(&mut world), 1);
}

/// Sends a claim whose client repeats it when told to.
fn submit_repeatable(world: &mut World, node: u64) -> Tag {
    let (tag, mut input) = world.request(key(1), acquire("a", 600_000));
    if let Input::Request { request, .. } = &mut input {
        request.timing.asks_again = true;
    }
    world.step(node, input);
    world.run(MS);
    tag
}

/// Releases the lock when the request of the first waiter, which is repeatable, has this age.
fn release_to_repeatable(world: &mut World, age: Duration) -> Line {
    let held = world.submit(1, RetryIdentity::None, acquire("a", 0));
    world.run(MS);
    let held = proof(&grant(world, held));
    let first = submit_repeatable(world, 2);
    let second = world.submit(2, key(2), acquire("a", 600_000));
    world.run(age);
    world.submit(1, RetryIdentity::None, ClientRequest::release(held.clone()));
    world.run(MS);
    Line {
        held,
        first,
        second,
    }
}

#[test]
fn a_fresh_request_gets_the_lock_without_a_round_trip() {
    let mut world = cluster();
    let line = release_to_repeatable(&mut world, REQUEST_FRESHNESS / 2);
    assert!(is_granted(&world, line.first));
}

#[test]
fn a_slow_client_gets_its_offer_by_repeating_the_claim_at_any_server() {
    for node in 1..=3 {
        let mut world = cluster();
        let line = release_to_repeatable(&mut world, REQUEST_FRESHNESS * 2);
        world.run(Duration::from_millis(OFFER_MS) - ANSWER);
        assert!(matches!(world.answer(line.first), Answer::Offered { .. }));
        let repeated = submit_repeatable(&mut world, node);
        assert!(is_granted(&world, repeated), "{node}");
    }
}

#[test]
fn a_client_that_does_not_repeat_its_claim_is_passed_over() {
    for is_reported in [true, false] {
        let mut world = cluster();
        let line = release_to_repeatable(&mut world, REQUEST_FRESHNESS * 2);
        let third = world.submit(3, key(3), acquire("a", 600_000));
        let tag = line.first;
        match is_reported {
            true => world.step(
                2,
                Input::Gone {
                    tag,
                    returns: false,
                },
            ),
            false => world.isolate(2),
        }
        world.run(Duration::from_millis(if is_reported {
            1
        } else {
            OFFER_MS + 10
        }));
        assert!(is_granted(
            &world,
            if is_reported { line.second } else { third }
        ));
    }
}

#[test]
fn neither_a_recent_repeat_nor_a_server_that_returns_proves_a_client_alive() {
    for was_cut_off in [false, true] {
        let mut world = cluster();
        let held = world.submit(1, RetryIdentity::None, acquire("a", 0));
        submit_repeatable(&mut world, 2);
        world.run(REQUEST_FRESHNESS * 2);
        submit_repeatable(&mut world, 2);
        if was_cut_off {
            world.cut.push((2, 1));
        }
        let release = ClientRequest::release(proof(&grant(&world, held)));
        world.submit(1, RetryIdentity::None, release);
        world.run(ANSWER + MS * 100);
        world.cut.clear();
        world.run(ANSWER * 2);
        assert_eq!(view(&mut world, 1, "a").holders, [], "{was_cut_off}");
        let repeated = submit_repeatable(&mut world, 2);
        assert!(is_granted(&world, repeated), "{was_cut_off}");
    }
}

#[test]
fn a_leader_that_finds_an_extended_offer_in_a_snapshot_does_not_shorten_it() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default());
    world.isolate(3);
    let line = release_to_repeatable(&mut world, REQUEST_FRESHNESS * 2);
    acquire_locks(&mut world, 1, 0, 100);
    world.cut.clear();
    world.run(MS * 1_000);
    let to = Some(NodeId::new(3));
    world.step(1, Input::HandOver { to });
    world.run(ANSWER * 2);
    assert_eq!(world.leader(), 3);
    assert!(install_count(&world, 3) > 0);
    assert!(!is_granted(&world, line.second));
    let repeated = submit_repeatable(&mut world, 2);
    assert!(is_granted(&world, repeated));
}

#[test]
fn a_server_that_finds_an_offer_in_a_snapshot_asks_its_client_to_repeat_the_claim() {
    let mut world = cluster_without_log_cache(CatchUpBudget::default());
    let held = world.submit(1, RetryIdentity::None, acquire("a", 0));
    let waiting = submit_repeatable(&mut world, 2);
    world.run(REQUEST_FRESHNESS * 2);
    world.isolate(2);
    let release = ClientRequest::release(proof(&grant(&world, held)));
    world.submit(1, RetryIdentity::None, release);
    acquire_locks(&mut world, 1, 0, 100);
    world.cut.clear();
    world.run(ANSWER / 2); // the first offer is still open
    assert!(install_count(&world, 2) > 0);
    assert!(matches!(world.answer(waiting), Answer::Offered { .. }));
    assert_eq!(view(&mut world, 1, "a").holders, []);
    let repeated = submit_repeatable(&mut world, 2);
    assert!(is_granted(&world, repeated));
}
