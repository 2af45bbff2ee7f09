//! The records of the history on disk, and the batches in which a node passes them to its host.
//!
//! Records follow each other without a frame. Each is encoded by Postcard, with its fields in the
//! order of the struct. None refers to another, so any selection of them is valid again. What repeats
//! is left to the compression. Stored formats never change: the tests below have golden bytes.

use super::claim_outcome::{EventDetails, Outcome};
use super::closure::{RecordedClosure, RecordedRefusals};
use super::command::Mode;
use super::lock_event::{EventId, LockEventKind};
use crate::base::ids::{Fence, ItemId, Slot, TicketId, ZoneId};
use crate::base::time::TimeOfDay;
use crate::config::Retention;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::convert::Infallible;
use core::time::Duration;
use serde::{Deserialize, Serialize, Serializer};

/// Announces an owner's name before a record. No record begins with it, since no entry has slot zero.
const OWNER_MARK: u8 = 0;
/// Announces the selector of a pool, before the owner. An empty owner is never written.
const POOL_MARK: [u8; 2] = [OWNER_MARK, 0];

/// One event in the history. All servers record the same ones, in the same order.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct HistoryRecord<'a> {
    /// The slot of the entry that caused the event.
    pub slot: Slot,
    /// The time of the event, by the leader's clock.
    pub time: TimeOfDay,
    /// What happened.
    pub event: HistoryEvent,
    /// The canonical key of the lock or channel. Empty for a change of a limit or of the
    /// configuration.
    #[serde(serialize_with = "serialize_bytes")]
    pub lock: &'a [u8],
    /// The name that the client gave itself.
    #[serde(serialize_with = "serialize_bytes")]
    pub holder: &'a [u8],
    /// The authenticated user of the claim or the change. Empty if there is none.
    #[serde(serialize_with = "serialize_bytes")]
    pub user: &'a [u8],
    /// The owner of the claim, from the fifth level on. Empty if there is none.
    #[serde(skip)]
    pub owner: &'a [u8],
    /// For a wait for a pool, from the sixth level on: the selector of its labels. Otherwise empty.
    /// Such a wait may begin and end at different devices.
    #[serde(skip)]
    pub pool: &'a [u8],
    /// The name of the operator who caused the event.
    #[serde(serialize_with = "serialize_bytes")]
    pub by: &'a [u8],
    /// The operator's or worker's reason, or the description of a change.
    #[serde(serialize_with = "serialize_bytes")]
    pub reason: &'a [u8],
}

/// What a record is about.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
#[serde(from = "StoredEvent", into = "StoredEvent")]
pub enum HistoryEvent {
    /// An event of a lock.
    Lock(RecordedLockEvent),
    /// An event of an item of a work queue.
    Item {
        /// What happened to the item.
        kind: ItemEventKind,
        /// The item.
        item: ItemId,
        /// The items in the queue afterwards, without failed ones.
        queue_len: u64,
    },
    /// A limit was set or removed.
    LimitChanged,
    /// The shared configuration was changed.
    Configured,
    /// A lock or a prefix was closed until this time.
    Closed(RecordedClosure),
    /// Requests were refused, at some time before this one.
    Refused(RecordedRefusals),
}

// The order of the variants is their number on disk: add at the end only.
/// A [`HistoryEvent`] on disk. Most events have no details, and take no room for them.
#[derive(Serialize, Deserialize)]
enum StoredEvent {
    Lock(RecordedLockEvent),
    Item(ItemEventKind, ItemId, u64),
    LimitChanged,
    Configured,
    /// Servers before 0.3 cannot read this, so it is written from the fourth level on.
    LockWithDetails(RecordedLockEvent, EventDetails),
    /// This and the next are written from the fifth level on.
    Closed(RecordedClosure),
    Refused(RecordedRefusals),
}

/// The numbers of an event of a lock.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct RecordedLockEvent {
    /// What happened to the lock.
    pub kind: LockEventKind,
    /// The number in the event's [`EventId`].
    pub number: u32,
    /// The claim. For written data it is the grant that wrote, or fence zero.
    pub claim: Claim,
    /// The claim's mode.
    pub mode: Mode,
    /// After a loss, the lock delay in milliseconds.
    pub delay_ms: u16,
    /// For `granted` and `left`, how long the claim waited. For the other events of a grant, how long
    /// it has been held. So the event that ends a grant has its start, and the holders at any time
    /// can be found without a checkpoint.
    pub elapsed_ms: u64,
    /// What else is known.
    #[serde(skip)]
    pub details: EventDetails,
}

// The order of the variants is their number on disk: add at the end only.
/// A grant or a waiting claim.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Claim {
    /// A grant with this fence.
    Grant(Fence),
    /// A waiting claim with this ticket.
    Ticket(TicketId),
}

// The order of the variants is their number on disk: add at the end only.
/// The kinds of events of an item.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum ItemEventKind {
    /// The item was added, or got the data of a later push.
    Pushed,
    /// Its worker reported it as done.
    Done,
    /// It has used up its attempts.
    Failed,
    /// An operator let it wait for a worker again.
    Retried,
    /// It was removed without being done.
    Dropped,
}

/// The end of an entry of the log, with its time.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub struct LogPoint {
    /// The slot of the entry.
    pub slot: Slot,
    /// The time of day of the entry.
    pub time: TimeOfDay,
}

/// Consecutive entries of the log.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub struct LogSpan {
    /// The entry before the first one.
    pub after: LogPoint,
    /// The last entry.
    pub through: LogPoint,
}

/// All records of some consecutive entries.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct HistoryBatch {
    /// The entries.
    pub span: LogSpan,
    /// The encoded records of each zone that has any.
    pub records: BTreeMap<ZoneId, Vec<u8>>,
    /// How much history to keep, according to the last of the entries.
    pub retention: Retention,
}

/// Serde would write a slice byte by byte.
fn serialize_bytes<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

impl HistoryRecord<'_> {
    /// A record without texts.
    pub const fn new(slot: Slot, time: TimeOfDay, event: HistoryEvent) -> Self {
        Self {
            slot,
            time,
            event,
            lock: &[],
            holder: &[],
            user: &[],
            owner: &[],
            pool: &[],
            by: &[],
            reason: &[],
        }
    }

    /// Appends the encoded record to `records`.
    pub fn append_to(&self, records: &mut Vec<u8>) {
        if !self.pool.is_empty() {
            let written =
                postcard::serialize_with_flavor(&(POOL_MARK, self.pool), VecAppender(records));
            assert!(written.is_ok(), "bytes can always be encoded");
        }
        let to = VecAppender(records);
        let written = match self.owner {
            [] => postcard::serialize_with_flavor(self, to),
            owner => postcard::serialize_with_flavor(&(OWNER_MARK, owner, self), to),
        };
        assert!(written.is_ok(), "numbers and bytes can always be encoded");
    }

    /// The position of an event of a lock. Other events have none.
    pub fn position(&self) -> Option<EventId> {
        Some(EventId {
            slot: self.slot,
            number: self.lock_event()?.number,
        })
    }

    /// The event of a lock, if the record is one.
    pub const fn lock_event(&self) -> Option<RecordedLockEvent> {
        let HistoryEvent::Lock(event) = self.event else {
            return None;
        };
        Some(event)
    }

    /// The start of the closure or of the refusals that the record is about, if it is.
    pub const fn closure_or_refusal_start(&self) -> Option<TimeOfDay> {
        let (HistoryEvent::Closed(RecordedClosure { began, .. })
        | HistoryEvent::Refused(RecordedRefusals { first: began, .. })) = self.event
        else {
            return None;
        };
        Some(began)
    }

    /// The fence and the start of the grant that this record ends, if it ends one.
    pub fn ended_grant(&self) -> Option<(Fence, TimeOfDay)> {
        let event = self
            .lock_event()
            .filter(|event| event.kind.is_grant_end())?;
        let began = self.time.minus(Duration::from_millis(event.elapsed_ms));
        Some((event.claim.fence()?, began))
    }

    /// The ticket and the start of the wait that this record ends, if it ends one.
    pub fn ended_wait(&self) -> Option<(TicketId, TimeOfDay)> {
        let event = self
            .lock_event()
            .filter(|event| event.kind == LockEventKind::Left)?;
        let began = self.time.minus(Duration::from_millis(event.elapsed_ms));
        Some((event.claim.ticket()?, began))
    }

    /// The item that the record is about, or that its grant has.
    pub fn item(&self) -> Option<ItemId> {
        if let HistoryEvent::Item { item, .. } = self.event {
            return Some(item);
        }
        Some(self.lock_event()?.details.attempt?.item)
    }
}

impl RecordedLockEvent {
    /// How a wait or a grant ended, if this event ends one.
    pub fn outcome(&self) -> Option<Outcome> {
        self.details.outcome.or(Outcome::implied_by(self.kind))
    }
}

impl From<HistoryEvent> for StoredEvent {
    fn from(event: HistoryEvent) -> Self {
        match event {
            HistoryEvent::Lock(event) if event.details == EventDetails::NONE => Self::Lock(event),
            HistoryEvent::Lock(event) => Self::LockWithDetails(event, event.details),
            HistoryEvent::Item {
                kind,
                item,
                queue_len,
            } => Self::Item(kind, item, queue_len),
            HistoryEvent::LimitChanged => Self::LimitChanged,
            HistoryEvent::Configured => Self::Configured,
            HistoryEvent::Closed(closure) => Self::Closed(closure),
            HistoryEvent::Refused(refusals) => Self::Refused(refusals),
        }
    }
}

impl From<StoredEvent> for HistoryEvent {
    fn from(event: StoredEvent) -> Self {
        match event {
            StoredEvent::Lock(event) => Self::Lock(event),
            StoredEvent::LockWithDetails(event, details) => {
                Self::Lock(RecordedLockEvent { details, ..event })
            }
            StoredEvent::Item(kind, item, queue_len) => Self::Item {
                kind,
                item,
                queue_len,
            },
            StoredEvent::LimitChanged => Self::LimitChanged,
            StoredEvent::Configured => Self::Configured,
            StoredEvent::Closed(closure) => Self::Closed(closure),
            StoredEvent::Refused(refusals) => Self::Refused(refusals),
        }
    }
}

/// Lets Postcard append to a buffer that it does not own.
struct VecAppender<'a>(&'a mut Vec<u8>);

impl postcard::ser_flavors::Flavor for VecAppender<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.0.push(byte);
        Ok(())
    }

    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        // Most numbers have one byte, and most texts none. They need no call of `memcpy`.
        match bytes {
            [] => {}
            [byte] => self.0.push(*byte),
            _ => self.0.extend_from_slice(bytes),
        }
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

/// Decodes records one by one. It ends before the first bytes that are no record.
#[derive(Clone, Debug)]
pub struct RecordReader<'a>(&'a [u8]);

impl<'a> RecordReader<'a> {
    /// Reads these encoded records.
    pub const fn new(records: &'a [u8]) -> Self {
        Self(records)
    }

    /// The bytes that were not read.
    pub const fn rest(&self) -> &'a [u8] {
        self.0
    }
}

impl<'a> Iterator for RecordReader<'a> {
    type Item = HistoryRecord<'a>;

    fn next(&mut self) -> Option<HistoryRecord<'a>> {
        let (pool, rest): (&[u8], _) = match self.0.strip_prefix(&POOL_MARK) {
            Some(marked) => postcard::take_from_bytes(marked).ok()?,
            None => (&[], self.0),
        };
        let mut from = postcard::Deserializer::from_bytes(rest);
        let mut owner: &[u8] = &[];
        if rest.first() == Some(&OWNER_MARK) {
            u8::deserialize(&mut from).ok()?;
            owner = Deserialize::deserialize(&mut from).ok()?;
        }
        // A record of slot zero would begin with a mark when it is written again.
        let record = HistoryRecord::deserialize(&mut from)
            .ok()
            .filter(|record| record.slot != Slot::default())?;
        self.0 = from.finalize().ok()?;
        Some(HistoryRecord {
            owner,
            pool,
            ..record
        })
    }
}

impl Claim {
    /// The fence, if the claim is a grant.
    pub const fn fence(self) -> Option<Fence> {
        match self {
            Self::Grant(fence) => Some(fence),
            Self::Ticket(_) => None,
        }
    }

    /// The ticket, if the claim waits.
    pub const fn ticket(self) -> Option<TicketId> {
        match self {
            Self::Grant(_) => None,
            Self::Ticket(ticket) => Some(ticket),
        }
    }
}

impl HistoryEvent {
    /// The name of the event.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Lock(event) => event.kind.name(),
            Self::Item { kind, .. } => match kind {
                ItemEventKind::Pushed => "pushed",
                ItemEventKind::Done => "done",
                ItemEventKind::Failed => "failed",
                ItemEventKind::Retried => "retried",
                ItemEventKind::Dropped => "dropped",
            },
            Self::LimitChanged => "limit_changed",
            Self::Configured => "configured",
            Self::Closed(_) => "closed",
            Self::Refused(_) => "refused",
        }
    }
}

impl LogSpan {
    /// Whether it has no entry.
    pub fn is_empty(&self) -> bool {
        self.through.slot <= self.after.slot
    }

    /// Whether the entry of this slot is one of them.
    pub fn contains(&self, slot: Slot) -> bool {
        self.after.slot < slot && slot <= self.through.slot
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::claim_outcome::Attempt;
    use crate::protocol::closure::{ClosureKind, RefusalKind};

    fn record(event: HistoryEvent) -> HistoryRecord<'static> {
        HistoryRecord {
            slot: Slot::new(300),
            time: TimeOfDay::from_millis(1000),
            event,
            lock: b"l",
            holder: b"h",
            user: b"u",
            owner: b"",
            pool: b"",
            by: b"b",
            reason: b"",
        }
    }

    #[test]
    fn records_of_the_fifth_level_keep_their_bytes() {
        let closed = HistoryEvent::Closed(RecordedClosure {
            kind: ClosureKind::LockDelay,
            fence: Fence::new(9),
            began: TimeOfDay::from_millis(70),
        });
        let refused = HistoryEvent::Refused(RecordedRefusals {
            kind: RefusalKind::Limited,
            count: 23,
            first: TimeOfDay::from_millis(70),
            last: TimeOfDay::from_millis(80),
        });
        for (event, bytes) in [(closed, &[5, 2, 9, 70][..]), (refused, &[6, 1, 23, 70, 80])] {
            let owned = HistoryRecord {
                owner: b"o",
                ..record(event)
            };
            let whole = [
                b"\x00\x01o\xac\x02\xe8\x07",
                bytes,
                b"\x01l\x01h\x01u\x01b\x00",
            ]
            .concat();
            let mut written = Vec::new();
            owned.append_to(&mut written);
            assert_eq!(written, whole);
            assert_eq!(Vec::from_iter(RecordReader::new(&whole)), [owned]);
        }
    }

    #[test]
    fn a_selector_precedes_the_record_and_its_owner() {
        for owner in [&b""[..], b"o"] {
            let plain = HistoryRecord {
                owner,
                ..record(HistoryEvent::Configured)
            };
            let of_pool = HistoryRecord {
                pool: b"a=1",
                ..plain
            };
            let mut whole = b"\x00\x00\x03a=1".to_vec();
            plain.append_to(&mut whole);
            let mut written = Vec::new();
            of_pool.append_to(&mut written);
            assert_eq!(written, whole);
            assert_eq!(Vec::from_iter(RecordReader::new(&whole)), [of_pool]);
        }
    }

    #[test]
    fn no_record_has_slot_zero() {
        let damaged = HistoryRecord {
            slot: Slot::default(),
            owner: b"o",
            ..record(HistoryEvent::Configured)
        };
        let mut written = Vec::new();
        damaged.append_to(&mut written);
        assert_eq!(RecordReader::new(&written).next(), None);
    }

    #[test]
    fn stored_records_keep_their_bytes() {
        let plain = RecordedLockEvent {
            kind: LockEventKind::Forced,
            number: 2,
            claim: Claim::Grant(Fence::new(9)),
            mode: Mode::Permits { n: 1, capacity: 3 },
            delay_ms: 5,
            elapsed_ms: 70,
            details: EventDetails::NONE,
        };
        let forced = HistoryEvent::Lock(plain);
        let attempt = Attempt {
            item: ItemId::new(7),
            number: 2,
            item_age_ms: 90,
        };
        let details = EventDetails {
            outcome: Some(Outcome::Failed),
            attempt: Some(attempt),
            is_operator_unverified: true,
        };
        let detailed = HistoryEvent::Lock(RecordedLockEvent { details, ..plain });
        let dropped = HistoryEvent::Item {
            kind: ItemEventKind::Dropped,
            item: ItemId::new(7),
            queue_len: 3,
        };
        let golden: [(HistoryEvent, &[u8]); 5] = [
            (
                detailed,
                &[4, 8, 2, 0, 9, 6, 1, 3, 5, 70, 1, 16, 1, 7, 2, 90, 1],
            ),
            (forced, &[0, 8, 2, 0, 9, 6, 1, 3, 5, 70]),
            (dropped, &[1, 4, 7, 3]),
            (HistoryEvent::LimitChanged, &[2]),
            (HistoryEvent::Configured, &[3]),
        ];
        for (event, bytes) in golden {
            let whole = [&[0xac, 2, 0xe8, 7], bytes, b"\x01l\x01h\x01u\x01b\x00"].concat();
            let mut written = Vec::new();
            record(event).append_to(&mut written);
            assert_eq!(written, whole);
            assert_eq!(Vec::from_iter(RecordReader::new(&whole)), [record(event)]);
        }
        let began = TimeOfDay::from_millis(930);
        assert_eq!(record(forced).ended_grant(), Some((Fence::new(9), began)));
    }
}
