//! Names for what happens to pools, edits of tags and long leases, so that a test can check that each occurs.

use crate::invariants::Step;
use crate::model::commands::answer_name;
use std::collections::BTreeMap;
use tenure_core::base::ids::{TicketId, ZoneId};
use tenure_core::base::limits::TTL_MS_MAX;
use tenure_core::machine::TicketView;
use tenure_core::protocol::answer::{Answer, Event, Grant};
use tenure_core::protocol::command::{Acquire, Command, Operation, RetryIdentity};
use tenure_core::protocol::lock_set::Part;

pub(crate) const SHARING_CASES: &[&str] = &[
    "edit of a lock's labels: edited",
    "edit of a lock's taints: edited",
    "edit of a lock's taints: refused: invalid",
    "edit of a lock's taints: refused: quota of cards",
    "edit of a lock's taints: refused: quota of tags",
    "edit of a prefix's labels: refused: invalid",
    "edit of a prefix's taints: edited",
    "extension: offered",
    "extension: refused: no-such-ticket",
    "long lease: granted",
    "long lease: renewed",
    "long lease: renewed: revoked",
    "long lease: revoked",
    "new count: granted",
    "new count: queued",
    "new count: refused: held",
    "new count: refused: invalid",
    "new count: refused: owned",
    "new count: refused: tainted",
    "offered count: granted",
    "offered count: is passed over",
    "offered count: is set aside",
    "offered count: joins queues",
    "offered named: refused: tainted",
    "owned candidate: granted",
    "owned candidate: queued",
    "owned candidate: refused: owned",
    "passed-over count: joins queues",
    "passed-over named: refused: tainted",
    "retry that adds a search: queued",
    "retry that adds a search: replayed",
    "retry with another count: refused: request-id-reused",
    "retry with another search: refused: request-id-reused",
    "retry with other candidates: queued",
    "retry with other candidates: replayed",
    "set-aside count: returns",
    "set-aside named: refused: tainted",
    "transfer to a count: handed on",
    "transfer to a count: refused: held",
    "transfer to a count: refused: tainted",
    "waiting any: gets a repaired lock before another",
    "waiting any: is set aside",
    "waiting any: refused: owned",
    "waiting count: gets a repaired lock before another",
    "waiting count: granted",
    "waiting count: holds back a free lock",
    "waiting count: is set aside",
    "waiting count: joins queues",
    "waiting count: leaves queues",
    "waiting named: is set aside",
    "waiting named: refused: tainted",
];

/// The claims of a history, as far as the names depend on them.
#[derive(Default)]
pub(crate) struct SharingCases {
    queued: BTreeMap<TicketId, Acquire>,
    first_attempts: Vec<(RetryIdentity, Acquire)>,
}

impl SharingCases {
    pub(crate) fn of_entry(&mut self, step: &Step<'_>) -> Vec<String> {
        let mut cases = Vec::new();
        for event in step.events {
            if let Event::Answered { answer, .. } = event
                && let Some(command) = step.input.command_of(event)
            {
                let long = is_long_lease(answer).then_some("long lease");
                let kinds = self.request_kinds(step, command).into_iter().chain(long);
                cases.extend(kinds.map(|kind| format!("{kind}: {}", answer_name(answer))));
                if let (Operation::Acquire(claim), Answer::Queued { ticket, .. }) =
                    (&command.operation, answer)
                {
                    self.queued.insert(*ticket, claim.clone());
                }
            }
        }
        for (zone, id, before) in &step.before.tickets {
            if let Some(claim) = self.queued.get(id)
                && let Some(change) = change_of(step, *zone, *id, before)
            {
                cases.push(format!("{} {}: {change}", state_of(before), kind_of(claim)));
            }
        }
        cases
    }

    fn request_kinds(&mut self, step: &Step<'_>, command: &Command) -> Vec<&'static str> {
        match &command.operation {
            Operation::Acquire(claim) if claim.any.is_some() => {
                self.pool_claim_kinds(step, command, claim)
            }
            Operation::Transfer { to, .. } if self.queued.get(to).is_some_and(has_count) => {
                vec!["transfer to a count"]
            }
            Operation::ExtendOffer { .. } => vec!["extension"],
            Operation::EditTags { edit } => match (edit.key().path_prefix(), edit.is_of_taints()) {
                (None, false) => vec!["edit of a lock's labels"],
                (None, true) => vec!["edit of a lock's taints"],
                (Some(_), false) => vec!["edit of a prefix's labels"],
                (Some(_), true) => vec!["edit of a prefix's taints"],
            },
            _ => Vec::new(),
        }
    }

    fn pool_claim_kinds(
        &mut self,
        step: &Step<'_>,
        command: &Command,
        claim: &Acquire,
    ) -> Vec<&'static str> {
        if let Some((_, first)) = self
            .first_attempts
            .iter()
            .find(|(of, _)| *of == command.client)
        {
            return vec![retry_kind(first, claim)];
        }
        if command.client != RetryIdentity::None {
            self.first_attempts.push((command.client, claim.clone()));
        }
        let locks = claim
            .parts
            .iter()
            .filter_map(|it| step.before.lock(command.zone, &it.key));
        let mut holders = locks.flat_map(|lock| &lock.holders);
        let is_owned = holders.any(|it| Some(&it.owner) == claim.owner.as_ref());
        let kinds = [
            has_count(claim).then_some("new count"),
            is_owned.then_some("owned candidate"),
        ];
        kinds.into_iter().flatten().collect()
    }
}

fn retry_kind(first: &Acquire, again: &Acquire) -> &'static str {
    match (first.search_hash, again.search_hash) {
        _ if first.wanted_count() != again.wanted_count() => "retry with another count",
        (None, Some(_)) => "retry that adds a search",
        (Some(old), Some(new)) if old != new => "retry with another search",
        (Some(_), Some(_)) if first.parts.iter().ne(again.parts.iter()) => {
            "retry with other candidates"
        }
        _ => "retry",
    }
}

const fn is_long_lease(answer: &Answer) -> bool {
    matches!(answer, Answer::Granted(Grant { remaining_ms: Some(ms), .. })
        | Answer::Renewed { ttl_ms: ms, .. }
        | Answer::Forced { remaining_ms: Some(ms), .. } if *ms > TTL_MS_MAX)
}

fn has_count(claim: &Acquire) -> bool {
    claim.wanted_count() > 1
}

fn kind_of(claim: &Acquire) -> &'static str {
    match claim.any {
        None => "named",
        Some(_) if has_count(claim) => "count",
        Some(_) => "any",
    }
}

const fn state_of(ticket: &TicketView) -> &'static str {
    match ticket {
        TicketView { offered: true, .. } => "offered",
        TicketView {
            passed_over: true, ..
        } => "passed-over",
        TicketView {
            is_tainted: true, ..
        } => "set-aside",
        _ => "waiting",
    }
}

/// What an entry has done to a claim that waited before it.
fn change_of(
    step: &Step<'_>,
    zone: ZoneId,
    id: TicketId,
    before: &TicketView,
) -> Option<&'static str> {
    let Some(after) = step.after.ticket(zone, id) else {
        return step.events.iter().find_map(|event| match event {
            Event::Ended { ticket, answer } if *ticket == id => Some(answer_name(answer)),
            _ => None,
        });
    };
    let is_new_and_contended = |part: &Part| {
        before.parts.of(&part.key).is_none() && !step.after.wait_queue(zone, &part.key).is_empty()
    };
    let is_held_back = |part: &Part| {
        step.after.lock(zone, &part.key).is_some_and(|lock| {
            lock.holders.is_empty()
                && lock.delays.is_empty()
                && matches!(&lock.waiters[..], [first, next, ..] if first.ticket == id && !next.is_tainted)
        })
    };
    if after.offered {
        return after
            .parts
            .iter()
            .any(is_new_and_contended)
            .then_some("gets a repaired lock before another");
    }
    Some(match (before.is_tainted, after.is_tainted) {
        (false, true) => "is set aside",
        (true, false) => "returns",
        _ if after.passed_over => "is passed over",
        _ if after.parts.count() < before.parts.count() => "leaves queues",
        _ if after.parts.count() > before.parts.count() => "joins queues",
        _ if after.parts.iter().any(is_held_back) => "holds back a free lock",
        _ => return None,
    })
}
