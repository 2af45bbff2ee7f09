//! The limit of the locks and waiting claims in a zone: its quota or the machine's limit, whichever
//! is lower.

use crate::base::ids::ZoneId;
use crate::machine::store::records::Ticket;
use crate::machine::{Machine, len_to_u64};
use crate::protocol::answer::{Refusal, Table as QuotaTable};
use crate::protocol::command::Acquire;

/// What waiting claims count towards the limits of their zone.
#[derive(Clone, Copy, Default)]
pub(in crate::machine) struct WaitingUsage {
    /// For the machine's limits, which bound its memory.
    entries: usize,
    /// For the quotas. A claim for a pool is one ticket, and as many locks as it takes.
    pub(in crate::machine) tickets: usize,
    pub(in crate::machine) locks: usize,
}

impl Machine {
    pub(in crate::machine) fn waiting_usage(&self, zone: ZoneId) -> WaitingUsage {
        let entries = self.queues.awaited_lock_count_in(zone);
        let named = entries - self.queues.pool_entry_count_in(zone);
        let mut usage = WaitingUsage {
            entries,
            tickets: named,
            locks: named,
        };
        for (class, members) in self.tickets.classes().in_zone(zone) {
            usage.tickets += members.count();
            usage.locks += members.count() * usize::from(class.count);
        }
        usage
    }

    /// Refuses a zone's first command if there is no room for the zone's record.
    pub(in crate::machine) fn check_room_for_zone(&self, zone: ZoneId) -> Result<(), Refusal> {
        let what = QuotaTable::Zones;
        let has_room = self.zones.len() < self.limits.zones || self.zones.contains_key(&zone);
        has_room.then_some(()).ok_or(Refusal::Quota { what })
    }

    pub(in crate::machine) fn exceeded_zone_limit(
        &self,
        zone: ZoneId,
        keys: usize,
        free: bool,
    ) -> Option<QuotaTable> {
        self.limit_exceeded_with(
            zone,
            WaitingUsage {
                entries: keys,
                tickets: keys,
                locks: keys,
            },
            free,
        )
    }

    pub(in crate::machine) fn zone_limit_exceeded_by(
        &self,
        zone: ZoneId,
        claim: &Acquire,
        free: bool,
    ) -> Option<QuotaTable> {
        let entries = claim.parts.count();
        match claim.pool {
            Some(_) => self.limit_exceeded_with(
                zone,
                WaitingUsage {
                    entries,
                    tickets: 1,
                    locks: claim.wanted_count(),
                },
                free,
            ),
            None => self.exceeded_zone_limit(zone, entries, free),
        }
    }

    /// Whether a waiting claim may join one more queue.
    pub(in crate::machine) fn has_room_for_entry(&self, ticket: &Ticket) -> bool {
        let counted = usize::from(ticket.pool_class().is_none());
        self.limit_exceeded_with(
            ticket.zone,
            WaitingUsage {
                entries: 1,
                tickets: counted,
                locks: counted,
            },
            false,
        )
        .is_none()
    }

    fn limit_exceeded_with(
        &self,
        zone: ZoneId,
        added: WaitingUsage,
        free: bool,
    ) -> Option<QuotaTable> {
        let quota = self.shared.quota(zone);
        let exceeds = |used, quota: Option<u64>| quota.is_some_and(|max| len_to_u64(used) > max);
        let held = self.grants.held_lock_count_in(zone);
        let used = self.waiting_usage(zone);
        let entries = used.entries + added.entries;
        if held + entries > self.limits.locks
            || exceeds(held + used.locks + added.locks, quota.locks)
        {
            return Some(QuotaTable::Locks);
        }
        let is_full =
            entries > self.limits.tickets || exceeds(used.tickets + added.tickets, quota.tickets);
        (!free && is_full).then_some(QuotaTable::Tickets)
    }
}

pub(in crate::machine) fn min_of_limit_and_quota(limit: usize, quota: Option<u64>) -> usize {
    let quota = quota.and_then(|quota| usize::try_from(quota).ok());
    quota.map_or(limit, |quota| quota.min(limit))
}
