//! Requests that may wait: claims and conversions.

use crate::context::{AnswerWithToken, Context, answer_to_problem, next_answer_with_token};
use crate::handlers::lock_bodies;
use crate::response::problem::{HandlerResult, Problem};
use crate::state::node_gateway::Call;
use std::time::Duration;
use tenure_core::base::ids::TicketId;
use tenure_core::base::limits::REQUEST_TIMEOUT;
use tenure_core::protocol::answer::{Answer, Grant, Refusal};
use tenure_core::protocol::key::KeyKind;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::protocol::lock_set::Part;
use tenure_rt::clock;

/// A request that is answered within this time does not count as waiting.
const WAITING_AFTER: Duration = Duration::from_secs(1);

impl Context {
    /// The first answer of the log to a request that may wait. For a short time the client may have
    /// closed its end of the connection and still get the answer. After that the connection must be
    /// open.
    pub(crate) async fn await_first_answer(
        &self,
        call: &mut Call<'_>,
    ) -> Result<AnswerWithToken, Problem> {
        if let Some(first) = clock::timeout(WAITING_AFTER, next_answer_with_token(call)).await {
            return first;
        }
        let _waits = self.count_as_waiting();
        next_answer_with_token(call).await
    }

    /// How long a request waits for the log to end its wait for these locks.
    pub(crate) fn wait_timeout(&self, wait_ms: u64, locks: &LockSet) -> Duration {
        let search = if locks.is_for_item() {
            REQUEST_TIMEOUT
        } else {
            Duration::ZERO
        };
        Duration::from_millis(wait_ms).saturating_add(self.state().wait_margin + search)
    }

    /// Waits for the end of a claim. Without a `timeout`, returns its position instead. The queue entry
    /// stays if the client has a key with which it can ask again.
    pub(crate) async fn await_claim(
        &self,
        mut call: Call<'_>,
        first: AnswerWithToken,
        timeout: Option<Duration>,
        is_retryable: bool,
        warnings: Vec<String>,
    ) -> HandlerResult {
        let (ticket, position, slot) = match first {
            (Answer::Queued { ticket, position }, _, slot) => (ticket, Some(position), slot),
            (Answer::Offered { ticket }, _, slot) => (ticket, None, slot),
            decided => return claim_result_response(self, decided, None, warnings),
        };
        // Without a wait only a retry is in the queue, and its client wants to know the position.
        let Some(timeout) = timeout else {
            call.keep_ticket_for_retry();
            return match next_answer_with_token(&mut call).await? {
                (
                    Answer::Queued { .. }
                    | Answer::Cancelled { .. }
                    | Answer::Refused(Refusal::NoSuchTicket),
                    ..,
                ) => Ok(lock_bodies::ticket_response(
                    ticket,
                    position,
                    is_retryable,
                    slot,
                )),
                ended => claim_result_response(self, ended, position, warnings),
            };
        };
        let _waits = self.count_as_waiting();
        // The log ends the wait (rule 32). If it does not, return the position.
        match clock::timeout(timeout, await_final_answer(&mut call, ticket)).await {
            Some(ended) => claim_result_response(self, ended?, position, warnings),
            None => {
                call.keep_ticket_for_retry();
                Ok(lock_bodies::ticket_response(
                    ticket,
                    position,
                    is_retryable,
                    slot,
                ))
            }
        }
    }
}

/// The answer that ends the wait for `ticket`.
pub(crate) async fn await_final_answer(
    call: &mut Call<'_>,
    ticket: TicketId,
) -> Result<AnswerWithToken, Problem> {
    loop {
        match next_answer_with_token(call).await? {
            (Answer::Queued { ticket: same, .. } | Answer::Offered { ticket: same }, ..) => {
                assert!(same == ticket, "one request has one ticket");
            }
            decided => return Ok(decided),
        }
    }
}

/// The response to a claim that has ended its wait. `warnings` are for a client that got the lock.
pub(crate) fn claim_result_response(
    context: &Context,
    (answer, held, slot): AnswerWithToken,
    position: Option<u64>,
    warnings: Vec<String>,
) -> HandlerResult {
    match (answer, held) {
        (Answer::Granted(grant), Some((token, item))) => {
            let found = (chosen_lock_url(context, &grant), item.as_deref());
            Ok(lock_bodies::grant_response(
                (&grant, &token),
                found,
                slot,
                warnings,
            ))
        }
        (Answer::Refused(refusal), _) => Err(Problem::from_refusal(refusal, position, slot)),
        (answer, _) => Err(answer_to_problem(answer, slot)),
    }
}

/// The address of a grant whose locks the server has chosen.
pub(crate) fn chosen_lock_url(context: &Context, grant: &Grant) -> Option<String> {
    let is_plain = |part: &Part| part.key.kind() == KeyKind::Plain;
    let is_named = grant.parts.iter().all(is_plain);
    (!is_named).then(|| context.url_path_of_lock(grant.key()))
}
