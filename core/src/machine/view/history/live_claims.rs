//! The grants and waits that have no end in the history, because they go on.

use crate::base::ids::{Fence, TicketId, ZoneId};
use crate::base::time::TimeOfDay;
use crate::machine::Machine;
use crate::machine::store::records::Ticket;
use crate::protocol::claim_outcome::Attempt;
use crate::protocol::command::Mode;
use crate::protocol::history_record::HistoryRecord;
use alloc::vec::Vec;

/// One lock of a grant whose end was not recorded. Its time may be over already.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LiveHold<'a> {
    pub(crate) fence: Fence,
    pub(crate) mode: Mode,
    pub(crate) holder: &'a [u8],
    pub(crate) user: &'a [u8],
    pub(crate) owner: &'a [u8],
    /// `None` if the grant has ended, and only its lock delay lasts; or if the time of day is unknown.
    pub(crate) began: Option<TimeOfDay>,
    pub(crate) attempt: Option<Attempt>,
    /// Its lock delay or minimum time, if it has ended.
    pub(crate) closure: Option<HistoryRecord<'a>>,
}

/// A waiting claim whose end was not recorded. Its time may be over already.
#[derive(Clone, Debug)]
pub(crate) struct LiveWait<'a> {
    pub(crate) locks: Vec<(&'a [u8], Mode)>,
    pub(crate) holder: &'a [u8],
    pub(crate) user: &'a [u8],
    pub(crate) owner: &'a [u8],
    pub(crate) pool: &'a [u8],
    pub(crate) began: TimeOfDay,
}

impl Ticket {
    /// See [`HistoryRecord::pool`].
    pub(in crate::machine) fn recorded_pool(&self) -> &[u8] {
        self.pool_class()
            .map_or(&[], |class| class.pool.labels.as_str().as_bytes())
    }
}

impl Machine {
    /// The holds of a lock by fence, after that of the grant `last`. If that does not hold it, all.
    pub(crate) fn live_holds_after<'a>(
        &'a self,
        zone: ZoneId,
        key: &[u8],
        last: Fence,
    ) -> impl Iterator<Item = LiveHold<'a>> + use<'a> {
        let found = self.locks.find(zone, key).into_iter();
        found.flat_map(move |at| {
            let lock = self.locks.at(at);
            let holders = self.grants.holders_after(at, lock, last);
            holders.map(move |(grant, hold)| LiveHold {
                fence: grant.fence,
                mode: self.locks.mode_of(lock, hold.packed_mode),
                holder: self.holder_name(grant),
                user: self.user_name(grant.user),
                owner: grant.owner_name(),
                began: self
                    .start_time_of_day(grant.since)
                    .filter(|_| !grant.is_lost()),
                attempt: self.attempt_of_grant(grant),
                closure: self.closure_by_grant(grant, &lock.key),
            })
        })
    }

    /// `None` if the claim does not wait, or if the time of day is unknown.
    pub(crate) fn live_wait(&self, zone: ZoneId, id: TicketId) -> Option<LiveWait<'_>> {
        let ticket = self.tickets.get(zone, &id)?;
        Some(LiveWait {
            locks: self.recorded_locks_of_ticket(ticket, |_| true).collect(),
            holder: self.waiter_name(ticket),
            user: self.waiter_user_name(ticket),
            owner: ticket.owner_name(),
            pool: ticket.recorded_pool(),
            began: self.start_time_of_day(ticket.since)?,
        })
    }

    /// Whether any zone has a grant.
    pub(crate) fn has_grants(&self) -> bool {
        self.grants.len() > 0
    }
}
