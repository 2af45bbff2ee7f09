//! How fit a server is to lead: what it reports in each pong, and how servers compare.
//!
//! Only the leader compares, and transfers its lead if another server is better. Followers never
//! depose a working leader for being slow, because two servers could judge the same fact
//! differently.

use super::{Peer, Replica};
use crate::base::ids::{NodeId, RecordNo};
use crate::base::time::HostTime;
use core::time::Duration;
use serde::{Deserialize, Serialize};

/// A disk hangs if a record is not durable after this time.
const WRITE_HANG_AFTER: Duration = Duration::from_millis(250);
/// A disk also hangs if a read of the log has not ended after this time. It is longer, since a read
/// is large, and usually only a follower waits for it.
const READ_HANG_AFTER: Duration = Duration::from_secs(2);
/// A disk is slow compared with another one if it takes this many times as long, and [`SLOW_BY`]
/// more. So two servers cannot pass the lead back and forth: each would have to be this much slower
/// than the other.
const SLOW_TIMES: u32 = 8;
/// A delay that a client would notice.
const SLOW_BY: Duration = Duration::from_millis(25);
/// The weight of a new sample in the mean of the disk's times, as a divisor.
const MEAN_OVER: u32 = 8;

// The order of the variants is their number on the wire. New ones go to the end.
/// The free space on a server's disk, as its host judges it.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub enum DiskSpace {
    /// Enough to take new work.
    #[default]
    Enough,
    /// The rest is kept for work that was accepted before. New work is refused before it is
    /// appended, and another server should lead.
    Low,
    /// No space is left, and records wait for it. The server still promises and answers pings. It
    /// accepts and learns nothing and does not lead until there is space.
    Full,
}

// The order of the fields is their order on the wire.
/// How fit a server is to lead, as it reports in each pong.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, Serialize, Deserialize)]
pub struct Fitness {
    /// Whether a majority, including this server, answers it.
    pub reaches_quorum: bool,
    /// The free space on its disk.
    pub space: DiskSpace,
    /// Whether it is about to stop.
    pub stops: bool,
    /// The recent time that its disk takes to make a record durable, or for which a read has hung, in
    /// microseconds.
    pub disk_us: u32,
}

impl Fitness {
    /// Whether the server can lead well, as far as it knows.
    pub(super) fn is_fit(self) -> bool {
        self.reaches_quorum && self.space == DiskSpace::Enough && !self.stops
    }

    pub(super) fn is_much_slower_than(self, other: Self) -> bool {
        let mine = self.disk_latency();
        let theirs = other.disk_latency();
        mine > theirs * SLOW_TIMES && mine > theirs + SLOW_BY
    }

    /// Whether its disk hangs, or did so with its last record.
    pub(super) fn is_very_slow(self) -> bool {
        self.disk_latency() >= WRITE_HANG_AFTER
    }

    pub(super) fn disk_latency(self) -> Duration {
        Duration::from_micros(self.disk_us.into())
    }
}

/// The latency of this server's disk, measured for one record at a time.
#[derive(Clone, Debug, Default)]
pub(super) struct DiskLatency {
    probe: Option<(RecordNo, HostTime)>,
    mean: Duration,
    /// The last sample if the disk hung for it, and otherwise zero. The mean needs many samples to
    /// show that every sync is slow.
    last_hang: Duration,
    /// When the read of the log began that is in progress.
    reads_since: Option<HostTime>,
}

impl DiskLatency {
    pub(super) fn on_appended(&mut self, record: RecordNo, now: HostTime) {
        self.probe.get_or_insert((record, now));
    }

    pub(super) fn on_durable(&mut self, through: RecordNo, now: HostTime) {
        if let Some((_, at)) = self.probe.take_if(|(record, _)| *record <= through) {
            let taken = now.since(at);
            self.mean = self.mean * (MEAN_OVER - 1) / MEAN_OVER + taken / MEAN_OVER;
            self.last_hang = if taken >= WRITE_HANG_AFTER {
                taken
            } else {
                Duration::ZERO
            };
        }
    }

    /// Whether a record has waited for the disk so long that the disk may never answer.
    pub(super) fn is_hanging(&self, now: HostTime) -> bool {
        self.unsynced_record_age(now) >= WRITE_HANG_AFTER
    }

    fn unsynced_record_age(&self, now: HostTime) -> Duration {
        self.probe.map_or(Duration::ZERO, |(_, at)| now.since(at))
    }

    fn mean_latency(&self, now: HostTime) -> Duration {
        if self.is_hanging(now) {
            self.mean.max(self.unsynced_record_age(now))
        } else {
            self.mean
        }
    }

    fn write_latency(&self, now: HostTime) -> Duration {
        self.mean_latency(now).max(self.last_hang)
    }

    /// Whether a write hangs, or the last one did.
    pub(super) fn has_write_hang(&self, now: HostTime) -> bool {
        self.write_latency(now) >= WRITE_HANG_AFTER
    }

    /// For how long a read has been in progress if it hangs, and otherwise zero.
    fn read_hang_time(&self, now: HostTime) -> Duration {
        let waits = self.reads_since.map(|at| now.since(at));
        waits
            .filter(|waits| *waits >= READ_HANG_AFTER)
            .unwrap_or_default()
    }
}

impl Replica {
    /// Takes the host's report on the free space of its disk.
    pub fn on_disk_space(&mut self, space: DiskSpace) {
        self.space = space;
        if space != DiskSpace::Enough {
            self.unpin_snapshots();
        }
    }

    /// Notes that a read of the log begins. Followers ask the leader for what they missed, so a leader
    /// whose read hangs must make way.
    pub const fn on_log_read_begun(&mut self, now: HostTime) {
        self.disk.reads_since = Some(now);
    }

    /// Notes that the read of the log has ended.
    pub const fn on_log_read_ended(&mut self) {
        self.disk.reads_since = None;
    }

    /// The free space on this server's disk, as its host reported it last.
    pub const fn disk_space(&self) -> DiskSpace {
        self.space
    }

    /// Whether this server's disk takes no more records. Records that are appended anyway wait.
    pub(super) fn is_disk_full(&self) -> bool {
        self.space == DiskSpace::Full
    }

    /// This server's own fitness, for its pongs.
    pub(super) fn fitness(&self) -> Fitness {
        let disk = &self.disk;
        let now = self.now;
        let takes = disk.write_latency(now).max(disk.read_hang_time(now));
        Fitness {
            reaches_quorum: self.can_reach_quorum(),
            space: self.space,
            stops: self.is_stopping,
            disk_us: u32::try_from(takes.as_micros()).unwrap_or(u32::MAX),
        }
    }

    /// A pause of this server during a sync looks like a slow disk, but one of less than T_e is no reason for
    /// another leader. It adds at most an eighth of T_e to the mean.
    pub(super) fn could_pause_explain_disk_latency(&self) -> bool {
        let timeout = self.config.election_timeout().get();
        self.fitness().disk_latency() < timeout && self.disk.mean < timeout / 6
    }

    /// Whether every majority that answers includes a very slow disk, and no server with a much faster
    /// disk than this one could lead. Then an election would only add its promises to the wait
    /// (rule 48).
    pub(super) fn quorum_needs_slow_disk(&self) -> bool {
        let mine = self.fitness();
        let is_fast =
            |(_, peer): &(NodeId, &Peer)| self.is_reachable(peer) && !peer.fitness.is_very_slow();
        let fast = self.voting_peers().filter(is_fast).count() + usize::from(!mine.is_very_slow());
        let is_faster = |(_, peer): (NodeId, &Peer)| mine.is_much_slower_than(peer.fitness);
        let is_to_blame = mine.is_very_slow() && self.fit_peers().any(is_faster);
        fast < self.config.quorum() && !is_to_blame
    }

    /// The peers that may lead and are fit to.
    pub(super) fn fit_peers(&self) -> impl Iterator<Item = (NodeId, &Peer)> {
        self.peers
            .iter()
            .map(|(node, peer)| (*node, peer))
            .filter(|(node, _)| self.config.can_lead(*node))
            .filter(|(_, peer)| self.is_reachable(peer) && peer.fitness.is_fit())
    }
}

#[cfg(test)]
mod tests;
