//! The waiting claims for pools, by class.

use crate::base::collections::record_table::{Ref, Table};
use crate::base::collections::sorted_index::{IndexPosition, SortedIndex};
use crate::base::ids::{TicketId, ZoneId};
use crate::machine::lock::pool::{PoolClass, PoolTerms};
use crate::machine::store::records::Ticket;
use crate::machine::store::wait_queue_order::QueueKey;
use alloc::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(in crate::machine) struct PoolClasses {
    /// The classes of each zone that has some.
    zones: BTreeMap<ZoneId, BTreeMap<PoolClass, ClassMembers>>,
    /// The claims for whose classes their zone has no room.
    undispatched: BTreeMap<ZoneId, BTreeSet<TicketId>>,
}

/// The claims of one class.
#[derive(Debug, Default)]
pub(in crate::machine) struct ClassMembers {
    count: usize,
    /// Those that have a client and no offer, by turn.
    ready: SortedIndex<Ticket>,
}

fn is_ready(ticket: &Ticket) -> bool {
    !ticket.offered && !ticket.is_passed_over()
}

impl ClassMembers {
    pub(crate) const fn count(&self) -> usize {
        self.count
    }

    /// The claim that the class serves next.
    pub(crate) fn first(&self) -> Option<Ref<Ticket>> {
        self.ready.iter_from(IndexPosition::default()).next()
    }

    /// The number of claims that are served before this turn.
    pub(crate) fn count_before(&self, turn: QueueKey, table: &Table<Ticket>) -> usize {
        self.ready.rank(self.seek(turn, table))
    }

    fn seek(&self, turn: QueueKey, table: &Table<Ticket>) -> IndexPosition {
        self.ready
            .seek(|at| table.at(at).queue_key_when_connected() < turn)
    }
}

impl PoolClasses {
    pub(crate) fn count_in(&self, zone: ZoneId) -> usize {
        self.zones.get(&zone).map_or(0, BTreeMap::len)
    }

    pub(crate) fn has_undispatched_in(&self, zone: ZoneId) -> bool {
        self.undispatched.contains_key(&zone)
    }

    pub(crate) fn zones_with_undispatched(&self) -> impl Iterator<Item = ZoneId> {
        self.undispatched.keys().copied()
    }

    pub(crate) fn first_undispatched(&self, zone: ZoneId) -> Option<TicketId> {
        self.undispatched.get(&zone)?.first().copied()
    }

    pub(crate) fn in_zone(
        &self,
        zone: ZoneId,
    ) -> impl Iterator<Item = (&PoolClass, &ClassMembers)> {
        self.zones.get(&zone).into_iter().flatten()
    }

    pub(crate) fn members(&self, zone: ZoneId, class: &PoolClass) -> Option<&ClassMembers> {
        self.zones.get(&zone)?.get(class)
    }

    pub(super) fn insert(&mut self, at: Ref<Ticket>, table: &Table<Ticket>) {
        let ticket = table.at(at);
        let Some(PoolTerms {
            class,
            is_dispatched,
            ..
        }) = ticket.pool_terms()
        else {
            return;
        };
        if !is_dispatched {
            self.undispatched
                .entry(ticket.zone)
                .or_default()
                .insert(ticket.id);
            return;
        }
        let classes = self.zones.entry(ticket.zone).or_default();
        let members = match classes.get_mut(class) {
            Some(known) => known,
            None => classes.entry(class.clone()).or_default(),
        };
        members.count += 1;
        if is_ready(ticket) {
            members
                .ready
                .insert(members.seek(ticket.queue_key_when_connected(), table), at);
        }
    }

    pub(super) fn remove(&mut self, at: Ref<Ticket>, table: &Table<Ticket>) {
        let ticket = table.at(at);
        let Some(PoolTerms {
            class,
            is_dispatched,
            ..
        }) = ticket.pool_terms()
        else {
            return;
        };
        if !is_dispatched {
            let claims = self.undispatched.entry(ticket.zone).or_default();
            claims.remove(&ticket.id);
            if claims.is_empty() {
                self.undispatched.remove(&ticket.zone);
            }
            return;
        }
        let classes = self.zones.entry(ticket.zone).or_default();
        let Some(members) = classes.get_mut(class) else {
            panic!("a claim for a pool is in its class");
        };
        members.count -= 1;
        if is_ready(ticket) {
            members
                .ready
                .remove(members.seek(ticket.queue_key_when_connected(), table), at);
        }
        if members.count == 0 {
            classes.remove(class);
        }
        if classes.is_empty() {
            self.zones.remove(&ticket.zone);
        }
    }
}
