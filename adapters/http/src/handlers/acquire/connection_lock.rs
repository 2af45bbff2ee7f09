//! Locks that last as long as a connection: `ttl=connection`.
//!
//! This server renews the lock, and sends a line after each renewal. The holder works until the answer
//! ends or has been silent for [`SILENCE`]. It cannot know how long a line was on its way, so each line,
//! and the grant too, is sent only if the lease outlasts the trust that it gives.

use crate::context::query_results::read;
use crate::context::{Context, next_answer_with_token};
use crate::handlers::acquire::wait::{WaitOptions, await_turn, claim_result_response};
use crate::request::cursor::PAGE_DEFAULT;
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use crate::response::streamed_body::with_streamed_body;
use crate::state::node_gateway::release_all_request;
use bytes::Bytes;
use std::time::Duration;
use tenure_core::base::time::HostTime;
use tenure_core::client::lease_validity;
use tenure_core::node::input::{ClientRequest, ExitTerms, Proof, Watch, WatchTarget};
use tenure_core::node::output::Failure;
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::{Acquire, RetryIdentity};
use tenure_core::query::{Claim, EventId, EventQuery, LockEvent, LockEventKind, Scope};
use tenure_core::wire::codes;
use tenure_rt::sync::mpsc;
use tenure_rt::{clock, select, spawn};

/// The ttl that the lease shows. By it and by the pace of its renewals, clients recognize a lock that
/// they must not adopt.
pub(crate) const TTL_MS: u64 = 10_000;
/// The pause between a line and the next renewal.
const RENEWAL_PAUSE: Duration = Duration::from_millis(TTL_MS / 3);
/// How long the holder works after a line.
const SILENCE: Duration = Duration::from_secs(8);
/// The time for a line or the end of the answer to reach the holder.
const DELIVERY_MARGIN: Duration = Duration::from_secs(2);
/// How long the lock lasts after a renewal. A holder accepts a line up to [`SILENCE`] after the last one,
/// whatever has held it up, and then works for as long again.
const LEASE_MS: u64 = 15_000;
const _: () = assert!(
    2 * SILENCE.as_millis() - RENEWAL_PAUSE.as_millis() + DELIVERY_MARGIN.as_millis()
        < Duration::from_millis(LEASE_MS).as_millis()
);
/// How long to wait after a renewal was refused temporarily.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// What follows the grant in the answer.
#[derive(Clone, Copy)]
pub(crate) enum Heartbeat {
    EmptyLines,
    /// Lines with the end of the lease, counted from this time, which is after the client's request.
    Deadlines {
        since: HostTime,
    },
}

impl Heartbeat {
    /// The heartbeat for a request with this field `deadlines`.
    pub(crate) fn choose(
        deadlines: Option<bool>,
        is_connection_lock: bool,
    ) -> Result<Self, Problem> {
        if deadlines != Some(true) {
            return Ok(Self::EmptyLines);
        }
        reject_field_if(
            !is_connection_lock,
            "deadlines",
            "it needs `ttl=connection`",
        )?;
        Ok(Self::Deadlines {
            since: clock::now(),
        })
    }

    /// The line for a lease that lasts until `valid_until`, if the holder may get one.
    fn line(self, valid_until: HostTime) -> Option<Bytes> {
        match self {
            Self::EmptyLines => outlasts_silence(valid_until).then_some(Bytes::from_static(b"\n")),
            Self::Deadlines { since } => {
                let ms = clock::millis(valid_until.since(since));
                Some(format!("{{\"deadline_ms\":{ms}}}\n").into())
            }
        }
    }
}

fn outlasts_silence(valid_until: HostTime) -> bool {
    valid_until.since(clock::now()) >= SILENCE + DELIVERY_MARGIN
}

/// Takes the lock, waiting for it if necessary, and holds it until the client disconnects.
pub(crate) async fn acquire_while_connected(
    context: &Context,
    acquire: Acquire,
    heartbeat: Heartbeat,
    warnings: Vec<String>,
) -> HandlerResult {
    let timeout = context.wait_timeout(acquire.wait_ms, &acquire.parts);
    let mut call = context.start_node_call(RetryIdentity::None, ClientRequest::Acquire(acquire))?;
    let ended = clock::timeout(timeout, async {
        match context.await_first_answer(&mut call).await? {
            (Answer::Queued { ticket, .. } | Answer::Offered { ticket }, ..) => {
                let _waits = context.count_as_waiting();
                await_turn(&mut call, ticket).await
            }
            ended => Ok(ended),
        }
    });
    // The lock may still be granted later. It is released then.
    let ended = ended.await.ok_or_else(outcome_unknown)??;
    // Nothing can be added to an answer that continues.
    let mut options = WaitOptions::new(RetryIdentity::None, None);
    options.warnings = [warnings, context.field_warnings()].concat();
    let (Answer::Granted(grant), Some((token, _)), slot) = &ended else {
        return claim_result_response(context, ended, None, options);
    };
    let mut lock = ConnectionLock {
        context: context.clone().without_arrival_time(),
        proof: Proof::by_text(grant.key().clone(), *token),
        is_delivered: false,
    };
    // The grant may have waited for this server, so only a renewal shows how long it lasts.
    let valid_until = match lock.renew().await {
        Ok(Some(valid_until)) if outlasts_silence(valid_until) => valid_until,
        Ok(None) => return Err(Problem::from_refusal(Refusal::Over, None, *slot)),
        Ok(Some(_)) | Err(_) => return Err(outcome_unknown()),
    };
    let response = claim_result_response(context, ended, None, options)?;
    lock.is_delivered = true;
    let (lines, more) = mpsc::channel(1);
    drop(spawn(lock.hold(valid_until, heartbeat, lines)));
    Ok(with_streamed_body(response, more))
}

fn outcome_unknown() -> Problem {
    Problem::from_failure(&Failure::Unknown)
}

/// A grant that this server renews. It is released if it is dropped before its client is told.
struct ConnectionLock {
    context: Context,
    proof: Proof,
    is_delivered: bool,
}

impl Drop for ConnectionLock {
    fn drop(&mut self) {
        if !self.is_delivered {
            self.end_by(release_all_request(self.proof.clone()));
        }
    }
}

impl ConnectionLock {
    /// Returns until when the lease lasts, or `None` if it has ended.
    async fn renew(&self) -> Result<Option<HostTime>, Problem> {
        let sent_at = clock::now();
        let renewal = |ttl_ms| {
            let proof = self.proof.clone();
            let ttl_ms = Some(ttl_ms);
            self.context
                .start_node_call(RetryIdentity::None, ClientRequest::Renew { proof, ttl_ms })
        };
        // The second one restores the ttl. It does not shorten the lease.
        let mut extension = renewal(LEASE_MS)?;
        let mut usual = renewal(TTL_MS)?;
        let (answer, ..) = next_answer_with_token(&mut extension).await?;
        next_answer_with_token(&mut usual).await?;
        let Answer::Renewed { ttl_ms, .. } = answer else {
            return Ok(None);
        };
        Ok(Some(lease_validity::valid_until(
            sent_at,
            Duration::from_millis(ttl_ms),
        )))
    }

    /// Renews the lock until its answer ends. Unless the client has hung up, it may still be at work,
    /// and the lock lasts until it expires. A deadline holds in any case, since not every proxy shows itself.
    async fn hold(self, valid_until: HostTime, heartbeat: Heartbeat, lines: mpsc::Sender<Bytes>) {
        let certificate = self.context.client_certificate();
        select! { biased;
            () = lines.closed() => {}
            _ = certificate.wait_until_invalid() => return,
            () = self.renew_until_lost(valid_until, heartbeat, &lines) => return,
        }
        if matches!(heartbeat, Heartbeat::EmptyLines) && self.context.has_client_hung_up() {
            let request = ClientRequest::for_holder_exit(self.proof.clone(), ExitTerms::default());
            self.end_by(request);
        }
    }

    /// Returns when the lock is lost or may soon be, or when the client has not taken the last line.
    async fn renew_until_lost(
        &self,
        mut valid_until: HostTime,
        heartbeat: Heartbeat,
        lines: &mpsc::Sender<Bytes>,
    ) {
        let mut since = None;
        loop {
            if heartbeat
                .line(valid_until)
                .is_some_and(|line| lines.try_send(line).is_err())
            {
                return;
            }
            let left = valid_until
                .since(clock::now())
                .saturating_sub(DELIVERY_MARGIN);
            match clock::timeout(left, self.renew_when_due(&mut since))
                .await
                .flatten()
            {
                Some(later) => valid_until = later,
                None => return,
            }
        }
    }

    /// Renews after a pause, or after an event that may have ended the grant. `None` if the lease has
    /// ended, or if this server is cut off.
    async fn renew_when_due(&self, since: &mut Option<EventId>) -> Option<HostTime> {
        let mut pause = RENEWAL_PAUSE;
        loop {
            let event = wait_for_grant_end_event(&self.context, &self.proof, since);
            clock::timeout(pause, event).await.transpose().ok()?;
            match self.renew().await {
                Ok(renewed) => return renewed,
                Err(_) => pause = RETRY_PAUSE,
            }
        }
    }

    fn end_by(&self, request: ClientRequest) {
        let gateway = &self.context.state().gateway;
        gateway.release_undelivered(self.context.zone(), request);
    }
}

/// Waits for an event that may have ended the grant. Fails if this server is cut off.
async fn wait_for_grant_end_event(
    context: &Context,
    proof: &Proof,
    since: &mut Option<EventId>,
) -> Result<(), Problem> {
    let ends = |one: &LockEvent| {
        let ended = [
            LockEventKind::Released,
            LockEventKind::Replaced,
            LockEventKind::Expired,
            LockEventKind::Forced,
            LockEventKind::Killed,
        ];
        one.claim == Claim::Grant(proof.fence) && ended.contains(&one.what)
    };
    loop {
        let target = WatchTarget::Locks(EventQuery {
            of: Scope::Lock(proof.key.clone()),
            after: *since,
            limit: PAGE_DEFAULT,
        });
        let watch = Watch {
            what: target,
            wait_ms: TTL_MS,
        };
        let page = match read!(context, ClientRequest::Watch(watch), Events) {
            Ok(seen) => seen.value,
            Err(problem) if problem.has_code(codes::NO_QUORUM) => return Err(problem),
            // The next renewal shows it, too.
            Err(_) => std::future::pending().await,
        };
        *since = Some(page.upto);
        if page.is_cut || page.transitions.iter().any(ends) {
            return Ok(());
        }
    }
}
