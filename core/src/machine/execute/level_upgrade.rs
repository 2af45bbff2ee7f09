//! Levels: the versions of the rules by which the log is applied.
//!
//! While a cluster is upgraded, servers of two versions apply the same log and must reach the same
//! state. So a change of what an entry does belongs to a new [`Level`], which begins in four steps.
//! Each is a [`LevelNotice`] in the log, and all must be made under one leader:
//!
//! 1. Each server reports the highest level that it knows.
//! 2. When all members know a level, the leader asks them to store it.
//! 3. Each server writes the level into its superblock, and reports that. From then on an older
//!    program refuses its data directory, and the server refuses peers that run such a program.
//! 4. When all members have stored the level, the leader raises it. It applies to all later entries.
//!
//! The programs of levels 1 and 2 count a notice that they do not know as an unreadable command, and
//! go on. So steps 2 and 3 are what keeps them from entries that they would apply wrongly. A rise to
//! level 2 has neither, because the program of that level stores nothing.

use crate::base::feature_level::Level;
use crate::base::ids::{Boot, Fence, NodeId, Slot};
use crate::machine::Machine;
use crate::protocol::log_codec::{self, LevelNotice};
use alloc::collections::BTreeMap;

/// The progress towards the next level under the present leader. It is not part of the agreed state.
#[derive(Debug, Default)]
pub(in crate::machine) struct UpgradeProgress {
    /// The level that each server knows, with the start in which it reported that.
    supported: BTreeMap<NodeId, (Boot, u16)>,
    /// The level that the leader has asked the servers to store.
    requested: Option<Level>,
    /// The level that each server has stored.
    stored: BTreeMap<NodeId, u16>,
    /// The level of the log, if this program does not know it.
    unknown: Option<u16>,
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

    /// The level by which the next entry would have to be applied, if this program does not know it.
    /// Then the machine must get no further entry.
    pub const fn unknown_level(&self) -> Option<u16> {
        self.upgrade.unknown
    }

    pub(crate) const fn was_founded_with_tunnel(&self) -> bool {
        self.was_founded_with_tunnel
    }

    pub(crate) fn required_superblock_level(&self) -> Option<Level> {
        let level = self.upgrade.requested.max(Some(self.level()));
        level.filter(|level| level.needs_storing())
    }

    /// Whether this start of `node` has reported the level that it knows.
    pub(crate) fn has_reported_supported_level(&self, node: NodeId, boot: Boot) -> bool {
        let known = self.upgrade.supported.get(&node);
        known.is_some_and(|(reported_by, _)| *reported_by == boot)
    }

    /// Whether `node` has reported that it has stored `level`.
    pub(crate) fn has_stored_upgrade_level(&self, node: NodeId, level: Level) -> bool {
        self.upgrade.stored.get(&node) >= Some(&level.get())
    }

    /// The leader's next step towards a higher level, if any. Only reports of starts that are
    /// running count: a server that is down may come back with an older program.
    pub(crate) fn next_upgrade_step(
        &self,
        is_running: impl Fn(NodeId, Boot) -> bool,
    ) -> Option<LevelNotice> {
        let mut members = self.shared.members().iter();
        let known = members.clone().map(|member| {
            let (boot, level) = self.upgrade.supported.get(&member.node)?;
            is_running(member.node, *boot).then_some(*level)
        });
        let next = Level::new(known.min()??.min(Level::LATEST.get()))?;
        let level = next.get();
        if next <= self.level {
            None
        } else if !next.needs_storing()
            || members.all(|member| self.has_stored_upgrade_level(member.node, next))
        {
            Some(LevelNotice::Raise { level })
        } else {
            (self.upgrade.requested < Some(next)).then_some(LevelNotice::Store { level })
        }
    }

    /// Handles a command whose header cannot be read. It is a notice or garbage.
    pub(in crate::machine) fn on_level_notice(&mut self, command: &[u8]) {
        match log_codec::decode_level_notice(command) {
            Some(LevelNotice::Supports { node, boot, level }) => {
                self.upgrade.supported.insert(node, (boot, level));
                // That server may have missed the request, in a restart or behind a snapshot.
                self.upgrade.requested = None;
            }
            Some(LevelNotice::Store { level }) => self.upgrade.requested = Level::new(level),
            Some(LevelNotice::Stored { node, level }) => {
                self.upgrade.stored.insert(node, level);
            }
            Some(LevelNotice::Raise { level }) => self.raise_cluster_level(level),
            None => {}
        }
    }

    fn raise_cluster_level(&mut self, number: u16) {
        match Level::new(number) {
            Some(level) => {
                let had_groups = self.has_search_cache();
                let changes_pools = self.level < Level::VERSION_0_6 && level >= Level::VERSION_0_6;
                self.level = self.level.max(level);
                self.regroup_deferred_work();
                if changes_pools {
                    self.review_eligibility_after_upgrade();
                }
                if !had_groups && self.has_search_cache() {
                    self.schedule_all_worker_searches();
                }
            }
            None if number > Level::LATEST.get() => self.upgrade.unknown = Some(number),
            None => {}
        }
    }

    /// Handles the note of a leader's first entry. That of the first leader founds the cluster.
    pub(in crate::machine) fn on_leader_start_note(&mut self, note: &[u8]) {
        match log_codec::decode_raw_leader_start(note) {
            Ok((floor, level)) if self.fence_floor == Fence::default() => {
                self.fence_floor = floor;
                self.level = Level::FIRST;
                self.was_founded_with_tunnel = level >= Level::VERSION_0_5.get();
                self.raise_cluster_level(level);
            }
            Ok((_, level)) if level <= self.level.get() => {}
            // The program of the present level cannot read a note with a higher one, and counts it.
            Ok(_) | Err(_) => self.unreadable_count += 1,
        }
    }
}

#[cfg(test)]
mod tests;
