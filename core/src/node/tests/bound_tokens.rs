//! A token that is bound to a key is useless without it.

use super::*;
use crate::base::ids::{Fence, SessionId, TicketId};
use crate::base::token::{PrivateKey, SignedAction};
use crate::node::input::{Convert, Proof, Token, Verify, write_signing_text};
use crate::node::output::Failure;
use crate::protocol::command::Write;
use crate::protocol::lock_set::Part;
use crate::protocol::tags::Tags;
use std::boxed::Box;

fn is_bad_proof(world: &mut World, request: ClientRequest) -> bool {
    let tag = world.submit(1, RetryIdentity::None, request);
    world.run(MS * 100);
    matches!(world.reply(tag), Some(Reply::Failed(Failure::BadProof)))
}

/// A client that has seen a signature can repeat the same request, and no other one.
fn assert_signature_is_specific(world: &mut World, bound: &Proof, key: &PrivateKey) {
    let sent = |ttl_ms| ClientRequest::Renew {
        proof: bound
            .signed(key, SignedAction::Renew(Some(9_000)))
            .expect("it is not signed yet"),
        ttl_ms,
    };
    for other in [None, Some(500)] {
        assert!(is_bad_proof(world, sent(other)));
    }
    assert!(!is_bad_proof(world, sent(Some(9_000))));
    let ticket = TicketId::new;
    let hands_on = |to| ClientRequest::Transfer {
        proof: bound
            .signed(key, SignedAction::Transfer(ticket(1)))
            .expect("it is not signed yet"),
        to: ticket(to),
    };
    assert!(is_bad_proof(world, hands_on(2)));
    assert!(
        !is_bad_proof(world, hands_on(1)),
        "no claim waits, but it is signed"
    );
}

#[test]
fn a_bound_token_needs_a_signature_for_what_is_done() {
    let mut world = World::new(1);
    world.run(MS * 100);
    let tag = world.submit(1, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 100);
    let Some(Reply::Decided {
        answer: Answer::Granted(grant),
        token: Some(token),
        ..
    }) = world.reply(tag).cloned()
    else {
        panic!("it is free");
    };
    let (key, other) = (PrivateKey::new([9; 32]), PrivateKey::new([8; 32]));
    let proof = |token: Token| Proof {
        key: grant.key().clone(),
        fence: grant.fence,
        session: None,
        token,
        bound: None,
    };
    let bound = proof(token.bound_to(&key.public()));
    let release = |proof: &Proof, by: &PrivateKey, act| {
        ClientRequest::release(proof.signed(by, act).expect("it is not signed yet"))
    };
    assert!(is_bad_proof(
        &mut world,
        ClientRequest::release(bound.clone())
    ));
    assert!(is_bad_proof(
        &mut world,
        release(&bound, &key, SignedAction::Renew(None))
    ));
    assert!(is_bad_proof(
        &mut world,
        release(&bound, &other, SignedAction::Release { all: false })
    ));
    let mut of_other_grant = bound.clone();
    of_other_grant.fence = Fence::new(grant.fence.get() + 1);
    assert!(is_bad_proof(
        &mut world,
        release(&of_other_grant, &key, SignedAction::Release { all: false })
    ));

    // A third party learns whether the token is bound to that key.
    let mut verify = Verify::from(bound.clone());
    assert!(is_bad_proof(
        &mut world,
        ClientRequest::Read(Query::Verify(verify.clone()))
    ));
    verify.bound = Some(other.public());
    assert!(is_bad_proof(
        &mut world,
        ClientRequest::Read(Query::Verify(verify.clone()))
    ));
    verify.bound = Some(key.public());
    assert!(!is_bad_proof(
        &mut world,
        ClientRequest::Read(Query::Verify(verify))
    ));

    assert_signature_is_specific(&mut world, &bound, &key);

    let tag = world.submit(
        1,
        RetryIdentity::None,
        release(&bound, &key, SignedAction::Release { all: false }),
    );
    world.run(MS * 100);
    let released = world.answer(tag);
    assert!(matches!(released, Answer::Released { already: false, .. }));
    // A client that signs all its requests also signs for a token that is not bound.
    let plain = release(&proof(token), &key, SignedAction::Release { all: false });
    assert!(!is_bad_proof(&mut world, plain));
}

/// Wrong proofs are reported to the operator, once per second.
#[test]
fn wrong_proofs_are_reported_to_the_operator() {
    let mut world = World::new(1);
    world.run(MS * 100);
    let tag = world.submit(1, RetryIdentity::None, acquire("a", 0));
    world.run(MS * 100);
    let Answer::Granted(grant) = world.answer(tag).clone() else {
        panic!("it is free");
    };
    let proof = Proof::of(&grant, Token([1; 32]));
    let query = || Query::Verify(proof.clone().into());
    let guesses = [
        ClientRequest::release(proof.clone()),
        ClientRequest::Read(query()),
        ClientRequest::Stale(query()),
        ClientRequest::Resume {
            session: SessionId::new(7),
            secret: proof.token,
        },
        ClientRequest::Explain {
            body: Box::new(ClientRequest::release(proof.clone())),
            is_stale: false,
        },
    ];
    for guess in guesses {
        assert!(is_bad_proof(&mut world, guess));
    }
    world.run(MS * 600);
    assert!(is_bad_proof(&mut world, ClientRequest::release(proof)));
    let counts = world.notes.iter().filter_map(|(_, note)| match note {
        OperatorEvent::WrongProof { times, .. } => Some(*times),
        _ => None,
    });
    assert_eq!(counts.collect::<Vec<_>>(), [1, 5]);
}

#[test]
fn every_field_of_a_write_and_a_conversion_is_signed() {
    let parts = [
        ("a", Mode::Shared),
        ("b c", Mode::Permits { n: 2, capacity: 5 }),
    ];
    let parts = parts.map(|(path, mode)| Part {
        key: Key::from_path(path).unwrap(),
        mode,
    });
    let convert = Convert {
        parts: LockSet::new(parts.into()).unwrap(),
        fence: Fence::new(7),
        session: None,
        token: Token([1; 32]),
        bound: None,
        wait_ms: 0,
    };
    assert_eq!(convert.signing_text(), r#""a" shared "b c" 2/5"#);
    let write = Write {
        value: Some(Bytes::from_static(b"10")),
        taints: Tags::from_text(r#"{broken="fan"}"#).ok(),
        ..Write::on(Key::from_path("a").unwrap())
    };
    assert_eq!(
        write_signing_text(&write),
        r#"value=3130 taints={broken="fan"}"#
    );
}
