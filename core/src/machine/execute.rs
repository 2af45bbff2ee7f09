//! Dispatches each command that is known to be new to the rules that apply it, or that decide its
//! dry run.

use super::delivery::request_dedup::RequestSource;
use super::store::records::{Grant, RequestOutcome};
use super::work_queue::{FailureReport, PushFields};
use super::{LogPosition, Machine};
use crate::base::collections::record_table::Ref;
use crate::protocol::answer::{Answer, Refusal};
use crate::protocol::command::{Command, Kill, Operation, RetryIdentity, Write};
use alloc::vec;
use alloc::vec::Vec;
use dry_run::DryRun;

pub(super) mod config_change;
pub(super) mod cost_estimate;
pub(super) mod dry_run;
pub(super) mod indirect_claims;
pub(super) mod level_upgrade;
mod zone_move;

impl Machine {
    /// Applies a command. The outcome is what retries are answered from, if that is more than the
    /// answer itself.
    #[expect(clippy::too_many_lines, reason = "one arm for each command")]
    pub(super) fn execute_operation(
        &mut self,
        origin: LogPosition,
        command: &Command,
        from: RequestSource,
    ) -> (Answer, Option<RequestOutcome>) {
        let zone = command.zone;
        let refused = |refusal| (Answer::Refused(refusal), None);
        let answer = match &command.operation {
            Operation::Acquire(acquire) => {
                let done = self.execute_claim(origin, command, acquire, from);
                return done.unwrap_or_else(refused);
            }
            Operation::Convert(convert) => {
                let done = self.convert_grant(origin, zone, convert, from);
                return done.unwrap_or_else(refused);
            }
            Operation::Release { key, fence, all } => {
                self.execute_release(zone, key, *fence, *all, from)
            }
            Operation::ReleaseAtLeast {
                key,
                fence,
                at_least_ms,
            } => self.release_at_least(zone, key, *fence, *at_least_ms),
            Operation::Adopt { key, fence } => {
                let done = self.adopt_grant(command, key, *fence, from);
                return done.unwrap_or_else(refused);
            }
            Operation::Transfer { key, fence, to } => self.transfer_grant(zone, key, *fence, *to),
            Operation::Cancel { ticket } | Operation::SkipWait { ticket, .. } => {
                self.cancel_ticket(command, *ticket, from)
            }
            Operation::Withdraw { claim } => self.withdraw_claim(command, *claim),
            Operation::CancelBooking { .. } => self.cancel_booking(command),
            Operation::Confirm { ticket } => self.confirm_offer(zone, *ticket, command.command_id),
            Operation::ExtendOffer { ticket } => self.extend_offer(zone, *ticket),
            Operation::ExpireOffer { ticket, until } => self.expire_offer(zone, *ticket, *until),
            Operation::CallerLeft {
                ticket,
                last,
                returns,
            } => {
                let mut id = command.command_id;
                id.seq = *last;
                self.on_caller_left(zone, *ticket, id, *returns)
            }
            Operation::Unheard(undelivered) => {
                self.on_grant_undelivered(zone, *undelivered, command.command_id)
            }
            Operation::OpenSession {
                ttl_ms,
                identifier,
                threads,
                grace_ms,
            } => self.open_session(origin, command, *ttl_ms, identifier, *threads, *grace_ms),
            Operation::Detach { session } => {
                self.on_session_disconnected(zone, *session, command.command_id)
            }
            Operation::CloseSession { session } => self.close_session(zone, *session),
            Operation::Resize { key, capacity } => self.set_permit_capacity(zone, key, *capacity),
            Operation::Force(force) => self.force_release_or_revoke(command, force),
            Operation::Kill(kill) => self.kill_session(command, kill),
            Operation::EditTags { edit } => self.edit_tags(origin, command, edit),
            Operation::Write(write) => self.write_metadata(origin, command, write),
            Operation::TaintPrefix { prefix, taints } => {
                let write = Write::of_prefix_taints(prefix, taints);
                self.check_prefix_quota(zone, &write)
                    .and_then(|()| self.write_metadata(origin, command, &write))
            }
            Operation::Pass { key, fence } => self
                .check_and_raise_fence_gate(zone, key, *fence)
                .inspect_err(|refusal| self.count_refused_pass(command, key, refusal)),
            Operation::SetLimit { name, group, max } => self
                .plan_set_limit(zone, name, group, *max, None)
                .and_then(|limit| self.set_limit(command, limit)),
            Operation::SetRateLimit {
                name,
                group,
                max,
                period_ms,
            } => self
                .plan_set_limit(zone, name, group, *max, Some(*period_ms))
                .and_then(|limit| self.set_limit(command, limit)),
            Operation::RemoveLimit { name } => self.remove_limit(command, name),
            push @ Operation::Push { .. } => {
                self.push_item(origin, command, PushFields::from_operation(push))
            }
            Operation::Complete { key, fence } => {
                self.complete_or_fail_item(zone, key, *fence, None)
            }
            Operation::FailAttempt { key, fence } | Operation::ReportFailure { key, fence, .. } => {
                let failure = FailureReport::from_operation(&command.operation);
                self.complete_or_fail_item(zone, key, *fence, Some(failure))
            }
            Operation::RetryItem { queue, item } => self.retry_item(origin, command, queue, *item),
            Operation::DropItem { queue, item } => self.drop_item(command, queue, *item),
            Operation::DropFailedItem { queue, item } => {
                self.drop_failed_item(command, queue, *item)
            }
            Operation::Renew { .. } | Operation::KeepAlive { .. } => panic!("renewals go first"),
            Operation::Configure(_) => panic!("a change of the configuration asks for no lock"),
        };
        answer.map_or_else(refused, |answer| (answer, None))
    }

    /// What would become of a command. Each arm calls the function by which
    /// [`Self::execute_operation`] decides.
    #[expect(clippy::too_many_lines, reason = "one arm for each command")]
    pub(super) fn dry_run_operation(&self, command: &Command) -> Result<DryRun, Refusal> {
        let zone = command.zone;
        let session = self.requesting_session(command)?;
        let origin = LogPosition::first_after(self.applied);
        let ends = match &command.operation {
            Operation::Acquire(acquire) => {
                self.check_booking_is_new(command)?;
                let mut visits = self.limits.deadlock_visits;
                let acquire = self.refresh_candidates(origin, command, acquire, &mut visits)?;
                let acquire = self.narrow_any_of_claim(zone, &command.principal, &acquire)?;
                self.check_value_quota(zone, &acquire)?;
                return self.dry_run_claim(command, &acquire, session);
            }
            Operation::Convert(convert) => return self.dry_run_conversion(zone, convert, session),
            Operation::Release { key, fence, all } => {
                let is_known = command.client != RetryIdentity::None;
                Vec::from_iter(
                    self.plan_release(zone, key, *fence, *all, is_known)?
                        .whole_grant(),
                )
            }
            Operation::ReleaseAtLeast { key, fence, .. } => {
                Vec::from_iter(self.plan_release_at_least(zone, key, *fence)?.whole_grant())
            }
            Operation::Adopt { key, fence } => vec![self.plan_adoption(zone, key, *fence)?],
            Operation::Transfer { key, fence, to } => {
                vec![self.plan_transfer(zone, key, *fence, *to)?.0]
            }
            Operation::Force(force) => vec![self.plan_force_release(zone, force)?.0],
            Operation::Kill(Kill { session, .. }) => {
                let found = self.find_live_session(zone, *session);
                self.sample_session_grants(found.ok_or(Refusal::NoSuchSession)?)
            }
            Operation::CloseSession { session } => {
                self.sample_session_grants(self.require_live_session(zone, *session)?)
            }
            Operation::KeepAlive { session } => {
                no_grants_lost(self.require_live_session(zone, *session)?)
            }
            Operation::Renew { key, fence, .. } => {
                no_grants_lost(self.plan_renewal(zone, key, *fence)?)
            }
            Operation::Cancel { ticket } | Operation::SkipWait { ticket, .. } => {
                no_grants_lost(self.require_cancellable_ticket(zone, *ticket, session)?)
            }
            Operation::Withdraw { claim } => Vec::from_iter(self.plan_withdrawal(zone, *claim)?),
            Operation::CancelBooking { .. } => match self.booking_request(command) {
                Some(claim) => Vec::from_iter(self.plan_withdrawal(zone, claim)?),
                None => Vec::new(),
            },
            Operation::OpenSession { identifier, .. } => {
                no_grants_lost(self.plan_open_session(command, identifier)?)
            }
            Operation::Resize { key, .. } => no_grants_lost(self.require_permit_lock(zone, key)?),
            Operation::EditTags { edit } => {
                no_grants_lost(self.plan_tag_edit(origin, command, edit)?)
            }
            Operation::Write(write) => {
                self.check_writes_no_prefix(write)?;
                no_grants_lost(self.plan_metadata_write(origin, command, write)?)
            }
            Operation::TaintPrefix { prefix, taints } => {
                let write = Write::of_prefix_taints(prefix, taints);
                self.check_prefix_quota(zone, &write)?;
                no_grants_lost(self.plan_metadata_write(origin, command, &write)?)
            }
            Operation::Pass { key, fence } => {
                no_grants_lost(self.plan_fence_gate_update(zone, key, *fence)?)
            }
            Operation::SetLimit { name, group, max } => {
                no_grants_lost(self.plan_set_limit(zone, name, group, *max, None)?)
            }
            Operation::SetRateLimit {
                name,
                group,
                max,
                period_ms,
            } => no_grants_lost(self.plan_set_limit(zone, name, group, *max, Some(*period_ms))?),
            Operation::RemoveLimit { name } => no_grants_lost(self.require_limit(zone, name)?),
            push @ Operation::Push { .. } => {
                no_grants_lost(self.plan_push(origin, zone, PushFields::from_operation(push))?)
            }
            Operation::Complete { key, fence }
            | Operation::FailAttempt { key, fence }
            | Operation::ReportFailure { key, fence, .. } => {
                vec![self.plan_item_report(zone, key, *fence)?.0]
            }
            Operation::RetryItem { queue, item } | Operation::DropItem { queue, item } => {
                no_grants_lost(self.require_idle_item(zone, queue, *item)?)
            }
            Operation::DropFailedItem { queue, item } => {
                no_grants_lost(self.require_failed_item(zone, queue, *item)?)
            }
            Operation::Configure(change) => {
                no_grants_lost(self.plan_config_change(origin, command, change)?)
            }
            Operation::Confirm { .. }
            | Operation::ExtendOffer { .. }
            | Operation::ExpireOffer { .. }
            | Operation::Detach { .. }
            | Operation::CallerLeft { .. }
            | Operation::Unheard { .. } => {
                let reason = "only servers send this command, so it can't be explained";
                return Err(Refusal::Invalid { what: reason });
            }
        };
        let blocker = |at| self.grant_as_blocker(at, &self.held_lock_set(at));
        let ends = ends.into_iter().map(blocker).collect();
        Ok(DryRun::Do { ends })
    }
}

/// No holder would lose a lock.
fn no_grants_lost<T>(_: T) -> Vec<Ref<Grant>> {
    vec![]
}
