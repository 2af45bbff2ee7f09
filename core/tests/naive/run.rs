//! Runs the machine and the model, and compares them.

use crate::clients::Clients;
use crate::event_names::{self, EVENT_NAMES};
use crate::input::{Input, Kind, Log, remove_later_commands};
use crate::invariants::{self, Ledger, Violation};
use crate::model::Model;
use crate::observe::{Observation, check_reads_agree};
use crate::seeds::{config, failed_seed_count, fixed_runner};
use crate::sharing_cases::{SHARING_CASES, SharingCases};
use crate::strategy::{
    self, RequestSpec, Sender, Step, Steps, TaintSpec, TaintTarget, TimeGap, TimedRequest,
};
use crate::taint_cases::{TAINT_CASES, taint_cases};
use core::sync::atomic::AtomicUsize;
use core::sync::atomic::Ordering::Relaxed;
use core::time::Duration;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestCaseError;
use std::collections::BTreeMap;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{ClusterId, NodeId, Seed, Slot, ZoneId};
use tenure_core::base::limits::{LEASE_MS_MAX, TAINTED_PREFIXES_MAX, key_budget_for_commands};
use tenure_core::config::{Member, SharedConfig};
use tenure_core::machine::snapshot::{SnapshotRestorer, SnapshotSlice};
use tenure_core::machine::{Limits, Machine};
use tenure_core::protocol::answer::{Answer, Event, Refusal};

const ZONES: [ZoneId; 2] = [ZoneId::new(0), ZoneId::new(1)];

/// Limits so low that all of them are reached.
pub(crate) fn tight_limits() -> Limits {
    Limits {
        deadlock_visits: 8,
        locks: 14,
        tickets: 8,
        sessions: 5,
        answers: 8,
        session_window: 4,
        entries: 2,
        taken: 2,
        metadata_bytes: 600,
        zones: ZONES.len(),
        ..Limits::default()
    }
}

/// Room for a few claims that wait for a whole pool.
pub(crate) fn pool_limits() -> Limits {
    Limits {
        locks: 20,
        tickets: 14,
        answers: 16,
        ..tight_limits()
    }
}

/// The configuration, with all servers that can be drawn.
pub(crate) fn cluster() -> SharedConfig {
    let member = |node| Member {
        node: NodeId::new(node),
        peer: format!("10.0.0.{node}:1"),
        ..Member::default()
    };
    let members = (1..4).map(member).collect();
    SharedConfig::genesis(ClusterId([7; 16]), members).expect("a cluster")
}

/// How often each kind of event occurred.
pub(crate) type Coverage = BTreeMap<String, u64>;

struct World {
    level: Level,
    limits: Limits,
    machine: Machine,
    /// `None` if an entry may leave work to the next one, or has ended several offers in another order
    /// than the model. Neither order is promised, so only the promises are checked.
    model: Option<Model>,
    ledger: Ledger,
    clients: Clients,
    before: Observation,
    slot: u64,
    rounds: u64,
    coverage: Coverage,
    sharing_cases: SharingCases,
    /// The entries with their events. The latest are shown with a broken promise.
    entries: Vec<(Input, Vec<Event>)>,
}

impl World {
    fn new(level: Level, limits: Limits, with_model: bool) -> Self {
        let mut world = Self {
            level,
            limits,
            machine: Machine::with_limits_and_seed(limits, Seed::new(7)).with_genesis(cluster()),
            model: with_model.then(|| Model::new(limits, &ZONES, level)),
            ledger: Ledger::new(level, limits, &ZONES),
            clients: Clients::new(&ZONES, limits.session_window, level),
            before: Observation::default(),
            slot: 0,
            rounds: 0,
            coverage: Coverage::new(),
            sharing_cases: SharingCases::default(),
            entries: Vec::new(),
        };
        world.before = Observation::from_machine(&world.machine, &world.clients.known);
        world.found_cluster();
        world
    }

    /// Starts the first leader, and opens a session in each zone. From then on there is no room for
    /// another zone.
    fn found_cluster(&mut self) {
        let gap = || TimeGap::Millis(1);
        let open = |zone| RequestSpec::Open {
            sender: Sender::Anonymous,
            zone,
            ttl: 4,
            name: 0,
            threads: true,
            grace: None,
        };
        let requests = [open(0), open(30)].map(|spec| TimedRequest { spec, until: None });
        let requests = requests.to_vec();
        self.step(&Step::Lead { gap: gap() }).expect("a leader");
        let opened = self.step(&Step::Batch {
            gap: gap(),
            requests,
        });
        opened.expect("two sessions");
    }

    fn step(&mut self, step: &Step) -> Result<(), Violation> {
        match self.input_for(step) {
            Some(input) => self.apply(&input),
            None => self.restart(),
        }
    }

    /// `None` for a restart.
    fn input_for(&mut self, step: &Step) -> Option<Input> {
        let (kind, gap, requests) = match step {
            Step::Batch { gap, requests } => (Kind::Batch, gap, requests.as_slice()),
            Step::Noop { gap } => (Kind::Noop, gap, [].as_slice()),
            Step::Lead { gap } => (Kind::Lead, gap, [].as_slice()),
            Step::Restart => return None,
        };
        let stamp = self.stamp(gap);
        let now = self.machine.stamp().as_nanos().max(stamp);
        let commands = requests
            .iter()
            .filter_map(|request| self.clients.command(request, now));
        let commands = commands.collect();
        Some(Input {
            kind,
            stamp,
            commands,
        })
    }

    fn execute(&mut self, input: &Input) -> Vec<Event> {
        self.slot += 1;
        self.rounds += u64::from(input.kind == Kind::Lead);
        let mut events = Vec::new();
        let entry = input.entry(self.rounds, self.level);
        self.machine
            .apply(Slot::new(self.slot), &entry, &mut events);
        self.clients.on_events(&input.commands, &events);
        self.entries.push((input.clone(), events.clone()));
        events
    }

    fn apply_unchecked(&mut self, input: &Input) {
        let events = self.execute(input);
        let after = Observation::from_machine(&self.machine, &self.clients.known);
        // Here the ledger only tells the clients about their leases. It does not know the rules of pools at each level.
        _ = self.ledger.check(&invariants::Step {
            input,
            events: &events,
            before: &self.before,
            after: &after,
            settled: is_settled(&self.machine),
        });
        self.clients.on_observation(&after, self.ledger.leases());
        self.before = after;
    }

    fn apply(&mut self, input: &Input) -> Result<(), Violation> {
        let events = self.execute(input);
        self.count_coverage(input, &events);
        let after = Observation::from_machine(&self.machine, &self.clients.known);
        let settled = is_settled(&self.machine);
        let seen = invariants::Step {
            input,
            events: &events,
            before: &self.before,
            after: &after,
            settled,
        };
        for case in [taint_cases(&seen), self.sharing_cases.of_entry(&seen)].concat() {
            *self.coverage.entry(case).or_default() += 1;
        }
        self.ledger.check(&seen)?;
        let audit = self.machine.audit();
        let details = || format!("{audit:?}");
        invariants::ensure(audit.is_ok(), "the tables agree", details)?;
        let later = self.machine.stamp().plus(Duration::from_millis(900));
        for at in [self.machine.stamp(), later] {
            check_reads_agree(&self.machine, &self.clients.known, at)
                .map_err(|details| Violation("reads of one position agree", details))?;
        }
        self.compare(input, &events, &after, settled)?;
        self.clients.on_observation(&after, self.ledger.leases());
        self.before = after;
        Ok(())
    }

    /// Applies an entry to the model, and compares the results.
    fn compare(
        &mut self,
        input: &Input,
        events: &[Event],
        after: &Observation,
        settled: bool,
    ) -> Result<(), Violation> {
        let ended_keys = self.count_ended_keys(events);
        let Some(model) = &mut self.model else {
            return Ok(());
        };
        // The model has no budget. Work without an event uses up to half of the machine's, or more if
        // many answers and lock delays end together.
        let budget = key_budget_for_commands(input.commands.len());
        let other_work = model
            .count_due_answers_and_delays(after.now)
            .max(budget / 2);
        let is_over_budget = !settled && ended_keys + other_work >= budget;
        // A re-entrant grant asks for the next entry, whose work a later command may do. Meanwhile a
        // full zone may send a command back to its server.
        let has = |condition: fn(&Answer) -> bool| {
            events
                .iter()
                .any(|it| matches!(it, Event::Answered { answer, .. } if condition(answer)))
        };
        let leaves_work = has(|it| matches!(it, Answer::Granted(grant) if grant.entered > 0));
        let sends_back = leaves_work && has(|it| *it == Answer::Refused(Refusal::Outdated));
        let may_differ = sends_back
            || is_over_budget
            || model.ends_several_offers(after.now)
            || model.ends_offer_in_full_zone(after.now)
            || model.hides_choice_of_offer(events, after);
        let apply = |model: &mut Model, hidden: Option<&_>| {
            let expected = model.apply(input, events, after, hidden);
            check_same_events(&expected, events)?;
            let model_state = model.observe(&self.clients.known).sorted();
            check_same("the model sees the same", &model_state, after)
        };
        let mut possible = model.possible_hidden_offers(events, after).into_iter();
        let hidden = possible.find(|offer| apply(&mut model.clone(), Some(offer)).is_ok());
        let agrees = apply(model, hidden.as_ref());
        if may_differ && agrees.is_err() {
            self.model = None;
            return Ok(());
        }
        agrees?;
        let due = self.machine.next_deadline().map(|due| due.as_nanos());
        // What an entry leaves for the next one may be invisible, like an answer to forget.
        let is_early = !settled && leaves_work || is_over_budget;
        let done = settled == model.is_settled() || is_early;
        let on_time = !done || !settled || due == model.next_deadline();
        invariants::ensure(on_time && done, "nothing ends late", || {
            format!(
                "an entry is due at {due:?}, and the next end is {:?}",
                model.next_deadline()
            )
        })
    }

    /// How much of an entry's budget these ends have used.
    fn count_ended_keys(&self, events: &[Event]) -> usize {
        let keys_of = |event: &Event| match event {
            Event::Lost { keys, .. } => keys.len(),
            // To offer a claim its locks, or to pass it over, costs as much as to end it.
            Event::Ended { ticket, .. }
            | Event::Offered { ticket }
            | Event::PassedOver { ticket } => {
                let mut claims = self.before.tickets.iter();
                let claim = claims.find(|(_, id, _)| id == ticket);
                claim.map_or(0, |(.., view)| view.parts.count())
            }
            Event::SessionExpired { .. } => 1,
            _ => 0,
        };
        events.iter().map(keys_of).sum()
    }

    /// Claims keep some rules of the level at which they arrived, so only the promises are checked from here on.
    fn upgrade(&mut self, level: Level) -> Result<(), Violation> {
        self.model = None;
        self.level = level;
        self.apply(&Input {
            kind: Kind::Upgrade,
            stamp: self.machine.stamp().as_nanos(),
            commands: Vec::new(),
        })?;
        self.ledger.set_level(level);
        self.clients.set_level(level);
        check_same("the level rises", &level, &self.machine.level())
    }

    /// Another server takes over from a snapshot.
    fn restart(&mut self) -> Result<(), Violation> {
        let digest = self.machine.digest();
        self.machine.begin_snapshot();
        self.machine = restored(&mut self.machine, self.limits);
        check_same("a snapshot is the whole", &digest, &self.machine.digest())?;
        let after = Observation::from_machine(&self.machine, &self.clients.known);
        check_same("a snapshot is the whole", &self.before, &after)
    }

    fn stamp(&self, gap: &TimeGap) -> u64 {
        let now = self.machine.stamp().as_nanos();
        match gap {
            TimeGap::Millis(ms) => now + ms * 1_000_000,
            TimeGap::Back(ms) => now.saturating_sub(ms * 1_000_000),
            TimeGap::Waited { nth, minutes, off } => {
                let arrival = self.ledger.arrival_time(usize::from(*nth)).unwrap_or(now);
                let until = arrival + u64::from(*minutes) * 60_000_000_000;
                until.saturating_add_signed(i64::from(*off))
            }
            TimeGap::End { nth, off } => {
                let ends = match &self.model {
                    Some(model) => model.deadlines(),
                    None => self
                        .machine
                        .next_deadline()
                        .iter()
                        .map(|due| due.as_nanos())
                        .collect(),
                };
                let end = ends.get(usize::from(*nth)).or(ends.first()).copied();
                end.unwrap_or(now).saturating_add_signed(i64::from(*off))
            }
        }
    }

    fn count_coverage(&mut self, input: &Input, events: &[Event]) {
        for event in events {
            *self
                .coverage
                .entry(event_names::event_name(input, event))
                .or_default() += 1;
        }
    }
}

/// Whether no work is left for the next entry.
pub(crate) fn is_settled(machine: &Machine) -> bool {
    let due = machine.next_deadline();
    due.is_none_or(|due| due > machine.stamp())
}

/// Writes the rest of the open snapshot, and builds a machine with another seed from it.
pub(crate) fn restored(machine: &mut Machine, limits: Limits) -> Machine {
    let mut chunks = Vec::new();
    let id = loop {
        match machine.write_snapshot_slice(64).expect("one is open") {
            SnapshotSlice::More => {}
            SnapshotSlice::Chunk { bytes, .. } => chunks.push(bytes),
            SnapshotSlice::Done { id, .. } => break id,
        }
    };
    let mut restore = SnapshotRestorer::new(id, limits, Seed::new(machine.applied().get()));
    for chunk in &chunks {
        restore.read_chunk(chunk).expect("its own snapshot");
    }
    restore.finish().expect("its own snapshot")
}

/// Compares the events in any order. Only the order of an entry's own commands is promised.
pub(crate) fn check_same_events(model: &[Event], machine: &[Event]) -> Result<(), Violation> {
    let sorted = |events: &[Event]| {
        let mut lines: Vec<String> = events.iter().map(|event| format!("{event:?}")).collect();
        lines.sort_unstable();
        lines
    };
    check_same("the model says the same", &sorted(model), &sorted(machine))
}

pub(crate) fn check_same<T: Eq + core::fmt::Debug>(
    promise: &'static str,
    model: &T,
    machine: &T,
) -> Result<(), Violation> {
    invariants::ensure(model == machine, promise, || {
        format!("\n  model   {model:#?}\n  machine {machine:#?}")
    })
}

/// An entry and its events, as text.
pub(crate) fn format_entry(slot: usize, input: &Input, events: &[Event]) -> String {
    let mut text = format!("{slot} {:?} at {}", input.kind, input.stamp);
    for command in &input.commands {
        text += &format!(
            "\n    {} {:?} {:?}",
            command.zone, command.client, command.operation
        );
    }
    for event in events {
        text += &format!("\n      {event:?}");
    }
    text
}

/// Adds the latest entries to a broken promise.
pub(crate) fn with_recent_entries(
    Violation(promise, details): Violation,
    entries: &[(Input, Vec<Event>)],
) -> Violation {
    let latest = (1..)
        .zip(entries)
        .skip(entries.len().saturating_sub(ENTRIES_SHOWN));
    let latest = latest.map(|(slot, (input, events))| format_entry(slot, input, events));
    let entries = latest.collect::<Vec<_>>().join("\n");
    Violation(promise, format!("{details}\n{entries}"))
}

/// How many entries are shown before a broken promise.
const ENTRIES_SHOWN: usize = 60;

fn run(level: Level, limits: Limits, with_model: bool, steps: &[Step]) -> Result<World, Violation> {
    let mut world = World::new(level, limits, with_model);
    for step in steps {
        let done = world.step(step);
        done.map_err(|broken| with_recent_entries(broken, &world.entries))?;
    }
    Ok(world)
}

/// The entries of a history with their events, which the model has confirmed.
pub(crate) fn confirmed_history(limits: Limits, steps: &[Step]) -> Vec<(Input, Vec<Event>)> {
    let world = run(Level::LATEST, limits, true, steps);
    let world = world.unwrap_or_else(|Violation(promise, details)| panic!("{promise}: {details}"));
    world.entries
}

/// The entries of a history, without its restarts.
pub(crate) fn unchecked_log(level: Level, limits: Limits, steps: &[Step]) -> Log {
    let mut world = World::new(level, limits, false);
    for step in steps {
        if let Some(mut input) = world.input_for(step) {
            remove_later_commands(&mut input.commands, level);
            world.apply_unchecked(&input);
        }
    }
    Log {
        level,
        limits,
        inputs: world.entries.into_iter().map(|(input, _)| input).collect(),
    }
}

pub(crate) fn to_test_error(Violation(promise, details): Violation) -> TestCaseError {
    TestCaseError::fail(format!("{promise}: {details}"))
}

#[test]
fn the_machine_does_what_was_promised() {
    compare_with_model(strategy::level(), tight_limits(), strategy::steps(1..400));
}

#[test]
fn pools_and_bookings_do_what_was_promised() {
    compare_with_model(
        Just(Level::LATEST),
        pool_limits(),
        strategy::sharing_steps(1..200),
    );
}

/// The model is dropped in the middle of a history if the machine chooses another order that is not
/// promised. That must be rare, or the comparison would prove little.
fn compare_with_model(
    levels: impl Strategy<Value = Level>,
    limits: Limits,
    drawn: impl Strategy<Value = Steps>,
) {
    // The failed seeds run first. They are no sample: some were recorded for just such an order.
    let recorded = failed_seed_count();
    let runs = AtomicUsize::new(0);
    let dropped = AtomicUsize::new(0);
    proptest!(config(100), |(level in levels, steps in drawn)| {
        let world = run(level, limits, true, &steps.0).map_err(to_test_error)?;
        let is_drawn = runs.fetch_add(1, Relaxed) >= recorded;
        dropped.fetch_add(usize::from(is_drawn && world.model.is_none()), Relaxed);
    });
    let histories = runs.into_inner() - recorded;
    let dropped = dropped.into_inner();
    println!("the model was dropped in {dropped} of {histories} histories");
    assert!(dropped * 100 <= histories, "that is more than 1 %");
}

proptest! {
    #![proptest_config(config(80))]

    /// Each entry has room for only two ends or grants. The next entries do the rest, and no
    /// promise is broken meanwhile.
    #[test]
    fn the_promises_hold_while_work_is_left(level in strategy::level(), steps in strategy::steps(1..400)) {
        let limits = Limits { expiry_batch: 2, ..tight_limits() };
        run(level, limits, false, &steps.0).map_err(to_test_error)?;
    }

    #[test]
    fn the_promises_hold_through_an_upgrade_from_each_level(
        first in 1..Level::LATEST.get(),
        before in strategy::steps(1..60),
        after in strategy::steps(1..100),
    ) {
        let first = Level::new(first).expect("it is below the latest");
        let mut world = run(first, tight_limits(), false, &before.0).map_err(to_test_error)?;
        let done = world.upgrade(Level::LATEST).and_then(|()| after.0.iter().try_for_each(|step| world.step(step)));
        done.map_err(|broken| to_test_error(with_recent_entries(broken, &world.entries)))?;
    }

    #[test]
    fn pools_and_bookings_keep_their_promises_while_work_is_left(steps in strategy::sharing_steps(1..200)) {
        let limits = Limits { expiry_batch: 2, ..pool_limits() };
        run(Level::LATEST, limits, false, &steps.0).map_err(to_test_error)?;
    }
}

#[test]
fn every_answer_is_met() {
    let levels = [Level::LATEST, Level::FIRST, Level::LATEST, Level::IN_TIME];
    let expected = [EVENT_NAMES, TAINT_CASES].concat();
    assert_all_occur(
        &expected,
        &levels,
        tight_limits(),
        &strategy::steps(200..300),
    );
}

#[test]
fn every_case_of_pools_and_bookings_is_met() {
    let drawn = strategy::sharing_steps(100..200);
    assert_all_occur(SHARING_CASES, &[Level::LATEST], pool_limits(), &drawn);
}

/// Uses the same steps in each run, so the result does not depend on luck.
fn assert_all_occur(
    expected: &[&str],
    levels: &[Level],
    limits: Limits,
    drawn: &impl Strategy<Value = Steps>,
) {
    let mut runner = fixed_runner();
    let mut coverage = Coverage::new();
    for level in levels.iter().copied().cycle().take(600) {
        let tree = drawn.new_tree(&mut runner);
        let steps = tree.expect("a drawing").current();
        let one = run(level, limits, true, &steps.0);
        let one = one.unwrap_or_else(|Violation(promise, details)| panic!("{promise}: {details}"));
        for (word, count) in one.coverage {
            *coverage.entry(word).or_default() += count;
        }
        if expected.iter().all(|word| coverage.contains_key(*word)) {
            return;
        }
    }
    let is_missing = |word: &&&str| !coverage.contains_key(**word);
    let missing: Vec<_> = expected.iter().filter(is_missing).collect();
    panic!("{missing:?} never occur, but {coverage:#?}");
}

#[test]
fn a_zone_has_room_for_a_limited_number_of_tainted_prefixes() {
    let taint = |prefix, taints| {
        let spec = RequestSpec::Taint(TaintSpec {
            sender: Sender::Anonymous,
            target: TaintTarget::Prefix(prefix),
            taints,
        });
        Step::Batch {
            gap: TimeGap::Millis(0),
            requests: vec![TimedRequest { spec, until: None }],
        }
    };
    let extra = u8::try_from(TAINTED_PREFIXES_MAX).expect("a small number");
    let mut steps = Vec::from_iter((0..=extra).map(|prefix| taint(prefix, 1)));
    steps.extend([
        taint(0, 2),
        Step::Restart,
        taint(extra, 1),
        taint(0, 0),
        taint(extra, 1),
    ]);
    let world = run(Level::LATEST, Limits::default(), true, &steps);
    let world = world.unwrap_or_else(|Violation(promise, details)| panic!("{promise}: {details}"));
    assert_eq!(world.coverage["refused: quota of tainted prefixes"], 2);
}

/// Each entry also checks that `verify` reports the holder as it is shown.
#[test]
fn a_revoked_booking_lasts_its_30_days_through_snapshots() {
    let revocations_after = |duration_ms| {
        let steps = strategy::revoked_booking_steps(duration_ms);
        let world = run(Level::LATEST, tight_limits(), true, &steps);
        let world =
            world.unwrap_or_else(|Violation(promise, details)| panic!("{promise}: {details}"));
        let holders = world.before.locks.iter().flat_map(|(_, it)| &it.holders);
        Vec::from_iter(holders.map(|holder| holder.revoked_ms))
    };
    assert_eq!(revocations_after(LEASE_MS_MAX - 1), [Some(1)]);
    assert!(revocations_after(LEASE_MS_MAX).is_empty());
}
