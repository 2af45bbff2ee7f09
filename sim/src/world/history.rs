//! The history on each server's disk: the real store on files in memory, used as the host uses it.

mod periods;
mod questions;

pub(super) use questions::PendingSearch;

use super::event_queue::Event;
use super::{Phase, World};
use crate::Nanos;
use crate::check::log_replay::{WALL_CLOCK_ERROR_MAX, true_time_of_day};
use crate::hardware::disk::CrashMode;
use crate::rand::Rand;
use crate::run::coverage::Mark;
use crate::scenario::{HistoryKnobs, MS};
use crate::server::CLUSTER;
use crate::workload::ZONE;
use periods::PeriodQuestion;
use questions::Question;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tenure_core::base::ids::Tag;
use tenure_core::base::time::TimeOfDay;
use tenure_core::config::{Change, Retention};
use tenure_core::machine::StateScope;
use tenure_core::node::input::Input;
use tenure_core::node::output::Output;
use tenure_core::protocol::history_record::LogSpan;
use tenure_history::{Extract, Files, MemoryFiles, Store};

/// The mean time between two questions, and between two turns of the background work.
const TICK_MEAN: Nanos = 150 * MS;

/// The histories of all servers, and the questions to them.
#[derive(Debug)]
pub(super) struct Histories {
    servers: Vec<ServerHistory>,
    /// The questions that wait for a node.
    questions: BTreeMap<Tag, Question>,
    period_questions: BTreeMap<Tag, PeriodQuestion>,
    rand: Rand,
}

/// The history of one server.
#[derive(Debug, Default)]
struct ServerHistory {
    files: Arc<MemoryFiles>,
    /// `None` while the server does not run.
    store: Option<Store>,
    /// Whether anything but a crash has happened that may cost events.
    may_have_gaps: bool,
    /// The true time of day of its last crash.
    crashed_at: TimeOfDay,
    /// The last gap that was filled from another server.
    filled: LogSpan,
}

impl Histories {
    pub(super) fn new(seed: u64, servers: usize) -> Self {
        Self {
            servers: (0..servers).map(|_| ServerHistory::default()).collect(),
            questions: BTreeMap::new(),
            period_questions: BTreeMap::new(),
            rand: Rand::stream(seed, "history"),
        }
    }
}

impl World {
    /// Whether a fault of the history happens now, which has this frequency.
    fn has_history_fault(&mut self, ppm: impl Fn(HistoryKnobs) -> u64) -> bool {
        let ppm = self.plan.host.history.map_or(0, ppm);
        self.phase == Phase::Safety && self.histories.rand.seek_to_time(self.now).chance(ppm)
    }

    /// A server has started. It opens its history, and reads its wall clock.
    pub(super) fn open_history(&mut self, index: usize) {
        if self.plan.host.history.is_none() {
            if self.plan.signs_in {
                self.set_wall_clock(index);
            }
            return;
        }
        if self.has_history_fault(|knobs| knobs.damage_ppm) {
            self.damage_history(index);
        }
        let process = self.servers[index].process_ref();
        let scope = process.map(|process| process.node.view().machine.scope());
        let history = &mut self.histories.servers[index];
        history.may_have_gaps |= scope == Some(StateScope::Witness);
        match Store::open(history.files.clone(), CLUSTER) {
            Ok(store) => history.store = Some(store),
            Err(error) => {
                let detail = format!("server {}: {error}", index + 1);
                let property = "a crash leaves a history";
                self.checkers.errors.record(property, detail);
            }
        }
        self.set_wall_clock(index);
    }

    /// Empties the folder, or changes a byte of a segment.
    fn damage_history(&mut self, index: usize) {
        let Histories { servers, rand, .. } = &mut self.histories;
        let files = &servers[index].files;
        let mut names = files.list().unwrap_or_default();
        names.retain(|name| name != "manifest");
        if names.is_empty() || rand.chance(500_000) {
            self.marks.hit(Mark::HistoryLost);
            return self.remove_history(index);
        }
        let name = &names[rand.index(names.len())];
        let changed = files.read(name).and_then(|mut bytes| {
            let at = rand.index(bytes.len());
            bytes[at] ^= 1;
            files.replace(name, &bytes)
        });
        self.marks.hit_if(changed.is_ok(), Mark::HistoryDamaged);
        servers[index].may_have_gaps = true;
    }

    /// A server that is down loses the folder of its history.
    pub(super) fn remove_history(&mut self, index: usize) {
        self.histories.servers[index] = ServerHistory {
            may_have_gaps: true,
            ..ServerHistory::default()
        };
    }

    /// A server has crashed, and its store has not committed.
    pub(super) fn crash_history(&mut self, index: usize, mode: CrashMode) {
        let history = &mut self.histories.servers[index];
        (history.store, history.crashed_at) = (None, true_time_of_day(self.now));
        if matches!(mode, CrashMode::Lost | CrashMode::Mixed) {
            history.files.lose_power();
        }
    }

    /// Steps the wall clock of a server to a time near the right one.
    fn set_wall_clock(&mut self, index: usize) {
        let most = WALL_CLOCK_ERROR_MAX.as_millis() as u64;
        let ahead = Duration::from_millis(self.histories.rand.range(0, 2 * most));
        let time = true_time_of_day(self.now).minus(WALL_CLOCK_ERROR_MAX);
        let at = self.servers[index].clock.read(self.now);
        let time = time.plus(ahead);
        self.push_input_if_running(index, Input::WallClock { at, time });
    }

    /// Does with an output of a server what the host does for its history.
    pub(super) fn pass_output_to_history(&mut self, index: usize, output: &Output) {
        if self.plan.host.history.is_none() {
            return;
        }
        let is_for_store = matches!(output, Output::History(_) | Output::SnapshotDone { .. });
        let is_dropped = is_for_store && self.has_history_fault(|knobs| knobs.drop_ppm);
        self.marks.hit_if(is_dropped, Mark::HistoryDropped);
        let history = &mut self.histories.servers[index];
        history.may_have_gaps |= is_dropped;
        match (output, history.store.as_mut().filter(|_| !is_dropped)) {
            (Output::History(batch), Some(store)) => {
                history.may_have_gaps |= batch.retention != Retention::default();
                store.append(batch);
            }
            (Output::SnapshotDone { .. }, Some(store)) => store.commit(),
            (Output::SnapshotChunk { received, .. }, _) => {
                history.may_have_gaps |= received.is_some();
            }
            (Output::Reply { tag, reply }, _) => self.on_history_reply(index, *tag, reply),
            _ => {}
        }
    }

    /// Asks the next question, and lets one server do its background work.
    pub(super) fn on_history_tick(&mut self) {
        let rand = self.histories.rand.seek_to_time(self.now);
        let next = self.now + 1 + rand.exponential(TICK_MEAN);
        self.queue.push(next, Event::HistoryTick);
        let index = rand.index(self.servers.len());
        let action = rand.below(10);
        let Some(store) = &mut self.histories.servers[index].store else {
            return self.ask_all_servers();
        };
        store.enforce_retention(true_time_of_day(self.now));
        match action {
            0 => store.commit(),
            1 => self.set_wall_clock(index),
            2..5 => self.fill_history_gaps(index),
            _ => {}
        }
        if self.has_history_fault(|knobs| u64::from(knobs.changes_retention) * 50_000) {
            self.change_retention(index);
        }
        self.ask_all_servers();
    }

    fn change_retention(&mut self, index: usize) {
        let default = Retention::default();
        let ages = [0, 3_000, default.age_ms, default.age_ms];
        let age_ms = ages[self.histories.rand.index(ages.len())];
        let shared = self.checkers.replay.shared_config().clone();
        let change = Change::Retention(Retention { age_ms, ..default });
        self.request_config_change(index, &shared, change);
    }

    /// Asks each running server for each gap, until it has no more of it.
    fn fill_history_gaps(&mut self, index: usize) {
        let Some(mut store) = self.histories.servers[index].store.take() else {
            return;
        };
        let mut filled = None;
        for mut gap in store.missing_spans(ZONE) {
            let others = self.histories.servers.iter_mut();
            for source in others.filter_map(|history| history.store.as_mut()) {
                while let Some(extract) = fetch_extract(source, gap) {
                    gap.after = extract.span().through;
                    if store.fill(ZONE, &extract) {
                        self.marks.hit(Mark::HistoryFilled);
                        filled = Some(extract.span());
                    }
                }
            }
        }
        let history = &mut self.histories.servers[index];
        (history.store, history.filled) = (Some(store), filled.unwrap_or(history.filled));
    }
}

/// The first part of `gap` that `source` has, as another server receives it.
fn fetch_extract(source: &mut Store, gap: LogSpan) -> Option<Extract> {
    let mut view = source.view(ZONE);
    let extract = view.extract(gap);
    source.record_damage(&view);
    Some(Extract::decode(&extract?.encode()).expect("an extract is read as it was written"))
}
