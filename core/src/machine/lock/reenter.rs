//! Counted re-entry: a session claims again what it already holds.
//!
//! Both claims must say that they are re-entrant. Otherwise a second thread of a program would
//! silently share the lock with the first. Re-entrant claims of one session never wait for each
//! other: a claim that the existing grant does not cover is refused. So a session has at most one
//! re-entrant grant of a lock.
//!
//! Re-entry is not the default, because a session belongs to a whole program, and two of its
//! threads could share a lock by mistake. A release that only undoes one entry must have a session
//! request number or a request key. Otherwise a retry would undo two.

use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::machine::Machine;
use crate::machine::store::holders_by_mode::{PackedMode, mode_covers};
use crate::machine::store::records::{Grant, Hold, Lock, Session, Ticket};
use crate::machine::view::history::explanation::Explanation;
use crate::protocol::answer::{Blocker, Refusal, Table as QuotaTable};
use crate::protocol::claim_outcome::Outcome;
use crate::protocol::command::Acquire;
use crate::protocol::lock_set::LockSet;
use alloc::vec;
use alloc::vec::Vec;
use bytes::Bytes;

/// How much of a re-entrant claim its session already holds.
#[derive(Clone, Copy, Debug)]
pub(in crate::machine) enum Reentry {
    /// All of it.
    Covered(Ref<Grant>),
    /// Only a part, or in a weaker mode.
    NotCovered(Ref<Grant>),
}

impl Machine {
    /// Returns the session's re-entrant hold of a lock. A revoked grant can end before its session
    /// does. Until it is removed, the session can have a new grant besides it.
    pub(in crate::machine) fn reentrant_hold(
        &self,
        session: Ref<Session>,
        lock: Ref<Lock>,
    ) -> Option<Ref<Hold>> {
        self.grants
            .find_reentrant_hold(session, lock, |grant| self.is_grant_alive(grant))
    }

    /// Compares the wanted keys with the session's re-entrant grant. `None` if it holds none of
    /// them.
    fn find_reentry(
        &self,
        session: Ref<Session>,
        claimed: &[(Option<Ref<Lock>>, PackedMode)],
    ) -> Option<Reentry> {
        let held = |lock: Option<Ref<Lock>>| {
            let entry = self.reentrant_hold(session, lock?)?;
            Some(self.grants.hold_at(entry))
        };
        let grant = claimed.iter().find_map(|(lock, _)| held(*lock))?.grant;
        let has_all = claimed.iter().all(|(lock, packed_mode)| {
            held(*lock).is_some_and(|hold| {
                hold.grant == grant && mode_covers(hold.packed_mode, *packed_mode)
            })
        });
        Some(if has_all {
            Reentry::Covered(grant)
        } else {
            Reentry::NotCovered(grant)
        })
    }

    /// Decides a re-entrant claim if its session already holds some of the keys by a re-entrant
    /// grant. Returns the grant that it would enter. Changes nothing.
    pub(in crate::machine) fn plan_reentry(
        &self,
        session: Option<Ref<Session>>,
        found: &[Option<Ref<Lock>>],
        acquire: &Acquire,
    ) -> Option<Result<Ref<Grant>, Refusal>> {
        let session = session.filter(|_| acquire.reentrant)?;
        let shares = acquire
            .parts
            .iter()
            .map(|part| PackedMode::from_mode(part.mode));
        let claimed: Vec<_> = found.iter().copied().zip(shares).collect();
        let again = self.find_reentry(session, &claimed)?;
        Some(self.check_reentry(again, &acquire.parts))
    }

    /// For a re-entrant ticket that is first in all of its queues: how much of the wanted locks its
    /// session holds by now.
    pub(in crate::machine) fn find_reentry_for_ticket(&self, ticket: &Ticket) -> Option<Reentry> {
        let session = ticket.session().filter(|_| ticket.is_reentrant())?;
        let claimed: Vec<_> = self.claimed_locks(ticket).collect();
        let queue_key = ticket.queue_key();
        let mut locks = claimed.iter().map(|claimed| claimed.lock);
        if !locks.all(|lock| self.is_first_in_queue(queue_key, lock)) {
            return None;
        }
        let keys = claimed
            .iter()
            .map(|claimed| (Some(claimed.lock), claimed.packed_mode));
        let keys: Vec<_> = keys.collect();
        self.find_reentry(session, &keys)
    }

    /// Called when a claim got the lock before another claim of the same session. If that one is
    /// now first in the queue, it can enter the new grant, or it would wait for its own session.
    /// The next entry ends it, so that its event comes after the grant's.
    pub(in crate::machine) fn defer_queue_if_next_reenters(&mut self, lock: Ref<Lock>) {
        let queue_at = self.locks.at(lock).queue;
        let front = queue_at.and_then(|at| self.queues.next_to_serve(self.queues.at(at)));
        let front = front.map(|at| self.ticket_of_queue_entry(at));
        let comes_again =
            front.is_some_and(|ticket| self.find_reentry_for_ticket(ticket).is_some());
        if let Some(queue) = queue_at.filter(|_| comes_again) {
            self.defer_serving_queue(queue);
        }
    }

    /// Ends a ticket whose session now holds what the ticket waits for. The caller must then call
    /// [`Self::serve_marked_locks`].
    pub(in crate::machine) fn reenter_from_queue(&mut self, at: Ref<Ticket>, again: Reentry) {
        let ticket = self.tickets.at(at);
        let requested = self.requested_lock_set(ticket);
        let delay_ms = ticket.lock_delay_ms();
        match self.check_reentry(again, &requested) {
            Ok(grant) => {
                self.reenter_grant(grant, delay_ms);
                let ticket = self.remove_ticket(at, &Explanation::of(Outcome::Granted));
                self.finish_granted_ticket(ticket.id, &ticket.requester, grant);
            }
            Err(refusal) => self.refuse_ticket(at, refusal),
        }
    }

    /// Enters a grant once more. The grant's lock delay becomes the longest one of its claims,
    /// because each of them may still be working when the grant is lost.
    pub(in crate::machine) fn reenter_grant(&mut self, at: Ref<Grant>, delay_ms: u16) {
        let counts = self.level >= Level::IN_TIME;
        self.grants.update(at, |grant| {
            grant.entered += 1;
            if counts {
                grant.delay_ms = grant.delay_ms.max(delay_ms);
            }
        });
    }

    /// Returns the grant that a session may enter once more. Changes nothing.
    fn check_reentry(&self, again: Reentry, requested: &LockSet) -> Result<Ref<Grant>, Refusal> {
        match again {
            Reentry::Covered(at)
                if u32::from(self.grants.at(at).entered) >= self.limits.entries =>
            {
                Err(Refusal::Quota {
                    what: QuotaTable::Entries,
                })
            }
            // The client would get the token of a grant that the conversion is about to replace.
            Reentry::Covered(at) if self.is_being_converted(at) => Err(Refusal::Converting),
            Reentry::Covered(at) => Ok(at),
            Reentry::NotCovered(at) => Err(Refusal::NotCovered {
                by: vec![self.grant_as_blocker(at, requested)],
            }),
        }
    }

    /// Describes a grant in a refusal, with the mode of the first requested key that it holds.
    pub(in crate::machine) fn grant_as_blocker(
        &self,
        at: Ref<Grant>,
        requested: &LockSet,
    ) -> Blocker {
        let grant = self.grants.at(at);
        let held = self.held_lock_set(at);
        let matching = requested.iter().find_map(|part| held.of(&part.key));
        Blocker {
            holder: Bytes::copy_from_slice(self.holder_name(grant)),
            fence: grant.fence,
            mode: matching.unwrap_or(held.first()).mode,
            delay_ms: None,
        }
    }
}
