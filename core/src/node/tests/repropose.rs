//! Requests without an answer are proposed again, neither too late nor too often.

use super::*;
use crate::base::limits::FORWARD_RETRY;
use crate::config::ElectionTimeout;
use crate::node::output::QueryResult;

/// A follower whose forwarded requests were lost until now. Its next attempt is seconds away.
fn follower_in_backoff() -> (World, Tag) {
    let mut world = World::new(3);
    world.run(MS * 500);
    world.is_lost = |_, message| matches!(message, Message::Forward { .. });
    let tag = world.submit(2, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 5000);
    world.is_lost = |_, _| false;
    assert_eq!(world.reply(tag), None, "no client got the answer");
    (world, tag)
}

/// The pauses between attempts grow while no answer arrives. A refusal is an answer.
#[test]
fn a_command_that_was_refused_is_soon_proposed_again() {
    let (mut world, tag) = follower_in_backoff();
    let refuse = Input::Peer {
        from: NodeId::new(1),
        boot: world.nodes[&1].id_and_boot().1,
        message: Message::Refuse {
            numbers: (1..10).collect(),
            reason: crate::replica::message::ProposalRefusal::NotLeader,
        },
    };
    world.step(2, refuse);
    world.run(MS * 300);
    assert!(matches!(world.answer(tag), Answer::Granted(_)));
}

/// Pings still arrive while larger messages are lost, so only an answer shows that the link works
/// again.
#[test]
fn what_was_sent_before_an_answered_command_is_soon_sent_again() {
    let (mut world, tag) = follower_in_backoff();
    let later = world.submit(2, RetryIdentity::None, acquire("b", 0));
    world.run(MS * 600);
    assert!(matches!(world.answer(later), Answer::Granted(_)));
    assert!(matches!(world.answer(tag), Answer::Granted(_)));
}

/// A leader whose process was stopped, or had much to read, doubts its majority for a moment. No
/// other server proposes what it accepts in that time.
#[test]
fn what_a_leader_takes_before_its_late_tick_is_decided_all_the_same() {
    let mut world = World::new(1);
    world.run(MS * 100);
    let ballot = world.nodes[&1].view().ballot;
    world.now = world
        .now
        .plus(ElectionTimeout::default().silence_max() - MS * 50);
    world.step(1, Input::Flush);
    // One request is sent before the tick, the other one with it, when the leader has its majority
    // again.
    let sent = world.submit(1, RetryIdentity::None, acquire("a", 0));
    let key = Key::from_path("a").unwrap();
    let read = world.submit(
        1,
        RetryIdentity::None,
        ClientRequest::Read(Query::Inspect { key }),
    );
    let (tag, request) = world.request(RetryIdentity::None, acquire("b", 0));
    let node = world.nodes.get_mut(&1).unwrap();
    node.step(world.now, request, &mut Vec::new()); // without a flush
    world.step(1, Input::Tick);
    assert!(matches!(world.answer(tag), Answer::Granted(_)));
    assert_eq!(world.reply(sent), None);
    world.run(FORWARD_RETRY);
    assert!(matches!(world.answer(sent), Answer::Granted(_)));
    assert!(matches!(
        world.reply(read),
        Some(Reply::Read(_, QueryResult::Lock(_)))
    ));
    assert_eq!(world.nodes[&1].view().ballot, ballot, "it led all the time");
}

#[test]
fn a_waiter_at_the_leader_gets_its_lock_without_a_timer() {
    let mut world = World::new(1);
    world.run(MS * 50);
    let held = world.submit(1, RetryIdentity::None, acquire("a", 0));
    let waits = world.submit(1, RetryIdentity::None, acquire("a", 60_000));
    let Some(Reply::Decided {
        answer: Answer::Granted(grant),
        token: Some(token),
        ..
    }) = world.reply(held)
    else {
        panic!("{:?}", world.reply(held));
    };
    let proof = input::Proof::of(grant, *token);
    world.submit(1, RetryIdentity::None, ClientRequest::release(proof));
    assert!(matches!(world.answer(waits), Answer::Granted(_)));
}
