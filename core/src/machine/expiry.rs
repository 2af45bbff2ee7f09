//! Ends what is due, in bounded pieces (rule 42).

use super::Machine;
use super::store::records::{Ending, Grant, Request, Session, Ticket};
use super::work_queue::Item;
use crate::base::ids::ZoneId;
use crate::base::time::ClusterTime;
use crate::collections::table::Ref;
use crate::collections::timers::Timers;
use crate::protocol::answer::Event;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

pub(super) mod before_command;
pub(super) mod budget;
pub(super) mod budget_sharing;
pub(super) mod deferred_work;

/// A record whose time has ended. If several end at the same time, they are handled in this order.
#[derive(Clone, Copy, Debug)]
pub(super) enum Due {
    Session(Ref<Session>),
    Lease(Ref<Grant>),
    Ticket(Ref<Ticket>),
    Answer(Ref<Request>),
    Item(Ref<Item>),
}

impl Machine {
    /// Ends what is due in one zone or in all, as far as the budget allows. The rest stays first in its
    /// heap and counts as ended for every command. The next entries continue with it.
    pub(super) fn expire(&mut self, zone: Option<ZoneId>, events: &mut Vec<Event>) {
        while !self.budget.is_used_up()
            && let Some(due) = self.first_due(zone)
            && self.is_due(due)
        {
            match due {
                Due::Session(session) => {
                    self.spend(1);
                    self.end_session(session, Ending::Expired, events);
                }
                Due::Lease(grant) => {
                    self.spend(self.grants.keys_held(grant));
                    self.lose(grant, events);
                }
                Due::Ticket(ticket) => {
                    self.spend(self.keys_wanted(ticket));
                    self.fail(ticket, events);
                }
                Due::Answer(request) => {
                    self.spend(1);
                    self.requests.forget(request);
                }
                Due::Item(item) => {
                    self.spend(1);
                    self.item_due(item);
                }
            }
            self.wake(false, events);
        }
    }

    /// The record that is due first, in one zone or in all.
    pub(super) fn first_due(&self, zone: Option<ZoneId>) -> Option<Due> {
        let all = [
            self.sessions.timers().first(zone).map(Due::Session),
            self.grants.timers().first(zone).map(Due::Lease),
            self.tickets.timers().first(zone).map(Due::Ticket),
            self.requests.timers().first(zone).map(Due::Answer),
            self.items.timers().first(zone).map(Due::Item),
        ];
        // For equal times `min_by_key` returns the first.
        all.into_iter()
            .flatten()
            .min_by_key(|due| self.due_at(*due))
    }

    /// The zones in which something is due, in order.
    pub(super) fn zones_due(&self) -> impl Iterator<Item = ZoneId> + use<> {
        let mut zones = BTreeSet::new();
        zones.extend(self.zones_due_by(self.sessions.timers(), Due::Session));
        zones.extend(self.zones_due_by(self.grants.timers(), Due::Lease));
        zones.extend(self.zones_due_by(self.tickets.timers(), Due::Ticket));
        zones.extend(self.zones_due_by(self.requests.timers(), Due::Answer));
        zones.extend(self.zones_due_by(self.items.timers(), Due::Item));
        zones.into_iter()
    }

    fn zones_due_by<T>(
        &self,
        timers: &Timers<T>,
        kind: fn(Ref<T>) -> Due,
    ) -> impl Iterator<Item = ZoneId> {
        let firsts = timers.firsts().iter();
        firsts.map_while(move |(zone, at)| self.is_due(kind(*at)).then_some(*zone))
    }

    pub(super) fn is_due(&self, due: Due) -> bool {
        self.due_at(due) <= self.stamp
    }

    pub(super) fn due_at(&self, due: Due) -> ClusterTime {
        match due {
            Due::Session(at) => self.grace.effective(self.sessions.at(at).deadline),
            Due::Lease(at) => self.grace.effective(self.grants.at(at).deadline()),
            Due::Ticket(at) => self.tickets.at(at).deadline,
            Due::Answer(at) => self.requests.at(at).forget_at,
            Due::Item(at) => self.items.at(at).until,
        }
    }
}
