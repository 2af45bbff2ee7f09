//! What the registers keep and forget, and what is refused.

use super::*;
use crate::base::ids::Slot;
use crate::base::time::ClusterTime;
use crate::config::{Change, Quota};
use crate::node::output::{Failure, Reply};
use crate::wire::codes::{self, Code};

/// The only refusal that the edge wrote.
fn refusal(out: &mut BytesMut) -> Rejection {
    let mut received = messages(out);
    assert_eq!(received.len(), 1);
    match received.remove(0).message {
        ServerMessage::Rejected(rejection) => rejection,
        message => panic!("a refusal was expected, not {message:?}"),
    }
}

fn refused_as(bytes: &[u8], code: Code) -> Rejection {
    let (incoming, mut out) = read(&mut server(), bytes);
    assert_eq!(incoming, [], "nothing is asked");
    let rejection = refusal(&mut out);
    assert_eq!(rejection.code, code.number, "{}", rejection.text);
    rejection
}

/// `LOCK_NAME x`.
const NAME: &[u8] = b"\x90\x05\0\x01x";

fn join(parts: &[&[u8]]) -> Vec<u8> {
    parts.concat()
}

#[test]
fn the_claim_is_forgotten_when_it_was_made() {
    let mut server = server();
    let (incoming, mut out) = read(&mut server, &join(&[NAME, b"\x70\0\x70\0"]));
    assert_eq!(incoming.len(), 1, "the second has no name");
    assert_eq!(refusal(&mut out).code, codes::MISSING.number);
}

#[test]
fn the_session_stays_when_the_claim_was_made() {
    let mut server = server();
    prove_session(&mut server);
    let mut out = BytesMut::new();
    let request = ClientRequest::Servers;
    let mut caller = ClientConnection::default();
    caller.write_request(ID, &in_session(1), &request, &mut out);
    let first = out.len();
    caller.write_request(ID, &in_session(2), &request, &mut out);
    assert_eq!(out.len() - first, first - 18, "it is not said again");
    let (incoming, _) = read(&mut server, &out);
    let clients: Vec<_> = incoming.iter().map(|one| one.request.client).collect();
    assert_eq!(clients, [in_session(1), in_session(2)]);
    // They apply until they are reset.
    let (incoming, mut out) = read(&mut server, b"\x70\x18\x30\x06\0\0\0\0\0\0\0\x03\x70\x15");
    assert_eq!(incoming, []);
    let received = messages(&mut out);
    assert_eq!(received[0].message, ServerMessage::Reset);
    assert!(
        matches!(&received[1].message, ServerMessage::Rejected(no) if no.code == codes::MISSING.number)
    );
}

#[test]
fn streams_do_not_see_each_others_registers() {
    let mut server = server();
    let stream = |number: u8| [0x20, 0x02, 0, 0, 0, number];
    // The name is on stream 1, and the command on stream 2, which has nothing to lock.
    let bytes = join(&[&stream(1), NAME, &stream(2), b"\x70\0"]);
    let (incoming, mut out) = read(&mut server, &bytes);
    assert_eq!(incoming, []);
    assert_eq!(refusal(&mut out).code, codes::MISSING.number);
    // Now the command is on stream 1.
    let (incoming, _) = read(&mut server, &join(&[&stream(1), b"\x70\0"]));
    assert_eq!(incoming.len(), 1);
}

#[test]
fn an_unknown_register_is_skipped_and_counted() {
    let mut server = server();
    let strange = [0x0fff, 0x1fff, 0x2fff, 0x3fff, 0x4fff, 0x5fff, 0x6fff];
    let mut bytes = Vec::new();
    for number in strange {
        bytes.extend_from_slice(&u16::to_be_bytes(number));
        bytes.resize(bytes.len() + (1 << (number >> 12)), 0xab);
    }
    bytes.extend_from_slice(b"\x8f\xff\x02hi\x9f\xff\0\x02hi\xaf\xff\0\0\0\x02hi");
    bytes.extend_from_slice(b"\xbf\xff\0\0\0\0\0\0\0\x02hi");
    let (incoming, out) = read(&mut server, &join(&[&bytes, NAME, b"\x70\0"]));
    assert_eq!(incoming.len(), 1);
    assert!(out.is_empty());
}

#[test]
fn an_unknown_command_is_answered() {
    for number in [b"\x7f\xff", b"\xcf\xff", b"\x70\x02", b"\xff\xff"] {
        let (incoming, mut out) = read(&mut server(), number);
        assert_eq!(incoming, []);
        let wire = out.clone();
        assert_eq!(refusal(&mut out).code, codes::INVALID_COMMAND.number);
        let named = [&[0x10, 0x02], &number[..]].concat();
        let found = wire.windows(4).any(|four| four == named);
        assert!(found, "INVALID_COMMAND says which");
    }
}

#[test]
fn a_length_over_its_cap_ends_the_connection_before_its_bytes_come() {
    let cases: [(&[u8], u16, u64, usize); 5] = [
        (b"\x90\x05\x04\x01", 0x9005, 1025, 1024),
        (
            b"\xa0\x01\xff\xff\xff\xff",
            0xa001,
            u32::MAX.into(),
            16 << 10,
        ),
        (
            b"\xbf\xff\xff\xff\xff\xff\xff\xff\xff\xff",
            0xbfff,
            u64::MAX,
            16 << 10,
        ),
        (b"\x80\0\x81", 0x8000, 129, 128),
        (b"\x9f\xff\xff\xff", 0x9fff, 0xffff, 1024),
    ];
    for (bytes, command, found, max) in cases {
        let (mut incoming, mut out) = (Vec::new(), BytesMut::new());
        let mut buffer = BytesMut::from(bytes);
        let error = server()
            .read_requests(&config(), &mut buffer, &mut incoming, &mut out)
            .unwrap_err();
        assert_eq!(
            error,
            StreamError::TooLong {
                command,
                found,
                max
            }
        );
        assert_eq!(refusal(&mut out).code, codes::TOO_LONG.number);
    }
}

#[test]
fn a_name_at_its_cap_is_taken() {
    let name = "n".repeat(1024);
    let mut bytes = BytesMut::new();
    let request = ClientRequest::Read(Query::Inspect { key: path(&name) });
    ClientConnection::default().write_request(ID, &RetryIdentity::None, &request, &mut bytes);
    assert_eq!(read(&mut server(), &bytes).0[0].request.body, request);
}

#[test]
fn there_is_no_stream_64() {
    let (mut incoming, mut out) = (Vec::new(), BytesMut::new());
    let mut buffer = BytesMut::from(&b"\x20\x02\0\0\0\x40"[..]);
    let read = server().read_requests(&config(), &mut buffer, &mut incoming, &mut out);
    assert_eq!(read, Err(StreamError::BadStream { found: 64 }));
    assert_eq!(refusal(&mut out).code, codes::BAD_STREAM.number);
    let (incoming, _) = super::read(
        &mut server(),
        &join(&[b"\x20\x02\0\0\0\x3f", NAME, b"\x70\0"]),
    );
    assert_eq!(incoming.len(), 1, "63 is the last");
}

#[test]
fn a_claim_with_something_unserved_in_it_is_never_granted_without_it() {
    // A deadline: nothing must be granted after it. The next claim is valid.
    let bytes = join(&[NAME, b"\x30\x11", &[9; 8], SET_LOCK, NAME, SET_LOCK]);
    let (incoming, mut out) = read(&mut server(), &bytes);
    assert_eq!(incoming.len(), 1);
    assert_eq!(refusal(&mut out).code, codes::UNSUPPORTED.number);
}

#[test]
fn a_command_that_is_not_served_is_refused_itself_and_not_the_next_one() {
    let (incoming, mut out) = read(&mut server(), &join(&[b"\x70\x1f", NAME, SET_LOCK]));
    assert_eq!(refusal(&mut out).code, codes::UNSUPPORTED.number);
    assert_eq!(incoming.len(), 1, "the lock is asked for");
}

const SET_LOCK: &[u8] = b"\x70\0";
const ADD_KEY: &[u8] = b"\x70\x1d";

/// Two keys are one claim. A mode belongs to its key, and everything else to the claim.
#[test]
fn keys_are_added_to_a_claim() {
    const OTHER: &[u8] = b"\x90\x05\0\x01y";
    const SHARED: &[u8] = b"\0\0\x01";
    let both = |request: &ClientRequest| {
        let ClientRequest::Acquire(acquire) = request else {
            panic!("a claim")
        };
        let parts = acquire.parts.iter();
        let named: Vec<_> = parts
            .map(|part| (part.key.path().unwrap(), part.mode))
            .collect();
        (named, acquire.life)
    };
    let expected = vec![("x".into(), Mode::Shared), ("y".into(), Mode::Exclusive)];
    for end in [&[OTHER, SET_LOCK][..], &[OTHER, ADD_KEY, SET_LOCK]] {
        let static_life = b"\0\x01\x01";
        let bytes = join(&[&[static_life, NAME, SHARED, ADD_KEY], end].concat());
        let (incoming, _) = read(&mut server(), &bytes);
        let found = both(&incoming[0].request.body);
        assert_eq!(found, (expected.clone(), Lifetime::Static));
    }
}

#[test]
fn keys_that_are_no_claim_are_refused() {
    let code = codes::BAD_VALUE;
    refused_as(&join(&[NAME, ADD_KEY, NAME, SET_LOCK]), code);
    refused_as(&join(&[NAME, b"\0\0\x09", ADD_KEY, SET_LOCK]), code);
    refused_as(&join(&[ADD_KEY, NAME, SET_LOCK]), codes::MISSING);
    // Only a claim can have several keys.
    refused_as(&join(&[NAME, ADD_KEY, NAME, b"\x70\x13"]), code);
    let names: Vec<u8> = (0..65_u8)
        .flat_map(|n| [b"\x90\x05\0\x01", &[n + 1][..], ADD_KEY].concat())
        .collect();
    let whole = names.len() / 65 * 64;
    let (incoming, _) = read(&mut server(), &join(&[&names[..whole], SET_LOCK]));
    assert_eq!(incoming.len(), 1, "64 are a claim");
    refused_as(&join(&[&names, SET_LOCK]), code);
    // A million keys take no more memory than one.
    let mut million = server();
    let thousand = names.repeat(15);
    for _ in 0..1_026 {
        assert!(read(&mut million, &thousand).0.is_empty());
    }
    let (incoming, response) = read(&mut million, &join(&[SET_LOCK]));
    assert!(incoming.is_empty() && !response.is_empty(), "it is refused");
    let long = |n: u8| {
        let name = [n; 1024];
        [b"\x90\x05\x04\0", &name[..], ADD_KEY].concat()
    };
    let long: Vec<u8> = (1..20).flat_map(long).collect();
    refused_as(&join(&[&long, SET_LOCK]), code);
}

#[test]
fn a_zone_is_known_by_its_name_as_soon_as_the_configuration_has_it() {
    let bytes = join(&[b"\x90\x03\0\x04acme", NAME, b"\x70\0"]);
    let change = Change::Zone {
        name: "acme".into(),
        quota: Quota::default(),
    };
    let before = config();
    let (at, seen) = (Slot::new(5), before.shared().version().change);
    let after = before
        .shared()
        .apply(at, ClusterTime::ZERO, "", seen, &change);
    let after = Config::from_shared(before.me(), after.unwrap()).unwrap();
    let mut server = server();
    let mut zone_of = |config: &Config| {
        let (mut incoming, mut out) = (Vec::new(), BytesMut::new());
        let mut buffer = BytesMut::from(&bytes[..]);
        server
            .read_requests(config, &mut buffer, &mut incoming, &mut out)
            .unwrap();
        let request = &incoming[0].request;
        request.body.is_of_zone().then_some(request.zone)
    };
    assert_eq!(zone_of(&before), None);
    assert_eq!(zone_of(&after), Some(ZoneId::new(1)));
}

#[test]
fn bad_values_are_named_and_the_connection_lives() {
    refused_as(&join(&[NAME, b"\0\0\x07\x70\0"]), codes::BAD_VALUE); // LOCK_MODE 7
    refused_as(&join(&[NAME, b"\0\x01\x07\x70\0"]), codes::BAD_VALUE); // LIFE 7
    refused_as(&join(&[NAME, b"\0\x01\x02\x70\0"]), codes::MISSING); // a session lock without one
    refused_as(&join(&[NAME, b"\0\x02\x07\x70\0"]), codes::BAD_VALUE); // REMEMBER 7
    refused_as(b"\x90\x05\0\0\x70\0", codes::BAD_VALUE); // a name without a byte
    refused_as(b"\x90\x05\0\x02\xff\xff\x70\0", codes::BAD_VALUE); // not UTF-8
    refused_as(b"\xa0\x01\0\0\0\x01a\x70\0", codes::BAD_VALUE); // not canonical
    refused_as(
        &join(&[NAME, b"\x30\x04", &[0; 7], b"\x01\x70\0"]),
        codes::BAD_VALUE,
    ); // a try that waits
    let (incoming, _) = read(
        &mut server(),
        &join(&[b"\x90\x03\0\x04acme", NAME, b"\x70\0"]),
    );
    assert!(
        matches!(&incoming[0].request.body, ClientRequest::Elsewhere { zone, .. } if zone == "acme")
    );
    let (incoming, _) = read(
        &mut server(),
        &join(&[b"\x90\x03\0\x07default", NAME, b"\x70\0"]),
    );
    assert_eq!(incoming.len(), 1);
}

#[test]
fn only_a_client_that_proved_a_session_uses_it() {
    let contents = Query::SessionContents {
        session: SESSION,
        after: Fence::default(),
    };
    let bodies = [
        (RetryIdentity::None, ClientRequest::Read(contents)),
        (in_session(1), ClientRequest::Acquire(acquire("x", 0))),
        (
            RetryIdentity::None,
            ClientRequest::KeepAlive { session: SESSION },
        ),
        (
            RetryIdentity::None,
            ClientRequest::CloseSession { session: SESSION },
        ),
    ];
    for (client, request) in bodies {
        let bytes = requests::bytes_of(&client, &request);
        refused_as(&bytes, codes::UNPROVED_SESSION);
        let mut server = server();
        prove_session(&mut server);
        assert_eq!(read(&mut server, &bytes).0[0].request.body, request);
    }
}

#[test]
fn a_wrong_secret_proves_nothing() {
    let mut server = server();
    let request = ClientRequest::Resume {
        session: SESSION,
        secret: Token([0; 32]),
    };
    let (incoming, mut out) = read(
        &mut server,
        &requests::bytes_of(&RetryIdentity::None, &request),
    );
    let failed = Reply::Failed(Failure::BadProof);
    server.write_reply(&config(), incoming[0].number, &failed, &mut out);
    let keep_alive = ClientRequest::KeepAlive { session: SESSION };
    let (incoming, mut out) = read(
        &mut server,
        &requests::bytes_of(&RetryIdentity::None, &keep_alive),
    );
    assert_eq!(incoming, []);
    assert_eq!(refusal(&mut out).code, codes::UNPROVED_SESSION.number);
}

#[test]
fn one_request_too_many_is_busy_and_one_answer_makes_room() {
    let mut server = server();
    let request = join(&[NAME, b"\x70\x13"]);
    let (incoming, out) = read(&mut server, &request.repeat(REQUESTS_MAX));
    assert_eq!(incoming.len(), REQUESTS_MAX);
    assert!(out.is_empty());
    let (more, mut out) = read(&mut server, &request);
    assert_eq!(more, []);
    assert_eq!(refusal(&mut out).code, codes::BUSY.number);
    let failed = Reply::Failed(Failure::NoQuorum);
    server.write_reply(&config(), incoming[7].number, &failed, &mut out);
    assert_eq!(read(&mut server, &request).0.len(), 1);
}

#[test]
fn a_connection_has_at_most_64_sessions() {
    let mut server = server();
    let open = ClientRequest::OpenSession {
        ttl_ms: 1000,
        identifier: Bytes::new(),
        threads: false,
        grace_ms: None,
    };
    let open = requests::bytes_of(&RetryIdentity::None, &open);
    for number in 1..=64 {
        let (incoming, mut out) = read(&mut server, &open);
        let answer = crate::protocol::answer::Answer::SessionOpened {
            session: SessionId::new(number),
            ttl_ms: 1000,
        };
        let reply = Reply::Decided {
            answer,
            token: None,
            slot: Slot::new(1),
            unheard: None,
            item: None,
        };
        server.write_reply(&config(), incoming[0].number, &reply, &mut out);
    }
    let (incoming, mut out) = read(&mut server, &open);
    assert_eq!(incoming, []);
    assert_eq!(refusal(&mut out).code, codes::BUSY.number);
}

#[test]
fn a_client_of_another_cluster_is_told() {
    let mut out = BytesMut::new();
    let mut caller = ClientConnection::default();
    caller.write_hello(ID, ClusterId([7; 16]), &mut out);
    caller.write_hello(ID, ClusterId([8; 16]), &mut out);
    caller.write_ping(ID, &mut out);
    let (_, mut out) = read(&mut server(), &out);
    let received = messages(&mut out);
    assert!(matches!(received[0].message, ServerMessage::Hello { .. }));
    assert!(
        matches!(&received[1].message, ServerMessage::Rejected(no) if no.code == codes::WRONG_CLUSTER.number)
    );
    assert_eq!(received[2].message, ServerMessage::Pong);
    assert!(received.iter().all(|one| one.id == ID));
}

#[test]
fn every_command_has_its_class_and_no_number_is_used_twice() {
    let numbers: alloc::collections::BTreeSet<u16> =
        opcodes::ALL.iter().map(|(number, ..)| *number).collect();
    assert_eq!(numbers.len(), opcodes::ALL.len());
    for (number, name, kind) in opcodes::ALL {
        let executes = number >> 12 == 7 || number >> 12 >= 12;
        match kind {
            opcodes::CommandRole::Register => assert!(!executes, "{name}"),
            opcodes::CommandRole::Execute
            | opcodes::CommandRole::Answer
            | opcodes::CommandRole::Row => {
                assert!(executes, "{name}");
            }
            opcodes::CommandRole::Reserved => {}
        }
    }
}

#[test]
fn a_connection_has_at_most_64_sessions_however_fast_it_asks() {
    let mut server = server();
    let resume = |server: &mut ServerConnection, number| {
        let mut out = BytesMut::new();
        let request = ClientRequest::Resume {
            session: SessionId::new(number),
            secret: Token([3; 32]),
        };
        ClientConnection::default().write_request(
            RequestId::new(number),
            &RetryIdentity::None,
            &request,
            &mut out,
        );
        let (incoming, mut out) = read(server, &out);
        let accepted = incoming.first().map(|incoming| incoming.number);
        accepted.ok_or_else(|| refusal(&mut out).code)
    };
    let busy = Err(codes::BUSY.number);
    let most = SESSIONS_MAX as u128;
    let incoming: Vec<u64> = (1..=most).flat_map(|n| resume(&mut server, n)).collect();
    assert_eq!(incoming.len(), SESSIONS_MAX);
    assert_eq!(resume(&mut server, most + 1), busy, "none is answered");
    // A session that could not be resumed frees its place for another one. The others keep theirs.
    let mut out = BytesMut::new();
    let gone = Reply::Failed(Failure::NoQuorum);
    assert!(server.write_reply(&config(), incoming[0], &gone, &mut out));
    for number in &incoming[1..] {
        assert!(server.write_reply(&config(), *number, &Reply::Resumed, &mut out));
    }
    assert!(resume(&mut server, most + 2).is_ok());
    assert_eq!(resume(&mut server, most + 3), busy);
    // Sessions that have expired keep none.
    server.set_time(crate::base::time::HostTime::from_nanos(30_000_000_000));
    assert!(resume(&mut server, most + 3).is_ok());
}

/// The comment above the line of `source` that starts with `definition`.
fn comment(source: &str, definition: &str) -> String {
    let lines: Vec<&str> = source.lines().map(str::trim).collect();
    let at = lines.iter().position(|line| line.starts_with(definition));
    let above = lines[..at.expect("it is defined")].iter().rev();
    let mut comment: Vec<&str> = above.map_while(|line| line.strip_prefix("/// ")).collect();
    comment.reverse();
    comment.join(" ")
}

/// The page is not built in, since an edit of it would then rebuild all tests.
fn read_document() -> String {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/internals/wire.md");
    std::fs::read_to_string(file).unwrap()
}

#[test]
fn the_document_has_a_row_for_every_command_and_every_code() {
    let document = read_document();
    let check = |start: &str, meaning: &str| {
        let end = format!(" {meaning} |");
        let is_row = |line: &str| line.starts_with(start) && line.ends_with(&end);
        assert!(
            document.lines().any(is_row),
            "docs/internals/wire.md lacks {start} …{end}"
        );
    };
    let schema = include_str!("../../../protocol/schema.rs").replace("native: ", "");
    let source = &(schema + include_str!("../opcodes.rs"));
    for (number, name, _) in opcodes::ALL {
        let start = format!("| `{number:#06x}` | `{name}` |");
        check(&start, &comment(source, &format!("{name} = ")));
    }
    let source = include_str!("../../codes.rs");
    for code in codes::ALL {
        let retryable = if code.retryable { "yes" } else { "no" };
        let start = format!(
            "| {} | `{}` | {retryable} | {} |",
            code.number,
            code.name,
            code.outcome.name()
        );
        let constant = code.name.to_uppercase().replace('-', "_");
        check(&start, &comment(source, &format!("{constant} = ")));
    }
}

#[test]
fn the_exchange_in_the_document_has_golden_bytes() {
    let document = read_document();
    let golden = [
        include_str!("../../../../../tests/vectors/client_requests.txt"),
        include_str!("../../../../../tests/vectors/client_answers.txt"),
    ];
    let (_, section) = document.split_once("## An exchange\n").unwrap();
    let block = section.split("```").nth(1).unwrap();
    let messages: Vec<&str> = block.trim().split("\n\n").collect();
    assert_eq!(
        messages.len(),
        6,
        "claim, renewal and release with their answers"
    );
    for (at, message) in messages.iter().enumerate() {
        // Two spaces end the bytes of a line. The first line has none.
        let rows = message.lines().filter_map(|line| line.split_once("  "));
        let bytes: String = rows.map(|(bytes, _)| bytes.replace(' ', "")).collect();
        let mut vectors = golden[at % 2].lines();
        let is_golden = vectors.any(|line| line.ends_with(&format!(" {bytes}")));
        assert!(is_golden, "{message}");
    }
}
