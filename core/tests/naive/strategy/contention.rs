//! The beginning of a history: clients with one thread come, and soon wait for each other.

use super::{
    Claim, Contention, Recency, RequestNumber, RequestSpec, Sender, Server, Step, TaintSpec,
    TaintTarget, TimeGap, TimedRequest, server, step,
};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

/// The longest crowd. Later all its clients wait.
const CROWD: usize = 30;

/// Mostly nothing ends and no time passes.
pub(super) fn contention_steps() -> impl Strategy<Value = Vec<Step>> {
    let knot = prop_oneof![
        12 => deadlock_steps(),
        3 => queued_reentry_steps(),
        2 => shrinking_capacity_steps(),
        3 => return_into_deadlock_steps(),
        8 => tainted_pool_steps().boxed(),
    ];
    let crowd = (option::of(knot), vec(step(Contention::Crowd), 0..CROWD));
    let some = crowd.prop_map(|(knot, rest)| {
        let come = batch((1..4).map(|name| open(name, false)).collect());
        let knot = knot.into_iter().flatten();
        [come].into_iter().chain(knot).chain(rest).collect()
    });
    prop_oneof![1 => Just(Vec::new()), 9 => some]
}

/// A client has a lock and waits for another one. Then another client requests both. It may be
/// ahead of the first one in that queue, by a priority or by a conversion.
fn deadlock_steps() -> impl Strategy<Value = Vec<Step>> {
    let locks = prop_oneof![Just((0u8, 1u8)), Just((1, 0)), Just((3, 0)), Just((1, 3))];
    let late = prop_oneof![2 => Just(Sender::Anonymous), 1 => (1u8..4).prop_map(session)];
    let shares = (0u8..NONE, 0u8..NONE);
    (locks, late, shares, 0u8..NONE, any::<bool>()).prop_map(
        |((first, second), sender, shares, priority, converts)| {
            let one = || session(0);
            let both = |(a, b)| vec![(first, a), (second, b)];
            let last = if converts {
                RequestSpec::Convert {
                    sender: sender.clone(),
                    grant: 0,
                    parts: vec![(0, shares.0), (1, shares.1)],
                    wait: LONG,
                }
            } else {
                claim(sender.clone(), both(shares), priority)
            };
            let specs = [
                claim(one(), vec![(first, SHARED)], NONE),
                claim(sender, both((SHARED, SHARED)), NONE),
                claim(one(), vec![(second, EXCLUSIVE)], NONE),
                last,
            ];
            specs.into_iter().map(|spec| batch(vec![spec])).collect()
        },
    )
}

/// A client with several threads waits twice for a lock. After its first grant, the second claim
/// enters it, or is refused.
fn queued_reentry_steps() -> impl Strategy<Value = Vec<Step>> {
    let share = || prop_oneof![Just(EXCLUSIVE), Just(SHARED)];
    (share(), share()).prop_map(|(first, second)| {
        let mine = |share| match claim(session(0), vec![(0, share)], NONE) {
            RequestSpec::Acquire(claim) => RequestSpec::Acquire(Claim {
                reentrant: true,
                ..claim
            }),
            other => other,
        };
        let specs = [
            open(0, true),
            claim(session(1), vec![(0, EXCLUSIVE)], NONE),
            mine(first),
            mine(second),
            RequestSpec::Release {
                sender: session(1),
                grant: 0,
                key: 0,
                all: true,
            },
        ];
        specs.into_iter().map(|spec| batch(vec![spec])).collect()
    })
}

/// Two holders of one permit wait for a second one. Then there are fewer permits, and each waits
/// for the other.
fn shrinking_capacity_steps() -> impl Strategy<Value = Vec<Step>> {
    let more = |grant| RequestSpec::Convert {
        sender: Sender::Anonymous,
        grant,
        parts: vec![(0, 1)],
        wait: LONG,
    };
    let one = || claim(Sender::Anonymous, vec![(2, 0)], NONE);
    let fewer = RequestSpec::Resize {
        sender: Sender::Anonymous,
        zone: 0,
        key: 0,
        capacity: 2,
    };
    let specs = [one(), one(), one(), more(0), more(1), fewer];
    let steps: Vec<Step> = specs.into_iter().map(|spec| batch(vec![spec])).collect();
    Just(steps)
}

/// A claim for two locks is set aside by a taint of the second. The holder of the first one tolerates the
/// taint, and waits ahead of it. When the taint is removed, the claim would close a cycle at its old turn.
fn return_into_deadlock_steps() -> impl Strategy<Value = Vec<Step>> {
    let sender = prop_oneof![Just(Sender::Anonymous), Just(session(2))];
    (sender, 0u8..NONE).prop_map(|(sender, priority)| {
        let tolerant = Claim {
            tolerates: TAINT,
            ..plain_claim(session(0), vec![(1, EXCLUSIVE)])
        };
        let specs = [
            claim(session(0), vec![(0, EXCLUSIVE)], NONE),
            claim(session(1), vec![(1, EXCLUSIVE)], NONE),
            claim(sender, vec![(0, EXCLUSIVE), (1, EXCLUSIVE)], priority),
            taint(TaintTarget::Lock(1), TAINT),
            RequestSpec::Acquire(tolerant),
            taint(TaintTarget::Lock(1), 0),
        ];
        specs.into_iter().map(|spec| batch(vec![spec])).collect()
    })
}

/// The locks of a pool are held, and claims wait for any of them. Locks become free while taints come and
/// go.
fn tainted_pool_steps() -> impl Strategy<Value = Vec<Step>> {
    let request = prop_oneof![
        4 => pool_claim(),
        4 => (pool_taint_target(), 1u8..3).prop_map(|(target, taints)| taint(target, taints)),
        4 => (0u8..4).prop_map(|nth| taint(TaintTarget::Tainted(nth), 0)),
        3 => (0u8..3).prop_map(|grant| RequestSpec::Release { sender: Sender::Anonymous, grant, key: 0, all: true }),
        1 => (0u8..2, server()).prop_map(|(ticket, by)| RequestSpec::Confirm { ticket, by }),
        1 => (0u8..3, server(), any::<bool>())
            .prop_map(|(ticket, by, returns)| RequestSpec::Left { ticket, by, known_request: Recency::Unknown, returns }),
        1 => (0u8..3, 0u8..3)
            .prop_map(|(grant, ticket)| RequestSpec::Transfer { sender: Sender::Anonymous, grant, key: 0, ticket }),
    ].boxed();
    // The shortest wait ends during an offer.
    let gap = prop_oneof![8 => Just(0), 1 => Just(400)];
    let requests = prop_oneof![
        8 => vec(request.clone(), 1),
        4 => vec(request, 2..4),
        2 => confirmation_during_review(),
    ];
    let step = (gap, requests).prop_map(|(gap_ms, requests)| batch_after(gap_ms, requests));
    (vec(pool_claim(), 1..4), vec(step, 0..CROWD)).prop_map(|(claims, rest)| {
        let holders = POOL.map(|key| claim(Sender::Anonymous, vec![(key, EXCLUSIVE)], NONE));
        let first = [batch(holders.to_vec()), batch(claims)];
        first.into_iter().chain(rest).collect()
    })
}

/// An offered lock is tainted while the review of another taint may be running, and the offer is confirmed
/// before the review can reach it.
pub(super) fn confirmation_during_review() -> impl Strategy<Value = Vec<RequestSpec>> {
    (1u8..5, 1u8..3).prop_map(|(other_taints, node)| {
        let by = Server { node, late: 0 };
        vec![
            taint(TaintTarget::Prefix(UNUSED_PREFIX), other_taints),
            taint(TaintTarget::Offered(0), TAINT),
            RequestSpec::Confirm { ticket: 0, by },
        ]
    })
}

/// A claim for some locks of the pool, mostly for any of them.
fn pool_claim() -> impl Strategy<Value = RequestSpec> {
    let sender = prop_oneof![
        Just(Sender::Anonymous),
        Just(Sender::Named),
        (0u8..3).prop_map(session)
    ];
    let keys = proptest::sample::subsequence(POOL.to_vec(), 1..=POOL.len());
    let times = (0u8..4, prop_oneof![3 => Just(LONG), 1 => Just(SHORT)]);
    (sender, keys, times, 0u8..6, 0u8..8).prop_map(
        |(sender, keys, (life, wait), any, tolerates)| {
            let parts = keys.into_iter().map(|key| (key, EXCLUSIVE)).collect();
            RequestSpec::Acquire(Claim {
                life,
                wait,
                any,
                tolerates,
                ..plain_claim(sender, parts)
            })
        },
    )
}

pub(super) fn pool_taint_target() -> impl Strategy<Value = TaintTarget> {
    prop_oneof![
        (0u8..8).prop_map(TaintTarget::Awaited),
        (0u8..2).prop_map(TaintTarget::Offered),
        (1u8..3).prop_map(TaintTarget::Prefix),
    ]
}

// Drawn numbers and their meaning, as `clients` reads them.
pub(super) const EXCLUSIVE: u8 = 0;
pub(super) const SHARED: u8 = 6;
pub(super) const POOL: [u8; 3] = [0, 1, 3];
pub(super) const SHORT: u8 = 2;
pub(super) const LONG: u8 = 7;
const TAINT: u8 = 1;
const UNUSED_PREFIX: u8 = 4;
/// No priority, no lock delay, and all of the locks.
pub(super) const NONE: u8 = 11;

pub(super) fn batch(requests: Vec<RequestSpec>) -> Step {
    batch_after(0, requests)
}

pub(super) fn batch_after(gap_ms: u64, requests: Vec<RequestSpec>) -> Step {
    let gap = TimeGap::Millis(gap_ms);
    let requests = requests
        .into_iter()
        .map(|spec| TimedRequest { spec, until: None });
    let requests = requests.collect();
    Step::Batch { gap, requests }
}

pub(super) const fn open(name: u8, threads: bool) -> RequestSpec {
    RequestSpec::Open {
        sender: Sender::Anonymous,
        zone: 0,
        ttl: 4,
        name,
        threads,
        grace: None,
    }
}

/// The latest session is the first.
pub(super) const fn session(nth: u8) -> Sender {
    let number = RequestNumber::Next { unconfirmed: 0 };
    Sender::Session { nth, number }
}

pub(super) const fn taint(target: TaintTarget, taints: u8) -> RequestSpec {
    RequestSpec::Taint(TaintSpec {
        sender: Sender::Anonymous,
        target,
        taints,
    })
}

fn claim(sender: Sender, parts: Vec<(u8, u8)>, priority: u8) -> RequestSpec {
    RequestSpec::Acquire(Claim {
        priority,
        ..plain_claim(sender, parts)
    })
}

pub(super) const fn plain_claim(sender: Sender, parts: Vec<(u8, u8)>) -> Claim {
    Claim {
        owner: NONE,
        sender,
        zone: 0,
        parts,
        life: 3,
        wait: LONG,
        reentrant: false,
        delay: NONE,
        priority: NONE,
        any: NONE,
        count: None,
        search: None,
        tolerates: 0,
    }
}
