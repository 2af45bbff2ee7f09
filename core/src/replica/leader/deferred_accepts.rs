//! Under load, the leader sends fewer accepts to a follower that has no requests (rule 55).
//!
//! Such a follower learns of a decision with the next entry. If the majority does not need it, it also
//! gets its entries in batches. To the protocol this is a slower link, so it cannot affect safety.

use super::LeaderState;
use crate::base::ids::NodeId;
use crate::base::time::HostTime;
use crate::replica::acceptor::deferral::BATCH_ENTRIES_MAX;
use crate::replica::{Effect, Replica, Role};
use alloc::vec::Vec;
use core::time::Duration;

/// A follower is served at once for this long after it has passed on a command or a read. A request that
/// waits longer at the leader hardly notices a deferral.
const REQUESTS_WINDOW: Duration = Duration::from_millis(100);

/// Whether the accepts for one follower wait.
#[derive(Clone, Debug, Default)]
pub(super) struct DeferredAccepts {
    since: Option<HostTime>,
    has_requests_until: HostTime,
}

impl DeferredAccepts {
    pub(super) const fn is_waiting(&self) -> bool {
        self.since.is_some()
    }
}

impl LeaderState {
    pub(in crate::replica) fn deferred_accepts_deadline(&self) -> Option<HostTime> {
        let waiting = self
            .progress
            .values()
            .filter_map(|progress| progress.deferred.since);
        self.deferral.deadline(waiting.min()?)
    }
}

impl Replica {
    /// A client of `follower` waits for the log.
    pub(super) fn on_follower_request(&mut self, follower: NodeId) {
        if let Role::Leading(leading) = &mut self.role
            && let Some(progress) = leading.progress.get_mut(&follower)
        {
            progress.deferred.has_requests_until = self.now.plus(REQUESTS_WINDOW);
        }
    }

    /// Chooses the followers that get no accept in this flush.
    pub(in crate::replica) fn defer_accepts(&mut self) {
        let last_needed = self.last_needed_follower();
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        let now = self.now;
        let rank = |node| self.serial_load.rank(node);
        leading.deferral.on_decided(leading.commit, now);
        if leading.hand_over.is_some() || leading.ending.is_holding_proposals() {
            leading.deferral.stop();
        }
        for (follower, progress) in &mut leading.progress {
            let may_wait =
                last_needed.is_some_and(|last| match progress.unsent_entries(leading.next) {
                    0 => progress.lacks_commit(leading.commit),
                    unsent => rank(*follower) > rank(last) && unsent < BATCH_ENTRIES_MAX,
                });
            let deferred = &mut progress.deferred;
            let since = deferred.since.unwrap_or(now);
            let waits = may_wait
                && now >= deferred.has_requests_until
                && leading.deferral.deadline(since).is_some_and(|at| now < at);
            deferred.since = waits.then_some(since);
        }
    }

    /// Sends all that is deferred, because an entry concerns a client that may wait at any server.
    pub(crate) fn send_deferred_accepts(&mut self, out: &mut Vec<Effect>) {
        if let Role::Leading(leading) = &mut self.role
            && leading.deferred_accepts_deadline().is_some()
        {
            for progress in leading.progress.values_mut() {
                progress.deferred.since = None;
            }
            self.flush_replication(out);
        }
    }

    /// The last of the followers of the lowest rank that complete the majority. `None` unless accepts
    /// may be deferred. That needs each of them to have all decided entries: otherwise it is down, slow
    /// or catching up.
    fn last_needed_follower(&self) -> Option<NodeId> {
        let leading = self
            .role
            .leading()
            .filter(|leading| leading.deferral.is_active())?;
        let keeps_up =
            |node: &NodeId| leading.acked_slot(*node, self.config.me()) >= leading.commit;
        let voters = || self.voting_peers().map(|(node, _)| node);
        let is_sender = |node: &NodeId| self.serial_load.sender() == Some(*node);
        let others = voters().filter(|node| !is_sender(node));
        voters()
            .filter(is_sender)
            .chain(others)
            .take_while(keeps_up)
            .nth(self.config.quorum().checked_sub(2)?)
    }
}
