//! The trait [`LockService`].

use crate::claim::Claim;
use crate::error::Error;
use crate::result_types::{Held, Lock, Verdict};
use std::future::Future;
use std::time::Duration;
use tenure_core::node::input::Verify;
use tenure_core::protocol::key::Key;

/// A lock service.
///
/// It renews no lock by itself: a lease ends `ttl` after the grant, unless the caller calls
/// [`Self::renew`]. Count your own deadline from the moment at which you *called* acquire or renew.
///
/// Dropping a future leaves the queue. A lock that was granted meanwhile is released, at the latest
/// when its ttl ends.
pub trait LockService: Send + Sync {
    /// Takes a lock, and waits for it as long as the claim says.
    ///
    /// # Errors
    ///
    /// [`Error::Held`]: another client has it, at once or until the wait ended.
    fn acquire(&self, claim: Claim) -> impl Future<Output = Result<Held, Error>> + Send;

    /// Releases a lock. Returns whether the grant had ended before.
    ///
    /// # Errors
    ///
    /// [`Error::BadProof`]: the token does not belong to the grant. Nothing changes.
    fn release(&self, held: &Held) -> impl Future<Output = Result<bool, Error>> + Send;

    /// Renews a lease for `ttl` from now, or for its own ttl if `None`. Returns the time that
    /// remains.
    ///
    /// A shorter `ttl` counts for later renewals: the lease keeps the end that was promised.
    ///
    /// # Errors
    ///
    /// [`Error::NotHeld`]: it was released, or it expired. [`Error::NotLeased`],
    /// [`Error::BadProof`].
    fn renew(
        &self,
        held: &Held,
        ttl: Option<Duration>,
    ) -> impl Future<Output = Result<Duration, Error>> + Send;

    /// The state of a lock, with its holders and its queue. Linearizable.
    ///
    /// # Errors
    ///
    /// No server answered.
    fn query(&self, key: &Key) -> impl Future<Output = Result<Lock, Error>> + Send;

    /// Checks whether a grant still holds the lock, for a client other than its holder, such as a
    /// storage. Linearizable.
    ///
    /// # Errors
    ///
    /// [`Error::BadProof`]: the token does not belong to the grant.
    fn verify(&self, grant: Verify) -> impl Future<Output = Result<Verdict, Error>> + Send;

    /// Waits until the lock's holders or its queue differ from `seen`, and returns the new state.
    /// Start with [`Lock::default`], a free lock. It may skip short-lived states in between, so it
    /// shows how the lock is, not its history.
    ///
    /// # Errors
    ///
    /// No server answered.
    fn watch(&self, key: &Key, seen: &Lock) -> impl Future<Output = Result<Lock, Error>> + Send;
}
