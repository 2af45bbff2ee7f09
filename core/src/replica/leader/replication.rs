//! Sends proposed entries to the followers and counts their acknowledgements.

use super::LeaderState;
use super::deferred_accepts::DeferredAccepts;
use crate::base::ids::{Ballot, NodeId, Slot};
use crate::base::limits::DISK_TIMEOUT;
use crate::base::time::HostTime;
use crate::entry::Entry;
use crate::replica::leader_fitness::DiskSpace;
use crate::replica::log::MemoryLog;
use crate::replica::message::Message;
use crate::replica::{Effect, Replica, Role};
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

/// The most unanswered accepts to one follower. It gets no more until it answers.
const IN_FLIGHT_MAX: usize = 16;
/// Like [`IN_FLIGHT_MAX`], until the leader's first own entry is decided. The entries that it
/// proposes again may be long, its links slow, and its pings wait behind them. One part of a promise
/// arrived in time, so one accept will.
const IN_FLIGHT_AT_FIRST: usize = 1;
/// Like [`IN_FLIGHT_MAX`], for a follower whose disk has hung for [`DISK_TIMEOUT`]. Unanswered accepts are
/// sent again and again, and one is enough to notice that the disk has recovered.
const IN_FLIGHT_TO_HUNG_DISK: usize = 1;
/// How long a follower may answer pings without acknowledging anything, before the leader assumes
/// that an accept was lost. The time that its disk takes is added, so that a hung one is not flooded.
const RESEND_AFTER: Duration = Duration::from_millis(120);

/// A follower's progress, as the leader knows it.
#[derive(Clone, Debug, Default)]
pub(super) struct FollowerProgress {
    /// The next slot to send.
    next: Slot,
    /// The slot up to which the follower has accepted and stored everything under this ballot.
    pub(super) acked: Slot,
    /// What the follower acknowledged before its restart. Its next acknowledgement must not be
    /// lower (rule 7).
    acked_before: Slot,
    /// Whether it acknowledged less after its restart. Its disk lost data, so its acknowledgements
    /// no longer count.
    pub(super) reverted: bool,
    commit_sent: Slot,
    /// The last slot of each accept that the follower has not answered.
    in_flight: VecDeque<Slot>,
    /// When the follower last made progress, or was first sent something that it lacks.
    progress_at: HostTime,
    pub(super) deferred: DeferredAccepts,
}

impl LeaderState {
    /// How many slots `peer` has not acknowledged. `None` for a peer that lost data or is unknown.
    pub(in crate::replica) fn follower_lag(&self, peer: NodeId) -> Option<u64> {
        let progress = self.progress.get(&peer)?;
        let last = self.next.before().get();
        (!progress.reverted).then(|| last.saturating_sub(progress.acked.get()))
    }

    fn on_peer_restarted(&mut self, peer: NodeId) {
        if let Some(progress) = self.progress.get_mut(&peer) {
            progress.acked_before = progress.acked_before.max(progress.acked);
            progress.acked = Slot::new(0);
            progress.in_flight.clear();
            self.clock.remove_voter_clock(peer);
            self.skew.exclude_restarted_peer(peer);
        }
    }

    /// Sends entries to a follower again, from `missing` on, but nothing that it has acknowledged.
    /// Within one start of the follower a lower request is an older one (rule 7).
    fn rewind_next_slot(&mut self, to: NodeId, missing: Slot) {
        if let Some(progress) = self.progress.get_mut(&to) {
            let lowest = progress.acked.max(self.base).next();
            progress.next = missing.max(lowest).min(self.next);
            progress.in_flight.clear();
            progress.commit_sent = Slot::new(0);
        }
    }
}

impl Replica {
    pub(in crate::replica) fn on_accepted(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        upto: Slot,
        out: &mut Vec<Effect>,
    ) {
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        let Some(progress) = leading.progress.get_mut(&from) else {
            return;
        };
        if leading.ballot != ballot || upto >= leading.next {
            return; // about another ballot, whose slots may hold other values
        }
        if let Some(report) = progress.detect_data_loss(from, upto) {
            return out.push(report);
        }
        if upto > progress.acked {
            progress.acked = upto;
            progress.progress_at = self.now;
        }
        progress.next = progress.next.max(progress.acked.next());
        while progress.in_flight.front().is_some_and(|slot| *slot <= upto) {
            progress.in_flight.pop_front();
        }
    }

    pub(in crate::replica) fn flush_replication(&mut self, out: &mut Vec<Effect>) {
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        let LeaderState {
            ballot,
            base,
            commit,
            next,
            ..
        } = **leading;
        let in_flight_max = if leading.is_first_entry_decided() {
            IN_FLIGHT_MAX
        } else {
            IN_FLIGHT_AT_FIRST
        };
        let accept = |first, entries| Message::Accept {
            ballot,
            base,
            first,
            entries,
            commit,
        };
        for (peer, progress) in &mut leading.progress {
            if progress.deferred.is_waiting() {
                continue;
            }
            let disk_latency = self
                .peers
                .get(peer)
                .map(|state| state.fitness.disk_latency());
            let window = if disk_latency >= Some(DISK_TIMEOUT) {
                IN_FLIGHT_TO_HUNG_DISK
            } else {
                in_flight_max
            };
            while progress.next < next && progress.in_flight.len() < window {
                let first = progress.next;
                let entries = collect_entries(&self.log, first, next, self.bounds.batch_bytes);
                let Some(count) = u64::try_from(entries.len()).ok().filter(|count| *count > 0)
                else {
                    break; // no longer in memory: the follower catches up from the log
                };
                progress.next = Slot::new(first.get() + count);
                progress.in_flight.push_back(progress.next.before());
                progress.commit_sent = commit;
                out.push(Effect::send(*peer, accept(first, entries)));
            }
            if progress.lacks_commit(commit) {
                progress.commit_sent = commit;
                out.push(Effect::send(*peer, accept(progress.next, Vec::new())));
            }
        }
    }

    /// Sends entries to a follower again that lacks those from `missing` on.
    pub(in crate::replica) fn rewind_follower(
        &mut self,
        from: NodeId,
        missing: Slot,
        out: &mut Vec<Effect>,
    ) {
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        let Some(progress) = leading.progress.get_mut(&from) else {
            return;
        };
        if let Some(report) = progress.detect_data_loss(from, missing.before()) {
            return out.push(report);
        }
        leading.rewind_next_slot(from, missing);
    }

    /// Sends entries again to a follower that answers pings but makes no progress, since accepts or
    /// their answers were lost.
    pub(in crate::replica) fn resend_if_stalled(&mut self, from: NodeId) {
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        let Some(progress) = leading.progress.get_mut(&from) else {
            return;
        };
        let fitness = self.peers.get(&from).map(|peer| peer.fitness);
        let fitness = fitness.unwrap_or_default();
        let timeout = RESEND_AFTER + fitness.disk_latency().min(DISK_TIMEOUT);
        if progress.acked.next() >= leading.next {
            progress.progress_at = self.now;
        } else if self.now.since(progress.progress_at) >= timeout {
            progress.progress_at = self.now;
            if fitness.space == DiskSpace::Full {
                return; // it would accept nothing
            }
            // This is the leader's guess. It does not know what the follower has, least of all
            // after a restart.
            leading.rewind_next_slot(from, Slot::new(0));
        }
    }

    /// Handles the restart of a peer. What it acknowledged earlier must still be there, and the
    /// parts of an incomplete promise are dropped.
    pub(in crate::replica) fn on_peer_restarted(&mut self, peer: NodeId) {
        match &mut self.role {
            Role::Leading(leading) => leading.on_peer_restarted(peer),
            Role::Preparing(preparing) => preparing.discard_voter_promise(peer),
            Role::Following | Role::Polling(_) => {}
        }
    }
}

impl FollowerProgress {
    pub(super) fn starting_at(next: Slot) -> Self {
        Self {
            next,
            ..Self::default()
        }
    }

    /// How many entries before the slot `next` were not sent.
    pub(super) fn unsent_entries(&self, next: Slot) -> usize {
        usize::try_from(next.get().saturating_sub(self.next.get())).unwrap_or(usize::MAX)
    }

    pub(super) fn lacks_commit(&self, commit: Slot) -> bool {
        self.commit_sent < commit
    }

    /// The report for the host if the follower's disk lost data: after a restart it has less than
    /// it had acknowledged (rule 7).
    fn detect_data_loss(&mut self, peer: NodeId, upto: Slot) -> Option<Effect> {
        if upto < self.acked_before {
            self.reverted = true;
        } else {
            self.acked_before = Slot::new(0);
        }
        let acked = self.acked_before;
        self.reverted
            .then_some(Effect::Reverted { peer, acked, upto })
    }
}

/// Consecutive entries from `first` on, as many as fit one message.
fn collect_entries(log: &MemoryLog, first: Slot, next: Slot, bytes_max: usize) -> Vec<Entry> {
    let mut entries = Vec::new();
    let mut slot = first;
    let mut bytes = 0;
    while slot < next
        && let Some(entry) = log.entry(slot)
    {
        bytes += entry.bytes().len();
        if bytes > bytes_max && !entries.is_empty() {
            break;
        }
        entries.push(entry.clone());
        slot = slot.next();
    }
    entries
}
