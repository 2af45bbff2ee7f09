//! Requests whose callers left while their commands were on the way to the log.
//!
//! Such a command may still be decided until its validity ends, and then its result is undone. It
//! counts towards no limit of the queue: after an outage, the callers that came back would be
//! refused as long as the commands of those that left are remembered. The numbers that the log
//! tells apart bound how many there are.

use super::PendingCommands;
use crate::replica::message::Refused;
use crate::time::ClusterTime;
use bytes::Bytes;
use core::ops::RangeBounds;

impl PendingCommands {
    /// Puts aside those of these commands that are not proposed again, without their bytes and requests.
    pub(super) fn put_aside(&mut self, numbers: impl RangeBounds<u64>) {
        let left = self
            .commands
            .extract_if(numbers, |_, waiting| !waiting.is_wanted());
        self.left.extend(left.map(|(number, mut waiting)| {
            self.occupancy.remove_command(&waiting.caller);
            (waiting.command, waiting.caller.to_check) = (Bytes::new(), None);
            (number, waiting)
        }));
    }

    /// Forgets commands whose validity has ended, since they can no longer take effect.
    pub(super) fn forget_outdated(&mut self, now: ClusterTime) {
        self.left.retain(|_, waiting| waiting.until >= now);
    }

    /// A leader refused the command, or it never left this server. Once that holds for each of its
    /// proposals, the command is over.
    pub(super) fn left_was_lost(&mut self, number: u64, reason: Option<Refused>) {
        if let Some(waiting) = self.left.get_mut(&number) {
            match reason {
                Some(_) => waiting.refused = reason,
                None => waiting.sends = waiting.sends.saturating_sub(1),
            }
            if waiting.was_never_appended() {
                self.left.remove(&number);
            }
        }
    }
}
