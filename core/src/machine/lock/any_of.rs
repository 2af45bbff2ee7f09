//! Claims for any of several locks, which get the first free one (rule 44).
//!
//! Such a claim waits in the queue of each of its locks and holds back the claims behind it, as any
//! claim does. Once it can get one of the locks, it leaves the other queues and continues as a
//! claim for that lock. If its client does not answer the offer in time, it waits for all locks
//! again once the client is there. It waits for no particular holder, so it is never part of a
//! deadlock.
//!
//! The client names the lock to begin with, because the log draws no random numbers. Permits cannot
//! be claimed in this way, since a lock with another capacity would end the whole claim.

use super::grant::ClaimedLock;
use crate::base::collections::record_table::Ref;
use crate::base::ids::ZoneId;
use crate::machine::Machine;
use crate::machine::store::records::{Lock, QueueEntry, Ticket, TicketAction};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::machine::view::history::explanation::Explanation;
use crate::protocol::answer::Refusal;
use crate::protocol::claim_outcome::Outcome;
use crate::protocol::command::Acquire;
use crate::protocol::lock_event::LockEventKind;
use crate::protocol::lock_set::{LockSet, Part};
use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::mem::take;

impl Ticket {
    pub(super) fn set_any_of_claim(&mut self, is_any_of: bool) {
        if let TicketAction::Acquire(options) = &mut self.action {
            options.any = is_any_of;
        }
    }
}

impl Machine {
    /// A claim for any of several locks, without those whose taints it does not tolerate, and those
    /// for which its user has too many locks. If only one lock is left, it becomes a normal claim,
    /// which can be part of a deadlock. Other claims are returned unchanged.
    pub(in crate::machine) fn narrow_any_of_claim<'a>(
        &self,
        (zone, user): (ZoneId, &[u8]),
        acquire: &'a Acquire,
    ) -> Result<Cow<'a, Acquire>, Refusal> {
        let Some(from) = acquire.any else {
            return Ok(Cow::Borrowed(acquire));
        };
        let allowance = self.user_allowance(zone, user);
        let check = |parts: &LockSet| {
            self.check_taints(zone, parts, &acquire.tolerates)?;
            allowance
                .as_ref()
                .map_or(Ok(()), |of| of.check_lock_quota(parts, 1))
        };
        let mut choice = acquire.clone();
        if let Err(refusal) = check(&acquire.parts) {
            let one = |part: &Part| LockSet::one(part.key.clone(), part.mode);
            let is_open = |part: &&Part| check(&one(part)).is_ok();
            let open = acquire.parts.iter().filter(is_open).cloned();
            let open = LockSet::new(open.collect()).map_err(|_| refusal)?;
            choice.parts = open.with_owner(acquire.parts.owner().cloned());
            // The index of the first lock to try counts all locks that the client named.
            let from = usize::from(from) % acquire.parts.count();
            let before = acquire.parts.iter().take(from).filter(is_open).count();
            choice.any = u8::try_from(before).ok();
        }
        if choice.parts.count() == 1 {
            choice.any = None;
        }
        Ok(Cow::Owned(choice))
    }

    /// The first lock that a claim for any can get at once, in its own order.
    pub(in crate::machine) fn first_free_lock(
        &self,
        queue_key: QueueKey,
        acquire: &Acquire,
        found: &[Option<Ref<Lock>>],
    ) -> Option<LockSet> {
        let (count, from) = (found.len(), usize::from(acquire.any?));
        let parts: Vec<(&Part, &Option<Ref<Lock>>)> = acquire.parts.iter().zip(found).collect();
        let mut round = parts.iter().cycle().skip(from % count).take(count);
        let free = round.find(|(part, lock)| {
            lock.is_none_or(|lock| {
                self.can_take_lock_now(queue_key, ClaimedLock::new(lock, part.mode))
            })
        });
        free.map(|(part, _)| LockSet::one(part.key.clone(), part.mode))
    }

    /// Lets a claim for any leave all queues except that of the first lock that it can get.
    pub(in crate::machine) fn choose_first_free_lock(&mut self, at: Ref<Ticket>) {
        let ticket = self.tickets.at(at);
        if ticket.is_any_of_claim() {
            let queue_key = ticket.queue_key();
            let is_free = |claimed: &ClaimedLock| self.can_take_lock_now(queue_key, *claimed);
            let Some(free) = self.claimed_locks(ticket).find(is_free) else {
                panic!("a claim for any is served when one of its locks is free");
            };
            self.narrow_ticket_to_lock(at, free.lock);
        }
    }

    /// Lets a claim for any wait for one of its locks only. The caller must then call
    /// [`Self::serve_marked_locks`].
    pub(in crate::machine) fn narrow_ticket_to_lock(&mut self, at: Ref<Ticket>, lock: Ref<Lock>) {
        let ticket = self.tickets.at(at);
        let others = ticket.presence.is_some().then(|| {
            let chosen = &*self.locks.at(lock).key;
            let parts = self.requested_lock_set(ticket);
            let others = parts.iter().filter(|part| part.key.as_bytes() != chosen);
            others.cloned().collect()
        });
        self.leave_queues(at, |other| other != lock);
        self.tickets
            .update(at, |ticket| ticket.set_any_of_claim(false));
        if let Some(callers) = self.tickets.presence_mut(at) {
            callers.other_locks = others.unwrap_or_default();
        }
    }

    /// Takes a claim for any out of the queues of some of its locks, but not of all. The caller must then
    /// call [`Self::serve_marked_locks`].
    pub(super) fn leave_queues(&mut self, at: Ref<Ticket>, is_left: impl Fn(Ref<Lock>) -> bool) {
        self.record_ticket_event_filtered(
            at,
            LockEventKind::Left,
            &Explanation::of(Outcome::Skipped),
            &is_left,
        );
        let ticket = self.tickets.at(at);
        let zone = ticket.zone;
        let entries = self.queues.entries_of(ticket).map(|(at, _)| at);
        let mut entries: Vec<Ref<QueueEntry>> = entries.collect();
        entries.retain(|entry| {
            let stays = !is_left(self.lock_of_queue_entry(*entry));
            if !stays {
                self.remove_queue_entry(*entry, false, zone);
            }
            stays
        });
        self.set_queue_entries(at, entries);
    }

    /// Returns a claim for any to the queues of its other locks, because the offer of one was not
    /// answered. The caller must then call [`Self::serve_marked_locks`].
    pub(in crate::machine) fn rejoin_other_queues(&mut self, at: Ref<Ticket>) {
        let callers = self.tickets.presence_mut(at).as_mut();
        let others = callers.map_or_else(Vec::new, |callers| take(&mut callers.other_locks));
        let taints = self.tickets.at(at).taints.as_ref();
        let has_skipped = taints.is_some_and(|it| !it.skipped_locks.is_empty());
        if self.join_queues(at, others) || has_skipped {
            self.tickets
                .update(at, |ticket| ticket.set_any_of_claim(true));
        }
    }

    /// Adds a claim for any to the queues of more locks, and returns whether there was one. It drops locks
    /// that are shared in another way by then, and those for which the zone has no room.
    pub(super) fn join_queues(&mut self, at: Ref<Ticket>, parts: Vec<Part>) -> bool {
        let zone = self.tickets.at(at).zone;
        let before = self.queues.entries_of(self.tickets.at(at));
        let mut entries: Vec<Ref<QueueEntry>> = before.map(|(at, _)| at).collect();
        let mut joined = Vec::new();
        for part in parts {
            let found = self.locks.find(zone, part.key.as_bytes());
            let is_open = found.is_none_or(|lock| self.check_sharing_kind(lock, part.mode).is_ok());
            if is_open && self.exceeded_zone_limit(zone, 1, false).is_none() {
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
