//! Requests whose callers left while their commands were on the way to the log.
//!
//! Such a command may still be decided until its validity ends, and then its result is undone. It
//! counts towards no limit of the queue: after an outage, the callers that came back would be
//! refused as long as the commands of those that left are remembered. The numbers that the log
//! tells apart bound how many there are.

use super::PendingCommands;
use crate::base::time::ClusterTime;
use crate::replica::message::ProposalRefusal;
use alloc::vec::Vec;
use bytes::Bytes;

impl PendingCommands {
    /// Puts aside a command that is not proposed again, without its bytes and its request.
    pub(super) fn park_abandoned_command(&mut self, number: u64) {
        if let Some(mut waiting) = self.remove(number) {
            (waiting.command, waiting.caller.recheck) = (Bytes::new(), None);
            self.parked.insert(number, waiting);
        }
    }

    pub(super) fn park_all_abandoned(&mut self) {
        let unwanted = self
            .commands
            .iter()
            .filter(|(_, command)| !command.needs_retry());
        let numbers: Vec<u64> = unwanted.map(|(number, _)| number).collect();
        numbers
            .into_iter()
            .for_each(|number| self.park_abandoned_command(number));
    }

    /// Forgets commands whose validity has ended, since they can no longer take effect.
    pub(super) fn drop_expired_commands(&mut self, now: ClusterTime) {
        self.parked.retain(|_, waiting| waiting.until >= now);
    }

    /// A leader refused the command, or it never left this server. Once that holds for each of its
    /// proposals, the command is over.
    pub(super) fn on_abandoned_proposal_lost(
        &mut self,
        number: u64,
        reason: Option<ProposalRefusal>,
    ) {
        if let Some(waiting) = self.parked.get_mut(&number) {
            match reason {
                Some(_) => waiting.refused = reason,
                None => waiting.sends = waiting.sends.saturating_sub(1),
            }
            if waiting.was_never_appended() {
                self.parked.remove(&number);
            }
        }
    }
}
