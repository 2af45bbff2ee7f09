//! The users who hold locks or wait for them, and how many.
//!
//! A user has one record in each such zone, to which grants and waiting claims refer. A cluster where no client authenticates has
//! no such records.

use super::Machine;
use super::command::Command;
use super::level::Level;
use super::state::{Ticket, User};
use super::table::Ref;
use crate::ids::{TicketId, ZoneId};
use alloc::vec::Vec;

impl Machine {
    /// The user whose claim waits under this ticket, or whose grant is being converted. `None` if the client did not
    /// authenticate.
    pub fn user_who_waits(&self, zone: ZoneId, ticket: TicketId) -> Option<&[u8]> {
        let ticket = self.tickets.at(self.ticket_of(zone, ticket)?);
        self.user_of_claim(ticket).map(|user| &*user.name)
    }

    /// The user of a waiting claim, if any. The user of a conversion is that of its grant.
    pub(super) fn user_of_claim(&self, ticket: &Ticket) -> Option<&User> {
        let converted = ticket.converts().map(|at| self.grants.at(at));
        let user = converted.map_or_else(|| ticket.user(), |grant| grant.user);
        user.map(|at| self.users.at(at))
    }

    /// The record of a user.
    pub(super) fn user_of(&self, zone: ZoneId, name: &[u8]) -> Option<Ref<User>> {
        let hash = self.hasher.hash(zone, name);
        self.users
            .find(hash, |user| user.zone == zone && *user.name == *name)
    }

    /// The record of the user who sent a command that is about to get locks or to wait. It is created if necessary.
    pub(super) fn user_for(&mut self, command: &Command) -> Option<Ref<User>> {
        let (zone, name) = (command.zone, &*command.principal);
        if name.is_empty() || self.level < Level::IN_TIME {
            return None;
        }
        if let Some(known) = self.user_of(zone, name) {
            return Some(known);
        }
        Some(self.users.insert(User {
            zone,
            name: name.into(),
            locks: 0,
        }))
    }

    /// How many locks a waiting claim counts for its user. A claim for any of several locks counts as one.
    pub(super) fn locks_counted(&self, ticket: &Ticket) -> usize {
        if ticket.user().is_none() {
            0
        } else if ticket.wants_any() {
            1
        } else {
            self.entries_of(ticket).count()
        }
    }

    /// Adds to the number of locks that a user holds or waits for.
    pub(super) fn count_locks(&mut self, user: Option<Ref<User>>, locks: usize) {
        if let Some(user) = user {
            self.users.at_mut(user).locks += locks;
        }
    }

    /// Subtracts from that number. The record of a user without locks is removed only after the entry, because a claim that
    /// ends may become a grant.
    pub(super) fn discount_locks(&mut self, user: Option<Ref<User>>, locks: usize) {
        let Some(at) = user else { return };
        let user = self.users.at_mut(at);
        user.locks -= locks;
        if user.locks == 0 {
            self.idle_users.push(at);
        }
    }

    /// Counts the locks of all users after a snapshot was read.
    pub(super) fn count_all_locks(&mut self) {
        for (user, locks) in self.locks_by_user() {
            self.count_locks(user, locks);
        }
    }

    /// The users of all grants and waiting claims, with the number of locks of each.
    pub(super) fn locks_by_user(&self) -> Vec<(Option<Ref<User>>, usize)> {
        let held = self.grants.iter();
        let held = held.map(|(at, grant)| (grant.user, self.keys_held(at)));
        let wanted = self.tickets.iter();
        let wanted = wanted.map(|(_, ticket)| (ticket.user(), self.locks_counted(ticket)));
        let all = held.chain(wanted);
        all.filter(|(user, _)| user.is_some()).collect()
    }

    /// Removes the records of users who have no locks left.
    pub(super) fn forget_idle_users(&mut self) {
        let mut idle: Vec<Ref<User>> = core::mem::take(&mut self.idle_users);
        for at in idle.drain(..) {
            // It may be listed twice, or have new locks.
            let known = self.users.peek(at);
            if known.is_some_and(|user| user.locks == 0) {
                self.users.remove(at);
            }
        }
        self.idle_users = idle;
    }
}
