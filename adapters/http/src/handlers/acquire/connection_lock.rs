//! Locks that last as long as a connection: `ttl=connection`.
//!
//! The answer continues for as long as the client has the lock. The client has it until it
//! disconnects, and knows from the end of the answer that it has lost it. This server renews the
//! lock. If the server dies, the lease expires.

use crate::context::Context;
use crate::handlers::acquire::wait::{await_final_answer, claim_result_response};
use crate::request::cursor::PAGE_DEFAULT;
use crate::response::problem::{HandlerResult, Problem};
use crate::response::streamed_body::with_streamed_body;
use crate::state::node_gateway::release_all_request;
use bytes::Bytes;
use std::time::Duration;
use tenure_core::client::lease_validity;
use tenure_core::node::input::{ClientRequest, Proof, Watch, WatchTarget};
use tenure_core::node::output::{Failure, Reply};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Acquire, RetryIdentity};
use tenure_core::protocol::key::KeyKind;
use tenure_core::query::{Claim, EventId, EventQuery, LockEvent, LockEventKind, Scope};
use tenure_core::wire::codes;
use tenure_rt::sync::mpsc;
use tenure_rt::{clock, select, spawn};

/// How long the lock outlives this server.
pub(crate) const TTL_MS: u64 = 10_000;
const TTL: Duration = Duration::from_millis(TTL_MS);
/// How long to wait after a renewal was refused temporarily.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// How long before another client may get the lock its holder is told to stop.
const STOP_MARGIN: Duration = Duration::from_secs(2);
/// An empty line that is sent from time to time, so that this server notices when the client's
/// machine is gone.
const HEARTBEAT_LINE: Bytes = Bytes::from_static(b"\n");

/// Takes the lock, waiting for it if necessary, and holds it until the client disconnects.
pub(crate) async fn acquire_while_connected(
    context: &Context,
    acquire: Acquire,
    warnings: Vec<String>,
) -> HandlerResult {
    let timeout =
        Duration::from_millis(acquire.wait_ms).saturating_add(context.state().wait_margin);
    let mut call = context.start_node_call(RetryIdentity::None, ClientRequest::Acquire(acquire))?;
    let ended = clock::timeout(timeout, async {
        match context.await_first_answer(&mut call).await? {
            (Answer::Queued { ticket, .. } | Answer::Offered { ticket }, ..) => {
                let _waits = context.count_as_waiting();
                await_final_answer(&mut call, ticket).await
            }
            ended => Ok(ended),
        }
    });
    let ended = ended
        .await
        // The lock may still be granted later. It is released then.
        .unwrap_or(Err(Problem::from_failure(&Failure::Unknown)));
    let ended = ended?;
    let held = match &ended {
        (Answer::Granted(grant), Some((token, _)), _) => {
            Some(Proof::by_text(grant.key().clone(), *token))
        }
        _ => None,
    };
    // Nothing can be added to an answer that continues.
    let grant = claim_result_response(
        context,
        ended,
        None,
        [warnings, context.field_warnings()].concat(),
    )?;
    let (lines, more) = mpsc::channel(1);
    if let Some(proof) = held {
        drop(spawn(renew_while_connected(context.clone(), proof, lines)));
    }
    Ok(with_streamed_body(grant, more))
}

/// Renews the lock until it is lost, or may soon be, or until its client disconnects.
async fn renew_while_connected(context: Context, proof: Proof, lines: mpsc::Sender<Bytes>) {
    let context = context.without_arrival_time();
    // The answer may have been delayed, so only the first renewal shows how long the lock lasts.
    let mut until = clock::now().plus(TTL / 3);
    let mut since = None;
    let certificate = context.client_certificate();
    loop {
        let sent_at = clock::now();
        let renew = ClientRequest::Renew {
            proof: proof.clone(),
            ttl_ms: Some(TTL_MS),
        };
        let renewed = select! { biased;
            () = lines.closed() => break,
            _ = certificate.wait_until_invalid() => return,
            () = clock::sleep_until(until) => return,
            renewed = context.submit_change(RetryIdentity::None, renew) => renewed,
        };
        let pause = match renewed {
            Ok((Answer::Renewed { ttl_ms, .. }, _)) => {
                until = lease_validity::valid_until(
                    sent_at,
                    Duration::from_millis(ttl_ms).saturating_sub(STOP_MARGIN),
                );
                drop(lines.try_send(HEARTBEAT_LINE));
                TTL / 3
            }
            Ok(_) => return,
            Err(_) => RETRY_PAUSE,
        };
        select! { biased;
            () = lines.closed() => break,
            _ = certificate.wait_until_invalid() => return,
            () = clock::sleep_until(until) => return,
            watched = wait_for_grant_end_event(&context, &proof, &mut since) => if watched.is_err() {
                return;
            },
            () = clock::sleep(pause) => {}
        }
    }
    // The server that forwarded the request may have died, and its client may not know that yet.
    if context.is_forwarded() {
        return;
    }
    // The client disconnected, so the lock is released. In all other cases the end of the answer
    // tells the client to stop, and the lock lasts until it expires.
    let ending = match proof.key.kind() == KeyKind::Channel {
        // The item may be what killed its worker.
        true => ClientRequest::fail_attempt(proof, None, "the worker's connection ended".into()),
        false => release_all_request(proof),
    };
    context
        .state()
        .gateway
        .release_undelivered(context.zone(), ending);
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
        let wait_ms = TTL_MS;
        match context
            .query_node(ClientRequest::Watch(Watch {
                what: target,
                wait_ms,
            }))
            .await
        {
            Ok(Reply::Events { page, .. }) => {
                *since = Some(page.upto);
                if page.is_cut || page.transitions.iter().any(ends) {
                    return Ok(());
                }
            }
            Err(problem) if problem.has_code(codes::NO_QUORUM) => return Err(problem),
            // The next renewal shows it, too.
            Ok(_) | Err(_) => std::future::pending().await,
        }
    }
}
