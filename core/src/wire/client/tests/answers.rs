//! What the node replies reaches the client.

use super::events::event_page;
use super::requests::tags;
use super::views::*;
use super::*;
use crate::base::ids::{Slot, Version};
use crate::base::time::ClusterTime;
use crate::node::output::{
    Failure, LogPoint, QueryResult, Reply, ServerList, SessionHoldings, Verification,
};
use crate::protocol::answer::{Answer, Grant, Refusal, Table};
use crate::query::{DetailedEventPage, DryRun, EventPage, Page, SessionContents, Verdict};
use crate::wire::codes;
use proptest::prelude::*;

pub(super) fn grant() -> Grant {
    Grant {
        zone: ZoneId::new(0),
        parts: LockSet::one(path("deploy/prod"), Mode::Exclusive),
        fence: Fence::new(17),
        life: Lifetime::Lease { ttl_ms: 10_000 },
        session: None,
        holder: Bytes::from_static(b"alice"),
        remaining_ms: Some(10_000),
        replayed: false,
        entered: 0,
        delay_ms: 0,
    }
}

fn decided(answer: Answer, token: Option<Token>) -> Reply {
    let slot = Slot::new(99);
    Reply::Decided {
        answer,
        token,
        slot,
        unheard: None,
        item: None,
    }
}

/// One reply of each kind that is not a refusal, with the request that it answers.
#[rustfmt::skip]
fn samples() -> Vec<(&'static str, &'static str, Reply)> {
    let read = |result| Reply::Read(LogPoint { slot: Slot::new(99), stamp: ClusterTime::from_nanos(1 << 40) }, result);
    let (ticket, fence, session) = (TicketId::new(12), Fence::new(17), SESSION);
    let token = Some(Token([5; 32]));
    let late = Grant { life: Lifetime::Session, session: Some(session), remaining_ms: None, replayed: true, parts: LockSet::one(path("deploy/prod"), Mode::Shared), ..grant() };
    let again = Grant { life: Lifetime::Session, session: Some(session), remaining_ms: None, entered: 2, ..grant() };
    let delayed = Grant { delay_ms: 15_000, ..grant() };
    let multi_grant = Grant { parts: two_keys(), ..grant() };
    let permits = Grant { parts: LockSet::one(path("jobs"), PERMITS), ..grant() };
    let forever = Grant { life: Lifetime::Static, holder: Bytes::new(), remaining_ms: None, ..grant() };
    let nodes = vec![NodeId::new(1), NodeId::new(2)];
    vec![
        ("granted", "set_lock", decided(Answer::Granted(grant()), token)),
        ("granted_many", "set_lock_many", decided(Answer::Granted(multi_grant), token)),
        ("granted_again", "set_lock_reentrant", decided(Answer::Granted(again.clone()), token)),
        ("granted_delayed", "set_lock_delayed", decided(Answer::Granted(delayed), token)),
        ("released_once", "unlock_session", decided(Answer::Released { fence, already: false, entered: 1 }, None)),
        ("granted_permits", "set_lock_permits", decided(Answer::Granted(permits), token)),
        ("resized", "resize", decided(Answer::Resized { capacity: 300 }, None)),
        ("granted_replayed", "set_lock_wait", decided(Answer::Granted(late), token)),
        ("granted_static", "set_lock", decided(Answer::Granted(forever), token)),
        ("queued", "set_lock_wait", decided(Answer::Queued { ticket, position: 3 }, None)),
        ("offered", "set_lock_wait", decided(Answer::Offered { ticket }, None)),
        ("released", "unlock", decided(Answer::Released { fence, already: false, entered: 0 }, None)),
        ("released_before", "unlock", decided(Answer::Released { fence, already: true, entered: 0 }, None)),
        ("transferred", "transfer", decided(Answer::Transferred { fence, to: ticket }, None)),
        ("renewed", "renew", decided(Answer::Renewed { fence, ttl_ms: 10_000, revoked_ms: None, renewal: None, remaining_ms: None }, None)),
        ("renewed_revoked", "renew", decided(Answer::Renewed { fence, ttl_ms: 10_000, revoked_ms: Some(25_000), renewal: None, remaining_ms: None }, None)),
        ("converted", "convert", decided(Answer::Converted { fence }, None)),
        ("cancelled", "cancel", decided(Answer::Cancelled { ticket }, None)),
        ("session_opened", "open_session", decided(Answer::SessionOpened { session, ttl_ms: 10_000 }, Some(Token([3; 32])))),
        ("resumed", "resume_session", Reply::Resumed),
        ("kept_alive", "keep_alive", decided(Answer::KeptAlive { session, ttl_ms: 10_000, taken: vec![] }, None)),
        ("kept_alive_less", "keep_alive", decided(Answer::KeptAlive { session, ttl_ms: 10_000, taken: vec![taken_grant(fence, 0), taken_grant(fence.next(), 0)] }, None)),
        ("kept_alive_revoked", "keep_alive", decided(Answer::KeptAlive { session, ttl_ms: 10_000, taken: vec![taken_grant(fence, 0), taken_grant(fence.next(), 8_000)] }, None)),
        ("written", "write", decided(Answer::Written { version: Version::new(4097) }, None)),
        ("passed", "pass", decided(Answer::Passed { gate: fence }, None)),
        ("lock_gated", "query", read(QueryResult::Lock(gated_lock()))),
        ("forced", "force_unlock", decided(Answer::Forced { fence, holder: Bytes::from_static(b"alice"), remaining_ms: Some(8_000), hard: true }, None)),
        ("revoked", "revoke", decided(Answer::Forced { fence, holder: Bytes::from_static(b"alice"), remaining_ms: Some(8_000), hard: false }, None)),
        ("forced_static", "force_unlock", decided(Answer::Forced { fence, holder: Bytes::new(), remaining_ms: None, hard: true }, None)),
        ("session_closed", "close_session", decided(Answer::SessionClosed { session }, None)),
        ("killed", "kill_session", decided(Answer::Killed { session, identifier: Bytes::from_static(b"host-7"), remaining_ms: 8_000 }, None)),
        ("lock", "query", read(QueryResult::Lock(lock()))),
        ("lock_entered", "query", read(QueryResult::Lock(reentered_lock()))),
        ("lock_with_others", "query", read(QueryResult::Lock(multi_key_lock()))),
        ("lock_wanted_back", "query", read(QueryResult::Lock(revoked_lock()))),
        ("lock_urgent", "query", read(QueryResult::Lock(lock_with_priority()))),
        ("lock_written", "query", read(QueryResult::Lock(lock_with_metadata()))),
        ("lock_lost", "query", read(QueryResult::Lock(lost_lock()))),
        ("locks", "list", read(QueryResult::Locks(Page { locks: vec![free_lock(), lock()], more: true }))),
        ("no_locks", "list", read(QueryResult::Locks(Page { locks: vec![], more: false }))),
        ("place", "place", read(QueryResult::Position(Some(position_view())))),
        ("explained_get", "explain_stale", read(QueryResult::DryRun(DryRun::Get(two_keys())))),
        ("explained_wait", "explain", read(QueryResult::DryRun(DryRun::Wait { position: 3, by: blockers() }))),
        ("explained_do", "explain", read(QueryResult::DryRun(DryRun::Do { ends: blockers() }))),
        ("explained_do_no_harm", "explain", read(QueryResult::DryRun(DryRun::Do { ends: vec![] }))),
        ("explained_fail", "explain", read(QueryResult::DryRun(DryRun::Fail(Refusal::Held { by: blockers() })))),
        ("place_of_nobody", "place_stale", read(QueryResult::Position(None))),
        ("past", "history", read(QueryResult::Events(DetailedEventPage::new(event_page(), vec![])))),
        ("past_of_nothing", "watch", read(QueryResult::Events(DetailedEventPage::new(EventPage { transitions: vec![], is_cut: false, ..event_page() }, vec![])))),
        ("belongings", "belongings", read(QueryResult::SessionContents(SessionHoldings { contents: Ok(session_contents(vec![grant(), again.clone()])), tokens: vec![Token([5; 32]), Token([6; 32])] }))),
        ("belongings_none", "belongings", read(QueryResult::SessionContents(SessionHoldings { contents: Ok(SessionContents { identifier: Bytes::new(), grace_ms: None, waiting: vec![], ..session_contents(vec![]) }), tokens: vec![] }))),
        ("servers", "servers", read(QueryResult::Servers(ServerList { nodes, leader: Some(NodeId::new(2)), digest: 0xfeed }))),
        ("lock_stale", "query_stale", read(QueryResult::Lock(lock()))),
        ("locks_stale", "list_stale", read(QueryResult::Locks(Page { locks: vec![lock()], more: true }))),
        ("verified", "verify_proof", read(QueryResult::Verdict(Verification { lock_delay_ms: 0, verdict: held() }))),
        ("verified_other", "verify", read(QueryResult::Verdict(Verification { lock_delay_ms: 0, verdict: Verdict { held: None, ..held() } }))),
        ("verified_none", "verify", read(QueryResult::Verdict(Verification { lock_delay_ms: 0, verdict: Verdict { held: None, highest: None, ..held() } }))),
        ("verified_stale", "verify_stale", read(QueryResult::Verdict(Verification { lock_delay_ms: 0, verdict: held() }))),
    ]
}

fn refused(refusal: Refusal) -> Reply {
    decided(Answer::Refused(refusal), None)
}

#[rustfmt::skip]
fn refusals() -> Vec<(&'static str, &'static str, Reply)> {
    vec![
        ("held", "set_lock", refused(Refusal::Held { by: blockers() })),
        ("held_by_delay", "set_lock", refused(Refusal::Held { by: lost_lock().delays })),
        ("wait_timeout", "set_lock_wait", refused(Refusal::WaitTimeout { by: blockers() })),
        ("wait_cancelled", "set_lock_wait", refused(Refusal::Cancelled)),
        ("not_held", "renew", refused(Refusal::NotHeld)),
        ("over", "set_lock", refused(Refusal::Over)),
        ("not_leased", "renew", refused(Refusal::NotLeased)),
        ("no_such_ticket", "cancel", refused(Refusal::NoSuchTicket)),
        ("session_gone", "keep_alive", refused(Refusal::SessionGone)),
        ("belongings_gone", "belongings", Reply::Read(LogPoint { slot: Slot::new(99), ..LogPoint::default() }, QueryResult::SessionContents(SessionHoldings { contents: Err(Refusal::SessionGone), tokens: vec![] }))),
        ("session_killed", "keep_alive", refused(Refusal::SessionKilled)),
        ("no_such_session", "kill_session", refused(Refusal::NoSuchSession)),
        ("identifier_in_use", "open_session", refused(Refusal::IdentifierInUse)),
        ("session_busy", "unlock", refused(Refusal::SessionBusy)),
        ("forgotten", "unlock", refused(Refusal::Forgotten)),
        ("request_id_reused", "unlock", refused(Refusal::RequestIdReused)),
        ("quota", "open_session", refused(Refusal::Quota { what: Table::Sessions })),
        ("has_capacity", "set_lock_permits", refused(Refusal::HasCapacity { capacity: 5 })),
        ("not_covered", "set_lock_reentrant", refused(Refusal::NotCovered { by: blockers() })),
        ("no_permits", "resize", refused(Refusal::NoPermits)),
        ("entered", "convert", refused(Refusal::Entered { entered: 2 })),
        ("converting", "convert", refused(Refusal::Converting)),
        ("refused_revoked", "convert", refused(Refusal::Revoked)),
        ("upgrade_deadlock", "convert_many", refused(Refusal::UpgradeDeadlock { by: blockers() })),
        ("tainted", "set_lock_any", refused(Refusal::Tainted { taints: tags("broken") })),
        ("version_moved", "write", refused(Refusal::VersionMoved { now: Version::new(4097) })),
        ("fence_behind", "pass", refused(Refusal::FenceBehind { gate: Fence::new(18) })),
        ("zone_closed", "set_lock", refused(Refusal::ZoneClosed)),
        ("fence_changed", "force_unlock", refused(Refusal::FenceChanged { by: blockers() })),
        ("deadlock", "set_lock_wait", refused(Refusal::Deadlock { by: blockers() })),
        ("search_limit", "set_lock_wait", refused(Refusal::SearchLimit)),
        ("invalid_in_log", "renew", refused(Refusal::Invalid { what: "the ttl is too short" })),
        ("busy", "query", Reply::Failed(Failure::Busy)),
        ("too_fast", "set_lock", Reply::Failed(Failure::TooFast)),
        ("disk_full", "set_lock", Reply::Failed(Failure::DiskFull)),
        ("no_quorum", "set_lock", Reply::Failed(Failure::NoQuorum)),
        ("unknown", "set_lock", Reply::Failed(Failure::Unknown)),
        ("bad_proof", "unlock", Reply::Failed(Failure::BadProof)),
        ("invalid", "unlock", Reply::Failed(Failure::Invalid("no"))),
    ]
}

/// The bytes of the reply to the request with this name.
fn answer_bytes(request: &str, reply: &Reply) -> BytesMut {
    let mut server = server();
    prove_session(&mut server);
    let request_samples = requests::samples();
    let found = request_samples.iter().find(|(name, ..)| *name == request);
    let (_, client, body) = found.unwrap();
    let (incoming, _) = read(&mut server, &requests::bytes_of(client, body));
    let mut out = BytesMut::new();
    assert!(server.write_reply(&config(), incoming[0].number, reply, &mut out));
    out
}

fn all() -> impl Iterator<Item = (&'static str, &'static str, Reply)> {
    samples().into_iter().chain(refusals())
}

#[test]
fn the_bytes_are_the_golden_ones() {
    let golden = include_str!("../../../../../tests/vectors/client_answers.txt");
    let samples =
        all().map(|(name, request, reply)| (name, answer_bytes(request, &reply).freeze()));
    let mut hello = BytesMut::new();
    let _ = ServerConnection::new(Principal::Local, &config(), &mut hello);
    let samples = samples.chain([("hello", hello.freeze())]);
    let samples = samples.chain(users::answers());
    assert_golden(golden, samples);
}

/// The server cuts a long text at a byte, whatever character that is in.
#[test]
fn a_refusal_is_read_although_its_text_ends_inside_a_character() {
    for more in ["", "x"] {
        let problem = String::from(more) + &"é".repeat(600);
        let reply = Reply::Failed(Failure::Invalid(problem.leak()));
        let received = messages(&mut answer_bytes("unlock", &reply));
        assert!(
            matches!(&received[0].message, ServerMessage::Rejected(no) if no.code == codes::INVALID.number)
        );
    }
}

#[test]
fn every_answer_begins_with_its_stream_and_request() {
    for (name, request, reply) in all() {
        let bytes = answer_bytes(request, &reply);
        let mut head = vec![0x20, 0x02, 0, 0, 0, 0, 0x40, 0x01];
        head.extend_from_slice(&ID.get().to_be_bytes());
        assert!(bytes.starts_with(&head), "{name}");
    }
}

fn explained(outcome: DryRun, slot: Slot) -> Explained {
    match outcome {
        DryRun::Get(parts) => Explained::Get(parts),
        DryRun::Wait { position, by } => Explained::Wait { position, by },
        DryRun::Do { ends } => Explained::Do { ends },
        DryRun::Fail(refusal) => {
            let code = codes::of_refusal(&refusal);
            Explained::Fail(Rejection {
                code: code.number,
                retryable: code.retryable,
                outcome: code.outcome,
                hard: false,
                text: format!("{refusal}"),
                by: refusal.into_holders(),
                slot: Some(slot),
            })
        }
    }
}

fn server_rows(nodes: &[NodeId], leader: Option<NodeId>) -> Vec<ServerRow> {
    let row = |node: &NodeId| ServerRow {
        node: *node,
        client: format!("127.0.0.{node}:7601"),
        http: format!("127.0.0.{node}:7600"),
        location: "au.perth.dh4".into(),
        leader: leader == Some(*node),
    };
    nodes.iter().map(row).collect()
}

/// What a client that resumes its session receives.
fn expected_on_resume(reply: Reply) -> ServerMessage {
    let Reply::Read(
        LogPoint { slot, .. },
        QueryResult::SessionContents(SessionHoldings {
            contents: Ok(contents),
            tokens,
        }),
    ) = reply
    else {
        panic!("{reply:?}");
    };
    ServerMessage::SessionContents {
        contents,
        tokens,
        slot,
    }
}

pub(super) fn expected_message(reply: Reply, is_stale: bool) -> ServerMessage {
    match reply {
        Reply::Decided {
            answer,
            token,
            item,
            slot,
            unheard: _,
        } => ServerMessage::Decided {
            answer,
            token,
            item,
            slot,
        },
        Reply::Resumed => ServerMessage::Resumed { session: SESSION },
        Reply::Read(_, QueryResult::SessionContents(_)) => expected_on_resume(reply),
        Reply::Read(point, result) => expected_result(point, result, is_stale),
        Reply::Failed(_) => panic!("a failure is a refusal"),
    }
}

fn expected_result(point: LogPoint, result: QueryResult, is_stale: bool) -> ServerMessage {
    let LogPoint { slot, stamp } = point;
    let at = ReadPoint {
        slot,
        stamp,
        is_stale,
    };
    match result {
        QueryResult::Lock(view) => ServerMessage::Lock(at, view),
        QueryResult::Verdict(checked) => ServerMessage::Verdict(at, checked.verdict),
        QueryResult::Locks(page) => ServerMessage::Locks(at, page),
        QueryResult::Limits(page) => ServerMessage::Limits(at, page.unwrap()),
        QueryResult::Items(page) => ServerMessage::Items(at, page),
        QueryResult::Queues(page) => ServerMessage::Queues(at, page),
        QueryResult::Position(position) => ServerMessage::Position(at, position),
        QueryResult::DryRun(outcome) => ServerMessage::Explained(at, explained(outcome, slot)),
        QueryResult::Events(page) => ServerMessage::Events { page, slot, stamp },
        QueryResult::Servers(list) => ServerMessage::Servers {
            servers: server_rows(&list.nodes, list.leader),
            by: NodeId::new(1),
            applied: slot,
            digest: list.digest,
        },
        QueryResult::OwnedGrant(proof) => ServerMessage::OwnedGrant { proof, slot },
        QueryResult::Me(me) => ServerMessage::Authenticated {
            user: me.user,
            slot,
        },
        other => panic!("only HTTP asks for {other:?}"),
    }
}

#[test]
fn every_answer_is_heard_as_it_was_said() {
    for (name, request, reply) in samples() {
        let received = messages(&mut answer_bytes(request, &reply));
        let message = expected_message(reply, request.ends_with("_stale"));
        assert_eq!(received, [Response { id: ID, message }], "{name}");
    }
}

#[test]
fn every_refusal_is_heard_with_its_code_and_its_reason() {
    for (name, request, reply) in refusals() {
        let by = match &reply {
            Reply::Decided {
                answer:
                    Answer::Refused(
                        Refusal::Held { by }
                        | Refusal::WaitTimeout { by }
                        | Refusal::NotCovered { by }
                        | Refusal::UpgradeDeadlock { by }
                        | Refusal::Deadlock { by }
                        | Refusal::FenceChanged { by },
                    ),
                ..
            } => by.clone(),
            _ => vec![],
        };
        let (code, text, slot) = match &reply {
            Reply::Decided {
                answer: Answer::Refused(refusal),
                slot,
                ..
            }
            | Reply::Read(
                LogPoint { slot, .. },
                QueryResult::SessionContents(SessionHoldings {
                    contents: Err(refusal),
                    ..
                }),
            ) => (
                codes::of_refusal(refusal),
                format!("{refusal}"),
                Some(*slot),
            ),
            Reply::Failed(failure) => (codes::of_failure(failure), format!("{failure}"), None),
            _ => panic!("a refusal"),
        };
        let received = messages(&mut answer_bytes(request, &reply));
        let ServerMessage::Rejected(rejection) = &received[0].message else {
            panic!("{name} is a refusal");
        };
        assert_eq!(rejection.code, code.number, "{name}");
        assert_eq!(rejection.outcome, code.outcome, "{name}");
        assert_eq!(rejection.retryable, code.retryable, "{name}");
        assert_eq!(rejection.text, text, "{name}");
        assert_eq!(rejection.slot, slot, "{name}");
        assert_eq!(rejection.by, by, "{name}");
    }
}

#[test]
fn a_waiting_claim_is_answered_twice_under_one_id() {
    let mut server = server();
    let claim = requests::bytes_of(
        &RetryIdentity::None,
        &ClientRequest::Acquire(acquire("a", 1000)),
    );
    let (incoming, mut out) = read(&mut server, &claim);
    let number = incoming[0].number;
    let queued = Answer::Queued {
        ticket: TicketId::new(1),
        position: 1,
    };
    for answer in [queued, Answer::Granted(grant())] {
        assert!(server.open_request_numbers().eq([number]), "still open");
        assert!(server.write_reply(&config(), number, &decided(answer, None), &mut out));
    }
    assert_eq!(server.open_request_numbers().count(), 0);
    let again = decided(Answer::Granted(grant()), None);
    assert!(
        !server.write_reply(&config(), number, &again, &mut out),
        "said once"
    );
    let received = messages(&mut out);
    assert_eq!(received.len(), 2);
    assert!(received.iter().all(|one| one.id == ID));
}

#[test]
fn an_answer_of_a_later_version_is_stepped_over() {
    let mut bytes = BytesMut::new();
    put_int(&mut bytes, opcodes::STREAM_ID, 0);
    put_fixed(&mut bytes, opcodes::REQUEST_ID, &[1; 16]);
    put_int(&mut bytes, 0x3fff, 7);
    put_execute(&mut bytes, 0x7fff);
    put_execute(&mut bytes, opcodes::PONG);
    let mut caller = ClientConnection::default();
    let received = caller.read_response(&mut bytes).unwrap().unwrap();
    assert_eq!(
        received,
        Response {
            id: RequestId::new(0),
            message: ServerMessage::Pong
        }
    );
}

#[test]
fn the_group_and_the_addresses_of_the_owner_outlast_the_rows_of_a_list() {
    let mut bytes = BytesMut::new();
    put_fixed(&mut bytes, opcodes::GROUP_ID, &[8; 16]);
    put_text(&mut bytes, opcodes::OWNER_ADDRESSES, b"a:1,b:2");
    put_execute(&mut bytes, opcodes::LOCK_ROW);
    let mut connection = ClientConnection::default();
    assert_eq!(connection.read_response(&mut bytes), Ok(None));
    assert_eq!(connection.group().map(|it| it.0), Some([8; 16]));
    assert_eq!(
        connection.take_member_list().unwrap().native,
        ["a:1", "b:2"]
    );
}

#[test]
fn an_answer_that_lacks_something_is_an_error_that_names_it() {
    let mut bytes = BytesMut::new();
    put_execute(&mut bytes, opcodes::UNLOCK);
    let error = ClientConnection::default()
        .read_response(&mut bytes)
        .unwrap_err();
    let expected = AnswerError::Answer {
        id: RequestId::default(),
        answer: opcodes::UNLOCK,
        number: opcodes::FENCE,
        reason: "a register was not set",
    };
    assert_eq!(error, expected);
}

#[test]
fn an_answer_without_end_is_given_up() {
    let mut caller = ClientConnection::default();
    let mut read = Ok(None);
    let mut bytes = BytesMut::new();
    for _ in 0..=(ANSWER_BYTES_MAX >> 14) {
        put_text(&mut bytes, opcodes::KEY_VALUES, &vec![0; 16 << 10]);
        read = caller.read_response(&mut bytes);
        if read.is_err() {
            break;
        }
    }
    assert_eq!(read, Err(AnswerError::TooLong));
}

proptest! {
    #[test]
    fn any_grant_reads_back(
        fence in any::<u64>(),
        session in any::<Option<u128>>(),
        ttl_ms in any::<Option<u64>>(),
        holder in prop::collection::vec(any::<u8>(), 0..128),
        remaining_ms in any::<Option<u64>>(),
        replayed in any::<bool>(),
        token in any::<[u8; 32]>(),
    ) {
        let session = session.filter(|id| *id != 0).map(SessionId::new);
        let life = ttl_ms.map_or(Lifetime::Static, |ttl_ms| Lifetime::Lease { ttl_ms });
        let (holder, fence) = (Bytes::from(holder), Fence::new(fence));
        let grant = Grant { fence, session, life, holder, remaining_ms, replayed, ..grant() };
        let reply = decided(Answer::Granted(grant), Some(Token(token)));
        let received = messages(&mut answer_bytes("set_lock", &reply));
        prop_assert_eq!(&received[0].message, &expected_message(reply, false));
    }
}

/// Clients still understand answers in the format before the last extension.
#[test]
fn what_servers_said_before_is_still_heard() {
    let before = include_str!("../../../../../tests/vectors/client_answers_before.txt");
    let mut decoded_count = 0;
    for line in before.lines().filter(|line| !line.starts_with('#')) {
        let (name, hex) = line.split_once(' ').unwrap();
        let digit = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let mut bytes: BytesMut = (0..hex.len()).step_by(2).map(digit).collect();
        let mut caller = ClientConnection::default();
        let message = caller.read_response(&mut bytes).unwrap().unwrap().message;
        assert!(
            !matches!(message, ServerMessage::Rejected(_)),
            "{name}: {message:?}"
        );
        assert_eq!(caller.config_version(), None, "{name} has no hash");
        decoded_count += 1;
    }
    assert_eq!(decoded_count, 3);
}

#[test]
fn a_keep_alive_names_the_configuration() {
    let answer = Answer::KeptAlive {
        session: SESSION,
        ttl_ms: 10_000,
        taken: vec![],
    };
    let mut bytes = answer_bytes("keep_alive", &decided(answer, None));
    let mut caller = ClientConnection::default();
    caller.read_response(&mut bytes).unwrap().unwrap();
    assert_eq!(caller.config_version(), Some(config().shared().version()));
}
