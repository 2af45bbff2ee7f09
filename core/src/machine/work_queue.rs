//! Work queues: items in channels, of which workers get one at a time.
//!
//! A channel is a lock with a list of items. The grant that holds the lock has the channel's first
//! item, so leases, fences and tokens of items are those of locks. An item leaves its channel only
//! when its holder reports it as done, and comes back if the grant ends in any other way.
//! `channel_search.rs` chooses the channel for a worker.

use super::store::SearchMarks;
use super::store::records::Grant;
use super::{LogPosition, Machine};
use crate::base::collections::record_table::Ref;
use crate::base::feature_level::Level;
use crate::base::ids::{Fence, ItemId, ZoneId};
use crate::base::time::ClusterTime;
use crate::config::Access;
use crate::machine::lock::grant::millis_rounded_down;
use crate::machine::view::history::explanation::Explanation;
use crate::protocol::answer::{Answer, Refusal, Table as QuotaTable};
use crate::protocol::claim_outcome::Outcome;
use crate::protocol::command::{Command, Operation};
use crate::protocol::history_record::ItemEventKind;
use crate::protocol::key::{Key, KeyKind};
use crate::protocol::lock_event::LockEventKind;
use alloc::boxed::Box;
use bytes::Bytes;
use core::time::Duration;

mod channel_search;
mod dry_run_scan;
mod item;
mod last_failed_attempt;
mod linear_search;
mod search_budget;
mod view;
mod worker_claim_fairness;
mod worker_wakeup;

pub(super) use channel_search::{ChannelSearch, SearchUnfinished};
pub(crate) use dry_run_scan::ChannelScan;
pub(crate) use item::Item;
pub use item::ItemState;
pub(super) use last_failed_attempt::FailureReport;
pub use last_failed_attempt::ItemFailure;
pub(super) use search_budget::SearchBudget;
pub use view::{ItemView, QueueView};
pub(super) use worker_wakeup::WaitingWorkers;

/// The values of a push.
#[derive(Clone, Copy, Debug)]
pub(super) struct PushFields<'a> {
    channel: &'a Key,
    data: &'a [u8],
    replace: bool,
    delay_ms: u64,
    priority: u8,
    attempts: u32,
    retries_last: bool,
}

impl<'a> PushFields<'a> {
    pub(super) fn from_operation(push: &'a Operation) -> Self {
        let &Operation::Push {
            ref channel,
            ref data,
            replace,
            delay_ms,
            priority,
            attempts,
            retries_last,
        } = push
        else {
            panic!("the operation is a push");
        };
        Self {
            channel,
            data,
            replace,
            delay_ms,
            priority,
            attempts,
            retries_last,
        }
    }
}

impl Machine {
    /// The item that a push would store, and the last item of its channel if the push replaces that.
    pub(super) fn plan_push(
        &self,
        origin: LogPosition,
        zone: ZoneId,
        push: PushFields<'_>,
    ) -> Result<(Item, Option<Ref<Item>>), Refusal> {
        if self.shared.access(zone) != Access::Open {
            return Err(self.closed_zone_refusal(zone));
        }
        let (state, until) = match push.delay_ms {
            0 => (ItemState::Waiting, ClusterTime::ZERO),
            ms => (
                ItemState::Delayed,
                self.stamp.plus(Duration::from_millis(ms)),
            ),
        };
        let new = Item {
            id: ItemId::new(origin.to_u64()),
            zone,
            channel: push.channel.clone(),
            data: Bytes::copy_from_slice(push.data),
            since: self.stamp,
            turn: origin.to_u64(),
            resumed: 0,
            marks: SearchMarks::default(),
            state,
            until,
            priority: push.priority,
            attempts: 0,
            attempts_max: push.attempts,
            retries_last: push.retries_last,
            is_replaced: false,
            failure: None,
        };
        let last = || self.items.last_in_channel(zone, push.channel.as_bytes());
        let last = push.replace.then(last).flatten();
        let old = last.map(|at| self.items.at(at));
        self.check_item_quota(&new, old.filter(|old| old.state != ItemState::Taken))?;
        Ok((new, last))
    }

    /// Refuses an item that would exceed a bound if it took the place of `old`.
    fn check_item_quota(&self, new: &Item, old: Option<&Item>) -> Result<(), Refusal> {
        let queue = self.items.queue(new.zone, new.channel.queue());
        let counts = queue.map(|queue| queue.item_counts()).unwrap_or_default();
        let more = new
            .quota_bytes()
            .saturating_sub(old.map_or(0, Item::quota_bytes));
        let quota = if old.is_none() && counts.items >= self.limits.queue_items {
            QuotaTable::QueueItems
        } else if counts.bytes + more > self.limits.queue_bytes {
            QuotaTable::QueueBytes
        } else if self.items.bytes_in(new.zone) + more > self.limits.item_bytes {
            QuotaTable::ItemBytes
        } else {
            return Ok(());
        };
        Err(Refusal::Quota { what: quota })
    }

    /// Adds an item to the end of its channel, or updates the last one.
    pub(super) fn push_item(
        &mut self,
        origin: LogPosition,
        command: &Command,
        push: PushFields<'_>,
    ) -> Result<Answer, Refusal> {
        let zone = command.zone;
        let (new, last) = self.plan_push(origin, zone, push)?;
        let (at, replaced) = match last {
            Some(at) if self.items.at(at).state != ItemState::Taken => {
                self.items
                    .update(at, |old| old.merge_later_push(new, self.level));
                (at, true)
            }
            Some(taken) => {
                self.items.update(taken, |old| old.is_replaced = true);
                (self.items.insert(new), false)
            }
            None => (self.items.insert(new), false),
        };
        let item = self.items.at(at).id;
        self.record_item_event(at, ItemEventKind::Pushed, &command.principal);
        self.serve_workers_of_channel(zone, push.channel);
        Ok(Answer::Pushed { item, replaced })
    }

    /// The item that a grant has, if it holds a channel.
    pub(super) fn item_taken_by_grant(&self, grant: &Grant) -> Option<Ref<Item>> {
        let first = self.first_item_of_held_channel(grant)?;
        (self.items.at(first).state == ItemState::Taken).then_some(first)
    }

    fn first_item_of_held_channel(&self, grant: &Grant) -> Option<Ref<Item>> {
        if self.items.len() == 0 {
            return None;
        }
        let mut keys = self.visible_grant_lock_keys(grant);
        let channel = keys.find(|key| KeyKind::of(key) == KeyKind::Channel)?;
        self.items.first_in_channel(grant.zone, channel)
    }

    /// Gives a new grant the first item of its channel, if it holds one.
    pub(super) fn begin_item_attempt(&mut self, grant: Ref<Grant>) {
        if let Some(at) = self.first_item_of_held_channel(self.grants.at(grant)) {
            self.items.update(at, |item| {
                item.set_untimed_state(ItemState::Taken);
                item.attempts = item.attempts.saturating_add(1);
            });
        }
    }

    /// Puts back the item of a grant that ends, if it has one. A mere release counts as no attempt:
    /// servers and clients release grants of which no worker has heard. Returns the time until the
    /// channel's next attempt, or `None` if the item has failed for good.
    pub(super) fn return_item_to_channel(
        &mut self,
        grant: Ref<Grant>,
        has_failed: bool,
    ) -> Option<Duration> {
        let at = self.item_taken_by_grant(self.grants.at(grant))?;
        let now = self.stamp;
        if self.items.at(at).is_replaced {
            self.record_item_attempt_end(at, ItemEventKind::Dropped, grant);
            self.items.remove(at);
            return Some(Duration::ZERO);
        }
        self.items.update(at, |item| {
            if has_failed {
                item.end_failed_attempt(now);
            } else {
                item.set_untimed_state(ItemState::Waiting);
                item.attempts = item.attempts.saturating_sub(1);
            }
        });
        if self.items.at(at).state == ItemState::Failed {
            self.record_item_attempt_end(at, ItemEventKind::Failed, grant);
            return None;
        }
        Some(self.items.at(at).until.since(now))
    }

    /// Stores why the attempt of a grant failed, if it has an item.
    pub(super) fn record_item_failure(&mut self, grant: Ref<Grant>, report: FailureReport<'_>) {
        let grant = self.grants.at(grant);
        if self.level >= Level::SENDER_TIME
            && let Some(at) = self.item_taken_by_grant(grant)
        {
            let worker = self.holder_name(grant);
            let failure = ItemFailure::new(worker, report.exit_status, report.reason);
            let failure = Some(Box::new(failure));
            self.items.update(at, |item| item.failure = failure);
        }
    }

    /// The grant that a worker reports on, and its item.
    pub(super) fn plan_item_report(
        &self,
        zone: ZoneId,
        key: &Key,
        fence: Fence,
    ) -> Result<(Ref<Grant>, Ref<Item>), Refusal> {
        let grant = self.require_live_grant(zone, key, fence)?;
        let item = self.item_taken_by_grant(self.grants.at(grant));
        Ok((grant, item.ok_or(Refusal::NoSuchItem)?))
    }

    /// Ends an attempt by the report of its worker, and releases the channel. Without a `failure`, the
    /// item is done.
    pub(super) fn complete_or_fail_item(
        &mut self,
        zone: ZoneId,
        key: &Key,
        fence: Fence,
        failure: Option<FailureReport<'_>>,
    ) -> Result<Answer, Refusal> {
        let (grant, at) = self.plan_item_report(zone, key, fence)?;
        let item = self.items.at(at).id;
        let mut explanation = Explanation::of(failure.map_or(Outcome::Done, |_| Outcome::Failed));
        explanation.details.attempt = self.attempt_of_grant(self.grants.at(grant));
        let answer = if let Some(failure) = failure {
            self.record_item_failure(grant, failure);
            let retry_ms = self
                .return_item_to_channel(grant, true)
                .map(millis_rounded_down);
            Answer::AttemptFailed { item, retry_ms }
        } else {
            self.record_item_attempt_end(at, ItemEventKind::Done, grant);
            self.items.remove(at);
            Answer::Completed { item }
        };
        self.remove_taken_grant_record(grant);
        let failure = failure.filter(|_| self.level >= Level::SENDER_TIME);
        explanation.cause = failure.map(FailureReport::release_cause);
        self.record_explained_grant_event(grant, LockEventKind::Released, &explanation);
        self.end_grant(grant);
        self.budget.allow_at_least_one_lock();
        self.serve_marked_locks(false);
        Ok(answer)
    }

    /// Ends the timed state of an item. The caller must then call [`Self::serve_marked_locks`].
    pub(super) fn on_item_due(&mut self, at: Ref<Item>) {
        let item = self.items.at(at);
        if item.state == ItemState::Failed {
            self.record_item_event(at, ItemEventKind::Dropped, &[]);
            return self.items.remove(at);
        }
        let zone = item.zone;
        let channel = item.channel.clone();
        let turn = LogPosition::first_after(self.applied).to_u64();
        self.items
            .update(at, |item| item.return_to_waiting(turn, self.level));
        self.mark_workers_of_channel(zone, channel.as_bytes());
    }

    /// An item that an operator may retry or drop: one that no worker has, or is being offered.
    pub(super) fn require_idle_item(
        &self,
        zone: ZoneId,
        queue: &Key,
        id: ItemId,
    ) -> Result<Ref<Item>, Refusal> {
        let found = self.items.find(zone, &id);
        let found = found.filter(|at| self.items.at(*at).channel.queue() == queue.queue());
        let at = found.ok_or(Refusal::NoSuchItem)?;
        let channel = self.items.at(at).channel.as_bytes();
        let lock = self.locks.get(zone, channel);
        let is_offered = lock.is_some_and(|lock| {
            self.queues
                .for_lock(lock)
                .is_some_and(|queue| queue.offered > 0)
        });
        let is_next = is_offered && self.items.first_in_channel(zone, channel) == Some(at);
        if is_next || self.items.at(at).state == ItemState::Taken {
            return Err(Refusal::ItemTaken);
        }
        Ok(at)
    }

    /// An item that has used up its attempts.
    pub(super) fn require_failed_item(
        &self,
        zone: ZoneId,
        queue: &Key,
        id: ItemId,
    ) -> Result<Ref<Item>, Refusal> {
        let at = self.require_idle_item(zone, queue, id)?;
        let has_failed = self.items.at(at).state == ItemState::Failed;
        has_failed.then_some(at).ok_or(Refusal::NoSuchItem)
    }

    /// Lets an item wait for a worker at once, with all of its attempts.
    pub(super) fn retry_item(
        &mut self,
        origin: LogPosition,
        command: &Command,
        queue: &Key,
        item: ItemId,
    ) -> Result<Answer, Refusal> {
        let zone = command.zone;
        let at = self.require_idle_item(zone, queue, item)?;
        self.items.update(at, |item| {
            item.return_to_waiting(origin.to_u64(), self.level);
            item.attempts = 0;
        });
        self.record_item_event(at, ItemEventKind::Retried, &command.principal);
        self.serve_workers_of_channel(zone, &self.items.at(at).channel.clone());
        Ok(Answer::ItemRetried { item })
    }

    /// Removes an item if it has used up its attempts.
    pub(super) fn drop_failed_item(
        &mut self,
        command: &Command,
        queue: &Key,
        item: ItemId,
    ) -> Result<Answer, Refusal> {
        self.require_failed_item(command.zone, queue, item)?;
        self.drop_item(command, queue, item)
    }

    /// Removes an item that no worker has.
    pub(super) fn drop_item(
        &mut self,
        command: &Command,
        queue: &Key,
        item: ItemId,
    ) -> Result<Answer, Refusal> {
        let zone = command.zone;
        let at = self.require_idle_item(zone, queue, item)?;
        let channel = self.items.at(at).channel.clone();
        self.record_item_event(at, ItemEventKind::Dropped, &command.principal);
        self.items.remove(at);
        self.serve_workers_of_channel(zone, &channel);
        Ok(Answer::ItemDropped { item })
    }
}

impl Item {
    /// Takes the data and the settings of a later push. The item keeps its number and its position,
    /// and is never postponed: otherwise frequent updates would keep it waiting for ever.
    fn merge_later_push(&mut self, new: Self, level: Level) {
        if new.state == ItemState::Waiting {
            self.return_to_waiting(new.turn, level);
        }
        *self = Self {
            id: self.id,
            channel: self.channel.clone(),
            since: self.since,
            turn: self.turn,
            state: self.state,
            until: self.until.min(new.until),
            resumed: self.resumed,
            marks: self.marks.clone(),
            ..new
        };
    }
}
