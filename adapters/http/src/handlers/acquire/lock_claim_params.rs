//! What a claim asks for: its locks, and how long they last.

use crate::context::Context;
use crate::context::retry_identity::require_sequence_number;
use crate::handlers::acquire::{any_of, connection_lock};
use crate::request::params::{ClaimParams, SharingParams, TtlParam, resolve_lock_mode};
use crate::response::problem::{Problem, reject_field_if};
use bytes::Bytes;
use std::time::Duration;
use tenure_core::base::limits::{TTL_MS_DEFAULT, WAIT_MS_MAX};
use tenure_core::base::token::Bound;
use tenure_core::base::value_parsers::ParsedDuration;
use tenure_core::protocol::command::{Acquire, Lifetime, Mode, RetryIdentity};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};

impl ClaimParams {
    pub(crate) const fn sharing_params(&self) -> SharingParams {
        SharingParams {
            mode: self.mode,
            permits: self.permits,
            capacity: self.capacity,
        }
    }

    /// The locks of the claim, with the part that subjects it to limits.
    pub(crate) fn locks_with_limits(&mut self, key: Option<Key>) -> Result<LockSet, Problem> {
        let Some(pairs) = &self.limits else {
            return self.named_locks(key);
        };
        let permits = self.permits.take_if(|_| self.capacity.is_none());
        let bad = |reason: String| Problem::bad_value("limits", reason);
        let limited = pairs.limited(permits.unwrap_or(1));
        let limited = limited.map_err(|reason| bad(reason.to_string()))?;
        if key.is_none() && self.all.is_none() {
            reject_field_if(self.mode.is_some(), "mode", "only a lock has a mode")?;
            let detail = "the `max` of each limit is its capacity";
            reject_field_if(self.capacity.is_some(), "capacity", detail)?;
            return Ok(LockSet::one(limited, Mode::Shared));
        }
        let mut parts: Vec<Part> = self.named_locks(key)?.iter().cloned().collect();
        let key = limited;
        let mode = Mode::Shared;
        parts.push(Part { key, mode });
        LockSet::new(parts).map_err(|reason| bad(reason.to_string()))
    }

    /// The locks that the claim names: `key`, one lock for each of its pairs, or several locks.
    fn named_locks(&mut self, key: Option<Key>) -> Result<LockSet, Problem> {
        match key {
            Some(key) if self.overlap == Some(true) && self.all.is_none() => {
                let mode = resolve_lock_mode(self.sharing_params())?;
                let bad = |reason: String| Problem::bad_value("overlap", reason);
                let each = key.each_pair().map_err(|reason| bad(reason.to_string()))?;
                LockSet::alike(each, mode).map_err(|reason| bad(reason.to_string()))
            }
            key => build_lock_set(key, self.all.take(), self.sharing_params()),
        }
    }

    /// The claim on these locks.
    pub(crate) fn into_acquire(
        self,
        candidates: any_of::Candidates,
        context: &Context,
    ) -> Result<Acquire, Problem> {
        let life = self.grant_lifetime()?;
        let detached = self.detached.unwrap_or_default();
        if detached {
            self.check_booking_fields()?;
        }
        let reentrant = self.reentrant.unwrap_or_default();
        let detail = "only a lock of a session can be re-entrant";
        reject_field_if(reentrant && life != Lifetime::Session, "reentrant", detail)?;
        let value = self.claim_value.as_ref().filter(|value| !value.is_empty());
        let detail = "a claim with a value is for one lock: write the value after the grant";
        reject_field_if(
            value.is_some() && candidates.locks.count() > 1,
            "value",
            detail,
        )?;
        let detail = "an owner would bypass the signature of `public_key`";
        reject_field_if(
            self.owner.is_some() && self.public_key.is_some(),
            "owner",
            detail,
        )?;
        let is_connected = matches!(self.ttl, Some(TtlParam::Connected));
        let detail = "a lock with ttl=connection can't have an owner";
        reject_field_if(self.owner.is_some() && is_connected, "owner", detail)?;
        // For a session people see the name that its client chose.
        let unnamed = || match self.session {
            Some(_) => String::new(),
            None => context.default_holder_name(),
        };
        Ok(Acquire {
            life,
            any: any_of::first_candidate_index(context, &self, &candidates)?,
            parts: candidates.locks,
            search_hash: candidates.search_hash,
            pool: candidates.pool,
            detached,
            trust_rule: None,
            required_limits: self.require_limit.map(Bytes::from),
            count: self.lock_count.filter(|count| *count != 1),
            value: value.cloned().map(Bytes::from),
            owner: self.owner.map(Bytes::from),
            wait_ms: self.wait.map_or(
                if detached { WAIT_MS_MAX } else { 0 },
                ParsedDuration::as_ms,
            ),
            holder: Bytes::from(self.holder.unwrap_or_else(unnamed)),
            reentrant,
            delay_ms: self.lock_delay.map_or(0, ParsedDuration::as_ms),
            priority: self.priority.unwrap_or_default(),
            tolerates: self.tolerates.unwrap_or_default(),
        })
    }

    fn check_booking_fields(&self) -> Result<(), Problem> {
        if self.owner.is_none() {
            let detail =
                "a detached claim gets no token: name the `owner` that will release the lock";
            return Err(Problem::missing_field("owner", detail));
        }
        if self.expires.is_none() && !matches!(self.ttl, Some(TtlParam::For(_))) {
            let detail = "a detached claim needs a duration as `ttl` or `expires`";
            return Err(Problem::missing_field("ttl", detail));
        }
        Ok(())
    }

    /// How the log recognizes a retry of the claim.
    pub(crate) async fn retry_identity(&self, context: &Context) -> Result<RetryIdentity, Problem> {
        let client = context
            .retry_identity(self.session, self.seq, self.done_through)
            .await?;
        if self.session.is_some() {
            let detail = "a lock of a session needs no key: the secret of the session proves it";
            reject_field_if(self.public_key.is_some(), "public_key", detail)?;
            require_sequence_number(client)?;
        }
        Ok(match (client, &self.public_key) {
            (RetryIdentity::Key(id), Some(key)) => RetryIdentity::Key(id.bound_to(key)),
            (client, _) => client,
        })
    }

    /// After how long a request of `client` that still waits is answered with 202, if it asks for that.
    pub(crate) fn ask_again_interval(
        &self,
        client: RetryIdentity,
    ) -> Result<Option<Duration>, Problem> {
        let Some(interval) = self.ask_again else {
            return Ok(None);
        };
        let detail = "a claim with `async` is answered at once: remove one of the two";
        reject_field_if(self.r#async == Some(true), "ask_again", detail)?;
        let detail = "a claim with `seq` waits without a connection: use `async`";
        reject_field_if(self.seq.is_some(), "ask_again", detail)?;
        if client == RetryIdentity::None {
            let detail = "`ask_again` needs a key: the same request with it continues the wait";
            return Err(Problem::missing_field("Idempotency-Key", detail));
        }
        Ok(Some(Duration::from_millis(interval.as_ms())))
    }

    /// The key and the signature of the claim, if it is signed.
    pub(crate) fn signature_binding(&self) -> Result<Option<Box<Bound>>, Problem> {
        match (self.public_key, self.signature) {
            (_, None) => Ok(None),
            (Some(key), signature) => Ok(Some(Box::new(Bound { key, signature }))),
            (None, Some(_)) => {
                let detail = "a claim with `signature` needs the key that signed it";
                Err(Problem::missing_field("public_key", detail))
            }
        }
    }

    fn grant_lifetime(&self) -> Result<Lifetime, Problem> {
        let lease = |ttl_ms| Ok(Lifetime::Lease { ttl_ms });
        match (self.ttl, self.expires) {
            (None, None) if self.session.is_some() => Ok(Lifetime::Session),
            (None, None) => lease(TTL_MS_DEFAULT),
            (Some(TtlParam::For(ttl)), None) => lease(ttl.as_ms()),
            (Some(TtlParam::Connected), None) => lease(connection_lock::TTL_MS),
            (Some(TtlParam::Static), None) => Ok(Lifetime::Static),
            (Some(TtlParam::Static) | None, Some(span)) => Ok(Lifetime::Fixed { ms: span.as_ms() }),
            (Some(TtlParam::For(_) | TtlParam::Connected), Some(_)) => {
                let detail = "give a ttl, which can be renewed, or a fixed end, not both";
                Err(Problem::bad_value("expires", detail))
            }
        }
    }
}

/// The locks that a request names: a single lock, or several with their own modes.
pub(crate) fn build_lock_set(
    key: Option<Key>,
    all: Option<LockSet>,
    sharing: SharingParams,
) -> Result<LockSet, Problem> {
    match (key, all) {
        (Some(key), None) => Ok(LockSet::one(key, resolve_lock_mode(sharing)?)),
        (None, Some(_)) if sharing != SharingParams::default() => {
            let detail = "give the mode of each lock within `all`";
            Err(Problem::bad_value("mode", detail))
        }
        (None, Some(all)) => Ok(all),
        (Some(_), Some(_)) => {
            let detail = "give the pairs within `all`, or instead of it";
            Err(Problem::bad_value("key_values", detail))
        }
        (None, None) => Err(Problem::missing_field(
            "key_values",
            "name the lock: `lock` or `key_values`",
        )),
    }
}
