//! Promises about zones that an operator closed. Only the first zone is ever closed.

use super::{Checked, Ledger, ensure};
use tenure_core::base::ids::ZoneId;
use tenure_core::config::{Access, Change, ConfigVersion};
use tenure_core::protocol::command::{Command, Operation};

impl Ledger {
    /// Records a change of the configuration. A retry gets the change that was made and makes no
    /// new one.
    pub(super) fn on_configured(&mut self, command: &Command, config_version: ConfigVersion) {
        if let Operation::Configure(configure) = &command.operation
            && let Change::Access { access, .. } = configure.change
            && config_version.change > self.configured
        {
            self.configured = config_version.change;
            self.access = access;
        }
    }

    pub(super) fn check_zone_open(&self, zone: ZoneId) -> Checked {
        let is_open = zone != FIRST || self.access == Access::Open;
        ensure(is_open, "a closed zone begins nothing new", || {
            format!("it is {:?}", self.access)
        })
    }

    /// Checks that a frozen zone grants nothing. A claim may still take an earlier offer.
    pub(super) fn check_zone_not_frozen(&self, zone: ZoneId) -> Checked {
        let gives = zone != FIRST || self.access != Access::Frozen;
        ensure(gives, "a frozen zone gives nothing", String::new)
    }
}

const FIRST: ZoneId = ZoneId::new(0);
