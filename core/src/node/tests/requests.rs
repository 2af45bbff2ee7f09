//! Each request is answered once, by the server that received it, whichever server leads.

use super::*;
use crate::base::ids::{RequestId, RequestSeq, SessionId, TicketId};
use crate::base::limits::{COMMAND_ID_WINDOW, LEADERLESS_TIMEOUT, REQUEST_TIMEOUT};
use crate::node::input::{Convert, Proof, Token};
use crate::node::output::{LogPoint, QueryResult};
use crate::protocol::answer::{Grant, Refusal};
use crate::protocol::command::Operation;
use crate::query::LockView;

mod abandoned_tickets;
mod cut_off;
mod deadlines;
mod offer_timeouts;
mod undelivered;
mod vanished_callers;

/// Three servers, the first of which leads.
fn cluster() -> World {
    let mut world = World::new(3);
    world.run(MS * 100);
    assert_eq!(world.leader(), 1);
    world
}

fn grant(world: &World, tag: Tag) -> (Grant, Token) {
    match world.reply(tag) {
        Some(Reply::Decided {
            answer: Answer::Granted(grant),
            token: Some(token),
            ..
        }) => (grant.clone(), *token),
        other => panic!("no grant: {other:?}"),
    }
}

fn proof((grant, token): &(Grant, Token)) -> Proof {
    Proof {
        key: grant.key().clone(),
        fence: grant.fence,
        session: grant.session,
        token: *token,
        bound: None,
    }
}

fn view(world: &mut World, node: u64, path: &str) -> LockView {
    let request = ClientRequest::Read(Query::Inspect {
        key: Key::from_path(path).unwrap(),
    });
    let tag = world.submit(node, RetryIdentity::None, request);
    world.run(MS * 300);
    match world.reply(tag) {
        Some(Reply::Read(_, QueryResult::Lock(view))) => view.clone(),
        other => panic!("no lock: {other:?}"),
    }
}

fn key(number: u128) -> RetryIdentity {
    RetryIdentity::Key(RequestId::new(number))
}

fn open(world: &mut World, ttl_ms: u64) -> SessionId {
    let open = ClientRequest::OpenSession {
        ttl_ms,
        identifier: Bytes::new(),
        threads: true,
        grace_ms: None,
    };
    let tag = world.submit(2, RetryIdentity::None, open);
    world.run(MS);
    match world.answer(tag) {
        Answer::SessionOpened { session, .. } => *session,
        other => panic!("no session: {other:?}"),
    }
}

fn numbered(id: SessionId, seq: u64) -> RetryIdentity {
    RetryIdentity::Session {
        id,
        seq: RequestSeq::new(seq),
        done_through: RequestSeq::default(),
    }
}

#[test]
fn a_stale_read_needs_no_quorum_and_says_where_it_was_true() {
    let mut world = World::new(3);
    world.run(MS * 500);
    let key = Key::from_path("a").unwrap();
    let request = || ClientRequest::Stale(Query::Inspect { key: key.clone() });
    let tag = world.submit(1, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 100);
    assert!(matches!(world.answer(tag), Answer::Granted(_)));
    world.isolate(3);
    let tag = world.submit(3, RetryIdentity::None, request());
    let applied = world.nodes[&3].view().applied;
    let Some(Reply::Read(LogPoint { slot, .. }, QueryResult::Lock(view))) = world.reply(tag) else {
        panic!("it is answered at once");
    };
    assert_eq!((view.holders.len(), *slot), (1, applied));
    // The third server does not know what is decided without it.
    let more = world.submit(1, RetryIdentity::None, acquire("b", 0));
    world.run(MS * 100);
    assert!(matches!(world.answer(more), Answer::Granted(_)));
    let tag = world.submit(3, RetryIdentity::None, request());
    let Some(Reply::Read(LogPoint { slot, .. }, QueryResult::Lock(_))) = world.reply(tag) else {
        panic!("it is answered at once");
    };
    assert_eq!(*slot, applied);
}

#[test]
fn any_server_answers_any_request() {
    let mut world = cluster();
    let mut fence = Fence::new(0);
    for node in 1..=3 {
        let tag = world.submit(
            node,
            RetryIdentity::None,
            acquire(&alloc::format!("k{node}"), 0),
        );
        world.run(MS);
        let (grant, _) = grant(&world, tag);
        assert!(grant.fence > fence, "fences rise");
        fence = grant.fence;
    }
}

#[test]
fn a_held_lock_is_refused_released_and_granted_again() {
    let mut world = cluster();
    let first = world.submit(2, RetryIdentity::None, acquire("a", 0));
    world.run(MS);
    let second = world.submit(3, RetryIdentity::None, acquire("a", 0));
    world.run(MS);
    assert!(matches!(
        world.answer(second),
        Answer::Refused(Refusal::Held { .. })
    ));
    let proof = proof(&grant(&world, first));
    let release = world.submit(3, RetryIdentity::None, ClientRequest::release(proof));
    world.run(MS);
    assert!(matches!(
        world.answer(release),
        Answer::Released { already: false, .. }
    ));
    let third = world.submit(1, RetryIdentity::None, acquire("a", 0));
    world.run(MS);
    assert!(grant(&world, third).0.fence > grant(&world, first).0.fence);
}

#[test]
fn a_waiter_without_a_session_is_granted_in_its_turn() {
    let mut world = cluster();
    let first = world.submit(2, RetryIdentity::None, acquire("a", 0));
    world.run(MS);
    let second = world.submit(3, RetryIdentity::None, acquire("a", 60_000));
    world.run(MS);
    assert!(matches!(world.answer(second), Answer::Queued { .. }));
    let proof = proof(&grant(&world, first));
    world.submit(2, RetryIdentity::None, ClientRequest::release(proof));
    world.run(MS * 5);
    assert!(grant(&world, second).0.fence > grant(&world, first).0.fence);
}

#[test]
fn a_waiter_that_went_away_is_passed_over() {
    let mut world = cluster();
    let first = world.submit(2, RetryIdentity::None, acquire("a", 0));
    world.run(MS);
    let second = world.submit(3, RetryIdentity::None, acquire("a", 60_000));
    let third = world.submit(3, RetryIdentity::None, acquire("a", 60_000));
    world.run(MS);
    world.step(3, caller_gone(second));
    world.run(MS);
    let proof = proof(&grant(&world, first));
    world.submit(2, RetryIdentity::None, ClientRequest::release(proof));
    world.run(MS * 5);
    assert_eq!(
        grant(&world, third).0.fence.get(),
        grant(&world, first).0.fence.get() + 1
    );
}

#[test]
fn a_waiter_that_goes_away_while_it_is_confirmed_leaves_no_grant() {
    let mut world = cluster();
    let first = world.submit(2, RetryIdentity::None, acquire("a", 0));
    world.run(MS);
    let second = world.submit(3, RetryIdentity::None, acquire("a", 60_000));
    world.run(MS);
    world.cut.push((3, 1)); // the confirm will be late
    let proof = proof(&grant(&world, first));
    world.submit(2, RetryIdentity::None, ClientRequest::release(proof));
    world.run(MS * 5);
    assert!(matches!(world.answer(second), Answer::Queued { .. }));
    world.step(3, caller_gone(second));
    world.deliver(); // the cancel is lost too, so that the confirm comes before it
    world.cut.clear();
    world.run(MS * 1_000);
    let lock = view(&mut world, 1, "a");
    assert!(
        lock.holders.is_empty() && lock.waiters.is_empty(),
        "{lock:?}"
    );
}

#[test]
fn a_grant_whose_caller_went_away_is_given_back() {
    let mut world = cluster();
    world.cut.push((1, 2)); // the answer will be late
    let tag = world.submit(2, RetryIdentity::None, acquire("a", 0));
    world.step(2, caller_gone(tag));
    world.cut.clear();
    world.run(MS * 500);
    assert!(view(&mut world, 1, "a").holders.is_empty());
}

/// Two holders that share a lock, and the request with which the first one wants to hold it alone.
/// The request has no key.
fn shared_by_two(world: &mut World) -> ([(Grant, Token); 2], ClientRequest) {
    let mut share = acquire("a", 0);
    if let ClientRequest::Acquire(acquire) = &mut share {
        let key = acquire.parts.first().key.clone();
        acquire.parts = LockSet::one(key, Mode::Shared);
    }
    let tags = [2, 2].map(|node| world.submit(node, RetryIdentity::None, share.clone()));
    world.run(MS);
    let grants = tags.map(|tag| grant(world, tag));
    let Proof {
        key, fence, token, ..
    } = proof(&grants[0]);
    let convert = ClientRequest::Convert(Convert {
        parts: LockSet::one(key, Mode::Exclusive),
        fence,
        session: None,
        token,
        bound: None,
        wait_ms: 60_000,
    });
    (grants, convert)
}

/// The holder still relies on the lock, so no other client may get it.
#[test]
fn a_holder_that_goes_away_while_it_converts_is_not_robbed() {
    let mut world = cluster();
    let ([one, other], convert) = shared_by_two(&mut world);
    world.submit(
        2,
        RetryIdentity::None,
        ClientRequest::release(proof(&other)),
    );
    world.run(MS);
    world.cut.push((1, 2)); // the answer will be late
    let tag = world.submit(2, RetryIdentity::None, convert);
    world.step(2, caller_gone(tag));
    world.cut.clear();
    world.run(MS * 500);
    let holders = view(&mut world, 1, "a").holders;
    assert_eq!(holders.len(), 1);
    assert!(holders[0].fence > other.0.fence && holders[0].fence > one.0.fence);
}

#[test]
fn nor_is_one_that_goes_away_while_it_is_confirmed() {
    let mut world = cluster();
    let ([_, other], convert) = shared_by_two(&mut world);
    let waits = world.submit(2, RetryIdentity::None, convert.clone());
    world.run(MS);
    assert!(matches!(world.answer(waits), Answer::Queued { .. }));
    world.cut.push((2, 1)); // the confirm will be late
    world.submit(
        3,
        RetryIdentity::None,
        ClientRequest::release(proof(&other)),
    );
    world.run(MS * 5);
    world.step(2, caller_gone(waits));
    world.deliver(); // the cancel is lost too, so that the confirm comes before it
    world.cut.clear();
    world.run(MS * 1_000);
    let lock = view(&mut world, 1, "a");
    assert_eq!((lock.holders.len(), lock.waiters.len()), (1, 0), "{lock:?}");
    assert!(lock.holders[0].fence > other.0.fence, "it was converted");
}

#[test]
fn a_wrong_proof_reaches_no_log() {
    let mut world = cluster();
    let tag = world.submit(2, RetryIdentity::None, acquire("a", 0));
    world.run(MS);
    let right = proof(&grant(&world, tag));
    let before = world.nodes[&1].view().accepted;
    let mut token = right.token;
    token.0[31] ^= 1;
    let other_fence = Fence::new(right.fence.get() + 1);
    let other_session = Some(SessionId::new(1));
    let wrong = [
        Proof {
            token,
            ..right.clone()
        },
        Proof {
            fence: other_fence,
            ..right.clone()
        },
        Proof {
            session: other_session,
            ..right.clone()
        },
        Proof {
            key: Key::from_path("b").unwrap(),
            ..right.clone()
        },
    ];
    for proof in wrong {
        let tag = world.submit(2, RetryIdentity::None, ClientRequest::release(proof));
        assert_eq!(world.reply(tag), Some(&Reply::Failed(Failure::BadProof)));
    }
    assert_eq!(
        world.nodes[&1].view().accepted,
        before,
        "nothing was proposed"
    );
    let tag = world.submit(3, RetryIdentity::None, ClientRequest::release(right));
    world.run(MS);
    assert!(
        matches!(world.answer(tag), Answer::Released { .. }),
        "any server knows the right one"
    );
}

#[test]
fn a_session_is_resumed_with_its_secret_only() {
    let mut world = cluster();
    let open = ClientRequest::OpenSession {
        ttl_ms: 10_000,
        identifier: Bytes::new(),
        threads: false,
        grace_ms: None,
    };
    let tag = world.submit(2, RetryIdentity::None, open);
    world.run(MS);
    let Some(Reply::Decided {
        answer: Answer::SessionOpened { session, .. },
        token: Some(secret),
        ..
    }) = world.reply(tag).cloned()
    else {
        panic!("no session: {:?}", world.reply(tag));
    };
    let right = world.submit(
        3,
        RetryIdentity::None,
        ClientRequest::Resume { session, secret },
    );
    let wrong = world.submit(
        3,
        RetryIdentity::None,
        ClientRequest::Resume {
            session,
            secret: Token([0; 32]),
        },
    );
    assert_eq!(world.reply(right), Some(&Reply::Resumed));
    assert_eq!(world.reply(wrong), Some(&Reply::Failed(Failure::BadProof)));
}

#[test]
fn a_retry_at_another_server_gets_the_same_grant() {
    let mut world = cluster();
    let first = world.submit(2, key(7), acquire("a", 0));
    world.run(MS);
    let again = world.submit(3, key(7), acquire("a", 0));
    world.run(MS);
    let (one, two) = (grant(&world, first), grant(&world, again));
    assert_eq!((one.0.fence, one.1), (two.0.fence, two.1));
    assert!(two.0.replayed && !one.0.replayed);
}

#[test]
fn a_leader_that_dies_with_a_request_loses_nothing_and_does_nothing_twice() {
    let mut world = cluster();
    world.cut.extend([(2, 3), (3, 2), (1, 3), (3, 1), (1, 2)]);
    let tag = world.submit(2, RetryIdentity::None, acquire("a", 0));
    world.run(MS);
    assert!(
        world.reply(tag).is_none(),
        "the leader has it, and cannot decide it"
    );
    world.nodes.remove(&1);
    world.cut.clear();
    world.run(MS * 1000);
    let fence = grant(&world, tag).0.fence;
    world.start(1);
    world.run(MS * 1000);
    let holders = view(&mut world, 3, "a").holders;
    assert_eq!(holders.len(), 1);
    assert_eq!(holders[0].fence, fence);
}

#[test]
fn a_read_sees_every_write_that_was_answered_before() {
    let mut world = cluster();
    for round in 0..20 {
        let path = alloc::format!("k{round}");
        let tag = world.submit(1 + round % 3, RetryIdentity::None, acquire(&path, 0));
        world.run(MS);
        let fence = grant(&world, tag).0.fence;
        let view = view(&mut world, 1 + (round + 1) % 3, &path);
        assert_eq!(
            view.holders.iter().map(|holder| holder.fence).max(),
            Some(fence)
        );
    }
}

#[test]
fn a_cut_off_leader_answers_no_read() {
    let mut world = cluster();
    world.isolate(1);
    let request = ClientRequest::Read(Query::Inspect {
        key: Key::from_path("a").unwrap(),
    });
    let tag = world.submit(1, RetryIdentity::None, request);
    world.run(MS * 100);
    assert_eq!(
        world.nodes[&1].view().role,
        "leader",
        "it does not know yet"
    );
    world.run(MS * 2000);
    assert!(
        world.reply(tag).is_none(),
        "a read without a quorum could be old"
    );
    world.cut.clear();
    world.run(MS * 1000);
    assert!(
        matches!(world.reply(tag), Some(Reply::Read(_, QueryResult::Lock(_)))),
        "asked again of the new leader"
    );
}

/// Requests wait as long as an election may take. Then they are refused, and later ones are refused
/// at once.
#[test]
fn without_a_quorum_requests_are_soon_refused() {
    let mut world = cluster();
    world.nodes.remove(&1);
    world.nodes.remove(&2);
    world.run(MS * 1000);
    let refused = Some(&Reply::Failed(Failure::NoQuorum));
    let read = || {
        let key = Key::from_path("a").unwrap();
        ClientRequest::Read(Query::Inspect { key })
    };
    let early =
        [acquire("a", 0), read()].map(|request| world.submit(3, RetryIdentity::None, request));
    world.run(MS * 1000);
    assert!(early.iter().all(|tag| world.reply(*tag).is_none()));
    world.run(LEADERLESS_TIMEOUT);
    assert!(early.iter().all(|tag| world.reply(*tag) == refused));
    for request in [acquire("a", 0), read()] {
        let tag = world.submit(3, RetryIdentity::None, request);
        assert_eq!(world.reply(tag), refused);
    }
}

#[test]
fn a_lease_ends_when_it_should_and_not_before() {
    let mut world = cluster();
    let tag = world.submit(2, RetryIdentity::None, acquire("a", 0));
    world.run(MS);
    grant(&world, tag);
    world.run(MS * 9_000);
    assert_eq!(view(&mut world, 3, "a").holders.len(), 1);
    world.run(MS * 1_500);
    assert!(
        view(&mut world, 3, "a").holders.is_empty(),
        "10 s, and what a round trip takes"
    );
}

#[test]
fn a_change_of_leader_neither_ends_nor_doubles_a_lease() {
    let mut world = cluster();
    let tag = world.submit(2, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 5_000);
    world.nodes.remove(&1);
    world.run(MS * 4_500);
    assert_eq!(
        view(&mut world, 3, "a").holders.len(),
        1,
        "{:?}",
        world.reply(tag)
    );
    world.run(MS * 2_500);
    assert!(view(&mut world, 3, "a").holders.is_empty());
}

#[test]
#[ignore = "slow"]
fn everything_acknowledged_is_there_after_all_restart() {
    let mut world = cluster();
    let mut granted = Vec::new();
    for number in 0..700_u32 {
        let (path, server) = (alloc::format!("k{number}"), u64::from(number % 3) + 1);
        let tag = world.submit(server, key(u128::from(number)), acquire(&path, 0));
        world.run(MS);
        granted.push((path, grant(&world, tag).0.fence));
    }
    let digest = world.nodes[&1].view().machine.digest();
    let applied = world.nodes[&1].view().applied;
    for node in 1..=3 {
        world.start(node);
    }
    world.net.clear();
    world.run(MS * 2000);
    for node in world.nodes.values() {
        assert!(
            node.view().applied > applied,
            "the log was read again, in pieces"
        );
    }
    for (path, fence) in granted.iter().step_by(50) {
        let holders = view(&mut world, 2, path).holders;
        assert_eq!(
            holders.iter().map(|holder| holder.fence).max(),
            Some(*fence),
            "{path}"
        );
    }
    let digests: Vec<u64> = world
        .nodes
        .values()
        .map(|n| n.view().machine.digest())
        .collect();
    assert!(digests.iter().all(|other| *other == digests[0]) && digests[0] != digest);
}

#[test]
fn a_follower_that_was_away_catches_up_from_the_log() {
    let mut world = cluster();
    world.isolate(3);
    for number in 0..5000_u32 {
        world.submit(
            1,
            RetryIdentity::None,
            acquire(&alloc::format!("k{}", number % 10), 0),
        );
        if number % 100 == 0 {
            world.run(MS);
        }
    }
    let applied = world.nodes[&1].view().applied;
    assert!(
        applied.get() > 4200,
        "more than the window holds: {applied}"
    );
    world.cut.clear();
    world.run(MS * 3000);
    assert!(world.nodes[&3].view().applied >= applied);
    let digests: Vec<u64> = world
        .nodes
        .values()
        .map(|n| n.view().machine.digest())
        .collect();
    assert_eq!(digests[0], digests[2]);
}

/// The lock has no timeout and was requested without a key, so no client could ever release it.
#[test]
fn what_was_decided_too_late_for_a_caller_without_a_name_is_undone() {
    let mut world = cluster();
    let mut forever = acquire("a", 0);
    if let ClientRequest::Acquire(acquire) = &mut forever {
        acquire.life = Lifetime::Static;
    }
    // The leader has the request, but cannot decide it until the caller's server has given up.
    world.cut.extend([(1, 2), (1, 3), (2, 3), (3, 2), (3, 1)]);
    let tag = world.submit(2, RetryIdentity::None, forever);
    world.run(REQUEST_TIMEOUT + MS * 500);
    assert_eq!(world.reply(tag), Some(&Reply::Failed(Failure::CutOff)));
    world.cut.clear();
    world.run(MS * 3000);
    assert!(view(&mut world, 3, "a").holders.is_empty());
    assert_eq!(world.nodes[&2].view().queued[0], 0, "nothing is left to do");
}

/// The first message to the leader was lost, and so were its copies, until the log treated the
/// number as old.
#[test]
fn a_command_whose_number_is_forgotten_is_not_waited_for() {
    let mut world = cluster();
    world.is_lost = |from, message| from == 2 && matches!(message, Message::Forward { .. });
    let stuck = world.submit(2, RetryIdentity::None, acquire("a", 0));
    world.is_lost = |_, _| false;
    let node = world.nodes.get_mut(&2).unwrap();
    let cancel = Operation::Cancel {
        ticket: TicketId::new(1),
    };
    node.propose_internal(ZoneId::default(), cancel);
    node.effects.clear();
    for _ in 0..=COMMAND_ID_WINDOW {
        node.pending.next_command_id();
    }
    let other = world.submit(2, RetryIdentity::None, acquire("b", 0));
    world.run(MS * 300);
    grant(&world, other);
    world.run(MS * 300);
    let unknown = Reply::Failed(Failure::Unknown);
    assert_eq!(world.reply(stuck), Some(&unknown));
    let waiting = world.nodes[&2].pending.command_count();
    assert_eq!(waiting, 0, "and the order was done under another number");
}
