//! Counts grants, failed waits and items, and measures wait and hold times, for a period and for each of its steps.

use super::closures::to_closure_if_selected;
use super::events::EventSearch;
use super::filter::{Filter, Period};
use crate::format::summary::Summary;
use crate::view::{BlockVisitor, ScanPlan, ZoneView};
use durations::Durations;
pub use durations::Percentiles;
use later_ends::LaterEnds;
use overlap::OverlapCounter;
pub use overlap::{IntervalTotals, Overlap};
use refusals::RefusalCounter;
pub use refusals::{RefusalGroup, Refusals};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::Duration;
use tenure_core::base::ids::TicketId;
use tenure_core::base::limits::HISTORY_PAGE_MAX;
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::claim_outcome::Outcome;
use tenure_core::protocol::history_record::{
    Claim, HistoryEvent, HistoryRecord, ItemEventKind, RecordReader, RecordedLockEvent,
};
use tenure_core::protocol::key::{Key, KeyKind};
use tenure_core::query::{LiveClaims, LockEventKind};
use waiting_claims::WaitingClaims;

mod durations;
mod later_ends;
mod overlap;
mod refusals;
mod waiting_claims;

/// The most bytes of records that are read. A period with more loses its beginning.
const WORK_BYTES: u64 = if cfg!(test) { 1 << 20 } else { 256 << 20 };
/// The locks that [`Statistics::most_waited`] lists.
const MOST_WAITED: usize = 10;
/// The bytes for the waits of each lock. Beyond them, the half with the least waiting is forgotten.
const WAITS_BYTES_MAX: usize = 8 << 20;
/// What the waits of a lock take besides its key.
const WAITS_ROW_BYTES: usize = 64;

/// The statistics of a period.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Statistics {
    /// The period that was read, which may begin later than the requested one.
    pub period: Period,
    /// The length of each step.
    pub step: Duration,
    /// The grants that began in the period. A grant of several locks counts once.
    pub grants: u64,
    /// How many of them had to wait.
    pub waited: u64,
    /// Their waits, with zero for those that did not wait.
    pub wait: Option<Percentiles>,
    /// The waits that ended in the period without a grant.
    pub failed_waits: u64,
    /// How many of them lasted until their timeout.
    pub timed_out: u64,
    /// Their durations.
    pub failed_wait: Option<Percentiles>,
    /// The waits that ended before the cluster recorded how. They do not count as failed.
    pub unknown_waits: u64,
    /// What happened to the items of work queues.
    pub items: ItemCounts,
    /// The hold times of the grants that ended in the period.
    pub hold: Option<Percentiles>,
    /// The grants that expired.
    pub expired: u64,
    /// The grants that an operator ended.
    pub forced: u64,
    /// The locks with the longest waits in total, with or without success, the longest first.
    pub most_waited: Vec<(Key, LockWaits)>,
    /// The holds, waits and closures of the period, whenever they began or end.
    pub overlap: Overlap,
    /// The requests that were refused at once. Similar ones of one minute have the time of the first.
    pub refusals: Refusals,
    /// The steps, in order.
    pub steps: Vec<Step>,
}

/// The events of items in a period.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct ItemCounts {
    /// The pushes.
    pub pushed: u64,
    /// The items that were finished.
    pub done: u64,
    /// The attempts that failed, or whose worker lost its item.
    pub failed_attempts: u64,
    /// The items that used up their attempts.
    pub failed: u64,
    /// The items that were removed unfinished.
    pub dropped: u64,
    /// The times from a push to the first attempt, if that began in the period.
    pub wait: Option<Percentiles>,
}

/// The waits for one lock that ended in the period.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct LockWaits {
    /// Their number.
    pub count: u64,
    /// Their sum in milliseconds.
    pub total_ms: u64,
}

/// A part of the period.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Step {
    /// Its beginning.
    pub time: TimeOfDay,
    /// The grants that began in it.
    pub grants: u64,
    /// Their waits.
    pub wait: Option<Percentiles>,
    /// The waits that ended in it without a grant.
    pub failed_waits: u64,
    /// The requests that were refused at once.
    pub refused: u64,
    /// The longest wait that ended in it, with or without a grant.
    pub longest_wait_ms: Option<u64>,
    /// The items that were finished.
    pub done: u64,
    /// The attempts at items that failed.
    pub failed_attempts: u64,
    /// The times from a push to the first attempt.
    pub item_wait: Option<Percentiles>,
    /// The most claims that waited at once. Idle workers are not counted.
    pub waiting: u64,
    /// The most items in the queue, if [`Filter::of_queue`] selects one. `None` if that is unknown.
    pub items: Option<u64>,
}

/// The highest and the last value of a number in one step.
#[derive(Clone, Copy, Debug)]
struct Gauge {
    max: i64,
    last: i64,
}

#[derive(Clone, Debug, Default)]
struct StepCounts {
    waits: Durations,
    failed_waits: Durations,
    item_waits: Durations,
    refused: u64,
    done: u64,
    failed_attempts: u64,
    /// The waiting claims, less those that waited at the start of the period.
    waiting: Option<Gauge>,
    items: Option<Gauge>,
}

struct Counter<'a> {
    filter: &'a Filter,
    totals: Statistics,
    waits: Durations,
    failed_waits: Durations,
    item_waits: Durations,
    holds: Durations,
    overlap: OverlapCounter<'a>,
    refusals: RefusalCounter,
    steps: Vec<StepCounts>,
    waiting: WaitingClaims,
    by_lock: BTreeMap<Box<[u8]>, LockWaits>,
    by_lock_bytes: usize,
    /// The last event that was counted. The next record may be the same event for another lock.
    last: Option<(LockEventKind, Claim, Option<Outcome>)>,
}

/// Goes back from the end of a period until its blocks have [`WORK_BYTES`].
struct PeriodShortener {
    period: Period,
    bytes: u64,
}

impl ZoneView {
    /// The statistics of a period that is divided into at most `steps` steps. `live` has what has
    /// not ended by `now`.
    pub fn statistics(
        &mut self,
        filter: &Filter,
        period: Period,
        steps: u32,
        live: &LiveClaims,
        now: TimeOfDay,
    ) -> Statistics {
        let mut shortener = PeriodShortener { period, bytes: 0 };
        let heads = ScanPlan {
            is_newest_first: true,
            skips_bodies: true,
            ..filter.scan_plan()
        };
        self.scan(heads, &mut shortener);
        let mut counter = Counter::new(filter, shortener.period, steps, live, now);
        self.scan(filter.scan_plan(), &mut counter);
        counter.count_closures_and_refusals(self, live);
        let from = shortener.period.from;
        let mut later = LaterEnds {
            overlap: &mut counter.overlap,
            waiting: &mut counter.waiting,
            filter,
            period: shortener.period,
            tickets: BTreeSet::new(),
        };
        self.scan(filter.scan_plan(), &mut later);
        let still_waiting = live
            .waits
            .claims()
            .iter()
            .filter(|(_, wait)| wait.began < from);
        let mut tickets = later.tickets;
        tickets.extend(still_waiting.map(|(ticket, _)| *ticket));
        let waiting_at_start = counter.waiting.count_at_start(tickets.into_iter());
        counter.set_waiting_gauges(live);
        counter.finish(waiting_at_start, self.queue_len_before(filter, from))
    }

    /// The length of the queue after the last event of an item, if a short search finds one.
    fn queue_len_before(&mut self, filter: &Filter, time: TimeOfDay) -> Option<i64> {
        let search = EventSearch {
            period: Period {
                from: TimeOfDay::ZERO,
                to: time.minus(Duration::from_millis(1)),
            },
            is_newest_first: true,
            after: None,
            limit: HISTORY_PAGE_MAX,
        };
        let earlier = filter
            .is_of_queue()
            .then(|| self.find_events(filter, search))?;
        earlier.records().find_map(|record| match record.event {
            HistoryEvent::Item { queue_len, .. } => Some(queue_len.cast_signed()),
            _ => None,
        })
    }
}

impl BlockVisitor for PeriodShortener {
    fn wants(&self, summary: &Summary) -> bool {
        self.period.overlaps(summary)
    }

    fn visit(&mut self, summary: &Summary, records: Option<RecordReader<'_>>) -> ControlFlow<()> {
        self.bytes = self
            .bytes
            .saturating_add(records.map_or(0, |_| summary.record_bytes));
        if self.bytes <= WORK_BYTES {
            return ControlFlow::Continue(());
        }
        self.period.from = summary.times.max.min(self.period.to);
        ControlFlow::Break(())
    }
}

fn set_gauge(gauge: &mut Option<Gauge>, last: i64) {
    let max = gauge.map_or(last, |gauge| gauge.max.max(last));
    *gauge = Some(Gauge { max, last });
}

/// The maximum of a step, with the value that the earlier steps have left in `carried`.
fn step_maximum(gauge: Option<Gauge>, carried: &mut Option<i64>) -> Option<i64> {
    let max = gauge.map(|gauge| gauge.max).max(*carried);
    *carried = gauge.map(|gauge| gauge.last).or(*carried);
    max
}

impl<'a> Counter<'a> {
    fn new(
        filter: &'a Filter,
        period: Period,
        steps: u32,
        live: &LiveClaims,
        now: TimeOfDay,
    ) -> Self {
        let ms = (period
            .to
            .as_millis()
            .saturating_sub(period.from.as_millis()))
        .max(1);
        let step_ms = ms.div_ceil(steps.max(1).into());
        Self {
            filter,
            totals: Statistics {
                period,
                step: Duration::from_millis(step_ms),
                grants: 0,
                waited: 0,
                wait: None,
                failed_waits: 0,
                timed_out: 0,
                failed_wait: None,
                unknown_waits: 0,
                items: ItemCounts::default(),
                hold: None,
                expired: 0,
                forced: 0,
                most_waited: Vec::new(),
                overlap: Overlap::default(),
                refusals: Refusals::default(),
                steps: Vec::new(),
            },
            waits: Durations::default(),
            failed_waits: Durations::default(),
            item_waits: Durations::default(),
            holds: Durations::default(),
            overlap: OverlapCounter::new(filter, period, live, now),
            refusals: RefusalCounter::default(),
            steps: vec![StepCounts::default(); ms.div_ceil(step_ms) as usize],
            waiting: WaitingClaims::default(),
            by_lock: BTreeMap::new(),
            by_lock_bytes: 0,
            last: None,
        }
    }

    fn step_at(&mut self, time: TimeOfDay) -> &mut StepCounts {
        let index = time.since(self.totals.period.from).as_millis() / self.totals.step.as_millis();
        let last = self.steps.len() - 1;
        &mut self.steps[last.min(index as usize)]
    }

    fn count_closures_and_refusals(&mut self, view: &mut ZoneView, live: &LiveClaims) {
        let period = self.totals.period;
        let unrecorded = RecordReader::new(&live.refusals);
        let next_slot = unrecorded.clone().next().map(|record| record.slot);
        view.scan_closures_and_refusals(period, |record| {
            if let Some(closure) = to_closure_if_selected(record, self.filter, period) {
                self.overlap.add_closure(&closure);
            } else if next_slot.is_none_or(|slot| record.slot < slot) {
                self.count_refusals(record);
            }
        });
        unrecorded.for_each(|record| self.count_refusals(&record));
    }

    fn count_refusals(&mut self, record: &HistoryRecord<'_>) {
        if let HistoryEvent::Refused(counts) = record.event
            && self.totals.period.contains(counts.first)
        {
            if record.lock.is_empty() {
                self.refusals.set_partial();
            }
            if self.filter.matches_closure(record) {
                self.refusals.add(record, counts);
                let step = self.step_at(counts.first);
                step.refused = step.refused.saturating_add(counts.count);
            }
        }
    }

    fn count_lock_event(&mut self, record: &HistoryRecord<'_>, event: RecordedLockEvent) {
        // A worker without an item is idle, and waits for no other client.
        if KeyKind::of(record.lock) == KeyKind::Workers {
            return;
        }
        self.overlap.add_claim_end(record);
        if let Claim::Ticket(ticket) = event.claim {
            self.count_waiting_claims(record, event, ticket);
        }
        let identity = (event.kind, event.claim, event.outcome());
        if self.last.replace(identity) == Some(identity) {
            return;
        }
        if event.kind == LockEventKind::Granted {
            self.count_grant(record, event);
        } else if let Some(outcome) = event.outcome() {
            self.count_end(record.time, event, outcome);
        }
    }

    fn count_waiting_claims(
        &mut self,
        record: &HistoryRecord<'_>,
        event: RecordedLockEvent,
        ticket: TicketId,
    ) {
        if let Some((_, since)) = record.ended_wait() {
            if !record.pool.is_empty() {
                self.waiting.on_pool_wait(ticket, since, self.totals.period);
            }
            self.waiting
                .on_left(ticket, record.time, since < self.totals.period.from);
            self.add_lock_wait(record.lock, event.elapsed_ms);
        } else if record.pool.is_empty() {
            self.waiting.on_waits(ticket, record.time);
        }
    }

    fn set_waiting_gauges(&mut self, live: &LiveClaims) {
        let mut waiting = std::mem::take(&mut self.waiting);
        for (ticket, wait) in live.waits.claims() {
            if !wait.pool.is_empty() {
                waiting.on_pool_wait(*ticket, wait.began, self.totals.period);
            }
        }
        for (time, increase) in waiting.into_increases() {
            set_gauge(&mut self.step_at(time).waiting, increase);
        }
    }

    fn count_grant(&mut self, record: &HistoryRecord<'_>, event: RecordedLockEvent) {
        let is_worker = KeyKind::of(record.lock) == KeyKind::Channel;
        let waited_ms = if is_worker { 0 } else { event.elapsed_ms };
        self.totals.grants += 1;
        self.totals.waited += u64::from(waited_ms > 0);
        self.waits.add(waited_ms);
        self.step_at(record.time).waits.add(waited_ms);
        if let Some(first) = event.details.attempt.filter(|attempt| attempt.number == 1) {
            self.item_waits.add(first.item_age_ms);
            self.step_at(record.time).item_waits.add(first.item_age_ms);
        }
    }

    fn count_end(&mut self, time: TimeOfDay, event: RecordedLockEvent, outcome: Outcome) {
        self.totals.timed_out += u64::from(outcome == Outcome::TimedOut);
        self.totals.unknown_waits += u64::from(outcome == Outcome::Unknown);
        self.totals.expired += u64::from(outcome == Outcome::Expired);
        self.totals.forced += u64::from(outcome.is_forced_end());
        if outcome.is_failed_wait() {
            self.failed_waits.add(event.elapsed_ms);
            self.step_at(time).failed_waits.add(event.elapsed_ms);
        }
        if event.kind.is_grant_end() {
            self.holds.add(event.elapsed_ms);
        }
        // A mere release is no attempt, also after a revocation.
        let is_failure = outcome == Outcome::Failed
            || matches!(
                event.kind,
                LockEventKind::Expired | LockEventKind::Forced | LockEventKind::Killed
            );
        if is_failure && event.details.attempt.is_some() {
            self.totals.items.failed_attempts += 1;
            self.step_at(time).failed_attempts += 1;
        }
    }

    fn count_item_event(&mut self, time: TimeOfDay, kind: ItemEventKind, queue_len: u64) {
        let items = &mut self.totals.items;
        match kind {
            ItemEventKind::Pushed => items.pushed += 1,
            ItemEventKind::Done => items.done += 1,
            ItemEventKind::Failed => items.failed += 1,
            ItemEventKind::Dropped => items.dropped += 1,
            ItemEventKind::Retried => {}
        }
        self.step_at(time).done += u64::from(kind == ItemEventKind::Done);
        if self.filter.is_of_queue() {
            set_gauge(&mut self.step_at(time).items, queue_len.cast_signed());
        }
    }

    fn add_lock_wait(&mut self, lock: &[u8], ms: u64) {
        if !self.by_lock.contains_key(lock) {
            self.by_lock_bytes += lock.len() + WAITS_ROW_BYTES;
        }
        let waits = self.by_lock.entry(lock.into()).or_default();
        waits.count += 1;
        waits.total_ms = waits.total_ms.saturating_add(ms);
        if self.by_lock_bytes > WAITS_BYTES_MAX {
            self.by_lock = self.take_most_waited(self.by_lock.len() / 2).collect();
            let bytes = self.by_lock.keys().map(|lock| lock.len() + WAITS_ROW_BYTES);
            self.by_lock_bytes = bytes.sum();
        }
    }

    fn take_most_waited(
        &mut self,
        count: usize,
    ) -> impl Iterator<Item = (Box<[u8]>, LockWaits)> + use<> {
        let mut all = Vec::from_iter(std::mem::take(&mut self.by_lock));
        all.sort_by_key(|(_, waits)| Reverse(waits.total_ms));
        all.into_iter().take(count)
    }

    fn finish(mut self, waiting_at_start: i64, mut items: Option<i64>) -> Statistics {
        let most_waited = self.take_most_waited(MOST_WAITED);
        let mut waiting = Some(0);
        let steps = (0..).zip(&self.steps).map(|(index, step)| {
            let most_waiting = step_maximum(step.waiting, &mut waiting).unwrap_or(0);
            Step {
                time: self.totals.period.from.plus(self.totals.step * index),
                grants: step.waits.count(),
                failed_waits: step.failed_waits.count(),
                longest_wait_ms: [&step.waits, &step.failed_waits]
                    .into_iter()
                    .filter_map(|times| Some(times.percentiles()?.max))
                    .max(),
                refused: step.refused,
                done: step.done,
                failed_attempts: step.failed_attempts,
                item_wait: step.item_waits.percentiles(),
                wait: step.waits.percentiles(),
                waiting: (most_waiting + waiting_at_start).try_into().unwrap_or(0),
                items: step_maximum(step.items, &mut items).map(i64::cast_unsigned),
            }
        });
        Statistics {
            wait: self.waits.percentiles(),
            failed_waits: self.failed_waits.count(),
            failed_wait: self.failed_waits.percentiles(),
            items: ItemCounts {
                wait: self.item_waits.percentiles(),
                ..self.totals.items
            },
            hold: self.holds.percentiles(),
            most_waited: most_waited
                .map(|(lock, waits)| (Key::copied(&lock), waits))
                .collect(),
            steps: steps.collect(),
            overlap: self.overlap.finish(),
            refusals: self.refusals.finish(),
            ..self.totals
        }
    }
}

impl BlockVisitor for Counter<'_> {
    fn wants(&self, summary: &Summary) -> bool {
        self.totals.period.overlaps(summary)
    }

    fn visit(&mut self, _: &Summary, records: Option<RecordReader<'_>>) -> ControlFlow<()> {
        for record in records.into_iter().flatten() {
            if !self.totals.period.contains(record.time) || !self.filter.matches_claim(&record) {
                continue;
            }
            match record.event {
                HistoryEvent::Lock(event) => self.count_lock_event(&record, event),
                HistoryEvent::Item {
                    kind, queue_len, ..
                } => self.count_item_event(record.time, kind, queue_len),
                _ => {}
            }
        }
        ControlFlow::Continue(())
    }
}
