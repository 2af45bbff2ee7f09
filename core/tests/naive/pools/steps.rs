//! What the users of a lab do.

#![expect(clippy::disallowed_types, reason = "proptest's choices are shared")]

use super::access::{KEY_USERS, PATTERNS, Permission, RULE_USERS, SIGN_IN_USER, USERS};
use super::changes::{Edit, OTHER_CHANGES};
use super::oracle::{DEVICE_COUNT, LABELS, SELECTORS, Wanted};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use tenure_core::base::limits::PRIORITY_MAX;
use tenure_core::config::{Access, Enforcement, Verb};

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Waiting {
    Never,
    WithClient,
    Detached,
}

#[derive(Clone, Debug)]
pub(super) struct NewClaim {
    pub(super) user: &'static str,
    pub(super) priority: u8,
    pub(super) wanted: Wanted,
    /// The first of the candidates that an outdated search has found.
    pub(super) candidate: usize,
    pub(super) waiting: Waiting,
    pub(super) is_long: bool,
}

/// The numbers are those of a device or of a waiting claim.
#[derive(Clone, Debug)]
pub(super) enum Step {
    Claim(NewClaim),
    Release(usize),
    Label {
        device: usize,
        label: usize,
    },
    Taint {
        device: usize,
        is_set: bool,
    },
    Confirm(usize),
    Cancel(usize),
    Disconnect(usize),
    Retry(usize),
    Configure(Edit),
    /// Raises the level to the latest one.
    Upgrade,
    /// Lets so many seconds pass, and all work finish.
    Wait(u64),
}

fn claims() -> impl Strategy<Value = NewClaim> {
    let wanted = prop_oneof![
        4 => (0..SELECTORS.len(), 0..4_usize).prop_map(|(selector, count)| Wanted::Pool { selector, count: count.max(1) }),
        1 => subsequence(Vec::from_iter(0..DEVICE_COUNT), 1..3).prop_map(Wanted::Named),
    ];
    let waiting = select(&[Waiting::Never, Waiting::WithClient, Waiting::Detached][..]);
    let priority = prop_oneof![8 => Just(0), 1 => Just(1), 1 => Just(PRIORITY_MAX)];
    (
        select(&USERS[..]),
        priority,
        wanted,
        0..DEVICE_COUNT,
        waiting,
        prop::bool::weighted(0.3),
    )
        .prop_map(
            |(user, priority, wanted, candidate, waiting, is_long)| NewClaim {
                user,
                priority,
                wanted,
                candidate,
                waiting,
                is_long,
            },
        )
}

fn permissions() -> impl Strategy<Value = Permission> {
    let verb = prop_oneof![8 => Just(Verb::Lock), 1 => Just(Verb::Read), 1 => Just(Verb::Force)];
    (
        0..RULE_USERS.len(),
        verb,
        0..PATTERNS.len(),
        any::<bool>(),
        prop::option::weighted(0.4, 1..5_u32),
        any::<bool>(),
    )
        .prop_map(
            |(user, verb, locks, names_zone, max_locks, is_new)| Permission {
                user,
                verb,
                locks,
                names_zone,
                max_locks: max_locks.filter(|_| verb == Verb::Lock),
                covers_sign_ins: is_new && max_locks.is_some(),
            },
        )
}

/// Restrictions are lifted more often than set, or little else would happen.
fn edits() -> impl Strategy<Value = Edit> {
    let user = || 0..KEY_USERS.len();
    let enforcement = select(
        &[
            Enforcement::On,
            Enforcement::On,
            Enforcement::Warn,
            Enforcement::Off,
        ][..],
    );
    let access = prop_oneof![4 => Just(Access::Open), 1 => Just(Access::Draining), 2 => Just(Access::Frozen)];
    let of_users = prop_oneof![
        2 => (user(), any::<bool>()).prop_map(|(user, is_only)| Edit::AddKey { user, is_only }),
        1 => user().prop_map(Edit::ExtendKey),
        1 => user().prop_map(Edit::RemoveKey),
        2 => select([&KEY_USERS[..], &[SIGN_IN_USER]].concat()).prop_map(Edit::RemoveUser),
        2 => Just(Edit::Trust),
        1 => Just(Edit::Untrust),
        2 => Just(Edit::SignOut),
    ];
    prop_oneof![
        8 => permissions().prop_map(Edit::Allow).boxed(),
        6 => (0..8_usize).prop_map(Edit::Disallow).boxed(),
        2 => enforcement.prop_map(Edit::Enforce).boxed(),
        6 => of_users.boxed(),
        4 => access.prop_map(Edit::Access).boxed(),
        1 => prop::option::weighted(0.3, 0..12_u64).prop_map(Edit::ZoneQuota).boxed(),
        6 => (0..OTHER_CHANGES, 0..4_u8).prop_map(|(kind, choice)| Edit::Other { kind, choice }).boxed(),
    ]
}

/// The permissions at the start.
pub(super) fn first_permissions() -> impl Strategy<Value = Vec<Permission>> {
    let wide = subsequence(
        Vec::from_iter((0..RULE_USERS.len()).map(Permission::for_all_locks)),
        1..5,
    );
    (wide, prop::collection::vec(permissions(), 0..8))
        .prop_map(|(wide, narrow)| [wide, narrow].concat())
}

pub(super) fn steps() -> impl Strategy<Value = Vec<Step>> {
    let number = || 0..DEVICE_COUNT;
    let step = prop_oneof![
        12 => claims().prop_map(Step::Claim).boxed(),
        7 => prop_oneof![20 => edits().prop_map(Step::Configure), 1 => Just(Step::Upgrade)].boxed(),
        7 => number().prop_map(Step::Release),
        2 => (number(), 0..LABELS.len()).prop_map(|(device, label)| Step::Label { device, label }),
        2 => (number(), prop::bool::weighted(0.3)).prop_map(|(device, is_set)| Step::Taint { device, is_set }),
        3 => number().prop_map(Step::Confirm),
        2 => number().prop_map(Step::Cancel),
        1 => number().prop_map(Step::Disconnect),
        2 => number().prop_map(Step::Retry),
        5 => prop_oneof![8 => Just(0), 1 => Just(20), 1 => Just(3600)].prop_map(Step::Wait),
    ];
    // An invitation with its join and approval, and the life of a zone. Single steps would rarely give these.
    let procedure = select(&[[5, 7, 8], [5, 6, 6], [10, 11, 12]][..]).prop_map(|kinds| {
        kinds
            .map(|kind| Step::Configure(Edit::Other { kind, choice: 0 }))
            .to_vec()
    });
    let steps = prop_oneof![200 => step.prop_map(|step| vec![step]), 1 => procedure];
    prop::collection::vec(steps, 0..100).prop_map(|steps| steps.concat())
}
