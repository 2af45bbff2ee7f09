//! Ends what is due, in bounded pieces (rule 42).

use super::Machine;
use super::store::records::{Grant, KeyedRequest, Session, SessionEnding, Ticket};
use super::work_queue::Item;
use crate::base::collections::record_table::Ref;
use crate::base::collections::timers::Timers;
use crate::base::ids::ZoneId;
use crate::base::time::ClusterTime;
use alloc::collections::BTreeSet;

pub(super) mod before_command;
pub(super) mod budget_sharing;
pub(super) mod deferred_work;
pub(super) mod entry_work_budget;

/// A record whose time has ended. If several end at the same time, they are handled in this order.
#[derive(Clone, Copy, Debug)]
pub(super) enum DueRecord {
    Session(Ref<Session>),
    Lease(Ref<Grant>),
    Ticket(Ref<Ticket>),
    Answer(Ref<KeyedRequest>),
    Item(Ref<Item>),
}

impl Machine {
    /// Ends what is due in one zone or in all, as far as the budget allows. The rest stays first in its
    /// heap and counts as ended for every command. The next entries continue with it.
    pub(super) fn expire_due(&mut self, zone: Option<ZoneId>) {
        while !self.budget.is_used_up()
            && let Some(due) = self.earliest_due_record(zone)
            && self.is_record_due(due)
        {
            match due {
                DueRecord::Session(session) => {
                    self.spend_lock_budget(1);
                    self.end_session(session, SessionEnding::Expired);
                }
                DueRecord::Lease(grant) => {
                    self.spend_lock_budget(self.grants.lock_count_of(grant));
                    self.end_grant_as_lost(grant);
                }
                DueRecord::Ticket(ticket) => {
                    self.spend_lock_budget(self.claimed_lock_count(ticket));
                    self.expire_ticket(ticket);
                }
                DueRecord::Answer(request) => {
                    self.spend_lock_budget(1);
                    self.requests.remove_expired(request);
                }
                DueRecord::Item(item) => {
                    self.spend_lock_budget(1);
                    self.on_item_due(item);
                }
            }
            self.serve_marked_locks(false);
        }
    }

    /// The record that is due first, in one zone or in all.
    pub(super) fn earliest_due_record(&self, zone: Option<ZoneId>) -> Option<DueRecord> {
        let all = [
            self.sessions
                .timers()
                .earliest(zone)
                .map(DueRecord::Session),
            self.grants.timers().earliest(zone).map(DueRecord::Lease),
            self.tickets.timers().earliest(zone).map(DueRecord::Ticket),
            self.requests.timers().earliest(zone).map(DueRecord::Answer),
            self.items.timers().earliest(zone).map(DueRecord::Item),
        ];
        // For equal times `min_by_key` returns the first.
        all.into_iter()
            .flatten()
            .min_by_key(|due| self.record_due_time(*due))
    }

    /// The zones in which something is due, in order.
    pub(super) fn zones_with_due_records(&self) -> impl Iterator<Item = ZoneId> + use<> {
        let mut zones = BTreeSet::new();
        zones.extend(self.zones_with_due_timers(self.sessions.timers(), DueRecord::Session));
        zones.extend(self.zones_with_due_timers(self.grants.timers(), DueRecord::Lease));
        zones.extend(self.zones_with_due_timers(self.tickets.timers(), DueRecord::Ticket));
        zones.extend(self.zones_with_due_timers(self.requests.timers(), DueRecord::Answer));
        zones.extend(self.zones_with_due_timers(self.items.timers(), DueRecord::Item));
        zones.into_iter()
    }

    fn zones_with_due_timers<T>(
        &self,
        timers: &Timers<T>,
        kind: fn(Ref<T>) -> DueRecord,
    ) -> impl Iterator<Item = ZoneId> {
        let firsts = timers.earliest_per_zone().iter();
        firsts.map_while(move |(zone, at)| self.is_record_due(kind(*at)).then_some(*zone))
    }

    pub(super) fn is_record_due(&self, due: DueRecord) -> bool {
        self.record_due_time(due) <= self.stamp
    }

    pub(super) fn record_due_time(&self, due: DueRecord) -> ClusterTime {
        match due {
            DueRecord::Session(at) => self.grace.effective_deadline(self.sessions.at(at).deadline),
            DueRecord::Lease(at) => self.grace.effective_deadline(self.grants.at(at).deadline()),
            DueRecord::Ticket(at) => self.tickets.at(at).deadline,
            DueRecord::Answer(at) => self.requests.at(at).forget_at,
            DueRecord::Item(at) => self.items.at(at).until,
        }
    }
}
