//! Limits, items, cursors and the locks that indirect claims asked for, as bytes. A cluster without
//! them writes none of it.
//!
//! An optional field begins with a marker: a byte with which the next mandatory field cannot begin. So a
//! record without optional fields has the same bytes as in the versions that lack them.

use super::answer_codec::read_text;
use super::channel_search_state::{read_item_search_state, write_item_search_state};
use super::lock_records::{
    SnapshotRecord, read_lock_key, read_lock_parts, read_priority, write_lock_parts,
};
use super::primitives::{ReadResult, StateReader, StateWriter};
use super::validate::{Restorable, ValidationResult, check_zone_exists, ensure};
use super::versions::{VERSION_WITH_OWNERS, VERSION_WITH_TIME_OF_DAY, VERSION_WITH_USERS};
use crate::base::collections::record_table::Ref;
use crate::base::ids::{ItemId, ZoneId};
use crate::base::limits::{
    HOLDER_BYTES_MAX, ITEM_BYTES_MAX, LIMIT_NAME_BYTES_MAX, REASON_BYTES_MAX, SELECTORS_MAX,
};
use crate::base::time::ClusterTime;
use crate::machine::limit::Limit;
use crate::machine::store::RoundRobinCursor;
use crate::machine::work_queue::{Item, ItemFailure, ItemState};
use crate::machine::{Machine, len_to_u64};
use crate::protocol::command::{check_limit_definition, check_rate_period};
use crate::protocol::key::{Key, check_limit_or_queue_name};
use crate::protocol::limit_group_pattern::Group;
use crate::protocol::lock_set::{LockSet, Part};
use alloc::boxed::Box;
use alloc::vec::Vec;
use bytes::Bytes;

/// The bytes of the name of an override, with that of its limit.
pub(super) const FULL_NAME_BYTES_MAX: usize = 2 * LIMIT_NAME_BYTES_MAX + 1;

/// Marks the period of a rate limit. The next field is the length of the name, which is at least 1.
const PERIOD: u8 = 0;
/// Marks the last failed attempt of an item. The next field is the item's state, from 1 to 5.
const FAILURE: u8 = 10;
/// Marks the locks that an indirect claim asked for. The next field is the kind of the ticket's requester.
const INDIRECT: u8 = 9;

impl SnapshotRecord for Limit {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.u32(self.zone.get());
        if let Some(period_ms) = self.period_ms {
            to.u8(PERIOD);
            to.u64(period_ms);
        }
        to.short_string(self.name.as_bytes());
        to.string(self.group.as_key().as_bytes());
        to.optional_u64(self.max.map(u64::from));
    }

    fn read_from(from: &mut StateReader<'_>, _: Ref<Self>) -> ReadResult<Self> {
        let narrow = |max| u32::try_from(max).unwrap_or(u32::MAX);
        let zone = ZoneId::new(from.u32()?);
        let has_period = from.skip_marker(PERIOD, VERSION_WITH_OWNERS)?;
        let period_ms = has_period.then(|| from.u64()).transpose()?;
        Ok(Self {
            zone,
            name: read_text(from, FULL_NAME_BYTES_MAX)?.into(),
            period_ms,
            group: Group::from_key(Key::copied(read_lock_key(from)?)),
            max: from.optional_u64()?.map(narrow),
        })
    }
}

impl Restorable for Limit {
    fn check_references(&self, machine: &Machine) -> ValidationResult {
        check_zone_exists(machine, self.zone)?;
        let is_valid = check_limit_definition(&self.name, &self.group, self.max).is_ok();
        let has_valid_period = self
            .period_ms
            .is_none_or(|ms| check_rate_period(ms).is_ok());
        ensure(is_valid && has_valid_period, "a valid limit")
    }
}

impl SnapshotRecord for Item {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.u64(self.id.get());
        to.u32(self.zone.get());
        to.stamp(self.since);
        to.u64(self.turn);
        write_item_search_state(to, self);
        write_item_failure(to, self.failure.as_deref());
        to.u8(self.state.number());
        to.stamp(self.until);
        to.u8(self.priority);
        to.u32(self.attempts);
        to.u32(self.attempts_max);
        to.bool(self.retries_last);
        to.bool(self.is_replaced);
        to.string(self.channel.as_bytes());
        to.string(&self.data);
    }

    fn read_from(from: &mut StateReader<'_>, _: Ref<Self>) -> ReadResult<Self> {
        let expected = "the state of an item, 1 to 5";
        let id = ItemId::new(from.u64()?);
        let zone = ZoneId::new(from.u32()?);
        let since = from.stamp()?;
        let turn = from.u64()?;
        let (resumed, marks) = read_item_search_state(from)?;
        Ok(Self {
            id,
            zone,
            since,
            turn,
            resumed,
            marks,
            failure: read_item_failure(from)?,
            state: from.enum_variant(&ItemState::ALL, ItemState::number, expected)?,
            until: from.stamp()?,
            priority: read_priority(from)?,
            attempts: from.u32()?,
            attempts_max: from.u32()?,
            retries_last: from.bool()?,
            is_replaced: from.bool()?,
            channel: Key::copied(read_lock_key(from)?),
            data: Bytes::copy_from_slice(from.string(ITEM_BYTES_MAX)?),
        })
    }
}

fn write_item_failure(to: &mut StateWriter<'_>, failure: Option<&ItemFailure>) {
    if let Some(failure) = failure {
        to.u8(FAILURE);
        to.short_string(&failure.worker);
        to.bool(failure.exit_status.is_some());
        if let Some(status) = failure.exit_status {
            to.u32(status.cast_unsigned());
        }
        to.short_string(failure.reason.as_bytes());
    }
}

fn read_item_failure(from: &mut StateReader<'_>) -> ReadResult<Option<Box<ItemFailure>>> {
    if !from.skip_marker(FAILURE, VERSION_WITH_TIME_OF_DAY)? {
        return Ok(None);
    }
    let worker = from.short_string(HOLDER_BYTES_MAX)?;
    let status = from.bool()?.then(|| from.u32()).transpose()?;
    let reason = read_text(from, REASON_BYTES_MAX)?;
    let failure = ItemFailure::new(worker, status.map(u32::cast_signed), &reason);
    Ok(Some(Box::new(failure)))
}

impl Restorable for Item {
    fn check_references(&self, machine: &Machine) -> ValidationResult {
        check_zone_exists(machine, self.zone)?;
        ensure(self.channel.check_is_channel().is_ok(), "a valid channel")?;
        let has_end = self.until > ClusterTime::ZERO;
        ensure(has_end == self.state.is_timed(), "an end of a timed state")?;
        let may_be_replaced = self.state == ItemState::Taken;
        ensure(
            may_be_replaced || !self.is_replaced,
            "a worker of a replaced item",
        )
    }
}

impl SnapshotRecord for RoundRobinCursor {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.u32(self.zone.get());
        to.short_string(self.queue.as_bytes());
        to.list_len(self.last.len());
        for (workers, channel) in &self.last {
            to.u64(*workers);
            to.u64(*channel);
        }
    }

    fn read_from(from: &mut StateReader<'_>, _: Ref<Self>) -> ReadResult<Self> {
        let zone = ZoneId::new(from.u32()?);
        let queue = read_text(from, LIMIT_NAME_BYTES_MAX)?.into();
        let count = from.list_len(len_to_u64(SELECTORS_MAX), "at most 256 round robins")?;
        let last = (0..count).map(|_| Ok((from.u64()?, from.u64()?)));
        let last = last.collect::<ReadResult<_>>()?;
        Ok(Self { zone, queue, last })
    }
}

impl Restorable for RoundRobinCursor {
    fn check_references(&self, machine: &Machine) -> ValidationResult {
        check_zone_exists(machine, self.zone)?;
        ensure(
            check_limit_or_queue_name(&self.queue).is_ok(),
            "the name of a queue",
        )
    }
}

pub(super) fn write_requested_locks(to: &mut StateWriter<'_>, requested: Option<&LockSet>) {
    if let Some(requested) = requested {
        to.u8(INDIRECT);
        let mut parts: Vec<&Part> = requested.iter().collect();
        parts.sort_by_key(|part| &part.key);
        write_lock_parts(to, parts.len(), parts.into_iter());
    }
}

/// The locks that an indirect claim asked for.
pub(super) fn read_requested_locks(from: &mut StateReader<'_>) -> ReadResult<Option<Box<LockSet>>> {
    from.optional(INDIRECT, VERSION_WITH_USERS, |from| {
        match LockSet::new(read_lock_parts(from)?) {
            Ok(requested) => Ok(Box::new(requested)),
            Err(_) => from.invalid_value_error(0, "the keys of one claim", 0),
        }
    })
}
