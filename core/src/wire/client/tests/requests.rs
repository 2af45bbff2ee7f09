//! What a client asks reaches the node.

use super::*;
use crate::base::ids::{Slot, TraceId, Version};
use crate::base::limits::PAGE_MAX;
use crate::base::token::{PrivateKey, SignedAction};
use crate::node::input::{RequestTiming, Watch, WatchTarget};
use crate::protocol::command::{Cause, Force, Kill, Write};
use crate::protocol::key::Value;
use crate::protocol::tags::Tags;
use crate::query::{EventId, EventQuery, Listing, Order, Scope, Selector};
use crate::wire::codes;
use proptest::prelude::*;
use proptest::strategy::Union;
use std::boxed::Box;

fn proof(session: Option<SessionId>) -> Proof {
    Proof {
        key: path("deploy/prod"),
        fence: Fence::new(17),
        session,
        token: Token([5; 32]),
        bound: None,
    }
}

fn convert(session: Option<SessionId>, parts: LockSet, wait_ms: u64) -> ClientRequest {
    ClientRequest::Convert(Convert {
        parts,
        fence: Fence::new(17),
        session,
        token: Token([5; 32]),
        bound: None,
        wait_ms,
    })
}

fn force_by(by: &str) -> Force {
    Force {
        key: path("deploy/prod"),
        fence: Fence::new(17),
        after_ms: None,
        cause: Cause {
            by: by.into(),
            reason: "the host is gone".into(),
        },
    }
}

pub(super) fn tags(name: &str) -> Tags {
    Tags::of(&[(name, Value::U8(1))]).unwrap()
}

/// A claim for any one of two locks that tolerates taints.
fn any_lock() -> Acquire {
    Acquire {
        parts: two_keys(),
        tolerates: tags("night"),
        any: Some(1),
        ..acquire("deploy/prod", 30_000)
    }
}

fn write() -> Write {
    Write {
        expect: Some(Version::new(4097)),
        labels: Some(tags("team")),
        taints: Some(Tags::NONE),
        ..Write::on(path("deploy/prod"))
    }
}

fn explain(request: ClientRequest, is_stale: bool) -> ClientRequest {
    let request = Box::new(request);
    ClientRequest::Explain {
        body: request,
        is_stale,
    }
}

fn all() -> Scope {
    let (prefix, selector) = (Bytes::new(), None);
    Scope::Locks { prefix, selector }
}

fn some() -> Scope {
    Scope::Locks {
        prefix: Bytes::from_static(b"_path"),
        selector: Selector::parse("shard>=5u8").ok(),
    }
}

/// One request of each kind, with its name in the golden file.
#[rustfmt::skip]
pub(super) fn samples() -> Vec<(&'static str, RetryIdentity, ClientRequest)> {
    let none = RetryIdentity::None;
    let session = SESSION;
    let by_id = RetryIdentity::Key(ID);
    let shared = Acquire { parts: LockSet::one(path("deploy/prod"), Mode::Shared), life: Lifetime::Static, holder: Bytes::new(), ..acquire("deploy/prod", 0) };
    let many = Acquire { parts: two_keys(), ..acquire("deploy/prod", 0) };
    let mode = Acquire { parts: LockSet::one(path("a"), Mode::ProtectedWrite), ..acquire("a", 0) };
    let permits = Acquire { parts: LockSet::one(path("jobs"), PERMITS), ..acquire("jobs", 0) };
    let again = Acquire { life: Lifetime::Session, reentrant: true, ..acquire("deploy/prod", 0) };
    let delayed = Acquire { delay_ms: 15_000, ..acquire("deploy/prod", 0) };
    let urgent = Acquire { priority: 9, ..acquire("deploy/prod", 30_000) };
    let lives = Acquire { life: Lifetime::Session, ..acquire("deploy/prod", 30_000) };
    vec![
        ("set_lock", by_id, ClientRequest::Acquire(acquire("deploy/prod", 0))),
        ("set_lock_unremembered", none, ClientRequest::Acquire(acquire("deploy/prod", 0))),
        ("set_lock_shared_static", none, ClientRequest::Acquire(shared)),
        ("set_lock_many", by_id, ClientRequest::Acquire(many)),
        ("set_lock_mode", by_id, ClientRequest::Acquire(mode)),
        ("set_lock_permits", by_id, ClientRequest::Acquire(permits)),
        ("resize", by_id, ClientRequest::Resize { key: path("jobs"), capacity: 300 }),
        ("force_unlock", by_id, ClientRequest::Force(force_by("olga"))),
        ("revoke", by_id, ClientRequest::Force(Force { after_ms: Some(30_000), ..force_by("olga") })),
        ("force_unlock_nameless", none, ClientRequest::Force(force_by(""))),
        ("kill_session", by_id, ClientRequest::Kill(Kill { session: SessionId::new(7), cause: force_by("olga").cause })),
        ("set_lock_wait", by_id, ClientRequest::Acquire(acquire("deploy/prod", 30_000))),
        ("set_lock_wait_session", in_session(4), ClientRequest::Acquire(lives)),
        ("set_lock_reentrant", in_session(6), ClientRequest::Acquire(again)),
        ("set_lock_delayed", by_id, ClientRequest::Acquire(delayed)),
        ("set_lock_urgent", by_id, ClientRequest::Acquire(urgent)),
        ("set_lock_any", by_id, ClientRequest::Acquire(any_lock())),
        ("set_lock_fixed", by_id, ClientRequest::Acquire(Acquire { life: Lifetime::Fixed { ms: 7 << 32 }, ..acquire("deploy/prod", 0) })),
        ("write", by_id, ClientRequest::Write { write: Box::new(write()), proof: None }),
        ("write_in_a_name", in_session(8), ClientRequest::Write { write: Box::new(Write { value: Some(Bytes::from_static(b"10.0.0.7")), ..Write::on(path("deploy/prod")) }), proof: Some(proof(Some(session))) }),
        ("list_by_labels", none, ClientRequest::Read(Query::List(Listing { labels: Some(Selector::parse("team = any").unwrap()), limit: 9, ..Listing::default() }))),
        ("unlock_all", in_session(7), ClientRequest::Release { proof: proof(Some(session)), all: true }),
        ("unlock", none, ClientRequest::release(proof(None))),
        ("unlock_signed", none, ClientRequest::release(proof(None).signed(&PrivateKey::new([9; 32]), SignedAction::Release { all: false }).unwrap())),
        ("unlock_session", in_session(5), ClientRequest::release(proof(Some(session)))),
        ("transfer", by_id, ClientRequest::Transfer { proof: proof(None), to: TicketId::new(12) }),
        ("renew", none, ClientRequest::Renew { proof: proof(None), ttl_ms: None }),
        ("renew_ttl", none, ClientRequest::Renew { proof: proof(None), ttl_ms: Some(60_000) }),
        ("convert", none, convert(None, LockSet::one(path("deploy/prod"), Mode::Shared), 0)),
        ("convert_many", in_session(8), convert(Some(session), two_keys(), 30_000)),
        ("cancel", none, ClientRequest::Cancel { ticket: TicketId::new(12) }),
        ("open_session", by_id, ClientRequest::OpenSession { ttl_ms: 10_000, identifier: Bytes::new(), threads: false, grace_ms: None }),
        ("open_session_named", by_id, ClientRequest::OpenSession { ttl_ms: 10_000, identifier: Bytes::from_static(b"host-7"), threads: false, grace_ms: None }),
        ("open_session_threads", by_id, ClientRequest::OpenSession { ttl_ms: 10_000, identifier: Bytes::new(), threads: true, grace_ms: None }),
        ("open_session_connected", by_id, ClientRequest::OpenSession { ttl_ms: 10_000, identifier: Bytes::new(), threads: false, grace_ms: Some(2_000) }),
        ("pass", by_id, ClientRequest::Pass { key: path("deploy/prod"), fence: Some(Fence::new(17)) }),
        ("pass_no_gate", by_id, ClientRequest::Pass { key: path("deploy/prod"), fence: None }),
        ("resume_session", none, ClientRequest::Resume { session, secret: Token([3; 32]) }),
        ("keep_alive", none, ClientRequest::KeepAlive { session }),
        ("close_session", none, ClientRequest::CloseSession { session }),
    ].into_iter().chain(queries()).collect()
}

/// The requests that change nothing.
#[rustfmt::skip]
fn queries() -> Vec<(&'static str, RetryIdentity, ClientRequest)> {
    let (none, session) = (RetryIdentity::None, SESSION);
    let page = Listing { prefix: Bytes::from_static(b"_path"), after: Some(path("a")), limit: 10, ..Listing::default() };
    let chosen = Listing { selector: Selector::parse("shard>=5u8 and env=any").ok(), order: Order::parse("shard,-env").unwrap(), limit: 10, ..Listing::default() };
    vec![
        ("query", none, ClientRequest::Read(Query::Inspect { key: path("deploy/prod") })),
        ("list", none, ClientRequest::Read(Query::List(Listing { limit: PAGE_MAX, ..Listing::default() }))),
        ("list_tolerated", none, ClientRequest::Read(Query::List(Listing { tolerates: Some(tags("night")), limit: 9, ..Listing::default() }))),
        ("list_after", none, ClientRequest::Read(Query::List(page.clone()))),
        ("list_chosen", none, ClientRequest::Read(Query::List(chosen))),
        ("servers", none, ClientRequest::Servers),
        ("belongings", none, ClientRequest::Read(Query::SessionContents { session, after: Fence::new(16) })),
        ("place", none, ClientRequest::Read(Query::Position { ticket: TicketId::new(12) })),
        ("explain", none, explain(ClientRequest::Acquire(acquire("deploy/prod", 0)), false)),
        ("explain_stale", none, explain(ClientRequest::Acquire(any_lock()), true)),
        ("explain_unlock", in_session(9), explain(ClientRequest::release(proof(Some(session))), false)),
        ("explain_kill", none, explain(ClientRequest::Kill(Kill { session: SessionId::new(7), cause: force_by("olga").cause }), false)),
        ("place_stale", none, ClientRequest::Stale(Query::Position { ticket: TicketId::new(12) })),
        ("history", none, ClientRequest::Read(Query::Events(EventQuery { of: Scope::Lock(path("deploy/prod")), after: None, limit: 20 }))),
        ("history_of_some", none, ClientRequest::Read(Query::Events(EventQuery { of: some(), after: Some(EventId { slot: Slot::new(99), number: 2 }), limit: 20 }))),
        ("history_stale", none, ClientRequest::Stale(Query::Events(EventQuery { of: all(), after: None, limit: 20 }))),
        ("place_moves", none, ClientRequest::Watch(Watch { what: WatchTarget::Position { ticket: TicketId::new(77), position: 3 }, wait_ms: 60_000 })),
        ("watch", none, ClientRequest::Watch(Watch { what: WatchTarget::Locks(EventQuery { of: Scope::Lock(path("deploy/prod")), after: Some(EventId::end_of(Slot::new(99))), limit: 1000 }), wait_ms: 60_000 })),
        ("query_stale", none, ClientRequest::Stale(Query::Inspect { key: path("deploy/prod") })),
        ("list_stale", none, ClientRequest::Stale(Query::List(page))),
        ("verify", none, ClientRequest::Read(Query::Verify(Verify::fence(path("deploy/prod"), Fence::new(17))))),
        ("verify_proof", none, ClientRequest::Read(Query::Verify(Verify::from(proof(None))))),
        ("verify_session", none, ClientRequest::Read(Query::Verify(Verify::from(proof(Some(session)))))),
        ("verify_stale", none, ClientRequest::Stale(Query::Verify(Verify::from(proof(Some(session)))))),
    ]
}

pub(super) fn bytes_of(client: &RetryIdentity, request: &ClientRequest) -> Bytes {
    let mut out = BytesMut::new();
    ClientConnection::default().write_request(ID, client, request, &mut out);
    out.freeze()
}

#[test]
fn the_bytes_are_the_golden_ones() {
    let golden = include_str!("../../../../../tests/vectors/client_requests.txt");
    let samples = samples().into_iter();
    let samples = samples.map(|(name, client, request)| (name, bytes_of(&client, &request)));
    let samples = samples.chain([
        ("authenticate", users::authenticate()),
        ("on_behalf_of", users::on_behalf_of()),
    ]);
    assert_golden(golden, samples);
}

#[test]
fn every_request_is_heard_as_it_was_said() {
    let trace = TraceId(0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736);
    let (mut server, mut caller) = (server(), ClientConnection::default().with_trace(trace));
    prove_session(&mut server);
    for (name, client, body) in samples() {
        let mut encoded = BytesMut::new();
        caller.write_request(ID, &client, &body, &mut encoded);
        let (incoming, out) = read(&mut server, &encoded);
        assert!(out.is_empty(), "{name}");
        let request = Request {
            zone: ZoneId::new(0),
            principal: Principal::default(),
            on_behalf_of: None,
            client,
            trace,
            from: None,
            claimant: None,
            timing: RequestTiming::default(),
            body,
        };
        assert_eq!(incoming.len(), 1, "{name}");
        assert_eq!(*incoming[0].request, request, "{name}");
    }
}

#[test]
fn requests_come_out_of_a_stream_however_it_is_cut() {
    let (mut stream, mut caller) = (BytesMut::new(), ClientConnection::default());
    for (_, client, request) in samples() {
        caller.write_request(ID, &client, &request, &mut stream);
    }
    for piece in [1, 3, 50] {
        let mut server = server();
        prove_session(&mut server);
        let (mut buffer, mut incoming, mut out) = (BytesMut::new(), Vec::new(), BytesMut::new());
        for bytes in stream.chunks(piece) {
            buffer.extend_from_slice(bytes);
            server
                .read_requests(&config(), &mut buffer, &mut incoming, &mut out)
                .unwrap();
        }
        let received: Vec<_> = incoming.into_iter().map(|one| one.request.body).collect();
        let sent: Vec<_> = samples()
            .into_iter()
            .map(|(_, _, request)| request)
            .collect();
        assert_eq!(received, sent, "in pieces of {piece}");
        assert!(out.is_empty() && buffer.is_empty());
    }
}

#[test]
fn what_is_not_said_has_a_default() {
    let bytes = b"\x90\x05\0\x03a/b\x70\0";
    let (incoming, _) = read(&mut server(), bytes);
    let expected = Acquire {
        life: Lifetime::Lease { ttl_ms: 30_000 },
        holder: Bytes::new(),
        ..acquire("a/b", 0)
    };
    assert_eq!(incoming[0].request.body, ClientRequest::Acquire(expected));
    assert_eq!(incoming[0].request.client, RetryIdentity::None);

    // 5 s with the command of the first protocol, and a wait without an end.
    let bytes = b"\x90\x05\0\x03a/b\x20\0\0\0\0\x05\x70\x01";
    let (incoming, _) = read(&mut server(), bytes);
    let ClientRequest::Acquire(acquire) = &incoming[0].request.body else {
        panic!("a claim was made");
    };
    assert_eq!(acquire.life, Lifetime::Lease { ttl_ms: 5_000 });
    assert_eq!(acquire.wait_ms, crate::base::limits::SHORT_WAIT_MS_MAX);
}

/// A client that takes a lock from its holder must confirm that it knows the consequences.
#[test]
fn what_is_not_said_to_be_hard_is_not_taken() {
    let mut encoded = bytes_of(
        &RetryIdentity::None,
        &ClientRequest::Force(force_by("olga")),
    )
    .to_vec();
    let hard = encoded.windows(3).position(|bytes| bytes == [0, 0x0e, 1]);
    encoded[hard.unwrap() + 2] = 0;
    let (incoming, mut out) = read(&mut server(), &encoded);
    assert!(incoming.is_empty());
    let received = messages(&mut out);
    let ServerMessage::Rejected(rejection) = &received[0].message else {
        panic!("it is refused");
    };
    assert_eq!(rejection.code, codes::BAD_VALUE.number);
}

fn any_key() -> impl Strategy<Value = Key> {
    let path = "\\PC{1,40}|a\0b".prop_map(|path| Key::from_path(&path).unwrap());
    let pair = ("[a-z]{1,8}", any::<u16>());
    let pairs = prop::collection::btree_map(pair.0, pair.1, 1..5).prop_map(|pairs| {
        let value = Value::U16;
        let pairs: Vec<_> = pairs
            .iter()
            .map(|(name, v)| (name.as_str(), value(*v)))
            .collect();
        Key::from_pairs(&pairs).unwrap()
    });
    Union::new([path.boxed(), pairs.boxed()])
}

fn any_client() -> impl Strategy<Value = RetryIdentity> {
    Union::new([
        Just(RetryIdentity::None).boxed(),
        Just(RetryIdentity::Key(ID)).boxed(),
        (1..u64::MAX).prop_map(in_session).boxed(),
    ])
}

fn any_mode() -> impl Strategy<Value = Mode> {
    let permits = any::<(u32, u32)>().prop_map(|(n, capacity)| Mode::Permits { n, capacity });
    let classical = [
        Mode::Exclusive,
        Mode::Shared,
        Mode::Null,
        Mode::ConcurrentRead,
        Mode::ConcurrentWrite,
        Mode::ProtectedWrite,
    ];
    let classical = prop::sample::select(classical.to_vec());
    Union::new([permits.boxed(), classical.boxed()])
}

fn any_life() -> impl Strategy<Value = Lifetime> {
    let lease = any::<u64>().prop_map(|ttl_ms| Lifetime::Lease { ttl_ms });
    Union::new([lease.boxed(), Just(Lifetime::Static).boxed()])
}

proptest! {
    #[test]
    fn any_claim_reads_back(
        client in any_client(),
        keys in prop::collection::btree_map(any_key(), any_mode(), 1..5),
        life in any_life(),
        wait_ms in any::<u64>(),
        reentrant in any::<bool>(),
        delay_ms in any::<u32>(),
        priority in any::<u8>(),
        holder in prop::collection::vec(any::<u8>(), 0..128),
    ) {
        let part = |(key, mode)| Part { key, mode };
        let parts = LockSet::new(keys.into_iter().map(part).collect()).unwrap();
        let holder = Bytes::from(holder);
        let delay_ms = delay_ms.into();
        let body = ClientRequest::Acquire(Acquire { wait_ms, holder, reentrant, delay_ms, priority, ..Acquire::of(parts, life) });
        let mut server = server();
        prove_session(&mut server);
        let (received, _) = read(&mut server, &bytes_of(&client, &body));
        prop_assert_eq!(&received[0].request.body, &body);
        prop_assert_eq!(received[0].request.client, client);
    }

    #[test]
    fn any_proof_reads_back(
        key in any_key(),
        fence in any::<u64>(),
        session in any::<Option<u128>>(),
        token in any::<[u8; 32]>(),
        ttl_ms in any::<Option<u64>>(),
        all in any::<bool>(),
    ) {
        let session = session.filter(|id| *id != 0).map(SessionId::new);
        let proof = Proof { key, fence: Fence::new(fence), session, token: Token(token), bound: None };
        for body in [ClientRequest::Release { proof: proof.clone(), all }, ClientRequest::Renew { proof, ttl_ms }] {
            let (received, _) = read(&mut server(), &bytes_of(&RetryIdentity::None, &body));
            prop_assert_eq!(&received[0].request.body, &body);
        }
    }
}
