//! Recognizes the late copy of a request that leaves no answer in the log.
//!
//! Such a request reserves a key that is derived from its own. Released programs use their key again for
//! the next claim, so that must stay free.

use super::Context;
use super::retry_identity::derive_key;
use crate::response::problem::Problem;
use tenure_core::base::ids::{Slot, TicketId};
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::query::RequestState;

/// What all copies of a request have in common.
#[derive(Clone, Copy)]
pub(crate) struct RequestMarker(RetryIdentity);

impl RequestMarker {
    pub(crate) const fn identity(self) -> RetryIdentity {
        self.0
    }
}

impl Context {
    /// The marker of the request of `client` that does `action` to the lock in the address.
    pub(crate) fn request_marker(&self, client: RetryIdentity, action: &str) -> RequestMarker {
        RequestMarker(match client {
            RetryIdentity::Key(key) => {
                let of_lock = derive_key(key, self.lock_key().as_bytes());
                RetryIdentity::Key(derive_key(of_lock, action.as_bytes()))
            }
            RetryIdentity::None | RetryIdentity::Session { .. } => client,
        })
    }

    /// Stores an answer under the marker. No claim has ticket 0, so nothing else changes, at any level.
    pub(crate) async fn mark_as_done(&self, marker: RequestMarker) -> Result<(), Problem> {
        if marker.0 != RetryIdentity::None {
            let ticket = TicketId::new(0);
            self.submit_change(marker.0, ClientRequest::Cancel { ticket })
                .await?;
        }
        Ok(())
    }

    /// A slot at which another copy with this key was done. The log itself refuses a session's used number.
    pub(crate) async fn find_done_copy(
        &self,
        marker: RequestMarker,
    ) -> Result<Option<Slot>, Problem> {
        if !matches!(marker.0, RetryIdentity::Key(_)) {
            return Ok(None);
        }
        let (state, slot) = self.request_state(marker.0, false).await?;
        Ok((state != RequestState::Unknown).then_some(slot))
    }
}
