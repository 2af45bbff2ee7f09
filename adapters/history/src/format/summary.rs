//! What a search must know to skip a block or a segment.

use serde::{Deserialize, Serialize};
use tenure_core::base::ids::{Fence, Slot, TicketId};
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::history_record::{HistoryRecord, LogPoint, LogSpan};
use tenure_core::protocol::key::KeyKind;

/// The ranges of some records.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub(crate) slots: Bounds<Slot>,
    pub(crate) times: Bounds<TimeOfDay>,
    /// The grants that the records end, if any. Closures and refusals count as grants with fence zero.
    pub(crate) ended: Option<EndedGrants>,
    /// The size of the records before compression.
    pub(crate) record_bytes: u64,
}

/// The lowest and the highest of some values.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub(crate) struct Bounds<T> {
    pub(crate) min: T,
    pub(crate) max: T,
}

/// The ranges of some grants that have ended.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub(crate) struct EndedGrants {
    pub(crate) fences: Bounds<Fence>,
    pub(crate) earliest_start: TimeOfDay,
}

/// The ranges of some waits that have ended, without those of idle workers.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub(crate) struct EndedWaits {
    pub(crate) tickets: Bounds<TicketId>,
    pub(crate) earliest_start: TimeOfDay,
}

impl EndedWaits {
    /// For a block whose head does not tell.
    pub(crate) const ANY: Self = Self {
        tickets: Bounds {
            min: TicketId::new(0),
            max: TicketId::new(u64::MAX),
        },
        earliest_start: TimeOfDay::ZERO,
    };

    /// `None` if the record ends no wait.
    pub(crate) fn of_record(record: &HistoryRecord<'_>) -> Option<Self> {
        let (ticket, earliest_start) = record.ended_wait()?;
        let tickets = Bounds::of(ticket);
        (KeyKind::of(record.lock) != KeyKind::Workers).then_some(Self {
            tickets,
            earliest_start,
        })
    }

    pub(crate) fn union(self, other: Self) -> Self {
        Self {
            tickets: self.tickets.union(other.tickets),
            earliest_start: self.earliest_start.min(other.earliest_start),
        }
    }
}

impl<T: Copy + Ord> Bounds<T> {
    const fn of(value: T) -> Self {
        let min = value;
        let max = value;
        Self { min, max }
    }

    fn union(self, other: Self) -> Self {
        let min = self.min.min(other.min);
        let max = self.max.max(other.max);
        Self { min, max }
    }
}

impl Summary {
    /// The summary of one record of this size.
    pub(crate) fn of_record(record: &HistoryRecord<'_>, bytes: usize) -> Self {
        let of_closure = || Some((Fence::default(), record.closure_or_refusal_start()?));
        let ended = record
            .ended_grant()
            .or_else(of_closure)
            .map(|(fence, began)| EndedGrants {
                fences: Bounds::of(fence),
                earliest_start: began,
            });
        Self {
            slots: Bounds::of(record.slot),
            times: Bounds::of(record.time),
            ended,
            record_bytes: bytes as u64,
        }
    }

    pub(crate) fn union(self, other: Self) -> Self {
        let both = self.ended.zip(other.ended).map(|(own, other)| EndedGrants {
            fences: own.fences.union(other.fences),
            earliest_start: own.earliest_start.min(other.earliest_start),
        });
        Self {
            slots: self.slots.union(other.slots),
            times: self.times.union(other.times),
            ended: both.or(self.ended).or(other.ended),
            record_bytes: self.record_bytes.saturating_add(other.record_bytes),
        }
    }

    /// Whether a record ends a grant or a closure that had begun by this time.
    pub(crate) fn ends_any_begun_by(&self, time: TimeOfDay) -> bool {
        self.ended.is_some_and(|ended| ended.earliest_start <= time)
    }

    /// The entries from the first record to the last.
    pub(crate) const fn span(&self) -> LogSpan {
        LogSpan {
            after: LogPoint {
                slot: Slot::new(self.slots.min.get().saturating_sub(1)),
                time: self.times.min,
            },
            through: LogPoint {
                slot: self.slots.max,
                time: self.times.max,
            },
        }
    }
}
