//! Requests that may wait: claims and conversions.

use crate::context::query_results::read;
use crate::context::{AnswerWithToken, Context, answer_to_problem, next_answer_with_token};
use crate::handlers::lock_bodies;
use crate::response::problem::{HandlerResult, Problem};
use crate::state::node_gateway::Call;
use crate::state::open_waits::{ClaimContent, WaitId, WaitingCall};
use crate::state::wait_pace::WaitPace;
use crate::transport::body::Response;
use std::future::pending;
use std::time::Duration;
use tenure_core::base::ids::{Slot, TicketId};
use tenure_core::base::limits::REQUEST_TIMEOUT;
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::protocol::answer::{Answer, Grant, Refusal};
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::protocol::key::KeyKind;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::protocol::lock_set::Part;
use tenure_rt::{clock, select};

/// A request that is answered within this time does not count as waiting.
const WAITING_AFTER: Duration = Duration::from_secs(1);

/// How a request waits for its claim.
pub(crate) struct WaitOptions {
    pub(crate) client: RetryIdentity,
    /// How long the log may take to end the wait. `None` if the request does not wait.
    pub(crate) timeout: Option<Duration>,
    /// After how long the client is told to repeat its request.
    pub(crate) ask_again: Option<Duration>,
    /// What the next attempt must ask for to continue this wait without the log.
    pub(crate) content: Option<Box<ClaimContent>>,
    /// For a client that gets the lock.
    pub(crate) warnings: Vec<String>,
    pub(crate) has_owner: bool,
}

impl WaitOptions {
    /// For a request that stays open until its wait ends.
    pub(crate) const fn new(client: RetryIdentity, timeout: Option<Duration>) -> Self {
        Self {
            client,
            timeout,
            ask_again: None,
            content: None,
            warnings: Vec::new(),
            has_owner: false,
        }
    }
}

impl Context {
    /// The first answer of the log to a request that may wait. For a short time the client may have
    /// closed its end of the connection and still get the answer. After that the connection must be
    /// open.
    pub(crate) async fn await_first_answer(
        &self,
        call: &mut Call,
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

    fn wait_id(&self, client: RetryIdentity) -> Option<WaitId> {
        match client {
            RetryIdentity::Key(key) => {
                Some(WaitId::new(self.zone(), key, self.effective_identity()))
            }
            RetryIdentity::None | RetryIdentity::Session { .. } => None,
        }
    }

    /// The call of an earlier attempt of this claim, if its client was told to ask again.
    pub(crate) fn resume_wait(&self, options: &WaitOptions) -> Option<WaitingCall> {
        let content = options.content.as_deref().filter(|_| !self.is_dry_run())?;
        let id = self.wait_id(options.client)?;
        self.state().open_waits.resume(&id, content)
    }

    /// Answers a claim whose `first` answer has come from the log.
    pub(crate) async fn await_claim(
        &self,
        call: Call,
        first: AnswerWithToken,
        options: WaitOptions,
    ) -> HandlerResult {
        let waiting = match first {
            (Answer::Queued { ticket, position }, _, slot) => {
                WaitingCall::new(call, ticket, position, slot)
            }
            (Answer::Offered { ticket }, _, slot) => {
                let waiting = WaitingCall::new(call, ticket, 0, slot);
                return Ok(self.announce_offer(waiting, options.client));
            }
            decided => return claim_result_response(self, decided, None, options),
        };
        Box::pin(self.await_ticket(waiting, options)).await
    }

    /// Waits for the end of a claim. Returns its position instead if the request does not wait, if its
    /// client is to ask again, or if a newer attempt has arrived.
    pub(crate) async fn await_ticket(
        &self,
        mut waiting: WaitingCall,
        options: WaitOptions,
    ) -> HandlerResult {
        let Some(timeout) = options.timeout else {
            return self.leave_ticket_waiting(waiting, options).await;
        };
        let _waits = self.count_as_waiting();
        let id = self.wait_id(options.client);
        let mut attempt = id.map(|id| self.state().open_waits.begin_attempt(id));
        let suggested = waiting.suggested_ms.take().map(Duration::from_millis);
        let is_to_ask_again = async {
            match (options.ask_again, &mut attempt) {
                (Some(interval), _) if suggested == Some(interval) => {
                    Box::pin(self.wait_while_far_from_turn(
                        waiting.ticket,
                        &mut waiting.pace,
                        interval,
                    ))
                    .await;
                }
                // If a newer attempt ended it, two clients with one key would ask in a busy loop.
                (Some(interval), _) => clock::sleep(interval).await,
                (None, Some(attempt)) => attempt.wait_until_replaced().await,
                (None, None) => pending().await,
            }
        };
        select! { biased;
            turn = await_turn(&mut waiting.call, waiting.ticket) => return match turn? {
                (Answer::Offered { .. }, _, slot) => {
                    Ok(self.announce_offer(WaitingCall { slot, ..waiting }, options.client))
                }
                ended => claim_result_response(self, ended, waiting.position, options),
            },
            () = is_to_ask_again => {}
            // The log ends the wait (rule 32). If it does not, return the position.
            () = clock::sleep(timeout) => {
                waiting.call.keep_ticket_for_retry();
                return Ok(ticket_response(&waiting, options.client));
            }
        }
        let updated = self.update_position(&mut waiting).await;
        waiting.suggested_ms = options.ask_again.and(waiting.pace.suggested_ms());
        let response = ticket_response(&waiting, options.client);
        if let Some(attempt) = attempt {
            attempt.park(waiting, options.content);
        }
        updated.map(|()| response)
    }

    /// Tells a client with `ask_again` that its turn has come. Its next attempt goes through the log,
    /// and gets the lock.
    fn announce_offer(&self, mut waiting: WaitingCall, client: RetryIdentity) -> Response {
        waiting.position = Some(0);
        let response = ticket_response(&waiting, client);
        if let Some(id) = self.wait_id(client) {
            self.state()
                .open_waits
                .begin_attempt(id)
                .park(waiting, None);
        }
        response
    }

    /// Waits for `interval`, or until the claim's turn comes near. Any other `ask_again` than the suggested
    /// one is kept exactly.
    async fn wait_while_far_from_turn(
        &self,
        ticket: TicketId,
        pace: &mut WaitPace,
        interval: Duration,
    ) {
        let end = clock::now().plus(interval);
        while let Some(check_at) = pace.next_check(end) {
            clock::sleep_until(check_at).await;
            let Ok((Some(position), _)) = self.query_position(ticket).await else {
                return;
            };
            let checked = pace.at_position(position, clock::now());
            if checked.is_too_late(end) {
                return; // the answer's suggestion counts from the earlier position, which shows the speed
            }
            *pace = checked;
        }
        clock::sleep_until(end).await;
    }

    /// Asks the node for the position. So a client also learns if the node hangs, or serves no clients.
    async fn update_position(&self, waiting: &mut WaitingCall) -> Result<(), Problem> {
        let (position, slot) = self.query_position(waiting.ticket).await?;
        waiting.pace = waiting
            .pace
            .at_position(position.unwrap_or(0), clock::now());
        waiting.position = position.or(waiting.position);
        waiting.slot = slot;
        Ok(())
    }

    async fn query_position(&self, ticket: TicketId) -> Result<(Option<u64>, Slot), Problem> {
        let query = ClientRequest::Stale(Query::BarePosition { ticket });
        let seen = read!(self.for_internal_query(), query, Position)?;
        Ok((seen.value.map(|view| view.position), seen.slot))
    }

    /// Answers a request that does not wait, although its claim does. The queue entry stays if the
    /// client has a key with which it can ask again.
    async fn leave_ticket_waiting(
        &self,
        mut waiting: WaitingCall,
        options: WaitOptions,
    ) -> HandlerResult {
        waiting.call.keep_ticket_for_retry();
        match next_answer_with_token(&mut waiting.call).await? {
            (
                Answer::Queued { .. }
                | Answer::Cancelled { .. }
                | Answer::Refused(Refusal::NoSuchTicket),
                ..,
            ) => Ok(ticket_response(&waiting, options.client)),
            ended => claim_result_response(self, ended, waiting.position, options),
        }
    }
}

fn ticket_response(waiting: &WaitingCall, client: RetryIdentity) -> Response {
    let is_retryable = client != RetryIdentity::None;
    lock_bodies::ticket_response(
        waiting.ticket,
        waiting.position,
        is_retryable,
        waiting.suggested_ms,
        waiting.slot,
    )
}

/// The answer that ends the wait for `ticket`. Only a claim with `ask_again` is told of its offer.
pub(crate) async fn await_turn(
    call: &mut Call,
    ticket: TicketId,
) -> Result<AnswerWithToken, Problem> {
    loop {
        match next_answer_with_token(call).await? {
            (Answer::Queued { ticket: same, .. }, ..) => {
                assert!(same == ticket, "one request has one ticket");
            }
            decided => return Ok(decided),
        }
    }
}

/// The response to a claim that has ended its wait.
pub(crate) fn claim_result_response(
    context: &Context,
    (answer, held, slot): AnswerWithToken,
    position: Option<u64>,
    options: WaitOptions,
) -> HandlerResult {
    match (answer, held) {
        (Answer::Granted(grant), Some((token, item))) => {
            let mut warnings =
                Vec::from_iter(grant.warnings_for(options.has_owner).map(Into::into));
            warnings.extend(options.warnings.into_iter().map(Into::into));
            let body = lock_bodies::GrantBody::of(&grant, &token)
                .with_location(chosen_lock_url(context, &grant))
                .with_item(item.as_deref())
                .with_warnings(warnings);
            Ok(lock_bodies::grant_response(&body, slot))
        }
        (Answer::BookingQueued { ticket, position }, _) => Ok(lock_bodies::ticket_response(
            ticket,
            Some(position),
            true,
            None,
            slot,
        )),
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
