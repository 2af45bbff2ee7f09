//! Records how grants end and how long they were held, for metrics. This is not part of the agreed
//! state.

use crate::base::collections::record_table::Ref;
use crate::base::ids::ZoneId;
use crate::machine::Machine;
use crate::machine::store::records::Grant;
use crate::protocol::lock_event::LockEventKind;
use core::time::Duration;

/// A grant that ended.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct EndedGrant {
    /// The tenant.
    pub zone: ZoneId,
    /// The kind of its end.
    pub kind: LockEventKind,
    /// How long it was held, in agreed time.
    pub held: Duration,
}

impl Machine {
    /// Records an event of a grant, if it ends the grant.
    pub(in crate::machine) fn record_hold_time(&mut self, at: Ref<Grant>, kind: LockEventKind) {
        if kind.is_grant_end() {
            let grant = self.grants.at(at);
            let zone = grant.zone;
            let held = self.stamp.since(grant.since);
            self.ended_grants.push(EndedGrant { zone, kind, held });
        }
    }

    /// The grants that the last entry ended.
    pub(crate) fn ended_grants(&self) -> &[EndedGrant] {
        &self.ended_grants
    }
}
