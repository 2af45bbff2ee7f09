//! Explains a take whose search is too long for one slice of a query.
//!
//! A dry run cannot remember what it skips. So it visits all items of the queue by their numbers, and
//! keeps the first free channels in the worker's order. Like a list, it sees each channel as it is in the
//! slice that visits it.

use super::ChannelSearch;
use super::channel_search::FreeChannel;
use crate::base::ids::{ItemId, ZoneId};
use crate::base::limits::SEARCH_STEPS_MAX;
use crate::machine::store::wait_queue_order::QueueKey;
use crate::machine::store::{ChannelWalk, WalkPosition};
use crate::machine::{DryRun, LogPosition, Machine, ReadBudget};
use crate::protocol::answer::Refusal;
use crate::protocol::command::{Command, Operation};
use crate::protocol::key::Key;
use crate::protocol::selector::Selector;
use crate::protocol::worker_request::WorkerRequest;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Bound;
use core::task::{Poll, ready};

/// How often a channel is read to find its taints, limits and locks, roughly.
const CHANNEL_PASSES: usize = 16;

/// How far the items of a queue were visited for a worker.
#[derive(Debug)]
pub(crate) struct ChannelScan {
    request: WorkerRequest,
    walk: ChannelWalk,
    /// The most channels to keep.
    choices: usize,
    from: Bound<ItemId>,
    free: BTreeMap<WalkPosition, FreeChannel>,
}

impl ChannelScan {
    /// `None` if workers cannot have this key.
    fn new(machine: &Machine, zone: ZoneId, workers: &Key) -> Option<Self> {
        let take = WorkerRequest::from_key(workers)?;
        let (walk, choices) = machine.plan_channel_walk(zone, workers, take.order);
        Some(Self {
            request: take,
            walk,
            choices,
            from: Bound::Unbounded,
            free: BTreeMap::new(),
        })
    }

    /// Continues the scan, and returns the channels to choose from at the end.
    fn resume(
        &mut self,
        machine: &Machine,
        zone: ZoneId,
        workers: &Key,
        queue_key: QueueKey,
        budget: &mut ReadBudget,
    ) -> Poll<Vec<FreeChannel>> {
        let passes = CHANNEL_PASSES
            + self
                .request
                .selector
                .as_ref()
                .map_or(0, Selector::term_count);
        for item in machine.items_from(zone, workers.queue(), self.from) {
            let channel = &item.channel;
            budget.charge_byte_scans(channel.as_bytes(), passes);
            if let Some(position) = machine.items.position_in_walk(self.walk, item)
                && self.is_among_best_positions(position)
                && machine.worker_accepts_channel(zone, &self.request, channel.as_bytes())
                && let Ok(parts) = machine.channel_locks_or_blocker(zone, channel, queue_key)
            {
                budget.charge_byte_scans(channel.as_bytes(), CHANNEL_PASSES * parts.len());
                self.free.insert(position, (channel.clone(), parts));
                if self.free.len() > self.choices {
                    self.free.pop_last();
                }
            }
            self.from = Bound::Excluded(item.id);
            ready!(budget.yield_if_exhausted());
        }
        Poll::Ready(core::mem::take(&mut self.free).into_values().collect())
    }

    fn is_among_best_positions(&self, position: WalkPosition) -> bool {
        self.free.len() < self.choices || self.free.keys().next_back() > Some(&position)
    }
}

impl Machine {
    /// Does one slice of [`Self::dry_run`].
    pub(crate) fn resume_dry_run(
        &self,
        command: &Command,
        scan: &mut Option<ChannelScan>,
        budget: &mut ReadBudget,
    ) -> Poll<DryRun> {
        let Operation::Acquire(acquire) = &command.operation else {
            return Poll::Ready(self.dry_run(command));
        };
        let requested = acquire.requested_locks();
        let Some(begun) = scan else {
            let outcome = self.dry_run(command);
            if outcome == DryRun::Fail(Refusal::Outdated) {
                budget.charge(SEARCH_STEPS_MAX * CHANNEL_PASSES);
                *scan = ChannelScan::new(self, command.zone, &requested.last().key);
            }
            return if scan.is_some() {
                Poll::Pending
            } else {
                Poll::Ready(outcome)
            };
        };
        let ticket = LogPosition::first_after(self.applied).ticket_id();
        let queue_key = QueueKey::for_claim(self.stamp, acquire.priority, ticket);
        let search = ChannelSearch::from_scan_results(ready!(begun.resume(
            self,
            command.zone,
            &requested.last().key,
            queue_key,
            budget
        )));
        let outcome = self.dry_run_indirect_claim(command, acquire, queue_key, search);
        Poll::Ready(outcome.unwrap_or_else(DryRun::Fail))
    }
}
