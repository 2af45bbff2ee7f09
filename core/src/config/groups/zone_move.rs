//! Moves zones from the group that owns them, the *source*, to a new group, the *target*.
//!
//! ```text
//! home:    planned ──> begun ───────────────────────────────────────> ended
//!                        │ copy                                         ^ status
//! source:            preparing ──> paused ──> offer ──> all copies ──> committed
//!                        └── timeout ─┴──────────────────────────────> aborted
//! ```
//! The source's log alone chooses between the commit and the abort. The source serves again only after
//! an abort, and the target only after a commit, so a zone never has two owners. From the pause on, the
//! source reveals nothing about the zones, so any snapshot after it has all that a client was told.
//!
//! If the offering server is lost, another one replaces the offer by a later one. The copies of the earlier
//! offer never count again, so founders may discard them.
//!
//! A move has one pause. An operator repeats an aborted move as a new one, with a higher ID, so no report
//! or copy of an earlier attempt can count.
//!
//! Leases and sessions of a moved zone are extended by the pause. After an abort they are not: those that
//! ran out have ended, and their items have lost an attempt.

use super::{Directory, GroupStage, ZoneOwner};
use crate::base::ids::{ChangeId, NodeId, ServerGroupId, Slot, SnapshotId, ZoneId};
use crate::base::limits::{
    ADDRESS_BYTES_MAX, MOVE_PAUSE_MS_MAX, MOVE_STEP_TIMEOUT, MOVE_ZONES_MAX,
};
use crate::base::time::ClusterTime;
use crate::config::ChangeConflict;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use core::time::Duration;
use serde::{Deserialize, Serialize};

/// What an operator asks for.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct MovePlan {
    /// The zones, which must have one owner.
    pub zones: BTreeSet<ZoneId>,
    /// The new group.
    pub target: ServerGroupId,
    /// The source aborts the move after a pause of this length.
    pub max_pause_ms: u64,
}

/// A move, as one group knows it.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct ZoneMove {
    /// The change of home that has planned it.
    pub(super) id: ChangeId,
    pub(super) source: ServerGroupId,
    pub(super) plan: MovePlan,
    pub(super) stage: MoveStage,
}

// The order of the variants is their number in the log: add at the end only.
/// How far a move has come.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum MoveStage {
    /// All groups must learn of the target first, so that a restore finds it.
    Planned {
        /// Home gives up at this agreed time.
        until: ClusterTime,
    },
    /// The source may go on. Other groups know nothing of the next two stages.
    Begun,
    /// The source waits until all founders of the target have reached it.
    Preparing {
        /// It gives up at this agreed time.
        until: ClusterTime,
        /// Those that have.
        ready: BTreeSet<NodeId>,
    },
    /// The source does not serve the zones, and the founders copy them.
    Paused(Pause),
    /// The move is over.
    Ended(MoveOutcome),
}

/// The pause of a move.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct Pause {
    /// The last entry that may be revealed.
    after: Slot,
    since: ClusterTime,
    pub(super) offer: Option<SnapshotOffer>,
    /// The founders that have stored a copy, each with its hash.
    pub(super) copies: BTreeMap<NodeId, u64>,
}

/// The snapshot that all founders copy.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct SnapshotOffer {
    /// The snapshot.
    pub id: SnapshotId,
    /// The HTTP address of a server that has it.
    pub http: String,
}

// The order of the variants is their number in the log: add at the end only.
/// How a move has ended. After all but the first, the source owns the zones.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum MoveOutcome {
    /// The target owns the zones.
    Committed {
        /// The time from the pause to the commit.
        pause_ms: u64,
    },
    /// Some group did not get the plan in time.
    GroupUnreachable,
    /// Some founder did not reach the source in time.
    FounderUnreachable,
    /// The copies were not complete after the longest pause.
    PauseTooLong,
    /// The founders have made different copies.
    CopiesDiffer,
    /// The source was restored or forgotten.
    SourceLost,
    /// An operator has cancelled the move.
    Cancelled,
}

// The order of the variants is their number in the log: add at the end only.
/// A step of a move. Home makes the first two, and the source the others.
#[derive(Clone, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub enum MoveStep {
    /// All groups have the plan.
    Begin,
    /// The move has ended. The source records its timeouts in the same way.
    End(MoveOutcome),
    /// A founder has reached the source.
    Ready(NodeId),
    /// A server has a snapshot of the pause.
    Offer(SnapshotOffer),
    /// Until all groups are upgraded: a founder has durably stored a copy with this hash.
    Copied(NodeId, u64),
    /// A founder has durably stored a copy of the offer of this slot, with this hash.
    CopiedOffer(NodeId, Slot, u64),
    /// The founders cannot get the first snapshot, and copy the second one instead.
    ReplaceOffer(SnapshotId, SnapshotOffer),
    /// Abort the move, unless it is committed. Home does so before the beginning, and the source after it.
    Cancel,
}

impl MovePlan {
    /// Whether servers below the fourth level refuse this plan.
    pub(super) fn needs_upgrade(&self) -> bool {
        self.zones.contains(&ZoneId::default())
    }

    pub(super) fn check(&self) -> Result<(), &'static str> {
        if !(1..=MOVE_ZONES_MAX).contains(&self.zones.len()) {
            return Err("a move has 1 to 256 zones");
        }
        match (1..=MOVE_PAUSE_MS_MAX).contains(&self.max_pause_ms) {
            true => Ok(()),
            false => Err("the pause of a move can last from 1 ms to 10 minutes"),
        }
    }
}

impl MoveStep {
    pub(super) const fn check(&self) -> Result<(), &'static str> {
        match self {
            Self::Offer(offer) | Self::ReplaceOffer(_, offer)
                if offer.http.len() > ADDRESS_BYTES_MAX =>
            {
                Err("an address is too long")
            }
            Self::Begin
            | Self::End(_)
            | Self::Ready(_)
            | Self::Offer(_)
            | Self::Copied(..)
            | Self::CopiedOffer(..)
            | Self::ReplaceOffer(..)
            | Self::Cancel => Ok(()),
        }
    }

    /// Whether servers below the fourth level cannot read this.
    pub(super) const fn needs_upgrade(&self) -> bool {
        matches!(
            self,
            Self::CopiedOffer(..)
                | Self::ReplaceOffer(..)
                | Self::Cancel
                | Self::End(MoveOutcome::Cancelled)
        )
    }

    pub(super) fn summary(&self) -> String {
        match self {
            Self::Begin => "all groups have the plan".into(),
            Self::End(outcome) => outcome.describe().into(),
            Self::Ready(node) => format!("new server {node} is ready"),
            Self::Offer(offer) | Self::ReplaceOffer(_, offer) => {
                format!("the new servers copy snapshot {}", offer.id)
            }
            Self::Copied(node, _) | Self::CopiedOffer(node, ..) => {
                format!("new server {node} has its copy")
            }
            Self::Cancel => MoveOutcome::Cancelled.describe().into(),
        }
    }
}

impl MoveOutcome {
    /// The time from the pause to the commit, if there was one.
    pub const fn pause_ms(self) -> Option<u64> {
        let Self::Committed { pause_ms } = self else {
            return None;
        };
        Some(pause_ms)
    }

    /// What has happened, and what to do after a failure.
    pub const fn describe(self) -> &'static str {
        match self {
            Self::Committed { .. } => "the new group owns the zones",
            Self::GroupUnreachable => {
                "a group could not be reached: start or forget it, and move again"
            }
            Self::FounderUnreachable => {
                "the new servers did not reach the owner or each other, or the owner did not reach them: see their logs, and move again"
            }
            Self::PauseTooLong => {
                "the copy took too long: see the logs of the new servers, or allow a longer pause"
            }
            Self::CopiesDiffer => {
                "the new servers made different copies: run one version on all of them"
            }
            Self::SourceLost => "the owner was restored or forgotten",
            Self::Cancelled => "an operator has cancelled it",
        }
    }
}

impl MoveStage {
    /// The name in documents.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Planned { .. } => "planned",
            Self::Begun | Self::Preparing { .. } | Self::Paused(_) => "running",
            Self::Ended(MoveOutcome::Committed { .. }) => "done",
            Self::Ended(_) => "aborted",
        }
    }
}

impl ZoneMove {
    /// The change of home that has planned the move. Later moves have higher ones.
    pub const fn id(&self) -> ChangeId {
        self.id
    }

    /// The group that owned the zones before.
    pub const fn source(&self) -> ServerGroupId {
        self.source
    }

    /// The zones and their new group.
    pub const fn plan(&self) -> &MovePlan {
        &self.plan
    }

    /// How far it has come.
    pub const fn stage(&self) -> &MoveStage {
        &self.stage
    }

    /// How it has ended, if it has.
    pub const fn outcome(&self) -> Option<MoveOutcome> {
        match self.stage {
            MoveStage::Ended(outcome) => Some(outcome),
            MoveStage::Planned { .. }
            | MoveStage::Begun
            | MoveStage::Preparing { .. }
            | MoveStage::Paused(_) => None,
        }
    }

    /// Whether the source may have gone on.
    pub const fn has_begun(&self) -> bool {
        !matches!(self.stage, MoveStage::Planned { .. })
    }

    /// The snapshot that the founders copy. Only the source knows it.
    pub fn offer(&self) -> Option<&SnapshotOffer> {
        self.pause()?.offer.as_ref()
    }

    pub(super) fn needs_upgrade(&self) -> bool {
        self.plan.needs_upgrade() || self.outcome() == Some(MoveOutcome::Cancelled)
    }

    pub(super) const fn pause(&self) -> Option<&Pause> {
        match &self.stage {
            MoveStage::Paused(pause) => Some(pause),
            MoveStage::Planned { .. }
            | MoveStage::Begun
            | MoveStage::Preparing { .. }
            | MoveStage::Ended(_) => None,
        }
    }

    /// Newer knowledge has a higher value.
    pub(super) const fn progress(&self) -> (ChangeId, u8) {
        let rank = match self.stage {
            MoveStage::Planned { .. } => 0,
            MoveStage::Begun | MoveStage::Preparing { .. } | MoveStage::Paused(_) => 1,
            MoveStage::Ended(_) => 2,
        };
        (self.id, rank)
    }

    /// The move without what only its source knows.
    pub(super) fn for_other_groups(&self) -> Self {
        let stage = match &self.stage {
            MoveStage::Preparing { .. } | MoveStage::Paused(_) => MoveStage::Begun,
            stage @ (MoveStage::Planned { .. } | MoveStage::Begun | MoveStage::Ended(_)) => {
                stage.clone()
            }
        };
        Self {
            stage,
            ..self.clone()
        }
    }
}

impl Directory {
    /// The latest move that this group knows of.
    pub const fn last_move(&self) -> Option<&ZoneMove> {
        self.last_move.as_ref()
    }

    /// The move that has not ended, as far as this group knows.
    pub fn running_move(&self) -> Option<&ZoneMove> {
        self.last_move()
            .filter(|zone_move| zone_move.outcome().is_none())
    }

    /// The slot after which a zone is paused, if it is.
    pub(super) fn pause_start(&self, zone: ZoneId) -> Option<Slot> {
        let running = self.last_move()?;
        let pause = running.pause()?;
        running.plan.zones.contains(&zone).then_some(pause.after)
    }

    /// Whether the entry of this slot has paused zones.
    pub(crate) fn has_paused_at(&self, slot: Slot) -> bool {
        let pause = self.last_move().and_then(ZoneMove::pause);
        pause.is_some_and(|pause| pause.after == slot)
    }

    /// When this group aborts the running move, and why.
    pub(crate) fn move_deadline(&self) -> Option<(ClusterTime, MoveOutcome)> {
        let running = self.last_move()?;
        match &running.stage {
            MoveStage::Planned { until } if self.is_home() => {
                Some((*until, MoveOutcome::GroupUnreachable))
            }
            MoveStage::Preparing { until, .. } => Some((*until, MoveOutcome::FounderUnreachable)),
            MoveStage::Paused(pause) => {
                let longest = Duration::from_millis(running.plan.max_pause_ms);
                Some((pause.since.plus(longest), MoveOutcome::PauseTooLong))
            }
            MoveStage::Planned { .. } | MoveStage::Begun | MoveStage::Ended(_) => None,
        }
    }

    /// The move whose zones this group has paused, if there is one.
    pub fn paused_move(&self) -> Option<&ZoneMove> {
        self.last_move()
            .filter(|zone_move| zone_move.pause().is_some())
    }

    /// Whether a step of the move `id` can be made, and would be news.
    pub fn awaits_move_step(&self, id: ChangeId, step: &MoveStep) -> bool {
        let mut next = self.clone();
        let made = next.apply_move_step(Slot::default(), ClusterTime::ZERO, id, step);
        made.is_ok() && next != *self
    }

    pub(super) fn plan_move(
        &mut self,
        id: ChangeId,
        stamp: ClusterTime,
        plan: &MovePlan,
    ) -> Result<(), ChangeConflict> {
        if self.running_move().is_some() {
            return Err(ChangeConflict::MoveRunning);
        }
        self.group_mut(plan.target)?;
        match self.stage_of(plan.target) {
            GroupStage::Waiting => {}
            GroupStage::Invited => return Err(ChangeConflict::GroupIncomplete),
            GroupStage::Receiving
            | GroupStage::Founding
            | GroupStage::Started
            | GroupStage::Forgotten => return Err(ChangeConflict::GroupNotNew),
        }
        let mut owners = BTreeSet::from_iter(plan.zones.iter().map(|zone| self.owner_of(*zone)));
        let source = owners.pop_first().filter(|_| owners.is_empty());
        let source = source.filter(|group| self.stage_of(*group) == GroupStage::Started);
        self.last_move = Some(ZoneMove {
            id,
            source: source.ok_or(ChangeConflict::NoCommonOwner)?,
            plan: plan.clone(),
            stage: MoveStage::Planned {
                until: stamp.plus(MOVE_STEP_TIMEOUT),
            },
        });
        Ok(())
    }

    /// Takes newer knowledge of a move from home. A source that learns of the beginning goes on.
    pub(super) fn adopt_move(&mut self, stamp: ClusterTime, mut known: ZoneMove) {
        if known.stage == MoveStage::Begun && known.source == self.own {
            known.stage = MoveStage::Preparing {
                until: stamp.plus(MOVE_STEP_TIMEOUT),
                ready: BTreeSet::new(),
            };
        }
        self.last_move = Some(known);
    }

    pub(super) fn apply_move_step(
        &mut self,
        at: Slot,
        stamp: ClusterTime,
        id: ChangeId,
        step: &MoveStep,
    ) -> Result<(), ChangeConflict> {
        let running = self.running_move().filter(|zone_move| zone_move.id == id);
        let mut running = running.cloned().ok_or(ChangeConflict::OutdatedMoveStep)?;
        let founders = self.group_mut(running.plan.target)?.servers.iter();
        let founders = BTreeSet::from_iter(founders.map(|founder| founder.node));
        let mut outcome = None;
        match (&mut running.stage, step) {
            (MoveStage::Planned { .. }, MoveStep::Begin) if self.is_home() => {
                running.stage = MoveStage::Begun;
            }
            (MoveStage::Begun, MoveStep::End(end)) if self.is_home() => outcome = Some(*end),
            (MoveStage::Preparing { ready, .. }, MoveStep::Ready(node))
                if founders.contains(node) =>
            {
                ready.insert(*node);
                if *ready == founders {
                    running.stage = MoveStage::Paused(Pause {
                        after: at,
                        since: stamp,
                        offer: None,
                        copies: BTreeMap::new(),
                    });
                }
            }
            (MoveStage::Paused(pause), MoveStep::Offer(offer))
                if pause.offer.is_none() && offer.id.slot >= pause.after =>
            {
                pause.offer = Some(offer.clone());
            }
            (MoveStage::Paused(pause), MoveStep::ReplaceOffer(failed, offer))
                if pause.offered_slot() == Some(failed.slot) && offer.id.slot > failed.slot =>
            {
                pause.offer = Some(offer.clone());
                pause.copies.clear();
            }
            (MoveStage::Paused(pause), MoveStep::Copied(node, hash))
                if founders.contains(node) && !self.is_upgraded() =>
            {
                outcome = pause.add_copy(*node, *hash, founders.len(), stamp);
            }
            (MoveStage::Paused(pause), MoveStep::CopiedOffer(node, slot, hash))
                if founders.contains(node) && pause.offered_slot() == Some(*slot) =>
            {
                outcome = pause.add_copy(*node, *hash, founders.len(), stamp);
            }
            (MoveStage::Planned { .. }, MoveStep::Cancel) if self.is_home() => {
                outcome = Some(MoveOutcome::Cancelled);
            }
            (MoveStage::Preparing { .. } | MoveStage::Paused(_), MoveStep::Cancel) => {
                outcome = Some(MoveOutcome::Cancelled);
            }
            _ => return Err(ChangeConflict::OutdatedMoveStep),
        }
        self.adopt_move(stamp, running);
        outcome
            .into_iter()
            .for_each(|outcome| self.end_move(outcome));
        Ok(())
    }

    /// Records the outcome of the last move. A commit gives the zones to the target, which no further
    /// founder can join.
    pub(super) fn end_move(&mut self, outcome: MoveOutcome) {
        let Some(ended) = &mut self.last_move else {
            return;
        };
        ended.stage = MoveStage::Ended(outcome);
        let group = ended.plan.target;
        let since = ended.id;
        if let (MoveOutcome::Committed { .. }, Some(target)) =
            (outcome, self.groups.get_mut(&group))
        {
            (target.invite, target.founded_by) = (None, Some(since));
            let zones = ended.plan.zones.iter();
            self.owners
                .extend(zones.map(|zone| (*zone, ZoneOwner { since, group })));
        }
    }
}

impl Pause {
    fn offered_slot(&self) -> Option<Slot> {
        self.offer.as_ref().map(|offer| offer.id.slot)
    }

    /// Returns the outcome of the move, if this copy decides it.
    fn add_copy(
        &mut self,
        node: NodeId,
        hash: u64,
        founders: usize,
        now: ClusterTime,
    ) -> Option<MoveOutcome> {
        self.copies.insert(node, hash);
        if BTreeSet::from_iter(self.copies.values()).len() > 1 {
            return Some(MoveOutcome::CopiesDiffer);
        }
        let pause_ms = u64::try_from(now.since(self.since).as_millis()).unwrap_or(u64::MAX);
        (self.copies.len() == founders).then_some(MoveOutcome::Committed { pause_ms })
    }
}
