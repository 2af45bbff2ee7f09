//! Limits how many changes a user and a zone start per second at this server.

use super::{Node, RequiredRight, right_for_request};
use crate::base::ids::ZoneId;
use crate::config::{Enforcement, UserQuota, Verb, grant_command_hint};
use crate::node::input::ClientRequest;
use crate::node::output::Failure;
use crate::protocol::command::RetryIdentity;
use crate::protocol::schema::schema;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use bytes::Bytes;
use core::num::NonZeroU32;

/// A user that already started as many changes in this second as allowed.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error(
    "user {user} may start {rate} changes a second in zone {zone}; an admin can allow more: {} --rate N",
    grant_command_hint(user, "lock LOCKS", zone)
)]
pub struct UserTooFast {
    /// The user.
    pub user: String,
    /// The name of the zone.
    pub zone: String,
    /// The most changes that the user may start in a second.
    pub rate: u32,
}

impl ClientRequest {
    /// Whether it counts for the rates of its user and its zone. Requests that keep a lock or
    /// give it back do not.
    pub(in crate::node) fn is_rate_limited(&self) -> bool {
        schema!(counted [match self] {
            Self::Acquire(_) | Self::Convert(_) | Self::Write { .. } => true,
            Self::Admin(_) | Self::Resume { .. } | Self::Force(_) | Self::Kill(_) | Self::Read(_)
            | Self::Explain { .. } | Self::Watch(_) | Self::Stale(_) | Self::Servers | Self::Me
            | Self::Elsewhere { .. } | Self::ReportFailure { .. } => false,
        })
    }
}

/// A limit of changes per second, and the user to whom it applies. The name is empty for the limit
/// of a zone.
pub(in crate::node) type RateLimit = (Bytes, NonZeroU32);

impl Node {
    /// The limits per second for which a request counts. A retry counts for none.
    pub(in crate::node) fn rate_limits_for(
        &mut self,
        user: &Bytes,
        zone: ZoneId,
        client: RetryIdentity,
        request: &ClientRequest,
    ) -> Vec<RateLimit> {
        if !request.is_rate_limited() {
            return Vec::new();
        }
        let begins = matches!(
            request,
            ClientRequest::Acquire(_) | ClientRequest::OpenSession { .. }
        );
        let of_zone = self
            .machine
            .shared_config()
            .zone_rate_limit(zone)
            .filter(|_| begins);
        let of_user = self.user_rate_limit(user, zone, request);
        let of_user = of_user.map(|rate| (user.clone(), rate));
        let rates = of_user
            .into_iter()
            .chain(of_zone.map(|rate| (Bytes::new(), rate)));
        let rates: Vec<RateLimit> = rates.collect();
        let mut is_retry = || {
            self.machine.is_retried_request(zone, client)
                || self.pending.has_command_from_client(zone, client)
        };
        if rates.is_empty() || is_retry() {
            return Vec::new();
        }
        rates
    }

    /// Counts a request that is about to be proposed, unless it exceeds one of its limits.
    pub(in crate::node) fn consume_rate_limits(
        &mut self,
        zone: ZoneId,
        rates: Vec<RateLimit>,
    ) -> Result<(), Failure> {
        let of = |user: &Bytes| (zone, user.clone());
        let mut all = rates.iter();
        if let Some((user, rate)) =
            all.find(|(user, rate)| !self.rates.has_capacity(of(user), *rate, self.now))
        {
            return Err(self.rate_limit_failure(user, zone, *rate));
        }
        for (user, rate) in rates {
            self.rates.consume((zone, user), rate, self.now);
        }
        Ok(())
    }

    fn user_rate_limit(
        &self,
        user: &Bytes,
        zone: ZoneId,
        request: &ClientRequest,
    ) -> Option<NonZeroU32> {
        let rights = self.machine.shared_config().rights();
        if user.is_empty() || rights.enforcement() != Enforcement::On {
            return None;
        }
        let RequiredRight::Locks {
            verb: Verb::Lock,
            named,
            ..
        } = right_for_request(request)
        else {
            return None;
        };
        let limits = rights.user_quota_rules(&String::from_utf8_lossy(user), zone);
        if named.is_empty() {
            return limits.quota_for(None).rate;
        }
        let quotas = named
            .iter()
            .map(|key| limits.quota_for(Some(key.as_bytes())));
        quotas
            .fold(UserQuota::NONE, UserQuota::most_restrictive)
            .rate
    }

    fn rate_limit_failure(&self, user: &Bytes, zone: ZoneId, rate: NonZeroU32) -> Failure {
        if user.is_empty() {
            return Failure::TooFast;
        }
        Failure::UserTooFast(Box::new(UserTooFast {
            user: String::from_utf8_lossy(user).into(),
            zone: self.zone_name(zone),
            rate: rate.get(),
        }))
    }
}
