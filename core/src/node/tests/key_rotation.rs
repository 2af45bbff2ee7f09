//! The token key changes while clients hold locks.

use super::*;
use crate::base::ids::SessionId;
use crate::node::admission::token_authority::{SecondKeyRole, Secrets};
use crate::node::input::{Proof, Token};

const OLD: [u8; 32] = [7; 32];
const NEW: [u8; 32] = [8; 32];

const fn secrets_input(secrets: Secrets) -> Input {
    Input::Secrets {
        secrets,
        authorities: Vec::new(),
    }
}

fn lock(world: &mut World, path: &str) -> Proof {
    let tag = world.submit(1, RetryIdentity::None, acquire(path, 0));
    world.run(MS * 100);
    match world.reply(tag) {
        Some(Reply::Decided {
            answer: Answer::Granted(grant),
            token: Some(token),
            ..
        }) => Proof::of(grant, *token),
        reply => panic!("it is free: {reply:?}"),
    }
}

fn open_session(world: &mut World) -> (SessionId, Token) {
    let open = ClientRequest::OpenSession {
        ttl_ms: 60_000,
        identifier: Bytes::new(),
        threads: false,
        grace_ms: None,
    };
    let tag = world.submit(1, RetryIdentity::None, open);
    world.run(MS * 100);
    match world.reply(tag) {
        Some(Reply::Decided {
            answer: Answer::SessionOpened { session, .. },
            token: Some(token),
            ..
        }) => (*session, *token),
        reply => panic!("there is room: {reply:?}"),
    }
}

fn is_proof_accepted(world: &mut World, request: ClientRequest) -> bool {
    let tag = world.submit(1, RetryIdentity::None, request);
    world.run(MS * 100);
    !matches!(world.reply(tag), Some(Reply::Failed(Failure::BadProof)))
}

#[test]
fn tokens_and_secrets_of_both_keys_are_good_while_there_are_two() {
    let mut world = World::new(1);
    world.run(MS * 100);
    let renew = |proof: &Proof| ClientRequest::Renew {
        proof: proof.clone(),
        ttl_ms: None,
    };
    let resume = |(session, secret)| ClientRequest::Resume { session, secret };
    let (before, session) = (lock(&mut world, "a"), open_session(&mut world));
    let swapped = Secrets::new(NEW).with_second_key(SecondKeyRole::Old, OLD);
    world.step(1, secrets_input(swapped));
    assert!(is_proof_accepted(&mut world, renew(&before)));
    assert!(is_proof_accepted(&mut world, resume(session)));
    let after = lock(&mut world, "b");

    world.step(1, secrets_input(Secrets::new(NEW)));
    assert!(is_proof_accepted(&mut world, renew(&after)));
    assert!(!is_proof_accepted(&mut world, renew(&before)));
    assert!(!is_proof_accepted(&mut world, resume(session)));
}

#[test]
fn what_is_older_than_a_moment_is_counted_until_it_ends() {
    let mut world = World::new(1);
    world.run(MS * 100);
    let older = |world: &World, (slot, stamp)| {
        let (machine, mut count) = (
            &world.nodes[&1].machine,
            machine::OldTokenCount::new(slot, stamp),
        );
        (0..).find_map(|_| count.resume(machine)).unwrap()
    };
    let (before, _) = (lock(&mut world, "a"), open_session(&mut world));
    let machine = world.nodes[&1].view().machine;
    let swapped = (machine.applied(), machine.stamp());
    world.run(MS * 100);
    lock(&mut world, "b");
    open_session(&mut world);
    assert_eq!(older(&world, swapped), 2);
    world.submit(1, RetryIdentity::None, ClientRequest::release(before));
    world.run(MS * 100);
    assert_eq!(older(&world, swapped), 1, "the session lives");
}
