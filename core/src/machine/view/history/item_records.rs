//! Records what happens to the items of work queues.

use crate::base::collections::record_table::Ref;
use crate::machine::store::records::Grant;
use crate::machine::work_queue::{FailureReport, Item, ItemState};
use crate::machine::{Machine, len_to_u64};
use crate::protocol::history_record::{HistoryEvent, HistoryRecord, ItemEventKind};

impl Machine {
    /// Records an event that a request of `user` caused. An item that is removed must still exist.
    pub(in crate::machine) fn record_item_event(
        &mut self,
        item: Ref<Item>,
        kind: ItemEventKind,
        user: &[u8],
    ) {
        self.with_history_recorder(|machine, recorder| {
            let item = machine.items.at(item);
            let record = || {
                Some(HistoryRecord {
                    user,
                    ..machine.item_record(item, kind)?
                })
            };
            recorder.push(item.zone, machine, record);
        });
    }

    /// Like [`Self::record_item_event`], for the end of the attempt of a worker's grant.
    pub(in crate::machine) fn record_item_attempt_end(
        &mut self,
        item: Ref<Item>,
        kind: ItemEventKind,
        worker: Ref<Grant>,
    ) {
        self.with_history_recorder(|machine, recorder| {
            let item = machine.items.at(item);
            let worker = machine.grants.at(worker);
            let has_reason = kind == ItemEventKind::Failed && machine.records_outcomes();
            let failure = item.failure.as_deref().filter(|_| has_reason);
            let cause = failure.map(|failure| FailureReport::from(failure).release_cause());
            let record = || {
                Some(HistoryRecord {
                    holder: machine.holder_name(worker),
                    user: machine.user_name(worker.user),
                    reason: cause.as_ref().map_or(&[], |cause| cause.reason.as_bytes()),
                    ..machine.item_record(item, kind)?
                })
            };
            recorder.push(item.zone, machine, record);
        });
    }

    fn item_record<'a>(&self, item: &'a Item, kind: ItemEventKind) -> Option<HistoryRecord<'a>> {
        let queue = self.items.queue(item.zone, item.channel.queue());
        let counts = queue.map(|queue| queue.item_counts()).unwrap_or_default();
        let is_removed = matches!(kind, ItemEventKind::Done | ItemEventKind::Dropped);
        let leaving = usize::from(is_removed && item.state != ItemState::Failed);
        let event = HistoryEvent::Item {
            kind,
            item: item.id,
            queue_len: len_to_u64(counts.items.saturating_sub(counts.failed + leaving)),
        };
        Some(HistoryRecord {
            lock: item.channel.as_bytes(),
            ..self.new_history_record(event)?
        })
    }
}
