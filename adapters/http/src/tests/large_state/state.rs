//! The large state, and the requests that make it.

use super::rig::Rig;
use super::{Cost, SIZE};
use bytes::Bytes;
use std::num::NonZeroU32;
use std::ops::Range;
use tenure_core::base::ids::{RequestSeq, SessionId, TicketId, TraceId, ZoneId};
use tenure_core::config::{Change, KeyHash, Principal, Right, UserQuota, Verb};
use tenure_core::node::NodeLimits;
use tenure_core::node::input::{Admin, ClientRequest, Proof, Request, RequestTiming, Token};
use tenure_core::node::output::Reply;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Acquire, Configure, Lifetime, Mode, RetryIdentity, Write};
use tenure_core::protocol::key::{Key, parse_pattern};
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::Group;

/// Nothing ends by itself during the test.
pub(super) const LONG_MS: u64 = 3_600_000;
const LEASE: Lifetime = Lifetime::Lease { ttl_ms: LONG_MS };

/// | records | |
/// |---|---|
/// | locks | a tenth in one session, a tenth named by pairs, the others by paths |
/// | holders | a twentieth as many on one lock for limits, older than the limit `pool` |
/// | waiters | half for `busy`, a quarter of the user `batch` for a lock each, a quarter behind the limit `tenant` |
/// | channels of `jobs` | a third each behind `tenant`, tainted, and with `host="down"` |
/// | limits | half are overrides of `repo` |
pub(super) struct LargeState {
    pub(super) rig: Rig,
    /// The session with many locks, and its secret.
    pub(super) session: (SessionId, Token),
    /// The grant of `busy`.
    pub(super) busy: Proof,
    /// The last claim in the queue of `busy`.
    pub(super) ticket: TicketId,
    /// The connections on which the user `batch` waits.
    pub(super) batch: Range<u64>,
    /// Those of the claims behind the limit `tenant`.
    pub(super) limited: Range<u64>,
}

pub(super) fn key(text: &str) -> Key {
    Key::from_text(text).expect("it is a key")
}

pub(super) fn request(request: ClientRequest) -> Request {
    Request {
        zone: ZoneId::default(),
        principal: Principal::Local,
        on_behalf_of: None,
        client: RetryIdentity::None,
        trace: TraceId::default(),
        from: None,
        claimant: None,
        timing: RequestTiming::default(),
        body: request,
    }
}

pub(super) fn claim_of(parts: LockSet, wait_ms: u64) -> ClientRequest {
    let claim = Acquire::of(parts, LEASE);
    ClientRequest::Acquire(Acquire { wait_ms, ..claim })
}

pub(super) fn claim(name: &str, mode: Mode, wait_ms: u64) -> ClientRequest {
    claim_of(LockSet::one(key(name), mode), wait_ms)
}

/// A claim for the limits that apply to these pairs.
pub(super) fn limited(pairs: &str, wait_ms: u64) -> ClientRequest {
    claim(&format!("{{_limits=1u32, {pairs}}}"), Mode::Shared, wait_ms)
}

pub(super) fn open_session(identifier: String) -> ClientRequest {
    ClientRequest::OpenSession {
        ttl_ms: LONG_MS,
        identifier: identifier.into(),
        threads: true,
        grace_ms: None,
    }
}

pub(super) fn push(queue: &str, pairs: &str) -> ClientRequest {
    ClientRequest::Push {
        channel: key(&format!("{{_queue=\"{queue}\", {pairs}}}")),
        data: Bytes::new(),
        replace: false,
        delay_ms: 0,
        priority: 0,
        attempts: 1,
        retries_last: false,
    }
}

pub(super) fn taint(key: Key) -> ClientRequest {
    let taints = Some(Tags::from_text("{frozen=1u8}").expect("they are tags"));
    let write = Box::new(Write {
        taints,
        ..Write::on(key)
    });
    ClientRequest::Write { write, proof: None }
}

pub(super) fn set_limit(name: String, group: &str) -> ClientRequest {
    let (group, max) = (Group::from_text(group).expect("it is a group"), Some(1));
    ClientRequest::SetLimit { name, group, max }
}

pub(super) fn answer(reply: &Reply) -> &Answer {
    let Reply::Decided { answer, .. } = reply else {
        panic!("no answer of the log: {reply:?}");
    };
    answer
}

pub(super) fn proof(reply: &Reply) -> Proof {
    match (answer(reply), reply) {
        (
            Answer::Granted(grant),
            Reply::Decided {
                token: Some(token), ..
            },
        ) => Proof::of(grant, *token),
        _ => panic!("no grant: {reply:?}"),
    }
}

pub(super) fn ticket(reply: &Reply) -> TicketId {
    let Answer::Queued { ticket, .. } = answer(reply) else {
        panic!("no ticket: {reply:?}");
    };
    *ticket
}

pub(super) fn session(reply: &Reply) -> (SessionId, Token) {
    match (answer(reply), reply) {
        (
            Answer::SessionOpened { session, .. },
            Reply::Decided {
                token: Some(secret),
                ..
            },
        ) => (*session, *secret),
        _ => panic!("no session: {reply:?}"),
    }
}

impl Rig {
    /// Sends so many requests in batches. Each must succeed. Returns the last reply.
    fn fill_by(&mut self, count: usize, batch: usize, make: impl Fn(usize) -> Request) -> Reply {
        let mut replies = Vec::new();
        for first in (0..count).step_by(batch) {
            replies = self.request_all((first..count.min(first + batch)).map(&make).collect());
            for reply in &replies {
                assert!(!matches!(answer(reply), Answer::Refused(_)), "{reply:?}");
            }
        }
        replies.pop().expect("there is one")
    }

    pub(super) fn fill(&mut self, count: usize, build: impl Fn(usize) -> ClientRequest) -> Reply {
        self.fill_by(count, SIZE.crowd, |n| request(build(n)))
    }

    pub(super) fn configure(&mut self, change: &Change) {
        let expect = self.machine().shared_config().version().change;
        self.fill(1, |_| {
            let (by, change) = (String::new(), change.clone());
            ClientRequest::Admin(Admin::Configure(Configure { expect, by, change }))
        });
    }

    fn fill_session(&mut self, id: SessionId) {
        const BATCH: usize = 100;
        self.fill_by(SIZE.locks / 10, BATCH, |n| {
            let parts = LockSet::one(key(&format!("held/{n}")), Mode::Exclusive);
            let client = RetryIdentity::Session {
                id,
                seq: RequestSeq::new(n as u64 + 1),
                done_through: RequestSeq::new((n - n % BATCH) as u64),
            };
            let claim = ClientRequest::Acquire(Acquire::of(parts, Lifetime::Session));
            Request {
                client,
                ..request(claim)
            }
        });
    }

    fn fill_limits(&mut self) {
        self.fill(SIZE.locks / 20, |_| limited("pool=1u8", 0));
        for name in ["pool", "tenant", "repo"] {
            self.fill(1, |_| set_limit(name.into(), name));
        }
        self.fill(SIZE.limits / 2, |n| {
            set_limit(format!("l{n}"), &format!("l={n}u32"))
        });
        self.fill(SIZE.limits / 2, |n| {
            set_limit(format!("repo/{n}"), &format!("repo={n}u32"))
        });
        self.fill(1, |_| limited("tenant=1u8", 0));
    }

    fn fill_channels(&mut self) {
        let third = SIZE.channels.div_ceil(3);
        self.fill(third, |n| {
            taint(key(&format!(
                "{{_queue=\"jobs\", host=\"tainted\", n={n}u32}}"
            )))
        });
        for pairs in [
            "host=\"up\", tenant=1u8",
            "host=\"tainted\"",
            "host=\"down\"",
        ] {
            self.fill(third, |n| push("jobs", &format!("{pairs}, n={n}u32")));
        }
        self.fill(SIZE.channels / 10, |n| push(&format!("q{n}"), "n=1u8"));
    }
}

/// | user | may |
/// |---|---|
/// | `ci` | take the locks of the large session |
/// | `ops` | force those, by another pattern |
/// | `batch` | take the locks that are named by paths |
const USERS: [(&str, Verb, &str); 3] = [
    ("ci", Verb::Lock, "held/*"),
    ("ops", Verb::Force, "h*"),
    ("batch", Verb::Lock, "path/*"),
];

fn add_user(user: &str, verb: Verb, locks: &str) -> Change {
    Change::ApiKey {
        user: user.into(),
        hash: KeyHash::of(user),
        ttl_ms: LONG_MS,
        is_only: false,
        right: Some(Right {
            verb,
            locks: parse_pattern(locks).expect("it is a pattern"),
            zone: Some(ZoneId::default()),
            quota: UserQuota::NONE,
        }),
    }
}

pub(super) fn request_as(user: &str, body: ClientRequest) -> Request {
    Request {
        principal: Principal::Key(KeyHash::of(user)),
        ..request(body)
    }
}

/// A keep-alive of the user `ci`.
pub(super) fn keep_alive_as_user(session: SessionId) -> Request {
    request_as("ci", ClientRequest::KeepAlive { session })
}

impl LargeState {
    pub(super) fn new() -> Self {
        let mut limits = NodeLimits::default();
        // The test adds items to a queue of the largest size.
        limits.machine.queue_items *= 2;
        let mut rig = Rig::new(limits);
        for (user, verb, locks) in USERS {
            rig.configure(&add_user(user, verb, locks));
        }
        rig.fill_limits();
        let session = session(&rig.fill(1, |_| open_session("owner".into())));
        rig.fill_session(session.0);
        rig.fill(SIZE.waiters / 10, |n| open_session(format!("host-{n}")));
        let path = |n, wait_ms| claim(&format!("path/{n}"), Mode::Exclusive, wait_ms);
        rig.fill(SIZE.locks / 10 * 8, |n| path(n, 0));
        rig.fill(SIZE.locks / 10, |n| {
            claim(&format!("{{n={n}u32}}"), Mode::Exclusive, 0)
        });
        rig.fill_channels();
        let busy = proof(&rig.fill(1, |_| claim("busy", Mode::Exclusive, 0)));
        let ticket = ticket(&rig.fill(SIZE.waiters / 2, |_| claim("busy", Mode::Shared, LONG_MS)));
        let first = rig.next_conn();
        rig.fill_by(SIZE.waiters / 4, SIZE.crowd, |n| {
            request_as("batch", path(n, LONG_MS))
        });
        let batch = first..rig.next_conn();
        rig.fill(SIZE.waiters / 4, |_| limited("tenant=1u8", LONG_MS));
        let limited = batch.end..rig.next_conn();
        // With a rate, a server searches its pending commands for an earlier copy of each claim.
        let (name, rate) = ("default".into(), NonZeroU32::new(1_000_000));
        rig.configure(&Change::Rate { name, rate });
        rig.check("building the state", Cost::Sliced, SIZE.crowd);
        rig.fill_by(SIZE.crowd, SIZE.crowd, |_| keep_alive_as_user(session.0));
        rig.check(
            "the first keep-alive under new rights",
            Cost::Sliced,
            SIZE.crowd,
        );
        let machine = rig.machine();
        assert!(machine.locks_len() >= SIZE.locks && machine.tickets_len() == SIZE.waiters);
        assert!(machine.items_len() >= SIZE.channels && machine.limits_len() >= SIZE.limits);
        Self {
            rig,
            session,
            busy,
            ticket,
            batch,
            limited,
        }
    }
}
