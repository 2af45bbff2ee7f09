//! Gathers the records for the history on disk, until the node takes them as a batch.

use crate::base::feature_level::Level;
use crate::base::ids::{Slot, ZoneId};
use crate::base::limits::HISTORY_BATCH_BYTES;
use crate::base::time::{ClusterTime, TimeOfDay};
use crate::config::Retention;
use crate::machine::view::lock_events::ClaimEvent;
use crate::machine::{Machine, StateScope};
use crate::protocol::claim_outcome::EventDetails;
use crate::protocol::command::Mode;
use crate::protocol::history_record::{
    HistoryBatch, HistoryEvent, HistoryRecord, LogPoint, LogSpan, RecordedLockEvent,
};
use crate::protocol::lock_event::EventId;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

/// A batch is due when its first entry is this old, so that records of very different ages do not
/// share a block. Nothing is lost by waiting: a restart makes the records again from the log.
const BATCH_AGE_MAX: Duration = Duration::from_secs(60);

/// The records since the last batch. They are not part of the agreed state.
#[derive(Debug, Default)]
pub(in crate::machine) struct HistoryRecorder {
    is_enabled: bool,
    /// The last entry before the records.
    after: (Slot, ClusterTime),
    records: BTreeMap<ZoneId, Vec<u8>>,
    bytes: usize,
    /// Whether the present entry has an event that could not be recorded.
    has_skipped: bool,
    /// The retention in the last batch.
    retention: Option<Retention>,
    /// While a waiting claim becomes a grant: when it began to wait.
    served_claim_start: Option<ClusterTime>,
}

impl HistoryRecorder {
    /// Adds the result of `record`, which is `None` while the time of day is unknown.
    pub(in crate::machine) fn push<'a>(
        &mut self,
        zone: ZoneId,
        machine: &Machine,
        record: impl FnOnce() -> Option<HistoryRecord<'a>>,
    ) {
        // The claims of a departed zone live on in another group.
        if !machine.departed.contains(&zone) {
            self.push_unconditionally(zone, machine, record);
        }
    }

    /// Like [`Self::push`], also for a zone that has moved.
    pub(super) fn push_unconditionally<'a>(
        &mut self,
        zone: ZoneId,
        machine: &Machine,
        record: impl FnOnce() -> Option<HistoryRecord<'a>>,
    ) {
        let is_wanted = self.is_enabled && machine.shared.retention().keeps_history();
        let Some(record) = is_wanted.then(record).flatten() else {
            self.has_skipped = true;
            return;
        };
        let records = self.records.entry(zone).or_default();
        let before = records.len();
        record.append_to(records);
        self.bytes += records.len() - before;
    }

    pub(in crate::machine) const fn served_claim_start(&self) -> Option<ClusterTime> {
        self.served_claim_start
    }

    pub(in crate::machine) const fn set_served_claim_start(&mut self, since: Option<ClusterTime>) {
        self.served_claim_start = since;
    }

    /// Takes the records, and continues after this entry.
    fn restart_after(&mut self, slot: Slot, stamp: ClusterTime) -> BTreeMap<ZoneId, Vec<u8>> {
        (self.after, self.bytes, self.has_skipped) = ((slot, stamp), 0, false);
        core::mem::take(&mut self.records)
    }
}

impl Machine {
    /// Records the events of all later entries. A witness has none.
    pub(crate) fn start_recording_history(&mut self) {
        self.history = HistoryRecorder {
            is_enabled: self.scope == StateScope::Full,
            after: (self.applied, self.stamp),
            ..HistoryRecorder::default()
        };
    }

    /// A batch has all events of its entries, so none may include an entry with a skipped one.
    pub(in crate::machine) fn end_history_entry(&mut self) {
        if self.history.has_skipped {
            self.history.restart_after(self.applied, self.stamp);
        }
    }

    /// Whether the records should go to the disk without a further reason.
    pub(crate) fn is_history_batch_due(&self) -> bool {
        let recorder = &self.history;
        let is_old = self.stamp.since(recorder.after.1) >= BATCH_AGE_MAX;
        recorder.bytes >= HISTORY_BATCH_BYTES
            || recorder.bytes > 0 && is_old
            || recorder.retention != Some(self.shared.retention())
    }

    /// Takes the records since the last batch. `None` if there is nothing new to tell, or if the
    /// cluster's level has no history.
    pub(crate) fn take_history_batch(&mut self) -> Option<HistoryBatch> {
        let retention = self.shared.retention();
        let (slot, stamp) = self.history.after;
        let is_new = slot < self.applied || self.history.retention != Some(retention);
        if !self.history.is_enabled || !is_new || self.level < Level::SENDER_TIME {
            return None;
        }
        let time = match slot == Slot::default() {
            true => TimeOfDay::ZERO,
            // If a gap ends here, it lasts through an outage or a restore that follows the entry.
            false => self.time_of_day(stamp.plus(Duration::from_nanos(1)))?,
        };
        let through = LogPoint {
            slot: self.applied,
            time: self.time_of_day(self.stamp).unwrap_or_default(),
        };
        self.history.retention = Some(retention);
        Some(HistoryBatch {
            span: LogSpan {
                after: LogPoint { slot, time },
                through,
            },
            records: self.history.restart_after(self.applied, self.stamp),
            retention,
        })
    }

    /// A record of the present entry, without texts.
    pub(super) fn new_history_record<'a>(&self, event: HistoryEvent) -> Option<HistoryRecord<'a>> {
        let time = self.time_of_day(self.stamp)?;
        Some(HistoryRecord::new(self.applied.next(), time, event))
    }

    /// Lets `add` push records, while it reads the machine.
    pub(super) fn with_history_recorder(&mut self, add: impl FnOnce(&Self, &mut HistoryRecorder)) {
        let mut recorder = core::mem::take(&mut self.history);
        add(self, &mut recorder);
        self.history = recorder;
    }

    /// The record of a claim's event for one of its locks.
    pub(in crate::machine) fn lock_event_record<'a>(
        &self,
        id: EventId,
        event: &ClaimEvent<'a>,
        lock: &'a [u8],
        mode: Mode,
    ) -> Option<HistoryRecord<'a>> {
        let began = self.start_time_of_day(event.since)?;
        let elapsed = self.time_of_day(self.stamp)?.since(began);
        let numbers = RecordedLockEvent {
            kind: event.kind,
            number: id.number,
            claim: event.claim,
            mode,
            delay_ms: event.delay_ms,
            elapsed_ms: elapsed.as_millis().try_into().unwrap_or(u64::MAX),
            details: if self.records_outcomes() {
                event.details
            } else {
                EventDetails::NONE
            },
        };
        Some(HistoryRecord {
            lock,
            holder: event.holder,
            user: event.user,
            owner: if self.level >= Level::VERSION_0_4 {
                event.owner
            } else {
                &[]
            },
            by: event.cause.map_or(&[], |cause| cause.by.as_bytes()),
            reason: event.cause.map_or(&[], |cause| cause.reason.as_bytes()),
            ..self.new_history_record(HistoryEvent::Lock(numbers))?
        })
    }
}
