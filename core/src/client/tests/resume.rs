//! A client that resumes the session of an earlier client.

use super::*;
use crate::base::token::SessionText;
use crate::node::input::Query;
use crate::node::output::{LogPoint, QueryResult, SessionHoldings};
use crate::query::SessionContents;

fn query() -> ClientCall {
    ClientCall::Request(ClientRequest::Read(Query::SessionContents {
        session: SESSION,
        after: Fence::default(),
    }))
}

/// The session has the grant of these tests, for 8 s more.
fn session_contents(grace_ms: Option<u32>) -> Reply {
    let grant = Grant {
        session: Some(SESSION),
        ..grant(Lifetime::Session)
    };
    Reply::Read(
        LogPoint {
            slot: Slot::new(9),
            ..LogPoint::default()
        },
        QueryResult::SessionContents(SessionHoldings {
            contents: Ok(SessionContents {
                session: SESSION,
                identifier: Bytes::new(),
                ttl_ms: 10_000,
                remaining_ms: 8_000,
                grace_ms,
                next: RequestSeq::new(8),
                grants: vec![grant],
                items: vec![],
                more: false,
                waiting: vec![],
            }),
            tokens: vec![TOKEN],
        }),
    )
}

/// The client has sent the session's secret. Its question about the session's content and a
/// keep-alive have no answer yet.
fn resuming_client() -> (World, CallId) {
    let session = SessionText {
        session: SESSION,
        secret: SECRET,
    };
    let client = Client::new(settings(2, Some(10_000)), Seed::new(1), BEGAN);
    let mut world = World::from_client(client.with_resumed_session(session));
    let call = world.call(query());
    let request = world.answer(&Reply::Resumed).body;
    let (session, secret) = (SESSION, SECRET);
    assert_eq!(request, ClientRequest::Resume { session, secret });
    (world, call)
}

#[test]
fn it_has_what_the_session_has_and_keeps_that() {
    let (mut world, call) = resuming_client();
    world.advance(1_000);
    let request = world.answer(&session_contents(None)).body;
    assert!(matches!(
        request,
        ClientRequest::Read(Query::SessionContents { .. })
    ));
    assert!(is_ok(&world.take_outputs()[0], call));
    // The remaining time of the session, counted from when the client asked.
    assert_eq!(world.validity_ms(), Some(6_992));
    let request = world.answer(&kept_alive()).body;
    assert_eq!(request, ClientRequest::KeepAlive { session: SESSION });
    assert_eq!(world.validity_ms(), Some(8_990));
    world.call(ClientCall::Release { fence: FENCE });
    let request = &world.requests.last().unwrap().request.body;
    assert!(matches!(request, ClientRequest::Release { proof, .. } if proof.token == TOKEN));
}

/// An operator revoked the grant, and no keep-alive extends that end.
#[test]
fn what_ends_before_the_session_is_not_believed_in_for_longer() {
    let (mut world, _) = resuming_client();
    let mut had = session_contents(None);
    if let Reply::Read(
        _,
        QueryResult::SessionContents(SessionHoldings {
            contents: Ok(of), ..
        }),
    ) = &mut had
    {
        of.grants[0].remaining_ms = Some(3_000);
    }
    world.answer(&had);
    assert_eq!(world.validity_ms(), Some(2_997));
}

/// A lower number would get the answer to another request.
#[test]
fn a_claim_waits_until_it_is_known_which_numbers_are_free() {
    let (mut world, _) = resuming_client();
    world.call(acquire(Lifetime::Session, 0));
    let is_claim =
        |incoming: &IncomingRequest| matches!(incoming.request.body, ClientRequest::Acquire(_));
    assert!(!world.requests.iter().any(is_claim));
    world.answer(&session_contents(None));
    let claim = world
        .requests
        .iter()
        .find(|incoming| is_claim(incoming))
        .unwrap();
    let expected = command::RetryIdentity::Session {
        id: SESSION,
        seq: RequestSeq::new(8),
        done_through: RequestSeq::new(7),
    };
    assert_eq!(claim.request.client, expected);
}

#[test]
fn a_session_that_is_gone_is_said_to_be_and_no_other_opened() {
    let (mut world, call) = resuming_client();
    world.answer(&Reply::Read(
        LogPoint {
            slot: Slot::new(9),
            ..LogPoint::default()
        },
        QueryResult::SessionContents(SessionHoldings {
            contents: Err(Refusal::SessionGone),
            tokens: vec![],
        }),
    ));
    let result = Err(Failed::SessionLost);
    assert!(
        world
            .take_outputs()
            .contains(&Output::Answer { call, result })
    );
    let opens = |world: &World| {
        let mut requests = world.requests.iter().map(|requests| &requests.request.body);
        requests.any(|request| matches!(request, ClientRequest::OpenSession { .. }))
    };
    assert!(!opens(&world));
    world.call(acquire(Lifetime::Session, 0));
    assert!(opens(&world), "a claim wants one");
}

#[test]
fn a_wrong_secret_is_no_way_back() {
    let session = SessionText {
        session: SESSION,
        secret: TOKEN,
    };
    let client = Client::new(settings(2, Some(10_000)), Seed::new(1), BEGAN);
    let mut world = World::from_client(client.with_resumed_session(session));
    let call = world.call(query());
    world.answer(&Reply::Failed(Failure::BadProof));
    let result = Err(Failed::SessionLost);
    assert!(
        world
            .take_outputs()
            .contains(&Output::Answer { call, result })
    );
}

/// The connection that supported the session is gone. This one supports it from the next keep-alive
/// on.
#[test]
fn one_that_lives_by_its_connection_is_believed_in_for_its_grace() {
    let (mut world, _) = resuming_client();
    world.advance(100);
    let keep_alive = world.requests.remove(1).number;
    world.answer(&session_contents(Some(2_000)));
    assert_eq!(world.validity_ms(), Some(1_898));
    world.reply(keep_alive, &kept_alive());
    world.advance(5_000);
    assert!(world.validity_ms() >= Some(1_000), "pings are answered");
}

/// Otherwise a grant could get two guards while its answer is on the way, and a released grant
/// could come back.
#[test]
fn the_client_that_opened_a_session_adopts_nothing_from_its_contents() {
    let mut world = World::with_session();
    world.call(query());
    world.answer(&session_contents(None));
    assert_eq!(world.client.valid_until(FENCE), None);
}
