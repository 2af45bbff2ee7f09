//! Compares the effects of commands with what their clients were told.

use crate::check::Violations;
use crate::check::log_replay::{AnsweredCommand, LogReplay};
use tenure_core::protocol::answer::Answer;

impl LogReplay {
    /// A command was answered. If it took effect, its client must not have been told that it would
    /// not.
    pub(in crate::check::log_replay) fn check_effect_allowed(
        &mut self,
        case: &AnsweredCommand<'_>,
        errors: &mut Violations,
    ) {
        let did_something = match case.answer {
            Answer::Refused(_) | Answer::Offered { .. } => false,
            Answer::Granted(grant) => !grant.replayed,
            Answer::Queued { ticket, .. } | Answer::BookingQueued { ticket, .. } => {
                !self.tickets.contains_key(ticket)
            }
            Answer::Released { already, .. } => !already,
            _ => true,
        };
        if did_something {
            self.not_applied.on_command_applied(case.command, errors);
            self.deadlines
                .on_command_applied(case.command, case.stamp, errors);
        }
    }
}
