//! Grants and waiting claims, as commands and events tell them. A command takes effect before the events
//! that it causes, except that a new claim is judged after them.

mod claims;
mod grant_checks;
mod item_accounting;
mod rates;
mod state_checks;
mod withdrawals;

use super::items::Items;
use super::limits::{Need, Rules};
use super::{MS, Pace, ZONE};
use crate::input::Input;
use crate::invariants::{Checked, ensure};
use crate::model::tag_edits::{answered_write, taints_named_by};
use crate::run::{Coverage, check_same};
use claims::{Claim, Worker};
use item_accounting::Accounts;
use rates::SpentPermits;
use tenure_core::base::ids::{Fence, ItemId, SessionId};
use tenure_core::machine::Machine;
use tenure_core::protocol::answer::{Answer, Event, Loss, Refusal};
use tenure_core::protocol::command::{Command, Operation};
use tenure_core::protocol::key::Key;
use tenure_core::query::ItemView;

/// What a claim is offered or granted.
#[derive(Clone, Debug, Default)]
struct Allocation {
    needs: Vec<Need>,
    channel: Option<Key>,
}

#[derive(Debug)]
struct LiveGrant {
    fence: Fence,
    share: Allocation,
    session: Option<SessionId>,
    delay_ms: u64,
    /// When its locks are free, if the grant has ended.
    free_from: Option<u64>,
}

/// A worker, and the channel that its round robin gave it.
type Turn = (Worker, Key);

pub(super) struct Ledger {
    pace: Pace,
    now: u64,
    rules: Rules,
    /// Only at a calm pace.
    items: Items,
    accounts: Accounts,
    /// The locks, channels and prefixes that have the taint.
    tainted: Vec<Key>,
    /// Those on which it was set by name.
    tainted_by_name: Vec<Key>,
    held: Vec<LiveGrant>,
    spent: Vec<SpentPermits>,
    waiting: Vec<Claim>,
    /// For each channel that the round robin of a worker took, those that it could have taken at each of its turns since.
    overdue: Vec<(Turn, Option<Vec<Key>>)>,
    /// Whether the present events have a single cause, so that the order among claims and channels is known.
    is_in_order: bool,
    coverage: Coverage,
}

impl Ledger {
    pub(super) fn new(pace: Pace) -> Self {
        Self {
            pace,
            now: 0,
            rules: Rules::new(pace.limits().rules),
            items: Items::new(pace.limits().queue_items),
            accounts: Accounts::default(),
            tainted: Vec::new(),
            tainted_by_name: Vec::new(),
            held: Vec::new(),
            spent: Vec::new(),
            waiting: Vec::new(),
            overdue: Vec::new(),
            is_in_order: false,
            coverage: Coverage::new(),
        }
    }

    pub(super) fn count_coverage(&mut self, case: &str) {
        *self.coverage.entry(case.to_owned()).or_default() += 1;
    }

    pub(super) fn into_coverage(self) -> Coverage {
        self.coverage
    }

    /// Follows an entry. `machine` and `items` show the state after it.
    pub(super) fn check(
        &mut self,
        input: &Input,
        events: &[Event],
        machine: &Machine,
        items: &[ItemView],
    ) -> Checked {
        let now = machine.stamp().as_nanos();
        self.now = now;
        self.items.advance_to(now);
        self.held
            .retain(|held| held.free_from.is_none_or(|from| from > now));
        self.return_spent_permits();
        let mut rest = events;
        while !rest.is_empty() {
            let count = rest.iter().take_while(|it| input.command_of(it).is_none());
            let count = count.count();
            let answered = rest.get(count).and_then(|event| match event {
                Event::Answered { answer, .. } => input.command_of(event).zip(Some(answer)),
                _ => None,
            });
            let has_one_cause = answered.is_some_and(|(command, _)| has_one_effect(command));
            self.is_in_order = self.pace == Pace::Calm && has_one_cause;
            answered.map_or(Ok(()), |(command, answer)| {
                if let Operation::Confirm { ticket } = command.operation {
                    self.on_confirm(ticket, answer, &rest[..count], machine)?;
                }
                self.apply_command(command, answer)
            })?;
            (0..count).try_for_each(|at| self.on_events(&rest[at..], machine))?;
            answered.map_or(Ok(()), |(command, answer)| {
                self.on_claim_answered(command, answer)
            })?;
            rest = rest.get(count + 1..).unwrap_or_default();
        }
        for claim in &mut self.waiting {
            let view = machine.ticket_view(ZONE, claim.ticket());
            claim.set_away(view.is_none_or(|view| view.passed_over));
        }
        self.record_withdrawn_offers(machine)?;
        self.check_state(machine, items)
    }

    /// Applies a command, unless it is a claim or its effect comes as an event.
    fn apply_command(&mut self, command: &Command, answer: &Answer) -> Checked {
        if let Answer::Refused(Refusal::Outdated | Refusal::ZoneClosed) = answer {
            return Ok(());
        }
        let operation = &command.operation;
        let expected = match operation {
            Operation::SetLimit { name, group, max } => {
                Some(self.rules.set(name, group, *max, None))
            }
            Operation::SetRateLimit {
                name,
                group,
                max,
                period_ms,
            } => Some(self.rules.set(name, group, *max, Some(*period_ms))),
            Operation::RemoveLimit { name } => Some(self.rules.remove(name)),
            _ if self.pace == Pace::Calm => self.apply_item_command(operation, answer),
            _ => None,
        };
        if let Some(expected) = expected {
            let expected = expected.unwrap_or_else(Answer::Refused);
            check_same("the model answers the same", &expected, answer)?;
        }
        match (operation, answer) {
            (_, Answer::Refused(_) | Answer::Released { already: true, .. }) => {}
            (Operation::Release { fence, .. }, _) => self.release(*fence)?,
            (Operation::Complete { fence, .. } | Operation::FailAttempt { fence, .. }, _) => {
                let held = self.held.iter().find(|held| held.fence == *fence);
                let channel = held.and_then(|held| held.share.channel.as_ref());
                self.accounts.on_worker_report(channel, answer)?;
                self.release(*fence)?;
            }
            (Operation::CloseSession { session }, _) => {
                let own = self.held.iter().filter(|it| it.session == Some(*session));
                let own = own.filter(|held| held.free_from.is_none());
                let own: Vec<Fence> = own.map(|held| held.fence).collect();
                own.into_iter().try_for_each(|fence| self.release(fence))?;
            }
            (Operation::Adopt { fence, .. }, Answer::Granted(grant)) => {
                self.adopt(*fence, grant.fence)?;
            }
            (
                Operation::Write(_) | Operation::TaintPrefix { .. } | Operation::EditTags { .. },
                _,
            ) => {
                let write = answered_write(operation, answer).expect("it writes");
                let has_taint = write.taints.as_ref().is_some_and(|it| !it.is_empty());
                self.on_taints_written(&write.key, has_taint);
                if !taints_named_by(operation).is_empty() {
                    self.tainted_by_name.push(write.key);
                }
            }
            _ => self.accounts.on_answer(operation, answer, self.now)?,
        }
        Ok(())
    }

    /// Applies a command for items, and returns the model's answer.
    fn apply_item_command(
        &mut self,
        to: &Operation,
        reported: &Answer,
    ) -> Option<Result<Answer, Refusal>> {
        let is_held = |fence: &Fence| {
            let mut all = self.held.iter();
            all.any(|held| held.fence == *fence && held.free_from.is_none())
        };
        Some(match (to, reported) {
            (Operation::Push { .. }, Answer::Pushed { item, .. }) => self.items.push(to, *item),
            (Operation::Push { .. }, _) => self.items.push(to, ItemId::default()),
            (Operation::Complete { fence, .. } | Operation::FailAttempt { fence, .. }, _)
                if !is_held(fence) =>
            {
                Err(Refusal::NotHeld)
            }
            (Operation::Complete { fence, .. }, _) => self.items.complete(*fence),
            (Operation::FailAttempt { fence, .. }, _) => self.items.put_back(*fence, Some("")),
            (Operation::RetryItem { item, .. } | Operation::DropItem { item, .. }, _) => {
                let offers = self.waiting.iter().filter_map(Claim::offer);
                let offered: Vec<&Key> = offers.filter_map(|it| it.channel.as_ref()).collect();
                let retries = matches!(to, Operation::RetryItem { .. });
                self.items.retry_or_drop(*item, retries, &offered)
            }
            _ => return None,
        })
    }

    /// The new grant has the permits of the old one, and spends no rate again.
    fn adopt(&mut self, old: Fence, new: Fence) -> Checked {
        let is_held = |held: &&mut LiveGrant| held.fence == old && held.free_from.is_none();
        let found = self.held.iter_mut().find(is_held);
        let was_held = found.map(|held| held.fence = new);
        if self.spent.iter().any(|spent| spent.fence == old) {
            self.count_coverage("a grant is adopted within the period of its rate");
        }
        ensure(was_held.is_some(), "only what is held is adopted", || {
            old.to_string()
        })
    }

    fn release(&mut self, fence: Fence) -> Checked {
        let is_held = |held: &&mut LiveGrant| held.fence == fence && held.free_from.is_none();
        let found = self.held.iter_mut().find(is_held);
        let was_held = found.map(|held| held.free_from = Some(self.now));
        ensure(was_held.is_some(), "a grant ends once", || {
            fence.to_string()
        })?;
        // Most grants have no item, or have reported on it.
        drop(self.items.put_back(fence, None));
        Ok(())
    }

    /// Follows the first of these events.
    fn on_events(&mut self, events: &[Event], machine: &Machine) -> Checked {
        match &events[0] {
            Event::Lost { fence, loss, .. } => {
                for held in self.held.iter_mut().filter(|held| held.fence == *fence) {
                    held.free_from = Some(self.now + held.delay_ms * MS);
                }
                let reason = match loss {
                    Loss::Expired => "the worker's lease expired",
                    Loss::Forced(_) => "an operator force-unlocked the channel",
                    Loss::Killed => "an operator ended the worker's session",
                };
                drop(self.items.put_back(*fence, Some(reason)));
                Ok(())
            }
            Event::Offered { ticket } => self.on_offer(*ticket, &events[1..], machine),
            Event::PassedOver { ticket } => {
                let mut claim = self.remove_claim(*ticket)?;
                if claim.offer().is_some_and(|offer| offer.channel.is_some()) {
                    self.count_coverage("an offered item is not taken");
                }
                claim.pass_over();
                self.waiting.push(claim);
                Ok(())
            }
            Event::Ended { ticket, answer } => self.on_ticket_ended(*ticket, answer),
            Event::Answered { .. }
            | Event::Revoked { .. }
            | Event::SessionExpired { .. }
            | Event::SessionKilled { .. } => Ok(()),
        }
    }
}

/// Whether a command frees or adds one thing at most.
const fn has_one_effect(command: &Command) -> bool {
    !matches!(
        command.operation,
        Operation::CloseSession { .. } | Operation::Kill(_) | Operation::RemoveLimit { .. }
    )
}
