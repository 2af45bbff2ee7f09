//! Commands that change a lock or session without claiming or releasing it.

use super::super::Violations;
use super::{AnsweredCommand, LogReplay};
use crate::run::coverage::{Mark, Marks};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::Operation;

impl LogReplay {
    /// An operator changed a lock or session, or a client wrote metadata on a lock.
    pub(super) fn on_lock_update_answered(
        &mut self,
        case: &AnsweredCommand<'_>,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        let command = case.command;
        match (case.answer, &command.operation) {
            (Answer::Written { version }, Operation::Write(write)) => {
                marks.hit(Mark::Written);
                self.on_metadata_written(command, write, *version, errors);
            }
            (Answer::Written { version }, Operation::TaintPrefix { prefix, .. }) => {
                marks.hit_if(!command.principal.is_empty(), Mark::PrefixTaintedByUser);
                let slot = self.applied_slot().next();
                self.metadata.record(slot, command.zone, prefix, *version);
            }
            (Answer::TagsEdited { version, old, new }, Operation::EditTags { edit }) => {
                let slot = self.applied_slot().next();
                self.metadata
                    .record(slot, command.zone, edit.key(), *version);
                self.on_tags_edited(command, edit, old, new, errors, marks);
            }
            (Answer::Passed { gate }, Operation::Pass { key, fence }) => {
                self.on_min_fence_changed(command.zone, key, *fence, *gate, errors);
            }
            (Answer::Resized { capacity }, Operation::Resize { key, .. }) => {
                marks.hit(Mark::Resized);
                self.locks.on_resized(command.zone, key, *capacity);
            }
            (Answer::Forced { hard: true, .. }, Operation::Force(force))
                if self
                    .locks
                    .end_min_hold_time(command.zone, force.fence, case.stamp) =>
            {
                marks.hit(Mark::MinHoldTimeForced);
            }
            (Answer::Forced { fence, hard, .. }, Operation::Force(force)) => {
                marks.hit_if(*hard, Mark::Forced);
                self.on_force_answered(command.zone, force, *fence, *hard, errors);
            }
            (Answer::Killed { session, .. }, Operation::Kill(kill)) => {
                marks.hit(Mark::Killed);
                self.on_kill_answered(kill, *session, errors);
            }
            (answer, operation) => errors.record(
                "an answer is one to what was asked",
                format!("{operation:?}: {answer:?}"),
            ),
        }
    }
}
