//! What a founder of a move's target does. It keeps no state but its copy, and acts on the directory of
//! any server that answers. An outdated directory is harmless: a founder starts or discards its copy only
//! on a final outcome, or on a later offer.

use super::{Directory, GroupChange, MoveOutcome, MoveStage, MoveStep, SnapshotOffer, ZoneMove};
use crate::base::ids::{ChangeId, ClusterId, NodeId, ServerGroupId, Slot};
use crate::base::limits::GROUPS_MAX;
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
    /// The zones that it has stored.
    pub copy: Option<StoredCopy>,
}

/// A founder's durable copy of moved zones.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct StoredCopy {
    move_id: ChangeId,
    /// The slot of the offer from which it was made.
    slot: Slot,
    hash: u64,
    /// Whether the source may replace its offer.
    is_upgraded: bool,
}

impl StoredCopy {
    /// The copy with this configuration and this hash. `None` if no move has made that configuration.
    pub fn new(shared: &SharedConfig, hash: u64) -> Option<Self> {
        let directory = shared.directory();
        Some(Self {
            move_id: directory.last_move()?.id,
            slot: directory.origins().last()?.1,
            hash,
            is_upgraded: directory.is_upgraded(),
        })
    }

    const fn report(self, node: NodeId) -> FounderStep {
        let step = match self.is_upgraded {
            true => MoveStep::CopiedOffer(node, self.slot, self.hash),
            false => MoveStep::Copied(node, self.hash),
        };
        FounderStep::Report(self.move_id, step)
    }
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
    /// Remove the copy, because the move is aborted or has a later offer.
    Discard,
}

impl Directory {
    /// What a founder does that has got this directory.
    pub fn next_founder_step(&self, founder: Founder) -> FounderStep {
        let group = self.groups.get(&founder.group);
        let group = group.filter(|group| group.cluster == founder.cluster);
        if group.is_some_and(|group| group.first_heir.is_some()) {
            // The group is forgotten, so another one may have its zones.
            return founder
                .copy
                .map_or(FounderStep::Idle, |_| FounderStep::Discard);
        }
        let Some(copy) = founder.copy else {
            let running = self.running_move().filter(|_| group.is_some());
            let running = running.filter(|zone_move| zone_move.plan.target == founder.group);
            return running.map_or(FounderStep::Idle, |zone_move| {
                zone_move.step_without_copy(founder.node)
            });
        };
        let copied = copy.move_id;
        if group.is_some_and(|group| group.founded_by == Some(copied)) {
            return FounderStep::Start;
        }
        let Some(known) = self.last_move().filter(|zone_move| zone_move.id >= copied) else {
            return FounderStep::Ask(self.own);
        };
        // Every group learns of a commit before it learns that the move has ended, or of a later one.
        if known.id > copied || known.outcome().is_some() {
            return FounderStep::Discard;
        }
        let reported = known
            .pause()
            .and_then(|pause| pause.copies.get(&founder.node));
        match known.offer().map(|offer| offer.id.slot) {
            Some(slot) if slot > copy.slot => FounderStep::Discard,
            Some(slot) if slot == copy.slot && reported != Some(&copy.hash) => {
                copy.report(founder.node)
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
        let offer = self.offer().cloned();
        offer.map_or(FounderStep::Ask(self.source), FounderStep::Copy)
    }
}

impl SharedConfig {
    /// The configuration with which the group `genesis` begins, from that of its source in the slot `at`
    /// of the pause. `None` if no zones are paused for that group.
    pub(crate) fn for_move_target(
        &self,
        genesis: &Self,
        at: Slot,
        stamp: ClusterTime,
    ) -> Option<Self> {
        let paused = self.directory.paused_move()?;
        let target = paused.plan.target;
        let listed = self.directory.groups.get(&target)?;
        if (target, listed.cluster) != (genesis.directory.own, genesis.cluster) {
            return None;
        }
        let mut directory = self.directory_for_other_groups();
        directory.own = target;
        directory.origins = [self.directory.origins(), &[(self.directory.own, at)]].concat();
        if directory.origins.len() > GROUPS_MAX {
            directory.origins.remove(0);
        }
        // Home takes the real length of the pause from the source, unless that is lost.
        let outcome = MoveOutcome::Committed { pause_ms: 0 };
        directory.end_move(outcome);
        let moved = Self {
            frozen_until: self.frozen_until,
            directory,
            ..genesis.with_users_and_zones_of(self)
        };
        let change = Change::Group(GroupChange::Move(paused.id, MoveStep::End(outcome)));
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
