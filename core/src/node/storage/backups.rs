//! Makes a snapshot on an operator's request, for a backup.
//!
//! The request is a linearizable read. So the snapshot has everything that any server answered
//! before it. The host sends the snapshot's file.

use crate::base::ids::{Slot, SnapshotId, Tag};
use crate::base::limits::BACKUPS_MAX;
use crate::machine::StateScope;
use crate::node::Node;
use crate::node::output::{Failure, QueryResult};
use alloc::vec::Vec;

/// The requests that wait for a snapshot, each with the slot that the snapshot must reach.
#[derive(Debug, Default)]
pub(in crate::node) struct PendingBackups(Vec<(Tag, Slot)>);

impl PendingBackups {
    /// Whether no request waits.
    pub(in crate::node) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Forgets the request of a caller that disconnected.
    pub(in crate::node) fn remove_caller(&mut self, tag: Tag) {
        self.0.retain(|(waiting, _)| *waiting != tag);
    }
}

impl Node {
    /// Lets a request wait for the next snapshot. Returns false if [`Self::backup_reply`] has its
    /// answer.
    pub(in crate::node) fn queue_backup_request(&mut self, tag: Tag) -> bool {
        let waits = self.up_to_date_snapshot().is_none()
            && self.machine.scope() == StateScope::Full
            && self.backups.0.len() < BACKUPS_MAX;
        if waits {
            self.backups.0.push((tag, self.machine.applied()));
        }
        waits
    }

    /// The newest snapshot, if no entry was applied after it.
    pub(in crate::node) fn up_to_date_snapshot(&self) -> Option<SnapshotId> {
        let newest = self.snapshots.newest();
        newest.filter(|id| id.slot >= self.machine.applied())
    }

    /// Answers the requests for which the durable snapshot `id` is new enough.
    pub(in crate::node) fn answer_backups(&mut self, id: SnapshotId) {
        let served = self.backups.0.extract_if(.., |(_, slot)| *slot <= id.slot);
        for (tag, _) in served.collect::<Vec<_>>() {
            self.reply(tag, self.read_reply(QueryResult::Snapshot(id)));
        }
    }

    /// Ends all requests without a snapshot.
    pub(in crate::node) fn fail_backups(&mut self, failure: &Failure) {
        for (tag, _) in core::mem::take(&mut self.backups.0) {
            self.reply_failure(tag, failure.clone());
        }
    }
}
