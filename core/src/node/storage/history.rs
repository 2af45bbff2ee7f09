//! Passes the records of events to the host, which keeps them on disk.
//!
//! Records are gathered, so that the host's thread for them is rarely woken. They leave earlier when
//! a query needs them, and before a snapshot replaces the entries from which they could be made again.

use crate::config::{Identity, PermittedLocks};
use crate::node::Node;
use crate::node::output::Output;
use crate::query::{HistoryAccess, LiveClaims};
use alloc::boxed::Box;

impl Node {
    /// Makes this server give [`Output::History`]. Call it before the first step, and after
    /// [`Self::with_limits`].
    #[must_use]
    pub fn with_history(mut self) -> Self {
        self.records_history = true;
        self.machine.start_recording_history();
        self
    }

    pub(in crate::node) fn emit_history(&mut self) {
        let batch = self.machine.take_history_batch();
        self.out.extend(batch.map(Box::new).map(Output::History));
    }

    pub(in crate::node) fn emit_history_if_due(&mut self) {
        // The files of a server that has stopped are complete, so an operator can copy them.
        if self.records_history && (self.readiness.draining || self.machine.is_history_batch_due())
        {
            self.emit_history();
        }
    }

    pub(in crate::node) fn history_access(
        &self,
        identity: &Identity,
        visible: &PermittedLocks<'_>,
        live: LiveClaims,
    ) -> Box<HistoryAccess> {
        Box::new(HistoryAccess {
            slot: self.machine.applied(),
            time: self.machine.time_of_day(self.machine.stamp()),
            unreliable: self.machine.unreliable_periods(),
            visible: visible.into(),
            may_read_config: self.may_read_config(identity),
            live,
        })
    }
}
