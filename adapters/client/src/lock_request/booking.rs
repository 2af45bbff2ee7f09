//! Bookings that wait without a client.

use crate::client_handle::Client;
use crate::connection_task::DriverMessage;
use crate::error::Error;
use crate::handover::owner_name;
use crate::released_types::Grant;
use tenure_core::base::ids::{Fence, TicketId};
use tenure_core::base::limits::WAIT_MS_MAX;
use tenure_core::client::{ClientCall, Failed};
use tenure_core::node::input::{ClientRequest, Proof};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Acquire, Lifetime, check_owner_name};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::pool::Pool;
use tenure_core::query::Selector;
use tenure_core::wire::client::ServerMessage;

/// The result of [`LockRequest::book_when_free`](crate::LockRequest::book_when_free). Dropping it ends nothing.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Booking {
    /// The lock was free. The client does not renew it.
    #[non_exhaustive]
    Granted {
        /// The locks and their fence.
        grant: Box<Grant>,
        /// The proof for [`Client::renew`] and [`Client::release`].
        proof: Proof,
    },
    /// The booking waits. Once it has begun, [`Client::find_owned`] finds it.
    #[non_exhaustive]
    Queued {
        /// The ticket, for [`Client::place`] and [`Client::cancel`].
        ticket: TicketId,
        /// The number of claims before it plus one.
        position: u64,
    },
}

/// What the cancellation of a booking has ended.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum CancelledBooking {
    /// Its wait.
    Wait(TicketId),
    /// Its grant, since it had begun.
    Grant(Fence),
}

impl Client {
    pub(crate) async fn send_booking(&self, mut acquire: Acquire) -> Result<Booking, Error> {
        if acquire.life == Lifetime::Session {
            return Err(Failed::Invalid("a waiting booking needs a ttl or a fixed end").into());
        }
        acquire.detached = true;
        if acquire.wait_ms == 0 {
            acquire.wait_ms = WAIT_MS_MAX;
        }
        let call = ClientCall::Acquire {
            acquire,
            renew: false,
            timeout: None,
        };
        let _permit = self.take_guard_permit()?; // reserves room for the message to the client's task
        // The reply guards the grant, so it must live until `Forget` is sent.
        let reply = self.call(call).await?;
        let ServerMessage::Decided { answer, token, .. } = reply.message else {
            return Err(Error::Confused);
        };
        match (answer, token) {
            (Answer::BookingQueued { ticket, position }, _) => {
                Ok(Booking::Queued { ticket, position })
            }
            (Answer::Granted(grant), Some(token)) => {
                self.notify_driver(DriverMessage::Forget(grant.fence));
                let proof = Proof::of(&grant, token);
                let grant = Box::new(Grant::from_core(grant));
                Ok(Booking::Granted { grant, proof })
            }
            _ => Err(Error::Confused),
        }
    }

    /// Ends what an owner of this client's user has [booked](crate::LockRequest::book_when_free) last
    /// for this lock: the wait, or the grant if the booking has begun. `None` if there is neither.
    ///
    /// # Errors
    ///
    /// A server is older than version 0.5, or no server answered.
    pub async fn cancel_booking(
        &self,
        key: Key,
        owner: &str,
    ) -> Result<Option<CancelledBooking>, Error> {
        self.send_cancellation(owner, Some(key), None).await
    }

    /// Like [`Self::cancel_booking`], for the booking of a pool. Give the labels as you did then.
    ///
    /// # Errors
    ///
    /// A server is older than version 0.5, or no server answered.
    pub async fn cancel_pool_booking(
        &self,
        labels: Selector,
        owner: &str,
    ) -> Result<Option<CancelledBooking>, Error> {
        self.send_cancellation(owner, None, Pool::with_labels(labels).map(Box::new))
            .await
    }

    async fn send_cancellation(
        &self,
        owner: &str,
        key: Option<Key>,
        pool: Option<Box<Pool>>,
    ) -> Result<Option<CancelledBooking>, Error> {
        let owner = owner_name(owner);
        check_owner_name(&owner).map_err(Failed::Invalid)?;
        match self
            .submit_change(ClientRequest::CancelBooking { owner, key, pool })
            .await?
        {
            Answer::Cancelled { ticket } => Ok(Some(CancelledBooking::Wait(ticket))),
            Answer::Released { fence, already, .. } => {
                Ok((!already).then_some(CancelledBooking::Grant(fence)))
            }
            _ => Err(Error::Confused),
        }
    }
}
