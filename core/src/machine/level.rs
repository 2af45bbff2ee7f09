//! Levels: the versions of the rules by which the log is applied.
//!
//! While a cluster is upgraded, servers of two versions apply the same log and must reach the same
//! state. So a change of what an entry does belongs to a new [`Level`]. Each server reports in the
//! log which level it knows. Once all members have done so under one leader, that leader raises the
//! level by an entry. All servers follow the new rules from there on.
//!
//! These reports are [`Notice`]s. The first release counts them as unreadable commands and
//! otherwise ignores them.
//!
//! Why not otherwise: a version in the hello between servers would not do, because the first
//! release refuses every version but its own. Neither would commands that older servers refuse
//! while the others apply them, because their states would then differ.

use super::Machine;
use super::codec;
use crate::ids::{Boot, NodeId, Slot};
use bytes::Bytes;

/// A version of the rules by which the log is applied. A higher level includes those below.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Level(u16);

impl Level {
    /// The rules of the first release.
    pub const FIRST: Self = Self(1);
    /// Requests take effect in time or never, waiting claims know the servers of their clients, work
    /// on one lock is bounded, and there are users with rights, limits and work queues.
    pub const IN_TIME: Self = Self(2);
    /// Time counts from the sender: a request can carry its client's deadline, and only a renewal
    /// that names its predecessor shortens a lease.
    pub const SENDER_TIME: Self = Self(3);
    /// The newest level that this program knows. A new cluster begins with it.
    pub const LATEST: Self = Self::SENDER_TIME;

    /// The level with this number, if this program knows it.
    pub const fn new(number: u16) -> Option<Self> {
        if number >= Self::FIRST.0 && number <= Self::LATEST.0 {
            Some(Self(number))
        } else {
            None
        }
    }

    /// The number of the level.
    pub const fn get(self) -> u16 {
        self.0
    }
}

impl Default for Level {
    fn default() -> Self {
        Self::LATEST
    }
}

/// A note in the log about levels. It has no answer, and is repeated until the machine shows its
/// effect.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Notice {
    /// A server reports that it knows all levels up to this number.
    Knows {
        /// The server.
        node: NodeId,
        /// The server's start. The next one may have an older version.
        boot: Boot,
        /// The number of the highest level, which may be unknown to this program.
        level: u16,
    },
    /// The leader raises the level. It applies to all later entries.
    Rise {
        /// The new level.
        level: Level,
    },
}

impl Machine {
    /// The level by which the next entry is applied. The first entry of a cluster states the level
    /// that it began with.
    pub fn level(&self) -> Level {
        if self.applied == Slot::default() {
            Level::FIRST
        } else {
            self.level
        }
    }

    /// Whether this start of `node` has reported its level under the present leader.
    pub(crate) fn has_said_level(&self, node: NodeId, boot: Boot) -> bool {
        let said = self.known_levels.get(&node);
        said.is_some_and(|(said, _)| *said == boot)
    }

    /// The highest level that all members know in their latest starts, if it is above the present
    /// one.
    pub(crate) fn next_level(&self, is_latest: impl Fn(NodeId, Boot) -> bool) -> Option<Level> {
        let members = self.shared.members().iter();
        let known = members.map(|member| {
            let (boot, level) = self.known_levels.get(&member.node)?;
            is_latest(member.node, *boot).then_some(*level)
        });
        let least = known.min()??;
        let next = Level(least.min(Level::LATEST.0));
        (next > self.level).then_some(next)
    }

    /// Handles a command whose header cannot be read. It is a notice or garbage.
    pub(super) fn hear_notice(&mut self, command: &Bytes) {
        match codec::decode_notice(command) {
            Some(Notice::Knows { node, boot, level }) => {
                self.known_levels.insert(node, (boot, level));
            }
            Some(Notice::Rise { level }) => self.level = self.level.max(level),
            None => {}
        }
    }
}

#[cfg(test)]
mod tests;
