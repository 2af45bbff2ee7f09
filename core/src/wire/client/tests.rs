//! The stream of commands, from both ends.

use super::*;
use crate::base::ids::{
    ClusterId, Fence, NodeId, RequestId, RequestSeq, SessionId, TicketId, ZoneId,
};
use crate::config::{Config, Member, Principal};
use crate::node::input::{ClientRequest, Convert, Proof, Query, Request, Token, Verify};
use crate::protocol::command::{Acquire, Lifetime, Mode, RetryIdentity};
use crate::protocol::key::Key;
use crate::protocol::lock_set::{LockSet, Part};
use crate::protocol::tags::Tags;
use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};
use bytes::{Bytes, BytesMut};
use core::fmt::Write;

mod answers;
mod arbitrary_bytes;
mod bound_tokens;
mod events;
mod limits_and_queues;
mod member_lists;
mod owners_and_taints;
mod pools;
mod registers;
mod requests;
mod users;
mod views;

fn config() -> Config {
    let member = |node: u64| Member {
        node: NodeId::new(node),
        peer: format!("127.0.0.{node}:7602"),
        client: format!("127.0.0.{node}:7601"),
        http: format!("127.0.0.{node}:7600"),
        location: "au.perth.dh4".into(),
        ..Member::default()
    };
    let members = vec![member(1), member(2)];
    Config::new(ClusterId([7; 16]), NodeId::new(1), members).unwrap()
}

/// A connection after its hello.
fn server() -> ServerConnection {
    ServerConnection::new(Principal::Local, &config(), &mut BytesMut::new())
}

/// What the edge passes to the node, and what it answers itself.
fn read(server: &mut ServerConnection, bytes: &[u8]) -> (Vec<IncomingRequest>, BytesMut) {
    let (mut incoming, mut out) = (Vec::new(), BytesMut::new());
    let mut buffer = BytesMut::from(bytes);
    server
        .read_requests(&config(), &mut buffer, &mut incoming, &mut out)
        .unwrap();
    (incoming, out)
}

fn messages(bytes: &mut BytesMut) -> Vec<Response> {
    let (mut caller, mut received) = (ClientConnection::default(), Vec::new());
    while let Some(message) = caller.read_response(bytes).unwrap() {
        received.push(message);
    }
    received
}

fn path(name: &str) -> Key {
    Key::from_path(name).unwrap()
}

const SESSION: SessionId = SessionId::new(0x55);
const ID: RequestId = RequestId::new(9);

/// Proves the session 0x55 to the connection, on a separate stream, so that stream 0 stays
/// unchanged.
fn prove_session(server: &mut ServerConnection) {
    let mut out = BytesMut::new();
    put_int(&mut out, opcodes::STREAM_ID, 63);
    let request = ClientRequest::Resume {
        session: SESSION,
        secret: Token([3; 32]),
    };
    ClientConnection::default().write_request(ID, &RetryIdentity::None, &request, &mut out);
    put_int(&mut out, opcodes::STREAM_ID, 0);
    let (incoming, _) = read(server, &out);
    let resumed = crate::node::output::Reply::Resumed;
    assert!(server.write_reply(&config(), incoming[0].number, &resumed, &mut out));
}

fn in_session(seq: u64) -> RetryIdentity {
    RetryIdentity::Session {
        id: SESSION,
        seq: RequestSeq::new(seq),
        done_through: RequestSeq::new(seq - 1),
    }
}

fn acquire(name: &str, wait_ms: u64) -> Acquire {
    Acquire {
        wait_ms,
        holder: Bytes::from_static(b"alice"),
        ..Acquire::of(
            LockSet::one(path(name), Mode::Exclusive),
            Lifetime::Lease { ttl_ms: 10_000 },
        )
    }
}

const PERMITS: Mode = Mode::Permits {
    n: 2,
    capacity: 300,
};

/// Two keys in two modes.
fn two_keys() -> LockSet {
    let part = |name, mode| Part {
        key: path(name),
        mode,
    };
    LockSet::new(alloc::vec![
        part("deploy/prod", Mode::Exclusive),
        part("deploy/test", Mode::Shared),
    ])
    .unwrap()
}

/// Compares the samples with the lines of a golden file.
fn assert_golden(golden: &str, samples: impl Iterator<Item = (&'static str, Bytes)>) {
    let mut found = String::new();
    for (name, bytes) in samples {
        let hex: String = bytes.iter().map(|b| format!("{b:02x}")).collect();
        let _ = writeln!(found, "{name} {hex}");
    }
    let golden: String = golden
        .lines()
        .filter(|line| !line.starts_with('#'))
        .flat_map(|line| [line, "\n"])
        .collect();
    assert!(found == golden, "frozen bytes changed; now:\n{found}");
}
