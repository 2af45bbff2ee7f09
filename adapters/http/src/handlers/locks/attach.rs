//! `:attach`: a request that stays open, and so witnesses the end of the holder's process.
//!
//! The grant stays a lease that its holder renews. Only a close from the holder's own kernel ends it early. After any
//! other end of the connection the holder may be alive, and attaches again.

use crate::context::Context;
use crate::context::query_results::read;
use crate::request::params::requests;
use crate::response::json_document::{documents, json_ok_at_slot};
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use crate::response::streamed_body::with_streamed_body;
use bytes::Bytes;
use std::net::SocketAddr;
use std::time::Duration;
use tenure_core::base::ids::Slot;
use tenure_core::base::value_parsers::ParsedDuration;
use tenure_core::config::Config;
use tenure_core::node::input::{ClientRequest, ExitTerms, Proof, Query};
use tenure_core::protocol::answer::Refusal;
use tenure_core::wire::codes;
use tenure_rt::sync::mpsc;
use tenure_rt::{clock, select, spawn};

/// How often the grant is checked. A watch would be quicker, but there are too few for all attachments.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

requests! {
    AttachParams { token, client_address, at_least }
}

documents! {
    /// The first and only line of a response that stays open.
    struct AttachedBody of(proof: &Proof) {
        lock: String = proof.key.to_string(),
        fence: u64 = proof.fence.get(),
    }
}

pub(crate) async fn attach(context: Context, fields: Box<AttachParams>) -> HandlerResult {
    reject_field_if(
        context.is_dry_run(),
        "explain",
        "an attachment cannot be explained",
    )?;
    let is_bound = fields.token.is_some_and(|token| token.key.is_some());
    reject_field_if(
        is_bound,
        "Lock-Token",
        "a token that is bound to a key cannot be attached",
    )?;
    let proof = context.grant_proof(fields.token, None, None)?;
    let missing = || {
        Problem::missing_field(
            "client_address",
            "send the address of your own socket, as IP:PORT",
        )
    };
    require_direct_connection(&context, fields.client_address.ok_or_else(missing)?)?;
    let permit = context.state().attachments.try_acquire().ok_or_else(|| {
        Problem::new(codes::BUSY, "this server has its maximum number of attached locks: use another server, or rely on the lease")
    })?;
    let (mut terms, slot) = check_grant(&context, &proof).await?;
    terms.at_least_ms = fields.at_least.map_or(0, ParsedDuration::as_ms);
    let response = json_ok_at_slot(slot, &AttachedBody::of(&proof));
    let (lines, body) = mpsc::channel(1);
    drop(spawn(async move {
        witness_exit(context.without_arrival_time(), proof, terms, lines).await;
        drop(permit);
    }));
    Ok(with_streamed_body(response, body))
}

/// A proxy also closes its connection if it stops, or if that of its client is reset. One on the same host differs by its port.
fn require_direct_connection(context: &Context, claimed: SocketAddr) -> Result<(), Problem> {
    let is_claimed = |peer: SocketAddr| {
        peer.ip().to_canonical() == claimed.ip().to_canonical() && peer.port() == claimed.port()
    };
    match context.direct_peer().is_some_and(is_claimed) {
        true => Ok(()),
        false => Err(Problem::new(
            codes::UNSUPPORTED,
            "this connection passes a proxy, NAT or another group, so its end would not prove the holder's: connect directly to a server of the zone",
        )),
    }
}

/// Fails unless the grant holds.
async fn check_grant(context: &Context, proof: &Proof) -> Result<(ExitTerms, Slot), Problem> {
    let query = Query::Verify(proof.clone().into());
    let seen = read!(context, ClientRequest::Read(query), Verdict)?;
    let not_held = || Problem::from_refusal(Refusal::NotHeld, None, seen.slot);
    let terms = ExitTerms {
        held_ms: seen
            .value
            .verdict
            .held
            .as_ref()
            .ok_or_else(not_held)?
            .held_ms,
        at_least_ms: 0,
        lock_delay_ms: seen.value.lock_delay_ms,
    };
    Ok((terms, seen.slot))
}

/// Keeps the response open until the grant ends, or until another server would be a better witness.
async fn witness_exit(
    context: Context,
    proof: Proof,
    mut terms: ExitTerms,
    lines: mpsc::Sender<Bytes>,
) {
    let attached_at = clock::now();
    let check_repeatedly = async {
        clock::sleep(CHECK_INTERVAL).await;
        while Box::pin(check_grant(&context, &proof)).await.is_ok() {
            clock::sleep(CHECK_INTERVAL).await;
        }
    };
    select! { biased;
        () = lines.closed() => {}
        () = check_repeatedly => return,
        () = wait_until_superseded(&context) => return,
    }
    if context.head().source.is_closed_by_peer() {
        terms.held_ms += clock::millis(clock::now().since(attached_at));
        Box::pin(end_grant(&context, proof, terms)).await;
    }
}

async fn end_grant(context: &Context, proof: Proof, mut terms: ExitTerms) {
    while terms.needs_forcing() {
        // Forcing a grant that was released would end its minimum time.
        let Ok((present, _)) = check_grant(context, &proof).await else {
            return;
        };
        terms.held_ms = present.held_ms;
        match terms.minimum_time_left() {
            Duration::ZERO => break,
            left => clock::sleep(left.min(CHECK_INTERVAL)).await,
        }
    }
    let request = ClientRequest::for_holder_exit(proof, terms);
    let gateway = &context.state().gateway;
    gateway.release_undelivered(context.zone(), request);
}

/// Returns when this server is drained or stops, or when the zone moves.
async fn wait_until_superseded(context: &Context) {
    let mut config = context.state().config.clone();
    let can_witness = |config: &Config| {
        let shared = config.shared();
        !shared.is_draining(config.me()) && shared.directory().serves(context.zone())
    };
    while can_witness(&config.current()) && config.changed().await {}
}
