//! Releases, and claims that were given up, are settled however long that takes.

use super::*;
use crate::protocol::command::Write;

fn released() -> Reply {
    let answer = Answer::Released {
        fence: FENCE,
        already: false,
        entered: 0,
    };
    decided(answer, None)
}

/// A client that holds a lock which only a release ends.
fn holder() -> World {
    let mut world = World::without_session();
    world.call(acquire(Lifetime::Static, 0));
    world.answer(&granted(Lifetime::Static));
    world.take_outputs();
    world
}

pub(super) fn make_unreachable(world: &mut World) {
    world.unreachable = true;
    world.fail_over();
}

pub(super) fn make_reachable(world: &mut World) {
    world.unreachable = false;
    world.advance(3_000);
}

#[test]
fn a_release_comes_to_a_server_though_its_user_left_before_there_was_one() {
    let mut world = holder();
    make_unreachable(&mut world);
    let call = world.call(ClientCall::Request(ClientRequest::release(proof(None))));
    world.step(Input::Abandon { call });
    assert!(!world.client.is_idle());
    world.advance(600_000);
    make_reachable(&mut world);
    assert!(is_release(&world.answer(&released()).body));
    assert!(world.client.is_idle());
}

#[test]
fn a_release_continues_after_its_caller_got_a_timeout() {
    let mut world = holder();
    make_unreachable(&mut world);
    let call = world.call(ClientCall::Release { fence: FENCE });
    world.advance(30_000);
    let may_yet = Failed::TimedOut { sent: true };
    assert_eq!(failure_of(&world, call), Some(&may_yet));
    make_reachable(&mut world);
    // The first server that gets the release dies with it, and the next one has no quorum.
    world.fail_over();
    world.advance(1_000);
    world.answer(&Reply::Failed(Failure::NoQuorum));
    world.advance(1_000);
    assert!(is_release(&world.answer(&released()).body));
    assert!(world.client.is_idle());
}

#[test]
fn however_much_is_asked_a_lock_can_be_given_back() {
    let mut world = holder();
    for _ in 0..CALLS_MAX {
        world.call(ClientCall::Request(ClientRequest::Servers));
    }
    let call = world.call(ClientCall::Release { fence: FENCE });
    assert_eq!(failure_of(&world, call), None);
    assert_eq!(world.client.valid_until(FENCE), None);
    assert_eq!(world.open_requests(is_release).len(), 1);
    let other = Fence::new(99);
    let foreign = Proof {
        fence: other,
        ..proof(None)
    };
    let call = world.call(ClientCall::Request(ClientRequest::release(foreign)));
    assert_eq!(
        failure_of(&world, call),
        Some(&Failed::Busy),
        "nothing of its own"
    );
}

#[test]
fn a_session_that_was_closed_while_no_server_was_there_is_closed_later() {
    let mut world = World::with_session();
    make_unreachable(&mut world);
    let call = world.call(ClientCall::CloseSession);
    world.step(Input::Abandon { call });
    world.advance(40_000);
    make_reachable(&mut world);
    world.answer(&Reply::Resumed);
    let requests: Vec<ClientRequest> = world
        .requests
        .iter()
        .map(|requests| requests.request.body.clone())
        .collect();
    assert_eq!(
        requests,
        [ClientRequest::CloseSession { session: SESSION }],
        "nothing keeps it alive"
    );
    let session = SESSION;
    // A new claim in the meantime belongs to the next session.
    world.call(acquire(Lifetime::Session, 0));
    assert_eq!(world.requests.len(), 1);
    world.answer(&decided(Answer::SessionClosed { session }, None));
    let requests = world.answer(&opened()).body;
    assert!(matches!(requests, ClientRequest::OpenSession { .. }));
    assert!(is_claim(&world.requests[0].request.body));
    world.advance(3_400);
    let is_keep_alive =
        |request: &ClientRequest| matches!(request, ClientRequest::KeepAlive { .. });
    assert_eq!(
        world.open_requests(is_keep_alive).len(),
        1,
        "the new one is kept alive"
    );
}

/// The server that got the claim may have granted it, and no one else would ever release it.
#[test]
fn after_an_outage_a_claim_that_was_given_up_is_settled_before_the_next_one() {
    for life in [Lifetime::Session, Lifetime::Static] {
        let mut world = World::with_session();
        world.call(acquire(life, 60_000));
        let first = world.requests[0].request.client;
        make_unreachable(&mut world);
        world.advance(300_000);
        let again = world.call(acquire(life, 0));
        let other = Acquire::of(
            LockSet::one(Key::from_path("other").unwrap(), Mode::Exclusive),
            life,
        );
        world.call(ClientCall::Acquire {
            acquire: other,
            renew: true,
            timeout: None,
        });
        make_reachable(&mut world);
        world.answer_keep_alives();
        let claims = world.open_requests(is_claim);
        assert_eq!(
            claims.len(),
            2,
            "the given up one, and the one for another lock"
        );
        assert_eq!(
            seq_of(&claims[0].request.client),
            seq_of(&first),
            "the same request"
        );
        let ClientRequest::Acquire(settled) = &claims[0].request.body else {
            panic!("a claim")
        };
        assert_eq!(settled.wait_ms, 0, "the retry must not be queued");
        let number = claims[0].number;
        world.reply(number, &granted_in_session(life));
        world.requests.remove(0); // the claim itself
        for case in ["at once", "also on the next connection"] {
            let requests = world.requests.iter().map(|one| &one.request.body);
            let requests: Vec<&ClientRequest> = requests.collect();
            let release = requests.iter().position(|request| is_release(request));
            let claim = requests
                .iter()
                .position(|request| is_claim_for(request, &path()));
            assert!(release.is_some() && claim > release, "{case}: {requests:?}");
            world.fail_over();
            world.answer_keep_alives();
        }
        assert_eq!(failure_of(&world, again), None);
        assert_eq!(world.client.valid_until(FENCE), None);
    }
}

fn is_claim_for(request: &ClientRequest, key: &Key) -> bool {
    matches!(request, ClientRequest::Acquire(acquire) if acquire.parts.of(key).is_some())
}

fn seq_of(client: &command::RetryIdentity) -> u64 {
    match client {
        command::RetryIdentity::Session { seq, .. } => seq.get(),
        other => panic!("{other:?}"),
    }
}

/// The log knows which claims wait in a session.
#[test]
fn a_wait_in_a_session_is_ended_by_the_session() {
    let mut world = World::with_session();
    let call = world.call(acquire(Lifetime::Session, 60_000));
    let claim = world.requests.remove(0).number;
    world.reply(claim, &queued());
    world.step(Input::Abandon { call });
    let cancel = world.requests.remove(0).request;
    assert_eq!(cancel.body, ClientRequest::Cancel { ticket: TICKET });
    assert_eq!(seq_of(&cancel.client), 2);
}

#[test]
fn a_cancelled_claim_without_a_final_answer_does_not_block_its_lock() {
    let cancelled = decided(Answer::Cancelled { ticket: TICKET }, None);
    for reply in [cancelled, refused(Refusal::NoSuchTicket)] {
        let mut world = World::without_session();
        let call = world.call(acquire(Lifetime::Static, 60_000));
        world.answer(&queued());
        world.step(Input::Abandon { call });
        world.answer(&withdrawals::unsupported());
        world.answer(&reply);
        let again = world.call(acquire(Lifetime::Static, 0));
        world.advance(world.client.settings.attempt_timeout().as_millis() as u64);
        assert_eq!(world.servers.len(), 2, "the next server is asked");
        world.answer(&refused(Refusal::Cancelled));
        world.answer(&granted(Lifetime::Static));
        assert!(world.outputs.iter().any(|output| is_ok(output, again)));
    }
}

#[test]
fn as_many_waits_as_a_session_can_have_are_all_ended() {
    let mut world = World::with_session();
    let mut calls = Vec::new();
    for number in 0..crate::base::limits::SESSION_WINDOW {
        let key = Key::from_path(&format!("k/{number}")).unwrap();
        let acquire = Acquire {
            wait_ms: 60_000,
            ..Acquire::of(LockSet::one(key, Mode::Exclusive), Lifetime::Session)
        };
        let renew = true;
        calls.push(world.call(ClientCall::Acquire {
            acquire,
            renew,
            timeout: None,
        }));
    }
    let claims = core::mem::take(&mut world.requests);
    for (ticket, claim) in (1..).map(TicketId::new).zip(&claims) {
        let position = 1;
        world.reply(
            claim.number,
            &decided(Answer::Queued { ticket, position }, None),
        );
    }
    // The last ones first.
    for call in calls.into_iter().rev() {
        world.step(Input::Abandon { call });
    }
    let mut ended = 0;
    while !world.requests.is_empty() {
        let incoming = world.requests.remove(0);
        let ClientRequest::Cancel { ticket } = incoming.request.body else {
            panic!("{incoming:?}")
        };
        let of = usize::try_from(ticket.get()).unwrap();
        world.reply(claims[of - 1].number, &refused(Refusal::Cancelled));
        world.reply(
            incoming.number,
            &decided(Answer::Cancelled { ticket }, None),
        );
        ended += 1;
    }
    assert_eq!(ended, claims.len());
    assert!(world.client.is_idle());
}

#[test]
fn a_conversion_that_was_given_up_is_known_in_the_end() {
    let mut world = holder();
    let call = world.call(ClientCall::Convert {
        fence: FENCE,
        parts: LockSet::one(path(), Mode::Exclusive),
        wait_ms: 0,
    });
    world.step(Input::Abandon { call });
    make_unreachable(&mut world);
    world.advance(120_000);
    assert!(world.take_outputs().contains(&lost(Loss::Converted)));
    make_reachable(&mut world);
    let became = Grant {
        fence: Fence::new(18),
        ..grant(Lifetime::Static)
    };
    let request = world.answer(&decided(Answer::Granted(became), Some(TOKEN)));
    assert!(matches!(request.body, ClientRequest::Convert(_)));
    let fences = world
        .requests
        .iter()
        .map(|request| match &request.request.body {
            ClientRequest::Release { proof, .. } => proof.fence.get(),
            other => panic!("{other:?}"),
        });
    assert_eq!(fences.collect::<Vec<_>>(), [17, 18]);
}

/// A grant that the client holds in another session, or in none, can't be changed in this one: no
/// server would accept both.
#[test]
fn what_proves_a_grant_of_a_lost_session_is_asked_outside_of_the_next_one() {
    let mut world = World::with_session();
    world.advance(3_400);
    world.answer(&refused(Refusal::SessionGone));
    world.answer(&opened_as(SessionId::new(0x56)));
    let write = Write {
        value: Some(Bytes::from_static(b"v")),
        ..Write::on(path())
    };
    let of_lost = proof(Some(SESSION));
    world.call(ClientCall::Request(ClientRequest::Write {
        write: Box::new(write),
        proof: Some(of_lost.clone()),
    }));
    let to = TICKET;
    world.call(ClientCall::Request(ClientRequest::Transfer {
        proof: of_lost,
        to,
    }));
    let clients = world
        .requests
        .iter()
        .map(|incoming| incoming.request.client);
    let is_named = |client| matches!(client, command::RetryIdentity::Key(_));
    assert_eq!(clients.filter(|client| is_named(*client)).count(), 2);
}

fn opened_as(session: SessionId) -> Reply {
    let answer = Answer::SessionOpened {
        session,
        ttl_ms: 10_000,
    };
    decided(answer, Some(SECRET))
}
