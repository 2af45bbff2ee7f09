//! Checks limits and work queues, together with ordinary locks, sessions, offers and expiry.
//!
//! The model follows the machine's events. It accepts the claim that the machine serves and the
//! channel that it chooses if the rules allow them, and after each entry it searches for a claim that
//! waits without a reason. A second machine with another seed continues from snapshots, and must report
//! the same events.
//!
//! | file | |
//! |---|---|
//! | `strategy` | random steps that can be shrunk |
//! | `clients` | what clients know, and the commands that steps mean for them |
//! | `limits` | limits, and the counters of a claim |
//! | `items` | the items of all queues, in one list |
//! | `ledger` | grants and waiting claims, and the promises about them |

mod clients;
mod items;
mod ledger;
mod limits;
mod strategy;

use crate::event_names;
use crate::input::{Input, Kind, Log, remove_later_commands};
use crate::invariants::{Checked, Violation, ensure};
use crate::run::{
    Coverage, check_same, cluster, is_settled, restored, to_test_error, with_recent_entries,
};
use crate::seeds::{config, fixed_runner};
use clients::Clients;
use ledger::Ledger;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use strategy::{RequestSpec, Step};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Seed, ZoneId};
use tenure_core::config::PermittedLocks;
use tenure_core::entry::Entry;
use tenure_core::machine::{Limits, Machine};
use tenure_core::protocol::answer::Event;
use tenure_core::protocol::key::Key;
use tenure_core::query::{self, ItemQuery, ItemView, Paging};

const ZONE: ZoneId = ZoneId::new(0);
const QUEUES: [&str; 2] = ["q", "r"];
/// The nanoseconds of a millisecond.
const MS: u64 = 1_000_000;
/// How many entries are applied while a snapshot is being written.
const ENTRIES_DURING_SNAPSHOT: usize = 3;

/// How entries are made, and so how much can be checked.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Pace {
    /// An entry has one command, or moves the time up to the next end. Every answer, every item and the
    /// order of channels are checked.
    Calm,
    /// An entry has several commands, and room for only two ends or grants and one step of a search. It is not promised which
    /// entry ends a delay, so items are only accounted for.
    Hurried,
    /// The same with conversions, transfers, permits and static locks of sessions, which the model does
    /// not know. The machine's audit and the second machine are the only checks.
    Wild,
}

impl Pace {
    /// Limits so low that they are reached.
    fn limits(self) -> Limits {
        let limits = Limits {
            locks: 36,
            rules: 6,
            queue_items: 12,
            selectors: 4,
            ..Limits::default()
        };
        match self {
            Self::Calm => limits,
            Self::Hurried | Self::Wild => Limits {
                expiry_batch: 2,
                overdue_batch: 2,
                deadlock_visits: 1,
                search_steps: 2,
                ..limits
            },
        }
    }
}

struct World {
    pace: Pace,
    machine: Machine,
    /// The machine that continues from snapshots.
    twin: Machine,
    /// The entries since the twin began a snapshot, if it writes one.
    since_snapshot: Option<Vec<Entry>>,
    clients: Clients,
    ledger: Ledger,
    /// The entries with their events. The latest are shown with a broken promise.
    entries: Vec<(Input, Vec<Event>)>,
}

impl World {
    fn new(pace: Pace) -> Self {
        let new = |seed| {
            Machine::with_limits_and_seed(pace.limits(), Seed::new(seed)).with_genesis(cluster())
        };
        let mut world = Self {
            pace,
            machine: new(7),
            twin: new(8),
            since_snapshot: None,
            clients: Clients::new(pace),
            ledger: Ledger::new(pace),
            entries: Vec::new(),
        };
        world.apply(Kind::Lead, MS, &[]).expect("a leader");
        world
    }

    fn step(&mut self, step: &Step) -> Checked {
        let until = self.machine.stamp().as_nanos() + step.gap_ms * MS;
        if step.begins_snapshot && self.since_snapshot.is_none() {
            self.twin.begin_snapshot();
            self.since_snapshot = Some(Vec::new());
        }
        if self.pace != Pace::Calm {
            self.apply(Kind::Batch, until, &step.requests)?;
            while step.settles && !is_settled(&self.machine) {
                self.apply(Kind::Noop, until, &[])?;
            }
            return Ok(());
        }
        while self.machine.stamp().as_nanos() < until {
            let due = self.machine.next_deadline().map(|due| due.as_nanos());
            self.apply(Kind::Noop, due.unwrap_or(until).min(until), &[])?;
        }
        let mut singles = step.requests.chunks(1);
        singles.try_for_each(|spec| self.apply(Kind::Batch, until, spec))
    }

    fn apply(&mut self, kind: Kind, stamp: u64, requests: &[RequestSpec]) -> Checked {
        let commands = self.clients.commands(requests, &self.machine);
        let input = Input {
            kind,
            stamp,
            commands,
        };
        let (slot, entry) = (self.machine.applied().next(), input.entry(1, Level::LATEST));
        let (mut events, mut again) = (Vec::new(), Vec::new());
        self.machine.apply(slot, &entry, &mut events);
        self.entries.push((input.clone(), events.clone()));
        let audit = self.machine.audit();
        ensure(audit.is_ok(), "the tables agree", || format!("{audit:?}"))?;
        self.twin.apply(slot, &entry, &mut again);
        check_same("seeds and snapshots change no event", &events, &again)?;
        self.finish_snapshot(entry)?;
        let items = items_of(&self.machine);
        self.clients
            .on_events(&input, &events, &self.machine, &items);
        for event in &events {
            self.ledger
                .count_coverage(&event_names::event_name(&input, event));
        }
        if self.pace == Pace::Wild {
            return Ok(());
        }
        self.ledger.check(&input, &events, &self.machine, &items)
    }

    /// Replaces the twin with its snapshot and the entries since, when there are enough of them.
    fn finish_snapshot(&mut self, entry: Entry) -> Checked {
        if let Some(entries) = &mut self.since_snapshot {
            entries.push(entry);
        }
        let are_enough = |entries: &mut Vec<Entry>| entries.len() == ENTRIES_DURING_SNAPSHOT;
        let Some(entries) = self.since_snapshot.take_if(are_enough) else {
            return Ok(());
        };
        self.twin = restored(&mut self.twin, self.pace.limits());
        for entry in &entries {
            let slot = self.twin.applied().next();
            self.twin.apply(slot, entry, &mut Vec::new());
        }
        self.ledger.count_coverage("continued from a snapshot");
        let [own, twin] = [&self.machine, &self.twin].map(|it| (it.digest(), it.state_hash()));
        check_same("a snapshot is the whole", &own, &twin)
    }
}

/// The items of all queues, ordered by number.
fn items_of(machine: &Machine) -> Vec<ItemView> {
    let of_queue = |queue| {
        let query = ItemQuery {
            queue: Key::channel(queue, None).expect("a name"),
            state: None,
            paging: Paging::default(),
        };
        query::list_queue_items(machine, ZONE, &query, &PermittedLocks::ALL, machine.stamp()).rows
    };
    let mut items: Vec<ItemView> = QUEUES.into_iter().flat_map(of_queue).collect();
    items.sort_by_key(|item| item.id);
    items
}

fn run(pace: Pace, steps: &[Step]) -> Result<Coverage, Violation> {
    let mut world = World::new(pace);
    for step in steps {
        let done = world.step(step);
        done.map_err(|broken| with_recent_entries(broken, &world.entries))?;
    }
    Ok(world.ledger.into_coverage())
}

/// One entry for each step, with all kinds of commands that the level has.
fn unchecked_log(level: Level, limits: Limits, steps: &[Step]) -> Log {
    let mut machine = Machine::with_limits(limits).with_genesis(cluster());
    let mut clients = Clients::new(Pace::Wild);
    let mut inputs = Vec::new();
    for step in steps {
        let mut input = Input {
            kind: Kind::Batch,
            stamp: machine.stamp().as_nanos() + step.gap_ms * MS,
            commands: Vec::new(),
        };
        if inputs.is_empty() {
            input.kind = Kind::Lead;
        } else {
            input.commands = clients.commands(&step.requests, &machine);
            remove_later_commands(&mut input.commands, level);
        }
        let mut events = Vec::new();
        let slot = machine.applied().next();
        machine.apply(slot, &input.entry(1, level), &mut events);
        clients.on_events(&input, &events, &machine, &items_of(&machine));
        inputs.push(input);
    }
    Log {
        level,
        limits,
        inputs,
    }
}

pub(crate) fn unchecked_logs(level: Level) -> impl Strategy<Value = Log> {
    let limits = prop::sample::select(vec![Pace::Calm.limits(), Pace::Hurried.limits()]);
    let histories = (limits, strategy::steps(1..400));
    histories.prop_map(move |(limits, steps)| unchecked_log(level, limits, &steps))
}

proptest! {
    #![proptest_config(config(30))]

    #[test]
    fn limits_and_queues_do_what_was_promised(steps in strategy::steps(1..250)) {
        run(Pace::Calm, &steps).map_err(to_test_error)?;
    }

    #[test]
    fn limits_and_queues_keep_their_promises_while_work_is_left(steps in strategy::steps(1..250)) {
        run(Pace::Hurried, &steps).map_err(to_test_error)?;
    }

    #[test]
    fn limits_and_queues_stay_sound_beside_all_other_commands(steps in strategy::steps(1..250)) {
        run(Pace::Wild, &steps).map_err(to_test_error)?;
    }
}

/// The events and situations that the steps must lead to.
const CASES: &[&str] = &[
    "a channel is stopped by a limit",
    "a channel is stopped by a lock delay",
    "a channel is stopped by a rate",
    "a channel is stopped by a taint",
    "a claim is set aside by a taint",
    "a claim is stopped by a rate",
    "a claim waits for another lock than at first",
    "a delay ends",
    "a pause between attempts ends",
    "a failed item is removed",
    "a grant is adopted within the period of its rate",
    "a limit withdraws the offer of an item",
    "a limit withdraws the offer of permits",
    "a maximum is below its use",
    "a rate stops a claim that its stricter override admits",
    "a release puts an item back",
    "a successor ends the attempts at an item",
    "a taint withdraws the offer of a lock",
    "a taint withdraws the offer of an item",
    "a waiting claim gets permits",
    "a waiting worker gets an item",
    "an item is offered",
    "an offered item is not taken",
    "an override counts",
    "attempt failed",
    "chosen among several: oldest",
    "chosen among several: priority",
    "chosen among several: random",
    "chosen among several: round-robin",
    "continued from a snapshot",
    "event: lost",
    "event: lost by force",
    "event: lost with a killed session",
    "event: passed over",
    "item done",
    "item dropped",
    "item replaced",
    "item retried",
    "last attempt failed",
    "limit changed",
    "limit removed with overrides",
    "permits of a rate return",
    "refused: group-in-use",
    "refused: item-taken",
    "refused: limited",
    "refused: no-item",
    "refused: other-group",
    "refused: quota of items",
    "refused: quota of limits",
    "refused: quota of selectors",
    "wait ended: refused: limited",
    "wait ended: refused: no-item",
    "wait ended: refused: tainted",
    "work is left",
];

#[test]
fn every_case_of_limits_and_queues_is_met() {
    let mut runner = fixed_runner();
    let mut coverage = Coverage::new();
    for pace in [Pace::Calm, Pace::Hurried].into_iter().cycle().take(40) {
        let tree = strategy::steps(200..250).new_tree(&mut runner);
        let one = run(pace, &tree.expect("a drawing").current());
        let one = one.unwrap_or_else(|Violation(promise, details)| panic!("{promise}: {details}"));
        for (word, count) in one {
            *coverage.entry(word).or_default() += count;
        }
        if CASES.iter().all(|case| coverage.contains_key(*case)) {
            return;
        }
    }
    let is_missing = |case: &&&str| !coverage.contains_key(**case);
    let missing: Vec<_> = CASES.iter().filter(is_missing).collect();
    panic!("{missing:?} never occur, but {coverage:#?}");
}
