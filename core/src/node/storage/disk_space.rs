//! Refuses requests when a disk is nearly full, before anything is appended for them.
//!
//! A server with a full disk keeps running: it is a voter that remembers its promises, and a
//! restart would need the same space. It accepts nothing, not even in memory. Otherwise it would
//! have less after a restart than it acknowledged.

use crate::base::ids::NodeId;
use crate::node::Node;
use crate::node::input::{ClientRequest, DiskSpace};
use crate::protocol::log_codec;
use crate::replica::message::{Proposal, ProposalRefusal};
use alloc::vec::Vec;
use bytes::Bytes;

impl Node {
    pub(in crate::node) fn on_disk_space(&mut self, space: DiskSpace) {
        self.replica.on_disk_space(space);
        match space {
            DiskSpace::Enough => {
                self.snapshots.retry_now(self.now);
                self.replica.retry_snapshot_request();
            }
            DiskSpace::Low | DiskSpace::Full => self.truncate_to_newest_snapshot(),
        }
    }

    /// Whether this server's disk lacks the space for what `request` leads to. With a full disk a
    /// server does not learn decided entries either, so its callers would wait in vain.
    pub(in crate::node) fn lacks_disk_space_for(&self, request: &ClientRequest) -> bool {
        match self.replica.disk_space() {
            DiskSpace::Enough => false,
            DiskSpace::Low => request.is_new_work(),
            DiskSpace::Full => !request.is_answered_here(),
        }
    }

    /// A leader that is low on disk space refuses new work from any server, because it would be
    /// appended here first.
    pub(in crate::node) fn refuse_new_work_if_disk_low(
        &mut self,
        from: NodeId,
        proposals: &mut Vec<Proposal>,
    ) {
        if self.replica.disk_space() == DiskSpace::Enough || !self.replica.is_leader() {
            return;
        }
        let refused = proposals.extract_if(.., |proposal| is_new_work(&proposal.command));
        let numbers: Vec<u64> = refused.map(|proposal| proposal.number).collect();
        if !numbers.is_empty() {
            let reason = ProposalRefusal::DiskFull;
            self.replica
                .refuse_proposals(from, numbers, reason, &mut self.effects);
        }
    }
}

/// Whether a command is new work. An unreadable one counts as none: the machine refuses it later.
fn is_new_work(command: &Bytes) -> bool {
    log_codec::decode(command).is_ok_and(|command| command.operation.is_new_work())
}
