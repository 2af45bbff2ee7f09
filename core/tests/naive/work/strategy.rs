//! Random steps. They refer to known things by small numbers, so that a step makes sense after any
//! others, even if shrinking removed most of them.

#![expect(
    clippy::disallowed_types,
    reason = "proptest's choices are shared, in here"
)]

use proptest::collection::vec;
use proptest::prelude::*;

/// Time passes, and then commands arrive.
#[derive(Clone, Debug)]
pub(super) struct Step {
    pub(super) begins_snapshot: bool,
    pub(super) gap_ms: u64,
    pub(super) requests: Vec<RequestSpec>,
    /// Whether empty entries follow until no work is left.
    pub(super) settles: bool,
}

#[derive(Clone, Debug)]
pub(super) struct RequestSpec {
    pub(super) verb: Verb,
    /// The digits of this number choose the client and the values of the command.
    pub(super) choice: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Verb {
    /// A claim for an ordinary lock.
    Lock,
    /// A claim for limits, sometimes with an ordinary lock.
    Limited,
    Take,
    /// A client repeats a claim that waits.
    Again,
    Confirm,
    /// A server lost the client of a claim.
    Left,
    Cancel,
    Release,
    Renew,
    Adopt,
    Force,
    Done,
    Fail,
    Convert,
    Transfer,
    Open,
    Close,
    Kill,
    SetLimit,
    /// Sets the maximum of a rate, or of an override that adds no names.
    SetRate,
    RemoveLimit,
    Push,
    Retry,
    Drop,
    Taint,
    Resize,
    Access,
}

/// How often each verb is drawn.
const WEIGHTS: [(usize, Verb); 27] = [
    (4, Verb::Lock),
    (22, Verb::Limited),
    (24, Verb::Take),
    (3, Verb::Again),
    (18, Verb::Confirm),
    (3, Verb::Left),
    (2, Verb::Cancel),
    (10, Verb::Release),
    (2, Verb::Renew),
    (4, Verb::Adopt),
    (4, Verb::Force),
    (10, Verb::Done),
    (7, Verb::Fail),
    (3, Verb::Convert),
    (2, Verb::Transfer),
    (4, Verb::Open),
    (1, Verb::Close),
    (2, Verb::Kill),
    (15, Verb::SetLimit),
    (6, Verb::SetRate),
    (6, Verb::RemoveLimit),
    (22, Verb::Push),
    (3, Verb::Retry),
    (3, Verb::Drop),
    (10, Verb::Taint),
    (1, Verb::Resize),
    (3, Verb::Access),
];

/// Longer than a failed item is kept.
const EIGHT_DAYS_MS: u64 = 8 * 24 * 3_600_000;

pub(super) fn steps(count: core::ops::Range<usize>) -> impl Strategy<Value = Vec<Step>> {
    let verbs = WEIGHTS.map(|(weight, verb)| core::iter::repeat_n(verb, weight));
    let verb = proptest::sample::select(verbs.into_iter().flatten().collect::<Vec<_>>());
    let spec =
        (verb, any::<u64>().no_shrink()).prop_map(|(verb, choice)| RequestSpec { verb, choice });
    // Steps of 100 ms let ends coincide.
    let gap_ms = prop_oneof![
        240 => Just(0),
        100 => (1u64..6).prop_map(|tenths| 100 * tenths),
        12 => (1u64..7).prop_map(|seconds| 1000 * seconds),
        2 => Just(40_000),
        3 => Just(EIGHT_DAYS_MS),
    ];
    let flags = (proptest::bool::weighted(0.08), any::<bool>());
    let step = (flags, gap_ms, vec(spec, 1..4));
    let step = step.prop_map(|((begins_snapshot, settles), gap_ms, requests)| Step {
        begins_snapshot,
        gap_ms,
        requests,
        settles,
    });
    vec(step, count)
}

/// What is left of the number that chooses the values of a command.
pub(super) struct Dice(u64);

impl Dice {
    pub(super) const fn from_request(spec: &RequestSpec) -> Self {
        Self(spec.choice)
    }

    /// A number below `count`, if there is one.
    fn below(&mut self, count: usize) -> Option<usize> {
        let nth = self.0.checked_rem(count as u64)?;
        self.0 /= count as u64;
        Some(nth as usize)
    }

    /// One of these, if there are any.
    pub(super) fn among<T: Clone>(&mut self, all: &[T]) -> Option<T> {
        self.below(all.len()).map(|nth| all[nth].clone())
    }

    pub(super) fn one_of<T, const N: usize>(&mut self, all: [T; N]) -> T {
        let chosen = self.below(N).and_then(|nth| all.into_iter().nth(nth));
        chosen.expect("a choice")
    }

    /// True in one of `count` cases.
    pub(super) const fn one_in(&mut self, count: u64) -> bool {
        let is_it = self.0.is_multiple_of(count);
        self.0 /= count;
        is_it
    }
}
