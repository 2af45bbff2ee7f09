//! Watches the clocks of all servers, and raises an alarm about one that is wrong (rule 20).
//!
//! A wrong clock is outvoted before it moves agreed time, so no request is refused because of it.
//! But its server suspects leaders too soon or too late, and a second wrong clock could not be
//! outvoted. With two clocks no server is named, since either may be wrong.

use crate::base::ids::NodeId;
use crate::base::time::HostTime;
use crate::config::ElectionTimeout;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

/// How long the clocks are watched before they are compared.
const SAMPLE_PERIOD: Duration = Duration::from_secs(10);
/// The minimum time between the two compared rounds. In less time no clock can gain or lose enough.
const SAMPLE_SPAN_MIN: Duration = Duration::from_secs(8);
/// Of the rounds within this time of the start, and of the end, the one with the most answers is
/// compared.
const SAMPLE_EDGE: Duration = Duration::from_secs(1);
/// A clock that gained or lost this much more than the median in that time is wrong. This is 5 %. A
/// busy network alone shifts the measurement by 0.5 %.
const SKEW_MS_MAX: i64 = 500;
/// An answer that took longer than this is ignored, because it is uncertain when the clock was
/// read.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(100);
/// A higher T_e extends that up to this time. With more, late answers could look like a wrong clock.
const EXTENDED_ROUND_TRIP_MAX: Duration = Duration::from_millis(300);
/// The maximum number of rounds whose answers may still come.
const OPEN_MAX: usize = 8;

/// What the clocks showed in one round of pings.
#[derive(Clone, Debug)]
struct ClockSample {
    round: u64,
    sent_at: HostTime,
    readings: BTreeMap<NodeId, u64>,
}

/// Clocks observed since `since`. All clocks are compared between the same two rounds, because this
/// server's own clock, which measures the time between them, may be the wrong one.
#[derive(Clone, Debug, Default)]
pub(super) struct SkewDetector {
    since: HostTime,
    timeout: ElectionTimeout,
    first: Option<ClockSample>,
    last: Option<ClockSample>,
    open: VecDeque<ClockSample>,
    /// Servers that restarted, so their clocks started again.
    restarted: BTreeSet<NodeId>,
}

impl SkewDetector {
    pub(super) fn new(now: HostTime) -> Self {
        Self {
            since: now,
            ..Self::default()
        }
    }

    pub(super) const fn set_election_timeout(&mut self, timeout: ElectionTimeout) {
        self.timeout = timeout;
    }

    /// Takes the answer `clock_ns` of `node` to the round `number`, which was sent at `sent_at`. The
    /// answer arrived at `now`.
    pub(super) fn on_peer_clock(
        &mut self,
        node: NodeId,
        clock_ns: u64,
        number: u64,
        sent_at: HostTime,
        now: HostTime,
    ) {
        let round_trip_max = EXTENDED_ROUND_TRIP_MAX.min(self.timeout.extend(ROUND_TRIP_MAX));
        if now.since(sent_at) > round_trip_max {
            return;
        }
        self.close_sample_rounds(|round| now.since(round.sent_at) > round_trip_max);
        if self.open.back().is_none_or(|last| last.round < number) {
            self.close_sample_rounds(|_| false);
            let readings = BTreeMap::new();
            self.open.push_back(ClockSample {
                round: number,
                sent_at,
                readings,
            });
        }
        let mut open = self.open.iter_mut();
        if let Some(round) = open.find(|round| round.round == number) {
            round.readings.insert(node, clock_ns);
        }
    }

    /// Leaves a restarted server's clock out of the current comparison.
    pub(super) fn exclude_restarted_peer(&mut self, node: NodeId) {
        self.restarted.insert(node);
    }

    /// Closes the oldest open rounds that are `over`, or that are too many. A round is kept if it
    /// is the best first or last one to compare.
    fn close_sample_rounds(&mut self, over: impl Fn(&ClockSample) -> bool) {
        while let Some(round) = self.open.pop_front() {
            if !over(&round) && self.open.len() + 1 < OPEN_MAX {
                self.open.push_front(round);
                return;
            }
            let is_early = round.sent_at.since(self.since) <= SAMPLE_EDGE;
            let begins =
                |first: &ClockSample| is_early && round.readings.len() > first.readings.len();
            let ends = |last: &ClockSample| {
                round.readings.len() >= last.readings.len()
                    || round.sent_at.since(last.sent_at) > SAMPLE_EDGE
            };
            if self.first.as_ref().is_none_or(begins) {
                self.first = Some(round);
            } else if self.last.as_ref().is_none_or(ends) {
                self.last = Some(round);
            }
        }
    }

    /// Names each server whose clock is wrong, with the milliseconds that it gained on the others
    /// (negative if it lost). With fewer than three clocks it names none, since it cannot tell
    /// which one is wrong.
    pub(super) fn find_skewed_clocks(&mut self, me: NodeId, now: HostTime) -> Vec<(NodeId, i64)> {
        if now.since(self.since) < SAMPLE_PERIOD {
            return Vec::new();
        }
        self.close_sample_rounds(|_| true);
        let watch = core::mem::replace(self, Self::new(now));
        self.timeout = watch.timeout;
        let (Some(first), Some(last)) = (watch.first, watch.last) else {
            return Vec::new();
        };
        let here = last.sent_at.since(first.sent_at);
        if here < SAMPLE_SPAN_MIN {
            return Vec::new();
        }
        let both = first.readings.iter().filter_map(|(node, before)| {
            let after = last.readings.get(node)?;
            let there = Duration::from_nanos(after.saturating_sub(*before));
            Some((millis(there).saturating_sub(millis(here)), *node))
        });
        let mut gains: Vec<(i64, NodeId)> = both
            .filter(|(_, node)| !watch.restarted.contains(node))
            .collect();
        gains.push((0, me));
        gains.sort_unstable();
        if gains.len() < 3 {
            return Vec::new();
        }
        let median = gains.get((gains.len() - 1) / 2);
        let median = median.map_or(0, |(gain, _)| *gain);
        let off = gains.iter().map(|(gain, node)| (*node, gain - median));
        off.filter(|(_, gain)| gain.abs() > SKEW_MS_MAX).collect()
    }
}

fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests;
