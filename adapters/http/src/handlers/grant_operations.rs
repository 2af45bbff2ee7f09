//! What else can be done with a lock: verify its grant, transfer it, write on it, pass its gate, and
//! change its permits.

use crate::context::{Context, reply_to_problem, respond};
use crate::handlers::lock_bodies::WrittenBody;
use crate::request::params::requests;
use crate::response::json_document::{
    ModeBody, documents, json_ok_at_slot, nonzero_fence, utf8_lossy,
};
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use crate::response::receipt::ReceiptSigner;
use http::header::IF_MATCH;
use std::borrow::Cow;
use tenure_core::base::ids::{Fence, TicketId};
use tenure_core::node::input::{self, ClientRequest, Query};
use tenure_core::node::output::Reply;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command;
use tenure_core::protocol::key::Key;
use tenure_core::query::{HolderView, Verdict};

requests! {
    Transfer { token, signature, session, seq, done_through, to }
    VerifyParams { token, session, fence, receipt }
    /// Writes data on a lock.
    WriteParams { token, signature, session, seq, done_through, version, value, labels, taints }
    GateParams { fence, remove }
    ResizeParams { capacity }
}

documents! {
    /// The number of permits of a lock.
    struct ResizedBody of(key: &Key, capacity: u32) {
        lock: String = key.to_string(),
        capacity: u32,
    }

    /// The gate of a lock after a request.
    struct PassedBody of(key: &Key, gate: Fence) {
        lock: String = key.to_string(),
        /// The highest fence that was passed.
        gate: Option<u64> = nonzero_fence(gate),
    }

    /// A lock that its holder transferred to a waiting claim.
    struct TransferredBody of(key: &Key, fence: Fence, to: TicketId) {
        lock: String = key.to_string(),
        fence: u64 = fence.get(),
        /// The ticket that got the lock.
        to: String = to.to_string(),
    }

    /// Whether a grant holds.
    struct VerifiedBody<'a> of(verdict: &'a Verdict, receipt: Option<String>) {
        lock: String = verdict.key.to_string(),
        fence: u64 = verdict.fence.get(),
        held: bool = verdict.held.is_some(),
        #[serde(flatten)]
        by: Option<ByBody<'a>> = verdict.held.as_ref().map(ByBody::of),
        /// The highest fence of all current holders.
        highest_fence: Option<u64> = verdict.highest.map(Fence::get),
        /// A signed receipt of this answer.
        receipt?: Option<String>,
    }

    struct ByBody<'a> of(held: &'a HolderView) {
        holder: Cow<'a, str> = utf8_lossy(&held.holder),
        #[serde(flatten)]
        mode: ModeBody = ModeBody::from_mode(held.mode),
        remaining_ms: Option<u64> = held.remaining_ms,
    }
}

pub(crate) async fn resize_capacity(context: Context, fields: Box<ResizeParams>) -> HandlerResult {
    let capacity = fields.capacity;
    let capacity = capacity.ok_or_else(|| Problem::missing_field("capacity", "how many?"))?;
    let key = context.lock_key();
    let request = ClientRequest::Resize { key, capacity };
    let decided = context
        .submit_change(context.idempotency_identity()?, request)
        .await?;
    respond!(decided, Answer::Resized { capacity } => ResizedBody::of(&context.lock_key(), capacity))
}

/// Checks whether a grant holds, for a program that is about to rely on it.
pub(crate) async fn verify_grant(context: Context, fields: Box<VerifyParams>) -> HandlerResult {
    let token = fields.token;
    let named = [
        ("Lock-Token", token.map(|token| token.fence)),
        ("fence", fields.fence),
        ("If-Match", context.if_match_fence()?),
    ];
    let mut named = named
        .into_iter()
        .filter_map(|(field, fence)| Some((field, fence?)));
    let fence = named.next().map(|(_, fence)| fence);
    let fence = fence.ok_or_else(|| {
        Problem::missing_field("fence", "name the grant by its `fence` or `token`")
    })?;
    if let Some((field, _)) = named.find(|(_, other)| *other != fence) {
        return Err(Problem::fence_mismatch(field));
    }
    let signs = fields.receipt.unwrap_or_default();
    if signs && token.is_none() {
        let detail = "only the holder gets a receipt: send the token";
        return Err(Problem::missing_field("token", detail));
    }
    context.retry_identity((fields.session, None, None)).await?;
    let bound = token.and_then(|token| token.key);
    let request = ClientRequest::Read(Query::Verify(input::Verify {
        key: context.lock_key(),
        fence,
        bound,
        token: token.map(|token| token.token),
        session: fields.session.map(|presented| presented.session),
    }));
    match context.query_node(request).await? {
        Reply::Verdict { verdict, slot, .. } => {
            let held = verdict.held.as_ref().filter(|_| signs);
            let (config, keyring) = (context.config(), context.state().keyring.current());
            let sign = |(held, signer): (_, &ReceiptSigner)| {
                let zone = (config.shared(), context.zone());
                signer.issue_receipt(zone, (&verdict, held), bound.as_ref())
            };
            let receipt = held.zip(keyring.receipt_signer()).map(sign);
            Ok(json_ok_at_slot(slot, &VerifiedBody::of(&verdict, receipt)))
        }
        reply => Err(reply_to_problem(reply)),
    }
}

/// Writes data on a lock, on behalf of its holder if there is a token.
pub(crate) async fn write_metadata(context: Context, fields: Box<WriteParams>) -> HandlerResult {
    let has_proof = fields.token.is_some();
    let has_condition = context.headers().contains_key(IF_MATCH);
    let detail = "it needs a `Lock-Token`, and names its grant; `version` names the written data";
    reject_field_if(has_condition && !has_proof, "If-Match", detail)?;
    let proof = || context.grant_proof(fields.token, fields.signature, fields.session);
    let proof = has_proof.then(proof).transpose()?;
    let numbered = (fields.session, fields.seq, fields.done_through);
    let client = context.retry_identity(numbered).await?;
    let key = context.lock_key();
    let write = Box::new(command::Write {
        key: key.clone(),
        fence: None,
        expect: fields.version,
        labels: fields.labels,
        value: fields.value.map(Into::into),
        taints: fields.taints,
    });
    let decided = context
        .submit_change(client, ClientRequest::Write { write, proof })
        .await?;
    respond!(decided, Answer::Written { version } => WrittenBody::of(&key, version))
}

/// Lets a fence pass the gate of the lock, or removes the gate.
pub(crate) async fn pass_or_remove_gate(
    context: Context,
    fields: Box<GateParams>,
) -> HandlerResult {
    let (fence, removes) = (fields.fence, fields.remove.unwrap_or_default());
    if fence.is_none() && !removes {
        let detail = "the fence of the client that wants to write is required; `remove=true` removes the gate";
        return Err(Problem::missing_field("fence", detail));
    }
    let detail = "give `fence` or `remove`, not both";
    reject_field_if(fence.is_some() && removes, "remove", detail)?;
    let key = context.lock_key();
    let pass = ClientRequest::Pass { key, fence };
    let decided = context
        .submit_change(context.idempotency_identity()?, pass)
        .await?;
    respond!(decided, Answer::Passed { gate } => PassedBody::of(&context.lock_key(), gate))
}

/// Transfers a lock from its holder to a waiting client. No other client gets it in between.
pub(crate) async fn transfer(context: Context, fields: Box<Transfer>) -> HandlerResult {
    let detail = "the `ticket` of the next holder is required: `GET` on the lock shows the queue";
    let to = fields
        .to
        .ok_or_else(|| Problem::missing_field("to", detail))?;
    let proof = context.grant_proof(fields.token, fields.signature, fields.session)?;
    let numbered = (fields.session, fields.seq, fields.done_through);
    let client = context.retry_identity(numbered).await?;
    let decided = context
        .submit_change(client, ClientRequest::Transfer { proof, to })
        .await?;
    respond!(decided, Answer::Transferred { fence, to } =>
        TransferredBody::of(&context.lock_key(), fence, to))
}
