//! Views of the state that need no command.

use super::lock::grant::millis_rounded_down;
use super::lock::metadata::MetadataView;
use super::lock::taints::TaintedPrefix;
use super::store::records::{Grant, Hold, Lock, LockMetadata, QueueEntry, Ticket};
use super::store::wait_queue_tree;
use super::{HolderSearches, Machine, PrefixUsage, len_to_u64};
use crate::base::collections::record_table::Ref;
use crate::base::ids::{Fence, SessionId, TicketId, ZoneId};
use crate::base::limits::{HOLDERS_SHOWN_MAX, LONG_LEASE_MS, WAITERS_SHOWN_MAX};
use crate::base::time::ClusterTime;
use crate::machine::store::Devices;
use crate::protocol::answer::Blocker;
use crate::protocol::command::{CommandId, Mode};
use crate::protocol::key::{Key, has_reserved_pairs};
use crate::protocol::lock_set::LockSet;
use alloc::vec::Vec;
use bytes::Bytes;
use core::ops::Bound;

mod booking_start;
pub(super) mod contended;
pub(super) mod grant_validity;
pub(super) mod history;
pub(super) mod hold_times;
pub(super) mod live_holder_search;
pub(super) mod lock_events;
pub(super) mod old_token_key_usage;
pub(super) mod queue_position;
pub(super) mod read_budget;
pub(super) mod request_state;
pub(super) mod sessions;
pub(super) mod wait_for_graph;

/// The expired claims that are skipped in search of waiting ones, or of any live one.
const EXPIRED_SKIPPED_MAX: usize = 256;

/// One lock, as it is at one position of the log.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct LockView {
    /// The lock's key.
    pub key: Key,
    /// The holders. Empty if the lock is free.
    pub holders: Vec<HolderView>,
    /// Lost grants whose lock delay still keeps others out. Only the first `HOLDERS_SHOWN_MAX`
    /// grants of the lock are searched.
    pub delays: Vec<Blocker>,
    /// The waiting claims in order; at most `WAITERS_SHOWN_MAX`, and fewer while many that have expired
    /// are being removed.
    pub waiters: Vec<WaiterView>,
    /// The number of waiting claims.
    pub waiting: u64,
    /// The data on the lock, if any.
    pub card: Option<MetadataView>,
    /// The longest prefix of its path that has taints. They count like its own.
    pub tainted_prefix: Option<TaintedPrefix>,
}

/// One holder of a lock.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct HolderView {
    /// The holder's name, for people.
    pub holder: Bytes,
    /// The user who claimed the lock. Empty if the client did not authenticate.
    pub user: Bytes,
    /// The owner that the claim named. Empty if there is none.
    pub owner: Bytes,
    /// The mode in which it holds the lock.
    pub mode: Mode,
    /// The fence of its grant.
    pub fence: Fence,
    /// The holder's session, if any.
    pub session: Option<SessionId>,
    /// How long it has held the lock, in milliseconds of agreed time.
    pub held_ms: u64,
    /// The remaining time in milliseconds of agreed time. `None` if the grant has no end.
    pub remaining_ms: Option<u64>,
    /// If an operator revoked the grant: the milliseconds after which it ends at the latest.
    pub revoked_ms: Option<u64>,
    /// How often its session has entered the grant. Zero means that it is not re-entrant.
    pub entered: u32,
    /// The other locks of the same grant, which end together with this one.
    pub others: Vec<Key>,
}

impl LockView {
    /// Whether the lock has no holder, and yet a new claim would not get it because others wait.
    pub fn is_kept(&self) -> bool {
        let has_taints = self.tainted_prefix.is_some()
            || self
                .card
                .as_ref()
                .is_some_and(|metadata| !metadata.taints.is_empty());
        let are_set_aside =
            !has_taints && self.waiters.first().is_some_and(|waiter| waiter.is_tainted);
        self.holders.is_empty() && self.delays.is_empty() && self.waiting > 0 && !are_set_aside
    }
}

impl HolderView {
    /// The time until people can expect the lock back: the end of a booking, a long lease or a revocation. The
    /// lease of a job tells nothing, since the job renews it.
    pub fn expected_end_ms(&self) -> Option<u64> {
        let is_booked = |left: &u64| !self.owner.is_empty() || *left > LONG_LEASE_MS.into();
        let booked = self
            .remaining_ms
            .filter(|left| self.session.is_none() && is_booked(left));
        booked.into_iter().chain(self.revoked_ms).min()
    }
}

/// How much a zone uses of what quotas limit.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct ZoneUsage {
    /// Locks that are held or waited for. Each counts once for each holder and each waiting claim.
    pub locks: u64,
    /// The part of `locks` that is waited for.
    pub tickets: u64,
    /// Sessions.
    pub sessions: u64,
    /// The prefix with the most data, if the room for data on locks is nearly full.
    pub crowded_by: Option<PrefixUsage>,
    /// Its highest fence, if it is known to have nothing that a client could miss.
    pub(crate) fence_if_empty: Option<Fence>,
}

/// One waiting claim.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct WaiterView {
    /// The name of its client, for people.
    pub holder: Bytes,
    /// The mode in which it wants the lock.
    pub mode: Mode,
    /// The claim's ticket.
    pub ticket: TicketId,
    /// How long it has waited, in milliseconds of agreed time.
    pub waiting_ms: u64,
    /// The priority. The claim counts as if it had come that many steps earlier.
    pub priority: u8,
    /// Whether it waits for the removal of a taint. Meanwhile all others go first.
    pub is_tainted: bool,
}

/// Who has made a waiting claim, and where it stands. [`WaiterView`] is part of the client's API, and cannot gain fields.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct WaiterNames {
    /// The claim's ticket.
    pub ticket: TicketId,
    /// Empty if the client did not authenticate.
    pub user: Bytes,
    /// Empty if the claim has no owner.
    pub owner: Bytes,
    /// Its position, as its client is told. `None` if that is its position in this queue.
    pub position: Option<u64>,
}

/// A claim that still waits.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct TicketView {
    /// The locks that it wants, each with its mode.
    pub parts: LockSet,
    /// The session that waits, if any.
    pub session: Option<SessionId>,
    /// Whether its locks are offered to it, so that it has to confirm.
    pub offered: bool,
    /// Whether others go first, until a server reports that the claim has a client.
    pub passed_over: bool,
    /// Whether others go first, until a taint is removed.
    pub is_tainted: bool,
    /// The number of claims before it plus one. A claim that is before it in the queues of two keys
    /// is counted twice.
    pub position: u64,
}

impl Machine {
    /// Whether this session exists and has not expired.
    pub fn has_session(&self, zone: ZoneId, session: SessionId) -> bool {
        self.find_live_session(zone, session).is_some()
    }

    /// Whether a forwarded command was applied, or is too old to know.
    pub fn is_command_applied(&self, command_id: CommandId) -> bool {
        self.applied_commands
            .get(&command_id.node)
            .is_some_and(|seen| seen.contains(command_id))
    }

    /// Returns a waiting claim. `None` if it has ended or expired.
    pub fn ticket_view(&self, zone: ZoneId, ticket: TicketId) -> Option<TicketView> {
        let ticket = self.tickets.get(zone, &ticket)?;
        self.is_ticket_alive(ticket).then(|| TicketView {
            parts: self.requested_lock_set(ticket),
            session: ticket.session().map(|at| self.sessions.at(at).id),
            offered: ticket.offered,
            passed_over: ticket.is_passed_over(),
            is_tainted: self.waits_for_taint(ticket),
            position: self.ticket_queue_position(ticket),
        })
    }

    /// Whether a claim was moved behind all others at the present time, to avoid a deadlock.
    pub fn is_just_moved_back(&self, zone: ZoneId, id: TicketId) -> bool {
        let ticket = self.tickets.get(zone, &id);
        ticket.is_some_and(|ticket| ticket.queued_at > self.stamp)
    }

    /// The number of locks that are held or waited for, in all zones.
    pub fn locks_len(&self) -> usize {
        self.locks.len()
    }

    /// The prefix with the most data, if the zone has used nine tenths of its room for data on locks.
    pub(crate) fn largest_metadata_prefix(&self, zone: ZoneId) -> Option<PrefixUsage> {
        self.metadata
            .largest_prefix(zone, self.limits.metadata_bytes / 10 * 9)
    }

    /// What each zone uses, ordered by zone number.
    pub fn zone_usage(&self) -> Vec<ZoneUsage> {
        let used = |zone: &ZoneId| ZoneUsage {
            locks: len_to_u64(
                self.grants.held_lock_count_in(*zone) + self.waiting_usage(*zone).locks,
            ),
            tickets: len_to_u64(self.waiting_usage(*zone).tickets),
            sessions: len_to_u64(self.sessions.open_count_in(*zone)),
            crowded_by: self.largest_metadata_prefix(*zone),
            fence_if_empty: self.fence_if_empty(*zone),
        };
        self.shared.zones().keys().map(used).collect()
    }

    /// The number of grants in all zones.
    pub fn grants_len(&self) -> usize {
        self.grants.len()
    }

    /// The number of sessions in all zones.
    pub fn sessions_len(&self) -> usize {
        self.sessions.len()
    }

    /// The number of tickets in all zones.
    pub fn tickets_len(&self) -> usize {
        self.tickets.len()
    }

    /// The number of locks with data on them, in all zones.
    pub fn metadata_len(&self) -> usize {
        self.metadata.len()
    }

    /// The number of limits and overrides in all zones.
    pub fn limits_len(&self) -> usize {
        self.limit_store.len()
    }

    /// The number of items in all work queues.
    pub fn items_len(&self) -> usize {
        self.items.len()
    }

    /// The number of stored requests with keys in all zones.
    pub fn requests_len(&self) -> usize {
        self.requests.len()
    }

    /// Returns one lock, with remaining times counted from `now`.
    pub(crate) fn lock_view(&self, zone: ZoneId, key: &Key, now: ClusterTime) -> LockView {
        self.lock_view_after_holder_search(zone, key.clone(), &HolderSearches::default(), now)
    }

    /// The same after [`Self::skip_expired_holders`].
    pub(crate) fn lock_view_after_holder_search(
        &self,
        zone: ZoneId,
        key: Key,
        searches: &HolderSearches,
        now: ClusterTime,
    ) -> LockView {
        let mut view = LockView {
            holders: Vec::new(),
            delays: Vec::new(),
            waiters: Vec::new(),
            waiting: 0,
            card: self
                .metadata
                .get(zone, key.as_bytes())
                .map(LockMetadata::view),
            tainted_prefix: self.nearest_tainted_prefix(zone, key.as_bytes()),
            key,
        };
        if let Some(at) = self.locks.find(zone, view.key.as_bytes()) {
            self.add_claims_to_view(&mut view, at, searches, now);
        }
        view
    }

    /// The number of claims that wait for a lock.
    pub(crate) fn waiter_count(&self, zone: ZoneId, key: &[u8]) -> u32 {
        let lock = self.locks.get(zone, key);
        lock.map_or(0, |lock| self.wait_queue_len(lock))
    }

    pub(super) fn wait_queue_len(&self, lock: &Lock) -> u32 {
        let root = self.queues.for_lock(lock).and_then(|queue| queue.entries);
        wait_queue_tree::subtree_len(self.queues.entries(), root)
    }

    /// The locks of a zone that are held or waited for, or have data or a gate, in the order of keys.
    /// This includes locks whose holders have expired but have not been removed yet. With
    /// `devices` it visits only those with labels, which are usually far fewer.
    pub(crate) fn stored_locks_from<'a>(
        &'a self,
        zone: ZoneId,
        from: Bound<&[u8]>,
        devices: Option<Devices>,
    ) -> impl Iterator<Item = StoredLock<'a>> + use<'a> {
        let only_devices = devices.is_some();
        let locks = self.locks.iter_from(zone, from).map(|(_, lock)| lock);
        let mut locks = locks.take_while(move |_| !only_devices).peekable();
        let all = (!only_devices).then(|| {
            self.metadata
                .iter_from(zone, from)
                .map(|(_, metadata)| metadata)
        });
        let devices = devices.map(|which| self.metadata.devices_from(which, zone, from));
        let records = all
            .into_iter()
            .flatten()
            .chain(devices.into_iter().flatten());
        let mut written = records.map(|metadata| &*metadata.key).peekable();
        core::iter::from_fn(move || {
            let next_written = written.peek().copied();
            let lock = locks.next_if(|lock| next_written.is_none_or(|key| *lock.key <= *key));
            let key = lock.map(|lock| &*lock.key).or(next_written)?;
            written.next_if_eq(&key);
            Some(StoredLock {
                machine: self,
                zone,
                key,
                lock: lock.or_else(|| self.locks.get(zone, key)),
            })
        })
    }

    /// A lock with data that a random number selects, unless that hits a gap or another zone.
    pub(crate) fn sample_stored_lock(&self, zone: ZoneId, random: u64) -> Option<StoredLock<'_>> {
        let slot = random.checked_rem(len_to_u64(self.metadata.slot_count()))?;
        let record = self
            .metadata
            .try_at(Ref::from_raw(u32::try_from(slot + 1).ok()?)?);
        self.stored_lock(zone, &record.filter(|record| record.zone == zone)?.key)
    }

    /// The lock with labels that a random number selects.
    pub(crate) fn sample_device(
        &self,
        which: Devices,
        zone: ZoneId,
        prefix: &[u8],
        random: u64,
    ) -> Option<StoredLock<'_>> {
        self.stored_lock(
            zone,
            &self
                .metadata
                .sample_device(which, zone, prefix, random)?
                .key,
        )
    }

    /// A lock that [`Self::stored_locks_from`] visits.
    pub(crate) fn stored_lock(&self, zone: ZoneId, key: &[u8]) -> Option<StoredLock<'_>> {
        let lock = self.locks.get(zone, key);
        let written = || self.metadata.get(zone, key).map(|metadata| &*metadata.key);
        Some(StoredLock {
            machine: self,
            zone,
            key: lock.map(|lock| &*lock.key).or_else(written)?,
            lock,
        })
    }

    /// Whether a lock has a live claim or a lock delay, or too many expired claims to tell.
    fn is_lock_in_use(&self, lock: &Lock) -> bool {
        let holders = self.grants.holders(lock).map(|(grant, _)| {
            self.is_grant_alive(grant) || self.lock_delay_left(grant, self.stamp).is_some()
        });
        let waiters = self.waiters_of_lock(lock);
        let waiters = waiters.map(|(ticket, _)| self.is_ticket_alive(ticket));
        let mut claims = holders.chain(waiters).enumerate();
        claims.any(|(skipped, is_live)| is_live || skipped >= EXPIRED_SKIPPED_MAX)
    }

    /// Describes one holder of `lock`.
    pub(super) fn holder_view(
        &self,
        lock: &Lock,
        grant: &Grant,
        hold: &Hold,
        now: ClusterTime,
    ) -> HolderView {
        HolderView {
            holder: Bytes::copy_from_slice(self.holder_name(grant)),
            user: Bytes::copy_from_slice(self.user_name(grant.user)),
            owner: Bytes::copy_from_slice(grant.owner_name()),
            mode: self.locks.mode_of(lock, hold.packed_mode),
            fence: grant.fence,
            session: grant.session().map(|at| self.sessions.at(at).id),
            held_ms: millis_rounded_down(now.since(grant.since)),
            remaining_ms: self
                .grant_end_time(grant)
                .map(|end| millis_rounded_down(end.since(now))),
            revoked_ms: grant
                .revoked_until()
                .map(|end| millis_rounded_down(end.since(now))),
            entered: grant.entered.into(),
            others: self.other_locks_of_grant(lock, grant),
        }
    }

    /// The other locks that `grant` holds besides `lock`, in order. Clients of the first release cannot
    /// read keys with reserved pairs, so those are only shown with another such key.
    fn other_locks_of_grant(&self, lock: &Lock, grant: &Grant) -> Vec<Key> {
        let others = self
            .visible_grant_lock_keys(grant)
            .filter(|key| **key != *lock.key);
        let others = others.filter(|key| !has_reserved_pairs(key) || has_reserved_pairs(&lock.key));
        others.map(Key::copied).collect()
    }

    /// Describes one claim that waits for `lock`.
    pub(super) fn waiter_view(
        &self,
        lock: &Lock,
        ticket: &Ticket,
        entry: &QueueEntry,
        now: ClusterTime,
    ) -> WaiterView {
        WaiterView {
            holder: Bytes::copy_from_slice(self.waiter_name(ticket)),
            mode: self.locks.mode_of(lock, entry.packed_mode),
            ticket: ticket.id,
            waiting_ms: millis_rounded_down(now.since(ticket.since)),
            priority: ticket.priority(),
            is_tainted: self.waits_for_taint(ticket),
        }
    }

    fn shown_waiters<'a>(
        &'a self,
        lock: &'a Lock,
    ) -> impl Iterator<Item = (&'a Ticket, &'a QueueEntry)> {
        self.waiters_of_lock(lock)
            .take(WAITERS_SHOWN_MAX + EXPIRED_SKIPPED_MAX)
            .filter(|(ticket, _)| self.is_ticket_alive(ticket))
            .take(WAITERS_SHOWN_MAX)
    }

    /// The names of the waiters in the view of a lock.
    pub(crate) fn waiter_names(&self, zone: ZoneId, key: &Key) -> Vec<WaiterNames> {
        let lock = self.locks.get(zone, key.as_bytes());
        let waiters = lock.into_iter().flat_map(|lock| self.shown_waiters(lock));
        Vec::from_iter(waiters.map(|(ticket, _)| self.names_of_waiter(ticket)))
    }

    fn names_of_waiter(&self, ticket: &Ticket) -> WaiterNames {
        let has_other_queues =
            self.has_pool_claims(ticket.zone) || self.claimed_locks(ticket).nth(1).is_some();
        WaiterNames {
            ticket: ticket.id,
            user: Bytes::copy_from_slice(self.waiter_user_name(ticket)),
            owner: ticket
                .options()
                .map_or_else(Bytes::new, |options| Bytes::copy_from_slice(&options.owner)),
            position: has_other_queues.then(|| self.reported_position(ticket)),
        }
    }

    fn add_claims_to_view(
        &self,
        view: &mut LockView,
        at: Ref<Lock>,
        searches: &HolderSearches,
        now: ClusterTime,
    ) {
        let lock = self.locks.at(at);
        let holders = self.live_holders(at, lock, searches);
        let holders = holders.take(HOLDERS_SHOWN_MAX);
        let holders = holders.map(|(grant, hold)| self.holder_view(lock, grant, hold, now));
        // Only the first grants are searched. A lost one behind many holders would take too long to
        // find.
        let delays = self.grants.holders(lock).take(HOLDERS_SHOWN_MAX);
        let delays = delays.filter(|(grant, _)| self.lock_delay_left(grant, now).is_some());
        let delays = delays.map(|(grant, hold)| self.hold_as_blocker(grant, hold, now));
        let waiters = self.shown_waiters(lock);
        let waiters = waiters.map(|(ticket, entry)| self.waiter_view(lock, ticket, entry, now));
        view.holders = collect_few(holders);
        view.delays = collect_few(delays);
        view.waiters = collect_few(waiters);
        view.waiting = self.wait_queue_len(lock).into();
        // A claim for a pool that is set aside does not wait for a free device, and any other claim gets that.
        let lacks_devices = |(ticket, _): (&Ticket, _)| self.lacks_other_devices(ticket);
        if self.has_pool_claims(lock.zone)
            && lock.holders.is_none()
            && !view.waiters.is_empty()
            && self.shown_waiters(lock).all(lacks_devices)
        {
            view.waiters.clear();
            view.waiting = 0;
        }
    }
}

/// Most locks have one holder. `collect` would reserve room for four, which is most of a page's memory.
fn collect_few<T>(mut items: impl Iterator<Item = T>) -> Vec<T> {
    let Some(first) = items.next() else {
        return Vec::new();
    };
    let mut all = alloc::vec![first];
    all.extend(items);
    all
}

/// A lock about which the state has a record.
pub(crate) struct StoredLock<'a> {
    machine: &'a Machine,
    zone: ZoneId,
    key: &'a [u8],
    lock: Option<&'a Lock>,
}

impl<'a> StoredLock<'a> {
    /// Its key, in canonical form.
    pub(crate) fn key(&self) -> &'a [u8] {
        self.key
    }

    /// Whether it is held or waited for, or has data or a gate.
    pub(crate) fn has_claims_or_metadata(&self) -> bool {
        let is_in_use = |lock| self.machine.is_lock_in_use(lock);
        self.lock.is_none_or(is_in_use) || self.metadata().is_some()
    }

    /// Whether no claim holds it or waits for it.
    pub(crate) const fn is_idle(&self) -> bool {
        self.lock.is_none()
    }

    /// Whether it may have several holders.
    pub(crate) fn is_shared(&self) -> bool {
        self.lock.is_some_and(|lock| lock.counts.is_some())
    }

    /// The number of claims that wait for it.
    pub(crate) fn waiter_count(&self) -> u32 {
        self.lock
            .map_or(0, |lock| self.machine.wait_queue_len(lock))
    }

    /// The names, users and owners of its first holders, and the names of its first waiters.
    pub(crate) fn client_names(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let machine = self.machine;
        self.lock.into_iter().flat_map(move |lock| {
            let holders = machine.grants.holders(lock).take(HOLDERS_SHOWN_MAX);
            let of_holders = holders.flat_map(move |(grant, _)| {
                [
                    machine.holder_name(grant),
                    machine.user_name(grant.user),
                    grant.owner_name(),
                ]
            });
            let waiters = machine.waiters_of_lock(lock).take(WAITERS_SHOWN_MAX);
            of_holders.chain(waiters.map(move |(ticket, _)| machine.waiter_name(ticket)))
        })
    }

    /// Its labels, in canonical form.
    pub(crate) fn labels(&self) -> &'a [u8] {
        self.metadata().map_or(&[], |metadata| &metadata.labels)
    }

    /// Its taints, in canonical form.
    pub(crate) fn taints(&self) -> &'a [u8] {
        self.metadata().map_or(&[], |metadata| &metadata.taints)
    }

    fn metadata(&self) -> Option<&'a LockMetadata> {
        self.machine.metadata.get(self.zone, self.key)
    }
}
