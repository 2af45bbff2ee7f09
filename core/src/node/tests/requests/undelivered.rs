//! Grants without a timeout whose clients disconnected before they got the answer.

use super::*;
use crate::base::limits::POSITION_RETENTION;
use crate::node::input::Admin;
use crate::node::output::{QueryResult, SessionHoldings};
use crate::query::SessionContents;

/// A claim without a timeout.
fn static_claim(name: &str, wait_ms: u64) -> ClientRequest {
    match acquire(name, wait_ms) {
        ClientRequest::Acquire(acquire) => ClientRequest::Acquire(Acquire {
            life: Lifetime::Static,
            ..acquire
        }),
        other => other,
    }
}

fn is_held(world: &mut World, name: &str) -> bool {
    !view(world, 1, name).holders.is_empty()
}

/// Requests two locks at servers 2 and 3, and disconnects before the answers. One lock is free, and
/// the other one is released meanwhile. Messages on the `late` link arrive only afterwards.
fn claim_and_disconnect(
    world: &mut World,
    clients: [RetryIdentity; 2],
    cut_from: u64,
    cut_to: u64,
) {
    world.cut.push((1, 2)); // the answer will be late
    let at_once = world.submit(2, clients[0], static_claim("a", 0));
    world.step(2, caller_gone(at_once));
    world.cut.clear();
    let held = world.submit(1, RetryIdentity::None, acquire("b", 0));
    let waits = world.submit(3, clients[1], static_claim("b", 60_000));
    world.run(MS * 500);
    world.cut.push((cut_from, cut_to));
    let proof = proof(&grant(world, held));
    world.submit(2, RetryIdentity::None, ClientRequest::release(proof));
    world.run(MS * 5);
    world.step(3, caller_gone(waits));
    world.deliver();
    world.cut.clear();
    world.run(MS * 1_000);
}

/// The client has a key and may ask again, for a limited agreed time.
#[test]
fn a_static_lock_of_a_client_with_a_key_that_vanished_is_free_after_a_while() {
    let mut world = cluster();
    // The messages of server 3 are late: first that the caller is connected, and then that it
    // disconnected.
    claim_and_disconnect(&mut world, [key(1), key(2)], 3, 1);
    for name in ["a", "b"] {
        assert!(is_held(&mut world, name), "{name}");
    }
    world.run(POSITION_RETENTION);
    for name in ["a", "b"] {
        assert!(!is_held(&mut world, name), "{name}");
    }
}

/// The client gives up two tries, at one server or at two, before either is answered.
#[test]
fn a_static_lock_that_was_asked_for_twice_in_vain_is_free_after_a_while() {
    for second in [2, 3] {
        let mut world = cluster();
        world.cut.extend([(1, 2), (1, 3)]); // the answers will be late
        for node in [2, second] {
            let tag = world.submit(node, key(1), static_claim("a", 0));
            world.step(node, caller_gone(tag));
        }
        world.cut.clear();
        world.run(MS * 3_000);
        assert!(is_held(&mut world, "a"), "{second}");
        world.run(POSITION_RETENTION);
        assert!(!is_held(&mut world, "a"), "{second}");
    }
}

/// What a client finds in its session when it comes back.
fn session_contents(world: &mut World, session: SessionId) -> SessionContents {
    let after = Fence::default();
    let request = ClientRequest::Read(Query::SessionContents { session, after });
    let tag = world.submit(1, RetryIdentity::None, request);
    world.run(MS * 300);
    match world.reply(tag) {
        Some(Reply::Read(
            _,
            QueryResult::SessionContents(SessionHoldings {
                contents: Ok(contents),
                ..
            }),
        )) => contents.clone(),
        other => panic!("no session: {other:?}"),
    }
}

/// A client that comes back to the session finds the locks. Otherwise they end with the session.
#[test]
fn static_locks_of_a_session_whose_client_vanished_live_with_the_session() {
    let mut world = cluster();
    let session = open(&mut world, 60_000);
    // Server 3 learns of the grant after the client has disconnected.
    let clients = [1, 2].map(|seq| numbered(session, seq));
    claim_and_disconnect(&mut world, clients, 1, 3);
    let has = session_contents(&mut world, session).grants;
    assert_eq!(has.len(), 2, "{has:?}");
    world.run(MS * 50_000);
    for name in ["a", "b"] {
        assert!(is_held(&mut world, name), "{name}");
    }
    world.run(MS * 10_000);
    for name in ["a", "b"] {
        assert!(!is_held(&mut world, name), "{name}");
    }
}

/// The client was killed while it waited. It does not matter whether its server has restarted
/// since.
#[test]
fn a_static_lock_that_a_client_does_not_wait_for_any_more_lives_with_its_session() {
    for restarts in [false, true] {
        let mut world = cluster();
        let session = open(&mut world, 20_000);
        let held = world.submit(1, RetryIdentity::None, acquire("a", 0));
        let waits = world.submit(3, numbered(session, 1), static_claim("a", 60_000));
        world.run(MS * 50);
        if restarts {
            world.nodes.remove(&3);
            world.start(3);
        } else {
            world.step(3, caller_gone(waits));
        }
        world.run(MS * 2_000);
        let proof = proof(&grant(&world, held));
        world.submit(2, RetryIdentity::None, ClientRequest::release(proof));
        world.run(MS * 50);
        assert_eq!(session_contents(&mut world, session).grants.len(), 1);
        world.run(MS * 19_000);
        assert!(!is_held(&mut world, "a"), "{restarts}");
    }
}

/// The client waited at a server that died with it, and starts again after the session has ended.
#[test]
fn a_static_lock_whose_server_died_with_the_client_is_not_granted_to_them() {
    let mut world = cluster();
    let session = open(&mut world, 20_000);
    let held = world.submit(1, RetryIdentity::None, acquire("a", 0));
    world.submit(3, numbered(session, 1), static_claim("a", 60_000));
    world.run(MS * 50);
    world.nodes.remove(&3);
    let proof = proof(&grant(&world, held));
    world.submit(2, RetryIdentity::None, ClientRequest::release(proof));
    world.run(MS * 21_000);
    world.start(3);
    world.run(MS * 2_000);
    assert!(!is_held(&mut world, "a"));
}

/// The client lost its connection when it got the lock, and asks again at another server. From then
/// on the lock has no end.
#[test]
fn a_static_lock_that_a_session_asks_for_again_outlives_the_session() {
    let mut world = cluster();
    let session = open(&mut world, 10_000);
    let clients = [1, 2].map(|seq| numbered(session, seq));
    claim_and_disconnect(&mut world, clients, 1, 3);
    for (name, seq) in [("a", 1), ("b", 2)] {
        let again = world.submit(1, numbered(session, seq), static_claim(name, 0));
        world.run(MS * 50);
        let grant = grant(&world, again).0;
        assert_eq!((grant.life, grant.remaining_ms), (Lifetime::Static, None));
    }
    world.run(MS * 30_000);
    for name in ["a", "b"] {
        assert!(is_held(&mut world, name), "{name}");
    }
}

/// A client waits at one server, and a copy of its first request reaches the log late. The client
/// still gets its grant at that server.
#[test]
fn a_late_copy_of_a_session_s_request_takes_nothing_from_its_client() {
    let mut world = cluster();
    let session = open(&mut world, 60_000);
    let held = world.submit(1, RetryIdentity::None, static_claim("a", 0));
    world.is_lost = |from, message| from == 3 && matches!(message, Message::Forward { .. });
    let first = world.submit(3, numbered(session, 1), static_claim("a", 600_000));
    world.run(MS * 300);
    world.step(3, caller_gone(first));
    let again = world.submit(2, numbered(session, 1), static_claim("a", 600_000));
    world.run(MS * 50);
    world.is_lost = |_, _| false;
    world.run(MS * 3_000);
    let proof = proof(&grant(&world, held));
    world.submit(1, RetryIdentity::None, ClientRequest::release(proof));
    world.run(MS * 2_000);
    assert_eq!(grant(&world, again).0.life, Lifetime::Static);
    assert!(session_contents(&mut world, session).grants.is_empty());
}

#[test]
fn a_lost_answer_ends_no_lock_that_a_second_connection_got() {
    let mut world = cluster();
    let held = world.submit(1, RetryIdentity::None, acquire("a", 0));
    let [first, second] = [(); 2].map(|()| world.submit(3, key(1), static_claim("a", 60_000)));
    world.run(MS * 50);
    let proof = proof(&grant(&world, held));
    world.submit(1, RetryIdentity::None, ClientRequest::release(proof));
    world.run(MS * 50);
    assert_eq!(grant(&world, second).0.remaining_ms, None);
    // The HTTP API reports an answer whose connection has closed.
    let Some(Reply::Decided {
        unheard: undelivered,
        ..
    }) = world.reply(first).cloned()
    else {
        panic!("{:?}", world.reply(first));
    };
    if let Some(lost) = undelivered {
        world.principal = Principal::Itself;
        world.submit(
            3,
            RetryIdentity::None,
            ClientRequest::Admin(Admin::Unheard(lost)),
        );
        world.principal = Principal::Local;
    }
    world.run(POSITION_RETENTION + MS * 1_000);
    assert!(is_held(&mut world, "a"));
}

#[test]
fn a_static_claim_that_leaves_with_a_202_is_not_answered_with_a_session_lock() {
    let mut world = cluster();
    let session = open(&mut world, 60_000);
    let held = world.submit(1, RetryIdentity::None, acquire("a", 0));
    let tag = world.submit(3, numbered(session, 1), static_claim("a", 60_000));
    world.run(MS * 50);
    world.cut.push((1, 3)); // server 3 hears late of the offer
    let proof = proof(&grant(&world, held));
    world.submit(1, RetryIdentity::None, ClientRequest::release(proof));
    world.run(MS * 5);
    world.step(3, Input::Gone { tag, returns: true });
    world.run(MS * 5);
    world.cut.clear();
    world.run(MS * 1_000);
    assert!(matches!(world.answer(tag), Answer::Queued { .. }));
    let again = world.submit(3, numbered(session, 1), static_claim("a", 0));
    world.run(MS * 50);
    assert_eq!(grant(&world, again).0.life, Lifetime::Static);
}

#[test]
fn a_copy_after_its_time_does_not_keep_a_static_lock() {
    let mut world = cluster();
    world.cut.push((1, 2)); // the answer will be late
    let first = world.submit(2, key(1), static_claim("a", 0));
    world.step(2, caller_gone(first));
    world.cut.clear();
    world.run(MS * 1_000);
    let (again, input) = world.request(key(1), static_claim("a", 0));
    world.step(3, input);
    let late = core::mem::take(&mut world.net);
    world.step(3, caller_gone(again));
    world.run(MS * 11_000);
    world.submit(1, RetryIdentity::None, acquire("other", 0)); // agreed time reaches server 3
    world.run(MS * 2_000);
    world.net.extend(late);
    world.run(POSITION_RETENTION * 2);
    assert!(!is_held(&mut world, "a"));
}

#[test]
fn an_overtaken_copy_is_not_cancelled_with_the_later_one() {
    let mut world = cluster();
    world.submit(1, RetryIdentity::None, static_claim("a", 0));
    let (stays, input) = world.request(key(1), acquire("a", 600_000));
    world.step(3, input);
    let late = core::mem::take(&mut world.net);
    let leaves = world.submit(3, key(1), acquire("a", 600_000));
    world.run(MS * 5);
    world.net.extend(late); // before the report
    world.step(3, caller_gone(leaves));
    world.run(MS * 50);
    assert_eq!(world.reply(stays), Some(&Reply::Failed(Failure::Unknown)));
    let again = world.submit(3, key(1), acquire("a", 600_000));
    world.run(POSITION_RETENTION + MS * 2_000);
    assert!(matches!(world.answer(again), Answer::Queued { .. }));
}
