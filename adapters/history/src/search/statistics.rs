//! Counts grants, and measures wait and hold times, for a period and for each of its steps.

use super::events::EventSearch;
use super::filter::{Filter, Period};
use crate::format::summary::Summary;
use crate::view::{BlockVisitor, ScanPlan, ZoneView};
use hdrhistogram::Histogram;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;
use tenure_core::base::limits::HISTORY_PAGE_MAX;
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::history_record::{
    Claim, HistoryEvent, HistoryRecord, RecordReader, RecordedLockEvent,
};
use tenure_core::protocol::key::{Key, KeyKind};
use tenure_core::query::{LockEventKind, WaitingView};
use waiting_claims::WaitingClaims;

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
    /// The hold times of the grants that ended in the period.
    pub hold: Option<Percentiles>,
    /// The grants that expired.
    pub expired: u64,
    /// The grants that an operator ended.
    pub forced: u64,
    /// The locks with the longest waits in total, with or without success, the longest first.
    pub most_waited: Vec<(Key, LockWaits)>,
    /// The steps, in order.
    pub steps: Vec<Step>,
}

/// Durations in milliseconds. The percentiles are right to 1 %.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Percentiles {
    /// Half of the durations are at most this.
    pub median: u64,
    /// 99 of 100 are at most this.
    pub p99: u64,
    /// The longest.
    pub max: u64,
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
    /// The most claims that waited at once. Idle workers are not counted. Neither is a claim that
    /// waited through the whole period and has left since.
    pub waiting: u64,
    /// The most items in the queue, if [`Filter::of_queue`] selects one. `None` if that is unknown.
    pub items: Option<u64>,
}

/// Durations, with their exact maximum.
#[derive(Clone, Debug)]
struct Durations {
    histogram: Histogram<u32>,
    max: u64,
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
    /// The waiting claims, less those that waited at the start of the period.
    waiting: Option<Gauge>,
    items: Option<Gauge>,
}

struct Counter<'a> {
    filter: &'a Filter,
    totals: Statistics,
    waits: Durations,
    holds: Durations,
    steps: Vec<StepCounts>,
    waiting: WaitingClaims,
    by_lock: BTreeMap<Box<[u8]>, LockWaits>,
    by_lock_bytes: usize,
    /// The last event that was counted. The next record may be the same event for another lock.
    last: Option<(LockEventKind, Claim)>,
}

/// Goes back from the end of a period until its blocks have [`WORK_BYTES`].
struct PeriodShortener {
    period: Period,
    bytes: u64,
}

impl ZoneView {
    /// The statistics of a period that is divided into at most `steps` steps. `live` are the claims
    /// that wait at the time `now`.
    pub fn statistics(
        &mut self,
        filter: &Filter,
        period: Period,
        steps: u32,
        (live, now): (&[WaitingView], TimeOfDay),
    ) -> Statistics {
        let mut shortener = PeriodShortener { period, bytes: 0 };
        let heads = ScanPlan {
            is_newest_first: true,
            skips_bodies: true,
            ..filter.scan_plan()
        };
        self.scan(heads, &mut shortener);
        let mut counter = Counter::new(filter, shortener.period, steps);
        self.scan(filter.scan_plan(), &mut counter);
        let from = shortener.period.from;
        let is_from_before = |claim: &&WaitingView| {
            let is_selected =
                |key: &Key| key.kind() != KeyKind::Workers && filter.matches_lock(key.as_bytes());
            now.minus(Duration::from_millis(claim.waiter.waiting_ms)) < from
                && claim.parts.iter().any(|part| is_selected(&part.key))
        };
        let still_waiting = live
            .iter()
            .filter(is_from_before)
            .map(|it| it.waiter.ticket);
        let waiting_at_start = counter.waiting.count_at_start(still_waiting);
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

impl Default for Durations {
    fn default() -> Self {
        let histogram = Histogram::new(2).expect("two digits are a valid precision");
        Self { histogram, max: 0 }
    }
}

impl Durations {
    fn add(&mut self, ms: u64) {
        // The histogram grows as needed, up to far more than any time of day.
        if self.histogram.record(ms).is_ok() {
            self.max = self.max.max(ms);
        }
    }

    fn percentiles(&self) -> Option<Percentiles> {
        let at = |quantile| self.histogram.value_at_quantile(quantile).min(self.max);
        (!self.histogram.is_empty()).then(|| Percentiles {
            median: at(0.5),
            p99: at(0.99),
            max: self.max,
        })
    }
}

fn set_gauge(gauge: &mut Option<Gauge>, last: i64) {
    let max = gauge.map_or(last, |it| it.max.max(last));
    *gauge = Some(Gauge { max, last });
}

/// The maximum of a step, with the value that the earlier steps have left in `carried`.
fn step_maximum(gauge: Option<Gauge>, carried: &mut Option<i64>) -> Option<i64> {
    let max = gauge.map(|it| it.max).max(*carried);
    *carried = gauge.map(|it| it.last).or(*carried);
    max
}

impl<'a> Counter<'a> {
    fn new(filter: &'a Filter, period: Period, steps: u32) -> Self {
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
                hold: None,
                expired: 0,
                forced: 0,
                most_waited: Vec::new(),
                steps: Vec::new(),
            },
            waits: Durations::default(),
            holds: Durations::default(),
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

    fn count_lock_event(&mut self, record: &HistoryRecord<'_>, event: RecordedLockEvent) {
        // A worker without an item is idle, and waits for no other client.
        if KeyKind::of(record.lock) == KeyKind::Workers {
            return;
        }
        if let Claim::Ticket(ticket) = event.claim {
            if event.kind == LockEventKind::Left {
                let since = record.time.minus(Duration::from_millis(event.elapsed_ms));
                self.waiting
                    .on_left(ticket, since < self.totals.period.from);
                self.add_lock_wait(record.lock, event.elapsed_ms);
            } else {
                self.waiting.on_waits(ticket);
            }
            let increase = self.waiting.increase();
            return set_gauge(&mut self.step_at(record.time).waiting, increase);
        }
        if self.last.replace((event.kind, event.claim)) == Some((event.kind, event.claim)) {
            return;
        }
        match event.kind {
            LockEventKind::Granted => {
                let is_worker = KeyKind::of(record.lock) == KeyKind::Channel;
                let waited_ms = if is_worker { 0 } else { event.elapsed_ms };
                self.totals.grants += 1;
                self.totals.waited += u64::from(waited_ms > 0);
                self.waits.add(waited_ms);
                self.step_at(record.time).waits.add(waited_ms);
            }
            LockEventKind::Expired => self.totals.expired += 1,
            LockEventKind::Forced | LockEventKind::Killed => self.totals.forced += 1,
            _ => {}
        }
        if event.kind.is_grant_end() {
            self.holds.add(event.elapsed_ms);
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
                grants: step.waits.histogram.len(),
                wait: step.waits.percentiles(),
                waiting: (most_waiting + waiting_at_start).try_into().unwrap_or(0),
                items: step_maximum(step.items, &mut items).map(i64::cast_unsigned),
            }
        });
        Statistics {
            wait: self.waits.percentiles(),
            hold: self.holds.percentiles(),
            most_waited: most_waited
                .map(|(lock, waits)| (Key::copied(&lock), waits))
                .collect(),
            steps: steps.collect(),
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
                HistoryEvent::Item { queue_len, .. } if self.filter.is_of_queue() => {
                    set_gauge(
                        &mut self.step_at(record.time).items,
                        queue_len.cast_signed(),
                    );
                }
                HistoryEvent::Item { .. }
                | HistoryEvent::LimitChanged
                | HistoryEvent::Configured => {}
            }
        }
        ControlFlow::Continue(())
    }
}
