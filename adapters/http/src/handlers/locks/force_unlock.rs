//! Requests with which operators take a lock from its holder, or end another client's session.

use crate::context::query_results::read;
use crate::context::{Context, respond};
use crate::request::params::requests;
use crate::response::json_document::{documents, to_strings, utf8_lossy};
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use std::borrow::Cow;
use tenure_core::base::ids::{Fence, SessionId};
use tenure_core::base::value_parsers::ParsedDuration;
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{self, Cause};
use tenure_core::protocol::key::Key;

requests! {
    ForceParams { fence, reason, by, hard }
    RevokeParams { fence, reason, by, after }
    KillParams { reason, by, hard }
}

documents! {
    /// A lock that an operator took, or revoked.
    struct ForcedBody<'a> of(
        key: &Key,
        fence: Fence,
        hard: bool,
        holder: &'a [u8],
        remaining_ms: Option<u64>,
        others: &[Key],
    ) {
        lock: String = key.to_string(),
        fence: u64 = fence.get(),
        /// The grant has ended. If this is false, it will end later.
        hard: bool,
        holder: Cow<'a, str> = utf8_lossy(holder),
        /// For how long the holder may still believe that it has the lock. null if forever.
        remaining_ms: Option<u64>,
        /// The other locks of the same claim, which end with this one.
        others?: Vec<String> = to_strings(others),
    }

    /// A session that an operator ended.
    struct KilledBody<'a> of(session: SessionId, identifier: &'a [u8], remaining_ms: u64) {
        session: String = session.to_hex(),
        hard: bool = true,
        identifier: Cow<'a, str> = utf8_lossy(identifier),
        /// For how long the client may still believe that it has its locks.
        remaining_ms: u64,
    }
}

/// Asks a holder for its lock, and gives it time to finish.
pub(crate) async fn revoke(context: Context, fields: Box<RevokeParams>) -> HandlerResult {
    let after_ms = fields.after.map_or(0, ParsedDuration::as_ms);
    force_end_grant(
        context,
        fields.fence,
        Some(after_ms),
        fields.by,
        fields.reason,
    )
    .await
}

/// Takes a lock from its holder at once.
pub(crate) async fn force_unlock(context: Context, fields: Box<ForceParams>) -> HandlerResult {
    require_hard_flag(fields.hard)?;
    force_end_grant(context, fields.fence, None, fields.by, fields.reason).await
}

/// Ends another client's grant, if it is still the one that the operator looked at.
async fn force_end_grant(
    context: Context,
    fence: Option<Fence>,
    after_ms: Option<u64>,
    by: Option<String>,
    reason: Option<String>,
) -> HandlerResult {
    let expected = context.if_match_fence()?;
    let differs = fence.zip(expected).is_some_and(|(one, other)| one != other);
    reject_field_if(differs, "If-Match", "it differs from `fence`")?;
    let missing =
        || Problem::missing_field("fence", "the fence of the grant to end, as `GET` shows it");
    let fence = fence.or(expected).ok_or_else(missing)?;
    let key = context.lock_key();
    let others = fetch_sibling_locks(&context, &key, fence).await?;
    let request = ClientRequest::Force(command::Force {
        key: key.clone(),
        fence,
        after_ms,
        cause: operator_and_reason(&context, by, reason)?,
    });
    let decided = context
        .submit_change(context.idempotency_identity()?, request)
        .await?;
    respond!(decided, Answer::Forced { fence, holder, remaining_ms, hard } =>
        ForcedBody::of(&key, fence, hard, &holder, remaining_ms, &others))
}

/// The other locks of the same claim, which end with this one.
async fn fetch_sibling_locks(
    context: &Context,
    key: &Key,
    fence: Fence,
) -> Result<Vec<Key>, Problem> {
    let key = key.clone();
    let view = read!(context, ClientRequest::Read(Query::Inspect { key }), Lock)?.value;
    let mut holders = view.holders.into_iter();
    let held = holders.find(|holder| holder.fence == fence);
    Ok(held.map_or_else(Vec::new, |held| held.others))
}

/// Ends another client's session at once.
pub(crate) async fn kill_session(context: Context, fields: Box<KillParams>) -> HandlerResult {
    require_hard_flag(fields.hard)?;
    let request = ClientRequest::Kill(command::Kill {
        session: context.session_in_path()?,
        cause: operator_and_reason(&context, fields.by, fields.reason)?,
    });
    let decided = context
        .submit_change(context.idempotency_identity()?, request)
        .await?;
    respond!(decided, Answer::Killed { session, identifier, remaining_ms } =>
        KilledBody::of(session, &identifier, remaining_ms))
}

/// Requires `hard=true`, by which the operator confirms that the holder may still believe it has
/// the lock.
fn require_hard_flag(hard: Option<bool>) -> Result<(), Problem> {
    let detail = "confirm with hard=true: the holder may still rely on the lock";
    match hard {
        Some(true) => Ok(()),
        Some(false) | None => Err(Problem::missing_field("hard", detail)),
    }
}

/// The operator and the reason. The default for the operator is the address of the client.
fn operator_and_reason(
    context: &Context,
    by: Option<String>,
    reason: Option<String>,
) -> Result<Cause, Problem> {
    let reason = reason.filter(|reason| !reason.is_empty());
    let detail = "a reason is required, for the logs and the history";
    let reason = reason.ok_or_else(|| Problem::missing_field("reason", detail))?;
    let by = by.unwrap_or_else(|| context.default_holder_name());
    Ok(Cause { by, reason })
}
