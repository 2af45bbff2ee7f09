//! Claims for any of several locks, which get the first free one (rule 44).
//!
//! Such a claim waits in the queue of each of its locks and holds back the claims behind it, as any
//! claim does. Once it can get one of the locks, it leaves the other queues and continues as a
//! claim for that lock. If its client does not answer the offer in time, it waits for all locks
//! again once the client is there. It waits for no particular holder, so the search for
//! deadlocks ends at it.
//!
//! With a count, it waits until it can get that many at once. Meanwhile it holds back the free ones,
//! so claims for a single lock cannot starve it.
//!
//! The client names the lock to begin with, because the log draws no random numbers. Permits cannot
//! be claimed in this way, since a lock with another capacity would end the whole claim.

use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::ZoneId;
use crate::machine::Machine;
use crate::machine::lock::grant::ClaimedLock;
use crate::machine::store::records::{Grant, Lock, QueueEntry, Ticket, TicketAction};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::machine::view::history::explanation::Explanation;
use crate::protocol::answer::Refusal;
use crate::protocol::claim_outcome::Outcome;
use crate::protocol::command::Acquire;
use crate::protocol::lock_event::LockEventKind;
use crate::protocol::lock_set::{LockSet, Part, PerLock};
use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::mem::take;

impl Ticket {
    /// How many locks the claim takes, if it is one for any.
    pub(in crate::machine) fn wanted_count(&self) -> usize {
        let count = self.options().and_then(|options| options.any_count);
        count.map_or(1, usize::from)
    }

    /// Whether the claim began as one for any, even if it has no choice at the moment.
    pub(in crate::machine) fn began_as_any_of_claim(&self) -> bool {
        self.options()
            .is_some_and(|options| options.any || options.any_count.is_some())
    }

    pub(in crate::machine) fn set_any_of_claim(&mut self, is_any_of: bool) {
        if let TicketAction::Acquire(options) = &mut self.action {
            options.any = is_any_of;
        }
    }
}

impl Machine {
    /// Removes the locks that a claim for any cannot get: those whose taints it does not tolerate, those
    /// that its owner holds, and those for which its user has too many locks. Refuses the claim if too few
    /// remain. If it needs all that remain, it becomes a normal claim, which can be part of a deadlock.
    /// Other claims are returned unchanged.
    pub(in crate::machine) fn narrow_any_of_claim<'a>(
        &self,
        zone: ZoneId,
        user: &[u8],
        acquire: &'a Acquire,
    ) -> Result<Cow<'a, Acquire>, Refusal> {
        let Some(from) = acquire.any else {
            return Ok(Cow::Borrowed(acquire));
        };
        let allowance = self.user_allowance(zone, user);
        let wanted = acquire.wanted_count();
        // From this level on, a claim can ask for more than one of its locks.
        let has_counts = self.level >= Level::VERSION_0_4;
        let check = |parts: &LockSet| {
            self.check_taints(zone, parts, &acquire.tolerates)?;
            if has_counts {
                self.check_owner_holds_none(zone, user, acquire.owner.as_deref(), parts)?;
            }
            allowance
                .as_ref()
                .map_or(Ok(()), |of| of.check_lock_quota(parts, wanted))
        };
        let mut choice = acquire.clone();
        // If some lock fails the check, keep the locks that pass it (the open ones). If too few do, a claim
        // for a pool reports the user's quota in preference to other refusals, as the likelier cause.
        if let Err(refusal) = check(&acquire.parts) {
            let one = |part: &Part| LockSet::one(part.key.clone(), part.mode);
            let is_open = |part: &&Part| check(&one(part)).is_ok();
            let open = acquire.parts.iter().filter(is_open).cloned();
            let open = LockSet::new(open.collect()).ok();
            let open = open
                .filter(|locks| locks.count() >= wanted)
                .ok_or_else(|| {
                    // An owner's other devices are rarely why it gets none of a pool.
                    let refusals = acquire
                        .parts
                        .iter()
                        .filter_map(|part| check(&one(part)).err());
                    let mut quotas = refusals.filter(|refusal| {
                        acquire.pool.is_some() && matches!(refusal, Refusal::UserFull(_))
                    });
                    quotas.next().unwrap_or(refusal)
                })?;
            choice.parts = open;
            // The index of the first lock to try counts all locks that the client named.
            let from = usize::from(from) % acquire.parts.count();
            let before = acquire.parts.iter().take(from).filter(is_open).count();
            choice.any = u8::try_from(before).ok();
        }
        if has_counts {
            choice.count = u8::try_from(wanted).ok();
        }
        if choice.parts.count() == wanted && choice.pool.is_none() {
            choice.any = None;
        }
        Ok(Cow::Owned(choice))
    }

    /// The locks that a new claim for any can get at once, if enough are free. The search begins at the
    /// lock that the client chose, and wraps around. `found` has the record of each named lock, if it
    /// exists.
    pub(in crate::machine) fn first_free_locks(
        &self,
        zone: ZoneId,
        queue_key: QueueKey,
        acquire: &Acquire,
        found: &[Option<Ref<Lock>>],
    ) -> Option<LockSet> {
        let from = usize::from(acquire.any?);
        let count = found.len();
        let parts: Vec<(&Part, &Option<Ref<Lock>>)> = acquire.parts.iter().zip(found).collect();
        let rotated = parts.iter().cycle().skip(from % count).take(count);
        let free = rotated.filter(|(part, lock)| {
            self.can_take_found_lock(zone, queue_key, part, **lock)
                && acquire
                    .pool
                    .as_ref()
                    .is_none_or(|pool| self.is_in_pool(zone, pool, part.key.as_bytes()))
        });
        let wanted = acquire.wanted_count();
        let chosen = free.take(wanted).map(|(part, _)| Part::clone(part));
        LockSet::new(chosen.collect())
            .ok()
            .filter(|locks| locks.count() == wanted)
    }

    /// The locks that a waiting claim for any would get, if enough are free. If a grant is `transferred`
    /// to it, the locks that it can take over from that grant come first, and there must be at least one.
    pub(in crate::machine) fn choose_locks(
        &self,
        ticket: &Ticket,
        transferred: Option<Ref<Grant>>,
    ) -> Option<PerLock<Ref<Lock>>> {
        let held_mode =
            |claimed: &ClaimedLock| self.grants.packed_mode_of(transferred?, claimed.lock);
        let can_take_over = |claimed: &ClaimedLock| {
            let old = held_mode(claimed);
            old.is_some()
                && self.can_lock_admit_mode(self.locks.at(claimed.lock), claimed.packed_mode, old)
        };
        let taken_over = transferred
            .into_iter()
            .flat_map(|_| self.claimed_locks(ticket));
        let mut taken_over = taken_over.filter(can_take_over).peekable();
        if transferred.is_some() {
            taken_over.peek()?;
        }
        let queue_key = ticket.queue_key();
        let is_free = |claimed: &ClaimedLock| {
            !can_take_over(claimed) && self.can_take_lock_now(queue_key, *claimed)
        };
        let first = ticket
            .pool_terms()
            .map_or(0, |terms| usize::from(terms.first_choice));
        let rotated = self
            .claimed_locks(ticket)
            .skip(first)
            .chain(self.claimed_locks(ticket).take(first));
        let usable = taken_over.chain(rotated.filter(is_free));
        let chosen = PerLock::from_iter(
            usable
                .take(ticket.wanted_count())
                .map(|claimed| claimed.lock),
        );
        (chosen.len() == ticket.wanted_count()).then_some(chosen)
    }

    /// Lets a claim for any wait only for the locks that it gets. The caller must then call
    /// [`Self::serve_marked_locks`].
    pub(in crate::machine) fn narrow_ticket(
        &mut self,
        at: Ref<Ticket>,
        transferred: Option<Ref<Grant>>,
    ) {
        let ticket = self.tickets.at(at);
        if !ticket.is_any_of_claim() {
            return;
        }
        let Some(chosen) = self.choose_locks(ticket, transferred) else {
            panic!("a claim for any is served when enough of its locks are free");
        };
        // Remember the other locks, so that the claim can rejoin their queues if its offer is not answered.
        let others = ticket.presence.is_some().then(|| {
            let others = self
                .claimed_locks(ticket)
                .filter(|claimed| !chosen.contains(&claimed.lock));
            others
                .map(|claimed| self.locks.to_lock_part(claimed.lock, claimed.packed_mode))
                .collect()
        });
        self.leave_queues(at, |other| !chosen.contains(&other));
        self.tickets
            .update(at, |ticket| ticket.set_any_of_claim(false));
        if let Some(presence) = self.tickets.presence_mut(at) {
            presence.other_locks = others.unwrap_or_default();
        }
    }

    /// Takes a claim for any out of the queues of some of its locks, but not of all. The caller must then
    /// call [`Self::serve_marked_locks`].
    pub(in crate::machine) fn leave_queues(
        &mut self,
        at: Ref<Ticket>,
        is_left: impl Fn(Ref<Lock>) -> bool,
    ) {
        self.record_ticket_event_filtered(
            at,
            LockEventKind::Left,
            &Explanation::of(Outcome::Skipped),
            &is_left,
        );
        let ticket = self.tickets.at(at);
        let entries = self.queues.entries_of(ticket).map(|(at, _)| at);
        let mut entries: Vec<Ref<QueueEntry>> = entries.collect();
        entries.retain(|entry| {
            let stays = !is_left(self.lock_of_queue_entry(*entry));
            if !stays {
                self.remove_queue_entry(*entry);
            }
            stays
        });
        self.set_queue_entries(at, entries);
    }

    /// Returns a claim for any to the queues of its other locks, because the offer of one was not
    /// answered. The caller must then call [`Self::serve_marked_locks`].
    pub(in crate::machine) fn rejoin_other_queues(&mut self, at: Ref<Ticket>) {
        let presence = self.tickets.presence_mut(at).as_mut();
        let others = presence.map_or_else(Vec::new, |presence| take(&mut presence.other_locks));
        let taints = self.tickets.at(at).taints.as_ref();
        let has_skipped = taints.is_some_and(|taints| !taints.skipped_locks.is_empty());
        let is_for_pool = self.tickets.at(at).pool_class().is_some();
        if self.join_queues(at, others) || has_skipped || is_for_pool {
            self.tickets
                .update(at, |ticket| ticket.set_any_of_claim(true));
        }
    }

    /// Adds a claim for any to the queues of more locks, and returns whether it joined any. It skips locks
    /// that are now used with an incompatible kind of sharing (permits), and those for which the zone has
    /// no room.
    pub(in crate::machine) fn join_queues(&mut self, at: Ref<Ticket>, parts: Vec<Part>) -> bool {
        self.join_queues_while(at, parts, Self::has_room_for_entry)
    }

    /// Like [`Self::join_queues`], but `has_room` decides whether there is room for each queue entry.
    pub(in crate::machine) fn join_queues_while(
        &mut self,
        at: Ref<Ticket>,
        parts: Vec<Part>,
        has_room: impl Fn(&Self, &Ticket) -> bool,
    ) -> bool {
        let zone = self.tickets.at(at).zone;
        let before = self.queues.entries_of(self.tickets.at(at));
        let mut entries: Vec<Ref<QueueEntry>> = before.map(|(at, _)| at).collect();
        let mut joined = Vec::new();
        for part in parts {
            let found = self.locks.find(zone, part.key.as_bytes());
            let is_compatible =
                found.is_none_or(|lock| self.check_sharing_kind(lock, part.mode).is_ok());
            if is_compatible && has_room(self, self.tickets.at(at)) {
                let lock = self.ensure_lock_record(zone, found, &part);
                entries.push(self.add_queue_entry(at, ClaimedLock::new(lock, part.mode), None));
                joined.push(lock);
            }
        }
        if joined.is_empty() {
            return false;
        }
        let key = |at: &Ref<QueueEntry>| &self.locks.at(self.lock_of_queue_entry(*at)).key;
        entries.sort_by(|one, other| key(one).cmp(key(other)));
        self.set_queue_entries(at, entries);
        self.record_ticket_event_filtered(at, LockEventKind::Waits, &Explanation::NONE, |lock| {
            joined.contains(&lock)
        });
        true
    }

    fn lock_of_queue_entry(&self, at: Ref<QueueEntry>) -> Ref<Lock> {
        self.queues.at(self.queues.entry(at).queue).lock
    }

    /// Links the entries of a claim, which are in the order of their keys.
    fn set_queue_entries(&mut self, at: Ref<Ticket>, entries: Vec<Ref<QueueEntry>>) {
        let mut next = None;
        for entry in entries.into_iter().rev() {
            self.queues.set_next_claim_entry(entry, next);
            next = Some(entry);
        }
        self.tickets.update(at, |ticket| ticket.entries = next);
    }
}
