//! Runs one plan and returns its result. A panic counts as a violation.

use crate::run::trace::{Trace, Verbosity};
use crate::scenario::Plan;
use crate::world::{Outcome, World};
use crate::{Nanos, groups};
use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind, set_hook};
use tenure_core::base::hash::hash64_seeded;

thread_local! {
    static PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Keeps the message of a panic instead of printing it, because it is the result of a run.
pub fn capture_panics() {
    set_hook(Box::new(|info| {
        let location = info
            .location()
            .map_or_else(String::new, |at| format!(" at {at}"));
        let text = info.payload_as_str().unwrap_or("a panic without words");
        PANIC.with_borrow_mut(|panic| *panic = Some(format!("{text}{location}")));
    }));
}

/// Takes the message of the last panic on this thread.
pub fn take_panic() -> Option<String> {
    PANIC.with_borrow_mut(Option::take)
}

/// A violated property.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct RunViolation {
    /// The fixed name of the property.
    pub property: String,
    /// A description of what happened.
    pub text: String,
    /// The true time of the violation; none after a panic.
    pub at: Option<Nanos>,
}

/// The property that every panic violates.
const ASSERTION: &str = "assertion";

impl RunViolation {
    /// Whether both are probably the same bug: the property is the same, and for panics also the
    /// place in the source.
    pub fn is_same_bug(&self, other: &Self) -> bool {
        let location = |broken: &Self| broken.text.rsplit(" at ").next().map(str::to_owned);
        self.property == other.property
            && (self.property != ASSERTION || location(self) == location(other))
    }
}

/// The result of one run.
#[derive(Debug)]
pub struct RunResult {
    /// What the run counted; none after a panic.
    pub outcome: Option<Outcome>,
    /// The first violated property.
    pub violation: Option<RunViolation>,
    /// A hash of everything that happened.
    pub trace_hash: u64,
}

/// Runs one plan. A panic counts as a violation.
pub fn run_plan(plan: Plan, seed: u64, print: Verbosity) -> RunResult {
    let run = || match plan.groups {
        true => groups::run(seed, &plan.load, Trace::new(print)),
        false => World::new(plan, seed, Trace::new(print)).run(),
    };
    match catch_unwind(AssertUnwindSafe(run)) {
        Ok(outcome) => {
            let broken = outcome.violation.as_ref().map(|found| RunViolation {
                property: found.property.to_owned(),
                text: found.to_string(),
                at: Some(found.at),
            });
            RunResult {
                violation: broken,
                trace_hash: outcome.trace_hash,
                outcome: Some(outcome),
            }
        }
        Err(_) => {
            let text = take_panic().unwrap_or_default();
            RunResult {
                outcome: None,
                trace_hash: hash64_seeded(seed, text.as_bytes()),
                violation: Some(RunViolation {
                    property: ASSERTION.to_owned(),
                    text,
                    at: None,
                }),
            }
        }
    }
}
