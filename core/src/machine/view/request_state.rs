//! What has become of a request that has a key or a number.

use crate::base::ids::{Fence, ZoneId};
use crate::machine::Machine;
use crate::machine::store::records::RequestOutcome;
use crate::protocol::answer::{Answer, Refusal};
use crate::protocol::command::RetryIdentity;
use crate::protocol::key::Key;
use alloc::vec::Vec;

/// What the log remembers of a request. Only the log can tell whether a retry has the same content.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum RequestState {
    /// It has not arrived, or is forgotten.
    Unknown,
    /// It is a claim that waits or holds. A retry can name these locks.
    Live(Vec<Key>),
    /// A claim with its key or number is refused.
    Ended(Refusal),
    /// It has released the grant with this fence.
    Released(Fence),
}

impl Machine {
    pub(crate) fn request_state(&self, zone: ZoneId, client: RetryIdentity) -> RequestState {
        match self.find_request_outcome(zone, client) {
            None | Some(RequestOutcome::Undecided) => RequestState::Unknown,
            Some(RequestOutcome::Waiting(at)) => {
                let ticket = self.tickets.at(*at);
                // If the key is forgotten before the retry, only a claim for a pool finds the other locks.
                let count = ticket
                    .pool_class()
                    .map_or(usize::MAX, |class| class.count.into());
                RequestState::Live(
                    self.requested_lock_keys(ticket)
                        .take(count)
                        .map(Key::copied)
                        .collect(),
                )
            }
            Some(RequestOutcome::Granted { fence }) => match self.live_grant_by_fence(zone, *fence)
            {
                Some(at) => RequestState::Live(
                    self.visible_grant_lock_keys(self.grants.at(at))
                        .map(Key::copied)
                        .collect(),
                ),
                None => RequestState::Ended(Refusal::Over),
            },
            Some(RequestOutcome::Final(answer)) => RequestState::Ended(refusal_after(answer)),
            Some(RequestOutcome::Released {
                fence,
                already: false,
                ..
            }) => RequestState::Released(*fence),
            Some(RequestOutcome::Released { .. }) => RequestState::Ended(Refusal::RequestIdReused),
        }
    }

    fn find_request_outcome(&self, zone: ZoneId, client: RetryIdentity) -> Option<&RequestOutcome> {
        match client {
            RetryIdentity::None => None,
            RetryIdentity::Key(id) => self.remembered_outcome(zone, id),
            RetryIdentity::Session { id, seq, .. } => {
                let answers = &self.sessions.at(self.find_live_session(zone, id)?).answers;
                let index = answers
                    .binary_search_by_key(&seq, |answer| answer.seq)
                    .ok()?;
                answers.get(index).map(|answer| &answer.outcome)
            }
        }
    }
}

fn refusal_after(answer: &Answer) -> Refusal {
    if let Answer::Refused(refusal) = answer {
        refusal.clone()
    } else if let Answer::Cancelled { .. } = answer {
        Refusal::Cancelled
    } else {
        Refusal::RequestIdReused
    }
}
