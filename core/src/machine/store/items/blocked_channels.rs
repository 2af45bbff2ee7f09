//! Ready channels that wait at the lock which blocks them: the counter of a limit, or their own lock.
//!
//! The channels of a queue that wait at one lock form a group. Searches leave a closed group alone. When
//! the lock may have room, the group is opened as a whole, and its channels stay where they are. A search
//! closes it again. If many groups have to be opened at once, that is noted, and done in steps before
//! the zone's next search.

use super::ready_channels::ReadyChannels;
use super::{Items, WorkQueue};
use crate::base::collections::record_table::Ref;
use crate::base::hash::hash64;
use crate::base::ids::ZoneId;
use crate::machine::integrity::audit::{AuditResult, ensure};
use crate::machine::limit::{counter_limit_hash, limit_name_hash};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::machine::work_queue::Item;
use crate::protocol::key::Key;
use alloc::boxed::Box;
use alloc::vec::Vec;

/// The workers for which a lock has room.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(in crate::machine) enum LockAvailability {
    None,
    /// Those that came before the claim which waits for the lock.
    Before(QueueKey),
    All,
}

/// The ready channels of a queue that wait at one lock. It has at least one.
#[derive(Clone, Debug)]
pub(in crate::machine) struct ChannelGroup {
    pub(in crate::machine) zone: ZoneId,
    pub(in crate::machine) queue: Box<str>,
    pub(in crate::machine) blocker: Key,
    /// It is at least the room that the lock has, unless a [`GroupReopening`] is pending. The group is open if
    /// this is [`LockAvailability::All`].
    pub(in crate::machine) availability: LockAvailability,
}

/// The groups of a limit that a change concerns.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(in crate::machine) enum ReopenScope {
    /// The channels leave all groups, because they may count in other counters.
    Dissolve,
    /// All groups are opened.
    Limit,
    /// The groups at the lock with this hash are opened.
    Lock(u64),
    /// The channels leave the groups at the lock with this hash.
    DissolveLock(u64),
}

impl ReopenScope {
    /// The scope of a change that concerns only the channels at this counter.
    pub(in crate::machine) fn dissolve_at(counter: &Key) -> Self {
        Self::DissolveLock(hash64(counter.as_bytes()))
    }

    const fn is_dissolving(self) -> bool {
        matches!(self, Self::Dissolve | Self::DissolveLock(_))
    }
}

/// Groups that have to be opened. A collision of hashes opens further ones, which changes no result.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(in crate::machine) struct GroupReopening {
    pub(in crate::machine) zone: ZoneId,
    /// The hash of the limit's name. Its overrides have the same.
    pub(in crate::machine) limit: u64,
    pub(in crate::machine) scope: ReopenScope,
}

/// A group in the index of all: its zone, the hash of its limit, whether it is open, the hash of its
/// lock, and its slot.
pub(super) type GroupEntry = (ZoneId, u64, bool, u64, u32);

/// The hashes of a lock's limit, and of the lock.
fn limit_and_lock_hashes(lock: &[u8]) -> (u64, u64) {
    (counter_limit_hash(lock), hash64(lock))
}

impl ChannelGroup {
    fn index_entry(&self, at: Ref<Self>) -> GroupEntry {
        let (limit, lock) = limit_and_lock_hashes(self.blocker.as_bytes());
        (
            self.zone,
            limit,
            self.availability == LockAvailability::All,
            lock,
            at.raw(),
        )
    }
}

impl WorkQueue {
    /// The groups that may have at least this room.
    pub(crate) fn groups_with_availability(
        &self,
        availability: LockAvailability,
    ) -> impl Iterator<Item = Ref<ChannelGroup>> {
        let all = self.by_availability.range((availability, 0)..);
        all.filter_map(|(_, slot)| Ref::from_raw(*slot))
    }
}

impl Items {
    pub(crate) const fn has_channel_groups(&self) -> bool {
        self.groups.len() > 0
    }

    pub(crate) fn channel_group(&self, at: Ref<ChannelGroup>) -> &ChannelGroup {
        self.groups.at(at)
    }

    /// Whether channels may wait at this lock.
    pub(crate) fn has_group_at_lock(&self, zone: ZoneId, lock: &[u8]) -> bool {
        let (limit, lock) = limit_and_lock_hashes(lock);
        [false, true].into_iter().any(|is_open| {
            let entry = |slot| (zone, limit, is_open, lock, slot);
            let mut all = self.group_index.range(entry(0)..=entry(u32::MAX));
            all.next().is_some()
        })
    }

    /// Whether groups of the zone may be closed, or have channels, without a reason.
    pub(crate) fn has_groups_to_reopen(&self, zone: ZoneId) -> bool {
        self.next_reopening(zone).is_some()
    }

    /// Lets the channel of this next item wait at a lock, which has this room.
    pub(crate) fn park_channel(
        &mut self,
        at: Ref<Item>,
        blocker: &Key,
        availability: LockAvailability,
    ) {
        let item = self.table.at(at);
        let queue = self.queues.get(item.zone, item.channel.queue());
        let known = queue.and_then(|queue| queue.groups.get(blocker)).copied();
        let group = known.unwrap_or_else(|| {
            self.groups.insert(ChannelGroup {
                zone: item.zone,
                queue: item.channel.queue().into(),
                blocker: blocker.clone(),
                availability,
            })
        });
        match known {
            Some(known) => self.set_group_availability(known, availability),
            None => self.index_group(group),
        }
        self.update_search_marks(at, |marks| marks.group = Some(group));
    }

    /// Takes one channel out of a group, and returns its next item. The group ends with its last one.
    pub(crate) fn pop_from_group(&mut self, group: Ref<ChannelGroup>) -> Option<Ref<Item>> {
        let oldest = self
            .parked
            .get(&group.raw())
            .and_then(ReadyChannels::oldest)?;
        self.update_search_marks(oldest, |marks| marks.group = None);
        Some(oldest)
    }

    pub(crate) fn set_group_availability(
        &mut self,
        at: Ref<ChannelGroup>,
        availability: LockAvailability,
    ) {
        if self.groups.at(at).availability != availability {
            self.unindex_group(at);
            self.groups.at_mut(at).availability = availability;
            self.index_group(at);
        }
    }

    fn index_group(&mut self, at: Ref<ChannelGroup>) {
        let group = self.groups.at(at);
        self.group_index.insert(group.index_entry(at));
        if let Some(queue) = self.queues.find(group.zone, &group.queue) {
            let queue = self.queues.at_mut(queue);
            queue.groups.insert(group.blocker.clone(), at);
            queue.by_availability.insert((group.availability, at.raw()));
        }
    }

    fn unindex_group(&mut self, at: Ref<ChannelGroup>) {
        let group = self.groups.at(at);
        self.group_index.remove(&group.index_entry(at));
        if let Some(queue) = self.queues.find(group.zone, &group.queue) {
            let queue = self.queues.at_mut(queue);
            queue.groups.remove(&group.blocker);
            queue
                .by_availability
                .remove(&(group.availability, at.raw()));
        }
    }

    /// Removes a group if it is empty, and the reopenings that concern no other one.
    pub(super) fn remove_group_if_empty(&mut self, at: Ref<ChannelGroup>) {
        if self
            .parked
            .get(&at.raw())
            .is_some_and(ReadyChannels::is_empty)
        {
            self.parked.remove(&at.raw());
            self.unindex_group(at);
            let group = self.groups.remove(at);
            let zone = group.zone;
            let (limit, lock) = limit_and_lock_hashes(group.blocker.as_bytes());
            for scope in [
                ReopenScope::Dissolve,
                ReopenScope::Limit,
                ReopenScope::Lock(lock),
                ReopenScope::DissolveLock(lock),
            ] {
                self.remove_reopening_if_done(GroupReopening { zone, limit, scope });
            }
        }
    }

    /// Removes a reopening that has no group left.
    fn remove_reopening_if_done(&mut self, reopening: GroupReopening) {
        if self.first_group_to_reopen(reopening).is_none()
            && let Some(at) = self.reopening_index.remove(&reopening)
        {
            self.reopenings.remove(at);
        }
    }

    /// Opens the groups at a lock that may have more room.
    pub(crate) fn reopen_groups_at_lock(&mut self, zone: ZoneId, lock: &[u8]) {
        let (limit, lock) = limit_and_lock_hashes(lock);
        let scope = ReopenScope::Lock(lock);
        let reopening = GroupReopening { zone, limit, scope };
        // Usually there is only one.
        if let Some(group) = self.first_group_to_reopen(reopening) {
            self.set_group_availability(group, LockAvailability::All);
            self.add_reopening(reopening);
        }
    }

    /// Notes that a limit or an override has changed.
    pub(crate) fn schedule_limit_reopening(
        &mut self,
        zone: ZoneId,
        name: &str,
        scope: ReopenScope,
    ) {
        let limit = limit_name_hash(name);
        self.add_reopening(GroupReopening { zone, limit, scope });
    }

    /// The counters at which the groups of a limit and its overrides wait.
    pub(crate) fn blockers_of_limit(&self, zone: ZoneId, name: &str) -> impl Iterator<Item = &Key> {
        let limit = limit_name_hash(name);
        let all = (zone, limit, false, 0, 0)..=(zone, limit, true, u64::MAX, u32::MAX);
        let groups = self.group_index.range(all);
        groups.filter_map(|(.., slot)| Some(&self.groups.at(Ref::from_raw(*slot)?).blocker))
    }

    fn add_reopening(&mut self, reopening: GroupReopening) {
        if self.first_group_to_reopen(reopening).is_some() {
            let entry = self.reopening_index.entry(reopening);
            entry.or_insert_with(|| self.reopenings.insert(reopening));
        }
    }

    fn first_group_to_reopen(
        &self,
        GroupReopening { zone, limit, scope }: GroupReopening,
    ) -> Option<Ref<ChannelGroup>> {
        let locks = match scope {
            ReopenScope::Dissolve | ReopenScope::Limit => 0..=u64::MAX,
            ReopenScope::Lock(lock) | ReopenScope::DissolveLock(lock) => lock..=lock,
        };
        let first_of = |is_open| {
            let entry = |lock, slot| (zone, limit, is_open, lock, slot);
            let all = entry(*locks.start(), 0)..=entry(*locks.end(), u32::MAX);
            self.group_index.range(all).next()
        };
        let open = || scope.is_dissolving().then(|| first_of(true)).flatten();
        let (.., slot) = first_of(false).or_else(open)?;
        Ref::from_raw(*slot)
    }

    fn next_reopening(&self, zone: ZoneId) -> Option<GroupReopening> {
        let limit = 0;
        let scope = ReopenScope::Dissolve;
        let mut all = self
            .reopening_index
            .range(GroupReopening { zone, limit, scope }..);
        all.next()
            .map(|(key, _)| *key)
            .filter(|key| key.zone == zone)
    }

    /// Does one step of the zone's pending reopenings. Returns false if there is none.
    pub(crate) fn continue_reopening(&mut self, zone: ZoneId) -> bool {
        let Some(reopening) = self.next_reopening(zone) else {
            return false;
        };
        match self.first_group_to_reopen(reopening) {
            Some(group) if reopening.scope.is_dissolving() => {
                self.pop_from_group(group);
            }
            Some(group) => self.set_group_availability(group, LockAvailability::All),
            None => self.remove_reopening_if_done(reopening),
        }
        true
    }

    /// Builds the indexes of groups, after their channels were added.
    pub(super) fn rebuild_groups(&mut self) -> AuditResult {
        let all: Vec<Ref<ChannelGroup>> = self.groups.iter().map(|(at, _)| at).collect();
        for at in all {
            let group = self.groups.at(at);
            let queue = self.queue(group.zone, &group.queue);
            let is_only = queue.is_some_and(|queue| !queue.groups.contains_key(&group.blocker));
            let has_channels = self.parked.contains_key(&at.raw());
            ensure(
                is_only && has_channels,
                "a group has the channels of a lock",
            )?;
            self.index_group(at);
        }
        for (at, reopening) in self.reopenings.iter() {
            let is_only = self.reopening_index.insert(*reopening, at).is_none();
            ensure(is_only, "groups are opened once")?;
        }
        Ok(())
    }
}
