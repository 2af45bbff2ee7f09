//! Who waited for locks at a time of day, according to the answers in the log, and whether servers say the
//! same.

use super::intervals::millis_within;
use super::{LogReplay, Selection};
use crate::check::Violations;
use crate::workload::ZONE;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use tenure_core::base::ids::{Slot, TicketId};
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::answer::{Answer, Event, Refusal};
use tenure_core::protocol::claim_outcome::Outcome;
use tenure_core::protocol::command::{Command, CommandId, Operation};
use tenure_core::protocol::key::KeyKind;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::query::Scope;
use tenure_history::Period;

/// Each ticket with the outcomes of its waits that have ended.
pub type Waiters = BTreeMap<TicketId, Vec<Outcome>>;

/// All waits of the log.
#[derive(Debug, Default)]
pub(in crate::check::log_replay) struct PastWaits {
    began: BTreeMap<TicketId, WaitStart>,
    ended: BTreeMap<TicketId, (Slot, Answer)>,
}

#[derive(Debug)]
struct WaitStart {
    slot: Slot,
    parts: LockSet,
    /// A conversion and a claim for any wait for only some of their locks.
    waits_for_all: bool,
}

impl PastWaits {
    pub(super) fn on_entry_applied(
        &mut self,
        slot: Slot,
        events: &[Event],
        commands: &BTreeMap<CommandId, Command>,
    ) {
        for event in events {
            match event {
                Event::Answered {
                    command_id,
                    answer: Answer::Queued { ticket, .. } | Answer::Offered { ticket },
                } => {
                    let command = commands.get(command_id).filter(|it| it.zone == ZONE);
                    let (parts, waits_for_all) = match command.map(|it| &it.operation) {
                        Some(Operation::Acquire(acquire)) => {
                            (acquire.parts.clone(), acquire.any.is_none())
                        }
                        Some(Operation::Convert(convert)) => (convert.parts.clone(), false),
                        _ => continue,
                    };
                    self.began.entry(*ticket).or_insert(WaitStart {
                        slot,
                        parts,
                        waits_for_all,
                    });
                }
                Event::Ended { ticket, answer } => {
                    self.ended.entry(*ticket).or_insert((slot, answer.clone()));
                }
                _ => {}
            }
        }
    }

    fn fits_answer(&self, ticket: TicketId, outcome: Outcome) -> bool {
        match (outcome, self.ended.get(&ticket).map(|(_, answer)| answer)) {
            (Outcome::Unknown | Outcome::Skipped, _) => true,
            (Outcome::Granted, answer) => matches!(answer, Some(Answer::Granted(_))),
            (Outcome::TimedOut, answer) => {
                matches!(answer, Some(Answer::Refused(Refusal::WaitTimeout { .. })))
            }
            (outcome, answer) => {
                outcome.is_failed_wait() && matches!(answer, Some(Answer::Refused(_)))
            }
        }
    }
}

impl LogReplay {
    /// The time that claims waited. It is a range if a claim may have waited only for other locks.
    pub(super) fn waited_millis(
        &self,
        selection: &Selection,
        period: Period,
    ) -> RangeInclusive<u64> {
        let mut least = 0;
        let mut most = 0;
        for (ticket, start) in &self.past_waits.began {
            let end = self.past_waits.ended.get(ticket);
            let end = end.map_or(TimeOfDay::MAX, |(slot, _)| self.entry_times.time_of(*slot));
            let millis = millis_within(self.entry_times.time_of(start.slot)..end, period);
            let awaited = start
                .parts
                .iter()
                .filter(|it| it.key.kind() != KeyKind::Workers);
            let selected = awaited.filter(|it| selection.contains(&it.key)).count();
            if selected > 0 {
                most += millis;
                least += millis * u64::from(start.waits_for_all || selected == start.parts.count());
            }
        }
        least..=most
    }

    /// A server has named the claims that waited for some locks at a time. They must be those of the log,
    /// or some of them if the server says that its answer is incomplete.
    pub fn check_past_waiters(
        &self,
        scope: &Scope,
        time: TimeOfDay,
        told: &Waiters,
        is_complete: bool,
        errors: &mut Violations,
    ) {
        let slot = self.entry_times.last_slot_by(time);
        let waits = &self.past_waits;
        let waited = |ticket: &TicketId| {
            let start = waits.began.get(ticket).filter(|it| it.slot <= slot)?;
            let is_over = waits.ended.get(ticket).is_some_and(|(end, _)| *end <= slot);
            let is_selected = start
                .parts
                .iter()
                .any(|part| scope.contains(part.key.as_bytes()));
            (is_selected && !is_over).then_some(start)
        };
        let describe =
            |ticket: &TicketId| format!("ticket {ticket}, {time:?}, slot {slot}: told {told:?}");
        for (ticket, outcomes) in told {
            errors.check(
                waited(ticket).is_some(),
                "the history names only waiters of that time",
                || describe(ticket),
            );
            let fits = outcomes.iter().all(|it| waits.fits_answer(*ticket, *it));
            errors.check(
                fits,
                "the outcome of a wait is what its client was told",
                || describe(ticket),
            );
        }
        for ticket in waits
            .began
            .keys()
            .filter(|it| waited(it).is_some_and(|it| it.waits_for_all))
        {
            let property = "a complete history names all waiters of that time";
            errors.check(!is_complete || told.contains_key(ticket), property, || {
                describe(ticket)
            });
        }
    }
}
