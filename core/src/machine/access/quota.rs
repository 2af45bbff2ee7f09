//! The limit of the locks that a user holds and waits for.

use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::ZoneId;
use crate::config::{Enforcement, UserQuota, UserQuotaRules};
use crate::machine::store::records::User;
use crate::machine::{Machine, len_to_u64};
use crate::protocol::answer::{Refusal, UserFull};
use crate::protocol::command::{Acquire, Command, Operation, RetryIdentity};
use crate::protocol::lock_set::LockSet;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::num::NonZeroU32;

/// How many locks a user has in a zone, and the limits there.
pub(in crate::machine) struct UserAllowance<'a> {
    user: &'a str,
    zone: &'a str,
    limits: UserQuotaRules<'a>,
    /// The number of locks that the user holds or waits for.
    lock_count: usize,
}

impl UserAllowance<'_> {
    /// Whether the limit for a lock lets the user have `additional` more.
    pub(in crate::machine) fn has_room_for(&self, key: &[u8], additional: usize) -> bool {
        let max = self.limits.quota_for(Some(key)).locks;
        max.is_none_or(|max| len_to_u64(self.lock_count + additional) <= max.get().into())
    }

    /// Refuses a claim that would give the user `additional` of these locks, if that is too many.
    pub(in crate::machine) fn check_lock_quota(
        &self,
        parts: &LockSet,
        additional: usize,
    ) -> Result<(), Refusal> {
        let keys = parts.iter().map(|part| part.key.as_bytes());
        let quotas = keys.map(|key| self.limits.quota_for(Some(key)));
        let max = quotas
            .fold(UserQuota::NONE, UserQuota::most_restrictive)
            .locks;
        let fits =
            |max| u32::try_from(self.lock_count + additional).is_ok_and(|locks| locks <= max);
        let Some(max) = max.map(NonZeroU32::get).filter(|max| !fits(*max)) else {
            return Ok(());
        };
        let user = self.user.into();
        let zone = self.zone.into();
        Err(Refusal::UserFull(Box::new(UserFull { user, zone, max })))
    }
}

impl Acquire {
    /// How many locks the claim counts for its user. A claim for any of several counts as one.
    pub(in crate::machine) fn quota_lock_count(&self) -> usize {
        self.any
            .map_or_else(|| self.parts.count(), |_| self.wanted_count())
    }
}

impl Machine {
    /// Whether a request is known from an earlier attempt, so that it starts nothing new.
    pub(crate) fn is_retried_request(&self, zone: ZoneId, client: RetryIdentity) -> bool {
        match client {
            RetryIdentity::None => false,
            RetryIdentity::Key(id) => self.remembered_outcome(zone, id).is_some(),
            RetryIdentity::Session { id, seq, .. } => {
                let session = self
                    .find_live_session(zone, id)
                    .map(|at| self.sessions.at(at));
                let mut answers = session.into_iter().flat_map(|session| &session.answers);
                answers.any(|answer| answer.seq == seq)
            }
        }
    }

    /// Subtracts the locks of a claim from those of its user. Its other claims may then get devices that
    /// have a lower limit.
    pub(in crate::machine) fn return_user_quota(&mut self, user: Option<Ref<User>>, count: usize) {
        self.users.subtract_from_lock_count(user, count);
        let Some(user) = user
            .map(|at| self.users.at(at))
            .filter(|user| self.has_pool_claims(user.zone))
        else {
            return;
        };
        let passed = len_to_u64(user.locks)..len_to_u64(user.locks + count);
        let allowance = self.user_allowance(user.zone, &user.name);
        if allowance.is_some_and(|allowance| {
            allowance
                .limits
                .lock_limits()
                .any(|max| passed.contains(&max.get().into()))
        }) {
            if self.level < Level::VERSION_0_6 {
                return self.tickets.request_sweep(user.zone);
            }
            let classes = self.tickets.classes().in_zone(user.zone);
            let own = classes.filter(|(class, _)| class.user == user.name);
            for at in Vec::from_iter(own.filter_map(|(_, members)| members.first())) {
                self.tickets.request_sweep_for(at);
            }
        }
    }

    /// What a user may have in a zone. `None` if no rule limits the number of locks.
    pub(in crate::machine) fn user_allowance<'a>(
        &'a self,
        zone: ZoneId,
        user: &'a [u8],
    ) -> Option<UserAllowance<'a>> {
        let rights = self.shared.rights();
        let is_enforced = self.level >= Level::IN_TIME && rights.enforcement() == Enforcement::On;
        let name = core::str::from_utf8(user).unwrap_or_default();
        // Most clusters have no such limit, and need not search the rules for each claim.
        if !is_enforced || name.is_empty() || !rights.has_lock_quota() {
            return None;
        }

        Some(UserAllowance {
            user: name,
            zone: self.shared.zones().get(&zone).map_or("", |zone| &zone.name),
            limits: rights.user_quota_rules(name, zone),
            lock_count: self.users.get(zone, user).map_or(0, |user| user.locks),
        })
    }

    /// Whether a command exceeds a limit of its user or its zone as things are. Until an entry
    /// has removed them, expired locks and sessions count.
    pub(in crate::machine) fn is_over_quota(&self, command: &Command) -> bool {
        let zone = command.zone;
        if let Operation::Acquire(acquire) = &command.operation {
            let allowance = self.user_allowance(zone, &command.principal);
            let allowed =
                allowance.map(|of| of.check_lock_quota(&acquire.parts, acquire.quota_lock_count()));
            let free = acquire.wait_ms == 0;
            matches!(allowed, Some(Err(_)))
                || self.zone_limit_exceeded_by(zone, acquire, free).is_some()
        } else if let Operation::Convert(convert) = &command.operation {
            let parts = convert.parts.count();
            convert.wait_ms > 0 && self.exceeded_zone_limit(zone, parts, false).is_some()
        } else if let Operation::OpenSession { identifier, .. } = &command.operation {
            let plan = self.plan_open_session(command, identifier);
            matches!(plan, Err(Refusal::Quota { .. }))
        } else {
            false
        }
    }
}
