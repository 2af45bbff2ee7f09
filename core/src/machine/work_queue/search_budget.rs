//! How much the searches for channels may do in one entry, and the claims that wait for the next one.

use crate::base::collections::record_table::Ref;
use crate::base::ids::ZoneId;
use crate::machine::Machine;
use crate::machine::store::records::{Ticket, WaitQueue};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::protocol::answer::Refusal;
use crate::protocol::key::KeyKind;
use crate::protocol::lock_set::LockSet;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

/// However much other zones have used, a zone gets this fraction of an entry's work.
const SMALLEST_SHARE: usize = 64;
/// The step by which a worker's wait is extended while its search is unfinished.
const WAIT_EXTENSION: Duration = Duration::from_millis(10);

/// The work that zones have done. Each may do half of what the others have left.
#[derive(Debug, Default)]
pub(super) struct ZoneShares {
    used: usize,
    by_zone: BTreeMap<ZoneId, usize>,
}

impl ZoneShares {
    /// What a zone may still do, if an entry may do `total`.
    pub(super) fn remaining(&self, zone: ZoneId, total: usize) -> usize {
        let own = self.by_zone.get(&zone).copied().unwrap_or(0);
        let share = total.saturating_sub(self.used - own) / 2;
        share.max(total / SMALLEST_SHARE).max(1).saturating_sub(own)
    }

    pub(super) fn spend(&mut self, zone: ZoneId, work: usize) {
        if work > 0 {
            self.used += work;
            *self.by_zone.entry(zone).or_default() += work;
        }
    }
}

/// The searches of the present entry. It is empty between entries.
#[derive(Debug, Default)]
pub(in crate::machine) struct SearchBudget {
    /// Steps whose results are remembered, so that any number of them makes progress.
    pub(super) steps: ZoneShares,
    /// Searches for earlier workers. Once they have begun for a claim, all of them are made.
    pub(super) checks: ZoneShares,
    /// The zones in which a claim had to yield to a deferred worker. Those checks are not counted, and are
    /// not made again: otherwise later claims could use up the checks that the worker needs itself.
    pub(super) yielding: BTreeSet<ZoneId>,
    /// The wait queues whose first claim depends on an unfinished search. They join the work list at the
    /// end of the entry, so that they are tried only once in it.
    postponed: Vec<Ref<WaitQueue>>,
    /// Whether the claim that is being served comes straight from the work list. Each earlier worker is
    /// then either deferred or known to be blocked.
    pub(in crate::machine) is_resumed: bool,
    /// The zones of the postponed queues.
    unfinished: BTreeSet<ZoneId>,
    /// The earliest claim for limits in those queues, by zone.
    first_claims: BTreeMap<ZoneId, QueueKey>,
    /// The queue that has left the work list, while it is served.
    resumed: Option<Ref<WaitQueue>>,
}

impl SearchBudget {
    /// Whether a claim for limits that came before `turn` depends on an unfinished search.
    pub(super) fn has_postponed_claim_before(&self, zone: ZoneId, turn: QueueKey) -> bool {
        self.first_claims
            .get(&zone)
            .is_some_and(|first| *first < turn)
    }

    /// Whether a waiting claim of the zone depends on an unfinished search.
    pub(super) fn has_unfinished_search_in(&self, zone: ZoneId) -> bool {
        self.unfinished.contains(&zone)
    }
}

impl Machine {
    /// Leaves the first claim of a queue to the next entry.
    pub(in crate::machine) fn postpone_queue(&mut self, zone: ZoneId, queue: Ref<WaitQueue>) {
        self.searches.unfinished.insert(zone);
        let lock = self.queues.at(queue).lock;
        let is_claim = KeyKind::of(&self.locks.at(lock).key) != KeyKind::Workers;
        if let Some(turn) = self.first_waiter_queue_key(lock).filter(|_| is_claim) {
            let first = self.searches.first_claims.entry(zone).or_insert(turn);
            *first = turn.min(*first);
        }
        if !self.queues.set_deferred(queue, true) {
            self.searches.postponed.push(queue);
        }
    }

    /// Serves a queue that was left to this entry.
    pub(in crate::machine) fn resume_postponed_queue(&mut self, queue: Ref<WaitQueue>) {
        self.queues.set_deferred(queue, false);
        self.searches.resumed = Some(queue);
        self.marked_locks.push_back(self.queues.at(queue).lock);
        self.searches.is_resumed = self.marked_locks.len() == 1;
        self.serve_marked_locks(false);
        self.searches.resumed = None;
    }

    /// Whether a claim is that of a worker whose wait [`Self::extend_worker_wait`] may extend.
    pub(in crate::machine) fn can_extend_worker_wait(&self, ticket: &Ticket) -> bool {
        self.has_search_cache()
            && ticket.requested_locks().is_some_and(LockSet::is_for_item)
            && !(ticket.offered || ticket.is_set_aside())
    }

    /// Extends the wait of a worker whose time is over, if it is still unknown whether there is an item
    /// for it. Returns whether it did.
    pub(in crate::machine) fn extend_worker_wait(&mut self, at: Ref<Ticket>) -> bool {
        let ticket = self.tickets.at(at);
        let is_left =
            |queue| self.queues.at(queue).is_deferred || self.searches.resumed == Some(queue);
        let entries = || self.queues.entries_of(ticket);
        let is_undecided = self.can_extend_worker_wait(ticket)
            && (entries().any(|(_, entry)| is_left(entry.queue))
                || self.reviews.has_review_in_zone(ticket.zone))
            && self.wait_end_refusal(ticket) == Refusal::NoItem
            && self.is_ticket_allowed(ticket);
        if is_undecided {
            let until = self.stamp.plus(WAIT_EXTENSION);
            self.tickets.update(at, |ticket| {
                ticket.deadline = until;
                ticket
                    .presence
                    .iter_mut()
                    .for_each(|presence| presence.until = until);
            });
        }
        is_undecided
    }

    /// Ends the searches of an entry. The earliest claim gets the steps of the next one first, because
    /// later ones would undo its work.
    pub(in crate::machine) fn end_entry_searches(&mut self) {
        let mut queues = core::mem::take(&mut self.searches).postponed;
        queues.sort_by_cached_key(|at| self.first_waiter_queue_key(self.queues.at(*at).lock));
        for queue in queues {
            self.queues.set_deferred(queue, false);
            self.defer_serving_queue(queue);
        }
    }
}
