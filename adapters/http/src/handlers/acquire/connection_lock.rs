//! Locks that last as long as a connection: `ttl=connection`.
//!
//! The answer continues for as long as the client has the lock. The client has it until it
//! disconnects, and knows from the end of the answer that it has lost it. This server renews the
//! lock. If the server dies, the lease expires.

use crate::context::Context;
use crate::handlers::acquire::wait::{end, last};
use crate::request::cursor::PAGE_DEFAULT;
use crate::response::problem::{HandlerResult, Problem};
use crate::response::streamed_body::lasting;
use crate::state::gateway::release;
use bytes::Bytes;
use std::time::Duration;
use tenure_core::client::lease_validity;
use tenure_core::node::input::{ClientRequest, Proof, Watch, Watched};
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
const PAUSE: Duration = Duration::from_millis(250);
/// How long before another client may get the lock its holder is told to stop.
const LAST_CALL: Duration = Duration::from_secs(2);
/// An empty line that is sent from time to time, so that this server notices when the client's
/// machine is gone.
const SIGN_OF_LIFE: Bytes = Bytes::from_static(b"\n");

/// Takes the lock, waiting for it if necessary, and holds it until the client disconnects.
pub(crate) async fn acquire(
    context: &Context,
    acquire: Acquire,
    warnings: Vec<String>,
) -> HandlerResult {
    let patience =
        Duration::from_millis(acquire.wait_ms).saturating_add(context.state().wait_margin);
    let mut call = context.call(RetryIdentity::None, ClientRequest::Acquire(acquire))?;
    let ended = clock::timeout(patience, async {
        match context.first(&mut call).await? {
            (Answer::Queued { ticket, .. } | Answer::Offered { ticket }, ..) => {
                let _waits = context.waits();
                last(&mut call, ticket).await
            }
            ended => Ok(ended),
        }
    });
    let ended = ended
        .await
        // The lock may still be granted later. It is released then.
        .unwrap_or(Err(Problem::failed(&Failure::Unknown)));
    let ended = ended?;
    let held = match &ended {
        (Answer::Granted(grant), Some((token, _)), _) => {
            Some(Proof::by_text(grant.key().clone(), *token))
        }
        _ => None,
    };
    // Nothing can be added to an answer that continues.
    let grant = end(
        context,
        ended,
        None,
        [warnings, context.warnings()].concat(),
    )?;
    let (lines, more) = mpsc::channel(1);
    if let Some(proof) = held {
        drop(spawn(hold(context.clone(), proof, lines)));
    }
    Ok(lasting(grant, more))
}

/// Renews the lock until it is lost, or may soon be, or until its client disconnects.
async fn hold(context: Context, proof: Proof, lines: mpsc::Sender<Bytes>) {
    let context = context.without_arrival();
    // The answer may have been delayed, so only the first renewal shows how long the lock lasts.
    let mut until = clock::now().plus(TTL / 3);
    let mut since = None;
    let certificate = context.certificate();
    loop {
        let asked = clock::now();
        let renew = ClientRequest::Renew {
            proof: proof.clone(),
            ttl_ms: Some(TTL_MS),
        };
        let renewed = select! { biased;
            () = lines.closed() => break,
            _ = certificate.ends() => return,
            () = clock::sleep_until(until) => return,
            renewed = context.decide(RetryIdentity::None, renew) => renewed,
        };
        let pause = match renewed {
            Ok((Answer::Renewed { ttl_ms, .. }, _)) => {
                until = lease_validity::until(
                    asked,
                    Duration::from_millis(ttl_ms).saturating_sub(LAST_CALL),
                );
                drop(lines.try_send(SIGN_OF_LIFE));
                TTL / 3
            }
            Ok(_) => return,
            Err(_) => PAUSE,
        };
        select! { biased;
            () = lines.closed() => break,
            _ = certificate.ends() => return,
            () = clock::sleep_until(until) => return,
            watched = is_over(&context, &proof, &mut since) => if watched.is_err() {
                return;
            },
            () = clock::sleep(pause) => {}
        }
    }
    // The client disconnected, so the lock is released. In all other cases the end of the answer
    // tells the client to stop, and the lock lasts until it expires.
    let ending = match proof.key.kind() == KeyKind::Channel {
        // The item may be what killed its worker.
        true => ClientRequest::fail_attempt(proof, None, "the worker's connection ended".into()),
        false => release(proof),
    };
    context.state().gateway.give_back(context.zone(), ending);
}

/// Waits for an event that may have ended the grant. Fails if this server is cut off.
async fn is_over(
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
        let what = Watched::Locks(EventQuery {
            of: Scope::Lock(proof.key.clone()),
            after: *since,
            limit: PAGE_DEFAULT,
        });
        let wait_ms = TTL_MS;
        match context
            .read(ClientRequest::Watch(Watch { what, wait_ms }))
            .await
        {
            Ok(Reply::Events { page, .. }) => {
                *since = Some(page.upto);
                if page.is_cut || page.transitions.iter().any(ends) {
                    return Ok(());
                }
            }
            Err(problem) if problem.is(codes::NO_QUORUM) => return Err(problem),
            // The next renewal shows it, too.
            Ok(_) | Err(_) => std::future::pending().await,
        }
    }
}
