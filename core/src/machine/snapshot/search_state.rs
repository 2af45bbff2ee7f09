//! What the searches for channels and the reviews of limits remember, as bytes. It exists from the third
//! level on.

use super::answer_codec::take_text;
use super::limits_and_items::FULL_NAME_BYTES_MAX;
use super::primitives::{ReadResult, Reader, Writer};
use super::records::{SnapshotRecord, take_key};
use super::validate::{Expected, Restorable, has_zone};
use crate::base::ids::{TicketId, ZoneId};
use crate::base::limits::{LIMIT_NAME_BYTES_MAX, WORKER_KINDS_KEPT};
use crate::collections::table::Ref;
use crate::machine::limit::Review;
use crate::machine::store::queue_key::QueueKey;
use crate::machine::store::records::Work;
use crate::machine::store::{
    ChannelGroup, KindBits, KindId, Marks, Reopening, Room, Scope, Verdicts, WorkerKind,
    WorkerKinds,
};
use crate::machine::work_queue::Item;
use crate::machine::{Machine, u64_of};
use crate::protocol::key::Key;

/// Stands before the state of an item that was resumed or has marks.
const EXTENDED: u8 = 9;

/// Writes the fields of an item that the second level lacks, unless they are empty.
pub(super) fn put_extension(to: &mut Writer<'_>, item: &Item) {
    if item.resumed > 0 || item.marks != Marks::default() {
        to.u8(EXTENDED);
        to.u64(item.resumed);
        to.name_or_none(item.marks.group);
        let (newest, accepting) = item.marks.verdicts.numbers();
        to.u64(newest);
        if newest > 0 {
            accepting.into_iter().for_each(|word| to.u64(word));
        }
    }
}

/// Reads what [`put_extension`] wrote.
pub(super) fn take_extension(from: &mut Reader<'_>) -> ReadResult<(u64, Marks)> {
    let start = from.at();
    if from.u8()? != EXTENDED || from.version < 13 {
        from.back_to(start);
        return Ok((0, Marks::default()));
    }
    let (resumed, group, newest) = (from.u64()?, from.name_or_none()?, from.u64()?);
    let mut accepting = KindBits::default();
    if newest > 0 {
        for word in &mut accepting {
            *word = from.u64()?;
        }
    } else if resumed == 0 && group.is_none() {
        return from.bad(8, "a turn or a mark of an item", 0);
    }
    let verdicts = Verdicts::new(newest, accepting);
    Ok((resumed, Marks { group, verdicts }))
}

fn put_turn(to: &mut Writer<'_>, turn: QueueKey) {
    let (came, ticket) = turn.numbers();
    to.stamp(came);
    to.u64(ticket.get());
}

fn take_turn(from: &mut Reader<'_>) -> ReadResult<QueueKey> {
    let (came, ticket) = (from.stamp()?, TicketId::new(from.u64()?));
    Ok(QueueKey::of_numbers(came, ticket))
}

pub(super) fn put_review(to: &mut Writer<'_>, machine: &Machine, limit: (ZoneId, u64)) {
    let Some(review) = machine.reviews.get(limit) else {
        panic!("a review in the work list is unfinished");
    };
    to.u32(limit.0.get());
    to.short_string(review.name.as_bytes());
    put_turn(to, review.after);
}

/// Reads a review into the machine, and returns the work for it.
pub(super) fn take_review(from: &mut Reader<'_>, machine: &mut Machine) -> ReadResult<Work> {
    let zone = ZoneId::new(from.u32()?);
    let name = take_text(from, FULL_NAME_BYTES_MAX)?.into();
    let after = take_turn(from)?;
    let work = machine.reviews.insert(zone, Review { name, after });
    work.map_or_else(|| from.bad(0, "one review of a limit", 0), Ok)
}

impl SnapshotRecord for ChannelGroup {
    fn put(&self, to: &mut Writer<'_>) {
        to.u32(self.zone.get());
        to.short_string(self.queue.as_bytes());
        to.string(self.blocker.as_bytes());
        match self.room {
            Room::None => to.u8(1),
            Room::Before(claim) => {
                to.u8(2);
                put_turn(to, claim);
            }
            Room::All => to.u8(3),
        }
    }

    fn take(from: &mut Reader<'_>, _: Ref<Self>) -> ReadResult<Self> {
        Ok(Self {
            zone: ZoneId::new(from.u32()?),
            queue: take_text(from, LIMIT_NAME_BYTES_MAX)?.into(),
            blocker: Key::copied(take_key(from)?),
            room: match from.u8()? {
                1 => Room::None,
                2 => Room::Before(take_turn(from)?),
                3 => Room::All,
                other => return from.bad(1, "the room of a lock, 1 to 3", other.into()),
            },
        })
    }
}

impl Restorable for ChannelGroup {
    fn check(&self, machine: &Machine) -> Expected {
        has_zone(machine, self.zone)
    }
}

impl SnapshotRecord for Reopening {
    fn put(&self, to: &mut Writer<'_>) {
        to.u32(self.zone.get());
        to.u64(self.limit);
        match self.scope {
            Scope::Dissolve => to.u8(1),
            Scope::Limit => to.u8(2),
            Scope::Lock(hash) => {
                to.u8(3);
                to.u64(hash);
            }
        }
    }

    fn take(from: &mut Reader<'_>, _: Ref<Self>) -> ReadResult<Self> {
        Ok(Self {
            zone: ZoneId::new(from.u32()?),
            limit: from.u64()?,
            scope: match from.u8()? {
                1 => Scope::Dissolve,
                2 => Scope::Limit,
                3 => Scope::Lock(from.u64()?),
                other => return from.bad(1, "the groups to open, 1 to 3", other.into()),
            },
        })
    }
}

impl Restorable for Reopening {
    fn check(&self, machine: &Machine) -> Expected {
        has_zone(machine, self.zone)
    }
}

impl SnapshotRecord for WorkerKinds {
    fn put(&self, to: &mut Writer<'_>) {
        to.u32(self.zone.get());
        to.count(self.all.len());
        for kind in &self.all {
            to.u64(kind.id.number);
            to.count(kind.id.bit);
            to.string(kind.workers.as_bytes());
        }
    }

    fn take(from: &mut Reader<'_>, _: Ref<Self>) -> ReadResult<Self> {
        let zone = ZoneId::new(from.u32()?);
        let count = from.count(u64_of(WORKER_KINDS_KEPT), "as many as are remembered")?;
        let all = (0..count).map(|_| take_kind(from));
        let all = all.collect::<ReadResult<_>>()?;
        Ok(Self { zone, all })
    }
}

fn take_kind(from: &mut Reader<'_>) -> ReadResult<WorkerKind> {
    let number = from.counter()?;
    let bit = usize::try_from(from.u32()?).unwrap_or(usize::MAX);
    let workers = Key::copied(take_key(from)?);
    let kind = WorkerKind::new(KindId { number, bit }, workers);
    kind.map_or_else(|| from.bad(0, "the key of workers", 0), Ok)
}

impl Restorable for WorkerKinds {
    fn check(&self, machine: &Machine) -> Expected {
        has_zone(machine, self.zone)
    }
}
