//! Estimates what it takes to apply a command, so that the leader can keep its entries short.

use crate::base::collections::fair_queue::Lane;
use crate::base::ids::{Fence, TicketId, ZoneId};
use crate::base::limits::{CLAIM_KEYS_MAX, CLAIM_LIMITS_MAX, ENTRY_COST_MAX};
use crate::machine::Machine;
use crate::machine::store::records::RequestOutcome;
use crate::protocol::command::{Convert, Force, Operation};
use crate::protocol::log_codec::{self, CommandHeader};
use bytes::Bytes;

/// Each of these takes about as long as a plain command with its answer, which costs 1.
const KEYS_A_UNIT: usize = 4;
const BYTES_A_UNIT: usize = 256;
const QUEUES_A_UNIT: usize = 32;
/// The bytes of a channel, once for each term of the selectors that it is matched with.
const MATCHED_BYTES_A_UNIT: usize = 16 << 10;

impl Machine {
    /// The lane in which a command waits for the log, and its cost in the present state. What the
    /// command leaves to the entry's budget is not included.
    pub(crate) fn command_lane_and_cost(&self, command: &Bytes) -> (Lane, usize) {
        let plain = 1 + command.len() / BYTES_A_UNIT;
        let Ok(header) = log_codec::decode_header(command) else {
            return (Lane::default(), plain);
        };
        let lane = Lane::new(header.zone, header.is_renewal());
        let of_whole = || {
            let command = header.decode();
            command.map_or(0, |command| {
                self.extra_apply_cost(command.zone, &command.operation)
            })
        };
        (
            lane,
            plain
                + self
                    .extra_apply_cost_by_header(&header)
                    .unwrap_or_else(of_whole),
        )
    }

    /// [`Self::extra_apply_cost`] for the most frequent commands, without decoding them.
    fn extra_apply_cost_by_header(&self, header: &CommandHeader<'_>) -> Option<usize> {
        let keys = match header.released_fence() {
            Some(fence) => self.grant_lock_count_by_fence(header.zone, fence),
            None if self.limit_store.len() == 0 && !self.has_pool_claims(header.zone) => {
                usize::try_from(header.claimed_key_count()?).ok()?
            }
            None => return None,
        };
        (keys <= CLAIM_KEYS_MAX).then_some(keys / KEYS_A_UNIT)
    }

    fn grant_lock_count_by_fence(&self, zone: ZoneId, fence: Fence) -> usize {
        let grant = self.grants.find(zone, &fence);
        grant.map_or(0, |at| self.grants.lock_count_of(at))
    }

    fn extra_apply_cost(&self, zone: ZoneId, operation: &Operation) -> usize {
        let held = |fence: &Fence| self.grant_lock_count_by_fence(zone, *fence);
        let ticket_locks = |ticket: &TicketId| {
            let ticket = self.tickets.find(zone, ticket);
            ticket.map_or(0, |at| self.lock_count_to_serve(at))
        };
        // Finding those that apply would take as long as the command. A counter is half a key.
        let counters = self.limit_store.len().min(CLAIM_LIMITS_MAX) / 2;
        let keys = match operation {
            Operation::Acquire(acquire) => {
                let of_pools =
                    acquire.parts.count() * self.pool_term_count(zone) / self.terms_a_key();
                of_pools + acquire.parts.count() + acquire.parts.indirect().map_or(0, |_| counters)
            }
            Operation::Push { channel, .. } => {
                let matched =
                    self.workers.selector_term_count_for(zone, channel) * channel.as_bytes().len();
                return counters / KEYS_A_UNIT + matched / MATCHED_BYTES_A_UNIT;
            }
            Operation::Release { fence, .. }
            | Operation::ReleaseAtLeast { fence, .. }
            | Operation::Adopt { fence, .. }
            | Operation::Complete { fence, .. }
            | Operation::FailAttempt { fence, .. }
            | Operation::ReportFailure { fence, .. }
            | Operation::Convert(Convert { fence, .. })
            | Operation::Force(Force { fence, .. }) => held(fence),
            Operation::Transfer { fence, to, .. } => held(fence) + ticket_locks(to),
            Operation::Cancel { ticket }
            | Operation::SkipWait { ticket, .. }
            | Operation::Confirm { ticket }
            | Operation::CallerLeft { ticket, .. } => ticket_locks(ticket),
            Operation::Withdraw { claim } => match self.remembered_outcome(zone, *claim) {
                Some(RequestOutcome::Granted { fence }) => held(fence),
                Some(RequestOutcome::Waiting(at)) => self.lock_count_to_serve(*at),
                Some(_) | None => 0,
            },
            Operation::CancelBooking { pool, .. } => pool.as_ref().map_or(1, |_| CLAIM_KEYS_MAX),
            Operation::SetRateLimit { .. } => self.workers.distinct_request_count_in(zone),
            Operation::SetLimit { .. } | Operation::RemoveLimit { .. }
                if self.has_search_cache() =>
            {
                self.workers.distinct_request_count_in(zone)
            }
            Operation::SetLimit { .. } | Operation::RemoveLimit { .. } => {
                return self.queues.len() / QUEUES_A_UNIT;
            }
            // It copies the configuration.
            Operation::Configure(_) => return ENTRY_COST_MAX / 4,
            Operation::Renew { .. }
            | Operation::KeepAlive { .. }
            | Operation::Unheard(_)
            | Operation::ExtendOffer { .. }
            | Operation::ExpireOffer { .. }
            | Operation::OpenSession { .. }
            | Operation::Detach { .. }
            | Operation::CloseSession { .. }
            | Operation::Kill(_)
            | Operation::Resize { .. }
            | Operation::Write(_)
            | Operation::EditTags { .. }
            | Operation::TaintPrefix { .. }
            | Operation::Pass { .. }
            | Operation::RetryItem { .. }
            | Operation::DropItem { .. }
            | Operation::DropFailedItem { .. } => 0,
        };
        keys / KEYS_A_UNIT
    }
}
