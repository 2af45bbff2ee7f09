//! The native protocol between a client and a server, from both ends.

use crate::input_choices::Choices;
use crate::memory_limit;
use bytes::BytesMut;
use tenure_core::base::ids::{ClusterId, NodeId, RequestId, SessionId};
use tenure_core::config::{Config, Member, Principal};
use tenure_core::node::input::{ClientRequest, Token};
use tenure_core::node::output::{
    Failure, LogPoint, QueryResult, Reply, SessionHoldings, Verification,
};
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::wire::client::{
    AnswerError, ClientConnection, IncomingRequest, REQUESTS_MAX, ReadPoint, Response,
    ServerConnection, ServerMessage, StreamError,
};

/// The memory limit, as a multiple of the input. The worst case is a command of two bytes that gets
/// a refusal.
const MEMORY_FACTOR: u64 = 128;

/// How many requests or messages of one input are encoded again. The search needs many short
/// inputs.
const ROUND_TRIPS_MAX: usize = 8;
/// The length of the longest string in a command: a set of pairs.
const LONGEST_STRING: u64 = 16 << 10;
const SESSION: SessionId = SessionId::new(0x55);
const ID: RequestId = RequestId::new(9);

fn sample_config() -> Config {
    let member = |node: u64| Member {
        node: NodeId::new(node),
        peer: format!("127.0.0.{node}:7602"),
        client: format!("127.0.0.{node}:7601"),
        http: format!("127.0.0.{node}:7600"),
        location: "au.perth.dh4".into(),
        ..Member::default()
    };
    let members = vec![member(1), member(2)];
    Config::new(ClusterId([7; 16]), NodeId::new(1), members).expect("it is right")
}

/// A connection on which session 0x55 was proved. Its stream 0 is unused.
fn server_connection(config: &Config) -> ServerConnection {
    let mut out = BytesMut::new();
    let mut server = ServerConnection::new(Principal::Local, config, &mut out);
    let mut input = BytesMut::from(&b"\x20\x02\0\0\0\x3f"[..]);
    let request = ClientRequest::Resume {
        session: SESSION,
        secret: Token([3; 32]),
    };
    ClientConnection::default().write_request(ID, &RetryIdentity::None, &request, &mut input);
    input.extend_from_slice(b"\x20\x02\0\0\0\0");
    let mut requests = Vec::new();
    let read = server.read_requests(config, &mut input, &mut requests, &mut out);
    assert_eq!((read, requests.len()), (Ok(()), 1), "one request was made");
    assert!(server.write_reply(config, requests[0].number, &Reply::Resumed, &mut out));
    server
}

/// The result of reading a client's bytes.
#[derive(Debug, PartialEq)]
struct DecodedRequests {
    requests: Vec<IncomingRequest>,
    output: BytesMut,
    end: Result<(), StreamError>,
}

fn decode_requests(
    config: &Config,
    server: &mut ServerConnection,
    pieces: &[&[u8]],
) -> DecodedRequests {
    let mut requests = Vec::new();
    let mut answered = BytesMut::new();
    let mut buffer = BytesMut::new();
    let mut end = Ok(());
    for piece in pieces {
        buffer.extend_from_slice(piece);
        end = server.read_requests(config, &mut buffer, &mut requests, &mut answered);
        if end.is_err() {
            break;
        }
    }
    if end.is_ok() {
        check_buffer_is_bounded(&buffer);
    }
    DecodedRequests {
        requests,
        output: answered,
        end,
    }
}

/// Checks that the server does not wait for a string longer than any command allows.
fn check_buffer_is_bounded(rest: &[u8]) {
    let Some((number, rest)) = rest.split_first_chunk::<2>() else {
        return;
    };
    let class = number[0] >> 4;
    let digits = 1_usize << (class & 3);
    if let 8..=11 = class
        && let Some(digits) = rest.get(..digits)
    {
        let len = digits
            .iter()
            .fold(0_u64, |len, digit| len << 8 | u64::from(*digit));
        assert!(
            len <= LONGEST_STRING,
            "a string of {len} bytes is waited for"
        );
    }
}

/// Reads `bytes` as the input of a server. The first byte chooses the size of the pieces in which
/// they arrive.
pub fn requests(bytes: &[u8]) {
    let mut choices = Choices::new(bytes);
    let piece = 1 + choices.below(64);
    let stream = choices.rest();
    let config = sample_config();
    let mut edge_whole = server_connection(&config);
    let whole = memory_limit::with_memory_limit(stream.len(), MEMORY_FACTOR, || {
        decode_requests(&config, &mut edge_whole, &[stream])
    });
    let pieces: Vec<&[u8]> = stream.chunks(piece).collect();
    let in_pieces = decode_requests(&config, &mut server_connection(&config), &pieces);
    assert_eq!(whole, in_pieces, "a stream means the same however it comes");

    let few = whole.requests.iter().take(ROUND_TRIPS_MAX);
    few.for_each(|one| check_request_round_trip(&config, one));
    let mut out = whole.output;
    assert!(
        edge_whole
            .open_request_numbers()
            .eq(whole.requests.iter().map(|one| one.number)),
        "every request is open, and nothing else"
    );
    assert!(
        whole.requests.len() <= REQUESTS_MAX,
        "open requests are few"
    );
    for one in &whole.requests {
        let reply = Reply::Failed(Failure::NoQuorum);
        assert!(edge_whole.write_reply(&config, one.number, &reply, &mut out));
        let again = edge_whole.write_reply(&config, one.number, &reply, &mut out);
        assert!(!again, "a request is answered once");
    }
    // A client understands everything that the server sent.
    let mut caller = ClientConnection::default();
    while let Some(response) = caller
        .read_response(&mut out)
        .expect("our own answers are right")
    {
        let known = matches!(
            response.message,
            ServerMessage::Hello { .. }
                | ServerMessage::Pong
                | ServerMessage::Reset
                | ServerMessage::Rejected(_)
        );
        assert!(known, "nothing was decided: {response:?}");
    }
    assert!(out.is_empty(), "no answer is cut off");
}

/// Checks that a client of this version could have sent the request.
fn check_request_round_trip(config: &Config, one: &IncomingRequest) {
    // The zone, the user and the trace stay for a whole connection.
    let client = &one.request.client;
    let call = strip_zone_wrapper(&one.request.body);
    if matches!(call, ClientRequest::Me) {
        return; // it has the hash of an API key alone
    }
    let id = if let RetryIdentity::Key(key) = client {
        *key
    } else {
        ID
    };
    let mut encoded = BytesMut::new();
    ClientConnection::default().write_request(id, client, call, &mut encoded);
    let again = decode_requests(config, &mut server_connection(config), &[&encoded]);
    assert_eq!(again.requests.len(), 1, "one request is one request");
    let request = &again.requests[0].request;
    assert_eq!(
        (&request.client, &request.body),
        (client, call),
        "said again"
    );
    assert!(again.output.is_empty(), "and it is right");
}

fn strip_zone_wrapper(request: &ClientRequest) -> &ClientRequest {
    if let ClientRequest::Elsewhere { body: request, .. } = request {
        request
    } else {
        request
    }
}

/// The result of reading a server's bytes.
#[derive(Debug, PartialEq)]
struct DecodedResponses {
    responses: Vec<Response>,
    end: Result<(), AnswerError>,
}

fn decode_responses(pieces: &[&[u8]]) -> DecodedResponses {
    let mut caller = ClientConnection::default();
    let mut buffer = BytesMut::new();
    let mut responses = Vec::new();
    for piece in pieces {
        buffer.extend_from_slice(piece);
        loop {
            match caller.read_response(&mut buffer) {
                Ok(Some(message)) => responses.push(message),
                Ok(None) => break,
                Err(error) => {
                    let end = Err(error);
                    return DecodedResponses { responses, end };
                }
            }
        }
    }
    let end = Ok(());
    DecodedResponses { responses, end }
}

/// Reads `bytes` as the input of a client. The first byte chooses the size of the pieces in which
/// they arrive.
pub fn answers(bytes: &[u8]) {
    let mut choices = Choices::new(bytes);
    let piece = 1 + choices.below(64);
    let stream = choices.rest();
    let whole = memory_limit::with_memory_limit(stream.len(), MEMORY_FACTOR, || {
        decode_responses(&[stream])
    });
    let pieces: Vec<&[u8]> = stream.chunks(piece).collect();
    assert_eq!(
        whole,
        decode_responses(&pieces),
        "a stream means the same however it comes"
    );
    for response in whole.responses.into_iter().take(ROUND_TRIPS_MAX) {
        // A message in another encoding is written in the encoding of this version, which does not
        // change any more.
        if let Some(once) = round_trip_message(&response.message) {
            let twice = round_trip_message(&once).expect("what was said can be said again");
            assert_eq!(once, twice, "written and read back");
        }
    }
}

/// Encodes a message as a server of this version does, and reads it back. `None` if the node never
/// sends such a message.
fn round_trip_message(message: &ServerMessage) -> Option<ServerMessage> {
    let read =
        |ReadPoint { slot, stamp, .. }, result| Reply::Read(LogPoint { slot, stamp }, result);
    let without_time = |slot| LogPoint {
        slot,
        ..LogPoint::default()
    };
    let reply = match message.clone() {
        ServerMessage::Decided {
            answer,
            token,
            item,
            slot,
        } => Reply::Decided {
            answer,
            token,
            item,
            slot,
            unheard: None,
        },
        ServerMessage::Lock(at, view) => read(at, QueryResult::Lock(view)),
        ServerMessage::Verdict(at, verdict) => read(
            at,
            QueryResult::Verdict(Verification {
                verdict,
                lock_delay_ms: 0,
            }),
        ),
        ServerMessage::Locks(at, page) => read(at, QueryResult::Locks(page)),
        ServerMessage::Position(at, position) => read(at, QueryResult::Position(position)),
        ServerMessage::Limits(at, page) => read(at, QueryResult::Limits(Ok(page))),
        ServerMessage::Items(at, page) => read(at, QueryResult::Items(page)),
        ServerMessage::Queues(at, page) => read(at, QueryResult::Queues(page)),
        ServerMessage::OwnedGrant { proof, slot } => {
            Reply::Read(without_time(slot), QueryResult::OwnedGrant(proof))
        }
        ServerMessage::Events { page, slot, stamp } => {
            Reply::Read(LogPoint { slot, stamp }, QueryResult::Events(page))
        }
        ServerMessage::SessionContents {
            contents,
            tokens,
            slot,
        } => {
            let contents = Ok(contents);
            let holdings = SessionHoldings { contents, tokens };
            Reply::Read(without_time(slot), QueryResult::SessionContents(holdings))
        }
        ServerMessage::Hello { .. }
        | ServerMessage::Explained(..)
        | ServerMessage::Pong
        | ServerMessage::Reset
        | ServerMessage::Resumed { .. }
        | ServerMessage::Servers { .. }
        | ServerMessage::Authenticated { .. }
        | ServerMessage::Rejected(_) => return None,
    };
    Some(round_trip_reply(&reply))
}

fn round_trip_reply(reply: &Reply) -> ServerMessage {
    let config = sample_config();
    let mut server = server_connection(&config);
    let mut input = BytesMut::new();
    ClientConnection::default().write_request(
        ID,
        &RetryIdentity::None,
        &ClientRequest::Servers,
        &mut input,
    );
    let requests = decode_requests(&config, &mut server, &[&input]).requests;
    let mut out = BytesMut::new();
    assert!(server.write_reply(&config, requests[0].number, reply, &mut out));
    let mut decoded = decode_responses(&[&out]);
    assert_eq!(decoded.end, Ok(()), "our own answers are right");
    let one = decoded.responses.pop().expect("one answer was given");
    assert_eq!((one.id, decoded.responses.len()), (ID, 0), "to one request");
    one.message
}
