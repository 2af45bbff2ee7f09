//! Renewals of a lease by its proof.

use crate::client_handle::Client;
use crate::error::Error;
use std::time::Duration;
use tenure_core::client::ClientCall;
use tenure_core::node::input::Proof;
use tenure_core::protocol::answer::Answer;
use tenure_rt::clock::millis;

/// The result of a renewal.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Renewed {
    /// The time for which the lease lasts at least.
    pub ttl: Duration,
    /// Set if an operator revoked the lease: it ends after this time at the latest, whatever the
    /// client renews. Release it before.
    pub revoked: Option<Duration>,
}

/// The result of a renewal, with what a shorter ttl has done.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Renewal {
    /// The new term of the lease.
    pub renewed: Renewed,
    /// The number of this renewal, from 1. `None` while a server of version 0.1 is a member.
    pub number: Option<u32>,
    /// Set if the lease keeps a later end that was promised before: the time until then.
    pub remaining: Option<Duration>,
}

impl Client {
    /// Renews a lease by its proof, for `ttl` from now, or for its own ttl if `None`.
    ///
    /// A shorter `ttl` ends the lease earlier only if this client holds it. Otherwise it counts for
    /// later renewals: see [`Self::shorten`].
    ///
    /// # Errors
    ///
    /// The proof is wrong, the grant is not held or not a lease, or no server answered.
    pub async fn renew(&self, proof: Proof, ttl: Option<Duration>) -> Result<Renewed, Error> {
        Ok(self.renew_following(proof, ttl, None).await?.renewed)
    }

    /// Renews a lease so that it ends after `ttl`, even if a later end was promised. Make sure that no
    /// process relies on that. If another renewal intervenes, the later end stays: see [`Renewal::remaining`].
    ///
    /// # Errors
    ///
    /// The proof is wrong, the grant is not held or not a lease, or no server answered.
    pub async fn shorten(&self, proof: Proof, ttl: Duration) -> Result<Renewal, Error> {
        let first = self.renew_following(proof.clone(), Some(ttl), None).await?;
        match first.remaining {
            Some(_) => self.renew_following(proof, Some(ttl), first.number).await,
            None => Ok(first),
        }
    }

    /// Like [`Self::renew`]. A shorter `ttl` ends the lease earlier if `follows` is the number of its
    /// last renewal, or 0 before the first. So a delayed request cannot undo a later renewal.
    ///
    /// # Errors
    ///
    /// The proof is wrong, the grant is not held or not a lease, or no server answered.
    pub async fn renew_following(
        &self,
        proof: Proof,
        ttl: Option<Duration>,
        follows: Option<u32>,
    ) -> Result<Renewal, Error> {
        let ttl_ms = ttl.map(millis);
        let call = ClientCall::Renew {
            proof,
            ttl_ms,
            follows,
        };
        let Answer::Renewed {
            ttl_ms,
            revoked_ms,
            renewal,
            remaining_ms,
            ..
        } = self.call(call).await?.into_answer()?
        else {
            return Err(Error::Confused);
        };
        Ok(Renewal {
            renewed: Renewed {
                ttl: Duration::from_millis(ttl_ms),
                revoked: revoked_ms.map(Duration::from_millis),
            },
            number: renewal,
            remaining: remaining_ms.map(Duration::from_millis),
        })
    }
}
