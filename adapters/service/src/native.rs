//! A cluster, over the native protocol.

use crate::claim::Claim;
use crate::error::Error;
use crate::result_types::{Held, Holder, Lock, Verdict};
use crate::service::LockService;
use std::time::Duration;
use tenure_client::{Client, Error as ClientError, Failed, Options};
use tenure_core::node::input::Verify;
use tenure_core::protocol::command::Lifetime;
use tenure_core::protocol::key::Key;
use tenure_core::query::Scope;
use tenure_core::wire::codes::{self, Outcome};

/// A cluster, through the async client, which retries at other servers.
#[derive(Clone, Debug)]
pub struct Native {
    client: Client,
}

impl Native {
    /// Connects to servers, given as `host:port`, on the current runtime.
    ///
    /// # Errors
    ///
    /// There are no endpoints, or the system gave no random numbers.
    pub fn connect<E: Into<String>>(endpoints: impl IntoIterator<Item = E>) -> Result<Self, Error> {
        let client = Client::connect(Options::new(endpoints));
        Ok(Self::new(
            client.map_err(|error| convert_client_error(&error))?,
        ))
    }

    /// Uses an existing client. If it has a session, the session proves the locks. They still end
    /// by their own ttl, as the trait says.
    pub const fn new(client: Client) -> Self {
        Self { client }
    }
}

impl LockService for Native {
    async fn acquire(&self, claim: Claim) -> Result<Held, Error> {
        let request = self.client.lock_key(claim.key).mode(claim.mode);
        let mut request = request.wait(claim.wait).holder(&claim.holder).no_renewal();
        if claim.overlaps {
            request = request.overlapping();
        }
        let request = match claim.lifetime {
            Lifetime::Lease { ttl_ms } => request.ttl(Duration::from_millis(ttl_ms)),
            Lifetime::Static => request.forever(),
            Lifetime::Fixed { ms } => request.expires(Duration::from_millis(ms)),
            Lifetime::Session => return Err(Error::Invalid("a session's lock has no ttl".into())),
        };
        let guard = request
            .acquire()
            .await
            .map_err(|error| convert_client_error(&error))?;
        let life = guard.grant().life;
        Ok(Held::new(guard.leave(), life))
    }

    async fn release(&self, held: &Held) -> Result<bool, Error> {
        let released = self.client.release(held.proof.clone()).await;
        released.map_err(|error| convert_client_error(&error))
    }

    async fn renew(&self, held: &Held, ttl: Option<Duration>) -> Result<Duration, Error> {
        let renewed = self.client.renew(held.proof.clone(), ttl).await;
        let renewed = renewed.map_err(|error| convert_client_error(&error))?;
        Ok(renewed.ttl)
    }

    async fn query(&self, key: &Key) -> Result<Lock, Error> {
        let seen = self.client.inspect(key.clone()).await;
        let seen = seen.map_err(|error| convert_client_error(&error))?;
        Ok(Lock::from(&seen.value))
    }

    async fn verify(&self, grant: Verify) -> Result<Verdict, Error> {
        let seen = self.client.verify(grant).await;
        let seen = seen.map_err(|error| convert_client_error(&error))?;
        Ok(Verdict::from(&seen.value))
    }

    async fn watch(&self, key: &Key, seen: &Lock) -> Result<Lock, Error> {
        // The events start before the first look at the lock, so that no change is missed.
        let watching = self.client.watch(Scope::Lock(key.clone()), None).await;
        let mut watching = watching.map_err(|error| convert_client_error(&error))?;
        loop {
            let now = self.query(key).await?;
            if now.is_other(seen) {
                return Ok(now);
            }
            let happened = watching.next().await;
            happened.map_err(|error| convert_client_error(&error))?;
        }
    }
}

fn convert_client_error(error: &ClientError) -> Error {
    let text = error.to_string();
    if let Some(no) = error.rejection() {
        // A waiting claim for which the lock is kept has no fence, and is no holder.
        let holders = no.by.iter().filter(|blocker| blocker.fence.get() != 0);
        let by = holders.map(Holder::from).collect();
        let code = codes::by_number(no.code);
        // The outcome is worse than the code says: the request may have taken effect at another
        // server.
        if no.outcome == Outcome::Unknown && code.is_some_and(|code| code.outcome != no.outcome) {
            let outcome = no.outcome;
            return Error::Unavailable { outcome, text };
        }
        return Error::from_code(code, &no.code.to_string(), no.text.clone(), by);
    }
    let outcome = match error {
        ClientError::Key(_)
        | ClientError::Options(_)
        | ClientError::Failed(Failed::Invalid(_) | Failed::NotMine(_)) => {
            return Error::Invalid(text);
        }
        ClientError::Random(_)
        | ClientError::Failed(Failed::Busy | Failed::TooLate | Failed::TimedOut { sent: false }) => {
            Outcome::NotApplied
        }
        ClientError::Failed(
            Failed::Rejected(_) | Failed::SessionLost | Failed::TimedOut { sent: true },
        )
        | ClientError::Confused
        | ClientError::Closed => Outcome::Unknown,
    };
    Error::Unavailable { outcome, text }
}
