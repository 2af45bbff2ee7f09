//! A new claim for a pool. Its candidates come from a search before the log, and may be out of date.

use super::PoolClass;
use crate::base::feature_level::Level;
use crate::base::ids::ZoneId;
use crate::machine::store::Devices;
use crate::machine::store::records::LockMetadata;
use crate::machine::store::wait_queue_order::QueueKey;
use crate::machine::{LogPosition, Machine};
use crate::protocol::answer::{Refusal, Table};
use crate::protocol::command::{Acquire, Command, Mode};
use crate::protocol::key::Key;
use crate::protocol::lock_set::LockSet;
use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::ops::Bound::{Excluded, Included};

/// So many comparisons cost as much as one visit of a search for a deadlock.
const TERMS_A_VISIT: usize = 8;

impl Machine {
    /// Replaces the candidates of a claim that would be refused, if other devices are free.
    /// A waiting claim finds those by a sweep. The work is taken from `visits`.
    pub(in crate::machine) fn refresh_candidates<'a>(
        &self,
        origin: LogPosition,
        command: &Command,
        claim: &'a Acquire,
        visits: &mut usize,
    ) -> Result<Cow<'a, Acquire>, Refusal> {
        let zone = command.zone;
        let mut claim = Cow::Borrowed(claim);
        let Some(class) = PoolClass::of(&command.principal, &claim) else {
            return Ok(claim);
        };
        if self.names_lost_device(zone, &command.principal, &claim) {
            return Err(Refusal::Outdated); // its first attempt was forgotten after the server's check
        }
        let has_room = self.has_room_for_class(zone, &class);
        let can_queue = has_room
            && self
                .narrow_any_of_claim(zone, &command.principal, &claim)
                .is_ok();
        if claim.wait_ms > 0 && can_queue {
            return Ok(claim);
        }
        let turn = QueueKey::for_claim(self.stamp, claim.priority, origin.ticket_id());
        let is_free = |device: &LockMetadata| {
            self.is_free_for_new_claim(&class, claim.owner.as_deref(), device, turn)
        };
        let named = claim
            .parts
            .iter()
            .filter_map(|part| self.metadata.get(zone, part.key.as_bytes()));
        if named
            .filter(|device| is_free(device))
            .nth(claim.wanted_count() - 1)
            .is_some()
        {
            return Ok(claim);
        }
        if let Some(parts) =
            self.search_devices(zone, &class, &claim.parts.last().key, is_free, visits)
        {
            claim.to_mut().parts = parts;
        } else if !has_room && claim.detached {
            let what = match self.level >= Level::VERSION_0_6 {
                true => Table::Selectors,
                false => Table::Tickets,
            };
            return Err(Refusal::Quota { what });
        } else if !has_room && claim.wait_ms > 0 && self.level < Level::VERSION_0_6 {
            claim.to_mut().pool = None;
        }
        Ok(claim)
    }

    /// Searches the devices after `start`, and then those before it.
    fn search_devices(
        &self,
        zone: ZoneId,
        class: &PoolClass,
        start: &Key,
        is_free: impl Fn(&LockMetadata) -> bool,
        visits: &mut usize,
    ) -> Option<LockSet> {
        let prefix: &[u8] = &class.pool.prefix;
        let which = match self.level >= Level::VERSION_0_6 && class.mode != Mode::Null {
            true => Devices::Untaken,
            false => Devices::All,
        };
        let after = self
            .metadata
            .devices_from(which, zone, Excluded(start.as_bytes()))
            .take_while(|device| device.key.starts_with(prefix));
        let before = self
            .metadata
            .devices_from(which, zone, Included(prefix))
            .take_while(|device| *device.key <= *start.as_bytes());
        let terms = class.pool.term_count();
        let mut spent = 0;
        let devices = after
            .chain(before)
            .take(*visits * TERMS_A_VISIT / terms)
            .inspect(|_| spent += terms);
        let found = devices
            .filter(|device| is_free(device))
            .take(class.count.into());
        let found = Vec::from_iter(found.map(|device| Key::copied(&device.key)));
        *visits -= spent / TERMS_A_VISIT;
        LockSet::alike(found, class.mode)
            .ok()
            .filter(|locks| locks.count() == usize::from(class.count))
    }

    fn is_free_for_new_claim(
        &self,
        class: &PoolClass,
        owner: Option<&[u8]>,
        device: &LockMetadata,
        turn: QueueKey,
    ) -> bool {
        let zone = device.zone;
        let lock = self.locks.find(zone, &device.key);
        let alone = || LockSet::one(Key::copied(&device.key), class.mode);
        self.admits_mode(lock, class.mode)
            && self.is_device_permitted(class, device, class.count.into())
            && self
                .untolerated_taints(zone, &device.key, &class.tolerated)
                .is_none()
            && self
                .check_owner_holds_none(zone, &class.user, owner, &alone())
                .is_ok()
            && self.can_take_found_lock(zone, turn, alone().first(), lock)
    }

    /// Whether unfinished work may free a device for a claim that has found its locks taken.
    pub(in crate::machine) fn may_device_become_free(&self, zone: ZoneId, claim: &Acquire) -> bool {
        let keys = || claim.parts.iter().map(|part| part.key.as_bytes());
        if claim.pool.is_none()
            && !keys().any(|key| self.is_kept_for_pool(zone, key, QueueKey::FIRST_SET_ASIDE))
        {
            return false;
        }
        if self.level < Level::VERSION_0_6 {
            return self.is_sweeping(zone) || self.has_expiry_backlog_in(zone);
        }
        let mut untaken = keys().filter(|key| !self.is_held_exclusively(zone, key));
        let classes = self.tickets.classes().in_zone(zone).map(|(class, _)| class);
        let seeking = Vec::from_iter(classes.filter(|class| self.is_seeking_devices(zone, class)));
        let is_deferred = |key| {
            let queue = self
                .locks
                .get(zone, key)
                .and_then(|lock| self.queues.for_lock(lock));
            queue.is_some_and(|queue| queue.is_deferred)
        };
        self.has_overdue_release_in(zone)
            || untaken.any(|key| {
                is_deferred(key)
                    || seeking
                        .iter()
                        .any(|class| self.is_in_pool(zone, &class.pool, key))
            })
    }
}
