//! Writes the paused zones of a move for their new group, in slices.
//!
//! The request is a linearizable read, like that for a backup.

use super::snapshots::SWEEP_PAUSE;
use crate::base::ids::Tag;
use crate::base::limits::SNAPSHOT_SLICE_RECORDS;
use crate::base::time::HostTime;
use crate::machine::StateScope;
use crate::node::Node;
use crate::node::output::{Failure, QueryResult};
use alloc::boxed::Box;
use core::task::Poll;

/// The request that waits for an extract.
#[derive(Clone, Copy, Debug)]
pub(in crate::node) struct PendingExtract {
    tag: Tag,
    next_slice_at: HostTime,
}

impl Node {
    /// Begins an extract, which ends an earlier one. Returns false if this server has no paused zones.
    pub(in crate::node) fn begin_extract(&mut self, tag: Tag) -> bool {
        let paused = self.machine.shared_config().directory().paused_move();
        let paused = paused.filter(|_| self.machine.scope() == StateScope::Full);
        let Some(zones) = paused.map(|zone_move| zone_move.plan().zones.clone()) else {
            return false;
        };
        let next_slice_at = self.now;
        if let Some(earlier) = self.extract.replace(PendingExtract { tag, next_slice_at }) {
            self.reply_failure(earlier.tag, Failure::Busy);
        }
        self.emit_history(); // the new group copies it up to here
        self.machine.begin_extract(zones);
        true
    }

    pub(in crate::node) fn extract_wake_at(&self) -> Option<HostTime> {
        self.extract.map(|extract| extract.next_slice_at)
    }

    /// Produces one slice of the extract, if it is time.
    pub(in crate::node) fn produce_extract_slice(&mut self) {
        let now = self.now;
        let Some(PendingExtract { tag, .. }) =
            self.extract.take_if(|extract| extract.next_slice_at <= now)
        else {
            return;
        };
        match self.machine.write_extract_slice(SNAPSHOT_SLICE_RECORDS) {
            Some(Poll::Pending) => {
                let next_slice_at = now.plus(SWEEP_PAUSE);
                self.extract = Some(PendingExtract { tag, next_slice_at });
            }
            Some(Poll::Ready(extract)) => {
                self.reply(
                    tag,
                    self.read_reply(QueryResult::Extract(Box::new(extract))),
                );
            }
            None => self.reply_failure(tag, Failure::Busy), // a peer's snapshot has replaced the machine
        }
    }

    /// Forgets the request of a caller that disconnected.
    pub(in crate::node) fn abandon_extract_of(&mut self, tag: Tag) {
        if self.extract.take_if(|extract| extract.tag == tag).is_some() {
            self.machine.abandon_extract();
        }
    }
}
