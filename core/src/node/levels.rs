//! Raises the level of the machine once all servers of the cluster support it.

use super::Node;
use super::output::Failure;
use crate::ids::{Slot, TraceId};
use crate::machine::codec;
use crate::machine::level::{Level, Notice};
use crate::replica::message::Proposal;
use crate::time::HostTime;
use core::time::Duration;

/// How long this server waits for its notice to appear in the log before it repeats it.
const SAID_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// Why a command is refused before its level.
const TOO_OLD: &str = "some servers run a version without this feature: upgrade them first";

impl Node {
    /// Refuses a command that needs a higher level than the cluster has. A server does not know that
    /// level before its first entry, or while it applies its log again, so the client may retry.
    pub(super) fn check_level(&self, needed: Level) -> Result<(), Failure> {
        let applied = self.machine.applied();
        if self.machine.level() >= needed {
            Ok(())
        } else if applied == Slot::default() || applied < self.readiness.begun_at() {
            Err(Failure::NoQuorum)
        } else {
            Err(Failure::Invalid(TOO_OLD))
        }
    }

    /// The notice that this server has to send, if any. Each server reports the level that it
    /// supports. The leader then announces the level that all use from now on.
    fn notice(&self) -> Option<Notice> {
        let is_new = self.machine.applied() == Slot::default();
        if is_new || self.machine.level() == Level::LATEST || self.replica.leader().is_none() {
            return None;
        }
        let (node, boot) = self.identity();
        if !self.machine.has_said_level(node, boot) {
            let level = Level::LATEST.get();
            return Some(Notice::Knows { node, boot, level });
        }
        let is_latest = |of, start| {
            let heard = self.replica.start_of(of);
            heard.unwrap_or(boot) == start
        };
        let level = self.machine.next_level(is_latest)?;
        self.replica.leads().then_some(Notice::Rise { level })
    }

    pub(super) fn tick_levels(&mut self) {
        if self.now < self.notice_at {
            return;
        }
        if let Some(notice) = self.notice() {
            self.notice_at = self.now.plus(SAID_AGAIN_AFTER);
            // No caller waits for the notice, and it has no answer.
            let proposal = Proposal {
                number: 0,
                command: codec::encode_notice(notice),
                trace: TraceId::default(),
            };
            self.replica
                .propose(alloc::vec![proposal], &mut self.effects);
        }
    }

    pub(super) fn levels_wake_at(&self) -> Option<HostTime> {
        self.notice().map(|_| self.notice_at.max(self.now))
    }
}
