//! Tokens that are bound to a key.

use super::*;
use crate::base::ids::Slot;
use crate::base::token::{PrivateKey, SignedAction};
use crate::node::output::{LogPoint, QueryResult, Reply, SessionHoldings};
use crate::protocol::answer::{Answer, Grant};
use crate::wire::codes;

const PLAIN: Token = Token([5; 32]);

fn key() -> PrivateKey {
    PrivateKey::new([9; 32])
}

/// What the edge passes on when a client with this key, or without one, sends `request`.
fn send_and_decode(
    server: &mut ServerConnection,
    key: Option<PrivateKey>,
    client: RetryIdentity,
    request: &ClientRequest,
) -> IncomingRequest {
    let mut out = BytesMut::new();
    ClientConnection::with_signing_key(key).write_request(ID, &client, request, &mut out);
    let (mut incoming, out) = read(server, &out);
    assert!(out.is_empty(), "{:?}", messages(&mut out.clone()));
    incoming.remove(0)
}

fn granted(server: &mut ServerConnection, incoming: &IncomingRequest) -> Token {
    let ClientRequest::Acquire(acquire) = &incoming.request.body else {
        panic!("a claim");
    };
    let reply = Reply::Decided {
        answer: Answer::Granted(Grant {
            zone: ZoneId::new(0),
            parts: acquire.parts.clone(),
            fence: Fence::new(17),
            life: acquire.life,
            session: None,
            holder: Bytes::new(),
            remaining_ms: None,
            replayed: false,
            entered: 0,
            delay_ms: 0,
        }),
        token: Some(PLAIN),
        slot: Slot::new(3),
        unheard: None,
        item: None,
    };
    let mut out = BytesMut::new();
    assert!(server.write_reply(&config(), incoming.number, &reply, &mut out));
    match messages(&mut out).remove(0).message {
        ServerMessage::Decided { token, .. } => token.unwrap(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_client_that_names_a_key_gets_a_token_that_is_bound_to_it() {
    let mut server = server();
    let claim = ClientRequest::Acquire(acquire("a", 0));
    let incoming = send_and_decode(&mut server, None, RetryIdentity::Key(ID), &claim);
    assert_eq!(granted(&mut server, &incoming), PLAIN);
    let incoming = send_and_decode(&mut server, Some(key()), RetryIdentity::Key(ID), &claim);
    assert_eq!(
        granted(&mut server, &incoming),
        PLAIN.bound_to(&key().public())
    );
}

#[test]
fn a_client_that_resumes_with_a_key_gets_bound_tokens_again() {
    let mut server = server();
    prove_session(&mut server);
    let after = Fence::default();
    let query = ClientRequest::Read(Query::SessionContents {
        session: SESSION,
        after,
    });
    let incoming = send_and_decode(&mut server, Some(key()), RetryIdentity::None, &query);
    let reply = Reply::Read(
        LogPoint {
            slot: Slot::new(3),
            ..LogPoint::default()
        },
        QueryResult::SessionContents(SessionHoldings {
            contents: Ok(views::session_contents(vec![answers::grant()])),
            tokens: vec![PLAIN],
        }),
    );
    let mut out = BytesMut::new();
    assert!(server.write_reply(&config(), incoming.number, &reply, &mut out));
    let ServerMessage::SessionContents { tokens, .. } = messages(&mut out).remove(0).message else {
        panic!("it was asked for");
    };
    assert_eq!(tokens, [PLAIN.bound_to(&key().public())]);
}

/// Otherwise anyone with the id of a request could get its token without the key.
#[test]
fn a_retry_without_the_key_is_another_request() {
    let claim = ClientRequest::Acquire(acquire("a", 0));
    let client = |key| {
        send_and_decode(&mut server(), key, RetryIdentity::Key(ID), &claim)
            .request
            .client
    };
    assert_eq!(client(None), RetryIdentity::Key(ID));
    let of_key = client(Some(key()));
    assert_eq!(of_key, RetryIdentity::Key(ID.bound_to(&key().public())));
    assert_eq!(of_key, client(Some(key())));
    assert_ne!(of_key, client(Some(PrivateKey::new([8; 32]))));
}

#[test]
fn a_client_with_a_key_signs_what_it_proves() {
    let proof = Proof {
        key: path("a"),
        fence: Fence::new(17),
        session: None,
        token: PLAIN,
        bound: None,
    };
    let release = ClientRequest::release(proof.clone());
    let incoming = send_and_decode(&mut server(), Some(key()), RetryIdentity::None, &release);
    let signed = proof
        .signed(&key(), SignedAction::Release { all: false })
        .unwrap();
    assert_eq!(
        incoming.request.body,
        ClientRequest::release(signed.clone())
    );
    // A request that another key signed is not changed.
    let other = Some(PrivateKey::new([8; 32]));
    let incoming = send_and_decode(
        &mut server(),
        other,
        RetryIdentity::None,
        &ClientRequest::release(signed.clone()),
    );
    assert_eq!(incoming.request.body, ClientRequest::release(signed));
}

#[test]
fn what_is_no_key_is_refused() {
    let mut out = BytesMut::new();
    put_fixed(&mut out, opcodes::UNLOCK_PUBLIC_KEY, &[0; 32]);
    ClientConnection::default().write_request(
        ID,
        &RetryIdentity::None,
        &ClientRequest::Acquire(acquire("a", 0)),
        &mut out,
    );
    let (incoming, mut out) = read(&mut server(), &out);
    assert!(incoming.is_empty());
    let ServerMessage::Rejected(no) = messages(&mut out).remove(0).message else {
        panic!("it is refused");
    };
    assert_eq!(no.code, codes::BAD_VALUE.number);
}

#[test]
fn a_client_with_a_key_signs_its_claim_and_need_not() {
    let claim = ClientRequest::Acquire(acquire("a", 0));
    let incoming = send_and_decode(&mut server(), Some(key()), RetryIdentity::None, &claim);
    let by = incoming.request.claimant.unwrap();
    let text = alloc::format!("take \"a\" exclusive {}", key().public());
    assert_eq!(by.key, key().public());
    assert_eq!(by.signature, Some(key().sign_bytes(text.as_bytes())));

    let with_only = |register, value: &[u8]| {
        let mut out = BytesMut::new();
        put_fixed(&mut out, register, value);
        ClientConnection::default().write_request(ID, &RetryIdentity::None, &claim, &mut out);
        read(&mut server(), &out)
    };
    let (incoming, _) = with_only(opcodes::UNLOCK_PUBLIC_KEY, &key().public().0);
    assert_eq!(incoming[0].request.claimant, None);
    let (_, mut out) = with_only(opcodes::UNLOCK_SIGNATURE, &[1; 64]);
    let refusal = messages(&mut out).remove(0).message;
    assert!(matches!(refusal, ServerMessage::Rejected(no) if no.code == codes::MISSING.number));
}
