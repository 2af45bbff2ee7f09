//! Claims for pools, bookings and unfinished sweeps, as bytes. They exist from level 6 on.

use super::lock_records::{read_mode, read_priority, read_tags, write_mode};
use super::primitives::{ReadResult, StateReader, StateWriter};
use super::versions::{VERSION_WITH_ARRIVALS, VERSION_WITH_POOLS};
use crate::base::ids::{TicketId, ZoneId};
use crate::base::limits::{
    COMMAND_BYTES_MAX, KEY_BYTES_MAX, OWNER_BYTES_MAX, PRINCIPAL_BYTES_MAX, SELECTOR_BYTES_MAX,
};
use crate::base::time::ClusterTime;
use crate::config::TrustRuleId;
use crate::machine::Machine;
use crate::machine::access::waiting_claim_recheck::RemovedUsers;
use crate::machine::delivery::booking::{BookingName, BookingState};
use crate::machine::lock::pool::{
    DeviceSweep, PoolClass, PoolTerms, SWEPT_CLASSES_MAX, SweepScope,
};
use crate::machine::store::records::DeferredTask;
use crate::protocol::command::Mode;
use crate::protocol::pool::Pool;
use crate::protocol::selector::Selector;
use crate::protocol::tags::Tags;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use bytes::Bytes;

/// These stand before the lifetime of a ticket, the user of a grant, the outcome of a request, or the flags of a
/// pass.
const WITH_POOL: u8 = 30;
const WITH_BOOKING: u8 = 31;
const REMOVED_USER: u8 = 32;
pub(super) const TOKEN_UNISSUED: u8 = 33;
const WITH_UNDISPATCHED_POOL: u8 = 34;
const WITH_ARRIVAL: u8 = 35;
const AFTER_WHOLE_PASS: u8 = 36;
const SWEPT_CLASSES: u8 = 37;
const NEXT_CLASSES: u8 = 38;
const PARTIAL_PASS: u8 = 39;
const REMOVED_BEFORE: u8 = 40;

pub(super) fn write_pool_terms(to: &mut StateWriter<'_>, terms: Option<&PoolTerms>) {
    if let Some(terms) = terms {
        to.u8(if terms.is_dispatched {
            WITH_POOL
        } else {
            WITH_UNDISPATCHED_POOL
        });
        write_class(to, &terms.class, terms.first_choice);
    }
}

pub(super) fn read_pool_terms(from: &mut StateReader<'_>) -> ReadResult<Option<Box<PoolTerms>>> {
    let is_dispatched = from.skip_marker(WITH_POOL, VERSION_WITH_POOLS)?;
    if !is_dispatched && !from.skip_marker(WITH_UNDISPATCHED_POOL, VERSION_WITH_ARRIVALS)? {
        return Ok(None);
    }
    let (class, first_choice) = read_class(from)?;
    Ok(Some(Box::new(PoolTerms {
        class,
        first_choice,
        is_dispatched,
    })))
}

/// The first choice of a ticket stands among the fields of its class.
fn write_class(to: &mut StateWriter<'_>, class: &PoolClass, first_choice: u8) {
    class.pool.texts().iter().for_each(|text| to.string(text));
    to.string(&class.user);
    to.string(class.tolerated.as_bytes());
    write_mode(to, class.mode);
    to.u8(class.count);
    to.u8(class.priority);
    to.u8(first_choice);
    if class.mode != Mode::Exclusive {
        to.string(&class.owner);
    }
}

fn read_class(from: &mut StateReader<'_>) -> ReadResult<(PoolClass, u8)> {
    let prefix = Bytes::copy_from_slice(from.string(COMMAND_BYTES_MAX)?);
    let selector = read_selector(from)?;
    let Some(labels) = read_selector(from)? else {
        return from.invalid_value_error(0, "the labels of a pool", 0);
    };
    let mut class = PoolClass {
        owner: Box::default(),
        pool: Pool {
            prefix,
            selector,
            labels,
        },
        user: from.string(PRINCIPAL_BYTES_MAX)?.into(),
        tolerated: Tags::from_canonical(read_tags(from)?),
        mode: read_mode(from)?,
        count: from.u8()?,
        priority: read_priority(from)?,
    };
    let first_choice = from.u8()?;
    if class.mode != Mode::Exclusive {
        class.owner = from.string(OWNER_BYTES_MAX)?.into();
    }
    Ok((class, first_choice))
}

fn read_selector(from: &mut StateReader<'_>) -> ReadResult<Option<Selector>> {
    let text = from.string(SELECTOR_BYTES_MAX)?;
    match core::str::from_utf8(text).map(Selector::parse_exact) {
        _ if text.is_empty() => Ok(None),
        Ok(Ok(selector)) => Ok(Some(selector)),
        Ok(Err(_)) | Err(_) => from.invalid_value_error(text.len(), "a selector", 0),
    }
}

pub(super) fn write_booking_state(to: &mut StateWriter<'_>, state: Option<BookingState>) {
    if let Some(state) = state {
        to.u8(WITH_BOOKING);
        match state {
            BookingState::Waiting(None) => to.u8(0),
            BookingState::Forbidden => to.u8(1),
            BookingState::Waiting(Some(rule)) => {
                to.u8(2);
                to.u32(u32::from_be_bytes(rule.0));
            }
        }
    }
}

pub(super) fn read_booking_state(from: &mut StateReader<'_>) -> ReadResult<Option<BookingState>> {
    if !from.skip_marker(WITH_BOOKING, VERSION_WITH_POOLS)? {
        return Ok(None);
    }
    Ok(Some(match from.u8()? {
        0 => BookingState::Waiting(None),
        1 => BookingState::Forbidden,
        2 => BookingState::Waiting(Some(TrustRuleId(from.u32()?.to_be_bytes()))),
        other => return from.invalid_value_error(1, "the state of a booking", other.into()),
    }))
}

pub(super) fn write_booking_name(to: &mut StateWriter<'_>, name: Option<&BookingName>) {
    if let Some(name) = name {
        to.u8(WITH_BOOKING);
        to.string(&name.user);
        to.string(&name.owner);
        to.u64(name.target);
    }
}

pub(super) fn read_booking_name(
    from: &mut StateReader<'_>,
    zone: ZoneId,
) -> ReadResult<Option<Box<BookingName>>> {
    if !from.skip_marker(WITH_BOOKING, VERSION_WITH_POOLS)? {
        return Ok(None);
    }
    Ok(Some(Box::new(BookingName {
        zone,
        user: from.string(PRINCIPAL_BYTES_MAX)?.into(),
        owner: from.string(OWNER_BYTES_MAX)?.into(),
        target: from.u64()?,
    })))
}

pub(super) fn write_arrival(to: &mut StateWriter<'_>, arrival: Option<ClusterTime>) {
    if let Some(arrival) = arrival {
        to.u8(WITH_ARRIVAL);
        to.stamp(arrival);
    }
}

pub(super) fn read_arrival(from: &mut StateReader<'_>) -> ReadResult<Option<ClusterTime>> {
    let is_present = from.skip_marker(WITH_ARRIVAL, VERSION_WITH_ARRIVALS)?;
    is_present.then(|| from.stamp()).transpose()
}

pub(super) fn write_removed_users(to: &mut StateWriter<'_>, users: &RemovedUsers) {
    for (user, end_id) in users {
        to.u8(REMOVED_USER);
        to.string(user);
        if let Some(end_id) = end_id {
            to.u8(REMOVED_BEFORE);
            to.u64(end_id.get());
        }
    }
}

pub(super) fn read_removed_users(from: &mut StateReader<'_>) -> ReadResult<RemovedUsers> {
    let mut users = RemovedUsers::new();
    while from.skip_marker(REMOVED_USER, VERSION_WITH_POOLS)? {
        let user = from.string(PRINCIPAL_BYTES_MAX)?.into();
        let has_end = from.skip_marker(REMOVED_BEFORE, VERSION_WITH_ARRIVALS)?;
        let end_id = has_end.then(|| from.u64()).transpose()?;
        users.insert(user, end_id.map(TicketId::new));
    }
    Ok(users)
}

pub(super) fn write_sweep(to: &mut StateWriter<'_>, machine: &Machine, zone: ZoneId) {
    let Some(sweep) = machine.sweeps.get(&zone) else {
        panic!("a sweep in the work list is unfinished");
    };
    to.u32(zone.get());
    to.string(&sweep.last_visited);
    if sweep.follows_whole_pass {
        to.u8(AFTER_WHOLE_PASS);
    }
    if !sweep.scope.is_whole {
        to.u8(PARTIAL_PASS);
    }
    write_classes(to, SWEPT_CLASSES, &sweep.scope);
    sweep
        .next
        .iter()
        .for_each(|scope| write_classes(to, NEXT_CLASSES, scope));
    to.bool(sweep.next.as_ref().is_some_and(|scope| scope.is_whole));
}

fn write_classes(to: &mut StateWriter<'_>, marker: u8, scope: &SweepScope) {
    for class in &scope.classes {
        to.u8(marker);
        write_class(to, class, 0);
    }
}

fn read_classes(from: &mut StateReader<'_>, marker: u8) -> ReadResult<BTreeSet<PoolClass>> {
    let mut classes = BTreeSet::new();
    while classes.len() < SWEPT_CLASSES_MAX && from.skip_marker(marker, VERSION_WITH_ARRIVALS)? {
        classes.insert(read_class(from)?.0);
    }
    Ok(classes)
}

/// Reads a sweep into the machine, and returns the work for it.
pub(super) fn read_sweep(
    from: &mut StateReader<'_>,
    machine: &mut Machine,
) -> ReadResult<DeferredTask> {
    let zone = ZoneId::new(from.u32()?);
    let mut sweep = DeviceSweep {
        last_visited: from.string(KEY_BYTES_MAX)?.into(),
        follows_whole_pass: from.skip_marker(AFTER_WHOLE_PASS, VERSION_WITH_ARRIVALS)?,
        scope: SweepScope {
            is_whole: !from.skip_marker(PARTIAL_PASS, VERSION_WITH_ARRIVALS)?,
            classes: read_classes(from, SWEPT_CLASSES)?,
        },
        next: Some(SweepScope {
            classes: read_classes(from, NEXT_CLASSES)?,
            is_whole: from.bool()?,
        }),
    };
    sweep
        .next
        .take_if(|scope| !scope.is_whole && scope.classes.is_empty());
    match machine.sweeps.insert(zone, sweep) {
        None => Ok(DeferredTask::DeviceSweep(zone)),
        Some(_) => from.invalid_value_error(0, "one sweep of the devices of a zone", 0),
    }
}
