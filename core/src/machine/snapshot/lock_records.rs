//! The records of the tables as bytes. They contain what decides future answers, but nothing that
//! can be computed from the rest: `rebuild_derived_data` restores rings, counts and back references.
//!
//! The numbers of the kinds must never change. `tests/vectors/snapshot.txt` holds golden bytes.

use super::history_state::{read_taint_origins, write_taint_origins};
use super::limits_and_items::{read_requested_locks, write_requested_locks};
use super::operator_cause::{read_operator_cause, write_operator_cause};
use super::pools;
use super::primitives::{ReadResult, StateReader, StateWriter};
use super::taints::{read_ticket_taints, write_ticket_taints};
use super::users::{read_owner, read_user_ref, write_owner, write_user_ref};
use super::versions::{
    VERSION_WITH_COUNTS, VERSION_WITH_OWNERS, VERSION_WITH_POOLS, VERSION_WITH_TIME_OF_DAY,
    VERSION_WITH_USERS,
};
use crate::base::collections::circular_list::RingLinks;
use crate::base::collections::record_table::Ref;
use crate::base::ids::{Fence, RequestId, RequestSeq, TicketId, Version, ZoneId};
use crate::base::limits::{
    ANSWERED_MAX, CLAIM_KEYS_MAX, HOLDER_BYTES_MAX, KEY_BYTES_MAX, LOCK_DELAY_MS_MAX, PERMITS_MAX,
    PRIORITY_MAX, TAGS_BYTES_MAX, VALUE_BYTES_MAX,
};
use crate::base::time::ClusterTime;
use crate::machine::delivery::waiter_presence::{PresenceState, SERVERS_MAX, WaiterPresence};
use crate::machine::len_to_u64;
use crate::machine::store::holders_by_mode::{HolderCounts, PackedMode};
use crate::machine::store::records::{
    Expiry, Grant, GrantDelivery, GrantOptions, GrantState, Hold, KeyedRequest, Lease, Lock,
    LockMetadata, QueueEntry, RequestOutcome, Requester, Revocation, Ticket, TicketAction,
    WaitQueue,
};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::machine::store::wait_queue_tree::TreeLinks;
use crate::protocol::closure::ClosureKind;
use crate::protocol::command::{CommandId, Lifetime, Mode};
use crate::protocol::key::Key;
use crate::protocol::lock_set::Part;
use crate::protocol::tags::Tags;
use alloc::boxed::Box;
use alloc::vec::Vec;

/// A table's record, as bytes.
pub(super) trait SnapshotRecord: Sized {
    fn write_to(&self, to: &mut StateWriter<'_>);

    /// Reads the record for the slot `at`. Its references are not checked.
    fn read_from(from: &mut StateReader<'_>, at: Ref<Self>) -> ReadResult<Self>;
}

/// Only the capacity of permits, which cannot be computed. Zero means a lock that is shared by
/// modes.
impl SnapshotRecord for HolderCounts {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.u32(match self {
            Self::Modes(_) => 0,
            Self::Permits { capacity, .. } => *capacity,
        });
    }

    fn read_from(from: &mut StateReader<'_>, _: Ref<Self>) -> ReadResult<Self> {
        match from.u32()? {
            0 => Ok(Self::for_modes(false)),
            capacity if capacity <= PERMITS_MAX => Ok(Self::for_permits(capacity)),
            other => from.invalid_value_error(4, "a capacity up to 2^30", other.into()),
        }
    }
}

impl SnapshotRecord for Lock {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.u32(self.zone.get());
        to.optional_ref(self.counts);
        to.string(&self.key);
    }

    fn read_from(from: &mut StateReader<'_>, _: Ref<Self>) -> ReadResult<Self> {
        let zone = ZoneId::new(from.u32()?);
        let counts = from.optional_ref()?;
        Ok(Self {
            key: read_lock_key(from)?.into(),
            zone,
            holders: None,
            queue: None,
            counts,
        })
    }
}

impl SnapshotRecord for WaitQueue {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.record_ref(self.lock);
    }

    fn read_from(from: &mut StateReader<'_>, _: Ref<Self>) -> ReadResult<Self> {
        from.record_ref().map(Self::empty)
    }
}

impl SnapshotRecord for LockMetadata {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.u32(self.zone.get());
        to.u64(self.version.get());
        to.u64(self.fence.get());
        to.u64(self.gate.get());
        if !self.refusing_taints.is_empty() || !self.taint_origins.is_empty() {
            to.string(&[]); // announces them, since no key is empty
            to.string(&self.refusing_taints);
            write_taint_origins(to, &self.taint_origins);
        }
        let texts = [&self.key, &self.value, &self.labels, &self.taints];
        texts.iter().for_each(|text| to.string(text));
    }

    fn read_from(from: &mut StateReader<'_>, _: Ref<Self>) -> ReadResult<Self> {
        let mut data = Self::blank(ZoneId::new(from.u32()?), &[]);
        data.version = Version::new(from.u64()?);
        data.fence = Fence::new(from.u64()?);
        data.gate = Fence::new(from.counter()?);
        if from.version >= VERSION_WITH_COUNTS && from.skip_empty_string() {
            data.refusing_taints = read_tags(from)?.into();
            data.taint_origins = read_taint_origins(from)?;
        }
        Ok(Self {
            key: read_lock_key(from)?.into(),
            value: from.string(VALUE_BYTES_MAX)?.into(),
            labels: read_tags(from)?.into(),
            taints: read_tags(from)?.into(),
            ..data
        })
    }
}

/// Reads typed pairs in canonical form; may be empty.
pub(super) fn read_tags<'a>(from: &mut StateReader<'a>) -> ReadResult<&'a [u8]> {
    let tags = from.string(TAGS_BYTES_MAX)?;
    if Tags::check(tags).is_err() {
        let len = len_to_u64(tags.len());
        return from.invalid_value_error(tags.len(), "canonical pairs of this many bytes", len);
    }
    Ok(tags)
}

pub(super) fn read_lock_key<'a>(from: &mut StateReader<'a>) -> ReadResult<&'a [u8]> {
    let key = from.string(KEY_BYTES_MAX)?;
    if Key::check(key).is_err() {
        let len = len_to_u64(key.len());
        return from.invalid_value_error(key.len(), "a canonical key of this many bytes", len);
    }
    Ok(key)
}

impl SnapshotRecord for KeyedRequest {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.u32(self.zone.get());
        to.u128(self.id.get());
        to.u64(self.hash);
        to.stamp(self.forget_at);
        pools::write_booking_name(to, self.booking.as_deref());
        if self.is_token_unissued {
            to.u8(pools::TOKEN_UNISSUED);
        }
        self.outcome.write_to(to);
    }

    fn read_from(from: &mut StateReader<'_>, _: Ref<Self>) -> ReadResult<Self> {
        let zone = ZoneId::new(from.u32()?);
        Ok(Self {
            zone,
            id: RequestId::new(from.u128()?),
            hash: from.u64()?,
            forget_at: from.stamp()?,
            booking: pools::read_booking_name(from, zone)?,
            is_token_unissued: from.skip_marker(pools::TOKEN_UNISSUED, VERSION_WITH_POOLS)?,
            outcome: RequestOutcome::read_from(from)?,
        })
    }
}

impl SnapshotRecord for Grant {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.u64(self.fence.get());
        to.stamp(self.since);
        to.u32(self.zone.get());
        to.optional_ref(self.request);
        to.u32(self.entered.into());
        to.u16(self.delay_ms);
        to.short_string(self.holder());
        pools::write_arrival(to, self.arrival());
        write_user_ref(to, self.user);
        write_owner(to, self.owner_name());
        write_grant_state(to, &self.state);
    }

    fn read_from(from: &mut StateReader<'_>, at: Ref<Self>) -> ReadResult<Self> {
        let fence = Fence::new(from.u64()?);
        let since = from.stamp()?;
        let zone = ZoneId::new(from.u32()?);
        let request = from.optional_ref()?;
        let entered = read_reentry_count(from)?;
        let delay_ms = read_lock_delay(from)?;
        let holder = from.short_string(HOLDER_BYTES_MAX)?.into();
        let arrival = pools::read_arrival(from)?;
        let user = read_user_ref(from)?;
        let owner = read_owner(from)?;
        let (names, owner_len) = Self::pack_names(holder, owner);
        let mut grant = Self {
            fence,
            since,
            zone,
            holds: None,
            request,
            entered,
            delay_ms,
            names,
            owner_len,
            has_arrival: false,
            user,
            state: read_grant_state(from, at)?,
        };
        if let Some(arrival) = arrival {
            grant.set_arrival(arrival);
        }
        Ok(grant)
    }
}

/// The state of a revoked grant that begins with its operator.
const REVOKED_BY: u8 = 20;
/// The states of a lost grant whose closure is known.
const IN_LOCK_DELAY: u8 = 21;
const IN_MINIMUM_TIME: u8 = 22;

fn write_grant_state(to: &mut StateWriter<'_>, state: &GrantState) {
    match state {
        GrantState::Held(expiry) => write_expiry(to, expiry),
        GrantState::Answered(delivery) => {
            to.u8(8);
            write_command_ids(to, &delivery.requests);
            write_expiry(to, &delivery.expiry);
        }
        GrantState::Lost { until, closure } => {
            to.u8(match closure {
                None => 4,
                Some(ClosureKind::MinimumTime) => IN_MINIMUM_TIME,
                Some(_) => IN_LOCK_DELAY,
            });
            to.stamp(*until);
        }
        GrantState::Revoked(revoked) => {
            to.u8(if revoked.operator.is_some() {
                REVOKED_BY
            } else {
                5
            });
            if let Some(operator) = &revoked.operator {
                write_operator_cause(to, operator);
            }
            to.stamp(revoked.until);
            write_expiry(to, &revoked.expiry);
        }
    }
}

fn write_expiry(to: &mut StateWriter<'_>, expiry: &Expiry) {
    match expiry {
        Expiry::Lease(lease) => {
            to.u8(if lease.renewal.is_some() { 9 } else { 1 });
            to.stamp(lease.deadline);
            to.u32(lease.ttl_ms);
            if let Some(renewal) = lease.renewal {
                to.u32(renewal);
            }
        }
        Expiry::Session { session, .. } => {
            to.u8(2);
            to.record_ref(*session);
        }
        Expiry::Static {
            until: ClusterTime::MAX,
        } => to.u8(3),
        Expiry::Static { until } => {
            to.u8(6);
            to.stamp(*until);
        }
    }
}

fn read_grant_state(from: &mut StateReader<'_>, at: Ref<Grant>) -> ReadResult<GrantState> {
    let kind = from.u8()?;
    Ok(match kind {
        4 | IN_LOCK_DELAY | IN_MINIMUM_TIME if kind == 4 || from.version >= VERSION_WITH_COUNTS => {
            GrantState::Lost {
                until: from.stamp()?,
                closure: match kind {
                    IN_LOCK_DELAY => Some(ClosureKind::LockDelay),
                    IN_MINIMUM_TIME => Some(ClosureKind::MinimumTime),
                    _ => None,
                },
            }
        }
        5 | REVOKED_BY if kind == 5 || from.version >= VERSION_WITH_OWNERS => {
            let operator = (kind == REVOKED_BY)
                .then(|| read_operator_cause(from))
                .transpose()?;
            let until = from.stamp()?;
            let number = from.u8()?;
            let expiry = read_expiry(number, from, at)?;
            if matches!(expiry, Expiry::Static { .. }) {
                return from.invalid_value_error(
                    1,
                    "the term of a lease or session, 1, 2 or 9",
                    number.into(),
                );
            }
            GrantState::Revoked(Box::new(Revocation {
                until,
                expiry,
                operator,
            }))
        }
        8 if from.version >= VERSION_WITH_USERS => {
            let requests = read_command_ids(from, ANSWERED_MAX)?;
            let number = from.u8()?;
            let expiry = read_expiry(number, from, at)?;
            if !matches!(expiry, Expiry::Static { .. }) {
                return from.invalid_value_error(
                    1,
                    "the term of a static grant, 3 or 6",
                    number.into(),
                );
            }
            GrantState::Answered(Box::new(GrantDelivery { expiry, requests }))
        }
        number => GrantState::Held(read_expiry(number, from, at)?),
    })
}

fn read_expiry(number: u8, from: &mut StateReader<'_>, at: Ref<Grant>) -> ReadResult<Expiry> {
    Ok(match number {
        1 | 9 if number == 1 || from.version >= VERSION_WITH_TIME_OF_DAY => Expiry::Lease(Lease {
            deadline: from.stamp()?,
            ttl_ms: from.u32()?,
            renewal: (number == 9).then(|| from.u32()).transpose()?,
        }),
        2 => Expiry::Session {
            session: from.record_ref()?,
            links: RingLinks::unlinked(at),
        },
        3 => Expiry::Static {
            until: ClusterTime::MAX,
        },
        6 => match from.stamp()? {
            ClusterTime::MAX => {
                return from.invalid_value_error(8, "the end of a lock that has one", u64::MAX);
            }
            until => Expiry::Static { until },
        },
        other => {
            return from.invalid_value_error(1, "a grant's term, 1 to 6, 8 or 9", other.into());
        }
    })
}

fn read_reentry_count(from: &mut StateReader<'_>) -> ReadResult<u16> {
    let entered = from.u32()?;
    u16::try_from(entered)
        .or_else(|_| from.invalid_value_error(4, "as often as a grant is entered", entered.into()))
}

fn read_lock_delay(from: &mut StateReader<'_>) -> ReadResult<u16> {
    let delay_ms = from.u16()?;
    if u64::from(delay_ms) > LOCK_DELAY_MS_MAX {
        return from.invalid_value_error(2, "a lock delay of at most 60 s", delay_ms.into());
    }
    Ok(delay_ms)
}

pub(super) fn read_priority(from: &mut StateReader<'_>) -> ReadResult<u8> {
    match from.u8()? {
        priority if priority <= PRIORITY_MAX => Ok(priority),
        other => from.invalid_value_error(1, "a priority, 0 to 9", other.into()),
    }
}

pub(super) fn write_queue_key(to: &mut StateWriter<'_>, turn: QueueKey) {
    let (arrival, ticket) = turn.to_numbers();
    to.stamp(arrival);
    to.u64(ticket.get());
}

pub(super) fn read_queue_key(from: &mut StateReader<'_>) -> ReadResult<QueueKey> {
    let arrival = from.stamp()?;
    let ticket = TicketId::new(from.u64()?);
    Ok(QueueKey::from_numbers(arrival, ticket))
}

impl SnapshotRecord for Hold {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.record_ref(self.grant);
        to.record_ref(self.lock);
        to.u32(self.packed_mode.raw());
    }

    fn read_from(from: &mut StateReader<'_>, at: Ref<Self>) -> ReadResult<Self> {
        Ok(Self {
            grant: from.record_ref()?,
            lock: from.record_ref()?,
            links: RingLinks::unlinked(at),
            next: None,
            packed_mode: read_packed_mode(from)?,
        })
    }
}

impl SnapshotRecord for QueueEntry {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.record_ref(self.ticket);
        to.record_ref(self.queue);
        to.u32(self.packed_mode.raw());
    }

    fn read_from(from: &mut StateReader<'_>, _: Ref<Self>) -> ReadResult<Self> {
        Ok(Self {
            ticket: from.record_ref()?,
            queue: from.record_ref()?,
            node: TreeLinks::unlinked(),
            next: None,
            packed_mode: read_packed_mode(from)?,
            held_mode: None,
        })
    }
}

impl SnapshotRecord for Ticket {
    fn write_to(&self, to: &mut StateWriter<'_>) {
        to.u64(self.id.get());
        to.u32(self.zone.get());
        let plain = GrantOptions::plain();
        let options = self.options().unwrap_or(&plain);
        pools::write_pool_terms(to, options.pool.as_deref());
        pools::write_booking_state(to, options.booking);
        write_lifetime(to, options.lifetime);
        to.short_string(&options.holder);
        to.stamp(self.since);
        to.stamp(self.deadline);
        to.bool(self.offered);
        to.bool(options.reentrant);
        to.u16(options.delay_ms);
        to.u8(options.priority);
        to.bool(options.any);
        to.optional_ref(self.converted_grant());
        write_user_ref(to, self.user());
        write_requested_locks(to, self.requested_locks());
        write_claim_value(to, options.value.as_deref());
        write_owner(to, &options.owner);
        write_ticket_taints(to, self.taints.as_deref());
        if let Some(count) = options.any_count {
            to.u8(WITH_COUNT);
            to.u8(count);
        }
        if self.queued_at != self.since {
            to.u8(MOVED_BACK);
            to.stamp(self.queued_at);
        }
        write_requester(to, &self.requester, self.presence.as_deref());
    }

    fn read_from(from: &mut StateReader<'_>, at: Ref<Self>) -> ReadResult<Self> {
        let id = TicketId::new(from.u64()?);
        let zone = ZoneId::new(from.u32()?);
        let pool = pools::read_pool_terms(from)?;
        let booking = pools::read_booking_state(from)?;
        let lifetime = read_lifetime(from)?;
        let holder = from.short_string(HOLDER_BYTES_MAX)?;
        let since = from.stamp()?;
        let deadline = from.stamp()?;
        let offered = from.bool()?;
        let reentrant = from.bool()?;
        let delay_ms = read_lock_delay(from)?;
        let priority = read_priority(from)?;
        let any = from.bool()?;
        let converts = from.optional_ref()?;
        let user = read_user_ref(from)?;
        let requested = read_requested_locks(from)?;
        let value = from.optional(WITH_VALUE, VERSION_WITH_TIME_OF_DAY, read_claim_value)?;
        let owner = read_owner(from)?;
        let taints = read_ticket_taints(from)?;
        let any_count = from.optional(WITH_COUNT, VERSION_WITH_COUNTS, read_any_count)?;
        let queued_at = read_queue_time(from, since)?;
        let options = GrantOptions {
            lifetime,
            holder: holder.into(),
            owner: owner.into(),
            reentrant,
            delay_ms,
            priority,
            any,
            any_count,
            requested,
            value,
            user,
            pool,
            booking,
        };
        if converts.is_some() && options != GrantOptions::plain() {
            return from.invalid_value_error(
                4,
                "none, since a conversion has the values of its grant",
                1,
            );
        }
        let (requester, presence) = read_requester(from, at)?;
        Ok(Self {
            id,
            zone,
            entries: None,
            since,
            queued_at,
            deadline,
            offered,
            action: converts.map_or(TicketAction::Acquire(options), TicketAction::Convert),
            presence: presence.map(Box::new),
            taints,
            requester,
        })
    }
}

/// Is added to the kind of a ticket if its presence follows. Claims of the first level have none.
const WITH_PRESENCE: u8 = 3;

fn write_requester(
    to: &mut StateWriter<'_>,
    requester: &Requester,
    presence: Option<&WaiterPresence>,
) {
    let offset = presence.map_or(0, |_| WITH_PRESENCE);
    match requester {
        Requester::Anonymous => to.u8(1 + offset),
        Requester::Key(request) => {
            to.u8(2 + offset);
            to.record_ref(*request);
        }
        Requester::Session { session, seq, .. } => {
            to.u8(3 + offset);
            to.record_ref(*session);
            to.u64(seq.get());
        }
    }
    if let Some(presence) = presence {
        write_waiter_presence(to, presence);
    }
}

fn read_requester(
    from: &mut StateReader<'_>,
    at: Ref<Ticket>,
) -> ReadResult<(Requester, Option<WaiterPresence>)> {
    let kind = from.u8()?;
    let has_presence = from.version >= VERSION_WITH_USERS && matches!(kind, 4..=6);
    let offset = if has_presence { WITH_PRESENCE } else { 0 };
    let requester = match kind - offset {
        1 => Requester::Anonymous,
        2 => Requester::Key(from.record_ref()?),
        3 => Requester::Session {
            session: from.record_ref()?,
            seq: RequestSeq::new(from.u64()?),
            links: RingLinks::unlinked(at),
        },
        other => return from.invalid_value_error(1, "whose ticket, 1 to 6", other.into()),
    };
    let presence = has_presence.then(|| read_waiter_presence(from));
    Ok((requester, presence.transpose()?))
}

/// Stands before the kind of a ticket that began as a claim for any.
const WITH_COUNT: u8 = 15;

fn read_any_count(from: &mut StateReader<'_>) -> ReadResult<u8> {
    match from.u8()? {
        count if (1..=CLAIM_KEYS_MAX).contains(&count.into()) => Ok(count),
        other => from.invalid_value_error(1, "a count of locks, 1 to 64", other.into()),
    }
}

/// Stands before the kind of a ticket that was moved to the back of its queues.
const MOVED_BACK: u8 = 14;

/// The time from which a ticket has its position, if its wait began at `since`.
fn read_queue_time(from: &mut StateReader<'_>, since: ClusterTime) -> ReadResult<ClusterTime> {
    match from.optional(MOVED_BACK, VERSION_WITH_OWNERS, StateReader::stamp)? {
        None => Ok(since),
        Some(time) if time > since => Ok(time),
        Some(_) => from.invalid_value_error(8, "a time after the start of the wait", 0),
    }
}

/// Stands before the kind of a ticket whose claim has a value.
const WITH_VALUE: u8 = 11;

fn write_claim_value(to: &mut StateWriter<'_>, value: Option<&[u8]>) {
    if let Some(value) = value {
        to.u8(WITH_VALUE);
        to.string(value);
    }
}

fn read_claim_value(from: &mut StateReader<'_>) -> ReadResult<Box<[u8]>> {
    match from.string(VALUE_BYTES_MAX)? {
        [] => from.invalid_value_error(0, "a value", 0),
        value => Ok(value.into()),
    }
}

fn write_waiter_presence(to: &mut StateWriter<'_>, presence: &WaiterPresence) {
    to.stamp(presence.until);
    to.u8(presence.state.snapshot_code());
    to.bool(presence.is_polling);
    write_command_ids(to, &presence.servers);
    write_lock_parts(to, presence.other_locks.len(), presence.other_locks.iter());
}

pub(super) fn write_lock_parts<'a>(
    to: &mut StateWriter<'_>,
    count: usize,
    parts: impl Iterator<Item = &'a Part>,
) {
    to.list_len(count);
    for part in parts {
        write_mode(to, part.mode);
        to.string(part.key.as_bytes());
    }
}

fn read_waiter_presence(from: &mut StateReader<'_>) -> ReadResult<WaiterPresence> {
    let until = from.stamp()?;
    let expected = "the presence of a caller, 0 to 2";
    let state = from.enum_variant(&PresenceState::ALL, PresenceState::snapshot_code, expected)?;
    let is_polling = from.bool()?;
    let servers = read_command_ids(from, SERVERS_MAX)?;
    if !servers.is_sorted_by(|one, next| one.node < next.node) {
        return from.invalid_value_error(0, "each server once", 0);
    }
    Ok(WaiterPresence {
        servers,
        until,
        state,
        is_polling,
        other_locks: read_lock_parts(from)?,
    })
}

fn write_command_ids(to: &mut StateWriter<'_>, command_ids: &[CommandId]) {
    to.list_len(command_ids.len());
    for command_id in command_ids {
        to.command_id(*command_id);
    }
}

fn read_command_ids(from: &mut StateReader<'_>, most: usize) -> ReadResult<Vec<CommandId>> {
    let count = from.u32()?;
    let mut command_ids: Vec<CommandId> = Vec::new();
    for _ in 0..count {
        let command_id = from.command_id()?;
        if command_ids.last().is_some_and(|last| *last >= command_id) || command_ids.len() >= most {
            return from.invalid_value_error(
                24,
                "a few requests in their order",
                command_id.node.get(),
            );
        }
        command_ids.push(command_id);
    }
    Ok(command_ids)
}

pub(super) fn read_lock_parts(from: &mut StateReader<'_>) -> ReadResult<Vec<Part>> {
    let count = from.u32()?;
    let mut others: Vec<Part> = Vec::new();
    for _ in 0..count {
        let mode = read_mode(from)?;
        let key = Key::copied(read_lock_key(from)?);
        let is_next = others.last().is_none_or(|last| last.key < key);
        if !is_next || others.len() >= CLAIM_KEYS_MAX {
            return from.invalid_value_error(
                4,
                "the keys of one claim, in their order",
                count.into(),
            );
        }
        others.push(Part { key, mode });
    }
    Ok(others)
}

pub(super) fn write_mode(to: &mut StateWriter<'_>, mode: Mode) {
    to.u8(mode.to_hash_fields().0 + 1);
    if let Mode::Permits { n, capacity } = mode {
        to.u32(n);
        to.u32(capacity);
    }
}

fn read_packed_mode(from: &mut StateReader<'_>) -> ReadResult<PackedMode> {
    let raw = from.u32()?;
    match PackedMode::from_raw(raw) {
        Some(packed_mode) => Ok(packed_mode),
        None => from.invalid_value_error(4, "a mode, or few permits", raw.into()),
    }
}

pub(super) fn read_mode(from: &mut StateReader<'_>) -> ReadResult<Mode> {
    match from.u8()? {
        1 => Ok(Mode::Exclusive),
        2 => Ok(Mode::Shared),
        3 => Ok(Mode::Null),
        4 => Ok(Mode::ConcurrentRead),
        5 => Ok(Mode::ConcurrentWrite),
        6 => Ok(Mode::ProtectedWrite),
        7 => Ok(Mode::Permits {
            n: from.u32()?,
            capacity: from.u32()?,
        }),
        other => from.invalid_value_error(1, "a mode, 1 to 7", other.into()),
    }
}

fn write_lifetime(to: &mut StateWriter<'_>, life: Lifetime) {
    match life {
        Lifetime::Lease { ttl_ms } => {
            to.u8(1);
            to.u64(ttl_ms);
        }
        Lifetime::Static => to.u8(2),
        Lifetime::Session => to.u8(3),
        Lifetime::Fixed { ms } => {
            to.u8(4);
            to.u64(ms);
        }
    }
}

fn read_lifetime(from: &mut StateReader<'_>) -> ReadResult<Lifetime> {
    match from.u8()? {
        1 => Ok(Lifetime::Lease {
            ttl_ms: from.u64()?,
        }),
        2 => Ok(Lifetime::Static),
        3 => Ok(Lifetime::Session),
        4 => Ok(Lifetime::Fixed { ms: from.u64()? }),
        other => from.invalid_value_error(1, "a life, 1 to 4", other.into()),
    }
}
