//! Sums up the holds, waits and closures that overlap a period. In the middle of an incident, none of
//! them may begin or end.

use crate::format::summary::EndedWaits;
use crate::search::filter::{Filter, Period};
use std::collections::BTreeMap;
use std::ops::Range;
use tenure_core::base::hash::hash64;
use tenure_core::base::ids::{Fence, TicketId};
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::claim_outcome::Outcome;
use tenure_core::protocol::history_record::HistoryRecord;
use tenure_core::query::{ClosureId, ClosurePeriod, LiveClaims};

/// The most closures of single locks that are kept in memory.
const CLOSURES_MAX: usize = if cfg!(test) { 1 << 10 } else { 1 << 20 };

/// The intervals that overlap a period, with those that still last.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Overlap {
    /// A grant counts for each of its locks.
    pub held: IntervalTotals,
    /// A claim counts once.
    pub waited: IntervalTotals,
    /// Closures of one lock that overlap each other count as one.
    pub closed: IntervalTotals,
    /// Whether there were too many to count all, or the start of a taint is unknown.
    pub is_partial: bool,
}

/// The totals of some intervals.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct IntervalTotals {
    /// Their number.
    pub count: u64,
    /// The sum of their parts within the period.
    pub total_ms: u64,
    /// The whole length of the longest.
    pub longest_ms: u64,
}

/// What the node has reported as live is counted last, since the history may have its end.
pub(super) struct OverlapCounter<'a> {
    filter: &'a Filter,
    period: Period,
    now: TimeOfDay,
    totals: Overlap,
    /// The start of each hold.
    live_grants: BTreeMap<Fence, Vec<TimeOfDay>>,
    live_closures: BTreeMap<ClosureId, ClosurePeriod>,
    /// The claims that are live, or have left only some of their queues.
    open_waits: BTreeMap<TicketId, Range<TimeOfDay>>,
    /// The next record may be the end of the same wait for another lock.
    last_wait: Option<TicketId>,
    /// With the hash of their lock.
    closures: Vec<(u64, Range<TimeOfDay>)>,
}

impl IntervalTotals {
    fn add(&mut self, interval: Range<TimeOfDay>, period: Period) {
        if interval.start > period.to || interval.end < period.from {
            return;
        }
        let millis =
            |from: TimeOfDay, to: TimeOfDay| to.as_millis().saturating_sub(from.as_millis());
        let start = if interval.start == TimeOfDay::ZERO {
            period.from
        } else {
            interval.start
        };
        let within = millis(start.max(period.from), interval.end.min(period.to));
        self.count += 1;
        self.total_ms = self.total_ms.saturating_add(within);
        self.longest_ms = self.longest_ms.max(millis(start, interval.end));
    }
}

impl<'a> OverlapCounter<'a> {
    pub(super) fn new(
        filter: &'a Filter,
        period: Period,
        live: &LiveClaims,
        now: TimeOfDay,
    ) -> Self {
        let mut live_grants = BTreeMap::<Fence, Vec<TimeOfDay>>::new();
        for (fence, began) in &live.holds {
            live_grants.entry(*fence).or_default().push(*began);
        }
        let waits = live.waits.claims().iter();
        Self {
            filter,
            period,
            now,
            totals: Overlap {
                is_partial: live.is_partial(),
                ..Overlap::default()
            },
            live_grants,
            live_closures: live.closures.claims().clone(),
            open_waits: waits.map(|(id, wait)| (*id, wait.began..now)).collect(),
            last_wait: None,
            closures: Vec::new(),
        }
    }

    /// Takes a selected record from the start of the period on.
    pub(super) fn add_claim_end(&mut self, record: &HistoryRecord<'_>) {
        if let Some((fence, began)) = record.ended_grant() {
            self.live_grants.remove(&fence);
            self.totals.held.add(began..record.time, self.period);
        } else if let Some(wait) = EndedWaits::of_record(record) {
            let ticket = wait.tickets.min;
            let interval = wait.earliest_start..record.time;
            if record.lock_event().and_then(|event| event.outcome()) == Some(Outcome::Skipped)
                && record.reason.is_empty()
            {
                let known = self.open_waits.entry(ticket).or_insert(interval);
                known.end = known.end.max(record.time);
            } else if self.last_wait.replace(ticket) != Some(ticket) {
                self.open_waits.remove(&ticket);
                self.totals.waited.add(interval, self.period);
            }
        }
    }

    pub(super) fn add_closure(&mut self, period: &ClosurePeriod) {
        self.live_closures.remove(&period.id());
        self.totals.is_partial |= period.closure.began == TimeOfDay::ZERO;
        let interval = period.closure.began..period.ended.unwrap_or(self.now);
        let locks = self.filter.locks_closed_by(&period.lock);
        if self.closures.len() + locks.len() > CLOSURES_MAX {
            self.totals.is_partial = true;
            return;
        }
        let hashes = locks.iter().map(|lock| hash64(lock.as_bytes()));
        self.closures
            .extend(hashes.map(|hash| (hash, interval.clone())));
    }

    pub(super) fn finish(mut self) -> Overlap {
        for closure in std::mem::take(&mut self.live_closures).values() {
            self.add_closure(closure);
        }
        self.closures
            .sort_unstable_by_key(|(lock, closure)| (*lock, closure.start));
        self.closures.dedup_by(|(next_lock, next), (lock, merged)| {
            let overlaps = next_lock == lock && next.start <= merged.end;
            if overlaps {
                merged.end = merged.end.max(next.end);
            }
            overlaps
        });
        for (_, interval) in self.closures {
            self.totals.closed.add(interval, self.period);
        }
        for began in self.live_grants.into_values().flatten() {
            self.totals.held.add(began..self.now, self.period);
        }
        for interval in self.open_waits.into_values() {
            self.totals.waited.add(interval, self.period);
        }
        self.totals
    }
}
