//! Adds up the results of many seeds, and keeps those that violated a property.

use crate::run::coverage::{Mark, Marks};
use crate::run::runner::{RunResult, RunViolation, run_plan};
use crate::run::trace::Verbosity;
use crate::scenario::{Plan, Scenario};
use tenure_core::base::hash::hash64_seeded;

/// One seed in so many runs twice, to check that the result is the same.
const REPEAT_EVERY: u64 = 100;

/// The violation if two runs of one seed differ.
fn check_determinism(one: &RunResult, other: &RunResult) -> Option<RunViolation> {
    let one = one.trace_hash;
    let other = other.trace_hash;
    (one != other).then(|| RunViolation {
        property: "a seed runs the same way twice".to_owned(),
        text: format!("a seed runs the same way twice: {one:016x} and {other:016x}"),
        at: None,
    })
}

/// A seed that violated a property.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The seed, which repeats the run.
    pub seed: u64,
    /// The scenario of the seed.
    pub scenario: Scenario,
    /// The fixed name of the property.
    pub property: String,
    /// A description of what happened.
    pub text: String,
}

/// The results of many runs together.
#[derive(Debug, Default)]
pub struct Totals {
    /// The number of seeds.
    pub seeds: u64,
    /// The number of requests with a final answer.
    pub acked: u64,
    /// The simulated time of all runs, in nanoseconds.
    pub sim: u128,
    /// The number of leaders that began.
    pub elections: u64,
    /// The number of events.
    pub events: u64,
    /// How often each mark was hit.
    pub marks: Marks,
    /// A hash of the hashes of all runs.
    pub trace_hash: u64,
    /// The seeds that violated a property.
    pub failures: Vec<Failure>,
}

impl Totals {
    /// Runs one seed and adds its result. Returns the failure, if there was one.
    pub fn run_seed(
        &mut self,
        scenario: Scenario,
        seed: u64,
        print: Verbosity,
    ) -> Option<&Failure> {
        let mut ran = run_plan(Plan::draw(scenario, seed), seed, print);
        if seed.is_multiple_of(REPEAT_EVERY) && ran.violation.is_none() {
            let again = run_plan(Plan::draw(scenario, seed), seed, Verbosity::Silent);
            ran.violation = check_determinism(&ran, &again);
        }
        let RunViolation { property, text, .. } = self.add_result(ran)?;
        self.failures.push(Failure {
            seed,
            scenario,
            property,
            text,
        });
        self.failures.last()
    }

    /// Adds the result of one run, and returns its violation.
    pub fn add_result(&mut self, ran: RunResult) -> Option<RunViolation> {
        self.seeds += 1;
        if let Some(outcome) = ran.outcome {
            self.acked += outcome.acked;
            self.sim += u128::from(outcome.sim);
            self.elections += outcome.elections;
            self.events += outcome.events;
            self.marks.add(&outcome.marks);
        }
        self.add_trace_hash(ran.trace_hash);
        ran.violation
    }

    fn add_trace_hash(&mut self, of_run: u64) {
        self.trace_hash = hash64_seeded(self.trace_hash, &of_run.to_le_bytes());
    }

    /// The marks that were never hit.
    pub fn marks_never_hit(&self) -> Vec<&'static str> {
        self.marks.never_hit().map(Mark::name).collect()
    }
}
