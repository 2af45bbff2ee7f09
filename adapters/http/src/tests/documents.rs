//! The content of documents, and the status of each error.

use super::test_server::{bytes_of, token};
use crate::handlers::lock_bodies::{self, LocksBody, ReleasedBody, RenewedBody, WrittenBody};
use crate::handlers::{cluster, health};
use crate::request::cursor::CursorCodec;
use crate::response::json_document::json_ok_at_slot;
use crate::response::problem::{Problem, http_status};
use crate::transport::body::Response;
use bytes::Bytes;
use std::fmt::Write;
use tenure_core::base::ids::{
    ClusterId, Fence, NodeId, SessionId, Slot, TicketId, Version, ZoneId,
};
use tenure_core::base::token::TokenText;
use tenure_core::config::{Config, Role};
use tenure_core::node::output::{Failure, LogPoint, NotReady, QueryResult, Reply, ServerList};
use tenure_core::protocol::answer::{Blocker, Grant, Refusal, Table};
use tenure_core::protocol::command::{Lifetime, Mode};
use tenure_core::protocol::key::{Key, Value};
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::{HolderView, LockView, MetadataView, Order, Page, WaiterView};
use tenure_core::wire::codes;
use tenure_rt::block_on;

const GOLDEN: &str = include_str!("../../../../tests/vectors/http.txt");
const SLOT: Slot = Slot::new(42);

fn grant() -> Grant {
    Grant {
        zone: ZoneId::new(0),
        parts: LockSet::one(
            Key::from_path("deploy/prod").expect("it is a path"),
            Mode::Exclusive,
        ),
        fence: Fence::new(1_843_000_000_000_017),
        life: Lifetime::Lease { ttl_ms: 60_000 },
        session: None,
        holder: Bytes::from_static(b"alice"),
        remaining_ms: Some(60_000),
        replayed: false,
        entered: 0,
        delay_ms: 0,
    }
}

fn blocker() -> Blocker {
    Blocker {
        holder: Bytes::from_static(b"alice \"\xff\""),
        fence: Fence::new(17),
        mode: Mode::Shared,
        delay_ms: None,
    }
}

/// A lock that its holder lost a moment ago.
fn lost_lock() -> LockView {
    let lost = Blocker {
        delay_ms: Some(9_000),
        ..blocker()
    };
    LockView {
        holders: vec![],
        delays: vec![lost],
        ..view()
    }
}

/// A lock with a value that its holder wrote.
fn lock_with_value(value: Bytes) -> LockView {
    let metadata = MetadataView {
        version: Version::new(4097),
        value,
        fence: Fence::new(17),
        gate: Fence::default(),
        labels: Tags::of(&[("kind", Value::String("gpu".into()))]).expect("they are pairs"),
        taints: Tags::NONE,
    };
    LockView {
        card: Some(metadata),
        ..view()
    }
}

fn view() -> LockView {
    let pairs = [
        ("env", Value::String("prod".into())),
        ("shard", Value::U8(5)),
    ];
    LockView {
        key: Key::from_pairs(&pairs).expect("they are pairs"),
        holders: vec![HolderView {
            user: Bytes::new(),
            owner: Bytes::new(),
            revoked_ms: None,
            holder: Bytes::from_static(b"alice"),
            mode: Mode::Exclusive,
            fence: Fence::new(17),
            session: Some(SessionId::new(0xabc)),
            held_ms: 20_000,
            remaining_ms: None,
            entered: 0,
            others: vec![],
        }],
        delays: vec![],
        waiters: vec![WaiterView {
            holder: Bytes::from_static(b"bob"),
            mode: Mode::Shared,
            ticket: TicketId::new(u64::MAX),
            waiting_ms: 6_000,
            priority: 0,
            is_tainted: false,
        }],
        waiting: 1,
        card: None,
        tainted_prefix: None,
    }
}

fn token_text() -> TokenText {
    TokenText {
        fence: grant().fence,
        token: token(0xab),
        key: None,
    }
}

fn granted() -> Vec<(&'static str, Response)> {
    let fixed = Grant {
        life: Lifetime::Static,
        remaining_ms: None,
        ..grant()
    };
    let ends = Grant {
        remaining_ms: Some(604_800_000),
        ..fixed.clone()
    };
    let replayed = Grant {
        replayed: true,
        remaining_ms: Some(41_000),
        ..grant()
    };
    let entered = Grant {
        life: Lifetime::Session,
        session: Some(SessionId::new(0xabc)),
        entered: 2,
        ..grant()
    };
    vec![
        (
            "granted",
            lock_bodies::grant_response(&lock_bodies::GrantBody::of(&grant(), &token_text()), SLOT),
        ),
        (
            "granted, to a session",
            lock_bodies::grant_response(&lock_bodies::GrantBody::of(&entered, &token_text()), SLOT),
        ),
        (
            "granted, static",
            lock_bodies::grant_response(&lock_bodies::GrantBody::of(&fixed, &token_text()), SLOT),
        ),
        (
            "granted, to an end",
            lock_bodies::grant_response(&lock_bodies::GrantBody::of(&ends, &token_text()), SLOT),
        ),
        (
            "granted, replayed",
            lock_bodies::grant_response(
                &lock_bodies::GrantBody::of(&replayed, &token_text()),
                SLOT,
            ),
        ),
    ]
}

#[expect(clippy::too_many_lines, reason = "one row for each answer")]
fn successes() -> Vec<(&'static str, Response)> {
    let (key, fence) = (grant().key().clone(), Fence::new(17));
    let servers = Reply::Read(
        LogPoint {
            slot: SLOT,
            ..LogPoint::default()
        },
        QueryResult::Servers(ServerList {
            nodes: vec![NodeId::new(1), NodeId::new(2)],
            leader: Some(NodeId::new(2)),
            digest: 0xab,
        }),
    );
    let page = |more| Page {
        locks: vec![view()],
        more,
    };
    let by_keys = Order::default();
    let config = super::test_server::config(2);
    let response = cluster::servers_response(&config, servers).expect("they are servers");
    let others = [
        (
            "accepted",
            lock_bodies::ticket_response(TicketId::new(7), Some(3), true, None, SLOT),
        ),
        (
            "accepted, offered",
            lock_bodies::ticket_response(TicketId::new(7), None, false, None, SLOT),
        ),
        (
            "renewed",
            json_ok_at_slot(
                SLOT,
                &RenewedBody::of(&key, fence, 60_000, None, None, None, Vec::new()),
            ),
        ),
        (
            "released",
            json_ok_at_slot(SLOT, &ReleasedBody::of(&key, fence, false, 0)),
        ),
        (
            "left once",
            json_ok_at_slot(SLOT, &ReleasedBody::of(&key, fence, false, 1)),
        ),
        ("lock", lock_bodies::lock_state_response(&view(), &[], SLOT)),
        (
            "lock, lost",
            lock_bodies::lock_state_response(&lost_lock(), &[], SLOT),
        ),
        (
            "lock, written",
            lock_bodies::lock_state_response(&lock_with_value("10.0.0.7".into()), &[], SLOT),
        ),
        (
            "lock, written in no text",
            lock_bodies::lock_state_response(
                &lock_with_value(Bytes::from_static(b"\xff\0")),
                &[],
                SLOT,
            ),
        ),
        (
            "written",
            json_ok_at_slot(SLOT, &WrittenBody::of(&key, Version::new(4097))),
        ),
        (
            "locks",
            json_ok_at_slot(SLOT, &LocksBody::of(&page(false), &by_keys, &cursors())),
        ),
        (
            "locks, more",
            json_ok_at_slot(SLOT, &LocksBody::of(&page(true), &by_keys, &cursors())),
        ),
        ("cluster", response),
        ("healthy", health::healthy_response()),
        ("ready", health::ready_response(SLOT)),
    ];
    granted().into_iter().chain(others).collect()
}

fn cursors() -> CursorCodec {
    let request = http::Request::get("/v1/locks?limit=1").body(());
    let (head, ()) = request.expect("it is one").into_parts();
    CursorCodec::from_request("0".to_owned(), &head, &[]).expect("it asks for what there is")
}

fn problems() -> Vec<(&'static str, Problem)> {
    let by = vec![blocker()];
    let held = Refusal::Held { by: by.clone() };
    let ended = Refusal::WaitTimeout { by };
    let known = ["holder", "ttl"];
    vec![
        ("held", Problem::from_refusal(held, None, SLOT)),
        (
            "wait timed out",
            Problem::from_refusal(ended, Some(2), SLOT),
        ),
        ("busy", Problem::from_failure(&Failure::Busy)),
        ("unknown", Problem::from_failure(&Failure::Unknown)),
        ("bad value", Problem::bad_value("ttl", "no duration")),
        ("unknown field", Problem::unknown_field("hodler", &known)),
    ]
}

#[test]
fn documents_are_for_ever() {
    let written = block_on(async {
        let mut written = String::new();
        let problems = problems().into_iter();
        let problems = problems.map(|(name, problem)| (name, problem.into_response()));
        for (name, response) in successes().into_iter().chain(problems) {
            let (head, body) = response.into_parts();
            let bytes = bytes_of(body).await;
            let text = String::from_utf8(bytes.to_vec()).expect("documents are UTF-8");
            writeln!(written, "# {name}\n{}", head.status.as_u16()).expect("it is a string");
            for (name, value) in &head.headers {
                let value = value.to_str().expect("headers are text");
                writeln!(written, "{name}: {value}").expect("it is a string");
            }
            writeln!(written, "{text}").expect("it is a string");
        }
        written
    });
    let written = written.expect("the runtime starts");
    assert_eq!(
        written.trim_end(),
        GOLDEN.trim_end(),
        "documents changed:\n{written}"
    );
}

#[test]
fn the_cluster_tells_which_server_takes_no_clients() {
    let mut members = super::test_server::config(3).members().to_vec();
    members[2].role = Role::QuorumOnly;
    let nodes = members.iter().map(|member| member.node).collect();
    let config = Config::new(ClusterId([7; 16]), NodeId::new(1), members);
    let reply = Reply::Read(
        LogPoint {
            slot: Slot::new(1),
            ..LogPoint::default()
        },
        QueryResult::Servers(ServerList {
            nodes,
            leader: None,
            digest: 0,
        }),
    );
    let response = cluster::servers_response(&config.expect("it is a cluster"), reply);
    let body = response.expect("they are servers").into_body();
    let bytes = block_on(bytes_of(body)).expect("the runtime starts");
    let json: serde_json::Value = serde_json::from_slice(&bytes).expect("it is JSON");
    assert_eq!(json["servers"][2]["role"], "quorum-only");
}

/// The status of a code in the table of the manual: `| status | codes | …`.
fn documented_status(code: &str) -> Option<u16> {
    let quoted = format!("`{code}`");
    super::manual::read_page("docs/reference/http.md")
        .lines()
        .find_map(|line| {
            let mut cells = line.strip_prefix("| ")?.split('|');
            let status = cells.next()?.trim().parse().ok()?;
            cells.next()?.contains(&quoted).then_some(status)
        })
}

#[test]
fn every_refusal_and_failure_has_the_status_that_the_manual_says() {
    let refusals = [
        Refusal::Held { by: Vec::new() },
        Refusal::WaitTimeout { by: Vec::new() },
        Refusal::Cancelled,
        Refusal::NotHeld,
        Refusal::Over,
        Refusal::NotLeased,
        Refusal::ZoneClosed,
        Refusal::FenceBehind {
            gate: Fence::new(8),
        },
        Refusal::NoSuchTicket,
        Refusal::SessionGone,
        Refusal::NoSuchSession,
        Refusal::IdentifierInUse,
        Refusal::SessionBusy,
        Refusal::Forgotten,
        Refusal::RequestIdReused,
        Refusal::Quota { what: Table::Locks },
        Refusal::Invalid { what: "" },
    ];
    for refusal in refusals {
        let code = codes::of_refusal(&refusal);
        let response = Problem::from_refusal(refusal, None, SLOT).into_response();
        let status = response.status().as_u16();
        assert_eq!(documented_status(code.name), Some(status), "{}", code.name);
        assert_eq!(response.headers()["lock-index"], "42");
        assert_ne!(status, 408, "proxies try it again");
    }
    let failures = [
        Failure::Busy,
        Failure::DiskFull,
        Failure::TooFast,
        Failure::NoQuorum,
        Failure::NotReady(NotReady::Draining),
        Failure::Unknown,
        Failure::BadProof,
        Failure::Invalid(""),
    ];
    for failure in failures {
        let code = codes::of_failure(&failure);
        let status = Problem::from_failure(&failure)
            .into_response()
            .status()
            .as_u16();
        assert_eq!(documented_status(code.name), Some(status), "{}", code.name);
    }
}

#[test]
fn every_code_that_http_says_is_in_the_manual() {
    for code in codes::ALL {
        let Some(documented) = documented_status(code.name) else {
            let native_only = code.number > 300;
            assert!(
                native_only,
                "{} is not in docs/reference/http.md",
                code.name
            );
            continue;
        };
        // This is the only code with several statuses. They show which part was too long.
        if *code != codes::TOO_LONG {
            assert_eq!(http_status(*code).as_u16(), documented, "{}", code.name);
        }
    }
}
