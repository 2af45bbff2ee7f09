//! Dry runs: a dry run changes nothing, and its forecast is what the log would have done at that
//! moment.

use super::super::Violations;
use super::LogReplay;
use crate::run::coverage::{Mark, Marks};
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{Seed, Slot, TicketId};
use tenure_core::entry::{Entry, EntryKind};
use tenure_core::machine::Machine;
use tenure_core::machine::snapshot::{SnapshotRestorer, SnapshotSlice};
use tenure_core::protocol::answer::{Answer, Event, Refusal, Table};
use tenure_core::protocol::command::{Command, Operation};
use tenure_core::protocol::log_codec;
use tenure_core::query::DryRun;

/// No search for a channel needs more entries. A take that may not wait is proposed again in each, as a
/// server does.
const PROPOSALS_MAX: usize = 1_000;

impl LogReplay {
    /// A client asks for a dry run, under a name that no request has.
    pub fn on_dry_run_requested(&mut self, command: &Command) {
        self.dedup.on_dry_run_requested(command);
    }

    /// A server forecasts the answer to a command after `slot`. If that is the last slot, a copy of
    /// the checkers' machine tries the command.
    pub fn on_dry_run_answered(
        &mut self,
        slot: Slot,
        command: &Command,
        outcome: &DryRun,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        marks.hit(Mark::Foretold);
        // An overdue grant that is not swept yet blocks a dry run, but not a command.
        let mut due = self.machine.next_deadline().into_iter();
        if slot != self.applied_slot() || due.any(|due| due <= self.stamp) {
            return;
        }
        // A server drops the selector of a claim that arrives before level 6.
        let has_selector =
            matches!(&command.operation, Operation::Acquire(claim) if claim.pool.is_some());
        if has_selector && self.first_level() < Level::VERSION_0_5 {
            return;
        }
        let answer = self.apply_to_machine_copy(command);
        let is_valid = answer
            .as_ref()
            .is_some_and(|it| is_same_outcome(command, outcome, it));
        marks.hit(Mark::ForetoldAndTried);
        errors.check(is_valid, "what is foretold is what would happen", || {
            format!("{command:?} at {slot}: {outcome:?}, and then {answer:?}")
        });
    }

    fn apply_to_machine_copy(&mut self, command: &Command) -> Option<Answer> {
        self.machine.begin_snapshot();
        let mut chunks = Vec::new();
        let id = loop {
            match self.machine.write_snapshot_slice(usize::MAX)? {
                SnapshotSlice::More => {}
                SnapshotSlice::Chunk { bytes, .. } => chunks.push(bytes),
                SnapshotSlice::Done { id, .. } => break id,
            }
        };
        let mut restore = SnapshotRestorer::new(id, self.limits, Seed::default());
        for chunk in &chunks {
            restore.read_chunk(chunk).ok()?;
        }
        let mut copy = restore.finish().ok()?;
        let mut command = command.clone();
        let mut answers = (0..PROPOSALS_MAX).map(|_| {
            let entry = Entry::new(EntryKind::Batch, self.stamp, &[log_codec::encode(&command)]);
            command.command_id.seq += 1;
            let mut events = Vec::new();
            copy.apply(copy.applied().next(), &entry, &mut events);
            events.into_iter().find_map(|event| match event {
                Event::Answered { answer, .. } => Some(answer),
                _ => None,
            })
        });
        // A claim that names a device which its user has just lost stays outdated until a server checks it again.
        let outdated = Some(Answer::Refused(Refusal::Outdated));
        let answer = answers.find(|answer| *answer != outdated);
        let answer = answer.unwrap_or(outdated)?;
        let is_take =
            matches!(&command.operation, Operation::Acquire(it) if it.parts.is_for_item());
        match answer {
            Answer::Queued { ticket, .. } if is_take => {
                finish_search(&mut copy, ticket).or(Some(answer))
            }
            _ => Some(answer),
        }
    }
}

/// A take that may wait joins the workers while its search is unfinished. Returns what it has got when
/// the search is over, with no time passing; `None` if it still waits.
fn finish_search(machine: &mut Machine, take: TicketId) -> Option<Answer> {
    let entry = Entry::new(EntryKind::Noop, machine.stamp(), &[]);
    let mut events = Vec::new();
    for _ in 0..PROPOSALS_MAX {
        if machine.unfinished_work().next().is_none() {
            break;
        }
        machine.apply(machine.applied().next(), &entry, &mut events);
    }
    events.into_iter().find_map(|event| match event {
        Event::Offered { ticket } if ticket == take => Some(Answer::Offered { ticket }),
        Event::Ended { ticket, answer } if ticket == take => Some(answer),
        _ => None,
    })
}

fn is_same_outcome(command: &Command, outcome: &DryRun, answer: &Answer) -> bool {
    let is_refused = |predicted: &Refusal| match answer {
        Answer::Refused(actual) => {
            std::mem::discriminant(predicted) == std::mem::discriminant(actual)
        }
        _ => false,
    };
    match (outcome, answer) {
        // A dry run ignores whether there is room to remember the answer.
        (
            _,
            Answer::Refused(
                Refusal::SessionBusy
                | Refusal::Forgotten
                | Refusal::Quota {
                    what: Table::Answers,
                },
            ),
        ) => true,
        (DryRun::Fail(predicted), _) => is_refused(predicted),
        (
            DryRun::Get(_),
            Answer::Granted(_) | Answer::Offered { .. } | Answer::Converted { .. },
        )
        | (DryRun::Wait { .. }, Answer::Queued { .. } | Answer::BookingQueued { .. }) => true,
        (DryRun::Do { .. }, Answer::Granted(_)) => {
            matches!(command.operation, Operation::Adopt { .. })
        }
        (DryRun::Do { .. }, answer) => {
            !matches!(answer, Answer::Refused(_) | Answer::Queued { .. })
        }
        (DryRun::Get(_) | DryRun::Wait { .. }, _) => false,
    }
}
