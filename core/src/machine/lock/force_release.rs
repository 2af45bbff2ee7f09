//! Takes a grant from its holder for an operator, or ends a session with all that it has (rule 16).
//!
//! Unless the holder gets time (`machine/lock/revoke.rs`), the grant ends at once although the holder
//! may still rely on it. From then on only the fence protects the data. The holder learns of the
//! loss from its next renewal or keep-alive.
//!
//! The command names the fence that the operator saw, so it cannot hit a later holder. A session
//! remembers what was taken from it for as long as it lives, because any number of answers may be
//! lost. A session is ended by its id, which is never reused. The client's next session may have
//! the same identifier.

use super::grant::millis_rounded_down;
use crate::base::collections::record_table::Ref;
use crate::base::ids::{SessionId, ZoneId};
use crate::base::limits::{BLOCKERS_SHOWN_MAX, BLOCKERS_SOUGHT_MAX, KILLED_SESSIONS_MAX};
use crate::base::time::ClusterTime;
use crate::machine::Machine;
use crate::machine::store::records::{Grant, Lock, OperatorCause, SessionEnding, SessionKill};
use crate::machine::view::history::explanation::Explanation;
use crate::protocol::answer::{Answer, Blocker, Event, Loss, Refusal, Table as QuotaTable};
use crate::protocol::command::{Cause, Command, Force, Kill};
use crate::protocol::lock_event::LockEventKind;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use bytes::Bytes;

impl Machine {
    /// Ends or revokes the grant that the operator saw, if it still holds.
    pub(in crate::machine) fn force_release_or_revoke(
        &mut self,
        command: &Command,
        force: &Force,
    ) -> Result<Answer, Refusal> {
        let zone = command.zone;
        self.refresh_and_find_lock(zone, &force.key);
        let (at, until) = self.plan_force_release(zone, force)?;
        if self.grants.at(at).is_lost() {
            return Ok(self.end_min_hold_time(at, command, force));
        }
        self.record_taken_grant(at);
        if let Some(until) = until {
            return Ok(self.revoke_grant(at, command, force, until));
        }
        let grant = self.grants.at(at);
        let answer = Answer::Forced {
            fence: grant.fence,
            holder: Bytes::copy_from_slice(self.holder_name(grant)),
            remaining_ms: self
                .grant_end_time(grant)
                .map(|end| millis_rounded_down(end.since(self.stamp))),
            hard: true,
        };
        self.budget.allow_at_least_one_lock();
        let operator = OperatorCause::new(command, &force.cause);
        self.record_explained_grant_event(
            at,
            LockEventKind::Forced,
            &Explanation::NONE.by_operator(Some(&operator)),
        );
        let loss = Loss::Forced(operator.cause);
        self.take_grant_from_holder(at, loss);
        self.serve_marked_locks(false);
        Ok(answer)
    }

    /// Why an operator cannot take a grant, if that is so.
    pub(crate) fn force_release_refusal(&self, zone: ZoneId, force: &Force) -> Option<Refusal> {
        self.plan_force_release(zone, force).err()
    }

    /// The grant that an operator takes, and its latest end if it is revoked. Changes nothing.
    pub(in crate::machine) fn plan_force_release(
        &self,
        zone: ZoneId,
        force: &Force,
    ) -> Result<(Ref<Grant>, Option<ClusterTime>), Refusal> {
        if let Some(at) = self.find_grant_in_min_hold_time(zone, force) {
            return Ok((at, None));
        }
        let Ok(at) = self.require_live_grant(zone, &force.key, force.fence) else {
            let lock = self.locks.get(zone, force.key.as_bytes());
            let by = lock.map_or_else(Vec::new, |lock| self.holders_as_blockers(lock));
            return Err(Refusal::FenceChanged { by });
        };
        let until = force
            .after_ms
            .map(|after_ms| self.revocation_deadline(at, after_ms));
        let until = until.transpose()?;
        if self.is_taken_grant_list_full(at) {
            let quota = QuotaTable::Taken;
            return Err(Refusal::Quota { what: quota });
        }
        Ok((at, until))
    }

    /// Ends a session as if its time were over. All that it has counts as ended at once, and is
    /// removed when entries have room.
    pub(in crate::machine) fn kill_session(
        &mut self,
        command: &Command,
        kill: &Kill,
    ) -> Result<Answer, Refusal> {
        let found = self.find_live_session(command.zone, kill.session);
        let at = found.ok_or(Refusal::NoSuchSession)?;
        let session = self.sessions.at(at);
        let end = self.grace.effective_deadline(session.deadline);
        let answer = Answer::Killed {
            session: kill.session,
            identifier: Bytes::copy_from_slice(&session.identifier),
            remaining_ms: millis_rounded_down(end.since(self.stamp)),
        };
        let killed = &mut self.zones.entry(command.zone).or_default().killed;
        if killed.len() >= KILLED_SESSIONS_MAX {
            killed.pop_front();
        }
        killed.push_back(kill.session);
        let operator = OperatorCause::new(command, &kill.cause);
        let cause = operator.cause.clone();
        let is_agreed = self.records_outcomes();
        self.sessions.update(at, |session| {
            session.kill = Some(Box::new(SessionKill {
                operator,
                is_agreed,
            }))
        });
        self.events.push(Event::SessionKilled {
            session: kill.session,
            cause,
        });
        self.budget.allow_at_least_one_lock();
        self.end_session(at, SessionEnding::Killed);
        Ok(answer)
    }

    /// Why a session does not exist: an operator ended it, or it is gone.
    pub(in crate::machine) fn missing_session_refusal(
        &self,
        zone: ZoneId,
        session: SessionId,
    ) -> Refusal {
        let zone = self.zones.get(&zone);
        if zone.is_some_and(|zone| zone.killed.contains(&session)) {
            Refusal::SessionKilled
        } else {
            Refusal::SessionGone
        }
    }

    /// Some holders of a lock, to show in a refusal.
    fn holders_as_blockers(&self, lock: &Lock) -> Vec<Blocker> {
        let holders = self.grants.holders(lock).take(BLOCKERS_SOUGHT_MAX);
        let alive = holders.filter(|(grant, _)| self.is_grant_alive(grant));
        let blockers = alive.take(BLOCKERS_SHOWN_MAX);
        let blockers = blockers.map(|(grant, hold)| self.hold_as_blocker(grant, hold, self.stamp));
        blockers.collect()
    }
}

impl OperatorCause {
    /// The name of the command's user takes precedence over the given name.
    pub(in crate::machine) fn new(command: &Command, cause: &Cause) -> Self {
        let mut cause = cause.clone();
        let is_authenticated = !command.principal.is_empty();
        if is_authenticated {
            cause.by = String::from_utf8_lossy(&command.principal).into_owned();
        }
        Self {
            cause,
            is_authenticated,
        }
    }
}
