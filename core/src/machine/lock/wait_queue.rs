//! The wait queue of a lock. Claims are served in order of arrival, except for priorities
//! (`store/wait_queue_order.rs`), and a claim that does not fit blocks those behind it. Holders that convert
//! their grant go before all others, since those may wait for them.
//!
//! A claim for several locks has an entry in each of their queues, and is served when it is first
//! in all of them and fits. The oldest waiting claim is first everywhere. So there is always a
//! claim that waits only for holders, and claims cannot block each other in a cycle.

use super::grant::{ClaimedLock, GrantTerms};
use crate::base::collections::circular_list::RingLinks;
use crate::base::collections::record_table::Ref;
use crate::base::ids::{TicketId, ZoneId};
use crate::config::Access;
use crate::machine::Machine;
use crate::machine::delivery::request_dedup::RequestSource;
use crate::machine::store::records::{
    DeferredTask, Grant, Lock, QueueEntry, RequestOutcome, Requester, SessionEnding, Ticket,
    TicketAction, WaitQueue,
};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::machine::view::history::explanation::Explanation;
use crate::protocol::answer::{Answer, Event, Refusal};
use crate::protocol::claim_outcome::Outcome;
use crate::protocol::command::Lifetime;
use crate::protocol::lock_event::LockEventKind;
use crate::protocol::lock_set::{LockSet, PerLock};
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

/// The position of a claim with this many claims before it in each of its queues. A claim that is
/// ahead in two queues counts twice. For a claim for any of several locks only the shortest queue
/// matters.
pub(in crate::machine) fn position_from_counts_ahead(
    before: impl Iterator<Item = u64>,
    any: bool,
) -> u64 {
    1 + if any {
        before.min().unwrap_or(0)
    } else {
        before.sum::<u64>()
    }
}

impl Machine {
    /// Whether the claim still waits, or its offer is still valid.
    pub(in crate::machine) fn is_ticket_alive(&self, ticket: &Ticket) -> bool {
        ticket.deadline > self.stamp
            && ticket.session().is_none_or(|at| self.is_session_alive(at))
            && self.is_converted_grant_valid(ticket)
    }

    /// Whether the grant that the claim converts still holds. True for other claims.
    fn is_converted_grant_valid(&self, ticket: &Ticket) -> bool {
        let grant = ticket.converted_grant().map(|at| self.grants.at(at));
        grant.is_none_or(|grant| self.is_grant_alive(grant))
    }

    /// The locks that a claim waits for, in the order of keys.
    pub(in crate::machine) fn claimed_locks(
        &self,
        ticket: &Ticket,
    ) -> impl Iterator<Item = ClaimedLock> {
        self.queues
            .entries_of(ticket)
            .map(|(_, entry)| ClaimedLock {
                lock: self.queues.at(entry.queue).lock,
                packed_mode: entry.packed_mode,
                held_mode: entry.held_mode,
            })
    }

    /// The keys and modes that a waiting claim named.
    pub(in crate::machine) fn requested_lock_set(&self, ticket: &Ticket) -> LockSet {
        if let Some(requested) = ticket.requested_locks() {
            return requested.clone();
        }
        let claimed = self.claimed_locks(ticket);
        LockSet::from_sorted(
            claimed.map(|claimed| self.locks.to_lock_part(claimed.lock, claimed.packed_mode)),
        )
    }

    pub(in crate::machine) fn ticket_queue_position(&self, ticket: &Ticket) -> u64 {
        let entries = self.queues.entries_of(ticket);
        let before = entries.map(|(at, _)| u64::from(self.queues.rank(at)));
        let position = position_from_counts_ahead(before, ticket.began_as_any_of_claim());
        if let Some(class) = ticket.dispatched_class() {
            let candidates = self.requested_lock_keys(ticket);
            let turn = ticket.queue_key_when_connected();
            return self.position_in_pool(ticket.zone, class, turn, candidates, position);
        }
        let locks = PerLock::from_iter(self.claimed_locks(ticket));
        self.position_by_name(
            &locks,
            ticket.began_as_any_of_claim(),
            ticket.queue_key(),
            position,
        )
    }

    /// The answer to a claim that waits.
    pub(in crate::machine) fn queued_answer(&self, ticket: &Ticket) -> Answer {
        let position = self.ticket_queue_position(ticket);
        match ticket.is_detached() {
            true => Answer::BookingQueued {
                ticket: ticket.id,
                position,
            },
            false => Answer::Queued {
                ticket: ticket.id,
                position,
            },
        }
    }

    pub(in crate::machine) fn ticket_of_queue_entry(&self, at: Ref<QueueEntry>) -> &Ticket {
        self.tickets.at(self.queues.entry(at).ticket)
    }

    /// The turn of the claim at this entry, which orders the queue.
    pub(in crate::machine) fn queue_key_of_entry(&self, at: Ref<QueueEntry>) -> QueueKey {
        self.ticket_of_queue_entry(at).queue_key()
    }

    /// Adds a claim to the queues of its locks, and answers with its position. `claimed` is in the
    /// order of keys.
    pub(in crate::machine) fn enqueue_claim(
        &mut self,
        claimed: &[ClaimedLock],
        id: TicketId,
        zone: ZoneId,
        wait_ms: u64,
        action: TicketAction,
        from: RequestSource,
    ) -> (Answer, Option<RequestOutcome>) {
        let at = self.tickets.next_free_ref();
        let requester = match from {
            RequestSource::Anonymous => Requester::Anonymous,
            RequestSource::Key(request) => Requester::Key(request),
            RequestSource::Session(session, seq) => Requester::Session {
                session,
                seq,
                links: RingLinks::unlinked(at),
            },
        };
        let ticket = Ticket {
            id,
            zone,
            entries: None,
            action,
            since: self.stamp,
            queued_at: self.stamp,
            deadline: self.stamp.plus(Duration::from_millis(wait_ms)),
            offered: false,
            presence: None,
            taints: None,
            requester,
        };
        self.tickets.insert(ticket, &mut self.sessions);
        let mut next = None;
        for claimed in claimed.iter().rev().copied() {
            next = Some(self.add_queue_entry(at, claimed, next));
        }
        self.tickets.update(at, |ticket| ticket.entries = next);
        let ticket = self.tickets.at(at);
        self.users
            .add_to_lock_count(ticket.user(), self.ticket_quota_count(ticket));
        self.record_ticket_event(at, LockEventKind::Waits, &Explanation::NONE);
        (
            self.queued_answer(self.tickets.at(at)),
            Some(RequestOutcome::Waiting(at)),
        )
    }

    /// Adds a claim to the queue of a lock. `next` is its entry for the next lock.
    pub(in crate::machine) fn add_queue_entry(
        &mut self,
        ticket: Ref<Ticket>,
        claimed: ClaimedLock,
        next: Option<Ref<QueueEntry>>,
    ) -> Ref<QueueEntry> {
        self.queues
            .insert(ticket, claimed, next, &self.tickets, &mut self.locks)
    }

    /// Removes an entry from its queue, and marks the lock for [`Self::serve_marked_locks`].
    fn unlink_queue_entry(&mut self, at: Ref<QueueEntry>, offered: bool) {
        let lock_at = self.queues.unlink_entry(at, offered, &mut self.locks);
        self.reopen_groups_at_lock(lock_at);
        self.marked_locks.push_back(lock_at);
    }

    /// Serves the first claim of a queue if it is first in all of its queues and fits, or if its
    /// wait is over. [`Self::serve_marked_locks`] calls this, and the locks are marked for it.
    pub(in crate::machine) fn serve_queue(
        &mut self,
        queue_at: Ref<WaitQueue>,
        dead_are_free: bool,
    ) {
        let Some(front) = self.queues.next_to_serve(self.queues.at(queue_at)) else {
            return;
        };
        let at = self.queues.entry(front).ticket;
        self.recheck_claim_rights(at);
        let alive = self.is_ticket_alive(self.tickets.at(at)) || self.extend_worker_wait(at);
        let ticket = self.tickets.at(at);
        if alive && self.awaits_taint_review(ticket) {
            return match self.try_spend_budget_on_ticket(at, false) {
                true => self.apply_taints_to_ticket(at),
                false => self.defer_serving_queue(queue_at),
            };
        }
        if alive && ticket.is_set_aside() {
            return; // and so is each claim behind it
        }
        if alive && let Some(owned) = self.ticket_owned_refusal(ticket, None) {
            return match self.try_spend_budget_on_ticket(at, false) {
                true => self.refuse_ticket(at, owned),
                false => self.defer_serving_queue(queue_at),
            };
        }
        if let Some(requested) = ticket.requested_locks().filter(|_| alive).cloned() {
            return self.serve_indirect_claim(queue_at, at, &requested);
        }
        let beyond = self.capacity_exceeded_by_claim(ticket);
        let again = self.find_reentry_for_ticket(ticket);
        let stuck = self.stuck_conversion_blockers(ticket);
        let is_due =
            beyond.is_some() || again.is_some() || stuck.is_some() || self.can_serve_ticket(ticket);
        if alive && !is_due {
            return;
        }
        let earlier = self.find_earlier_returning_claim(ticket, self.claimed_locks(ticket));
        if let Some(earlier) = earlier.filter(|_| alive) {
            return match self.try_spend_budget_on_ticket(earlier, false) {
                true => self.bring_back_before_serving(earlier, queue_at),
                false => self.defer_serving_queue(queue_at),
            };
        }
        if !self.try_spend_budget_on_ticket(at, dead_are_free && !alive) {
            self.defer_serving_queue(queue_at);
            return;
        }
        if !alive {
            self.expire_ticket(at);
        } else if let Some(again) = again {
            self.reenter_from_queue(at, again);
        } else if self.shared.access(self.tickets.at(at).zone) == Access::Frozen {
            let refusal = self.closed_zone_refusal(self.tickets.at(at).zone);
            self.refuse_ticket(at, refusal);
        } else if let Some(capacity) = beyond {
            self.refuse_ticket(at, Refusal::HasCapacity { capacity });
        } else if let Some(by) = stuck {
            self.refuse_ticket(at, Refusal::UpgradeDeadlock { by });
        } else if self.can_skip_offer(at) {
            self.narrow_ticket(at, None);
            self.grant_ticket(at);
        } else if self.pass_over_unless_present(at) {
            self.narrow_ticket(at, None);
            self.offer_locks(at);
            let ticket = self.tickets.at(at).id;
            self.events.push(Event::Offered { ticket });
        }
    }

    /// Gives a claim that was set aside its old turn, and has the queue served again afterwards.
    pub(in crate::machine) fn bring_back_before_serving(
        &mut self,
        earlier: Ref<Ticket>,
        queue_at: Ref<WaitQueue>,
    ) {
        self.marked_locks.push_back(self.queues.at(queue_at).lock);
        self.apply_taints_to_ticket(earlier);
    }

    /// The capacity of a lock that was reduced below what this claim waits for. The claim would
    /// wait forever.
    fn capacity_exceeded_by_claim(&self, ticket: &Ticket) -> Option<u32> {
        self.claimed_locks(ticket).find_map(|claimed| {
            let n = claimed.packed_mode.permits()?;
            let capacity = self.locks.capacity(self.locks.at(claimed.lock))?;
            (n > capacity).then_some(capacity)
        })
    }

    /// Whether a claim is first in all of its queues and fits. For a claim for any of several
    /// locks, as many queues as its count are enough.
    pub(in crate::machine) fn can_serve_ticket(&self, ticket: &Ticket) -> bool {
        if ticket.is_any_of_claim() {
            return self.choose_locks(ticket, None).is_some();
        }
        let queue_key = ticket.queue_key();
        let mut claimed = self.claimed_locks(ticket);
        claimed.all(|claimed| self.can_take_lock_now(queue_key, claimed))
    }

    pub(in crate::machine) fn claimed_lock_count(&self, at: Ref<Ticket>) -> usize {
        self.queues.entries_of(self.tickets.at(at)).count()
    }

    /// The number of locks to process when a claim is served. A conversion grants all locks of its
    /// grant again.
    pub(in crate::machine) fn lock_count_to_serve(&self, at: Ref<Ticket>) -> usize {
        let converts = self.tickets.at(at).converted_grant();
        converts.map_or_else(
            || self.claimed_lock_count(at),
            |grant| self.grants.lock_count_of(grant),
        )
    }

    pub(in crate::machine) fn defer_serving_queue(&mut self, queue_at: Ref<WaitQueue>) {
        if !self.queues.set_deferred(queue_at, true) {
            self.defer_work(DeferredTask::Queue(queue_at));
        }
    }

    /// Removes offers that were not confirmed in time, so that they block no claim. They are first
    /// in their queue, ordered by their end.
    pub(in crate::machine) fn drop_expired_offers(&mut self, queue_at: Ref<WaitQueue>) {
        while let Some(first) = self.queues.first(self.queues.at(queue_at)) {
            let at = self.queues.entry(first).ticket;
            let ticket = self.tickets.at(at);
            let is_due = ticket.offered && !self.is_ticket_alive(ticket);
            if !is_due || !self.try_spend_budget_on_ticket(at, true) {
                return;
            }
            self.expire_ticket(at);
        }
    }

    /// Removes a claim from its queues, changes it, and adds it again at its new position. Marks
    /// its locks for [`Self::serve_marked_locks`].
    pub(in crate::machine) fn update_and_requeue_ticket(
        &mut self,
        at: Ref<Ticket>,
        change: impl FnOnce(&mut Ticket),
    ) {
        let ticket = self.tickets.at(at);
        let was_offered = ticket.offered;
        let entries: Vec<Ref<QueueEntry>> =
            self.queues.entries_of(ticket).map(|(at, _)| at).collect();
        entries
            .iter()
            .for_each(|at| self.unlink_queue_entry(*at, was_offered));
        self.tickets.update(at, change);
        for at in entries {
            self.queues.link_entry(at, &self.tickets, &mut self.locks);
        }
    }

    /// Turns a waiting claim into a grant, whose ttl starts at once. A static grant lives with its
    /// session if no client could be told of it. The caller must then call [`Self::serve_marked_locks`].
    pub(in crate::machine) fn grant_ticket(&mut self, at: Ref<Ticket>) -> Answer {
        let has_callers = self.prune_and_check_callers(at);
        let ticket = self.tickets.at(at);
        let mut claimed: Vec<ClaimedLock> = self.claimed_locks(ticket).collect();
        let ticket = self.remove_ticket(at, &Explanation::of(Outcome::Granted));
        let session = ticket.session();
        let request = ticket.keyed_request();
        let answered = ticket.requests_to_answer();
        if let Some(request) = request.filter(|_| ticket.is_detached()) {
            self.requests.set_token_unissued(request, true);
        }
        self.history.set_served_claim_start(Some(ticket.since));
        let grant = match ticket.action {
            TicketAction::Convert(old) => self.upgrade_grant(old, &claimed, request),
            TicketAction::Acquire(mut options) => {
                if !has_callers && session.is_some() {
                    options.lifetime = Lifetime::Session;
                }
                if options.requested.is_some() {
                    self.charge_rate_limits(ticket.zone, &options.holder, &mut claimed);
                }
                let lifetime = options.lifetime;
                let terms = GrantTerms {
                    zone: ticket.zone,
                    options,
                    deadline: None,
                    session,
                    request,
                    answered,
                    is_reserved: ticket.offered,
                };
                let grant = self.create_grant(&claimed, terms);
                self.on_granted_after_wait(grant, lifetime, ticket.since);
                grant
            }
        };
        self.history.set_served_claim_start(None);
        self.finish_granted_ticket(ticket.id, &ticket.requester, grant)
    }

    /// Ends a served ticket, and answers with its grant.
    pub(in crate::machine) fn finish_granted_ticket(
        &mut self,
        ticket: TicketId,
        requester: &Requester,
        grant: Ref<Grant>,
    ) -> Answer {
        let fence = self.grants.at(grant).fence;
        self.set_final_outcome(requester, RequestOutcome::Granted { fence });
        let answer = Answer::Granted(self.describe_grant(grant, self.held_lock_set(grant), false));
        self.events.push(Event::Ended {
            ticket,
            answer: answer.clone(),
        });
        answer
    }

    /// Ends a ticket whose wait is over, with the reason. If only its offer is over, or its server
    /// left the cluster, the claim is passed over. A worker stays until its search is finished. The
    /// caller must then call [`Self::serve_marked_locks`].
    pub(in crate::machine) fn expire_ticket(&mut self, at: Ref<Ticket>) {
        if self.extend_worker_wait(at) {
            return;
        }
        self.mark_servers_unresponsive(at);
        if self.waits_past_deadline(self.tickets.at(at)) {
            return self.on_caller_missing(at);
        }
        let abandoned = self.abandoned_request(self.tickets.at(at));
        let refusal = self.wait_end_refusal(self.tickets.at(at));
        self.refuse_ticket(at, refusal);
        if let Some(request) = abandoned {
            self.requests.remove_expired(request);
        }
    }

    /// The reason why a ticket's wait is over.
    pub(in crate::machine) fn wait_end_refusal(&self, ticket: &Ticket) -> Refusal {
        let session = ticket.session();
        let ending = session.and_then(|session| self.sessions.at(session).ending);
        let gone = session.is_some_and(|session| !self.is_session_alive(session));
        match (gone, ending) {
            (true, Some(SessionEnding::Closed)) => Refusal::Cancelled,
            (true, Some(SessionEnding::Killed)) => Refusal::SessionKilled,
            (true, Some(SessionEnding::Expired) | None) => Refusal::SessionGone,
            (false, _) if !self.is_converted_grant_valid(ticket) => Refusal::NotHeld,
            (false, _) if self.is_expired_by_client_absence(ticket) => Refusal::Cancelled,
            (false, _) if ticket.requested_locks().is_some_and(LockSet::is_for_item) => {
                Refusal::NoItem
            }
            (false, _) => Refusal::WaitTimeout {
                by: self.blocking_holders(
                    ticket.queue_key(),
                    ticket.converted_grant(),
                    self.claimed_locks(ticket),
                ),
            },
        }
    }

    /// Ends a ticket without a grant. The caller must then call [`Self::serve_marked_locks`].
    pub(in crate::machine) fn refuse_ticket(&mut self, at: Ref<Ticket>, refusal: Refusal) {
        let explanation = self.explain_failed_wait(self.tickets.at(at), &refusal);
        self.refuse_explained_ticket(at, refusal, &explanation);
    }

    /// Like [`Self::refuse_ticket`], if the history has more to tell than the refusal.
    pub(super) fn refuse_explained_ticket(
        &mut self,
        at: Ref<Ticket>,
        refusal: Refusal,
        explanation: &Explanation,
    ) {
        let ticket = self.remove_ticket(at, explanation);
        let answer = Answer::Refused(refusal);
        self.set_final_outcome(
            &ticket.requester,
            RequestOutcome::Final(Box::new(answer.clone())),
        );
        if let Some(request) = ticket.keyed_request() {
            self.start_request_expiry(request);
        }
        self.events.push(Event::Ended {
            ticket: ticket.id,
            answer,
        });
    }

    /// Removes a ticket from all tables, and marks its locks for [`Self::serve_marked_locks`].
    pub(in crate::machine) fn remove_ticket(
        &mut self,
        at: Ref<Ticket>,
        explanation: &Explanation,
    ) -> Ticket {
        self.record_ticket_event(at, LockEventKind::Left, explanation);
        let ticket = self.tickets.at(at);
        let mut next = ticket.entries;
        self.return_user_quota(ticket.user(), self.ticket_quota_count(ticket));
        while let Some(entry) = next {
            next = self.remove_queue_entry(entry);
        }
        self.tickets.remove(at, &mut self.sessions)
    }

    /// Removes a queue entry. Returns the claim's entry for its next lock.
    pub(in crate::machine) fn remove_queue_entry(
        &mut self,
        at: Ref<QueueEntry>,
    ) -> Option<Ref<QueueEntry>> {
        let ticket = self.queues.entry(at).ticket;
        self.unlink_queue_entry(at, self.tickets.at(ticket).offered);
        self.queues.remove(at, self.tickets.at(ticket))
    }

    /// The entries of a queue, in order.
    pub(in crate::machine) fn waiters_in_queue(
        &self,
        queue: &WaitQueue,
    ) -> impl Iterator<Item = (&Ticket, &QueueEntry)> {
        self.waiters_from_entry(self.queues.first(queue))
    }

    /// The claims that wait for a lock, in order.
    pub(in crate::machine) fn waiters_of_lock(
        &self,
        lock: &Lock,
    ) -> impl Iterator<Item = (&Ticket, &QueueEntry)> {
        let queue = self.queues.for_lock(lock);
        self.waiters_from_entry(queue.and_then(|queue| self.queues.first(queue)))
    }

    /// This entry and those behind it.
    pub(in crate::machine) fn waiters_from_entry(
        &self,
        first: Option<Ref<QueueEntry>>,
    ) -> impl Iterator<Item = (&Ticket, &QueueEntry)> {
        let all = core::iter::successors(first, |at| self.queues.next_entry(*at));
        all.map(|at| (self.ticket_of_queue_entry(at), self.queues.entry(at)))
    }
}
