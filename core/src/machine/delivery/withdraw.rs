//! Withdraws a claim by its key, for a client that has given up and does not know what the claim got.
//!
//! Repeating the claim would tell the client too. But a claim that no server had accepted would then take
//! the lock.

use crate::base::collections::record_table::Ref;
use crate::base::ids::{Fence, RequestId, ZoneId};
use crate::machine::Machine;
use crate::machine::delivery::request_dedup::RequestSource;
use crate::machine::store::records::{Grant, RequestOutcome};
use crate::protocol::answer::{Answer, Refusal};
use crate::protocol::command::Command;

impl Machine {
    pub(in crate::machine) fn withdraw_claim(
        &mut self,
        command: &Command,
        claim: RequestId,
    ) -> Result<Answer, Refusal> {
        let zone = command.zone;
        if let Some(RequestOutcome::Waiting(at)) = self.remembered_outcome(zone, claim) {
            let ticket = self.tickets.at(*at).id;
            if let Ok(answer) = self.cancel_ticket(command, ticket, RequestSource::Anonymous) {
                return Ok(answer);
            }
        }
        let grant = self.plan_withdrawal(zone, claim)?;
        let fence = grant.map_or_else(Fence::default, |at| self.grants.at(at).fence);
        match grant {
            Some(at) => self.release_grant(at),
            None => self.refuse_late_copies(zone, claim),
        }
        Ok(Answer::Released {
            fence,
            already: grant.is_none(),
            entered: 0,
        })
    }

    /// The grant that a withdrawal would release.
    pub(in crate::machine) fn plan_withdrawal(
        &self,
        zone: ZoneId,
        claim: RequestId,
    ) -> Result<Option<Ref<Grant>>, Refusal> {
        match self.remembered_outcome(zone, claim) {
            Some(RequestOutcome::Granted { fence }) => Ok(self.live_grant_by_fence(zone, *fence)),
            Some(_) => Ok(None),
            None => self.check_room_for_answer(zone).map(|()| None),
        }
    }
}
