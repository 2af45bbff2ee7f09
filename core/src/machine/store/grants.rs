//! Grants, and their holds of locks.

use super::owned_holds::{OwnedHolds, indexed_owner};
use super::zone_quota_usage::ZoneCounts;
use super::{Locks, Sessions, WaitQueues};
use crate::base::collections::circular_list::{self, RingLinks};
use crate::base::collections::hash_index::{HashIndex, NameHasher};
use crate::base::collections::named_table::NamedTable;
use crate::base::collections::record_table::{Ref, Table};
use crate::base::hash::hash64;
use crate::base::ids::{Fence, ZoneId};
use crate::base::time::ClusterTime;
use crate::machine::integrity::audit::{AuditResult, ensure};
use crate::machine::lock::owner::Owner;
use crate::machine::store::holders_by_mode::PackedMode;
use crate::machine::store::records::{Expiry, Grant, Hold, Lock, Session};
use alloc::vec::Vec;
use core::iter::successors;

/// The grants of all zones, including expired and lost ones that were not removed yet.
#[derive(Debug, Default)]
pub(in crate::machine) struct Grants {
    table: NamedTable<Grant>,
    holds: Table<Hold>,
    /// The holds of re-entrant grants, by session and lock.
    reentrant: HashIndex<Hold>,
    owned: OwnedHolds,
    /// The number of holds.
    held: ZoneCounts,
}

tables!(Grants in grants: NamedTable<Grant> { Grant in table, Hold in holds });

fn session_and_lock_hash(session: Ref<Session>, lock: Ref<Lock>) -> u64 {
    let name = u64::from(session.raw()) << 32 | u64::from(lock.raw());
    hash64(&name.to_le_bytes())
}

/// The hash under which a hold is in the index of re-entrant holds. `None` if it is not.
fn reentry_index_hash(grants: &NamedTable<Grant>, hold: &Hold) -> Option<u64> {
    let grant = grants.at(hold.grant);
    let session = grant.session().filter(|_| grant.entered > 0);
    session.map(|session| session_and_lock_hash(session, hold.lock))
}

/// The ring of the holds of one lock.
fn lock_list_links(hold: &mut Hold) -> &mut RingLinks<Hold> {
    &mut hold.links
}

/// The ring of the grants of one session.
fn session_list_links(grant: &mut Grant) -> &mut RingLinks<Grant> {
    let Some(Expiry::Session { links: beside, .. }) = grant.expiry_mut() else {
        panic!("only a session's grants are in its ring")
    };
    beside
}

impl Grants {
    pub(crate) fn new(hasher: NameHasher) -> Self {
        Self {
            table: NamedTable::new(hasher),
            owned: OwnedHolds::new(hasher),
            ..Self::default()
        }
    }

    pub(crate) fn reserve(&mut self, grants: usize) {
        self.table.reserve(grants);
    }

    pub(crate) fn held_lock_count_in(&self, zone: ZoneId) -> usize {
        self.held.get(zone)
    }

    pub(crate) fn hold_at(&self, at: Ref<Hold>) -> &Hold {
        self.holds.at(at)
    }

    /// The locks of a grant, in the order of their keys.
    pub(crate) fn holds_of(&self, grant: &Grant) -> impl Iterator<Item = (Ref<Hold>, &Hold)> {
        let and_record = |at| (at, self.holds.at(at));
        let first = grant.holds.map(and_record);
        successors(first, move |(_, hold)| hold.next.map(and_record))
    }

    pub(crate) fn lock_count_of(&self, at: Ref<Grant>) -> usize {
        self.holds_of(self.table.at(at)).count()
    }

    /// The mode or permits with which a grant holds a lock.
    pub(crate) fn packed_mode_of(&self, grant: Ref<Grant>, lock: Ref<Lock>) -> Option<PackedMode> {
        let mut holds = self.holds_of(self.table.at(grant));
        let hold = holds.find(|(_, hold)| hold.lock == lock);
        hold.map(|(_, hold)| hold.packed_mode)
    }

    /// The holders of a lock, in the order of their fences. Some may be expired.
    pub(crate) fn holders(&self, lock: &Lock) -> impl Iterator<Item = (&Grant, &Hold)> {
        let ring =
            circular_list::iter_records(lock.holders, |at| Some(self.holds.at(at).links.next));
        let holds = ring.map(|at| self.holds.at(at));
        holds.map(|hold| (self.table.at(hold.grant), hold))
    }

    /// The holders of a lock after the grant with the fence `last`. If that does not hold it, all.
    pub(crate) fn holders_after(
        &self,
        at: Ref<Lock>,
        lock: &Lock,
        last: Fence,
    ) -> impl Iterator<Item = (&Grant, &Hold)> {
        let first = lock.holders;
        let next = move |at: &Ref<Hold>| {
            Some(self.holds.at(*at).links.next).filter(|at| Some(*at) != first)
        };
        let last = self.table.get(lock.zone, &last).and_then(|grant| {
            let mut holds = self.holds_of(grant);
            holds.find(|(_, hold)| hold.lock == at)
        });
        let ring = successors(last.map_or(first, |(at, _)| next(&at)), next);
        let holds = ring.map(|at| self.holds.at(at));
        holds.map(|hold| (self.table.at(hold.grant), hold))
    }

    /// The grants of a session from one of them, or from the newest, down to the oldest.
    pub(crate) fn in_session_descending(
        &self,
        session: &Session,
        first: Option<Ref<Grant>>,
    ) -> impl Iterator<Item = &Grant> {
        let before = move |at: Ref<Grant>| match self.table.at(at).expiry()? {
            Expiry::Session { links: beside, .. } => Some(beside.prev),
            Expiry::Lease(_) | Expiry::Static { .. } => None,
        };
        let oldest = session.grants;
        let next =
            move |at: &Ref<Grant>| Some(*at).filter(|at| Some(*at) != oldest).and_then(before);
        let first = first.or_else(|| oldest.and_then(before));
        successors(first, next).map(|at| self.table.at(at))
    }

    /// The grants of a session, in the order of their fences.
    pub(crate) fn in_session(&self, session: &Session) -> impl Iterator<Item = Ref<Grant>> {
        self.in_session_after(session, None)
    }

    /// The grants of a session after one of them, or all.
    pub(crate) fn in_session_after(
        &self,
        session: &Session,
        last: Option<Ref<Grant>>,
    ) -> impl Iterator<Item = Ref<Grant>> {
        let first = session.grants;
        let next = move |at: &Ref<Grant>| match self.table.at(*at).expiry()? {
            Expiry::Session { links: beside, .. } => {
                Some(beside.next).filter(|at| Some(*at) != first)
            }
            Expiry::Lease(_) | Expiry::Static { .. } => None,
        };
        successors(last.as_ref().map_or(first, next), next)
    }

    /// The session's hold of a lock by a re-entrant grant for which `is_meant` is true.
    pub(crate) fn find_reentrant_hold(
        &self,
        session: Ref<Session>,
        lock: Ref<Lock>,
        is_meant: impl Fn(&Grant) -> bool,
    ) -> Option<Ref<Hold>> {
        self.reentrant
            .find(session_and_lock_hash(session, lock), |at| {
                let hold = self.holds.at(at);
                let grant = self.table.at(hold.grant);
                hold.lock == lock && grant.session() == Some(session) && is_meant(grant)
            })
    }

    /// The grant by which an owner holds a lock, and for which `is_meant` is true.
    pub(crate) fn find_owned(
        &self,
        owner: Owner<'_>,
        lock: Ref<Lock>,
        is_meant: impl Fn(&Grant) -> bool,
    ) -> Option<Ref<Grant>> {
        let found = self.owned.find(owner, lock, |at| {
            let hold = self.holds.at(at);
            let grant = self.table.at(hold.grant);
            hold.lock == lock && grant.owner() == Some(owner) && is_meant(grant)
        });
        found.map(|at| self.holds.at(at).grant)
    }

    /// Takes a grant from its owner, if it has one.
    pub(crate) fn remove_owner(&mut self, at: Ref<Grant>, locks: &Locks) {
        let grant = self.table.at(at);
        if grant.owner_len == 0 && !grant.has_arrival {
            return;
        }
        let mut next = grant.holds;
        while let Some(at) = next {
            let hold = self.holds.at(at);
            if let Some(owner) = indexed_owner(grant, hold, locks) {
                self.owned.remove(at, owner, hold.lock);
            }
            next = hold.next;
        }
        let grant = self.table.at_mut(at);
        grant.names = grant.holder().into();
        grant.owner_len = 0;
        grant.has_arrival = false;
    }

    /// Adds a grant without locks.
    pub(crate) fn insert(&mut self, grant: Grant, sessions: &mut Sessions) -> Ref<Grant> {
        let at = self.table.insert(grant);
        self.set_expiry_timer(at);
        self.link_into_session(at, sessions);
        at
    }

    /// Changes a grant, and moves its timer to its deadline. If the grant gets a session or loses
    /// it, [`Self::add_to_session`] must follow, or [`Self::remove_from_session`] must precede.
    pub(crate) fn update<T>(&mut self, at: Ref<Grant>, change: impl FnOnce(&mut Grant) -> T) -> T {
        let result = change(self.table.at_mut(at));
        self.set_expiry_timer(at);
        result
    }

    fn set_expiry_timer(&mut self, at: Ref<Grant>) {
        if self.table.at(at).deadline() < ClusterTime::MAX {
            self.table.set_timer(at);
        } else {
            self.table.stop_timer(at);
        }
    }

    /// Adds a grant to the ring of its session, if it has one. The search for its position begins at
    /// the end, where a new grant belongs.
    pub(crate) fn add_to_session(&mut self, at: Ref<Grant>, sessions: &mut Sessions) {
        if let Some(session) = self.table.at(at).session() {
            sessions.at_mut(session).late_joins += 1;
        }
        self.link_into_session(at, sessions);
    }

    fn link_into_session(&mut self, at: Ref<Grant>, sessions: &mut Sessions) {
        let grant = self.table.at(at);
        let (Some(session), fence) = (grant.session(), grant.fence) else {
            return;
        };
        let ring = &mut sessions.at_mut(session).grants;
        let Some(first) = *ring else {
            *ring = Some(at);
            return;
        };
        let mut next = first;
        loop {
            let before = session_list_links(self.table.at_mut(next)).prev;
            if self.table.at(before).fence <= fence {
                break;
            }
            next = before;
            if next == first {
                *ring = Some(at);
                break;
            }
        }
        circular_list::push_back(&mut self.table, Some(next), at, session_list_links);
    }

    /// Takes a grant from its session, if it has one: the session neither lists nor enters it.
    pub(crate) fn remove_from_session(&mut self, at: Ref<Grant>, sessions: &mut Sessions) {
        let grant = self.table.at(at);
        let Some(session) = grant.session() else {
            return;
        };
        let mut next = grant.holds.filter(|_| grant.entered > 0);
        while let Some(at) = next {
            let hold = self.holds.at(at);
            self.reentrant
                .remove(session_and_lock_hash(session, hold.lock), at);
            next = hold.next;
        }
        let ring = &mut sessions.at_mut(session).grants;
        *ring = circular_list::unlink(&mut self.table, *ring, at, session_list_links);
    }

    /// Gives a lock to the newest grant. Its locks are added from the last key to the first.
    pub(crate) fn add_hold(
        &mut self,
        grant: Ref<Grant>,
        lock: Ref<Lock>,
        packed_mode: PackedMode,
        locks: &mut Locks,
        queues: &WaitQueues,
    ) {
        let at = self.holds.next_free_ref();
        self.holds.insert_at(
            at,
            Hold {
                grant,
                lock,
                links: RingLinks::unlinked(at),
                next: self.table.at_mut(grant).holds.replace(at),
                packed_mode,
            },
        );
        self.append_to_lock_holders(at, locks, queues);
    }

    fn append_to_lock_holders(&mut self, at: Ref<Hold>, locks: &mut Locks, queues: &WaitQueues) {
        let hold = self.holds.at(at);
        locks.add_to_holder_counts(hold.lock, hold.packed_mode, queues);
        if let Some(hash) = reentry_index_hash(&self.table, hold) {
            let rehash = |at| reentry_index_hash(&self.table, self.holds.at(at)).unwrap_or(0);
            self.reentrant.insert(hash, at, rehash);
        }
        self.owned.insert(at, locks, |at| {
            let hold = self.holds.at(at);
            (self.table.at(hold.grant), hold)
        });
        let lock = locks.at_mut(hold.lock);
        lock.holders = Some(circular_list::push_back(
            &mut self.holds,
            lock.holders,
            at,
            lock_list_links,
        ));
        self.held.add(lock.zone, 1);
    }

    pub(crate) fn set_hold_mode(&mut self, at: Ref<Hold>, new: PackedMode, locks: &mut Locks) {
        let hold = self.holds.at_mut(at);
        locks.change_holder_mode(hold.lock, hold.packed_mode, new);
        hold.packed_mode = new;
    }

    /// Removes a grant after [`Self::remove_from_session`] and [`Self::remove_owner`], and passes each of its locks to `freed`.
    pub(crate) fn remove(
        &mut self,
        at: Ref<Grant>,
        locks: &mut Locks,
        mut freed: impl FnMut(Ref<Lock>),
    ) {
        let mut next = self.table.remove(at).holds;
        while let Some(at) = next {
            let hold = self.holds.at(at);
            locks.subtract_from_holder_counts(hold.lock, hold.packed_mode);
            freed(hold.lock);
            let lock = locks.at_mut(hold.lock);
            lock.holders =
                circular_list::unlink(&mut self.holds, lock.holders, at, lock_list_links);
            self.held.subtract(lock.zone, 1);
            next = self.holds.remove(at).next;
        }
    }

    /// Builds all that is derived, after a snapshot was read. Rings are ordered by fence, and the
    /// holds of a grant by key.
    pub(crate) fn rebuild(
        &mut self,
        locks: &mut Locks,
        queues: &WaitQueues,
        sessions: &mut Sessions,
    ) -> AuditResult {
        ensure(self.table.rebuild_index(), "a grant is found by its fence")?;
        let grants = self.table.iter().map(|(at, grant)| (grant.fence, at));
        let mut grants: Vec<(Fence, Ref<Grant>)> = grants.collect();
        grants.sort_unstable_by_key(|(fence, at)| (*fence, at.raw()));
        for (_, at) in grants {
            self.set_expiry_timer(at);
            self.link_into_session(at, sessions);
        }
        let holds = self.holds.iter();
        let holds = holds.map(|(at, hold)| (self.table.at(hold.grant).fence, hold.lock, at));
        let holds = locks.sort_by_claim_and_key(holds.collect());
        for at in holds.iter().rev() {
            let hold = self.holds.at_mut(*at);
            hold.next = self.table.at_mut(hold.grant).holds.replace(*at);
        }
        for at in holds {
            self.append_to_lock_holders(at, locks, queues);
        }
        Ok(())
    }

    /// Checks indexes, timers and counts.
    pub(crate) fn audit(&self, locks: &Locks) -> AuditResult {
        let holds = || self.holds.iter().map(|(_, hold)| hold);
        let zones = holds().map(|hold| (self.table.at(hold.grant).zone, 1));
        ensure(self.held.matches_sums(zones), "zones count what is held")?;
        let entered = holds().filter(|hold| self.table.at(hold.grant).entered > 0);
        let is_indexed = entered.count() == self.reentrant.len();
        ensure(is_indexed, "a session finds what it may enter again")?;
        let owners =
            holds().filter_map(|hold| indexed_owner(self.table.at(hold.grant), hold, locks));
        ensure(
            owners.count() == self.owned.len(),
            "an owner finds its grants",
        )?;
        let ends = |grant: &Grant| grant.deadline() < ClusterTime::MAX;
        ensure(
            self.table.is_consistent(ends),
            "a grant is found, and ends in time",
        )
    }
}
