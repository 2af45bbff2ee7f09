//! Applies changes of the shared configuration. They do not depend on locks, so a witness applies
//! them too.

use crate::base::feature_level::Level;
use crate::base::ids::Slot;
use crate::base::time::ClusterTime;
use crate::config::{Change, ConfigVersion, Refused, SharedConfig};
use crate::machine::{LogPosition, Machine};
use crate::protocol::answer::{Answer, Refusal};
use crate::protocol::command::{Command, Configure};
use alloc::vec::Vec;

impl Machine {
    /// Applies a change if the configuration is the expected one. This makes a change happen only
    /// once: a retry finds the change applied, and is told so.
    pub(in crate::machine) fn apply_config_change(
        &mut self,
        origin: LogPosition,
        command: &Command,
        configure: &Configure,
    ) -> Answer {
        match self.plan_config_change(origin, command, configure) {
            Ok((_, Some(_))) if self.is_command_outdated(command) => {
                Answer::Refused(Refusal::Outdated)
            }
            Ok((config_version, next)) => {
                if let Some(mut next) = next {
                    if self.level >= Level::VERSION_0_4 {
                        next.set_warning_of_new_key(&self.shared, self.stamp);
                    }
                    if self.level >= Level::VERSION_0_5 {
                        next.set_deadline_of_new_key(&self.shared, |stamp| self.time_of_day(stamp));
                    }
                    self.install_config(next, self.stamp);
                    self.record_config_change(&command.principal);
                    self.continue_claim_recheck();
                }
                Answer::Configured { config_version }
            }
            Err(refusal) => Answer::Refused(refusal),
        }
    }

    /// Aborts a move, or else ends a freeze, whose time is over at `clock`. That precedes the commands of
    /// the entry in `slot`, so no commit of the move can follow.
    pub(in crate::machine) fn apply_config_timeout(&mut self, slot: Slot, clock: ClusterTime) {
        let aborted = self.shared.after_move_timeout(slot, clock);
        if let Some(next) = aborted.or_else(|| self.shared.after_freeze_timeout(slot, clock)) {
            self.install_config(next, clock);
        }
    }

    /// Replaces the shared configuration at the time `now`.
    pub(in crate::machine) fn install_config(&mut self, next: SharedConfig, now: ClusterTime) {
        let old = core::mem::replace(&mut self.shared, next);
        self.find_departed_zones();
        self.review_eligibility_after(&old);
        if self.level >= Level::SENDER_TIME {
            return self.begin_claim_recheck_if_needed(&old);
        }
        let all = |machine: &Self| Vec::from_iter(machine.tickets.iter().map(|(at, _)| at));
        if old.members() != self.shared.members() && self.level >= Level::IN_TIME {
            self.on_servers_removed(&all(self), now);
        }
        if old.rights() != self.shared.rights() {
            self.end_unauthorized_waits(&all(self), now);
        }
    }

    /// The configuration after a change, without applying it. `None` if the change was applied
    /// before.
    pub(in crate::machine) fn plan_config_change(
        &self,
        origin: LogPosition,
        command: &Command,
        configure: &Configure,
    ) -> Result<(ConfigVersion, Option<SharedConfig>), Refusal> {
        let principal = core::str::from_utf8(&command.principal);
        let by = principal.ok().filter(|name| !name.is_empty());
        let by = by.unwrap_or(&configure.by);
        let Configure { expect, change, .. } = configure;
        if change.is_of_rights() && self.level < Level::IN_TIME {
            // Servers of the first release cannot decode this change, and refuse it in the same
            // way.
            let reason = "some servers run a version without users: upgrade them first";
            return Err(Refusal::Invalid { what: reason });
        }
        if matches!(change, Change::Retention(_)) && self.level < Level::SENDER_TIME {
            let reason = "some servers run a version without this history: upgrade them first";
            return Err(Refusal::Invalid { what: reason });
        }
        if matches!(change, Change::Group(_)) && self.level < Level::SENDER_TIME {
            let reason = "some servers run a version without groups: upgrade them first";
            return Err(Refusal::Invalid { what: reason });
        }
        if matches!(change, Change::Group(group_change) if self.level < group_change.required_level())
        {
            let reason = "some servers run a version before 0.3: upgrade them first";
            return Err(Refusal::Invalid { what: reason });
        }
        match self
            .shared
            .apply_at_level(self.level, origin.slot, self.stamp, by, *expect, change)
        {
            Ok(next) => Ok((next.version(), Some(next))),
            Err(Refused::Moved { now }) => {
                let made = self.shared.version_made_by(by, *expect, change);
                let config_version = made.ok_or(Refusal::ConfigMoved { now })?;
                Ok((config_version, None))
            }
            Err(Refused::Unfit(message)) => Err(Refusal::ConfigUnfit { why: message }),
        }
    }
}
