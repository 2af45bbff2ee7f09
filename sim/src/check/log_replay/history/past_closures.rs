//! When taints, minimum times and lock delays closed locks, and whether servers say the same.

use super::intervals::{Interval, millis_within};
use super::{AskedPeriod, LogReplay, Selection, locks_of};
use crate::check::Violations;
use crate::run::coverage::{Mark, Marks};
use crate::workload::ZONE;
use bytes::Bytes;
use std::collections::BTreeMap;
use tenure_core::base::ids::Fence;
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::closure::ClosureKind;
use tenure_core::protocol::key::Key;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::ClosurePeriod;
use tenure_history::Period;

/// One reason for which a lock or a prefix is closed.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct Closure {
    lock: Key,
    cause: Cause,
}

#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Cause {
    /// A single taint, since those of one write may end at different times.
    Taint(Tags),
    MinimumTime(Fence),
    LockDelay(Fence),
}

impl Closure {
    fn of_taints(lock: &Key, taints: &Tags) -> Vec<Self> {
        let pairs = taints.pairs().into_iter();
        let single = pairs
            .map(|(name, value)| Tags::of(&[(name.as_str(), value)]).expect("a part of a set"));
        single
            .map(|it| Self {
                lock: lock.clone(),
                cause: Cause::Taint(it),
            })
            .collect()
    }

    fn of_row(row: &ClosurePeriod) -> Vec<Self> {
        let cause = match row.closure.kind {
            ClosureKind::Taint => return Self::of_taints(&row.lock, &row.taints),
            ClosureKind::MinimumTime => Cause::MinimumTime(row.closure.fence),
            ClosureKind::LockDelay => Cause::LockDelay(row.closure.fence),
            ClosureKind::Rate => panic!("no question is about a rate: {row:?}"),
        };
        let lock = row.lock.clone();
        vec![Self { lock, cause }]
    }

    fn mark(&self) -> Mark {
        match self.cause {
            Cause::Taint(_) if self.lock.path_prefix().is_some() => Mark::HistoryPrefixTaint,
            Cause::Taint(_) => Mark::HistoryLockTaint,
            Cause::MinimumTime(_) => Mark::HistoryMinimumTime,
            Cause::LockDelay(_) => Mark::HistoryLockDelay,
        }
    }
}

impl LogReplay {
    /// A command of `user` may have changed taints.
    pub(in crate::check::log_replay) fn record_past_taints(&mut self, user: &Bytes) {
        if let Some(now) = self.entry_time() {
            let all = self
                .taints
                .in_zone(ZONE)
                .flat_map(|(lock, taints)| Closure::of_taints(lock, taints));
            let present = all.map(|it| (it, user.clone())).collect();
            self.past.taints.set_present(present, now);
        }
    }

    pub(super) fn record_past_delays(&mut self, now: TimeOfDay) {
        let mut present = BTreeMap::new();
        for (lock, fence) in locks_of(self.locks.lost_grants(ZONE)) {
            let cause = match self.past.minimum_times.contains(&fence) {
                true => Cause::MinimumTime(fence),
                false => Cause::LockDelay(fence),
            };
            present.insert(Closure { lock, cause }, self.past.user_of(fence));
        }
        self.past.delays.set_present(present, now);
    }

    /// The closures of a period, by their start.
    fn closures_during(&self, period: Period) -> BTreeMap<(TimeOfDay, Closure), &Interval> {
        let all = self.past.taints.iter().chain(self.past.delays.iter());
        all.filter(|(_, it)| it.times.start <= period.to && it.times.end > period.from)
            .map(|(closure, it)| ((it.times.start, closure.clone()), it))
            .collect()
    }

    /// The sum of the times in which each lock had at least one closure.
    pub(super) fn closed_millis(&self, selection: &Selection, period: Period) -> u64 {
        let mut counted_until = BTreeMap::<Key, TimeOfDay>::new();
        let mut total = 0;
        for ((start, closure), interval) in self.closures_during(period) {
            for lock in selection.closed_by(&closure.lock) {
                let until = counted_until.entry(lock.clone()).or_default();
                total += millis_within(start.max(*until)..interval.times.end, period);
                *until = interval.times.end.max(*until);
            }
        }
        total
    }

    /// A server has listed the closures of a period. It may not know of an end after that period.
    pub fn check_past_closures(
        &self,
        asked: &AskedPeriod,
        told: &[ClosurePeriod],
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let mut expected = self.closures_during(asked.period);
        expected.retain(|(_, it), _| !asked.selection.closed_by(&it.lock).is_empty());
        let mut missing = expected.clone();
        for row in told.iter().filter(|it| it.ended != Some(it.closure.began)) {
            marks.hit_if(row.ended.is_none(), Mark::HistoryClosureLasts);
            marks.hit_if(!row.user.is_empty(), Mark::HistoryClosureOfUser);
            for closure in Closure::of_row(row) {
                marks.hit(closure.mark());
                let id = (row.closure.began, closure);
                missing.remove(&id);
                let known = expected.get(&id);
                let describe = || format!("{asked:?}: told {row:?}, the log has {known:?}");
                let has_times = known.is_some_and(|it| match row.ended {
                    Some(end) => it.times.end == end,
                    None => it.times.end > asked.period.to,
                });
                errors.check(
                    has_times,
                    "the history has only the log's closures",
                    describe,
                );
                let has_user = known.is_none_or(|it| it.user == row.user);
                errors.check(has_user, "a closure names its user", describe);
            }
        }
        errors.check(
            !asked.is_complete || missing.is_empty(),
            "a complete history has all closures",
            || format!("{asked:?} lacks {missing:?}"),
        );
    }
}
