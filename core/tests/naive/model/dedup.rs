//! Retries: a request takes effect once.

use super::claims::session_of;
use super::machine_choices::MachineChoices;
use super::{Model, Nanos, RememberedRequest, RequestOutcome, RetryName, Zone, retention_end};
use bytes::Bytes;
use std::collections::BTreeSet;
use tenure_core::base::ids::{Fence, RequestId, TicketId};
use tenure_core::machine::Limits;
use tenure_core::protocol::answer::{Answer, Event, Refusal, Table};
use tenure_core::protocol::command::{Acquire, Command, Mode, Operation, RetryIdentity};

impl Model {
    pub(super) fn answer(
        &mut self,
        command: &Command,
        now: Nanos,
        seen: &MachineChoices<'_>,
        emitted: &mut Vec<Event>,
    ) -> Answer {
        let reported = seen.answer(command.command_id);
        if !super::commands::is_within_bounds(command) {
            return invalid(reported);
        }
        if let Operation::Configure(configure) = &command.operation {
            return self.configure(configure, command.validity.until.as_nanos() < now, reported);
        }
        let limits = self.limits;
        let Some(nth) = self.zones.iter().position(|z| z.id == command.zone) else {
            let table = Table::Zones;
            return Answer::Refused(Refusal::Quota { what: table });
        };
        let answer = self.zones[nth].execute_once(command, now, &limits, seen, emitted);
        self.copy_servers_from(nth);
        answer
    }
}

/// The reported refusal of an invalid command, since its text is not promised.
pub(super) fn invalid(reported: Option<&Answer>) -> Answer {
    match reported {
        Some(reported @ Answer::Refused(Refusal::Invalid { .. })) => reported.clone(),
        _ => Answer::Refused(Refusal::Invalid { what: "" }),
    }
}

impl Zone {
    fn execute_once(
        &mut self,
        command: &Command,
        now: Nanos,
        limits: &Limits,
        seen: &MachineChoices<'_>,
        emitted: &mut Vec<Event>,
    ) -> Answer {
        // A command that is carried out each time needs no session to number it.
        let is_late = command.validity.until.as_nanos() < now;
        if !is_remembered(&command.operation) {
            if is_late {
                return Answer::Refused(Refusal::Outdated);
            }
            return self.execute_operation(command, now, limits, seen, emitted);
        }
        if let Some(id) = session_of(command.client)
            && self.session(id).is_none()
        {
            return Answer::Refused(self.session_gone_refusal(id));
        }
        // A late copy of a claim keeps neither its grant nor its position.
        let known = self
            .remembered_request(command)
            .map(|remembered| &remembered.outcome);
        if is_late
            && matches!(
                known,
                Some(RequestOutcome::Holds(_) | RequestOutcome::Waits(_))
            )
        {
            self.retry_answer(command, now, limits);
            return Answer::Refused(Refusal::Outdated);
        }
        if let Some(ticket) = self.retried_ticket(command) {
            self.on_client_request(ticket, command.command_id, now, limits);
            self.serve(now, limits, seen, emitted);
        }
        self.record_redelivery(command);
        let reported = seen.answer(command.command_id);
        if let Some(answer) = self.retry_answer(command, now, limits) {
            let quota = matches!(answer, Answer::Refused(Refusal::Quota { .. }));
            let outdated = Answer::Refused(Refusal::Outdated);
            let is_reported = reported == Some(&outdated);
            return if quota && is_late && is_reported {
                outdated
            } else {
                answer
            };
        }
        if is_late {
            return Answer::Refused(Refusal::Outdated);
        }
        let answer = self.execute_operation(command, now, limits, seen, emitted);
        self.remember(command, &answer, now);
        answer
    }

    /// Ends the wait or the grant of the claim with this key. An unknown key is used up.
    pub(super) fn withdraw(
        &mut self,
        claim: RequestId,
        now: Nanos,
        limits: &Limits,
        emitted: &mut Vec<Event>,
    ) -> Answer {
        let released = |fence, already| Answer::Released {
            fence,
            already,
            entered: 0,
        };
        let name = RetryName::Key(claim);
        match find(&self.keyed, name).map(|known| &known.outcome) {
            Some(&RequestOutcome::Waits(ticket)) => {
                let answer = self.cancel(RetryIdentity::None, ticket, now, emitted);
                if !matches!(answer, Answer::Refused(_)) {
                    return answer;
                }
            }
            Some(&RequestOutcome::Holds(fence)) => {
                if self.grants.iter().any(|grant| grant.fence == fence) {
                    self.remove_grant(fence, now);
                    self.forget_taken(fence);
                    return released(fence, false);
                }
            }
            Some(RequestOutcome::Answered(_)) => {}
            None if self.is_table_of_answers_full(limits) => {
                let table = Table::Answers;
                return Answer::Refused(Refusal::Quota { what: table });
            }
            None => self.keyed.push(RememberedRequest {
                name,
                // No request with this key has this operation.
                operation: Operation::Withdraw { claim },
                outcome: RequestOutcome::Answered(Answer::Refused(Refusal::Cancelled)),
                until: Some(retention_end(now)),
            }),
        }
        released(Fence::default(), true)
    }

    fn is_table_of_answers_full(&self, limits: &Limits) -> bool {
        let expiring = self.keyed.iter().filter(|it| it.until.is_some());
        expiring.count() >= limits.answers
    }

    /// The answer to a retry, or why this request can't be remembered.
    fn retry_answer(&mut self, command: &Command, now: Nanos, limits: &Limits) -> Option<Answer> {
        match command.client {
            RetryIdentity::None => None,
            RetryIdentity::Key(id) => {
                let known = find(&self.keyed, RetryName::Key(id));
                if known.is_none() && self.is_table_of_answers_full(limits) {
                    let table = Table::Answers;
                    return Some(Answer::Refused(Refusal::Quota { what: table }));
                }
                Some(self.replay(known?, command, now))
            }
            RetryIdentity::Session {
                id,
                seq,
                done_through,
            } => {
                let mut all = self.sessions.iter_mut();
                let session = all.find(|session| session.id == id)?;
                session.done_through = session.done_through.max(done_through.get());
                let done = session.done_through;
                let confirmed = |remembered: &RememberedRequest| matches!(remembered.name, RetryName::Seq(n) if n <= done);
                session.answers.retain(|remembered| !confirmed(remembered));
                if seq.get() <= done {
                    return Some(Answer::Refused(Refusal::Forgotten));
                }
                if seq.get() > done + limits.session_window {
                    return Some(Answer::Refused(Refusal::SessionBusy));
                }
                let session = self.session(id)?;
                let known = find(&session.answers, RetryName::Seq(seq.get()))?;
                Some(self.replay(known, command, now))
            }
        }
    }

    /// The first answer, or the current state of a ticket or grant that still lives.
    fn replay(&self, known: &RememberedRequest, command: &Command, now: Nanos) -> Answer {
        if !is_retry_of(&known.operation, &command.operation) {
            return Answer::Refused(Refusal::RequestIdReused);
        }
        match &known.outcome {
            RequestOutcome::Answered(answer) => answer.clone(),
            RequestOutcome::Holds(fence) => {
                let grant = self.grants.iter().find(|grant| grant.fence == *fence);
                grant.map_or(Answer::Refused(Refusal::Over), |grant| {
                    Answer::Granted(self.grant_answer(grant, now, true))
                })
            }
            RequestOutcome::Waits(id) => self.ticket_answer(*id),
        }
    }

    pub(super) fn ticket_answer(&self, id: TicketId) -> Answer {
        let mut all = self.tickets.iter();
        let ticket = all.find(|ticket| ticket.id == id).expect("it waits");
        if ticket.offered {
            return Answer::Offered { ticket: id };
        }
        Answer::Queued {
            ticket: id,
            position: self.position(ticket),
        }
    }

    fn remember(&mut self, command: &Command, answer: &Answer, now: Nanos) {
        let outcome = match answer {
            Answer::Granted(grant) => {
                self.record_immediate_delivery(command, grant.fence);
                RequestOutcome::Holds(grant.fence)
            }
            Answer::Queued { ticket, .. } => RequestOutcome::Waits(*ticket),
            other => RequestOutcome::Answered(other.clone()),
        };
        let until = matches!(outcome, RequestOutcome::Answered(_)).then(|| retention_end(now));
        match command.client {
            RetryIdentity::None => {}
            RetryIdentity::Key(id) => self.keyed.push(RememberedRequest {
                name: RetryName::Key(id),
                operation: command.operation.clone(),
                outcome,
                until,
            }),
            RetryIdentity::Session { id, seq, .. } => {
                // After a client closed its own session, there is no session left to remember the
                // answer.
                let mut all = self.sessions.iter_mut();
                if let Some(session) = all.find(|session| session.id == id) {
                    session.answers.push(RememberedRequest {
                        name: RetryName::Seq(seq.get()),
                        operation: command.operation.clone(),
                        outcome,
                        until: None,
                    });
                }
            }
        }
    }
}

fn find(remembered: &[RememberedRequest], name: RetryName) -> Option<&RememberedRequest> {
    remembered.iter().find(|remembered| remembered.name == name)
}

/// Renewals, keep-alives and confirms are carried out each time (rule 15).
const fn is_remembered(operation: &Operation) -> bool {
    !matches!(
        operation,
        Operation::Renew { .. } | Operation::KeepAlive { .. } | Operation::Confirm { .. }
    )
}

/// Whether a request may be a retry of another one.
pub(crate) fn is_retry_of(first: &Operation, again: &Operation) -> bool {
    let (first, mut again) = (without_wait(first), without_wait(again));
    // A retry for any of several locks may name other ones, if the same search found them. An attempt
    // below level 5 has no search.
    if let (Operation::Acquire(first), Operation::Acquire(again)) = (&first, &mut again)
        && first.any.is_some()
        && again.any.is_some()
        && modes_of(first) == modes_of(again)
        && first.wanted_count() == again.wanted_count()
        && [None, again.search_hash].contains(&first.search_hash)
    {
        again.parts.clone_from(&first.parts);
        again.any = first.any;
        again.count = first.count;
        again.search_hash = first.search_hash;
    }
    first == again
}

/// The modes of a claim. A client that holds a lock in another mode than it requests must learn of
/// that.
fn modes_of(claim: &Acquire) -> BTreeSet<Mode> {
    claim.parts.iter().map(|part| part.mode).collect()
}

/// Removes the timeout and the holder name, which a retry may change.
fn without_wait(operation: &Operation) -> Operation {
    let mut operation = operation.clone();
    match &mut operation {
        Operation::Acquire(claim) => {
            claim.wait_ms = 0;
            claim.holder = Bytes::new();
        }
        Operation::Convert(convert) => convert.wait_ms = 0,
        _ => {}
    }
    operation
}
