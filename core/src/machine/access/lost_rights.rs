//! Lets no command take effect by rights that its user has lost.
//!
//! Servers check each request before they propose it. But a server that was cut off may know only
//! earlier rights, and a claim may wait while rights change. So a command names the configuration
//! that allowed it, and the log refuses it if users or rights have changed since. Its server then
//! checks the request again, and proposes it again if it is still allowed. The log could not check it
//! alone: it knows the user, but not the API key.

use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::{ChangeId, ZoneId};
use crate::base::limits::CONFIG_HISTORY_MAX;
use crate::base::time::ClusterTime;
use crate::config::{Enforcement, PermittedLocks, Verb};
use crate::machine::Machine;
use crate::machine::delivery::booking::BookingState;
use crate::machine::store::records::{Ticket, TicketAction};
use crate::protocol::command::{Command, Operation};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

impl Machine {
    /// Whether a command can no longer take effect: its time is over, or its server must check the
    /// rights of its user again.
    pub(in crate::machine) fn is_command_outdated(&self, command: &Command) -> bool {
        let checked = command.validity.checked_config;
        command.validity.until < self.stamp
            || checked.is_some_and(|by| {
                self.has_rights_changed_since(by) || self.is_kill_beyond_rights(command)
            })
    }

    /// The same for a renewal or keep-alive in an entry with the time `clock`. Only one that names a ttl
    /// is checked again. The others add a ttl that was allowed, and must not be late (rule 22).
    pub(in crate::machine) fn is_renewal_outdated(
        &self,
        command: &Command,
        clock: ClusterTime,
    ) -> bool {
        let names_ttl =
            matches!(command.operation, Operation::Renew { ttl_ms, .. } if ttl_ms.is_some());
        let checked = command.validity.checked_config.filter(|_| names_ttl);
        command.validity.until < clock
            || checked.is_some_and(|by| self.has_rights_changed_since(by))
    }

    /// Whether users or their rights may have changed since the change `last`.
    pub(crate) fn has_rights_changed_since(&self, last: ChangeId) -> bool {
        let changes = self.shared.history().rev();
        let mut new = (1..).zip(changes.take_while(|past| past.config_version.change > last));
        // The history has only the latest changes.
        new.any(|(count, past)| past.change.affects_rights() || count == CONFIG_HISTORY_MAX)
    }

    /// Whether a command ends a session that has taken a lock, since the server's check, which the
    /// user may not take from it. In a large session, an older grant that has joined it since is not
    /// checked: no client knows of that one (`delivery/undelivered_grants.rs`).
    fn is_kill_beyond_rights(&self, command: &Command) -> bool {
        let Operation::Kill(kill) = &command.operation else {
            return false;
        };
        let Some(reach) = self.permitted_locks(command.zone, &command.principal, Verb::Force)
        else {
            return false;
        };
        let checked = command.validity.checked_fence;
        let grants = self.session_held_locks_descending(command.zone, kill.session, None);
        let grants = grants.take_while(|(fence, _)| Some(*fence) > checked);
        let held = grants.flat_map(|(_, keys)| keys);
        let mut locks = held.chain(self.session_requested_locks(command.zone, kill.session));
        locks.any(|lock| !reach.contains(lock))
    }

    /// The locks of a zone for which a user has a right. None if there is no limit.
    pub(in crate::machine) fn permitted_locks(
        &self,
        zone: ZoneId,
        user: &[u8],
        verb: Verb,
    ) -> Option<PermittedLocks<'_>> {
        let rights = self.shared.rights();
        let is_enforced = self.level >= Level::IN_TIME && rights.enforcement() == Enforcement::On;
        let user = core::str::from_utf8(user).ok();
        let user = user.filter(|user| is_enforced && !user.is_empty())?;
        let reach = rights.permitted_locks(user, verb, Some(zone));
        (!reach.contains_all()).then_some(reach)
    }

    pub(in crate::machine) fn may_lock(&self, zone: ZoneId, user: &[u8], key: &[u8]) -> bool {
        self.permitted_locks(zone, user, Verb::Lock)
            .is_none_or(|permitted| permitted.contains(key))
    }

    /// Whether a claim is for a lock outside of `reach`.
    fn has_unpermitted_lock(&self, ticket: &Ticket, reach: &PermittedLocks<'_>) -> bool {
        // A claim for any of several locks returns to the others if its offer ends.
        let others = ticket
            .presence
            .iter()
            .flat_map(|callers| &callers.other_locks);
        let others = others.map(|part| part.key.as_bytes());
        let others = others.filter(|key| !self.has_lost_device(ticket, key));
        let mut locks = self.locks_needing_permission(ticket).chain(others);
        locks.any(|lock| !reach.contains(lock))
    }

    /// Whether the user of a waiting claim still has the right to its locks.
    pub(in crate::machine) fn is_ticket_allowed(&self, ticket: &Ticket) -> bool {
        let user = self.user_of_claim(ticket);
        let reach = user.and_then(|user| self.permitted_locks(user.zone, &user.name, Verb::Lock));
        reach.is_none_or(|reach| !self.has_unpermitted_lock(ticket, &reach))
            && !self.is_booking_forbidden(ticket)
            && !self.is_signed_out(ticket)
    }

    /// Whether the running pass ends all claims of this person or job.
    fn is_signed_out(&self, ticket: &Ticket) -> bool {
        let user = self
            .user_of_claim(ticket)
            .filter(|user| user.name.contains(&b'+'));
        user.is_some_and(|user| self.is_claim_of_removed_user(ticket, &user.name))
    }

    /// Whether a claim is about to end, because its user has lost the right for it.
    pub(in crate::machine) fn has_lost_right(&self, ticket: &Ticket) -> bool {
        self.needs_rights_recheck(ticket) && !self.is_ticket_allowed(ticket)
    }

    /// Ends those of `claims` that wait for locks which their users may no longer have. Otherwise a
    /// session would get such a lock, and could not be kept alive with it.
    pub(in crate::machine) fn end_unauthorized_waits(
        &mut self,
        claims: &[Ref<Ticket>],
        now: ClusterTime,
    ) {
        let mut reaches = BTreeMap::new();
        let is_forbidden = |at: &Ref<Ticket>| {
            let ticket = self.tickets.at(*at);
            let Some(user) = self.user_of_claim(ticket) else {
                return false;
            };
            if self.is_booking_forbidden(ticket) || self.is_signed_out(ticket) {
                return true;
            }
            if ticket.is_detached() && ticket.pool_class().is_some() {
                return false; // it skips those devices
            }
            let reach = reaches.entry((user.zone, &user.name));
            let reach =
                reach.or_insert_with(|| self.permitted_locks(user.zone, &user.name, Verb::Lock));
            reach
                .as_ref()
                .is_some_and(|reach| self.has_unpermitted_lock(ticket, reach))
        };
        let forbidden: Vec<Ref<Ticket>> = claims.iter().copied().filter(is_forbidden).collect();
        // The end of each ticket wakes its locks later.
        let woken = self.marked_locks.len();
        for at in forbidden {
            self.update_and_requeue_ticket(at, |ticket| {
                ticket.deadline = ticket.deadline.min(now);
                if let TicketAction::Acquire(options) = &mut ticket.action {
                    options.booking = options.booking.and(Some(BookingState::Forbidden));
                }
                if let Some(callers) = &mut ticket.presence {
                    callers.until = callers.until.min(now);
                    callers.servers.clear(); // or they would count as servers that did not answer
                }
            });
        }
        self.marked_locks.truncate(woken);
    }
}
