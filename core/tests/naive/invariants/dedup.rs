//! Promises about retries: a request takes effect once.

use super::{Ledger, Violation, ensure};
use crate::model::is_retry_of;
use tenure_core::base::ids::{RequestId, RequestSeq, SessionId, TicketId, ZoneId};
use tenure_core::base::limits::DEDUPE_MS;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Command, Operation, RetryIdentity};

const SECOND: u64 = 1_000_000_000;

/// A request with a name, and its first answer.
pub(super) struct Request {
    zone: ZoneId,
    name: RetryName,
    operation: Operation,
    answer: Answer,
    /// When the name may be used for another request.
    until: Option<u64>,
}

#[derive(Clone, Copy, Eq, PartialEq)]
enum RetryName {
    Key(RequestId),
    Number(SessionId, RequestSeq),
}

impl Ledger {
    /// Whether this is the answer to a retry, which changes nothing. Then it must be the first
    /// answer, or report the same grant or ticket.
    pub(super) fn check_retry_answer(
        &mut self,
        command: &Command,
        answer: &Answer,
    ) -> Result<bool, Violation> {
        let Some(name) = retry_name_of(command) else {
            return Ok(false);
        };
        let mut all = self.requests.iter();
        let first = all.find(|one| one.zone == command.zone && one.name == name);
        let Some(first) = first else {
            self.record_request(command, name, answer);
            return Ok(false);
        };
        if !is_retry_of(&first.operation, &command.operation) {
            let refused = matches!(answer, Answer::Refused(_));
            ensure(refused, "a name is that of one request", || {
                format!("{command:?}: {answer:?}")
            })?;
            return Ok(true);
        }
        let same = match (&first.answer, answer) {
            (_, Answer::Refused(_)) => true,
            (Answer::Granted(was), Answer::Granted(is)) => is.replayed && was.fence == is.fence,
            (Answer::Queued { .. }, Answer::Granted(is)) => is.replayed,
            (
                Answer::Queued { ticket: was, .. },
                Answer::Queued { ticket: is, .. } | Answer::Offered { ticket: is },
            ) => was == is,
            (was, is) => was == is,
        };
        ensure(same, "a retry is told what was", || {
            format!("{:?}, then {answer:?}", first.answer)
        })?;
        Ok(true)
    }

    fn record_request(&mut self, command: &Command, name: RetryName, answer: &Answer) {
        let retained_until = match (name, answer) {
            (_, Answer::Refused(_)) => return,
            (RetryName::Number(..), _) => None,
            (RetryName::Key(_), _) => Some(retention_end(self.now)),
        };
        let mut operation = command.operation.clone();
        // The first attempt is forgotten here, and may have had no search.
        if let (Operation::Acquire(claim), Answer::Granted(grant)) = (&mut operation, answer)
            && grant.replayed
        {
            claim.search_hash = None;
        }
        self.requests.push(Request {
            zone: command.zone,
            name,
            operation,
            answer: answer.clone(),
            until: retained_until,
        });
    }

    /// The key of a claim whose client has stayed away may be used again at once.
    pub(super) fn forget_request_of(&mut self, ended: TicketId) {
        self.requests.retain(|it| !matches!((it.name, &it.answer), (RetryName::Key(_), Answer::Queued { ticket, .. } | Answer::Offered { ticket }) if *ticket == ended));
    }

    /// Removes names that may be used again. A name is kept while the grant or ticket of its
    /// request lives, and for a while after that.
    pub(super) fn expire_requests(&mut self) {
        let (held, waiting, now) = (&self.held, &self.waiting, self.now);
        self.requests.retain_mut(|one| {
            let zone = one.zone;
            let lives = match &one.answer {
                Answer::Granted(grant) => {
                    let mut all = held.iter();
                    all.any(|held| (held.zone, held.fence) == (zone, grant.fence))
                }
                Answer::Queued { ticket, .. } => waiting.iter().any(|w| w.id == *ticket),
                _ => false,
            };
            if lives && one.until.is_some() {
                one.until = Some(retention_end(now));
            }
            one.until.is_none_or(|until| now < until)
        });
    }
}

/// 60 s from now, rounded up to a second.
const fn retention_end(now: u64) -> u64 {
    (now + DEDUPE_MS * 1_000_000).div_ceil(SECOND) * SECOND
}

/// Renewals, keep-alives and confirms are carried out each time.
const fn retry_name_of(command: &Command) -> Option<RetryName> {
    match (&command.operation, command.client) {
        (Operation::Renew { .. } | Operation::KeepAlive { .. } | Operation::Confirm { .. }, _)
        | (_, RetryIdentity::None) => None,
        (_, RetryIdentity::Key(id)) => Some(RetryName::Key(id)),
        (_, RetryIdentity::Session { id, seq, .. }) => Some(RetryName::Number(id, seq)),
    }
}
