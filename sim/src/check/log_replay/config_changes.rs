//! A change of the configuration follows the version that its author saw.

use super::super::Violations;
use super::{AnsweredCommand, LogReplay};
use crate::run::coverage::{Mark, Marks};
use tenure_core::base::ids::ChangeId;
use tenure_core::config::{Access, Change, ChangeConflict, Enforcement};
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::Configure;

/// A change that was made, and the version that it followed.
#[derive(Debug)]
pub(super) struct AppliedConfigChange {
    expect: ChangeId,
    by: String,
    change: Change,
    version: tenure_core::config::ConfigVersion,
}

impl LogReplay {
    /// A change of the shared configuration was answered. It is a compare-and-set.
    pub(super) fn on_configure_answered(
        &mut self,
        configure: &Configure,
        case: &AnsweredCommand<'_>,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let last = self.last_change;
        let answer = case.answer;
        let detail = || format!("{configure:?} after {last} was answered {answer:?}");
        let by = String::from_utf8_lossy(&case.command.principal);
        let by = if by.is_empty() {
            configure.by.as_str().into()
        } else {
            by
        };
        let made = self.changes.iter().find(|made| {
            let same = (made.expect, made.by.as_str()) == (configure.expect, &*by);
            same && made.change == configure.change
        });
        match answer {
            Answer::Configured { config_version } if config_version.change > last => {
                marks.hit(Mark::Configured);
                if let Some(config_version) = coverage_mark_for_change(&configure.change) {
                    marks.hit_if(!self.tickets.is_empty(), config_version);
                }
                let is_next = configure.expect == last;
                errors.check(is_next, "a change follows the state that was seen", detail);
                self.last_change = config_version.change;
                let shared = self.machine.shared_config();
                self.closed.on_config_changed(shared, &configure.change);
                self.changes.push(AppliedConfigChange {
                    expect: configure.expect,
                    by: by.into_owned(),
                    change: configure.change.clone(),
                    version: *config_version,
                });
            }
            Answer::Configured { config_version } => {
                marks.hit(Mark::ConfiguredAgain);
                let is_this = made.is_some_and(|made| made.version == *config_version);
                errors.check(is_this, "a retry gets its answer", detail);
            }
            Answer::Refused(Refusal::ConfigMoved { now }) => {
                marks.hit(Mark::ConfigMoved);
                let is_late = configure.expect != last && now.change == last;
                errors.check(is_late, "only a late change is refused as late", detail);
                // The machine forgets old changes.
                let history = self.machine.shared_config().history();
                let mut marks = history.map(|past| past.config_version.change);
                let is_known = marks.any(|change| change == configure.expect);
                let is_answered = made.is_none() || !is_known;
                errors.check(is_answered, "a retry gets its answer", detail);
            }
            Answer::Refused(Refusal::ConfigUnfit { why: reason }) => {
                marks.hit_if(
                    *reason == ChangeConflict::NotInvited,
                    Mark::UninvitedRefused,
                );
                let is_clients = matches!(configure.change, Change::Policy(_));
                errors.check(!is_clients, "clients ask for what fits", detail);
            }
            // The command reached the log after its deadline.
            Answer::Refused(Refusal::Outdated) => marks.hit(Mark::CameTooLate),
            _ => errors.record("a change is made or refused", detail()),
        }
    }
}

/// The mark of a change that is made while claims wait. A new variant needs one, and a scenario that reaches it.
const fn coverage_mark_for_change(change: &Change) -> Option<Mark> {
    match change {
        Change::ElectionTimeout(_) => Some(Mark::ChangesElectionTimeout),
        Change::Add(_) => Some(Mark::Adds),
        Change::Remove { .. } => Some(Mark::Removes),
        Change::Replace { .. } => Some(Mark::Replaces),
        Change::Invite { .. } => Some(Mark::Invites),
        Change::Join { .. } => Some(Mark::Joins),
        Change::Approve { .. } => Some(Mark::Approves),
        Change::Access {
            access: Access::Draining | Access::Frozen,
            ..
        } => Some(Mark::Closes),
        Change::Member(_) => Some(Mark::ChangesMember),
        Change::Zone { .. } => Some(Mark::SetsZone),
        Change::RemoveZone(..) => Some(Mark::RemovesZone),
        Change::Policy(_) => Some(Mark::ChangesPolicy),
        Change::Role { .. } => Some(Mark::PlansRole),
        Change::Uninvite { .. } => Some(Mark::Uninvites),
        Change::Drain { drains: true, .. } => Some(Mark::BeginsDrain),
        Change::Drain { .. } => Some(Mark::EndsDrain),
        Change::Access { .. } => Some(Mark::Opens),
        Change::Rate { rate: Some(_), .. } => Some(Mark::SetsZoneRate),
        Change::Rate { .. } => Some(Mark::RemovesZoneRate),
        Change::Enforce(Enforcement::On) => Some(Mark::BeginsEnforcement),
        Change::Enforce(_) => Some(Mark::EndsEnforcement),
        Change::ApiKey { .. } => Some(Mark::AddsApiKey),
        Change::SetApiKey { .. } => Some(Mark::ExtendsApiKey),
        Change::RemoveApiKey { .. } => Some(Mark::RemovesApiKey),
        Change::Trust(_) => Some(Mark::Trusts),
        Change::Untrust(_) => Some(Mark::Untrusts),
        Change::SignOut(_) => Some(Mark::SignsOut),
        Change::Allow(_) | Change::AllowSignIns(_) => Some(Mark::Allows),
        Change::Disallow(_) => Some(Mark::Disallows),
        Change::RemoveUser(_) => Some(Mark::RemovesUser),
        Change::Retention(_) => Some(Mark::ChangesRetention),
        Change::Tunnel(_) => Some(Mark::ChangesTunnel),
        // A stop-sign is no command, and `crate::groups` has marks of its own.
        Change::Epoch(_) | Change::Group(_) => None,
    }
}
