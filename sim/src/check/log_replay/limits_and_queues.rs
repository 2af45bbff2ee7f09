//! Shows the checkers of limits and of items what the log does.

use super::super::Violations;
use super::super::lease_validity::LeaseValidityChecker;
use super::{AnsweredCommand, LogReplay};
use crate::run::coverage::{Mark, Marks};
use crate::workload::ZONE;
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::limits::{EXPIRY_BATCH_MAX, key_budget_for_commands};
use tenure_core::config::PermittedLocks;
use tenure_core::machine::UnfinishedWork;
use tenure_core::protocol::answer::{Answer, Event, Refusal};
use tenure_core::protocol::command::{Command, Operation};
use tenure_core::protocol::key::KeyKind;
use tenure_core::query::{self, ItemQuery, ItemView, LimitQuery, Paging};

/// At the end of a run workers report at once. An older grant is left from before, and may rightly
/// keep channels waiting.
const AT_ONCE: Duration = Duration::from_millis(500);
/// A review of taints can use all room of an entry with one search for a deadlock, and a sweep of devices can use a small
/// budget. Then expiry has to wait until it has the first turn (rule 42). Among up to six turns, each is first at least
/// once in eight entries.
const ENTRIES_WITHOUT_TURN_MAX: usize = 7;

/// Whether a command makes the machine use counters or items.
pub(super) fn is_limit_or_item_command(command: &Command) -> bool {
    match &command.operation {
        Operation::Acquire(acquire) => acquire.parts.indirect().is_some(),
        other => matches!(other, Operation::Push { .. }),
    }
}

impl LogReplay {
    /// How many more keys an entry with so many commands could have ended, if its events used `spent`.
    /// Counters, items, pools and reviews of taints use room without an event. Unless entries have little, that may delay
    /// expiry only for a few entries in a row.
    pub(super) fn remaining_entry_budget(
        &mut self,
        spent: usize,
        events: &[Event],
        commands: usize,
        resumed_work: &[UnfinishedWork],
    ) -> usize {
        let has_reviewed_taints = resumed_work.contains(&UnfinishedWork::TaintReview);
        let is_overdue = || self.locks.is_anything_overdue(self.stamp);
        // Showing a few freed devices to many claims can use a whole budget, however large.
        let may_have_freed_devices = events.iter().any(|event| self.may_free_device(event));
        let may_lack_room = has_reviewed_taints || may_have_freed_devices;
        self.entries_without_room = match may_lack_room && is_overdue() {
            true => self.entries_without_room + 1,
            false => 0,
        };
        // Opening a zone begins a sweep, even if no claim has asked for a pool.
        let has_swept = resumed_work.contains(&UnfinishedWork::DeviceSweep);
        self.entries_behind_sweep = match has_swept && spent == 0 && is_overdue() {
            true => self.entries_behind_sweep + 1,
            false => 0,
        };
        if (1..=ENTRIES_WITHOUT_TURN_MAX).contains(&self.entries_without_room) {
            return 0;
        }
        let shares_with_sweep = has_swept && self.entries_behind_sweep <= ENTRIES_WITHOUT_TURN_MAX;
        if (self.has_work || self.devices.is_in_use || has_reviewed_taints || shares_with_sweep)
            && self.limits.expiry_batch < EXPIRY_BATCH_MAX
        {
            return 0;
        }
        let batch = match self.machine.level() >= Level::SENDER_TIME {
            true => self
                .limits
                .expiry_batch
                .min(key_budget_for_commands(commands.min(1))),
            false => self.limits.expiry_batch,
        };
        batch.saturating_sub(spent)
    }

    /// The first answer to a command. Returns whether it is about a limit or an item.
    pub(super) fn on_limit_or_item_answered(
        &mut self,
        case: &AnsweredCommand<'_>,
        beliefs: &LeaseValidityChecker,
        errors: &mut Violations,
        marks: &mut Marks,
    ) -> bool {
        let slot = self.applied_slot().next();
        match (case.answer, &case.command.operation) {
            (Answer::LimitSet { is_new }, Operation::SetLimit { name, group, max }) => {
                marks.hit_if(!is_new, Mark::MaximumChanged);
                self.permits.on_limit_set(name, group, *max, None);
            }
            (
                Answer::LimitSet { .. },
                Operation::SetRateLimit {
                    name,
                    group,
                    max,
                    period_ms,
                },
            ) => {
                self.permits
                    .on_limit_set(name, group, *max, Some(*period_ms));
            }
            (Answer::LimitRemoved { .. }, Operation::RemoveLimit { name }) => {
                marks.hit(Mark::LimitRemoved);
                self.permits.on_limit_removed(name);
            }
            (
                Answer::Pushed { item, replaced },
                Operation::Push {
                    channel,
                    data,
                    replace,
                    ..
                },
            ) => {
                if *replaced {
                    marks.hit(Mark::ItemReplaced);
                    self.items
                        .on_data_replaced(slot, *item, channel, data, *replace, errors);
                } else {
                    self.items
                        .on_pushed(slot, *item, channel, data, *replace, errors);
                }
            }
            (Answer::Completed { item }, Operation::Complete { fence, .. })
            | (
                Answer::AttemptFailed { item, .. },
                Operation::FailAttempt { fence, .. } | Operation::ReportFailure { fence, .. },
            ) => {
                self.locks
                    .on_released(case.command.zone, *fence, false, 0, true, errors);
                self.lease_ends.on_ended(case.command.zone, *fence);
                self.check_release_proof(case, *fence, beliefs, errors);
                self.items.on_worker_report(*fence, *item, errors);
                if let Answer::AttemptFailed { retry_ms, .. } = case.answer {
                    marks.hit(retry_ms.map_or(Mark::AttemptsUsedUp, |_| Mark::AttemptFailed));
                } else {
                    marks.hit(Mark::ItemDone);
                    self.items.on_ended(slot, *item, errors);
                }
            }
            (Answer::ItemRetried { .. }, Operation::RetryItem { .. }) => {
                marks.hit(Mark::ItemRetried);
            }
            (Answer::ItemDropped { .. }, Operation::DropItem { item, .. }) => {
                marks.hit(Mark::ItemDropped);
                self.items.on_ended(slot, *item, errors);
            }
            _ => return false,
        }
        true
    }

    /// Checks the reason of a refusal that only limits and work queues have.
    pub(super) fn on_limit_or_item_refused(
        &mut self,
        command: &Command,
        refusal: &Refusal,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let stands = match (refusal, &command.operation) {
            (Refusal::Limited { limit, .. }, Operation::Acquire(acquire)) => {
                marks.hit(Mark::Limited);
                let pairs = acquire.parts.indirect();
                pairs.is_some_and(|pairs| self.permits.is_valid_refusal(limit, &pairs.key))
            }
            (Refusal::LimitNotApplicable { name }, Operation::Acquire(acquire)) => {
                marks.hit(Mark::RequiredLimitMissing);
                self.permits.find_unmet_limit(acquire) == Some(name)
            }
            (Refusal::NoItem, Operation::Acquire(acquire)) => acquire.parts.is_for_item(),
            (Refusal::NoSuchLimit, Operation::SetLimit { name, .. }) => {
                let limit = name.split_once('/');
                limit.is_some_and(|(limit, _)| !self.permits.has_limit(limit))
            }
            (Refusal::NoSuchLimit, Operation::RemoveLimit { name }) => {
                !self.permits.has_limit(name)
            }
            (_, Operation::RetryItem { item, .. } | Operation::DropItem { item, .. }) => {
                marks.hit_if(*refusal == Refusal::ItemTaken, Mark::ItemTaken);
                *refusal == Refusal::ItemTaken || !self.items.must_exist(*item)
            }
            // The claim has ended, which the client's server may learn only from this answer.
            (
                _,
                Operation::Confirm { .. }
                | Operation::ExtendOffer { .. }
                | Operation::ExpireOffer { .. },
            ) => true,
            _ => false,
        };
        let stands = !self.dedup.is_first_refusal(command) || stands;
        errors.check(stands, "no refusal without its reason", || {
            format!("{command:?}: {refusal:?}")
        });
    }

    /// Notes what an event does to workers and to claims for limits. Call this before the event is
    /// recorded, because that forgets tickets.
    pub(super) fn track_limit_or_item_event(&mut self, event: &Event, marks: &mut Marks) {
        match event {
            Event::PassedOver { ticket } => {
                let claim = self.tickets.get(ticket);
                let is_work = claim.is_some_and(|claim| is_limit_or_item_command(&claim.command));
                marks.hit_if(is_work, Mark::WorkPassedOver);
            }
            Event::Lost { keys, .. } => {
                let had_item = keys.iter().any(|key| key.kind() == KeyKind::Channel);
                marks.hit_if(had_item, Mark::WorkerLost);
            }
            Event::Answered { answer, .. } | Event::Ended { answer, .. } => match answer {
                Answer::Granted(grant) if !grant.replayed => {
                    self.items.on_channel_taken(grant.key());
                    let waited = matches!(event, Event::Ended { .. });
                    let waited_for =
                        |kind| waited && grant.parts.iter().any(|it| it.key.kind() == kind);
                    marks.hit_if(waited_for(KeyKind::Channel), Mark::ItemAfterWait);
                    marks.hit_if(waited_for(KeyKind::Limited), Mark::LimitAfterWait);
                    let has_lock = waited_for(KeyKind::Limited) && grant.parts.count() > 1;
                    marks.hit_if(has_lock, Mark::LimitWithLock);
                }
                Answer::Queued { ticket, .. } if self.queue_order.is_served(*ticket) => {
                    let claim = self.tickets.get(ticket);
                    let is_work = claim.is_some_and(|it| is_limit_or_item_command(&it.command));
                    marks.hit_if(
                        is_work && !self.has_met_taint(*ticket),
                        Mark::OfferBeyondLimit,
                    );
                }
                Answer::Refused(Refusal::Quota { .. } | Refusal::ZoneClosed) => {
                    self.items.stop_expecting_workers();
                }
                _ => {}
            },
            _ => {}
        }
    }

    /// Whether an entry with these events granted a channel, and the grant has ended. If the same
    /// entry ended it, its server has no item to tell of.
    pub(super) fn has_ended_item_attempt(&self, events: &[Event]) -> bool {
        events.iter().any(|event| {
            let (Event::Answered { answer, .. } | Event::Ended { answer, .. }) = event else {
                return false;
            };
            matches!(answer, Answer::Granted(grant)
                if grant.key().kind() == KeyKind::Channel && !self.is_live_grant(grant))
        })
    }

    fn remaining_work_items(&self) -> Vec<ItemView> {
        let machine = &self.machine;
        let now = self.stamp;
        let items = machine.work_queue_views(now).flat_map(|(zone, queue)| {
            let all = ItemQuery {
                queue: queue.cursor(),
                state: None,
                paging: Paging::default(),
            };
            query::list_queue_items(machine, zone, &all, &PermittedLocks::ALL, now).rows
        });
        items.collect()
    }

    /// The channels that are ready must get workers before the run ends.
    pub fn expect_workers(&mut self) {
        let oldest = self.permits.oldest_grant_time();
        if oldest.is_none_or(|since| self.stamp.since(since) < AT_ONCE) {
            let items = self.remaining_work_items();
            self.items.expect_workers(&items);
        }
    }

    /// Checks the permits and items that are left at the end of a run.
    pub fn check_final_permits_and_items(&self, errors: &mut Violations, marks: &mut Marks) {
        let limits = query::list_limits(
            &self.machine,
            ZONE,
            &LimitQuery::default(),
            &PermittedLocks::ALL,
        );
        let limits = limits.expect("a list of all limits is never refused");
        self.permits
            .check_final_permits(&limits.rows, errors, marks);
        self.items
            .check_remaining_items(&self.remaining_work_items(), errors, marks);
    }
}
