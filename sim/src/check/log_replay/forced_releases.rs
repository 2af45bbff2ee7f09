//! Grants and sessions that operators end, by the log.

use super::super::Violations;
use super::super::lease_validity::LeaseValidityChecker;
use super::LogReplay;
use crate::run::coverage::{Mark, Marks};
use std::collections::{BTreeMap, BTreeSet};
use tenure_core::base::ids::{Fence, SessionId, Slot, ZoneId};
use tenure_core::base::time::ClusterTime;
use tenure_core::protocol::answer::Blocker;
use tenure_core::protocol::command::{Command, Force, Kill, Operation};
use tenure_core::protocol::key::Key;
use tenure_core::query::Verdict;

/// What operators took or revoked.
#[derive(Debug, Default)]
pub(super) struct ForcedGrants {
    all: BTreeSet<(ZoneId, Fence)>,
    /// Grants that operators revoked with a delay, and when they first did.
    revoked: BTreeMap<(ZoneId, Fence), Slot>,
    /// Taken grants that were not passed to the other checkers yet.
    unreported: Vec<(Key, Fence)>,
    /// Sessions that operators ended.
    sessions: BTreeSet<SessionId>,
}

impl LogReplay {
    /// A grant ended because an operator took it.
    pub(super) fn on_forced_end(
        &mut self,
        zone: ZoneId,
        keys: &[Key],
        fence: Fence,
        errors: &mut Violations,
    ) {
        self.locks.on_forced(zone, fence, self.stamp, errors);
        self.lease_ends.on_ended(zone, fence);
        self.forced.all.insert((zone, fence));
        let news = keys.iter().map(|key| (key.clone(), fence));
        self.forced.unreported.extend(news);
    }

    /// An operator revoked a grant: its holder keeps it until `last` at most.
    pub(super) fn on_revoked(
        &mut self,
        zone: ZoneId,
        fence: Fence,
        last: ClusterTime,
        errors: &mut Violations,
    ) {
        let slot = self.applied_slot().next();
        self.forced.revoked.entry((zone, fence)).or_insert(slot);
        self.locks.on_revoked(zone, fence, last, errors);
    }

    /// A client was told whether a grant holds a lock after `slot`.
    pub fn check_revocation_reported(
        &self,
        slot: Slot,
        zone: ZoneId,
        verdict: &Verdict,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let revoked = self.forced.revoked.get(&(zone, verdict.fence));
        if let Some(held) = &verdict.held
            && revoked.is_some_and(|at| *at <= slot)
        {
            marks.hit(Mark::RevocationVerified);
            errors.check(
                held.revoked_ms.is_some(),
                "a verification reports a revocation",
                || format!("{verdict:?} at {slot}"),
            );
        }
    }

    /// Whether an operator revoked a grant.
    pub fn is_revoked(&self, zone: ZoneId, fence: Fence) -> bool {
        self.forced.revoked.contains_key(&(zone, fence))
    }

    /// A session ended because an operator killed it. All its grants are dead at once, though their
    /// events may follow in later entries, as far as those have room.
    pub(super) fn on_session_killed(
        &mut self,
        slot: Slot,
        session: SessionId,
        beliefs: &mut LeaseValidityChecker,
        errors: &mut Violations,
    ) {
        for (zone, fence) in self.locks.on_session_killed(session, errors) {
            beliefs.on_forced(zone, fence, slot);
        }
        self.forced.sessions.insert(session);
    }

    /// An operator was told that a session ended. Checks that it is the named session, and that it
    /// has ended.
    pub(super) fn on_kill_answered(
        &self,
        kill: &Kill,
        session: SessionId,
        errors: &mut Violations,
    ) {
        let is_valid = self.is_session_killed(session) && kill.session == session;
        errors.check(is_valid, "what is taken is what was looked at", || {
            format!("{kill:?} was answered {session}")
        });
    }

    /// Whether an operator ended a session.
    pub fn is_session_killed(&self, session: SessionId) -> bool {
        self.forced.sessions.contains(&session)
    }

    /// An operator was told that a grant was taken or revoked. Checks that it is the grant that the
    /// operator looked at, and that it has ended or has an end.
    pub(super) fn on_force_answered(
        &self,
        zone: ZoneId,
        force: &Force,
        fence: Fence,
        hard: bool,
        errors: &mut Violations,
    ) {
        let is_gone = self.forced.all.contains(&(zone, fence));
        let stands = self.locks.live_grant(zone, fence).is_some();
        let is_valid = if hard {
            is_gone && !stands
        } else {
            stands && self.is_revoked(zone, fence)
        };
        errors.check(
            is_valid && force.fence == fence && hard == force.after_ms.is_none(),
            "what is taken is what was looked at",
            || format!("{force:?} was answered {fence}; taken {is_gone}, standing {stands}"),
        );
    }

    /// An operator was told that the grant changed meanwhile. Checks that the old grant is gone,
    /// and that the reported holders exist.
    pub(super) fn check_grant_changed_refusal(
        &self,
        command: &Command,
        by: &[Blocker],
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        marks.hit(Mark::FenceChanged);
        let Operation::Force(force) = &command.operation else {
            return;
        };
        let zone = command.zone;
        let key = &force.key;
        let live = self.locks.live_grant(zone, force.fence);
        let stands = live.is_some_and(|live| live.parts.of(key).is_some());
        let mut by_all = by.iter();
        let is_valid = !stands && by_all.all(|one| self.locks.is_blocking(zone, one.fence, key));
        errors.check(is_valid, "no refusal without its reason", || {
            format!("{force:?} was refused because of {by:?}")
        });
    }

    /// The taken grants since the last call, by lock.
    pub fn drain_forced_grants(&mut self) -> Vec<(Key, Fence)> {
        std::mem::take(&mut self.forced.unreported)
    }
}
