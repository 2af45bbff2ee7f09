//! An entry of the log before it is encoded.

use core::fmt;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Ballot, Epoch, Fence, NodeId, Round};
use tenure_core::base::time::ClusterTime;
use tenure_core::entry::{Entry, EntryKind};
use tenure_core::machine::Limits;
use tenure_core::protocol::answer::Event;
use tenure_core::protocol::command::Command;
use tenure_core::protocol::log_codec::{self, LevelNotice};

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Kind {
    /// The first entry of a leader.
    Lead,
    Noop,
    Batch,
    /// The leader raises the level to that of the entry.
    Upgrade,
}

#[derive(Clone, Debug)]
pub(crate) struct Input {
    pub(crate) kind: Kind,
    /// The leader's agreed time, in nanoseconds.
    pub(crate) stamp: u64,
    pub(crate) commands: Vec<Command>,
}

/// The entries of a cluster that stays at one level.
pub(crate) struct Log {
    pub(crate) level: Level,
    pub(crate) limits: Limits,
    pub(crate) inputs: Vec<Input>,
}

impl fmt::Debug for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} entries with {:?}", self.inputs.len(), self.limits)
    }
}

/// Removes the commands that no server proposes at this level.
pub(crate) fn remove_later_commands(commands: &mut Vec<Command>, level: Level) {
    commands.retain(|command| command.operation.required_level() <= level);
}

/// Fences begin above this.
pub(crate) const FENCE_FLOOR: Fence = Fence::new(1 << 20);

impl Input {
    /// The command that an event answers, if it is an answer.
    pub(crate) fn command_of(&self, event: &Event) -> Option<&Command> {
        let Event::Answered { command_id, .. } = event else {
            return None;
        };
        self.commands.iter().find(|it| it.command_id == *command_id)
    }

    /// Encodes the entry. `round` numbers the leaders, and the cluster begins with `level`.
    pub(crate) fn entry(&self, round: u64, level: Level) -> Entry {
        let stamp = ClusterTime::from_nanos(self.stamp);
        match self.kind {
            Kind::Lead => {
                let ballot = Ballot {
                    epoch: Epoch::new(1),
                    round: Round::new(round),
                    node: NodeId::new(1),
                };
                // Later leaders have later clocks, which do not change the fences (rule 31).
                let floor = Fence::new(FENCE_FLOOR.get() * round);
                Entry::leader_start(ballot, stamp, &log_codec::encode_leader_start(floor, level))
            }
            Kind::Noop => Entry::new(EntryKind::Noop, stamp, &[]),
            Kind::Upgrade => {
                let notice = LevelNotice::Raise { level: level.get() };
                Entry::new(
                    EntryKind::Batch,
                    stamp,
                    &[log_codec::encode_level_notice(notice)],
                )
            }
            Kind::Batch => {
                let commands: Vec<_> = self.commands.iter().map(log_codec::encode).collect();
                Entry::new(EntryKind::Batch, stamp, &commands)
            }
        }
    }
}
