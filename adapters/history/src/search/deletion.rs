//! Estimates how many events a smaller retention would delete.

use crate::format::summary::Summary;
use crate::view::{BlockVisitor, ScanPlan, ZoneView};
use std::ops::ControlFlow;
use std::time::Duration;
use tenure_core::base::time::TimeOfDay;
use tenure_core::config::Retention;
use tenure_core::protocol::history_record::RecordReader;

/// The bytes of records that are read to learn the size of an event.
const SAMPLE_BYTES: u64 = 4 << 20;

/// Counts the events before a time, in the oldest blocks.
struct EventSample {
    before: TimeOfDay,
    events: u64,
    record_bytes: u64,
}

/// Sums up the records of the blocks that begin before a time.
struct RecordBytes {
    before: TimeOfDay,
    sum: u64,
}

/// About how many events of these zones are too old or too many for `retention`. Up to some 50,000 that
/// are too old, the number is exact.
pub fn estimate_deleted_events(
    views: &mut [ZoneView],
    retention: Retention,
    now: TimeOfDay,
) -> u64 {
    let bytes: u64 = views.iter().map(ZoneView::bytes).sum();
    let excess = bytes.saturating_sub(retention.bytes);
    let largest = views.iter().max_by_key(|view| view.bytes());
    let excess = largest.map_or(0, |view| view.round_up_to_segments(excess));
    let mut count_before = |time| -> u64 {
        views
            .iter_mut()
            .map(|view| view.count_events_before(time))
            .sum()
    };
    if !retention.keeps_history() {
        return count_before(TimeOfDay::MAX);
    }
    let too_old = count_before(now.minus(Duration::from_millis(retention.age_ms)));
    let too_many = match excess {
        0 => 0,
        excess => scale(count_before(TimeOfDay::MAX), excess, bytes),
    };
    too_old.max(too_many)
}

fn scale(count: u64, numerator: u64, denominator: u64) -> u64 {
    let scaled = u128::from(count) * u128::from(numerator) / u128::from(denominator.max(1));
    scaled.try_into().unwrap_or(u64::MAX)
}

impl ZoneView {
    fn count_events_before(&mut self, before: TimeOfDay) -> u64 {
        let mut sample = EventSample {
            before,
            events: 0,
            record_bytes: 0,
        };
        self.scan(ScanPlan::default(), &mut sample);
        if sample.record_bytes < SAMPLE_BYTES {
            return sample.events;
        }
        let mut all = RecordBytes { before, sum: 0 };
        self.scan(
            ScanPlan {
                skips_bodies: true,
                ..ScanPlan::default()
            },
            &mut all,
        );
        scale(sample.events, all.sum, sample.record_bytes)
    }
}

impl BlockVisitor for EventSample {
    fn wants(&self, summary: &Summary) -> bool {
        summary.times.min < self.before
    }

    fn visit(&mut self, summary: &Summary, records: Option<RecordReader<'_>>) -> ControlFlow<()> {
        let records = records.into_iter().flatten();
        self.events += records.filter(|record| record.time < self.before).count() as u64;
        self.record_bytes = self.record_bytes.saturating_add(summary.record_bytes);
        match self.record_bytes < SAMPLE_BYTES {
            true => ControlFlow::Continue(()),
            false => ControlFlow::Break(()),
        }
    }
}

impl BlockVisitor for RecordBytes {
    fn wants(&self, summary: &Summary) -> bool {
        summary.times.min < self.before
    }

    fn visit(&mut self, summary: &Summary, _: Option<RecordReader<'_>>) -> ControlFlow<()> {
        self.sum = self.sum.saturating_add(summary.record_bytes);
        ControlFlow::Continue(())
    }
}
