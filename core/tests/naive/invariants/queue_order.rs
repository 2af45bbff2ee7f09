//! The order of the queue: first come, first served, but each level of priority counts as an
//! arrival one minute earlier. So a claim is never overtaken by one of the same priority, or by one
//! that came nine minutes later.

use super::handover::is_adopted;
use super::{Checked, Ledger, Step, WaitingClaim, ensure, ticket_of};
use core::cmp::Ordering;
use tenure_core::base::ids::{TicketId, ZoneId};
use tenure_core::machine::LockView;
use tenure_core::protocol::answer::{Answer, Event};
use tenure_core::protocol::command::{Command, Operation};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;

const MINUTE: u64 = 60_000_000_000;

/// The arrival of a claim, and its priority.
#[derive(Clone, Copy, Debug)]
pub(super) struct Arrival {
    pub(super) at: u64,
    pub(super) priority: u8,
}

impl Arrival {
    /// The arrival after the priority is taken into account.
    pub(super) fn effective_time(self) -> i128 {
        i128::from(self.at) - i128::from(self.priority) * i128::from(MINUTE)
    }

    /// Whether a later claim is served before an earlier one.
    fn overtakes(self, earlier: Self) -> bool {
        self.effective_time() < earlier.effective_time()
    }
}

impl WaitingClaim {
    /// Whether a claim is ahead of another: first those with an offer, then conversions, then the
    /// others, then those whose clients are gone, and last those that a taint blocks.
    pub(super) fn is_ahead_of(&self, other: &Self) -> bool {
        let kind = |one: &Self| {
            let waits = !one.offered && one.converts.is_none();
            let is_aside = one.callers.are_away || one.is_blocked;
            (one.is_blocked, is_aside, !one.offered, waits)
        };
        let turn = |one: &Self| (one.arrival.effective_time(), one.id);
        match kind(self).cmp(&kind(other)) {
            Ordering::Less => true,
            // Neither waits for the other, and their order is not promised.
            Ordering::Equal if self.offered => true,
            Ordering::Greater => false,
            Ordering::Equal => turn(self) < turn(other),
        }
    }
}

impl Ledger {
    /// The arrival of the nth waiting claim, the latest first.
    pub(crate) fn arrival_time(&self, nth: usize) -> Option<u64> {
        let last = self.waiting.iter().rev().nth(nth);
        last.map(|waiting| waiting.arrival.at)
    }

    pub(super) fn check_queue_order(&self, zone: ZoneId, lock: &LockView) -> Checked {
        let line = lock.waiters.iter().map(|waiter| {
            let mut all = self.waiting.iter();
            let one = all.find(|one| one.zone == zone && one.id == waiter.ticket);
            one.filter(|one| one.arrival.priority == waiter.priority)
        });
        let line: Option<Vec<&WaitingClaim>> = line.collect();
        let in_order =
            |line: Vec<&WaitingClaim>| line.is_sorted_by(|one, next| one.is_ahead_of(next));
        ensure(line.is_some_and(in_order), "a line keeps its order", || {
            format!("{lock:?}")
        })
    }

    /// Checks the reported positions: the number of claims ahead plus one, in the shortest queue if
    /// any lock is enough.
    pub(super) fn check_positions(&self, step: &Step<'_>) -> Checked {
        // A claim that is over is counted until an entry has room for its end.
        if !step.settled {
            return Ok(());
        }
        for (zone, id, ticket) in &step.after.tickets {
            let mut all = self.waiting.iter();
            let own = all.find(|one| one.zone == *zone && one.id == *id);
            let before = own.and_then(|own| {
                own.count_ahead(|key| {
                    let lock = step.after.lock(*zone, key);
                    let mut waiters = lock.into_iter().flat_map(|lock| &lock.waiters);
                    waiters.position(|waiter| waiter.ticket == *id)
                })
            });
            let exact = before.is_some_and(|before| before as u64 + 1 == ticket.position);
            ensure(exact, "a position is how many are before", || {
                format!("{id}: {ticket:?}, and {before:?} are before")
            })?;
        }
        Ok(())
    }

    /// Checks that only claims with a right to it went ahead of a waiting claim: those with a
    /// higher priority that came little later, conversions (unless it is one itself), and those
    /// that a holder chose.
    pub(super) fn check_no_overtaking(
        &self,
        step: &Step<'_>,
        zone: ZoneId,
        lock: &LockView,
    ) -> Checked {
        let before = step.before.wait_queue(zone, &lock.key);
        let after = step.after.wait_queue(zone, &lock.key);
        let stays = |id: &TicketId| after.contains(id) && self.has_kept_turn(step, zone, *id);
        let Some(at) = before.iter().position(stays) else {
            return Ok(());
        };
        let (ahead, first) = (&before[..at], before[at]);
        let mut all = self.waiting.iter();
        let passed = all.find(|one| one.zone == zone && one.id == first);
        let passed = passed.expect("it waits");
        for event in step.events {
            let (who, served) = match event {
                Event::Ended {
                    ticket,
                    answer: Answer::Granted(grant),
                } => (Some(*ticket), Some(grant)),
                Event::Answered {
                    answer: Answer::Granted(grant),
                    ..
                } if !grant.replayed => (ticket_of(step, grant.zone, grant.fence), Some(grant)),
                Event::Offered { ticket } => (Some(*ticket), None),
                _ => continue,
            };
            let entered = served.is_some_and(|grant| grant.entered > 1);
            let offered =
                who.is_some_and(|who| step.before.ticket(zone, who).is_some_and(|t| t.offered));
            let change = match served {
                Some(grant) if grant.zone != zone || is_adopted(step, zone, grant.fence) => {
                    continue;
                }
                Some(grant) => self.applied_conversion(zone, grant.fence),
                None => who.and_then(|who| self.requested_conversion(zone, who)),
            };
            let here = match (change, served) {
                (Some(requested), _) => {
                    passed.converts.is_some() && requested.of(&lock.key).is_some()
                }
                (None, Some(grant)) => grant.parts.of(&lock.key).is_some(),
                (None, None) => who.is_some_and(|who| {
                    let view = step.after.ticket(zone, who);
                    // A taint may have withdrawn the offer, which was for another lock.
                    let view = view.filter(|view| view.offered || !self.review.concerns(who));
                    view.is_some_and(|view| view.parts.of(&lock.key).is_some())
                }),
            };
            let is_new_arrival = new_claim_priority(step, event, who).is_some_and(|priority| {
                let at = self.now;
                passed.converts.is_none() && Arrival { at, priority }.overtakes(passed.arrival)
            });
            let chosen = who.is_some_and(|who| self.was_transferred_to(zone, who, &lock.key));
            let ahead = who.is_some_and(|who| ahead.contains(&who));
            let has_returned = who.is_some_and(|who| {
                may_have_client_again(step, zone, event, who)
                    || self.review.returns_ahead_of(who, passed)
            });
            let fair =
                !here || has_returned || entered || offered || ahead || is_new_arrival || chosen;
            ensure(fair, "no claim overtakes", || {
                format!("{event:?} before {first} of {}", lock.key)
            })?;
        }
        Ok(())
    }

    /// Whether neither its client nor a taint set a claim aside during this entry.
    fn has_kept_turn(&self, step: &Step<'_>, zone: ZoneId, id: TicketId) -> bool {
        let is_blocked = step.after.ticket(zone, id).is_some_and(|it| it.is_tainted);
        Self::was_present(step, zone, id) && !is_blocked && !self.review.concerns(id)
    }

    /// The requested modes, if a ticket converts a grant.
    fn requested_conversion(&self, zone: ZoneId, ticket: TicketId) -> Option<&LockSet> {
        let mut all = self.waiting.iter();
        let found = all.find(|one| one.zone == zone && one.id == ticket)?;
        found.converts.map(|_| &found.parts)
    }

    /// Whether a holder of this lock transferred it to this ticket.
    fn was_transferred_to(&self, zone: ZoneId, ticket: TicketId, key: &Key) -> bool {
        let mut all = self.chosen.iter();
        all.any(|(of, to, parts)| (*of, *to) == (zone, ticket) && parts.of(key).is_some())
    }
}

/// Whether a claim that an event serves may have been passed over before.
fn may_have_client_again(step: &Step<'_>, zone: ZoneId, event: &Event, who: TicketId) -> bool {
    let was = step.before.ticket(zone, who);
    let passed = |event: &Event| matches!(event, Event::PassedOver { ticket } if *ticket == who);
    // Reads do not show a claim whose offer is over, until an entry has room for it.
    let was_hidden = was.is_none() && new_claim_priority(step, event, Some(who)).is_none();
    was_hidden || was.is_some_and(|was| was.passed_over) || step.events.iter().any(passed)
}

/// The priority of a claim that is served in the entry in which it came, at once or after it was
/// queued.
fn new_claim_priority(step: &Step<'_>, event: &Event, who: Option<TicketId>) -> Option<u8> {
    let command_priority = |event: &Event| match event {
        Event::Answered { command_id, .. } => priority_of(super::command_of(step, *command_id)?),
        _ => None,
    };
    let Some(who) = who else {
        return command_priority(event);
    };
    let mut all = step.events.iter();
    let queued = all.find(|event| match event {
        Event::Answered {
            answer: Answer::Queued { ticket, .. },
            ..
        } => *ticket == who,
        _ => false,
    });
    command_priority(queued?)
}

const fn priority_of(command: &Command) -> Option<u8> {
    match &command.operation {
        Operation::Acquire(claim) => Some(claim.priority),
        _ => None,
    }
}
