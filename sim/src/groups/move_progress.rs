//! How far the latest move has come, so that tasks can aim faults and requests at its steps.

use super::tasks::{Event, Simulation};
use super::{FAULTS_END, GroupWorld};
use crate::Nanos;
use tenure_core::base::ids::{ChangeId, ClusterId, ServerGroupId};
use tenure_core::config::{MoveOutcome, MovePlan, MoveStage, SharedConfig};

/// A phase begins when the first server applies it.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum MovePhase {
    Planned,
    Preparing,
    Paused,
    Aborted,
    Committed,
    TargetStarted,
}

#[derive(Clone, Debug)]
pub(super) struct MoveProgress {
    pub(super) id: ChangeId,
    pub(super) plan: MovePlan,
    pub(super) source: ClusterId,
    pub(super) target: ClusterId,
    pub(super) phase: MovePhase,
    /// When the phase has begun.
    pub(super) since: Nanos,
}

impl MoveProgress {
    /// Later progress has a higher value.
    pub(super) const fn position(&self) -> (ChangeId, MovePhase) {
        (self.id, self.phase)
    }
}

impl GroupWorld {
    /// Takes what a new configuration tells of a move, and wakes the tasks that wait for that.
    pub(super) fn track_move(&mut self, shared: &SharedConfig) {
        let known = self.last_move.as_ref().map(MoveProgress::position);
        let progress = self.move_progress_in(shared);
        if progress.as_ref().map(MoveProgress::position) > known {
            self.last_move = progress;
            for task in std::mem::take(&mut self.move_watchers) {
                self.schedule(0, Event::Wake(task));
            }
        }
    }

    fn move_progress_in(&self, shared: &SharedConfig) -> Option<MoveProgress> {
        let directory = shared.directory();
        let last = directory.last_move()?;
        let cluster_of = |group| match group {
            ServerGroupId::HOME => Some(self.home),
            _ => Some(directory.groups().get(&group)?.cluster()),
        };
        let phase = match last.stage() {
            _ if directory.own_group() == last.plan().target => MovePhase::TargetStarted,
            MoveStage::Planned { .. } | MoveStage::Begun => MovePhase::Planned,
            MoveStage::Preparing { .. } => MovePhase::Preparing,
            MoveStage::Paused(_) => MovePhase::Paused,
            MoveStage::Ended(MoveOutcome::Committed { .. }) => MovePhase::Committed,
            MoveStage::Ended(_) => MovePhase::Aborted,
        };
        Some(MoveProgress {
            id: last.id(),
            plan: last.plan().clone(),
            source: cluster_of(last.source())?,
            target: cluster_of(last.plan().target)?,
            phase,
            since: self.now,
        })
    }
}

impl Simulation {
    /// Waits until the latest move fulfils a condition. `None` if the faults end before.
    pub(super) async fn wait_for_move(
        &self,
        condition: impl Fn(&MoveProgress) -> bool,
    ) -> Option<MoveProgress> {
        let task = self.running_task();
        let timeout = FAULTS_END.checked_sub(self.now())?;
        let fulfilled = |world: &mut GroupWorld| {
            world.move_watchers.insert(task);
            world.last_move.clone().filter(&condition)
        };
        self.wait_for(timeout, fulfilled).await
    }
}
