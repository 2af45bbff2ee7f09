//! Under load, a follower that the majority does not need syncs several entries at once (rule 53).
//!
//! It only delays records on their way to the disk. Acknowledgements wait for their records as always, so
//! to the protocol this is a slower disk, and no guess below can affect safety.
//!
//! Followers with lower numbers stay prompt. Whether they really suffice shows in the time from an accept
//! to its decision: if that grows, this follower was needed, and it tries again after a longer and longer
//! run of entries.

use crate::base::ids::{NodeId, RecordNo, Slot};
use crate::base::time::HostTime;
use crate::replica::durable_state::Record;
use crate::replica::leader_fitness::DiskSpace;
use crate::replica::{Effect, Peer, Replica, Role};
use alloc::vec::Vec;
use core::time::Duration;

/// The longest delay of a record. Entries that are further apart than this gain nothing by it.
const DELAY_MAX: Duration = Duration::from_millis(5);
/// Half of the accepts that a leader sends without an answer, so that it never stops sending.
const RECORDS_MAX: usize = 8;
/// The resolution of the host's timers.
const TIMEOUT_MIN: Duration = Duration::from_millis(1);
/// How often the run of entries before a new attempt doubles.
const FAILURES_MAX: u32 = 6;
/// The weight of a new sample in the mean, as a divisor.
const MEAN_OVER: u32 = 16;

#[derive(Clone, Debug, Default)]
pub(in crate::replica) struct DeferredSync {
    records: Vec<(RecordNo, Record)>,
    /// When the first of these records came.
    since: HostTime,
    last_accept: HostTime,
    /// The entries that came in quick succession, since an attempt began or ended.
    streak: u32,
    /// How many attempts in a row have ended early.
    failures: u32,
    /// An undecided slot, and when it was accepted.
    probe: Option<(Slot, HostTime)>,
    /// The mean time from an accept to its decision.
    decision_time: Duration,
    /// While records are deferred, that mean before the first one was.
    baseline: Option<Duration>,
}

impl DeferredSync {
    /// When the records must go to the disk: soon after the first, or when a decision is overdue.
    pub(in crate::replica) fn wake_at(&self) -> Option<HostTime> {
        let overdue = self.overdue_at()?;
        (!self.records.is_empty()).then(|| overdue.min(self.since.plus(DELAY_MAX)))
    }

    /// While records are deferred, when the oldest undecided entry counts as waiting for them.
    fn overdue_at(&self) -> Option<HostTime> {
        let timeout = (self.baseline? * 3).clamp(TIMEOUT_MIN, DELAY_MAX);
        Some(self.probe.map_or(HostTime::MAX, |(_, at)| at.plus(timeout)))
    }

    /// Counts an entry that a leader has sent. `streak_min` of them in quick succession begin an attempt.
    pub(in crate::replica) fn on_accepted(&mut self, slot: Slot, now: HostTime, streak_min: u32) {
        if now.since(self.last_accept) >= DELAY_MAX {
            self.stop_deferring();
        }
        self.last_accept = now;
        self.probe.get_or_insert((slot, now));
        self.streak = self.streak.saturating_add(1);
        let needed = streak_min << self.failures;
        if self.baseline.is_none() && self.streak > needed && self.decision_time <= DELAY_MAX / 2 {
            (self.streak, self.baseline) = (1, Some(self.decision_time));
        }
    }

    /// Notes that all slots up to `decided` are decided, and ends an attempt that delays decisions.
    fn on_decided(&mut self, decided: Slot, now: HostTime) {
        if let Some((_, at)) = self.probe.take_if(|(slot, _)| *slot <= decided) {
            let sample = now.since(at).min(DELAY_MAX);
            self.decision_time = (self.decision_time * (MEAN_OVER - 1) + sample) / MEAN_OVER;
        }
        let is_slower = |prompt: Duration| self.decision_time > prompt * 5 / 4;
        if self.baseline.is_some_and(is_slower) || self.overdue_at().is_some_and(|at| at <= now) {
            // If this follower is needed, that shows at once. A later rise is mostly one of the load.
            self.failures = match self.streak > MEAN_OVER {
                true => 0,
                false => (self.failures + 1).min(FAILURES_MAX),
            };
            self.stop_deferring();
        }
    }

    const fn stop_deferring(&mut self) {
        (self.streak, self.baseline) = (0, None);
    }

    fn can_defer(&self, now: HostTime) -> bool {
        self.records.len() < RECORDS_MAX && self.wake_at().is_some_and(|at| now < at)
    }
}

impl Replica {
    /// Adds a record to the log. It goes to the disk at once, unless records are deferred.
    pub(in crate::replica) fn append_record(
        &mut self,
        record: Record,
        out: &mut Vec<Effect>,
    ) -> RecordNo {
        self.records = self.records.next();
        let deferred = &mut self.deferred;
        if deferred.records.is_empty() {
            deferred.since = self.now;
        }
        deferred.records.push((self.records, record));
        if deferred.baseline.is_none() {
            self.write_buffered_records(out);
        }
        self.records
    }

    /// Gives the deferred records to the disk, if they may wait no longer.
    pub(in crate::replica) fn flush_deferred_records(&mut self, out: &mut Vec<Effect>) {
        self.deferred.on_decided(self.log.decided(), self.now);
        // A full disk gets its last records in the round in which the host reports it.
        if self.deferred.streak > 0 && (self.is_disk_full() || !self.is_spare_voter()) {
            self.deferred.stop_deferring();
        }
        if !self.deferred.can_defer(self.now) {
            self.write_buffered_records(out);
        }
    }

    fn write_buffered_records(&mut self, out: &mut Vec<Effect>) {
        for (number, record) in self.deferred.records.drain(..) {
            self.disk.on_appended(number, self.now);
            out.push(Effect::Append { number, record });
        }
    }

    /// Whether the leader and healthy followers with lower numbers are a majority.
    fn is_spare_voter(&self) -> bool {
        let me = self.config.me();
        let follows = matches!(self.role, Role::Following) && !self.is_stopping;
        let Some(leader) = self
            .leader()
            .filter(|_| follows && self.config.is_voter(me))
        else {
            return false;
        };
        let is_prompt = |(node, peer): &(NodeId, &Peer)| {
            let is_healthy = peer.fitness.space != DiskSpace::Full && !peer.fitness.is_very_slow();
            (*node == leader || *node < me) && self.is_reachable(peer) && is_healthy
        };
        self.voting_peers().filter(is_prompt).count() >= self.config.quorum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One client, and no other follower that answers in time.
    #[test]
    fn a_follower_that_is_needed_tries_less_and_less_often() {
        for sync in [200, 1000, 1500, 2400].map(Duration::from_micros) {
            let (mut follower, mut now, mut delayed) = (DeferredSync::default(), HostTime::ZERO, 0);
            for slot in (1..=4000).map(Slot::new) {
                follower.on_accepted(slot, now, 64);
                if let Some(overdue) = follower.overdue_at() {
                    (now, delayed) = (overdue, delayed + 1);
                    follower.on_decided(slot.before(), now);
                }
                now = now.plus(sync);
                follower.on_decided(slot, now);
            }
            assert_eq!(delayed, 5, "{sync:?}");
        }
    }
}
