//! How far this server's log is decided and durable, so that others may count on it (rule 29).
//!
//! A slot is known to be decided a moment before its record is durable. Messages about single
//! records wait for the disk. A pong cannot wait, so it reports a slot that was decided some pongs
//! ago and is durable by then.

use crate::base::ids::{RecordNo, Slot};

#[derive(Clone, Copy, Debug)]
pub(in crate::replica) struct DurableSlot {
    upto: Slot,
    /// A decided slot, and the last record appended when it was decided.
    next: Option<(Slot, RecordNo)>,
}

impl DurableSlot {
    /// Starts with the slots that were `recovered` from the disk.
    pub(in crate::replica) const fn new(recovered: Slot) -> Self {
        Self {
            upto: recovered,
            next: None,
        }
    }

    /// The slot up to which the log is decided and durable. The log is `decided` up to there, and
    /// of its `records` those up to `durable` are on the disk.
    pub(in crate::replica) fn advance(
        &mut self,
        decided: Slot,
        records: RecordNo,
        durable: RecordNo,
    ) -> Slot {
        if self.next.is_none() && decided > self.upto {
            self.next = Some((decided, records));
        }
        if let Some((slot, _)) = self.next.take_if(|(_, last)| *last <= durable) {
            self.upto = slot;
        }
        self.upto
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_decided_counts_when_its_records_are_durable() {
        let mut durable_slot = DurableSlot::new(Slot::new(3));
        let mut upto = |decided, records, durable| {
            let [records, durable] = [records, durable].map(RecordNo::new);
            durable_slot
                .advance(Slot::new(decided), records, durable)
                .get()
        };
        assert_eq!(upto(3, 0, 0), 3);
        assert_eq!(upto(5, 2, 1), 3, "a record is on its way");
        assert_eq!(upto(9, 6, 1), 3);
        assert_eq!(upto(9, 6, 2), 5, "the first two are there, and no more");
        assert_eq!(upto(9, 6, 5), 5);
        assert_eq!(upto(9, 6, 6), 9);
        assert_eq!(upto(12, 6, 6), 12, "by a snapshot");
    }
}
