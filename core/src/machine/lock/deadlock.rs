//! Finds deadlocks: a session that holds a lock and waits for another can close a cycle (rule 34).
//!
//! ```text
//!   S1 ──holds──> A <──waits── S2        S1 asks for B, and waits for S2,
//!   S1 ──waits──> B <──holds── S2        which waits for S1: refused.
//! ```
//! A claim waits for the holders that it is not compatible with, and for the nearest claim before
//! it in each of its queues. If the two are not compatible, it waits for that claim's session, and
//! otherwise only until that claim is served. A session waits for what its claims wait for. (A
//! graph of waits: Holt, Some deadlock properties of computer systems, Computing Surveys 4, 1972.)
//! Permits have no such edges, because any of their holders may release them. A cycle of waits
//! never ends by itself, so the claim that would close one is refused, and the refusal names the
//! cycle. Claims for several locks by clients that hold nothing close none. Neither do claims for
//! any of several locks, and the search continues with the claim before them.
//!
//! A cycle can only close when a claim is queued, since a grant that is made later was already
//! waited for as a queue entry. A conversion or a claim with a priority may go before others that
//! wait already, and those then wait for it. So it is always searched, even without a session. (A
//! session with one thread requests nothing while it waits. So it waits for nothing when it gets a
//! lock, at once or by a transfer.)
//!
//! The new claim is refused, instead of a waiting one that is chosen as victim, because it has lost
//! nothing. The search is part of `apply`, so every server refuses the same claim.

use super::grant::ClaimedLock;
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::limits::{CHOICES_PASSED_MAX, CYCLE_SHOWN_MAX};
use crate::machine::Machine;
use crate::machine::store::holders_by_mode::are_compatible;
use crate::machine::store::records::{Grant, QueueEntry, Session, Ticket};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::machine::store::wait_queue_tree;
use crate::protocol::answer::{Blocker, Refusal};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

/// The target of a wait: a session, or a claim without one.
#[derive(Clone, Copy, Debug)]
enum WaitTarget {
    Session(Ref<Session>),
    Ticket(Ref<Ticket>),
    /// The claim that is being checked.
    NewClaim,
}

/// A target of a wait, and how the search reached it.
#[derive(Debug)]
struct SearchStep {
    target: WaitTarget,
    /// How it is shown in a refusal.
    blocker: Blocker,
    /// The step before this one. `None` if it is the claim that is being checked.
    parent: Option<usize>,
}

/// A breadth-first search, so the cycle that it finds is the shortest.
#[derive(Debug)]
struct DeadlockSearch<'a> {
    new_claim: NewClaim<'a>,
    /// The new claim's session, if it has one thread. A path that leads there is a cycle.
    own_session: Option<Ref<Session>>,
    steps: Vec<SearchStep>,
    seen: BTreeSet<(bool, u32)>,
    visits_left: usize,
    /// How many more claims for any of several locks the search may pass.
    choices_left: usize,
}

impl DeadlockSearch<'_> {
    /// Counts one more hold or queue entry.
    fn count_visit(&mut self) -> Result<(), Refusal> {
        let left = self.visits_left.checked_sub(1);
        self.visits_left = left.ok_or(Refusal::SearchLimit)?;
        Ok(())
    }

    /// Adds a step to follow later, unless its target was already reached.
    fn push_step(&mut self, step: SearchStep) {
        let name = match step.target {
            WaitTarget::Session(at) => (true, at.raw()),
            WaitTarget::Ticket(at) => (false, at.raw()),
            WaitTarget::NewClaim => (false, 0),
        };
        if self.seen.insert(name) {
            self.steps.push(step);
        }
    }

    /// What the new claim wants of a lock, if it would go before this waiting claim.
    fn overtaking_lock(&self, edge: &WaitEdge) -> Option<ClaimedLock> {
        let new_claim = &self.new_claim;
        let lets_in =
            new_claim.reentrant && edge.passable.is_some() && edge.passable == new_claim.session;
        if new_claim.queue_key >= edge.queue_key || lets_in {
            return None;
        }
        let mut claimed = new_claim.claimed.iter().copied();
        claimed.find(|claimed| claimed.lock == edge.claimed.lock)
    }

    /// The path to the last step. Of a long one only the beginning and the end are kept.
    fn cycle_path(&self) -> Vec<Blocker> {
        let mut cycle = Vec::new();
        let mut at = self.steps.last();
        while let Some(step) = at {
            if cycle.len() == CYCLE_SHOWN_MAX {
                cycle.remove(1);
            }
            cycle.push(step.blocker.clone());
            at = step.parent.and_then(|from| self.steps.get(from));
        }
        cycle.reverse();
        cycle
    }
}

/// A claim that is about to be queued.
#[derive(Clone, Copy, Debug)]
pub(in crate::machine) struct NewClaim<'a> {
    pub(in crate::machine) queue_key: QueueKey,
    pub(in crate::machine) session: Option<Ref<Session>>,
    /// The name to show in a refusal.
    pub(in crate::machine) name: &'a [u8],
    /// Its locks that are held or waited for, with the requested modes.
    pub(in crate::machine) claimed: &'a [ClaimedLock],
    pub(in crate::machine) reentrant: bool,
    pub(in crate::machine) converts: Option<Ref<Grant>>,
}

/// One lock of a waiting claim.
#[derive(Clone, Copy, Debug)]
struct WaitEdge {
    queue_key: QueueKey,
    claimed: ClaimedLock,
    predecessor: Option<Ref<QueueEntry>>,
    /// The session whose re-entrant claims it may pass.
    passable: Option<Ref<Session>>,
    /// The grant that it converts.
    converts: Option<Ref<Grant>>,
    /// The step that leads to it.
    parent: Option<usize>,
}

impl Machine {
    /// Refuses a claim that would make its session wait for itself. The number of waits that it
    /// follows is taken from `visits`.
    pub(in crate::machine) fn check_deadlock(
        &self,
        new_claim: NewClaim<'_>,
        visits: &mut usize,
    ) -> Result<(), Refusal> {
        // If the client has several threads, another one may release the lock.
        let own = new_claim.session;
        let own = own.filter(|at| !self.sessions.at(*at).multithreaded);
        let has_anything = own.map(|at| self.sessions.at(at));
        let has_anything =
            has_anything.is_some_and(|own| own.grants.is_some() || own.tickets.is_some());
        if !has_anything && !self.overtakes_waiters(&new_claim) {
            return Ok(()); // no claim waits for it
        }
        let mut search = DeadlockSearch {
            new_claim,
            own_session: own,
            steps: Vec::new(),
            seen: BTreeSet::new(),
            visits_left: *visits,
            choices_left: CHOICES_PASSED_MAX,
        };
        let found = self.search_wait_cycle(&mut search);
        *visits = search.visits_left;
        found
    }

    fn search_wait_cycle(&self, search: &mut DeadlockSearch<'_>) -> Result<(), Refusal> {
        let new_claim = search.new_claim;
        for claimed in new_claim.claimed.iter().copied() {
            let edge = WaitEdge {
                queue_key: new_claim.queue_key,
                claimed,
                predecessor: self.queue_predecessor(new_claim.queue_key, claimed),
                passable: new_claim.session.filter(|_| new_claim.reentrant),
                converts: new_claim.converts,
                parent: None,
            };
            self.follow_wait_edge(edge, search)?;
        }
        let mut next = 0;
        while let Some(step) = search.steps.get(next) {
            match step.target {
                WaitTarget::Session(at) if Some(at) != search.own_session => {
                    self.follow_session_waits(at, next, search)?
                }
                WaitTarget::Ticket(at) => self.follow_ticket_waits(at, next, search)?,
                WaitTarget::Session(_) | WaitTarget::NewClaim => {
                    search.steps.truncate(next + 1);
                    let by = search.cycle_path();
                    return Err(Refusal::Deadlock { by });
                }
            }
            next += 1;
        }
        Ok(())
    }

    fn follow_session_waits(
        &self,
        at: Ref<Session>,
        from: usize,
        search: &mut DeadlockSearch<'_>,
    ) -> Result<(), Refusal> {
        let session = self.sessions.at(at);
        let first = session.tickets.filter(|_| !session.multithreaded);
        let mut next = first;
        while let Some(at) = next {
            if self.level >= Level::IN_TIME {
                search.count_visit()?; // this also counts tickets that lead nowhere
            }
            self.follow_ticket_waits(at, from, search)?;
            let beside = self.tickets.at(at).next_in_session();
            next = beside.filter(|beside| Some(*beside) != first);
        }
        Ok(())
    }

    fn follow_ticket_waits(
        &self,
        at: Ref<Ticket>,
        from: usize,
        search: &mut DeadlockSearch<'_>,
    ) -> Result<(), Refusal> {
        let ticket = self.tickets.at(at);
        if ticket.offered || ticket.can_switch_locks() || !self.is_ticket_alive(ticket) {
            return Ok(());
        }
        for ((at, _), claimed) in self
            .queues
            .entries_of(ticket)
            .zip(self.claimed_locks(ticket))
        {
            let mut edge = WaitEdge {
                queue_key: ticket.queue_key(),
                claimed,
                predecessor: self.queues.previous_entry(at),
                passable: ticket.session().filter(|_| ticket.is_reentrant()),
                converts: ticket.converted_grant(),
                parent: Some(from),
            };
            // It will have its old turn again, so it does not wait for the claims that pass it meanwhile.
            if ticket.lacks_usable_locks() {
                edge.queue_key = ticket.queue_key_when_connected();
                edge.predecessor = self.queue_predecessor(edge.queue_key, claimed);
            }
            self.follow_wait_edge(edge, search)?;
        }
        Ok(())
    }

    /// Follows the waits of one lock of a claim: for its holders, and for the nearest claim before
    /// it.
    fn follow_wait_edge(
        &self,
        edge: WaitEdge,
        search: &mut DeadlockSearch<'_>,
    ) -> Result<(), Refusal> {
        let WaitEdge {
            claimed,
            parent: from,
            ..
        } = edge;
        if claimed.packed_mode.permits().is_some() {
            return Ok(());
        }
        let lock = self.locks.at(claimed.lock);
        for (grant, hold) in self.grants.holders(lock) {
            search.count_visit()?;
            let stands = !are_compatible(hold.packed_mode, claimed.packed_mode)
                && Some(hold.grant) != edge.converts
                && self.is_grant_alive(grant);
            let session = grant.session().filter(|_| stands);
            let Some(session) = session.filter(|at| self.can_session_lead_to_cycle(*at, search))
            else {
                continue;
            };
            search.push_step(SearchStep {
                target: WaitTarget::Session(session),
                blocker: self.holder_as_blocker(grant, claimed.lock, hold.packed_mode),
                parent: from,
            });
        }
        self.follow_queue_predecessor(edge, search)
    }

    /// Whether a session waits for anything, or is the one that the search looks for.
    fn can_session_lead_to_cycle(&self, at: Ref<Session>, search: &DeadlockSearch<'_>) -> bool {
        let session = self.sessions.at(at);
        search.own_session == Some(at) || session.tickets.is_some() && !session.multithreaded
    }

    /// Follows the wait for the nearest live claim before this one in the queue.
    fn follow_queue_predecessor(
        &self,
        edge: WaitEdge,
        search: &mut DeadlockSearch<'_>,
    ) -> Result<(), Refusal> {
        let WaitEdge {
            claimed,
            parent: from,
            ..
        } = edge;
        let new_claim = search.overtaking_lock(&edge);
        let mut nearest = edge.predecessor;
        loop {
            search.count_visit()?;
            let entry = nearest.map(|at| self.queues.entry(at));
            if let Some(new_claim) = new_claim
                && nearest.is_none_or(|at| self.queue_key_of_entry(at) < search.new_claim.queue_key)
            {
                // The new claim would go directly before this one.
                let name = search.new_claim.name;
                search.push_step(SearchStep {
                    target: WaitTarget::NewClaim,
                    blocker: self.waiter_as_blocker(name, new_claim.lock, new_claim.packed_mode),
                    parent: from,
                });
                return Ok(());
            }
            let (Some(at), Some(entry)) = (nearest, entry) else {
                return Ok(());
            };
            let ticket = self.tickets.at(entry.ticket);
            let session = ticket.session();
            let is_passed = session.is_some() && session == edge.passable && ticket.is_reentrant();
            // A claim for any of several locks may leave this queue, so the claims before it are
            // waited for all the same.
            if self.is_ticket_alive(ticket) && !is_passed && !ticket.is_any_of_claim() {
                // When that claim is served, its session holds the lock, and may do nothing while
                // it waits elsewhere.
                let stays = !are_compatible(entry.packed_mode, claimed.packed_mode);
                let blocks = session.filter(|at| stays && !self.sessions.at(*at).multithreaded);
                search.push_step(SearchStep {
                    target: blocks.map_or(WaitTarget::Ticket(entry.ticket), WaitTarget::Session),
                    blocker: self.waiter_as_blocker(
                        self.waiter_name(ticket),
                        claimed.lock,
                        entry.packed_mode,
                    ),
                    parent: from,
                });
                return Ok(());
            }
            if ticket.is_any_of_claim() {
                // Behind very many of them a cycle may be missed. That is better than refusing
                // every new claim.
                let Some(left) = search.choices_left.checked_sub(1) else {
                    return Ok(());
                };
                search.choices_left = left;
            }
            nearest = self.queues.previous_entry(at);
        }
    }

    /// Whether a claim already waits that would go behind the new one.
    fn overtakes_waiters(&self, new_claim: &NewClaim<'_>) -> bool {
        let turn = new_claim.queue_key;
        new_claim.claimed.iter().any(|claimed| {
            let last = self.queues.last(self.locks.at(claimed.lock));
            last.is_some_and(|last| turn < self.queue_key_of_entry(last))
                && (self.level < Level::VERSION_0_6 || self.overtakes_active_claim(turn, *claimed))
        })
    }

    /// Whether a claim with this turn would go before one that is not set aside. Those that are set aside are
    /// searched when they return. Every new claim goes before them, so a search for their sake would refuse
    /// all claims for a lock with a long queue.
    pub(super) fn overtakes_active_claim(&self, turn: QueueKey, claimed: ClaimedLock) -> bool {
        let last = self.queue_predecessor(QueueKey::FIRST_SET_ASIDE, claimed);
        last.is_some_and(|last| turn < self.queue_key_of_entry(last))
    }

    /// The last claim in the queue that would go before the new one.
    pub(in crate::machine) fn queue_predecessor(
        &self,
        queue_key: QueueKey,
        claimed: ClaimedLock,
    ) -> Option<Ref<QueueEntry>> {
        let queue = self.queues.at(self.locks.at(claimed.lock).queue?);
        let is_before = |entry: &QueueEntry| self.tickets.at(entry.ticket).queue_key() < queue_key;
        wait_queue_tree::last_matching(self.queues.entries(), queue.entries, is_before)
    }
}
