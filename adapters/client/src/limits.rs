//! Limits: rules that allow a number of claims at once for each combination of values.

use crate::client_handle::Client;
use crate::error::Error;
use crate::lock_request::LockRequest;
use crate::queries::{Seen, seen};
use std::time::Duration;
use tenure_core::client::ClientCall;
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::key::Key;
use tenure_core::query::{Group, LimitQuery, LimitView, RowPage};
use tenure_core::wire::client::ServerMessage;

impl Client {
    /// Begins a request for `permits` permits of each limit that applies to these pairs. The claim
    /// gets all of them or none, and they last like a lock. [`LockRequest::limits`] takes them
    /// together with locks.
    ///
    /// ```no_run
    /// # use tenure_client::{Client, Error, Key};
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// let pairs = Key::from_pair_list(r#"repo="web", user="ann""#)?;
    /// let guard = client.limits(&pairs, 1).acquire().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn limits(&self, pairs: &Key, permits: u32) -> LockRequest {
        self.new_lock_request(pairs.limited(permits))
    }

    /// Adds a limit, or changes its maximum. Returns whether it is new. `None` counts without a
    /// bound. With the name `LIMIT/OVERRIDE` it is an override, which counts instead of its limit
    /// for claims that also have the pairs of `group`.
    ///
    /// # Errors
    ///
    /// The name has another group, or the group another name (`codes::LIMIT_CONFLICT`); the limit
    /// of an override does not exist (`codes::NO_SUCH_LIMIT`); or no server answered.
    pub async fn set_limit(
        &self,
        name: &str,
        group: Group,
        max: Option<u32>,
    ) -> Result<bool, Error> {
        let name = name.to_owned();
        self.submit_limit(ClientRequest::SetLimit { name, group, max })
            .await
    }

    /// Adds a limit that allows `max` permits in any `period` of up to 24 hours, or changes its maximum.
    /// Returns whether it is new. A release does not return such a permit.
    ///
    /// # Errors
    ///
    /// The name has another group or period, or these have another name (`codes::LIMIT_CONFLICT`); a
    /// server is older than version 0.3; or no server answered.
    pub async fn set_rate_limit(
        &self,
        name: &str,
        group: Group,
        max: Option<u32>,
        period: Duration,
    ) -> Result<bool, Error> {
        self.submit_limit(ClientRequest::SetRateLimit {
            name: name.to_owned(),
            group,
            max,
            period_ms: u64::try_from(period.as_millis()).unwrap_or(u64::MAX),
        })
        .await
    }

    async fn submit_limit(&self, request: ClientRequest) -> Result<bool, Error> {
        match self.submit_change(request).await? {
            Answer::LimitSet { is_new } => Ok(is_new),
            _ => Err(Error::Confused),
        }
    }

    /// Removes an override, or a limit with its overrides. Returns the number of those overrides.
    ///
    /// # Errors
    ///
    /// There is no such limit (`codes::NO_SUCH_LIMIT`), or no server answered.
    pub async fn remove_limit(&self, name: &str) -> Result<u64, Error> {
        let name = name.to_owned();
        match self
            .submit_change(ClientRequest::RemoveLimit { name })
            .await?
        {
            Answer::LimitRemoved { overrides } => Ok(overrides),
            _ => Err(Error::Confused),
        }
    }

    /// A page of limits and overrides, with their use. Linearizable.
    ///
    /// # Errors
    ///
    /// The query names a limit that does not exist (`codes::NO_SUCH_LIMIT`), or no server answered.
    pub async fn list_limits(&self, query: LimitQuery) -> Result<Seen<RowPage<LimitView>>, Error> {
        seen!(self, ClientRequest::Read(Query::Limits(query)), Limits)
    }

    /// The limits that apply to a claim with these pairs, each before its overrides, with the use
    /// and the first holders for the values of this claim. Linearizable.
    ///
    /// # Errors
    ///
    /// More than 64 apply (`codes::QUOTA`), or no server answered.
    pub async fn explain_limits(&self, pairs: Key) -> Result<Vec<LimitView>, Error> {
        let query = LimitQuery {
            pairs: Some(pairs),
            ..LimitQuery::default()
        };
        Ok(self.list_limits(query).await?.value.rows)
    }
}
