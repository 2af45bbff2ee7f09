//! An exhaustive search of small cases. It runs three real replicas through every order of events
//! within bounds, breadth first, so the first schedule found that violates a property is a shortest
//! one.
//!
//! A message may arrive at any time, repeatedly, or never, so lost, duplicated and reordered
//! messages need no steps of their own. A server may crash before any promise or record is durable,
//! which loses it. Any server may stand for election at any time: votes and timeouts only prevent
//! needless elections, and agreement must not depend on them. (Lamport, Specifying Systems, 2002,
//! chapter 14: such small models find what large random ones meet too rarely.)
//!
//! A state is identified by the hash of its `Debug` text. That includes every field, also new ones.

mod invariants;
mod messages;
mod model;

use model::{Step, StepEvent, World};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::time::{Duration, Instant};

/// A deliberate bug. A search must find the violation that it causes.
#[derive(Clone, Copy, Debug, Eq, PartialEq, clap::ValueEnum)]
pub enum InjectedBug {
    /// A promise omits all accepted entries.
    #[value(name = "reports")]
    OmitReports,
    /// A promise omits what is decided, so a candidate uses its own base (F7).
    #[value(name = "bases")]
    OmitBases,
    /// A promise omits stop-signs.
    #[value(name = "signs")]
    OmitStopSigns,
}

/// The bounds of a search.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// The number of servers.
    pub servers: usize,
    /// The number of candidacies, and so of ballots.
    pub ballots: u64,
    /// The number of commands that leaders propose besides their own first entries.
    pub commands: u64,
    /// How often a leader ends its epoch. The last server does not vote in the next one.
    pub stop_signs: u64,
    /// The number of crashes.
    pub crashes: u64,
    /// The most states to visit.
    pub states: usize,
    /// The most time to take.
    pub time: Duration,
    /// The deliberate bug, if any.
    pub bug: Option<InjectedBug>,
    /// Whether to keep messages that have no effect any more. That gives many more states, and the
    /// same situations.
    pub keeps_obsolete: bool,
}

impl Default for Bounds {
    fn default() -> Self {
        Self {
            servers: 3,
            ballots: 2,
            commands: 0,
            stop_signs: 0,
            crashes: 1,
            states: 20_000_000,
            time: Duration::from_secs(20),
            bug: None,
            keeps_obsolete: false,
        }
    }
}

/// The result of a search.
#[derive(Debug)]
pub struct SearchResult {
    /// The number of different states.
    pub states: usize,
    /// The number of different situations: states without the messages in transit.
    pub situations: usize,
    /// The number of steps tried.
    pub steps: u64,
    /// The length of the longest schedule.
    pub depth: usize,
    /// Whether all states within the bounds were visited.
    pub is_complete: bool,
    /// The violated property, what happened, and the schedule that leads there.
    pub violation: Option<(String, Vec<String>)>,
}

type Parents = BTreeMap<u64, (u64, Step)>;

/// Runs a search.
pub fn search(bounds: &Bounds) -> SearchResult {
    let until = Instant::now() + bounds.time;
    let first = World::new(bounds);
    let mut parents: Parents = BTreeMap::new();
    let begin = Step {
        event: StepEvent::Begin,
        crash_after: None,
    };
    parents.insert(first.fingerprint(), (0, begin));
    let mut situations = BTreeSet::from([first.servers_fingerprint()]);
    let mut queue = VecDeque::from([(0, first)]);
    let mut found = SearchResult {
        states: 1,
        situations: 1,
        steps: 0,
        depth: 0,
        is_complete: false,
        violation: None,
    };
    while let Some((depth, world)) = queue.pop_front() {
        found.depth = depth;
        if found.states >= bounds.states || Instant::now() >= until {
            return found;
        }
        for step in world.possible_steps(bounds) {
            found.steps += 1;
            let next = match try_step(&world, step) {
                Ok(next) => next,
                Err(violation) => {
                    let mut schedule = schedule_to_state(&parents, world.fingerprint());
                    schedule.push(step);
                    found.violation = Some((violation, describe_schedule(bounds, &schedule)));
                    return found;
                }
            };
            let print = next.fingerprint();
            if let Entry::Vacant(vacant) = parents.entry(print) {
                vacant.insert((world.fingerprint(), step));
                situations.insert(next.servers_fingerprint());
                found.states += 1;
                found.situations = situations.len();
                queue.push_back((depth + 1, next));
            }
        }
    }
    found.is_complete = true;
    found
}

/// The state after a step, or the property that the step violates. A panic of a replica is also a
/// violation.
fn try_step(world: &World, step: Step) -> Result<World, String> {
    let tried = catch_unwind(AssertUnwindSafe(|| {
        let next = world.after_step(step)?;
        invariants::check_invariants(&next)?;
        Ok(next)
    }));
    tried.unwrap_or_else(|_| {
        let text = crate::run::runner::take_panic().unwrap_or_default();
        Err(format!("assertion: {text}"))
    })
}

fn schedule_to_state(parents: &Parents, mut print: u64) -> Vec<Step> {
    let mut steps = Vec::new();
    while let Some((parent, step)) = parents.get(&print) {
        if step.event == StepEvent::Begin {
            break;
        }
        steps.push(*step);
        print = *parent;
    }
    steps.reverse();
    steps
}

/// Describes a schedule, by playing it again.
fn describe_schedule(bounds: &Bounds, schedule: &[Step]) -> Vec<String> {
    let mut world = Rc::new(World::new(bounds));
    let mut words = Vec::new();
    for step in schedule {
        words.push(world.describe_step(*step));
        match try_step(&world, *step) {
            Ok(next) => world = Rc::new(next),
            Err(violation) => words.push(format!("broken: {violation}")),
        }
    }
    words
}

/// Prints what a search found, as text or as one line of JSON.
pub fn print_result(found: &SearchResult, cpu: Duration, json: bool) {
    if let Some((violation, schedule)) = &found.violation {
        for (number, words) in (1..).zip(schedule) {
            println!("{number:>3}  {words}");
        }
        eprintln!("{violation}");
    }
    let violation = found.violation.as_ref().map(|(violation, _)| {
        let end = violation.find(':').unwrap_or(violation.len());
        format!("{{\"law\":\"{}\",\"seed\":\"\"}}", &violation[..end])
    });
    let SearchResult {
        states,
        situations,
        steps,
        depth,
        is_complete: is_whole,
        ..
    } = found;
    let cpu = cpu.as_secs_f64();
    if json {
        let failures = violation.unwrap_or_default();
        println!(
            "{{\"states\":{states},\"situations\":{situations},\"steps\":{steps},\"depth\":{depth},\"whole\":{is_whole},\"cpu_s\":{cpu:.3},\"failures\":[{failures}]}}"
        );
    } else {
        let rest = if *is_whole {
            "all within the bounds"
        } else {
            "more are left"
        };
        println!(
            "{states} states, {situations} situations, {steps} steps, {depth} deep, {cpu:.1} CPU s; {rest}"
        );
    }
}

#[cfg(test)]
mod tests;
