//! The users of grants and waiting claims, and how many locks a claim counts for its user.

use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::{TicketId, ZoneId};
use crate::machine::Machine;
use crate::machine::store::records::{Grant, Ticket, User};
use crate::protocol::command::Command;
use alloc::vec::Vec;

impl Machine {
    /// The user whose claim waits under this ticket, or whose grant is being converted. `None` if the client did not
    /// authenticate.
    pub fn waiting_user(&self, zone: ZoneId, ticket: TicketId) -> Option<&[u8]> {
        let ticket = self.tickets.get(zone, &ticket)?;
        self.user_of_claim(ticket).map(|user| &*user.name)
    }

    /// The user of a waiting claim, if any. The user of a conversion is that of its grant.
    pub(in crate::machine) fn user_of_claim(&self, ticket: &Ticket) -> Option<&User> {
        let converted = ticket.converted_grant().map(|at| self.grants.at(at));
        let user = converted.map_or_else(|| ticket.user(), |grant| grant.user);
        user.map(|at| self.users.at(at))
    }

    /// The name of a claim's user. Empty if it has none.
    pub(in crate::machine) fn user_name(&self, user: Option<Ref<User>>) -> &[u8] {
        user.map_or(&[], |at| &self.users.at(at).name)
    }

    /// The record of the user who sent a command that is about to get locks or to wait. It is created if necessary.
    pub(in crate::machine) fn ensure_user_record(
        &mut self,
        command: &Command,
    ) -> Option<Ref<User>> {
        let zone = command.zone;
        let name = &*command.principal;
        let counts = !name.is_empty() && self.level >= Level::IN_TIME;
        counts.then(|| self.users.get_or_insert(zone, name))
    }

    /// How many locks a waiting claim counts for its user. A claim for any of several locks counts as one.
    pub(in crate::machine) fn ticket_quota_count(&self, ticket: &Ticket) -> usize {
        if ticket.user().is_none() {
            0
        } else if ticket.is_any_of_claim() {
            ticket.wanted_count()
        } else {
            self.requested_lock_keys(ticket).count()
        }
    }

    /// How many locks a grant counts for its user. The counters of limits do not count.
    pub(in crate::machine) fn grant_quota_count(&self, grant: Ref<Grant>) -> usize {
        self.visible_grant_lock_keys(self.grants.at(grant)).count()
    }

    /// The users of all grants and waiting claims, with the number of locks of each.
    pub(in crate::machine) fn quota_counts_by_claim(&self) -> Vec<(Option<Ref<User>>, usize)> {
        let held = self.grants.iter();
        let held = held.map(|(at, grant)| (grant.user, self.grant_quota_count(at)));
        let waiting = self.tickets.iter();
        let waiting = waiting.map(|(_, ticket)| (ticket.user(), self.ticket_quota_count(ticket)));
        let all = held.chain(waiting);
        all.filter(|(user, _)| user.is_some()).collect()
    }
}
