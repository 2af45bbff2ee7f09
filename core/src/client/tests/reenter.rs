//! Re-entrant grants: all entries rely on the same grant, and each has a release of its own.

use super::*;

fn reentrant_acquire() -> ClientCall {
    match acquire(Lifetime::Session, 0) {
        ClientCall::Acquire {
            mut acquire, renew, ..
        } => {
            acquire.reentrant = true;
            ClientCall::Acquire {
                acquire,
                renew,
                timeout: None,
            }
        }
        other => other,
    }
}

fn entered(entered: u32) -> Reply {
    let grant = Grant {
        session: Some(SESSION),
        entered,
        ..grant(Lifetime::Session)
    };
    decided(Answer::Granted(grant), Some(TOKEN))
}

fn released(entered: u32) -> Reply {
    let answer = Answer::Released {
        fence: FENCE,
        already: false,
        entered,
    };
    decided(answer, None)
}

/// A client that has entered its lock twice.
fn entered_twice() -> World {
    let mut world = World::with_session();
    for count in 1..=2 {
        let call = world.call(reentrant_acquire());
        world.answer(&entered(count));
        assert!(world.outputs.iter().any(|output| is_ok(output, call)));
        world.take_outputs();
    }
    world
}

#[test]
fn the_belief_ends_with_the_last_release() {
    let mut world = entered_twice();
    world.call(ClientCall::Release { fence: FENCE });
    assert!(world.validity_ms().is_some(), "once it is still held");
    world.answer(&released(1));
    world.call(ClientCall::Release { fence: FENCE });
    assert_eq!(world.validity_ms(), None, "at the send");
    world.answer(&released(0));
    let third = world.call(ClientCall::Release { fence: FENCE });
    assert!(matches!(
        &world.outputs[..],
        [.., Output::Answer { call, result: Err(Failed::NotMine(FENCE)) }] if *call == third
    ));
}

#[test]
fn a_release_that_counts_down_is_known_again() {
    let mut world = entered_twice();
    world.call(ClientCall::Release { fence: FENCE });
    let first = world.requests[0].request.client;
    assert!(matches!(first, command::RetryIdentity::Session { .. }));
    world.fail_over();
    world.answer(&Reply::Resumed);
    let again = world
        .requests
        .iter()
        .map(|incoming| incoming.request.client);
    assert!(
        again.clone().any(|client| is_same_request(client, first)),
        "{first:?}"
    );
}

/// Whether both have the same request number in the same session.
fn is_same_request(one: command::RetryIdentity, other: command::RetryIdentity) -> bool {
    match (one, other) {
        (
            command::RetryIdentity::Session { id, seq, .. },
            command::RetryIdentity::Session {
                id: of,
                seq: number,
                ..
            },
        ) => (id, seq) == (of, number),
        _ => false,
    }
}

#[test]
fn all_at_once_ends_the_belief() {
    let mut world = entered_twice();
    let proof = proof(Some(SESSION));
    world.call(ClientCall::Request(ClientRequest::Release {
        proof,
        all: true,
    }));
    assert_eq!(world.validity_ms(), None);
    assert!(matches!(
        world.requests[0].request.body,
        ClientRequest::Release { all: true, .. }
    ));
}

#[test]
fn an_abandoned_reentry_is_released_once() {
    let mut world = World::with_session();
    world.call(reentrant_acquire());
    world.answer(&entered(1));
    let second = world.call(reentrant_acquire());
    world.step(Input::Abandon { call: second });
    world.answer(&entered(2));
    let request = &world.requests[0].request;
    assert!(matches!(
        request.body,
        ClientRequest::Release { all: false, .. }
    ));
    assert!(matches!(
        request.client,
        command::RetryIdentity::Session { .. }
    ));
    assert!(world.validity_ms().is_some(), "the first one has it");
}

/// The converted grant is entered before the client knows of the conversion.
#[test]
fn a_converted_grant_counts_its_reentries() {
    const NEW: Fence = Fence::new(18);
    let became = |entered| {
        let grant = Grant {
            session: Some(SESSION),
            entered,
            fence: NEW,
            ..grant(Lifetime::Session)
        };
        decided(Answer::Granted(grant), Some(TOKEN))
    };
    let mut world = World::with_session();
    world.call(reentrant_acquire());
    world.answer(&entered(1));
    world.call(ClientCall::Convert {
        fence: FENCE,
        parts: LockSet::one(path(), Mode::Exclusive),
        wait_ms: 0,
    });
    world.call(reentrant_acquire());
    let (convert, enter) = (world.requests[0].number, world.requests[1].number);
    world.reply(enter, &became(2));
    world.reply(convert, &became(1));
    world.call(ClientCall::Release { fence: NEW });
    assert!(
        world.client.valid_until(NEW).is_some(),
        "once it is still held"
    );
    world.call(ClientCall::Release { fence: NEW });
    assert_eq!(world.client.valid_until(NEW), None);
}

/// A grant was lost, and is to be released when its lock delay is over.
#[test]
fn a_claim_does_not_enter_what_is_about_to_be_given_back() {
    let mut world = World::with_session();
    for delay_ms in [0, 8_000] {
        world.call(reentrant_acquire());
        let grant = Grant {
            session: Some(SESSION),
            entered: 1,
            delay_ms,
            ..grant(Lifetime::Session)
        };
        world.answer(&decided(Answer::Granted(grant), Some(TOKEN)));
    }
    world.take_outputs();
    world.unreachable = true;
    world.fail_over();
    world.advance(11_000);
    assert!(
        world.outputs.contains(&lost(Loss::Time)),
        "{:?}",
        world.outputs
    );
    world.unreachable = false;
    let again = world.call(reentrant_acquire());
    world.advance(3_000);
    world.answer_keep_alives();
    assert!(
        world.requests.is_empty(),
        "the longest delay counts: {:?}",
        world.requests
    );
    world.advance(4_000);
    world.answer_keep_alives();
    let request = world.answer(&released(0)).body;
    assert!(
        matches!(request, ClientRequest::Release { all: true, .. }),
        "{request:?}"
    );
    world.answer_keep_alives();
    assert!(is_claim(&world.answer(&entered(1)).body));
    assert!(world.outputs.iter().any(|output| is_ok(output, again)));
}

/// The second claim is on its way while the grant expires, or is released with all its entries.
#[test]
fn an_entry_into_a_grant_that_is_about_to_end_is_not_relied_on() {
    let life = Lifetime::Lease { ttl_ms: 2_000 };
    let claim = || ClientCall::Acquire {
        acquire: Acquire {
            reentrant: true,
            ..Acquire::of(LockSet::one(path(), Mode::Exclusive), life)
        },
        renew: false,
        timeout: None,
    };
    let entered = |entered| {
        let grant = Grant {
            session: Some(SESSION),
            entered,
            delay_ms: 8_000,
            ..grant(life)
        };
        decided(Answer::Granted(grant), Some(TOKEN))
    };
    let expire: fn(&mut World) = |world| {
        world.advance(1_000);
        assert!(
            world.outputs.contains(&lost(Loss::Time)),
            "{:?}",
            world.outputs
        );
    };
    let release_all: fn(&mut World) = |world| {
        let proof = proof(Some(SESSION));
        world.call(ClientCall::Request(ClientRequest::Release {
            proof,
            all: true,
        }));
    };
    for end in [expire, release_all] {
        let mut world = World::with_session();
        world.call(claim());
        world.answer(&entered(1));
        world.advance(1_000);
        let second = world.call(claim());
        end(&mut world);
        assert!(is_claim(&world.answer(&entered(2)).body));
        assert_eq!(world.client.valid_until(FENCE), None);
        assert_eq!(failure_of(&world, second), Some(&Failed::TooLate));
    }
}
