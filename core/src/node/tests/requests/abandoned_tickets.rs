//! Queue entries whose callers disconnected.

use super::*;

/// The proof of a holder whose grant has no timeout.
fn acquire_static(world: &mut World) -> Proof {
    let mut claim = acquire("a", 0);
    if let ClientRequest::Acquire(claim) = &mut claim {
        claim.life = Lifetime::Static;
    }
    let tag = world.submit(2, RetryIdentity::None, claim);
    world.run(MS);
    proof(&grant(world, tag))
}

/// Each of these clients could ask again, and the lock would be offered to each for five seconds.
#[test]
fn dead_callers_with_a_key_do_not_keep_the_lock_from_the_living() {
    let mut world = cluster();
    let held = acquire_static(&mut world);
    for id in 1..=5 {
        let client = RetryIdentity::Key(RequestId::new(id));
        let dead = world.submit(3, client, acquire("a", 600_000));
        // One client disconnects before it learns that it waits.
        world.run(if id == 3 { Duration::ZERO } else { MS });
        world.step(3, caller_gone(dead));
    }
    let living = world.submit(1, RetryIdentity::None, acquire("a", 600_000));
    world.run(MS * 25_000);
    let waiting = view(&mut world, 1, "a").waiters.len();
    assert_eq!(waiting, 6, "they may come back");
    world.run(MS * 6_000);
    world.submit(2, RetryIdentity::None, ClientRequest::release(held));
    world.run(MS * 50);
    assert!(grant(&world, living).0.fence > Fence::default());
}

/// The client asks again with the same key at another server, or was told to ask again at any time.
#[test]
fn a_reconnected_client_keeps_its_queue_position() {
    for returns in [false, true] {
        let mut world = cluster();
        let held = acquire_static(&mut world);
        let client = RetryIdentity::Key(RequestId::new(1));
        let first = world.submit(3, client, acquire("a", 600_000));
        world.run(MS);
        let again = world.submit(2, client, acquire("a", 600_000));
        world.run(MS);
        world.step(3, caller_gone(first));
        if returns {
            let tag = again;
            world.step(2, Input::Gone { tag, returns });
        }
        world.run(MS * 31_000);
        world.submit(2, RetryIdentity::None, ClientRequest::release(held));
        world.run(MS * 50);
        let last = world.submit(1, client, acquire("a", 600_000));
        world.run(MS * 50);
        assert!(grant(&world, last).0.fence > Fence::default());
    }
}

/// The client was away for a while. The server that it left learns from the log that the client
/// waits elsewhere.
#[test]
fn a_client_that_waits_at_another_server_keeps_its_queue_position() {
    let mut world = cluster();
    let held = acquire_static(&mut world);
    let client = RetryIdentity::Key(RequestId::new(1));
    let first = world.submit(3, client, acquire("a", 600_000));
    world.run(MS);
    world.step(3, caller_gone(first));
    world.run(MS * 5_000);
    let again = world.submit(2, client, acquire("a", 600_000));
    world.run(MS * 31_000);
    world.submit(2, RetryIdentity::None, ClientRequest::release(held));
    world.run(MS * 50);
    assert!(grant(&world, again).0.fence > Fence::default());
}

/// Lets agreed time pass until the stored answers are forgotten.
fn expire_stored_answers(world: &mut World) {
    for _ in 0..12 {
        world.submit(1, RetryIdentity::None, acquire("other", 0));
        world.run(MS * 11_000);
    }
}

fn static_claim(name: &str) -> ClientRequest {
    let mut claim = acquire(name, 0);
    if let ClientRequest::Acquire(claim) = &mut claim {
        claim.life = Lifetime::Static;
    }
    claim
}

/// A client sends a request to a server that is cut off, and then to another one. It is done once,
/// because the first copy arrives too late.
#[test]
fn a_request_that_was_stuck_has_no_effect_once_its_answer_is_forgotten() {
    for is_sent in [false, true] {
        let mut world = cluster();
        let client = RetryIdentity::Key(RequestId::new(1));
        if is_sent {
            // The request is on its way to the leader for all that time.
            world.is_lost = |from, message| from == 3 && matches!(message, Message::Forward { .. });
        } else {
            world.isolate(3);
            world.run(MS * 500);
        }
        let first = world.submit(3, client, static_claim("a"));
        world.run(MS * 300);
        let again = world.submit(2, client, static_claim("a"));
        world.run(MS * 50);
        let held = proof(&grant(&world, again));
        world.submit(2, RetryIdentity::None, ClientRequest::release(held));
        world.run(MS * 11_000);
        assert!(
            world.reply(first).is_some(),
            "it heard that nothing is known"
        );
        expire_stored_answers(&mut world);
        world.cut.clear();
        world.is_lost = |_, _| false;
        world.run(MS * 3_000);
        assert_eq!(view(&mut world, 1, "a").holders, []);
    }
}

/// A client that disconnected from one server waits at another one. A late copy of its first
/// request must not end that wait.
#[test]
fn a_late_copy_without_a_caller_does_not_end_a_wait() {
    let mut world = cluster();
    let held = acquire_static(&mut world);
    let client = RetryIdentity::Key(RequestId::new(1));
    world.is_lost = |from, message| from == 3 && matches!(message, Message::Forward { .. });
    let first = world.submit(3, client, acquire("a", 600_000));
    world.run(MS * 300);
    world.step(3, caller_gone(first));
    let again = world.submit(2, client, acquire("a", 600_000));
    world.run(MS * 50);
    world.is_lost = |_, _| false;
    world.run(MS * 40_000);
    world.submit(1, RetryIdentity::None, ClientRequest::release(held));
    world.run(MS * 50);
    assert!(grant(&world, again).0.fence > Fence::default());
}

/// Two connections carry the same request. Each of them keeps the claim.
#[test]
fn the_end_of_a_second_connection_leaves_the_first_one_its_claim() {
    let mut world = cluster();
    let held = acquire_static(&mut world);
    let client = RetryIdentity::Key(RequestId::new(1));
    let first = world.submit(3, client, acquire("a", 600_000));
    world.run(MS);
    for node in [3, 2] {
        let second = world.submit(node, client, acquire("a", 600_000));
        world.run(MS);
        world.step(node, caller_gone(second));
    }
    world.run(MS * 35_000);
    world.submit(2, RetryIdentity::None, ClientRequest::release(held));
    world.run(MS * 50);
    assert!(grant(&world, first).0.fence > Fence::default());
}

/// A delayed renewal must not shorten the lease that a later one has extended.
#[test]
fn a_late_renewal_does_not_shorten_a_lease() {
    let mut world = cluster();
    let tag = world.submit(2, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 50);
    let held = proof(&grant(&world, tag));
    let renew = |ttl_ms| ClientRequest::Renew {
        proof: held.clone(),
        ttl_ms: Some(ttl_ms),
    };
    world.is_lost = |from, message| from == 3 && matches!(message, Message::Forward { .. });
    world.submit(3, RetryIdentity::None, renew(1_000));
    world.run(MS * 300);
    let longer = world.submit(2, RetryIdentity::None, renew(60_000));
    world.run(MS * 50);
    assert!(matches!(world.answer(longer), Answer::Renewed { .. }));
    world.is_lost = |_, _| false;
    world.run(MS * 8_000);
    let other = world.submit(1, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 50);
    assert!(
        matches!(world.answer(other), Answer::Refused(_)),
        "{:?}",
        world.answer(other)
    );
    // A holder that asks for a shorter lease gets it.
    let shorter = world.submit(3, RetryIdentity::None, renew(1_000));
    world.run(MS * 50);
    assert!(matches!(
        world.answer(shorter),
        Answer::Renewed { ttl_ms: 1_000, .. }
    ));
}

/// The log refuses a request that arrives too late. The server then proposes it again for a caller
/// that is still connected.
#[test]
fn a_renewal_that_is_asked_again_does_not_shorten_a_lease() {
    let mut world = cluster();
    let tag = world.submit(2, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 50);
    let held = proof(&grant(&world, tag));
    let renew = |world: &mut World, node, ttl_ms| {
        let proof = held.clone();
        let ttl_ms = Some(ttl_ms);
        world.submit(
            node,
            RetryIdentity::None,
            ClientRequest::Renew { proof, ttl_ms },
        )
    };
    // The server has not heard the agreed time for two seconds. The requests that it forwards are
    // lost until it hears it again.
    world.isolate(3);
    world.run(MS * 2_000);
    let late = renew(&mut world, 3, 10_000);
    world.run(MS * 500);
    world.is_lost = |from, message| from == 3 && matches!(message, Message::Forward { .. });
    world.cut.clear();
    world.run(MS * 3_500);
    renew(&mut world, 2, 60_000);
    world.run(MS * 4_100);
    world.is_lost = |_, _| false;
    world.submit(3, RetryIdentity::None, acquire("b", 0)); // once this has an answer, earlier requests are repeated
    world.run(MS * 15_000);
    assert!(matches!(world.answer(late), Answer::Renewed { .. }));
    let other = world.submit(1, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 50);
    let answer = world.answer(other);
    assert!(matches!(answer, Answer::Refused(_)), "{answer:?}");
}

/// A request that was never sent is dropped when its caller disconnects.
#[test]
fn callers_that_hung_up_do_not_fill_a_server_that_is_cut_off() {
    let queues = QueueLimits {
        commands: 8,
        ..QueueLimits::default()
    };
    let limits = NodeLimits {
        queues,
        ..NodeLimits::default()
    };
    let mut world = World::with_limits(3, None, limits);
    world.run(MS * 100);
    world.isolate(3);
    world.run(MS * 1_000);
    for _ in 0..100 {
        let tag = world.submit(3, RetryIdentity::None, acquire("a", 0));
        world.run(MS);
        world.step(3, caller_gone(tag));
    }
    assert_eq!(world.nodes[&3].view().queued[0], 0);
    let tag = world.submit(3, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 11_000);
    assert_eq!(world.reply(tag), Some(&Reply::Failed(Failure::NoQuorum)));
}

/// The next claim of its session would otherwise wait for this one.
#[test]
fn a_session_gets_no_lock_that_its_client_gave_up_without_a_leader() {
    let mut world = cluster();
    let session = open(&mut world, 60_000);
    (1..=3).for_each(|node| world.isolate(node));
    world.run(MS * 1_000);
    let mut claim = acquire("a", 0);
    if let ClientRequest::Acquire(claim) = &mut claim {
        claim.life = Lifetime::Session;
    }
    let tag = world.submit(3, numbered(session, 1), claim);
    world.run(MS * 500);
    world.step(3, caller_gone(tag));
    world.cut.clear();
    world.run(MS * 3_000);
    assert_eq!(view(&mut world, 1, "a").holders, []);
}

/// The callers of a server that died are gone, whether it comes back or not. A client that still
/// waits soon gets the lock.
#[test]
fn waiters_of_a_server_that_died_do_not_hold_up_others() {
    for comes_back in [true, false] {
        let mut world = cluster();
        let held = acquire_static(&mut world);
        for id in 1..=8 {
            let client = if id % 2 == 0 {
                RetryIdentity::None
            } else {
                RetryIdentity::Key(RequestId::new(id))
            };
            world.submit(3, client, acquire("a", 600_000));
        }
        world.run(MS);
        world.nodes.remove(&3);
        let living = world.submit(1, RetryIdentity::None, acquire("a", 600_000));
        if comes_back {
            world.start(3);
        }
        world.run(MS * 2_000);
        let waiting = view(&mut world, 1, "a").waiters.len();
        assert_eq!(
            waiting,
            if comes_back { 5 } else { 9 },
            "those with a key may come back"
        );
        world.submit(2, RetryIdentity::None, ClientRequest::release(held));
        world.run(MS * if comes_back { 50 } else { 1_100 });
        assert!(grant(&world, living).0.fence > Fence::default());
    }
}

/// The claim of a client whose server is cut off stays in the queue, and is served once the client
/// asks again.
#[test]
fn a_client_keeps_its_position_while_its_server_is_cut_off() {
    let mut world = cluster();
    let held = acquire_static(&mut world);
    world.submit(3, key(1), acquire("a", 600_000));
    world.run(MS);
    let next = world.submit(1, RetryIdentity::None, acquire("a", 600_000));
    world.isolate(3);
    world.run(MS * 1_000);
    world.submit(2, RetryIdentity::None, ClientRequest::release(held));
    world.run(MS * 1_100);
    let passed = proof(&grant(&world, next));
    world.submit(1, RetryIdentity::None, acquire("a", 600_000));
    world.run(MS * 5_000);
    world.cut.clear();
    world.run(MS * 1_000);
    let waits = world.submit(3, key(1), acquire("a", 600_000));
    world.submit(2, RetryIdentity::None, ClientRequest::release(passed));
    world.run(MS * 50);
    assert!(grant(&world, waits).0.fence > Fence::default());
}

/// The client was told that it waits, and may ask again at any time. Another request in between
/// does not change that.
#[test]
fn a_claim_that_was_accepted_stays_until_its_wait_ends() {
    let mut world = cluster();
    acquire_static(&mut world);
    let client = RetryIdentity::Key(RequestId::new(1));
    let tag = world.submit(3, client, acquire("a", 600_000));
    world.run(MS);
    let returns = true;
    world.step(3, Input::Gone { tag, returns });
    let again = world.submit(3, client, acquire("a", 600_000));
    world.run(MS);
    world.step(3, caller_gone(again));
    world.run(MS * 35_000);
    assert_eq!(view(&mut world, 1, "a").waiters.len(), 1);
}

/// The client is told so when the log has its claim. Then its server may stop, and the claim still
/// waits. Another connection of the same client changes nothing.
#[test]
fn a_client_is_told_to_come_back_once_its_claim_needs_no_server() {
    for others in [false, true] {
        let mut world = cluster();
        let held = acquire_static(&mut world);
        let tag = world.submit(3, key(1), acquire("a", 600_000));
        let other = others.then(|| world.submit(3, key(1), acquire("a", 600_000)));
        world.run(MS * 50);
        world.replies.clear();
        world.cut.push((3, 1));
        let returns = true;
        world.step(3, Input::Gone { tag, returns });
        world.run(MS * 5);
        assert_eq!(world.reply(tag), None, "only its server knows it");
        world.cut.clear();
        world.run(MS * 1_000);
        assert!(matches!(world.answer(tag), Answer::Queued { .. }));
        if let Some(other) = other {
            world.step(3, caller_gone(other));
            world.run(MS * 50);
        }
        world.nodes.remove(&3);
        world.start(3);
        world.run(MS * 40_000);
        assert_eq!(view(&mut world, 1, "a").waiters.len(), 1);
        world.submit(2, RetryIdentity::None, ClientRequest::release(held));
        world.run(MS * 2_000);
        let again = world.submit(1, key(1), acquire("a", 600_000));
        world.run(MS * 50);
        assert!(grant(&world, again).0.fence > Fence::default());
    }
}

/// The lock was offered, and the client is about to hear that it waits and may come back.
#[test]
fn a_client_that_gets_its_lock_as_it_leaves_is_told_so() {
    let mut world = cluster();
    let held = acquire_static(&mut world);
    let tag = world.submit(3, key(1), acquire("a", 600_000));
    world.run(MS * 50);
    world.cut.push((3, 1));
    world.submit(2, RetryIdentity::None, ClientRequest::release(held));
    world.run(MS * 5);
    let returns = true;
    world.step(3, Input::Gone { tag, returns });
    world.run(MS * 5);
    world.cut.clear();
    world.run(MS * 500);
    grant(&world, tag);
}

/// The leader is lost before the log knows that the client leaves. The claim waits all the same.
#[test]
fn a_client_whose_claim_waits_does_not_hear_that_nothing_was_changed() {
    let mut world = cluster();
    acquire_static(&mut world);
    let tag = world.submit(3, key(1), acquire("a", 600_000));
    world.run(MS * 50);
    world.isolate(3);
    world.run(MS * 1_000);
    let returns = true;
    world.step(3, Input::Gone { tag, returns });
    world.run(LEADERLESS_TIMEOUT);
    assert_eq!(world.reply(tag), Some(&Reply::Failed(Failure::CutOff)));
}

/// The commands of the first callers may still be decided, so this server remembers them for a
/// while.
#[test]
fn callers_that_left_take_no_room_from_those_that_come() {
    let mut limits = NodeLimits::default();
    limits.queues.commands = 2;
    let mut world = World::with_limits(3, None, limits);
    world.run(MS * 2_000);
    let follower = 1 + world.leader() % 3;
    world.is_lost = |_, message| matches!(message, Message::Forward { .. });
    for lock in ["a", "b"] {
        let tag = world.submit(follower, RetryIdentity::None, acquire(lock, 0));
        world.step(follower, caller_gone(tag));
    }
    world.is_lost = |_, _| false;
    let living = world.submit(follower, RetryIdentity::None, acquire("c", 0));
    world.run(MS * 300);
    grant(&world, living);
}
