//! Histories by the rules of level 5: pools with counts, owners and searches, labels and taints by name,
//! long leases, and extended offers. All other requests come in between.

use super::contention::{
    EXCLUSIVE, LONG, NONE, POOL, SHARED, SHORT, batch, batch_after, confirmation_during_review,
    open, plain_claim, pool_taint_target, session, taint,
};
use super::{
    Claim, Contention, INVALID_KINDS, Recency, RequestSpec, RetryKind, Sender, Step, Steps,
    TaintTarget, server, step,
};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::subsequence;
use tenure_core::base::limits::{LEASE_MS_MAX, TTL_MS_MAX};

/// The drawn lifetime or ttl that means 30 days.
pub(crate) const LONGEST_LEASE: u8 = 9;
/// The drawn tags that fill a set.
pub(crate) const LARGEST_TAG: u8 = 5;
/// The number of invalid requests that follow the `INVALID_KINDS` of all levels.
pub(crate) const INVALID_SHARING_KINDS: u8 = 4;

/// Sets and removes labels or taints by name.
#[derive(Clone, Debug)]
pub(crate) struct EditSpec {
    pub(crate) sender: Sender,
    pub(crate) target: TaintTarget,
    pub(crate) is_of_taints: bool,
    pub(crate) set: u8,
    /// The tags whose names are removed.
    pub(crate) removed: u8,
}

/// How a retry of a claim for any differs.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PoolChange {
    Search(Option<u64>),
    Count(u8),
    Candidates,
}

pub(crate) fn sharing_steps(count: core::ops::Range<usize>) -> impl Strategy<Value = Steps> {
    // After a minute, the zone has room for further keys.
    let gap_ms = prop_oneof![
        300 => Just(0),
        60 => Just(400),
        8 => Just(61_000),
        1 => Just(3 * TTL_MS_MAX),
    ];
    let requests = prop_oneof![
        16 => vec(request(), 1),
        8 => vec(request(), 2..4),
        1 => confirmation_during_review(),
    ];
    let one = prop_oneof![
        24 => (gap_ms, requests).prop_map(|(gap_ms, all)| batch_after(gap_ms, all)).boxed(),
        6 => step(Contention::Usual).boxed(),
        1 => Just(Step::Restart),
    ];
    vec(one, count).prop_map(|rest| {
        let sessions = batch((1..4).map(|name| open(name, name == 1)).collect());
        Steps([sessions].into_iter().chain(rest).collect())
    })
}

/// A lease of 30 days is revoked at once. The history ends after this time, with snapshots in between.
pub(crate) fn revoked_booking_steps(duration_ms: u64) -> Vec<Step> {
    let booking = Claim {
        life: LONGEST_LEASE,
        ..plain_claim(Sender::Anonymous, vec![(0, EXCLUSIVE)])
    };
    let half = LEASE_MS_MAX / 2;
    vec![
        batch(vec![RequestSpec::Acquire(booking)]),
        Step::Restart,
        batch(vec![revocation(0)]),
        batch_after(half, vec![longest_renewal(0)]),
        Step::Restart,
        batch_after(duration_ms - half, vec![revocation(0)]),
    ]
}

fn request() -> BoxedStrategy<RequestSpec> {
    let change = prop_oneof![
        option::of(1u64..3).prop_map(PoolChange::Search),
        (0u8..3).prop_map(PoolChange::Count),
        Just(PoolChange::Candidates),
    ];
    let how = prop_oneof![1 => Just(RetryKind::Same), 2 => change.prop_map(RetryKind::Pool)];
    prop_oneof![
        28 => claim().prop_map(RequestSpec::Acquire).boxed(),
        12 => (0u8..6, how).prop_map(|(nth, how)| RequestSpec::Again { nth, how }).boxed(),
        22 => holder_request().boxed(),
        18 => server_request().boxed(),
        16 => edit().prop_map(RequestSpec::Edit).boxed(),
        4 => (taint_target(), 1u8..5).prop_map(|(target, taints)| taint(target, taints)).boxed(),
        8 => (0u8..4).prop_map(|nth| taint(TaintTarget::Tainted(nth), 0)).boxed(),
        1 => (0..INVALID_SHARING_KINDS)
            .prop_map(|nth| RequestSpec::Wrong { sender: Sender::Anonymous, kind: INVALID_KINDS + nth }).boxed(),
    ]
    .boxed()
}

fn sender() -> impl Strategy<Value = Sender> {
    prop_oneof![
        Just(Sender::Anonymous),
        Just(Sender::Named),
        (0u8..4).prop_map(session)
    ]
}

/// Mostly for any locks of the pool. Some share them, so that a lock can be free although the owner has it.
fn claim() -> impl Strategy<Value = Claim> {
    let locks = prop_oneof![
        3 => (subsequence(POOL.to_vec(), 1..3), Just(NONE), Just(None)),
        3 => (subsequence(POOL.to_vec(), 1..4), 0u8..4, option::of(Just(1u8))),
        1 => (subsequence(POOL.to_vec(), 2..4), 0u8..4, (2u8..4).prop_map(Some)),
        4 => (subsequence(vec![0u8, 1, 2, 3], 3..5), 0u8..4, Just(Some(2u8))),
    ];
    let mode = prop_oneof![3 => Just(EXCLUSIVE), 1 => Just(SHARED)];
    let life = prop_oneof![5 => 0u8..6, 1 => Just(LONGEST_LEASE)];
    let wait = prop_oneof![6 => Just(LONG), 2 => Just(SHORT), 1 => Just(0)];
    let options = (life, wait, option::of(1u64..3), 0u8..12, 0u8..8, 0u8..40);
    (sender(), locks, mode, options).prop_map(|(sender, locks, mode, options)| {
        let (keys, any, count) = locks;
        let (life, wait, search, tolerates, owner, priority) = options;
        let parts = keys.into_iter().map(|key| (key, mode)).collect();
        Claim {
            life,
            wait,
            priority,
            any,
            count,
            search,
            tolerates,
            owner,
            ..plain_claim(sender, parts)
        }
    })
}

fn holder_request() -> impl Strategy<Value = RequestSpec> {
    prop_oneof![
        8 => (0u8..4).prop_map(|grant| RequestSpec::Release { sender: Sender::Anonymous, grant, key: 0, all: true }),
        4 => (0u8..3, 0u8..8)
            .prop_map(|(grant, ticket)| RequestSpec::Transfer { sender: Sender::Anonymous, grant, key: 0, ticket }),
        1 => (0u8..4).prop_map(longest_renewal),
        1 => (0u8..4).prop_map(revocation),
    ]
}

const fn longest_renewal(grant: u8) -> RequestSpec {
    RequestSpec::Renew {
        sender: Sender::Anonymous,
        grant,
        ttl: Some(LONGEST_LEASE),
        known_lease: Recency::Latest,
    }
}

const fn revocation(grant: u8) -> RequestSpec {
    RequestSpec::Force {
        sender: Sender::Anonymous,
        grant,
        key: 0,
        after: Some(0),
    }
}

fn server_request() -> impl Strategy<Value = RequestSpec> {
    prop_oneof![
        6 => (0u8..3, server()).prop_map(|(ticket, by)| RequestSpec::Confirm { ticket, by }),
        2 => (0u8..2).prop_map(|ticket| RequestSpec::ExpireOffer { ticket, is_present_offer: true }),
        1 => (0u8..2).prop_map(RequestSpec::ExtendOffer),
        2 => (0u8..3, server(), any::<bool>())
            .prop_map(|(ticket, by, returns)| RequestSpec::Left { ticket, by, known_request: Recency::Latest, returns }),
    ]
}

fn taint_target() -> impl Strategy<Value = TaintTarget> {
    prop_oneof![4 => pool_taint_target(), 1 => (0u8..4).prop_map(TaintTarget::Tainted)]
}

/// Taints are removed more often than set. Few edits are of labels, do both, or are invalid.
fn edit() -> impl Strategy<Value = EditSpec> {
    let change = prop_oneof![
        3 => (taint_target(), Just(true), 1u8..5, Just(0u8)),
        5 => ((0u8..4).prop_map(TaintTarget::Tainted), Just(true), Just(0u8), 2u8..5),
        2 => (taint_target(), any::<bool>(), 0..=LARGEST_TAG, 0u8..7),
    ];
    let sender = prop_oneof![Just(Sender::Anonymous), sender()];
    (sender, change).prop_map(|(sender, (target, is_of_taints, set, removed))| EditSpec {
        sender,
        target,
        is_of_taints,
        set,
        removed,
    })
}
