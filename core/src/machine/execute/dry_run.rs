//! Dry runs: tells what would become of a command, without applying it.
//!
//! Each command has a function that decides and one that acts. The log and the dry run both call
//! the first. Trying a command on a copy of the machine would take too long for an answer.

use crate::base::collections::record_table::Ref;
use crate::base::ids::{SessionId, ZoneId};
use crate::base::limits::BLOCKERS_SHOWN_MAX;
use crate::machine::lock::claim_plan::{ClaimPlan, ClaimPlanInput, existing_locks};
use crate::machine::lock::convert::ConversionStep;
use crate::machine::lock::grant::ClaimedLock;
use crate::machine::lock::pool::PoolClass;
use crate::machine::lock::wait_queue::position_from_counts_ahead;
use crate::machine::store::records::{Grant, Lock, Session};
use crate::machine::store::wait_queue_order::QueueKey;
use crate::machine::work_queue::ChannelSearch;
use crate::machine::{LogPosition, Machine};
use crate::protocol::answer::{Blocker, Refusal};
use crate::protocol::command::{Acquire, Command, Convert, Operation, RetryIdentity};
use crate::protocol::lock_set::LockSet;
use alloc::vec::Vec;

/// What would become of a command if it were applied at once.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum DryRun {
    /// A claim would get these locks at once, or a conversion would change them to these modes.
    Get(LockSet),
    /// The claim would wait.
    Wait {
        /// Its position in the queue.
        position: u64,
        /// The holders that it would wait for, a few at most.
        by: Vec<Blocker>,
    },
    /// The command would be done.
    Do {
        /// The holders that would lose a lock by it, a few at most.
        ends: Vec<Blocker>,
    },
    /// The command would be refused.
    Fail(Refusal),
}

/// Renewals and changes of the configuration are never answered from memory, and create no record of a zone.
const fn is_remembered_in_zone(operation: &Operation) -> bool {
    !matches!(
        operation,
        Operation::Renew { .. } | Operation::KeepAlive { .. } | Operation::Configure(_)
    )
}

impl Machine {
    /// What would become of a command if it were applied at once. Holders whose time has ended
    /// still count here until they are removed. The command is treated as new, although a retry may
    /// already have an answer. A take that needs [`Self::resume_dry_run`] fails as `Outdated`.
    pub(crate) fn dry_run(&self, command: &Command) -> DryRun {
        if is_remembered_in_zone(&command.operation)
            && let Err(refusal) = self.check_room_for_zone(command.zone)
        {
            return DryRun::Fail(refusal);
        }
        self.dry_run_operation(command).unwrap_or_else(DryRun::Fail)
    }

    /// The session that numbers a command, if the command can be answered from memory.
    pub(in crate::machine) fn requesting_session(
        &self,
        command: &Command,
    ) -> Result<Option<Ref<Session>>, Refusal> {
        match command.client {
            RetryIdentity::Session { id, .. } if is_remembered_in_zone(&command.operation) => {
                self.require_live_session(command.zone, id).map(Some)
            }
            RetryIdentity::Session { .. } | RetryIdentity::None | RetryIdentity::Key(_) => Ok(None),
        }
    }

    pub(in crate::machine) fn dry_run_claim(
        &self,
        command: &Command,
        acquire: &Acquire,
        session: Option<Ref<Session>>,
    ) -> Result<DryRun, Refusal> {
        let zone = command.zone;
        let found = acquire.parts.iter();
        let found = found.map(|part| self.locks.find(zone, part.key.as_bytes()));
        let found: Vec<Option<Ref<Lock>>> = found.collect();
        if let Some(entered) = self.plan_reentry(session, &found, acquire) {
            return Ok(DryRun::Get(self.held_lock_set(entered?)));
        }
        let ticket = LogPosition::first_after(self.applied).ticket_id();
        let queue_key = QueueKey::for_claim(self.stamp, acquire.priority, ticket);
        if acquire.parts.indirect().is_some() {
            return self.dry_run_indirect_claim(
                command,
                acquire,
                queue_key,
                ChannelSearch::for_dry_run(),
            );
        }
        let name = self.holder_name_to_store(command, acquire, session);
        let claim = ClaimPlanInput {
            zone,
            acquire,
            found: &found,
            queue_key,
            session,
            name: self.holder_or_session_name(&name, session),
            user: &command.principal,
        };
        let mut visits = self.limits.deadlock_visits;
        Ok(match self.plan_claim(&claim, &mut visits)? {
            ClaimPlan::Free => DryRun::Get(acquire.parts.clone()),
            ClaimPlan::OneOf(parts) => {
                return self.dry_run_claim(command, &acquire.narrowed_to(parts), session);
            }
            ClaimPlan::Wait => {
                let known = existing_locks(&found, &acquire.parts);
                let is_any = acquire.any.is_some() || acquire.has_pool_options();
                let mut queued = self.dry_run_queued_claim(queue_key, None, &known, is_any);
                if let DryRun::Wait { position, .. } = &mut queued
                    && let Some(class) = PoolClass::of(&command.principal, acquire)
                {
                    let candidates = acquire.parts.iter().map(|part| part.key.as_bytes());
                    *position =
                        self.position_in_pool(zone, &class, queue_key, candidates, *position);
                }
                queued
            }
        })
    }

    pub(in crate::machine) fn dry_run_conversion(
        &self,
        zone: ZoneId,
        convert: &Convert,
        session: Option<Ref<Session>>,
    ) -> Result<DryRun, Refusal> {
        let queue_key = QueueKey::for_conversion(
            self.stamp,
            LogPosition::first_after(self.applied).ticket_id(),
        );
        let mut visits = self.limits.deadlock_visits;
        let plan = self.plan_conversion(zone, convert, queue_key, session, &mut visits);
        let (grant, changes, course) = plan?;
        Ok(match course {
            ConversionStep::Downgrade | ConversionStep::Upgrade => {
                DryRun::Get(convert.parts.clone())
            }
            ConversionStep::Wait => {
                self.dry_run_queued_claim(queue_key, Some(grant), &changes, false)
            }
        })
    }

    fn dry_run_queued_claim(
        &self,
        queue_key: QueueKey,
        converts: Option<Ref<Grant>>,
        claimed: &[ClaimedLock],
        any: bool,
    ) -> DryRun {
        DryRun::Wait {
            position: self.predict_queue_position(queue_key, claimed, any),
            by: self.blocking_holders(queue_key, converts, claimed.iter().copied()),
        }
    }

    pub(in crate::machine) fn require_live_session(
        &self,
        zone: ZoneId,
        id: SessionId,
    ) -> Result<Ref<Session>, Refusal> {
        let found = self.find_live_session(zone, id);
        found.ok_or_else(|| self.missing_session_refusal(zone, id))
    }

    /// Some of the grants that would end with a session.
    pub(in crate::machine) fn sample_session_grants(
        &self,
        session: Ref<Session>,
    ) -> Vec<Ref<Grant>> {
        let grants = self.grants.in_session(self.sessions.at(session));
        let alive = grants.filter(|at| self.is_grant_alive(self.grants.at(*at)));
        alive.take(BLOCKERS_SHOWN_MAX).collect()
    }

    pub(in crate::machine) fn predict_queue_position(
        &self,
        queue_key: QueueKey,
        claimed: &[ClaimedLock],
        any: bool,
    ) -> u64 {
        let before = claimed.iter().map(|claimed| {
            let last = self.queue_predecessor(queue_key, *claimed);
            last.map_or(0, |at| u64::from(self.queues.rank(at)) + 1)
        });
        let position = position_from_counts_ahead(before, any);
        self.position_by_name(claimed, any, queue_key, position)
    }
}
