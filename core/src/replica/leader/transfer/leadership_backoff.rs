//! Remembers how long leaders led.
//!
//! A server may report that it is fit and still lead badly: its large frames get lost, or it
//! crashes from something that only a leader does. If each next leader transferred the lead back to
//! it, clients would lose their leader again and again. So every server remembers which leaders
//! failed early, and does not prefer them for a while. That time doubles with each failure, up to a
//! limit. It is forgotten once the server leads well, or after as long again without a failure.

use crate::base::ids::{Ballot, NodeId};
use crate::base::limits::LEADERSHIP_BACKOFF_MAX;
use crate::base::time::HostTime;
use alloc::collections::BTreeMap;
use core::time::Duration;

/// A leader that led for this long led well.
const STABLE_LEADERSHIP: Duration = Duration::from_secs(60);
/// How long a server is not preferred after its first failure.
const BACKOFF: Duration = Duration::from_secs(30);

/// The current leader, as far as this server heard, and since when it leads.
#[derive(Clone, Copy, Debug)]
struct CurrentLeader {
    ballot: Ballot,
    since: HostTime,
}

/// A leadership that ended early or never began.
#[derive(Clone, Copy, Debug)]
struct LeadershipBackoff {
    until: HostTime,
    wait: Duration,
}

/// How long leaders led, and which of them failed early.
#[derive(Clone, Debug, Default)]
pub(in crate::replica) struct LeaderFailures {
    last: Option<CurrentLeader>,
    /// The successor that this server transfers its lead to, and the ballot that this server led.
    successor: Option<(NodeId, Ballot)>,
    failures: BTreeMap<NodeId, LeadershipBackoff>,
}

impl LeaderFailures {
    /// Notes that this server, the leader of `ballot`, transfers its lead to `successor`.
    pub(super) const fn on_hand_over(&mut self, successor: NodeId, ballot: Ballot) {
        self.successor = Some((successor, ballot));
    }

    /// Notes the last leader that was heard of: the one of `ballot`, `alive` if it was heard
    /// lately. `yields` tells whether the first server leads only until the second one can. Such a
    /// short leadership is no failure.
    pub(super) fn observe_leader(
        &mut self,
        ballot: Ballot,
        alive: bool,
        yields: impl Fn(NodeId, NodeId) -> bool,
        now: HostTime,
    ) {
        if ballot == Ballot::ZERO {
            return; // an epoch begins and has no leader yet
        }
        if let Some((successor, before)) = self.successor
            && ballot > before
        {
            self.successor = None;
            if ballot.node != successor {
                self.record_failure(successor, now); // it stood and was not elected
            }
        }
        let Some(last) = self.last else {
            self.last = Some(CurrentLeader { ballot, since: now });
            return;
        };
        let before = last.ballot.node;
        let after = ballot.node;
        let is_good = now.since(last.since) >= STABLE_LEADERSHIP;
        if before == after {
            if is_good && alive {
                self.failures.remove(&before);
            }
            return;
        }
        if !is_good && !yields(before, after) {
            self.record_failure(before, now);
        }
        self.last = Some(CurrentLeader { ballot, since: now });
    }

    /// Notes that `node` lost its lead early, or did not take over.
    pub(super) fn record_failure(&mut self, node: NodeId, now: HostTime) {
        let known = self.failures.get(&node);
        let remembered = known.filter(|failure| now < failure.until.plus(failure.wait));
        let wait = remembered.map_or(BACKOFF, |failure| failure.wait * 2);
        let wait = wait.min(LEADERSHIP_BACKOFF_MAX);
        let until = now.plus(wait);
        self.failures
            .insert(node, LeadershipBackoff { until, wait });
    }

    /// Whether `node` failed lately and is therefore not preferred.
    pub(super) fn has_failed_recently(&self, node: NodeId, now: HostTime) -> bool {
        let failure = self.failures.get(&node);
        failure.is_some_and(|failure| now < failure.until)
    }
}

#[cfg(test)]
mod tests;
