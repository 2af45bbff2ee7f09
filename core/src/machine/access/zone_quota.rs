//! The limit of the locks and waiting claims in a zone: its quota or the machine's limit, whichever
//! is lower.

use crate::base::ids::ZoneId;
use crate::machine::Machine;
use crate::protocol::answer::Table as QuotaTable;

impl Machine {
    pub(in crate::machine) fn exceeded_zone_limit(
        &self,
        zone: ZoneId,
        keys: usize,
        free: bool,
    ) -> Option<QuotaTable> {
        let quota = self.shared.quota(zone);
        self.zones.get(&zone)?;
        let waiting = self.queues.awaited_lock_count_in(zone) + keys;
        if self.grants.held_lock_count_in(zone) + waiting
            > min_of_limit_and_quota(self.limits.locks, quota.locks)
        {
            return Some(QuotaTable::Locks);
        }
        let tickets_max = min_of_limit_and_quota(self.limits.tickets, quota.tickets);
        (!free && waiting > tickets_max).then_some(QuotaTable::Tickets)
    }
}

pub(in crate::machine) fn min_of_limit_and_quota(limit: usize, quota: Option<u64>) -> usize {
    let quota = quota.and_then(|quota| usize::try_from(quota).ok());
    quota.map_or(limit, |quota| quota.min(limit))
}
