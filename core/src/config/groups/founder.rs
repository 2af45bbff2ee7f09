//! What a founder of a move's target does. It keeps no state but its copy, and acts on the directory of
//! any server that answers. An outdated directory is harmless: a founder starts or discards its copy only
//! on a final outcome.

use super::{Directory, GroupChange, MoveOutcome, MoveStage, MoveStep, SnapshotOffer, ZoneMove};
use crate::base::ids::{ChangeId, ClusterId, NodeId, ServerGroupId, Slot};
use crate::base::time::ClusterTime;
use crate::config::{Change, SharedConfig};

/// A server that waits for the zones of its group.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Founder {
    /// Its group.
    pub group: ServerGroupId,
    /// The cluster of that. A restored home may have given the number to a later group.
    pub cluster: ClusterId,
    /// Its number there.
    pub node: NodeId,
    /// The move whose zones it has stored, and the hash of that copy.
    pub copy: Option<(ChangeId, u64)>,
}

/// The next step of a founder.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum FounderStep {
    /// No move to its group is running, and it has no copy.
    Idle,
    /// Ask again soon, and this group first.
    Ask(ServerGroupId),
    /// Tell the source.
    Report(ChangeId, MoveStep),
    /// Download this snapshot, and store the moved zones durably.
    Copy(SnapshotOffer),
    /// Start as a server, from the copy.
    Start,
    /// Remove the copy.
    Discard,
}

impl Directory {
    /// What a founder does that has got this directory.
    pub fn next_founder_step(&self, founder: Founder) -> FounderStep {
        let group = self.groups.get(&founder.group);
        let group = group.filter(|it| it.cluster == founder.cluster);
        if group.is_some_and(|it| it.first_heir.is_some()) {
            // The group is forgotten, so another one may have its zones.
            return founder
                .copy
                .map_or(FounderStep::Idle, |_| FounderStep::Discard);
        }
        let Some((copied, hash)) = founder.copy else {
            let running = self.running_move().filter(|_| group.is_some());
            let running = running.filter(|it| it.plan.target == founder.group);
            return running.map_or(FounderStep::Idle, |it| it.step_without_copy(founder.node));
        };
        if group.is_some_and(|it| it.founded_by == Some(copied)) {
            return FounderStep::Start;
        }
        let Some(known) = self.last_move().filter(|it| it.id >= copied) else {
            return FounderStep::Ask(self.own);
        };
        // Every group learns of a commit before it learns that the move has ended, or of a later one.
        if known.id > copied || known.outcome().is_some() {
            return FounderStep::Discard;
        }
        match known.pause() {
            Some(pause) if pause.copies.get(&founder.node) != Some(&hash) => {
                FounderStep::Report(copied, MoveStep::Copied(founder.node, hash))
            }
            Some(_) | None => FounderStep::Ask(known.source),
        }
    }
}

impl ZoneMove {
    fn step_without_copy(&self, node: NodeId) -> FounderStep {
        if matches!(&self.stage, MoveStage::Preparing { ready, .. } if !ready.contains(&node)) {
            return FounderStep::Report(self.id, MoveStep::Ready(node));
        }
        let offer = self.pause().and_then(|it| it.offer.clone());
        offer.map_or(FounderStep::Ask(self.source), FounderStep::Copy)
    }
}

impl SharedConfig {
    /// The configuration with which the group `genesis` begins, from that of its source in the slot `at`
    /// of the pause. `None` if no zones are paused for that group.
    pub(crate) fn for_move_target(
        &self,
        genesis: &Self,
        (at, stamp): (Slot, ClusterTime),
    ) -> Option<Self> {
        let paused = self.directory.last_move().filter(|it| it.pause().is_some());
        let (id, target) = paused.map(|it| (it.id, it.plan.target))?;
        let listed = self.directory.groups.get(&target)?;
        if (target, listed.cluster) != (genesis.directory.own, genesis.cluster) {
            return None;
        }
        let mut directory = self.directory_for_other_groups();
        directory.own = target;
        directory.origins = [self.directory.origins(), &[(self.directory.own, at)]].concat();
        // Home takes the real length of the pause from the source, unless that is lost.
        let outcome = MoveOutcome::Committed { pause_ms: 0 };
        directory.end_move(outcome);
        let moved = Self {
            directory,
            ..genesis.with_users_and_zones_of(self)
        };
        let change = Change::Group(GroupChange::Move(id, MoveStep::End(outcome)));
        Some(moved.with_change_recorded(genesis.version(), at, stamp, "move", change))
    }

    /// The configuration after the running move has timed out in the entry of slot `at`, if it has.
    pub(crate) fn after_move_timeout(&self, at: Slot, stamp: ClusterTime) -> Option<Self> {
        let deadline = self.directory.move_deadline();
        let (_, outcome) = deadline.filter(|(until, _)| *until <= stamp)?;
        let change = GroupChange::Move(self.directory.last_move()?.id, MoveStep::End(outcome));
        let mut next = self.clone();
        next.directory.end_move(outcome);
        Some(next.with_change_recorded(self.version(), at, stamp, "", Change::Group(change)))
    }
}
