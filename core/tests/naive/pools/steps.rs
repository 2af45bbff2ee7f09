//! What the users of a lab do.

#![expect(clippy::disallowed_types, reason = "proptest's choices are shared")]

use super::oracle::{DEVICE_COUNT, LABELS, SELECTORS, Wanted};
use proptest::prelude::*;
use proptest::sample::subsequence;

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Waiting {
    Never,
    WithClient,
    Detached,
}

#[derive(Clone, Debug)]
pub(super) struct NewClaim {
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
    /// Lets so many seconds pass, and all work finish.
    Wait(u64),
}

fn claims() -> impl Strategy<Value = NewClaim> {
    let wanted = prop_oneof![
        4 => (0..SELECTORS.len(), 0..4_usize).prop_map(|(selector, count)| Wanted::Pool { selector, count: count.max(1) }),
        1 => subsequence(Vec::from_iter(0..DEVICE_COUNT), 1..3).prop_map(Wanted::Named),
    ];
    let waiting =
        prop::sample::select(&[Waiting::Never, Waiting::WithClient, Waiting::Detached][..]);
    (wanted, 0..DEVICE_COUNT, waiting, prop::bool::weighted(0.3)).prop_map(
        |(wanted, candidate, waiting, is_long)| NewClaim {
            wanted,
            candidate,
            waiting,
            is_long,
        },
    )
}

pub(super) fn steps() -> impl Strategy<Value = Vec<Step>> {
    let number = || 0..DEVICE_COUNT;
    let step = prop_oneof![
        8 => claims().prop_map(Step::Claim),
        7 => number().prop_map(Step::Release),
        2 => (number(), 0..LABELS.len()).prop_map(|(device, label)| Step::Label { device, label }),
        2 => (number(), prop::bool::weighted(0.3)).prop_map(|(device, is_set)| Step::Taint { device, is_set }),
        3 => number().prop_map(Step::Confirm),
        2 => number().prop_map(Step::Cancel),
        1 => number().prop_map(Step::Disconnect),
        2 => number().prop_map(Step::Retry),
        5 => prop_oneof![8 => Just(0), 1 => Just(20), 1 => Just(3600)].prop_map(Step::Wait),
    ];
    prop::collection::vec(step, 0..80)
}
