//! The lock delay of a grant that its holder has lost (rule 41).
//!
//! A holder that lost a lock may still be at work, or its last requests may be on their way. If its
//! claim asked for a lock delay, the grant stays for a while without a holder. No command finds it,
//! and it excludes the same claims as before. (Lock-delay: Burrows, The Chubby lock service for
//! loosely-coupled distributed systems, OSDI 2006, 2.4.)
//!
//! Meanwhile the lock counts for its user: the limit of a user is about what others cannot have, and
//! short leases with long delays would get around it.
//!
//! There is no delay unless the claim asks for one, because it makes every crash of a holder more
//! expensive. It cannot be ended early. Otherwise operators would do so out of habit, and it would
//! protect nothing.
//!
//! A holder that releases its lease may ask for a delay too, until a minimum time after the grant. Then a
//! scheduled job does not run again on a machine whose clock is late, and no process has to stay for that.
//! The lock delay of the claim follows it, as if the lease had expired then. An operator can end the
//! minimum time, since it protects no holder.

use super::release::ReleasePlan;
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::{Fence, ZoneId};
use crate::base::time::ClusterTime;
use crate::machine::Machine;
use crate::machine::store::records::{Expiry, Grant, GrantState, OperatorCause, SessionEnding};
use crate::machine::view::history::explanation::Explanation;
use crate::protocol::answer::{Answer, Refusal};
use crate::protocol::closure::ClosureKind;
use crate::protocol::command::{Command, Force};
use crate::protocol::key::Key;
use crate::protocol::lock_event::LockEventKind;
use bytes::Bytes;
use core::time::Duration;

impl Machine {
    /// Takes a grant from its holder, and keeps its locks closed until this time. The caller must then
    /// call [`Self::serve_marked_locks`].
    pub(super) fn begin_lock_delay(&mut self, at: Ref<Grant>, until: ClusterTime) {
        let holder = self.holder_name(self.grants.at(at)).into();
        let kind = match until > self.stamp.plus(lock_delay_of(self.grants.at(at))) {
            true => ClosureKind::MinimumTime,
            false => ClosureKind::LockDelay,
        };
        let closure = (self.level >= Level::VERSION_0_4).then_some(kind);
        let grant = self.grants.at(at);
        if self.level < Level::VERSION_0_6
            && grant.owner().is_some()
            && self.has_pool_claims(grant.zone)
        {
            self.tickets.request_sweep(grant.zone); // later levels leave this to `on_owner_leaving_grant`
        }
        self.detach_grant_from_holder(at);
        self.grants.update(at, |grant| {
            grant.state = GrantState::Lost { until, closure };
            if closure.is_some() {
                grant.since = self.stamp;
            }
            grant.names = holder;
            grant.request = None;
            grant.entered = 0;
        });
    }

    /// Releases a lease, and keeps its locks closed until `at_least_ms` after its grant.
    pub(in crate::machine) fn release_at_least(
        &mut self,
        zone: ZoneId,
        key: &Key,
        fence: Fence,
        at_least_ms: u64,
    ) -> Result<Answer, Refusal> {
        let plan = self.plan_release_at_least(zone, key, fence)?;
        let delayed = plan.whole_grant().and_then(|at| {
            let until = self.min_hold_end(self.grants.at(at), at_least_ms)?;
            Some((at, until))
        });
        let Some((at, until)) = delayed else {
            return Ok(self.execute_release_plan(plan, fence));
        };
        self.record_grant_event(at, LockEventKind::Released);
        self.begin_lock_delay(at, until);
        self.budget.allow_at_least_one_lock();
        self.serve_marked_locks(false);
        Ok(Answer::Released {
            fence,
            already: false,
            entered: 0,
        })
    }

    pub(in crate::machine) fn plan_release_at_least(
        &self,
        zone: ZoneId,
        key: &Key,
        fence: Fence,
    ) -> Result<ReleasePlan, Refusal> {
        let plan = self.plan_release(zone, key, fence, true, true)?;
        let is_lease = |at| matches!(self.grants.at(at).expiry(), Some(Expiry::Lease(_)));
        match plan.whole_grant().is_none_or(is_lease) {
            true => Ok(plan),
            false => Err(Refusal::NotLeased),
        }
    }

    /// When the locks of a lease open if it is released with a minimum time. `None` if they open at once.
    /// A release needs no permission, so it must not keep them for longer than an expiry would.
    fn min_hold_end(&self, grant: &Grant, at_least_ms: u64) -> Option<ClusterTime> {
        let requested = grant.since.plus(Duration::from_millis(at_least_ms));
        let end = requested.min(grant.deadline());
        let is_kept = end > self.stamp && grant.revoked_until().is_none();
        is_kept.then(|| end.plus(lock_delay_of(grant)))
    }

    /// The released grant whose minimum time a forced unlock would end.
    pub(in crate::machine) fn find_grant_in_min_hold_time(
        &self,
        zone: ZoneId,
        force: &Force,
    ) -> Option<Ref<Grant>> {
        let at = self.grants.find(zone, &force.fence)?;
        let grant = self.grants.at(at);
        let lock = self.locks.find(zone, force.key.as_bytes())?;
        self.grants.packed_mode_of(at, lock)?;
        let outlasts_delay = grant.deadline() > self.stamp.plus(lock_delay_of(grant));
        (grant.is_lost() && outlasts_delay && force.after_ms.is_none()).then_some(at)
    }

    /// Ends the minimum time of a released grant for an operator. Its lock delay follows.
    pub(super) fn end_min_hold_time(
        &mut self,
        at: Ref<Grant>,
        command: &Command,
        force: &Force,
    ) -> Answer {
        let grant = self.grants.at(at);
        let answer = Answer::Forced {
            fence: grant.fence,
            holder: Bytes::copy_from_slice(grant.holder()),
            remaining_ms: Some(0),
            hard: true,
        };
        let until = self.stamp.plus(lock_delay_of(grant));
        if let GrantState::Lost { closure, .. } = grant.state
            && until > self.stamp
        {
            self.grants.update(at, |grant| {
                grant.state = GrantState::Lost { until, closure }
            });
            return answer;
        }
        let operator = OperatorCause::new(command, &force.cause);
        self.record_explained_grant_event(
            at,
            LockEventKind::Freed,
            &Explanation::NONE.by_operator(Some(&operator)),
        );
        self.end_grant(at);
        self.budget.allow_at_least_one_lock();
        self.serve_marked_locks(false);
        answer
    }

    /// The rest of a lost grant's lock delay at `now`. A grant that has expired and was not yet
    /// processed has its full delay left. `None` if the grant is held, or does not keep its locks
    /// closed.
    pub(in crate::machine) fn lock_delay_left(
        &self,
        grant: &Grant,
        now: ClusterTime,
    ) -> Option<Duration> {
        if grant.is_lost() {
            let end = self
                .grant_end_time(grant)
                .filter(|_| self.is_grant_alive(grant));
            return end.map(|end| end.since(now));
        }
        let is_due = grant.delay_ms > 0
            && !self.is_grant_alive(grant)
            && self.session_ending_of(grant) != Some(SessionEnding::Closed);
        is_due.then(|| lock_delay_of(grant))
    }
}

pub(super) fn lock_delay_of(grant: &Grant) -> Duration {
    Duration::from_millis(grant.delay_ms.into())
}
