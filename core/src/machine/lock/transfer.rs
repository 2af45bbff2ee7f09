//! Transferring a lock: its holder chooses the next one, and no other claim gets the lock in
//! between.
//!
//! The next holder must already wait for the lock. So it wants the lock, has said for how long and
//! in which mode, and learns of its grant like any other waiting claim. In the log, the transfer is
//! one command, so the lock is free at no position.
//!
//! Only a waiting ticket can be chosen. A session that does not wait would hold a lock that it does
//! not know of.

use super::grant::ClaimedLock;
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::{Fence, TicketId, ZoneId};
use crate::config::Access;
use crate::machine::Machine;
use crate::machine::store::records::{Grant, Ticket};
use crate::machine::view::history::explanation::Explanation;
use crate::protocol::answer::{Answer, Event, Refusal};
use crate::protocol::claim_outcome::Outcome;
use crate::protocol::key::Key;
use crate::protocol::lock_event::LockEventKind;
use alloc::vec::Vec;

impl Machine {
    /// Ends the grant with this `fence`, and gives its lock to the ticket `to`, ahead of the queue.
    /// The ticket is granted at once if it needs no offer. Otherwise its locks are reserved until
    /// its server confirms that the client is still there.
    pub(in crate::machine) fn transfer_grant(
        &mut self,
        zone: ZoneId,
        key: &Key,
        fence: Fence,
        to: TicketId,
    ) -> Result<Answer, Refusal> {
        self.refresh_and_find_lock(zone, key);
        let (grant, ticket) = self.plan_transfer(zone, key, fence, to)?;
        // A claim for any of several locks leaves the queues of those that it does not get.
        self.narrow_ticket(ticket, Some(grant));
        if self.tickets.at(ticket).lacks_usable_locks() {
            // `plan_transfer` has ruled out taints. So the cause is a long lease
            // (`pool/long_lease.rs`), which does not prevent a transfer.
            self.update_and_requeue_ticket(ticket, |waiting| waiting.set_lacks_usable_locks(false));
        }
        self.record_explained_grant_event(
            grant,
            LockEventKind::Released,
            &Explanation::of(Outcome::Transferred),
        );
        self.end_grant(grant);
        let needs_no_offer = self.can_skip_offer(ticket);
        self.offer_locks(ticket);
        if needs_no_offer {
            self.grant_ticket(ticket);
        } else {
            self.events.push(Event::Offered { ticket: to });
        }
        // Other waiters may get what the old grant held and the ticket does not take.
        self.budget.allow_at_least_one_lock();
        self.serve_marked_locks(false);
        Ok(Answer::Transferred { fence, to })
    }

    /// Checks a transfer without changing anything, and returns the grant and the ticket. It
    /// requires:
    ///
    /// 1. The grant is live, entered only once, and neither revoked nor being converted. Its zone
    ///    is not frozen.
    /// 2. The ticket waits for at least one lock of the grant, has no offer yet, and is neither a
    ///    conversion nor an indirect claim. Its user still has the permission.
    /// 3. Nothing bars the ticket from its locks, such as a taint that it does not tolerate, or
    ///    another grant of its owner or re-entrant session.
    /// 4. Once the grant ends, the ticket can take all its locks, or enough of them in a claim for
    ///    any. It skips the queue only for the locks of the grant.
    pub(in crate::machine) fn plan_transfer(
        &self,
        zone: ZoneId,
        key: &Key,
        fence: Fence,
        to: TicketId,
    ) -> Result<(Ref<Grant>, Ref<Ticket>), Refusal> {
        let grant = self.require_live_grant(zone, key, fence)?;
        let entered = self.grants.at(grant).entered.into();
        if entered > 1 {
            return Err(Refusal::Entered { entered });
        }
        if self.shared.access(zone) == Access::Frozen {
            return Err(self.closed_zone_refusal(zone));
        }
        if self.grants.at(grant).revoked_until().is_some() {
            return Err(Refusal::Revoked); // the holder can't choose the next one any more
        }
        if self.is_being_converted(grant) {
            return Err(Refusal::Converting); // the conversion would block the ticket
        }
        let ticket_at = self.tickets.find(zone, &to).ok_or(Refusal::NoSuchTicket)?;
        let ticket = self.tickets.at(ticket_at);
        let waits =
            self.is_ticket_alive(ticket) && !ticket.offered && ticket.converted_grant().is_none();
        // Only an indirect claim has `requested_locks`. If they include `key`, it asked for limits.
        let has_limits = ticket
            .requested_locks()
            .is_some_and(|requested| requested.iter().any(|part| part.key == *key));
        if waits && has_limits && self.level >= Level::VERSION_0_5 {
            return Err(Refusal::TicketHasLimits);
        }
        let waits = waits && ticket.requested_locks().is_none(); // its limits would not be checked
        let waits = waits && !self.has_lost_right(ticket);
        // `held_mode` is the old grant's mode on each lock that it passes on, and `None` on the
        // others.
        let passed = |claimed: ClaimedLock| ClaimedLock {
            held_mode: self.grants.packed_mode_of(grant, claimed.lock),
            ..claimed
        };
        let claimed: Vec<ClaimedLock> = self.claimed_locks(ticket).map(passed).collect();
        if !waits || claimed.iter().all(|claimed| claimed.held_mode.is_none()) {
            return Err(Refusal::NoSuchTicket);
        }
        if self.awaits_taint_review(ticket) {
            return Err(Refusal::Outdated);
        }
        if let Some(taints) = self.taints_against_ticket(ticket) {
            return Err(Refusal::Tainted { taints });
        }
        if self.has_excluded_lock(ticket) {
            return Err(Refusal::NoSuchTicket);
        }
        if let Some(owned) = self.ticket_owned_refusal(ticket, Some(grant)) {
            return Err(owned);
        }
        if let Some(own) = self.other_reentrant_grant(ticket, grant) {
            let by = alloc::vec![self.grant_as_blocker(own, &self.requested_lock_set(ticket))];
            return Err(Refusal::Held { by });
        }
        let queue_key = ticket.queue_key();
        let is_free = |claimed: &ClaimedLock| match claimed.held_mode {
            // It takes the grant's place, before all waiting claims.
            Some(_) => self.can_lock_admit_mode(
                self.locks.at(claimed.lock),
                claimed.packed_mode,
                claimed.held_mode,
            ),
            None => self.can_take_lock_now(queue_key, *claimed),
        };
        let is_next = if ticket.is_any_of_claim() {
            self.choose_locks(ticket, Some(grant)).is_some()
        } else {
            claimed.iter().all(is_free)
        };
        if is_next {
            return Ok((grant, ticket_at));
        }
        let held = claimed.iter().copied().filter(|claimed| !is_free(claimed));
        let by = self.blocking_holders(queue_key, Some(grant), held);
        Err(Refusal::Held { by })
    }

    /// Returns another grant that a re-entrant claim's session already has of the wanted locks. The
    /// claim will enter that grant when its turn comes, and must not get a new one.
    fn other_reentrant_grant(&self, ticket: &Ticket, grant: Ref<Grant>) -> Option<Ref<Grant>> {
        let session = ticket.session().filter(|_| ticket.is_reentrant())?;
        let mut claimed = self.claimed_locks(ticket);
        claimed.find_map(|claimed| {
            let entry = self.reentrant_hold(session, claimed.lock)?;
            Some(self.grants.hold_at(entry).grant).filter(|own| *own != grant)
        })
    }
}
