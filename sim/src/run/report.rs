//! Runs seeds and reports the results: a command to repeat each failure, and one line of JSON.

use crate::Nanos;
use crate::run::coverage::{Mark, MarkKind, Marks};
use crate::run::trace::{Trace, Verbosity};
use crate::scenario::{Plan, Scenario};
use crate::world::{Outcome, World};
use rustix::time::{ClockId, clock_gettime};
use std::cell::RefCell;
use std::fmt::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind, set_hook};
use std::process::Command;
use std::time::Duration;
use tenure_core::base::hash::hash64_seeded;

/// Marks per line of the report.
const MARKS_A_LINE: usize = 3;

/// One seed in so many runs twice, to check that the result is the same.
const REPEAT_EVERY: u64 = 100;

/// The violation if two runs of one seed differ.
fn check_determinism(one: &RunResult, other: &RunResult) -> Option<RunViolation> {
    let (one, other) = (one.trace_hash, other.trace_hash);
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

impl Failure {
    /// The command that repeats the run.
    pub fn replay_command(&self, commit: &str) -> String {
        let (seed, scenario) = (self.seed, self.scenario.name());
        format!("cargo sim {seed:#x} --scenario {scenario} --trace   # at commit {commit}")
    }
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
    let run = || World::new(plan, seed, Trace::new(print)).run();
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

    /// How often each mark was hit, a few on a line.
    pub fn marks_report(&self) -> String {
        let mut report = String::new();
        for kind in [MarkKind::Fault, MarkKind::Case] {
            append_fmt(&mut report, format_args!("{}\n", kind.title()));
            let hit = |mark: &&Mark| mark.kind() == kind && self.marks.count(**mark) > 0;
            let hit: Vec<&Mark> = Mark::ALL.iter().filter(hit).collect();
            for line in hit.chunks(MARKS_A_LINE) {
                for mark in line {
                    let (count, name) = (self.marks.count(**mark), mark.name());
                    append_fmt(&mut report, format_args!("{count:>9}  {name:<36}"));
                }
                report.truncate(report.trim_end().len());
                report.push('\n');
            }
        }
        let never = self.marks_never_hit();
        let never = if never.is_empty() {
            "none".to_owned()
        } else {
            never.join(" ")
        };
        append_fmt(&mut report, format_args!("never hit: {never}"));
        report
    }

    fn marks_json(&self, kind: MarkKind) -> String {
        let marks = Mark::ALL.iter().filter(|mark| mark.kind() == kind);
        let field = |mark: &Mark| format!("\"{}\":{}", mark.name(), self.marks.count(*mark));
        marks.map(field).collect::<Vec<_>>().join(",")
    }

    /// All results as JSON, on one line.
    pub fn to_json(&self, cpu: Duration) -> String {
        let never: Vec<String> = self
            .marks_never_hit()
            .iter()
            .map(|n| format!("\"{n}\""))
            .collect();
        let mut json = format!(
            "{{\"seeds\":{},\"ops_acked\":{},\"cpu_s\":{:.3},\"sim_s\":{:.3},\"events\":{},\"faults\":{{{}}},\"cases\":{{{}}},\"never\":[{}],\"elections\":{},\"trace_hash\":\"{:016x}\",\"failures\":[",
            self.seeds,
            self.acked,
            cpu.as_secs_f64(),
            self.sim as f64 / 1e9,
            self.events,
            self.marks_json(MarkKind::Fault),
            self.marks_json(MarkKind::Case),
            never.join(","),
            self.elections,
            self.trace_hash,
        );
        for (index, failure) in self.failures.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            let (seed, scenario) = (failure.seed, failure.scenario.name());
            append_fmt(
                &mut json,
                format_args!(
                    "{comma}{{\"seed\":\"{seed:#x}\",\"scenario\":\"{scenario}\",\"law\":\"{}\"}}",
                    escape_json(&failure.property)
                ),
            );
        }
        json.push_str("]}");
        json
    }
}

fn append_fmt(text: &mut String, arguments: std::fmt::Arguments<'_>) {
    let written = text.write_fmt(arguments);
    assert!(written.is_ok(), "a string takes all text");
}

fn escape_json(text: &str) -> String {
    text.chars()
        .map(|c| {
            if c == '"' || c == '\\' || c.is_control() {
                ' '
            } else {
                c
            }
        })
        .collect()
}

/// The commit of the running source.
pub fn source_commit() -> String {
    let output = Command::new("git")
        .args(["rev-parse", "--short=12", "HEAD"])
        .output();
    let text = output
        .ok()
        .and_then(|output| String::from_utf8(output.stdout).ok());
    text.map_or_else(|| "unknown".to_owned(), |text| text.trim().to_owned())
}

/// The CPU time of this process so far.
pub fn cpu_time() -> Duration {
    let spent = clock_gettime(ClockId::ProcessCPUTime);
    let seconds = u64::try_from(spent.tv_sec).unwrap_or(0);
    let nanos = u32::try_from(spent.tv_nsec).unwrap_or(0);
    Duration::new(seconds, nanos)
}
