//! Raises the level of the machine once all servers of the cluster support it.

use super::Node;
use super::output::{Failure, Output};
use crate::base::feature_level::Level;
use crate::base::ids::{Fence, Slot, TraceId};
use crate::base::time::HostTime;
use crate::machine::StateScope;
use crate::protocol::log_codec::{self, LevelNotice};
use crate::replica::message::Proposal;
use core::time::Duration;

/// How long this server waits for its notice to appear in the log before it repeats it.
const REPEAT_AFTER: Duration = Duration::from_secs(1);

/// Why a command is refused before its level.
pub(super) const LEVEL_TOO_LOW: &str =
    "some servers run a version without this feature: upgrade them first";

/// The same, at a server that holds the level back.
const LEVEL_HELD: &str = "some servers run a version without this feature: upgrade them first, and remove their TENURE_MAX_LEVEL";

/// What this server has stored and sent about levels.
#[derive(Debug)]
pub(super) struct LevelUpgrade {
    /// The highest level that this server reports.
    max: Level,
    /// The level in the superblock.
    stored: Level,
    /// The highest level that the host was asked to store.
    storing: Level,
    /// The level of the newest snapshot, which may be under construction.
    pub(super) snapshot_level: Level,
    /// The last notice, and when it may be repeated.
    sent: Option<(LevelNotice, HostTime)>,
}

impl LevelUpgrade {
    pub(super) const fn new(of_snapshot: Level) -> Self {
        Self {
            max: Level::LATEST,
            stored: Level::LATEST,
            storing: Level::LATEST,
            snapshot_level: of_snapshot,
            sent: None,
        }
    }

    fn notice_due_at(&self, notice: LevelNotice, now: HostTime) -> HostTime {
        let repeated = self.sent.filter(|(sent, _)| *sent == notice);
        repeated.map_or(now, |(_, at)| at.max(now))
    }
}

impl Node {
    /// Sets the level that the superblock has, before the first step. The default is the latest one,
    /// with which a cluster is founded.
    #[must_use]
    pub const fn with_stored_level(mut self, level: Level) -> Self {
        (self.level_upgrade.stored, self.level_upgrade.storing) = (level, level);
        self
    }

    /// Keeps the cluster from rising above `level`, and founds one with that level. It lowers none.
    /// `fence_floor` is that of [`super::InitialState`].
    #[must_use]
    pub fn with_max_level(mut self, level: Level, fence_floor: Fence) -> Self {
        self.level_upgrade.max = level;
        self.replica
            .set_start_note(log_codec::encode_leader_start(fence_floor, level));
        self
    }

    /// Asks the host to store the level that the leader has requested, or that the log has reached.
    /// A server that joins later learns it in the second way.
    pub(super) fn store_level_if_raised(&mut self) {
        let level = self.machine.required_superblock_level();
        if let Some(level) =
            level.filter(|level| *level > self.level_upgrade.storing && !self.halted)
        {
            self.level_upgrade.storing = level;
            self.out.push(Output::StoreLevel { level });
        }
    }

    pub(super) fn on_level_stored(&mut self, level: Level) {
        self.level_upgrade.stored = self.level_upgrade.stored.max(level);
    }

    /// Whether only a snapshot can keep the first release from this server's data. At level 2 the
    /// superblock must stay readable for the program of that level, which has the same format.
    pub(super) fn needs_upgrade_snapshot(&self) -> bool {
        !self.level_upgrade.stored.needs_storing()
            && self.level_upgrade.snapshot_level == Level::FIRST
            && self.machine.level() == Level::IN_TIME
            && self.machine.scope() == StateScope::Full
            && self.machine.applied() == self.replica.decided()
    }

    /// Refuses a command that needs a higher level than the cluster has. A server does not know that
    /// level before its first entry, or while it applies its log again, so the client may retry.
    pub(super) fn check_cluster_level(&self, needed: Level) -> Result<(), Failure> {
        let applied = self.machine.applied();
        if self.machine.level() >= needed {
            Ok(())
        } else if applied == Slot::default() || applied < self.readiness.decided_slot_at_boot() {
            Err(Failure::NoQuorum)
        } else if self.level_upgrade.max < needed {
            Err(Failure::Invalid(LEVEL_HELD))
        } else {
            Err(Failure::Invalid(LEVEL_TOO_LOW))
        }
    }

    fn next_level_notice(&self) -> Option<LevelNotice> {
        let is_new = self.machine.applied() == Slot::default();
        if is_new
            || self.machine.level() >= self.level_upgrade.max
            || self.replica.leader().is_none()
        {
            return None;
        }
        let (node, boot) = self.id_and_boot();
        if !self.machine.has_reported_supported_level(node, boot) {
            let level = self.level_upgrade.max.get();
            return Some(LevelNotice::Supports { node, boot, level });
        }
        let stored = self.level_upgrade.stored;
        if stored > self.machine.level() && !self.machine.has_stored_upgrade_level(node, stored) {
            let level = stored.get();
            return Some(LevelNotice::Stored { node, level });
        }
        let is_running = |member, start| {
            let is_reachable = self.readiness.is_reachable(self.now, member);
            (member, start) == (node, boot)
                || is_reachable && self.replica.peer_boot(member) == Some(start)
        };
        let step = || self.machine.next_upgrade_step(is_running);
        self.replica.is_leader().then(step).flatten()
    }

    pub(super) fn tick_level_upgrade(&mut self) {
        let is_due =
            |notice: &LevelNotice| self.level_upgrade.notice_due_at(*notice, self.now) <= self.now;
        if let Some(notice) = self.next_level_notice().filter(is_due) {
            self.level_upgrade.sent = Some((notice, self.now.plus(REPEAT_AFTER)));
            // No caller waits for the notice, and it has no answer.
            let proposal = Proposal {
                number: 0,
                command: log_codec::encode_level_notice(notice),
                trace: TraceId::default(),
            };
            self.replica.propose(alloc::vec![proposal]);
        }
    }

    pub(super) fn level_upgrade_wake_at(&self) -> Option<HostTime> {
        let notice = self.next_level_notice()?;
        Some(self.level_upgrade.notice_due_at(notice, self.now))
    }
}
