//! A connection that sends requests as a user.

use super::*;
use crate::base::ids::Slot;
use crate::base::token::ApiKey;
use crate::config::{KeyHash, Unauthenticated, Verb};
use crate::node::output::{
    CurrentUser, DeniedTarget, Failure, Forbidden, LogPoint, NotReady, QueryResult, Reply,
};
use crate::wire::codes;
use core::time::Duration;
use std::boxed::Box;

const API_KEY: &str = "tnr_5f0c5f0c5f0c5f0c5f0c5f0c5f0c5f0c_20cd20cd20cd20cd20cd20cd20cd20cd";

/// What a client with an API key sends.
pub(super) fn authenticate() -> Bytes {
    let mut out = BytesMut::new();
    ClientConnection::default().authenticate(ID, API_KEY, &mut out);
    out.freeze()
}

/// What a service sends that acts on behalf of one of its users.
pub(super) fn on_behalf_of() -> Bytes {
    let (mut caller, mut out) = (
        ClientConnection::default().on_behalf_of("alice"),
        BytesMut::new(),
    );
    caller.write_request(ID, &RetryIdentity::None, &ClientRequest::Me, &mut out);
    out.freeze()
}

fn failed(failure: Failure) -> Reply {
    Reply::Failed(failure)
}

fn replies() -> Vec<(&'static str, Reply)> {
    let me = Reply::Read(
        LogPoint {
            slot: Slot::new(99),
            ..LogPoint::default()
        },
        QueryResult::Me(CurrentUser {
            user: "ci".into(),
            rights: Vec::new(),
        }),
    );
    let ago = Duration::from_secs(3 * 86_400);
    let forbidden = Forbidden {
        user: "ci".into(),
        verb: Verb::Lock,
        target: DeniedTarget::Lock(path("billing/7")),
        zone: "default".into(),
        likely_zones: Vec::new(),
    };
    let unauthenticated = |reason| failed(Failure::Unauthenticated(reason));
    alloc::vec![
        ("authenticated", me),
        ("no_credentials", unauthenticated(Unauthenticated::Nothing)),
        ("unknown_key", unauthenticated(Unauthenticated::UnknownKey)),
        (
            "expired_key",
            unauthenticated(Unauthenticated::Expired { ago })
        ),
        ("forbidden", failed(Failure::Forbidden(Box::new(forbidden)))),
        ("no_such_zone", failed(Failure::NoSuchZone)),
    ]
}

/// The server's answers to that.
pub(super) fn answers() -> Vec<(&'static str, Bytes)> {
    let answer = |(name, reply): (&'static str, Reply)| {
        let (mut server, mut out) = (server(), BytesMut::new());
        let (incoming, _) = read(&mut server, &authenticate());
        assert!(server.write_reply(&config(), incoming[0].number, &reply, &mut out));
        (name, out.freeze())
    };
    replies().into_iter().map(answer).collect()
}

#[test]
fn what_follows_an_unreadable_api_key_is_asked_with_an_unknown_one() {
    let (mut server, mut without_key) = (server(), BytesMut::new());
    put_execute(&mut without_key, opcodes::AUTHENTICATE);
    assert!(read(&mut server, &without_key).0.is_empty());
    let mut next = BytesMut::new();
    ClientConnection::default().write_request(
        ID,
        &RetryIdentity::None,
        &ClientRequest::Servers,
        &mut next,
    );
    let (incoming, _) = read(&mut server, &next);
    let unknown = Principal::Key(KeyHash::default());
    assert_eq!(incoming[0].request.principal, unknown);
}

#[test]
fn what_follows_an_api_key_is_asked_as_its_user() {
    let (mut server, mut encoded) = (server(), BytesMut::new());
    let mut caller = ClientConnection::default();
    caller.write_request(
        ID,
        &RetryIdentity::None,
        &ClientRequest::Servers,
        &mut encoded,
    );
    encoded.extend_from_slice(&authenticate());
    caller.write_request(
        ID,
        &RetryIdentity::None,
        &ClientRequest::Servers,
        &mut encoded,
    );
    let (incoming, out) = read(&mut server, &encoded);
    assert!(out.is_empty());
    let key = Principal::Key(KeyHash::of(API_KEY));
    let found = incoming.iter();
    let found: Vec<_> = found
        .map(|incoming| (incoming.request.principal, &incoming.request.body))
        .collect();
    let expected = [
        (Principal::Local, &ClientRequest::Servers),
        (key, &ClientRequest::Me),
        (key, &ClientRequest::Servers),
    ];
    assert_eq!(found, expected);
}

/// A client sends its API key once on each connection.
#[test]
fn a_caller_says_its_api_key_before_all_else() {
    let api_key = ApiKey(API_KEY.into());
    assert!(!format!("{api_key:?}").contains("5f0c"));
    let (mut caller, mut encoded) = (
        ClientConnection::default().with_api_key(&api_key),
        BytesMut::new(),
    );
    for _ in 0..2 {
        caller.write_request(
            ID,
            &RetryIdentity::None,
            &ClientRequest::Servers,
            &mut encoded,
        );
    }
    let (incoming, _) = read(&mut server(), &encoded);
    let requests: Vec<_> = incoming
        .iter()
        .map(|incoming| &incoming.request.body)
        .collect();
    assert_eq!(
        requests,
        [
            &ClientRequest::Me,
            &ClientRequest::Servers,
            &ClientRequest::Servers
        ]
    );
    let key = Principal::Key(KeyHash::of(API_KEY));
    assert!(
        incoming
            .iter()
            .all(|incoming| incoming.request.principal == key)
    );
}

/// A server without a leader or in a hurry has not looked at the API key.
#[test]
fn only_an_answer_about_the_api_key_makes_a_client_known() {
    let alone = NotReady::Alone {
        members: 2,
        wanted: 3,
    };
    let unknown = Failure::Unauthenticated(Unauthenticated::UnknownKey);
    let cases = [
        (Failure::NoQuorum, true),
        (Failure::Busy, true),
        (Failure::NotReady(alone), true),
        (Failure::BadProof, false),
        (Failure::NoQuorum, false),
        (unknown, true),
        (Failure::NoQuorum, true),
    ];
    let (mut server, mut caller) = (server(), ClientConnection::default());
    let mut encoded = BytesMut::from(&authenticate()[..]);
    for _ in 1..cases.len() {
        caller.write_request(
            ID,
            &RetryIdentity::None,
            &ClientRequest::Servers,
            &mut encoded,
        );
    }
    let (incoming, _) = read(&mut server, &encoded);
    assert_eq!(incoming.len(), cases.len());
    for (incoming, (failure, is_anonymous)) in incoming.iter().zip(cases) {
        let reply = failed(failure);
        assert!(server.write_reply(&config(), incoming.number, &reply, &mut BytesMut::new()));
        assert_eq!(server.is_anonymous(), is_anonymous, "{reply:?}");
    }
}

#[test]
fn a_key_is_missed() {
    let mut encoded = BytesMut::new();
    put_execute(&mut encoded, opcodes::AUTHENTICATE);
    let (incoming, mut out) = read(&mut server(), &encoded);
    assert!(incoming.is_empty());
    match &messages(&mut out)[0].message {
        ServerMessage::Rejected(no) => assert_eq!(no.code, codes::MISSING.number),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_client_is_told_its_user_or_why_authentication_failed() {
    let received = answers().into_iter().map(|(name, bytes)| {
        let mut received = messages(&mut BytesMut::from(&bytes[..]));
        (name, received.remove(0).message)
    });
    for ((name, message), (_, reply)) in received.zip(replies()) {
        match (message, reply) {
            (ServerMessage::Authenticated { user, slot }, _) => {
                assert_eq!((&*user, slot), ("ci", Slot::new(99)));
            }
            (ServerMessage::Rejected(no), Reply::Failed(failure)) => {
                assert_eq!(no.code, codes::of_failure(&failure).number, "{name}");
                assert_eq!(no.text, format!("{failure}"));
                assert!(!no.retryable);
            }
            other => panic!("{other:?}"),
        }
    }
}

/// A request in a zone that does not exist reaches the node. So its answer is the same as in a zone
/// that exists.
#[test]
fn a_user_does_not_hear_from_the_protocol_which_zones_there_are() {
    let mut encoded = BytesMut::from(&authenticate()[..]);
    let mut caller = ClientConnection::default().in_zone("other");
    caller.write_request(
        ID,
        &RetryIdentity::None,
        &ClientRequest::Acquire(acquire("a", 0)),
        &mut encoded,
    );
    let (incoming, out) = read(&mut server(), &encoded);
    assert!(out.is_empty());
    let zone = "other".into();
    let request = Box::new(ClientRequest::Acquire(acquire("a", 0)));
    assert_eq!(
        incoming[1].request.body,
        ClientRequest::Elsewhere {
            zone,
            body: request
        }
    );
}

/// A service says it once on each connection, and the server keeps it.
#[test]
fn a_caller_says_on_whose_behalf_it_asks() {
    let (mut caller, mut encoded) = (
        ClientConnection::default().on_behalf_of("alice"),
        BytesMut::new(),
    );
    for _ in 0..2 {
        caller.write_request(
            ID,
            &RetryIdentity::None,
            &ClientRequest::Servers,
            &mut encoded,
        );
    }
    put_text(&mut encoded, opcodes::ON_BEHALF_OF, b"");
    caller.write_request(
        ID,
        &RetryIdentity::None,
        &ClientRequest::Servers,
        &mut encoded,
    );
    let (incoming, _) = read(&mut server(), &encoded);
    let others: Vec<_> = incoming
        .iter()
        .map(|incoming| incoming.request.on_behalf_of.as_deref())
        .collect();
    assert_eq!(others, [Some("alice"), Some("alice"), None]);
}
