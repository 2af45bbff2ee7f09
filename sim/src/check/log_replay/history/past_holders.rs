//! Who held the locks at a time of day, according to the log, and whether servers say the same.
//!
//! The times come from the notices in the log, and the holders from the checkers' own record of grants.
//! Neither uses the clock or the records of a machine.

use super::LogReplay;
use crate::Nanos;
use crate::check::Violations;
use crate::workload::ZONE;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Fence, Slot};
use tenure_core::base::time::{ClusterTime, TimeOfDay};
use tenure_core::entry::{Entry, EntryKind};
use tenure_core::protocol::key::{Key, is_limit_counter};
use tenure_core::protocol::log_codec;
use tenure_core::query::Scope;

/// The most by which a server's wall clock is wrong when it is set.
pub const WALL_CLOCK_ERROR_MAX: Duration = Duration::from_millis(300);
/// The drift that a leader does not log, and that of a host's clock during a run.
const DRIFT_MAX: Duration = Duration::from_millis(200);

/// The right time of day at a moment of a run. A new minute begins after 7 s, amid the faults.
pub fn true_time_of_day(now: Nanos) -> TimeOfDay {
    TimeOfDay::from_millis(1_800_000_053_000).plus(Duration::from_nanos(now))
}

/// Each lock with each of its holders.
pub type Holders = BTreeSet<(Key, Fence)>;

/// The time of day of each entry.
#[derive(Debug, Default)]
pub struct EntryTimes {
    /// Whether the servers have wall clocks.
    pub is_enabled: bool,
    /// When each entry of commands was first proposed, by slot and hash.
    proposed: BTreeMap<(Slot, u64), Nanos>,
    /// The time of day of agreed time zero, according to the last notice.
    origin: Option<TimeOfDay>,
    /// The time before the last notice, and the agreed time from which it has gone on at half speed.
    slowed: Option<(TimeOfDay, ClusterTime)>,
    /// They never go back, since no clock is wrong by as much as a minute.
    times: Vec<TimeOfDay>,
}

impl EntryTimes {
    /// A leader proposes an entry, perhaps again.
    pub fn on_proposed(&mut self, slot: Slot, entry: &Entry, now: Nanos) {
        if self.is_enabled && entry.kind() == EntryKind::Batch {
            self.proposed.entry((slot, entry.hash())).or_insert(now);
        }
    }

    /// Dates the next entry, and checks the result against the true time of its proposal.
    pub fn on_chosen(&mut self, slot: Slot, entry: &Entry, level: Level, errors: &mut Violations) {
        if !self.is_enabled {
            return;
        }
        let agreed = entry.stamp().since(ClusterTime::ZERO);
        if let Some(time) = entry.commands().find_map(log_codec::decode_time_notice) {
            self.origin = Some(time.minus(agreed));
            let before = self
                .times
                .last()
                .copied()
                .filter(|_| level >= Level::VERSION_0_3);
            self.slowed = before.map(|before| (before, entry.stamp()));
        }
        let time = self.origin.map(|origin| origin.plus(agreed));
        let slowed = self
            .slowed
            .map(|(before, from)| before.plus(entry.stamp().since(from) / 2));
        let time = time
            .max(slowed)
            .max(self.times.last().copied())
            .unwrap_or_default();
        self.times.push(time);
        if let Some(proposed) = self.proposed.remove(&(slot, entry.hash())) {
            let error = time.distance_to(true_time_of_day(proposed));
            errors.check(
                error <= WALL_CLOCK_ERROR_MAX + DRIFT_MAX,
                "an entry has the time of day of its proposal",
                || format!("slot {slot} is {error:?} off"),
            );
        }
    }

    /// The time of an entry. Zero if the log has no time of day by then.
    pub fn time_of(&self, slot: Slot) -> TimeOfDay {
        let index = (slot.get() as usize).checked_sub(1);
        let time = index.and_then(|index| self.times.get(index));
        time.copied().unwrap_or_default()
    }

    pub(super) fn last_slot_by(&self, time: TimeOfDay) -> Slot {
        Slot::new(self.times.partition_point(|it| *it <= time) as u64)
    }
}

impl LogReplay {
    /// A server has named the holders of some locks at a time. They must be those of the log, or
    /// some of them if the server says that its answer is incomplete.
    pub fn check_past_holders(
        &self,
        server: usize,
        scope: &Scope,
        time: TimeOfDay,
        told: &Holders,
        is_complete: bool,
        errors: &mut Violations,
    ) {
        let slot = self.entry_times.last_slot_by(time);
        let mut held = Holders::new();
        for (zone, key) in self.reads.locks_ever_held() {
            if zone == ZONE && scope.contains(key.as_bytes()) && !is_limit_counter(key.as_bytes()) {
                let fences = self.reads.holders_at(slot, zone, &key).iter();
                held.extend(fences.map(|fence| (key.clone(), *fence)));
            }
        }
        let describe = || {
            let number = server + 1;
            format!("server {number}, {time:?}, slot {slot}: told {told:?}, the log has {held:?}")
        };
        let property = "the history names only holders of that time";
        errors.check(told.is_subset(&held), property, describe);
        let property = "a complete history names all holders of that time";
        errors.check(!is_complete || held.is_subset(told), property, describe);
    }
}
