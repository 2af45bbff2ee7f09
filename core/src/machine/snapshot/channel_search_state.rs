//! What the searches for channels remember, as bytes. It exists from the third level on.

use super::answer_codec::read_text;
use super::lock_records::{SnapshotRecord, read_lock_key, read_queue_key, write_queue_key};
use super::primitives::{ReadResult, StateReader, StateWriter};
use super::validate::{Restorable, ValidationResult, check_zone_exists};
use super::versions::{VERSION_WITH_OWNERS, VERSION_WITH_TIME_OF_DAY};
use crate::base::collections::record_table::Ref;
use crate::base::ids::ZoneId;
use crate::base::limits::{LIMIT_NAME_BYTES_MAX, WORKER_KINDS_MAX};
use crate::machine::store::{
    ChannelGroup, GroupReopening, KindBits, LockAvailability, ReopenScope, SearchMarks, WorkerKind,
    WorkerKindId, WorkerKinds, WorkerVerdicts,
};
use crate::machine::work_queue::Item;
use crate::machine::{Machine, len_to_u64};
use crate::protocol::key::Key;

/// Stands before the state of an item that was resumed or has marks.
const EXTENDED: u8 = 9;

/// Writes the fields of an item that the second level lacks, unless they are empty.
pub(super) fn write_item_search_state(to: &mut StateWriter<'_>, item: &Item) {
    if item.resumed > 0 || item.marks != SearchMarks::default() {
        to.u8(EXTENDED);
        to.u64(item.resumed);
        to.optional_ref(item.marks.group);
        let (newest, accepting) = item.marks.verdicts.to_numbers();
        to.u64(newest);
        if newest > 0 {
            accepting.into_iter().for_each(|word| to.u64(word));
        }
    }
}

/// Reads what [`write_item_search_state`] wrote.
pub(super) fn read_item_search_state(from: &mut StateReader<'_>) -> ReadResult<(u64, SearchMarks)> {
    if !from.skip_marker(EXTENDED, VERSION_WITH_TIME_OF_DAY)? {
        return Ok((0, SearchMarks::default()));
    }
    let resumed = from.u64()?;
    let group = from.optional_ref()?;
    let newest = from.u64()?;
    let mut accepting = KindBits::default();
    if newest > 0 {
        for word in &mut accepting {
            *word = from.u64()?;
        }
    } else if resumed == 0 && group.is_none() {
        return from.invalid_value_error(8, "a turn or a mark of an item", 0);
    }
    let verdicts = WorkerVerdicts::new(newest, accepting);
    Ok((resumed, SearchMarks { group, verdicts }))
}

impl SnapshotRecord for ChannelGroup {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.u32(self.zone.get());
        to.short_string(self.queue.as_bytes());
        to.string(self.blocker.as_bytes());
        match self.availability {
            LockAvailability::None => to.u8(1),
            LockAvailability::Before(claim) => {
                to.u8(2);
                write_queue_key(to, claim);
            }
            LockAvailability::All => to.u8(3),
        }
    }

    fn read_from(from: &mut StateReader<'_>, _: Ref<Self>) -> ReadResult<Self> {
        Ok(Self {
            zone: ZoneId::new(from.u32()?),
            queue: read_text(from, LIMIT_NAME_BYTES_MAX)?.into(),
            blocker: Key::copied(read_lock_key(from)?),
            availability: match from.u8()? {
                1 => LockAvailability::None,
                2 => LockAvailability::Before(read_queue_key(from)?),
                3 => LockAvailability::All,
                other => {
                    return from.invalid_value_error(1, "the room of a lock, 1 to 3", other.into());
                }
            },
        })
    }
}

impl Restorable for ChannelGroup {
    fn check_references(&self, machine: &Machine) -> ValidationResult {
        check_zone_exists(machine, self.zone)
    }
}

impl SnapshotRecord for GroupReopening {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.u32(self.zone.get());
        to.u64(self.limit);
        match self.scope {
            ReopenScope::Dissolve => to.u8(1),
            ReopenScope::Limit => to.u8(2),
            ReopenScope::Lock(hash) => {
                to.u8(3);
                to.u64(hash);
            }
            ReopenScope::DissolveLock(hash) => {
                to.u8(4);
                to.u64(hash);
            }
        }
    }

    fn read_from(from: &mut StateReader<'_>, _: Ref<Self>) -> ReadResult<Self> {
        Ok(Self {
            zone: ZoneId::new(from.u32()?),
            limit: from.u64()?,
            scope: match from.u8()? {
                1 => ReopenScope::Dissolve,
                2 => ReopenScope::Limit,
                3 => ReopenScope::Lock(from.u64()?),
                4 if from.version >= VERSION_WITH_OWNERS => ReopenScope::DissolveLock(from.u64()?),
                other => {
                    return from.invalid_value_error(
                        1,
                        "groups to open that this version has",
                        other.into(),
                    );
                }
            },
        })
    }
}

impl Restorable for GroupReopening {
    fn check_references(&self, machine: &Machine) -> ValidationResult {
        check_zone_exists(machine, self.zone)
    }
}

impl SnapshotRecord for WorkerKinds {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.u32(self.zone.get());
        to.list_len(self.all.len());
        for kind in &self.all {
            to.u64(kind.id.number);
            to.list_len(kind.id.bit);
            to.string(kind.workers.as_bytes());
        }
    }

    fn read_from(from: &mut StateReader<'_>, _: Ref<Self>) -> ReadResult<Self> {
        let zone = ZoneId::new(from.u32()?);
        let count = from.list_len(len_to_u64(WORKER_KINDS_MAX), "as many as are remembered")?;
        let all = (0..count).map(|_| read_worker_kind(from));
        let all = all.collect::<ReadResult<_>>()?;
        Ok(Self { zone, all })
    }
}

fn read_worker_kind(from: &mut StateReader<'_>) -> ReadResult<WorkerKind> {
    let number = from.counter()?;
    let bit = usize::try_from(from.u32()?).unwrap_or(usize::MAX);
    let workers = Key::copied(read_lock_key(from)?);
    let kind = WorkerKind::new(WorkerKindId { number, bit }, workers);
    kind.map_or_else(|| from.invalid_value_error(0, "the key of workers", 0), Ok)
}

impl Restorable for WorkerKinds {
    fn check_references(&self, machine: &Machine) -> ValidationResult {
        check_zone_exists(machine, self.zone)
    }
}
