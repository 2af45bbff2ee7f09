//! What the loop does between two rounds.

use super::{Host, HostError, NodeInterface};
use crate::peer_transport::Peers;
use crate::storage_traits::Log;
use std::future::poll_fn;
use std::pin::pin;
use tenure_core::base::time::HostTime;
use tenure_core::node::input::{DiskSpace, Input};
use tenure_rt::{clock, select, yield_now};

impl<N: NodeInterface, L: Log, P: Peers> Host<N, L, P> {
    /// Waits until the next round has work, and takes its inputs.
    ///
    /// The connections get a turn in any case (rule 52). A wait gives them one, so only a loop that has
    /// not waited pays for a yield, which is a system call.
    pub(super) async fn gather_inputs(&mut self, now: HostTime) -> Result<(), HostError> {
        let deadline = self.next_deadline();
        let is_busy = deadline <= now || self.has_leftover_work();
        if is_busy || !was_suspended(self.wait_for_input(deadline)).await {
            yield_now().await;
        }
        self.take_ready_inputs()
    }

    /// Whether there is work for which no event would end a wait.
    fn has_leftover_work(&self) -> bool {
        !self.inputs.is_empty()
            || !self.age_queries.is_empty()
            || !self.backlog.is_empty()
            || !self.abandoned_searches.is_empty()
            || self.from_caller.is_some()
            || self.callers.has_unreported_congestion()
            || self.is_disk_full != (self.space == DiskSpace::Full)
    }

    fn next_deadline(&self) -> HostTime {
        let deadlines = [
            self.tick_at,
            self.trailing_seal_at.filter(|_| self.syncer.is_idle()),
            self.append_again_at,
            self.handover_until,
        ];
        let earliest = deadlines.into_iter().flatten().min();
        earliest.unwrap_or(HostTime::MAX)
    }

    /// Waits for a peer, a caller, the disk or the deadline, and keeps what arrived.
    async fn wait_for_input(&mut self, deadline: HostTime) {
        select! { biased;
            () = self.syncer.wait_done() => {}
            () = self.superblock.wait_done() => {}
            () = self.loader.wait_done() => {}
            event = self.snapshots.wait_result() => self.snapshot_result = Some(event),
            event = self.inbox.peers.recv() => match event {
                Some(event) => self.from_peer = Some(event),
                // All senders were dropped, so no further input can arrive.
                None => self.stopping = true,
            },
            event = self.inbox.callers.recv() => self.from_caller = event,
            () = self.alarm.wait_until(deadline) => {}
        }
    }

    /// Takes everything that is ready, without waiting.
    fn take_ready_inputs(&mut self) -> Result<(), HostError> {
        self.take_sync_result()?;
        self.take_superblock_result()?;
        self.take_load_result()?;
        self.take_snapshot_results()?;
        self.check_disk_space()?;
        self.take_peer_events();
        let now = clock::now();
        self.take_caller_events(now);
        self.callers.flush_replies();
        if self.tick_at.is_some_and(|when| when <= now) {
            self.inputs.push(Input::Tick);
        }
        self.retry_appends_and_seal(now)
    }
}

/// Awaits `future`. Returns whether other tasks could run meanwhile.
async fn was_suspended(future: impl Future<Output = ()>) -> bool {
    let mut future = pin!(future);
    let mut was_pending = false;
    poll_fn(|context| {
        let polled = future.as_mut().poll(context);
        was_pending |= polled.is_pending();
        polled.map(|()| was_pending)
    })
    .await
}
