//! Random steps. They refer to known things by small numbers, so that a step makes sense after any
//! others, even if shrinking removed most of them.

#![expect(
    clippy::disallowed_types,
    reason = "proptest's choices are shared, in here"
)]

mod contention;
mod metadata;
mod recency;
mod sharing;

pub(crate) use recency::Recency;

use core::fmt;
pub(crate) use metadata::{TaintSpec, TaintTarget, WriteSpec};
use proptest::collection::vec;
use proptest::prelude::*;
use recency::{known_lease, known_request};
pub(crate) use sharing::{
    EditSpec, INVALID_SHARING_KINDS, LARGEST_TAG, LONGEST_LEASE, PoolChange, revoked_booking_steps,
    sharing_steps,
};
use tenure_core::base::feature_level::Level;

#[derive(Clone, Debug)]
pub(crate) enum Step {
    Batch {
        gap: TimeGap,
        requests: Vec<TimedRequest>,
    },
    Noop {
        gap: TimeGap,
    },
    Lead {
        gap: TimeGap,
    },
    /// A server continues from a snapshot.
    Restart,
}

/// A request, and until when it may take effect, in nanoseconds after the stamp of its entry.
/// `None` means without limit.
#[derive(Clone, Debug)]
pub(crate) struct TimedRequest {
    pub(crate) spec: RequestSpec,
    pub(crate) until: Option<i64>,
}

/// How the agreed time moves.
#[derive(Clone, Debug)]
pub(crate) enum TimeGap {
    Millis(u64),
    /// To the nth of all future deadlines, or one nanosecond before or after it.
    End {
        nth: u8,
        off: i8,
    },
    /// To the time at which the nth waiting claim, the latest first, has waited for this many
    /// minutes, or one nanosecond before or after it. There priorities tie.
    Waited {
        nth: u8,
        minutes: u8,
        off: i8,
    },
    /// The entry is from an older leader.
    Back(u64),
}

/// The client that sends a request.
#[derive(Clone, Debug)]
pub(crate) enum Sender {
    /// A connection without session or key.
    Anonymous,
    /// A client with an `Idempotency-Key`.
    Named,
    Session {
        nth: u8,
        number: RequestNumber,
    },
}

/// The number of a request in its session.
#[derive(Clone, Debug)]
pub(crate) enum RequestNumber {
    /// The next number. The client has all answers except the last few.
    Next { unconfirmed: u8 },
    /// Too far above the last confirmed one.
    Beyond,
    /// A number whose answer was confirmed.
    Confirmed,
}

#[derive(Clone, Debug)]
pub(crate) enum RequestSpec {
    Acquire(Claim),
    Release {
        sender: Sender,
        grant: u8,
        key: u8,
        all: bool,
    },
    ReleaseAtLeast {
        sender: Sender,
        grant: u8,
        time: u8,
    },
    Adopt {
        sender: Sender,
        grant: u8,
        key: u8,
    },
    /// The holder hands the lock to a waiting client.
    Transfer {
        sender: Sender,
        grant: u8,
        key: u8,
        ticket: u8,
    },
    Renew {
        sender: Sender,
        grant: u8,
        ttl: Option<u8>,
        known_lease: Recency,
    },
    /// Converts some locks of a grant: each key by its index, and a mode as in a claim.
    Convert {
        sender: Sender,
        grant: u8,
        parts: Vec<(u8, u8)>,
        wait: u8,
    },
    /// An operator takes the grant, or revokes it.
    Force {
        sender: Sender,
        grant: u8,
        key: u8,
        after: Option<u8>,
    },
    Cancel {
        sender: Sender,
        ticket: u8,
    },
    /// Withdraws the request with the nth last key. With 0 it is a key that was not used yet.
    Withdraw(u8),
    Confirm {
        ticket: u8,
        by: Server,
    },
    /// The leader ends the present offer to a claim, or one that has ended.
    ExpireOffer {
        ticket: u8,
        is_present_offer: bool,
    },
    /// A server gives the client of an offer time to come back.
    ExtendOffer(u8),
    /// A server lost the client of a claim, for the last request or an earlier one.
    Left {
        ticket: u8,
        by: Server,
        known_request: Recency,
        returns: bool,
    },
    /// A client did not get an answer with a static grant.
    Undelivered {
        answer: u8,
    },
    Open {
        sender: Sender,
        zone: u8,
        ttl: u8,
        name: u8,
        threads: bool,
        grace: Option<u8>,
    },
    KeepAlive {
        session: u8,
        by: Server,
    },
    /// A server lost the connection of a session's client.
    Detach {
        session: u8,
        by: Server,
    },
    Close {
        sender: Sender,
        session: u8,
    },
    /// An operator ends the session.
    Kill {
        sender: Sender,
        session: u8,
    },
    Resize {
        sender: Sender,
        zone: u8,
        key: u8,
        capacity: u8,
    },
    Write(WriteSpec),
    Taint(TaintSpec),
    Edit(EditSpec),
    /// An operator closes or opens the first zone.
    Access(u8),
    /// A storage checks a fence at a gate, or removes the gate.
    Pass {
        sender: Sender,
        grant: u8,
        key: u8,
        fence: u8,
    },
    /// Sends a request again under its name, sometimes with another content.
    Again {
        nth: u8,
        how: RetryKind,
    },
    /// The same bytes are in the log twice.
    Forwarded {
        nth: u8,
    },
    /// An invalid request.
    Wrong {
        sender: Sender,
        kind: u8,
    },
}

/// The server that sends a command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Server {
    pub(crate) node: u8,
    /// How many commands of other servers it is late by.
    pub(crate) late: u8,
}

#[derive(Clone, Debug)]
pub(crate) enum RetryKind {
    Same,
    OtherWait,
    /// The same claim with other alternatives.
    OtherLocks,
    Pool(PoolChange),
    OtherRequest,
}

#[derive(Clone, Debug)]
pub(crate) struct Claim {
    pub(crate) sender: Sender,
    pub(crate) zone: u8,
    pub(crate) parts: Vec<(u8, u8)>,
    pub(crate) life: u8,
    pub(crate) wait: u8,
    pub(crate) reentrant: bool,
    pub(crate) delay: u8,
    pub(crate) priority: u8,
    /// Small numbers mean a claim for any of the locks, and the first one to try.
    pub(crate) any: u8,
    /// Only for a claim for any, like `search`.
    pub(crate) count: Option<u8>,
    pub(crate) search: Option<u64>,
    pub(crate) tolerates: u8,
    /// Small numbers mean an owner.
    pub(crate) owner: u8,
}

/// The number of ways to share a key. The last few do not fit how the key is mostly shared.
pub(crate) const SHARES: u8 = 16;

/// The level of the rules, mostly that of new clusters.
pub(crate) fn level() -> impl Strategy<Value = Level> {
    prop_oneof![1 => Just(Level::FIRST), 1 => Just(Level::IN_TIME), 1 => Just(Level::SENDER_TIME), 1 => Just(Level::VERSION_0_3), 1 => Just(Level::VERSION_0_4), 1 => Just(Level::VERSION_0_5), 3 => Just(Level::LATEST)]
}

/// A history, which begins with a crowd.
pub(crate) fn steps(count: core::ops::Range<usize>) -> impl Strategy<Value = Steps> {
    let all = (
        contention::contention_steps(),
        vec(step(Contention::Usual), count),
    );
    all.prop_map(|(crowd, rest)| Steps(crowd.into_iter().chain(rest).collect()))
}

#[derive(Clone, Copy)]
enum Contention {
    Usual,
    Crowd,
}

impl Contention {
    /// How often steps are drawn that end grants and claims which others could meet.
    const fn end_weight(self, usual: u32) -> u32 {
        match self {
            Self::Usual => usual,
            Self::Crowd => usual.div_ceil(8),
        }
    }
}

/// Steps, printed one on each line.
#[derive(Clone)]
pub(crate) struct Steps(pub(crate) Vec<Step>);

impl fmt::Debug for Steps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|step| write!(f, "\n  {step:?}"))
    }
}

fn step(mood: Contention) -> impl Strategy<Value = Step> {
    let requests = vec(timed_request(mood), 1..4);
    let batch = (gap(mood), requests).prop_map(|(gap, requests)| Step::Batch { gap, requests });
    prop_oneof![
        24 => batch,
        1 => gap(mood).prop_map(|gap| Step::Noop { gap }),
        1 => gap(mood).prop_map(|gap| Step::Lead { gap }),
        1 => Just(Step::Restart),
    ]
}

fn gap(mood: Contention) -> impl Strategy<Value = TimeGap> {
    prop_oneof![
        240 => Just(TimeGap::Millis(0)),
        mood.end_weight(120) => (1u64..700).prop_map(TimeGap::Millis),
        mood.end_weight(60) => (0u8..3, -1i8..2).prop_map(|(nth, off)| TimeGap::End { nth, off }),
        mood.end_weight(8) => (0u8..4, 1u8..4, -1i8..2)
            .prop_map(|(nth, minutes, off)| TimeGap::Waited { nth, minutes, off }),
        12 => (1u64..2000).prop_map(TimeGap::Back),
        mood.end_weight(6) => (1000u64..8000).prop_map(TimeGap::Millis),
        1 => (50_000u64..90_000).prop_map(TimeGap::Millis),
    ]
}

fn sender(mood: Contention) -> impl Strategy<Value = Sender> {
    let number = prop_oneof![
        20 => (0u8..3).prop_map(|unconfirmed| RequestNumber::Next { unconfirmed }),
        1 => Just(RequestNumber::Beyond),
        1 => Just(RequestNumber::Confirmed),
    ];
    let session = (0u8..8, number).prop_map(|(nth, number)| Sender::Session { nth, number });
    // There are few keys, and a key is free again only after some time.
    prop_oneof![
        24 => Just(Sender::Anonymous),
        mood.end_weight(16) => Just(Sender::Named),
        48 => session,
    ]
}

fn timed_request(mood: Contention) -> impl Strategy<Value = TimedRequest> {
    let until = prop_oneof![
        12 => Just(None),
        6 => Just(Some(1_000_000_000)),
        2 => (-1i64..2).prop_map(Some),
    ];
    (request(mood), until).prop_map(|(spec, until)| TimedRequest { spec, until })
}

/// The boxes keep what is drawn off the stack, where unoptimized builds have too little room for it.
fn request(mood: Contention) -> impl Strategy<Value = RequestSpec> {
    prop_oneof![
        50 => acquiring_request(mood).boxed(),
        mood.end_weight(20) => sustaining_request(mood).boxed(),
        mood.end_weight(24) => ending_request(mood).boxed(),
        7 => metadata::taint_spec(mood).prop_map(RequestSpec::Taint).boxed(),
    ]
}

/// Requests of clients that want a lock and meet others.
fn acquiring_request(mood: Contention) -> impl Strategy<Value = RequestSpec> {
    prop_oneof![
        20 => claim(mood).prop_map(RequestSpec::Acquire),
        8 => (sender(mood), 0u8..8, 0u8..8, 0u8..6)
            .prop_map(|(sender, grant, key, ticket)| RequestSpec::Transfer { sender, grant, key, ticket }),
        10 => (sender(mood), 0u8..8, vec((0u8..5, 0u8..SHARES), 1..4), 0u8..8)
            .prop_map(|(sender, grant, parts, wait)| RequestSpec::Convert { sender, grant, parts, wait }),
        6 => (0u8..6, server()).prop_map(|(ticket, by)| RequestSpec::Confirm { ticket, by }),
        5 => (0u8..6, proptest::bool::weighted(0.8))
            .prop_map(|(ticket, is_present_offer)| RequestSpec::ExpireOffer { ticket, is_present_offer }),
        7 => (0u8..8, retry_kind()).prop_map(|(nth, how)| RequestSpec::Again { nth, how }),
        2 => (0u8..6).prop_map(|nth| RequestSpec::Forwarded { nth }),
    ]
}

fn sustaining_request(mood: Contention) -> impl Strategy<Value = RequestSpec> {
    prop_oneof![
        4 => (sender(mood), 0u8..8, proptest::option::of(0u8..4), known_lease())
            .prop_map(|(sender, grant, ttl, known_lease)| RequestSpec::Renew { sender, grant, ttl, known_lease }),
        3 => open(mood),
        3 => (sender(mood), 0u8..8, 0u8..8).prop_map(|(sender, grant, key)| RequestSpec::Adopt { sender, grant, key }),
        8 => (0u8..8, server()).prop_map(|(session, by)| RequestSpec::KeepAlive { session, by }),
        4 => (0u8..8, server()).prop_map(|(session, by)| RequestSpec::Detach { session, by }),
        6 => metadata::write_spec(mood).prop_map(RequestSpec::Write),
        4 => (sender(mood), 0u8..8, 0u8..8, 0u8..12)
            .prop_map(|(sender, grant, key, fence)| RequestSpec::Pass { sender, grant, key, fence }),
        mood.end_weight(2) => (0u8..10).prop_map(RequestSpec::Access),
        1 => (sender(mood), 0u8..INVALID_KINDS).prop_map(|(sender, what)| RequestSpec::Wrong { sender, kind: what }),
    ]
}

fn open(mood: Contention) -> impl Strategy<Value = RequestSpec> {
    let kind = (any::<bool>(), proptest::option::of(0u8..3));
    (sender(mood), 0u8..ZONES, 0u8..5, 0u8..4, kind).prop_map(
        |(sender, zone, ttl, name, (threads, grace))| RequestSpec::Open {
            sender,
            zone,
            ttl,
            name,
            threads,
            grace,
        },
    )
}

/// Mostly one of two servers, and in time.
fn server() -> impl Strategy<Value = Server> {
    let node = prop_oneof![8 => 1u8..3, 1 => Just(3)];
    let late = prop_oneof![3 => Just(0), 1 => 1..LATE];
    (node, late).prop_map(|(node, late)| Server { node, late })
}

/// Requests that make room for others.
fn ending_request(mood: Contention) -> impl Strategy<Value = RequestSpec> {
    prop_oneof![
        8 => (sender(mood), 0u8..8, 0u8..8, any::<bool>())
            .prop_map(|(sender, grant, key, all)| RequestSpec::Release { sender, grant, key, all }),
        4 => (sender(mood), 0u8..8, 0u8..6)
            .prop_map(|(sender, grant, time)| RequestSpec::ReleaseAtLeast { sender, grant, time }),
        9 => (sender(mood), 0u8..8, 0u8..8, proptest::option::of(0u8..6))
            .prop_map(|(sender, grant, key, after)| RequestSpec::Force { sender, grant, key, after }),
        3 => (sender(mood), 0u8..6).prop_map(|(sender, ticket)| RequestSpec::Cancel { sender, ticket }),
        2 => (0u8..6).prop_map(RequestSpec::Withdraw),
        8 => (0u8..6, server(), known_request(), any::<bool>())
            .prop_map(|(ticket, by, known_request, returns)| RequestSpec::Left { ticket, by, known_request, returns }),
        4 => (0u8..4).prop_map(|answer| RequestSpec::Undelivered { answer }),
        1 => (sender(mood), 0u8..8).prop_map(|(sender, session)| RequestSpec::Close { sender, session }),
        1 => (sender(mood), 0u8..8).prop_map(|(sender, session)| RequestSpec::Kill { sender, session }),
        2 => (sender(mood), 0u8..ZONES, 0u8..8, 1u8..5)
            .prop_map(|(sender, zone, key, capacity)| RequestSpec::Resize { sender, zone, key, capacity }),
    ]
}

/// Drawn numbers of zones are below this. Few mean the second zone, and fewer one for which there
/// is no room.
const ZONES: u8 = 40;

/// The number of invalid requests.
pub(crate) const INVALID_KINDS: u8 = 23;

/// Commands of servers are less late than this.
pub(crate) const LATE: u8 = 8;

fn retry_kind() -> impl Strategy<Value = RetryKind> {
    prop_oneof![
        4 => Just(RetryKind::Same),
        1 => Just(RetryKind::OtherWait),
        1 => Just(RetryKind::OtherLocks),
        1 => Just(RetryKind::OtherRequest),
    ]
}

fn claim(mood: Contention) -> impl Strategy<Value = Claim> {
    let parts = vec((0u8..4, 0u8..SHARES), 1..4);
    // In a crowd all clients wait, and keep their locks as long as their sessions last.
    let (life, wait) = match mood {
        Contention::Usual => (0u8..6, 0u8..8),
        Contention::Crowd => (3..6, 5..8),
    };
    // Few claims are static with an end.
    let life = prop_oneof![16 => life, 1 => 6u8..9];
    let times = (life, wait, 0u8..30, 0u8..12);
    let kind = (any::<bool>(), 0u8..18, 0u8..8, 0u8..10);
    (sender(mood), 0u8..ZONES, parts, times, kind).prop_map(
        |(
            sender,
            zone,
            parts,
            (life, wait, delay, priority),
            (reentrant, any, tolerates, owner),
        )| Claim {
            sender,
            zone,
            parts,
            life,
            wait,
            reentrant,
            delay,
            priority,
            any,
            count: None,
            search: None,
            tolerates,
            owner,
        },
    )
}
