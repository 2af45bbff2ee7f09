//! Names for what a change of taints does to waiting claims, so that a test can check that each occurs.
//! No event tells of it.

use crate::invariants::Step;
use crate::model::taints::write_of;
use tenure_core::base::ids::{TicketId, ZoneId};
use tenure_core::machine::TicketView;
use tenure_core::protocol::answer::{Answer, Event};
use tenure_core::protocol::command::Operation;

pub(crate) const TAINT_CASES: &[&str] = &[
    "taint of a lock: a claim for any leaves a queue",
    "taint of a lock: a claim for any rejoins a queue",
    "taint of a lock: a claim is set aside",
    "taint of a lock: a claim returns",
    "taint of a lock: a claim returns and goes last",
    "taint of a lock: a claim returns and is served",
    "taint of a lock: a claim without a client is set aside",
    "taint of a lock: an offer is withdrawn",
    "taint of a prefix: a claim for any leaves a queue",
    "taint of a prefix: a claim for any rejoins a queue",
    "taint of a prefix: a claim is set aside",
    "taint of a prefix: a claim returns",
    "taint of a prefix: a claim returns and is served",
    "taint of a prefix: an offer is withdrawn",
];

/// The cases of an entry whose only command writes taints.
pub(crate) fn taint_cases(step: &Step<'_>) -> Vec<String> {
    let [command] = step.input.commands.as_slice() else {
        return Vec::new();
    };
    if write_of(&command.operation).is_none_or(|write| write.taints.is_none()) {
        return Vec::new();
    }
    let target = match command.operation {
        Operation::TaintPrefix { .. } => "a prefix",
        _ => "a lock",
    };
    let tickets = step.before.tickets.iter();
    tickets
        .filter_map(|(zone, id, before)| case_of(step, *zone, *id, before))
        .map(|case| format!("taint of {target}: {case}"))
        .collect()
}

fn case_of(
    step: &Step<'_>,
    zone: ZoneId,
    id: TicketId,
    before: &TicketView,
) -> Option<&'static str> {
    let is_served = step.events.iter().any(|event| {
        matches!(event, Event::Offered { ticket }
            | Event::Ended { ticket, answer: Answer::Granted(_) } if *ticket == id)
    });
    if is_served {
        return before.is_tainted.then_some("a claim returns and is served");
    }
    let after = step.after.ticket(zone, id)?;
    let was_waiting = !before.offered && !before.passed_over;
    Some(match (before.is_tainted, after.is_tainted) {
        (false, true) if before.offered => "an offer is withdrawn",
        (false, true) if before.passed_over => "a claim without a client is set aside",
        (false, true) => "a claim is set aside",
        (true, false) if step.after.moved_last.contains(&id) => "a claim returns and goes last",
        (true, false) => "a claim returns",
        _ if !was_waiting => return None,
        _ if after.parts.count() < before.parts.count() => "a claim for any leaves a queue",
        _ if after.parts.count() > before.parts.count() => "a claim for any rejoins a queue",
        _ => return None,
    })
}
