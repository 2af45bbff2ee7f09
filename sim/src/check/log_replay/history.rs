//! What the history on disk must say. It follows from the commands and answers in the log, and uses no
//! record of a machine.

mod event_pages;
mod intervals;
mod past_closures;
pub(super) mod past_holders;
mod past_refusals;
pub(super) mod past_waiters;

use super::LogReplay;
use super::taints::applies_to;
use crate::check::Violations;
use crate::workload::ZONE;
use bytes::Bytes;
use intervals::{Intervals, millis_within};
use past_closures::Closure;
use past_refusals::PastRefusals;
use std::collections::{BTreeMap, BTreeSet};
use tenure_core::base::ids::Fence;
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::answer::Event;
use tenure_core::protocol::command::{Cause, Command, CommandId};
use tenure_core::protocol::key::{Key, is_limit_counter};
use tenure_core::protocol::lock_set::LockSet;
use tenure_history::{Period, Statistics};

/// The locks that a question is about.
#[derive(Clone, Debug)]
pub enum Selection {
    /// All locks and prefixes.
    Zone,
    /// One lock or a pool, in order.
    Locks(Vec<Key>),
}

/// What a server was asked, and whether it claims to know all of it.
#[derive(Clone, Debug)]
pub struct AskedPeriod {
    /// The index of the server.
    pub server: usize,
    /// The locks.
    pub selection: Selection,
    /// The times.
    pub period: Period,
    /// An incomplete answer may lack something, but must add nothing.
    pub is_complete: bool,
}

/// The holds, closures and refusals of a run.
#[derive(Debug, Default)]
pub(super) struct PastLedger {
    users: BTreeMap<Fence, Bytes>,
    /// The grants that were released before their minimum time.
    pub(super) minimum_times: BTreeSet<Fence>,
    /// The causes of the sessions that were killed below level 4, whose snapshots have no room for them.
    pub(super) unsaved_kill_causes: Vec<Cause>,
    holds: Intervals<(Key, Fence)>,
    taints: Intervals<Closure>,
    delays: Intervals<Closure>,
    refusals: PastRefusals,
}

impl Selection {
    fn contains(&self, lock: &Key) -> bool {
        match self {
            Self::Zone => true,
            Self::Locks(all) => all.contains(lock),
        }
    }

    /// The selected locks that a closure of `key` counts for. In a whole zone, a prefix counts as one.
    fn closed_by<'a>(&'a self, key: &'a Key) -> Vec<&'a Key> {
        match self {
            Self::Zone => vec![key],
            Self::Locks(all) => all.iter().filter(|lock| applies_to(key, lock)).collect(),
        }
    }
}

impl PastLedger {
    pub(super) fn on_granted(&mut self, fence: Fence, user: &Bytes) {
        self.users.insert(fence, user.clone());
    }

    /// A grant keeps its user through a conversion or an adoption.
    pub(super) fn on_replaced(&mut self, old: Fence, new: Fence) {
        self.users.insert(new, self.user_of(old));
    }

    fn user_of(&self, fence: Fence) -> Bytes {
        self.users.get(&fence).cloned().unwrap_or_default()
    }
}

fn locks_of<'a>(
    grants: impl Iterator<Item = (Fence, &'a LockSet)>,
) -> impl Iterator<Item = (Key, Fence)> {
    let all = grants.flat_map(|(fence, parts)| parts.iter().map(move |it| (it.key.clone(), fence)));
    all.filter(|(key, _)| !is_limit_counter(key.as_bytes()))
}

impl LogReplay {
    /// The time of the entry that is being read. `None` if servers keep no history.
    fn entry_time(&self) -> Option<TimeOfDay> {
        let times = &self.entry_times;
        times
            .is_enabled
            .then(|| times.time_of(self.applied_slot().next()))
    }

    /// Call this when the checker of locks has read an entry.
    pub(super) fn record_past_intervals(
        &mut self,
        events: &[Event],
        commands: &BTreeMap<CommandId, Command>,
    ) {
        let Some(now) = self.entry_time() else {
            return;
        };
        self.past_waits
            .on_entry_applied(self.applied_slot().next(), events, commands);
        let held = locks_of(self.locks.live_grants(ZONE));
        let held = held
            .map(|(lock, fence)| ((lock, fence), self.past.user_of(fence)))
            .collect();
        self.past.holds.set_present(held, now);
        self.record_past_delays(now);
    }

    /// A server has told for how long locks were held, waited for and closed.
    pub fn check_past_times(
        &self,
        asked: &AskedPeriod,
        told: &Statistics,
        errors: &mut Violations,
    ) {
        let period = told.period;
        let holds = self
            .past
            .holds
            .iter()
            .filter(|((lock, _), _)| asked.selection.contains(lock));
        let held: u64 = holds
            .map(|(_, it)| millis_within(it.times.clone(), period))
            .sum();
        let waited = self.waited_millis(&asked.selection, period);
        let closed = self.closed_millis(&asked.selection, period);
        for (property, totals, expected) in [
            (
                "statistics have the time held",
                told.overlap.held,
                held..=held,
            ),
            (
                "statistics have the time waited",
                told.overlap.waited,
                waited,
            ),
            (
                "statistics have the time closed",
                told.overlap.closed,
                closed..=closed,
            ),
        ] {
            let least = if asked.is_complete {
                *expected.start()
            } else {
                0
            };
            errors.check(
                (least..=*expected.end()).contains(&totals.total_ms),
                property,
                || format!("{period:?} of {asked:?}: told {totals:?}, the log has {expected:?}"),
            );
        }
    }
}
