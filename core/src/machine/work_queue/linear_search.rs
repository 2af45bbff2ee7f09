//! The search for a channel by the rules of the second level. It passes all ready channels that the worker
//! does not accept or that a limit stops, and is counted when it is over.

use crate::base::collections::record_table::Ref;
use crate::base::hash::hash64_seeded;
use crate::base::ids::ZoneId;
use crate::machine::Machine;
use crate::machine::execute::indirect_claims::ResolvedLocks;
use crate::machine::store::records::Lock;
use crate::machine::store::wait_queue_order::QueueKey;
use crate::machine::store::{ChannelWalk, RoundRobinTurn};
use crate::protocol::key::{Key, is_limit_counter};
use crate::protocol::lock_set::Part;
use crate::protocol::worker_request::{ChannelOrder, WorkerRequest};
use alloc::vec::Vec;

/// The number of channels that the random order shuffles.
const SHUFFLED: usize = 32;

impl Machine {
    /// The channel that a worker gets, with the counters of its limits. `passed` counts the work.
    pub(super) fn find_channel_linearly(
        &self,
        zone: ZoneId,
        workers: &Key,
        queue_key: QueueKey,
        passed: &mut usize,
    ) -> Option<ResolvedLocks> {
        let queue = self.items.queue(zone, workers.queue());
        let queue = queue.filter(|queue| queue.ready_channel_count() > 0)?;
        let take = WorkerRequest::from_key(workers)?;
        let fence = self.zones.get(&zone).map_or(0, |zone| zone.fence.get());
        let random = hash64_seeded(fence, &self.stamp.as_nanos().to_le_bytes());
        let takes_turns = take.order == ChannelOrder::RoundRobin;
        let next = takes_turns.then(|| self.items.round_robin_cursor(zone, workers));
        let order = take.order;
        let first = next.unwrap_or(random);
        let kind = None;
        let ready = self.items.walk_ready_channels(
            queue,
            &[],
            &[],
            self.level,
            ChannelWalk {
                order,
                start_hash: first,
                kind,
            },
        );
        let ready = ready.inspect(|_| *passed += 1);
        let ready = ready.map(|at| &self.items.at(at).channel);
        let mut ready =
            ready.filter(|channel| self.worker_accepts_channel(zone, &take, channel.as_bytes()));
        let mut first: Vec<&Key> = Vec::new();
        if take.order == ChannelOrder::Random {
            first.extend(ready.by_ref().take(SHUFFLED));
            first.sort_by_cached_key(|channel| hash64_seeded(random, channel.as_bytes()));
        }
        for channel in first.into_iter().chain(ready) {
            match self.channel_locks_or_blocker(zone, channel, queue_key) {
                Ok(parts) => {
                    let turn = takes_turns.then(|| RoundRobinTurn {
                        workers: workers.clone(),
                        channel: channel.clone(),
                    });
                    return Some(ResolvedLocks::from_free_parts(parts, turn));
                }
                Err(lock) if self.is_queue_wide_counter(zone, &lock) => return None,
                Err(_) => {}
            }
        }
        None
    }

    /// The lock of a worker that came before a claim for these locks and can get a channel, as far as the
    /// entry's budget lets it be found.
    pub(super) fn find_earlier_worker_linearly(
        &mut self,
        zone: ZoneId,
        turn: QueueKey,
        parts: &[Part],
    ) -> Option<Ref<Lock>> {
        let keys = parts.iter().map(|part| part.key.as_bytes());
        let counters: Vec<&[u8]> = keys.filter(|key| is_limit_counter(key)).collect();
        if counters.is_empty() {
            return None;
        }
        for lock in self.workers_to_wake_for_counters(zone, &counters, None) {
            let front = self
                .first_waiter_queue_key(lock)
                .filter(|front| *front < turn);
            let front = front.filter(|_| self.budget.has_channel_steps_left())?;
            let key = Key::copied(&self.locks.at(lock).key);
            let mut passed = 0;
            let channel = self.find_channel_linearly(zone, &key, front, &mut passed);
            self.budget.spend_channel_steps(passed);
            if channel.is_some() {
                return Some(lock);
            }
        }
        None
    }
}
