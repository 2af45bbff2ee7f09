//! `PATCH` of a lock, which renews a grant, converts it to other modes, or adopts it.

use super::owner::{self, OwnedGrant};
use crate::context::{Context, respond};
use crate::handlers::acquire::lock_claim_params::build_lock_set;
use crate::handlers::acquire::wait::WaitOptions;
use crate::handlers::lock_bodies::{ConvertedBody, RenewedBody};
use crate::request::params::{SharingParams, TtlParam, requests};
use crate::response::json_document::json_ok_at_slot;
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use tenure_core::base::ids::Slot;
use tenure_core::base::value_parsers::ParsedDuration;
use tenure_core::node::input::ClientRequest;
use tenure_core::node::output::Failure;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;

requests! {
    /// A renewal, a conversion or an adoption.
    UpdateParams { token, signature, session, seq, done_through, ttl, follows, shorten, mode, permits, capacity, all, wait, owner, adopt }
}

/// Chooses the operation by the fields of the request.
pub(crate) async fn update_grant(context: Context, mut fields: Box<UpdateParams>) -> HandlerResult {
    let sharing = SharingParams {
        mode: fields.mode,
        permits: fields.permits,
        capacity: fields.capacity,
    };
    let converts = fields.all.is_some() || sharing != SharingParams::default();
    let adopts = fields.adopt.unwrap_or_default();
    if !converts && !adopts {
        return renew(context, fields).await;
    }
    reject_field_if(
        fields.shorten == Some(true),
        "shorten",
        "only a renewal can shorten a lease",
    )?;
    let detail = "a conversion or an adoption needs the token";
    reject_field_if(fields.owner.is_some(), "owner", detail)?;
    if adopts {
        let changes = converts || fields.ttl.is_some() || fields.follows.is_some();
        let detail = "an adoption changes neither modes nor ttl, and never waits";
        reject_field_if(changes || fields.wait.is_some(), "adopt", detail)?;
        return Box::pin(adopt(context, fields)).await;
    }
    let locks = parse_new_modes(&context.lock_key(), sharing, &mut fields)?;
    convert(context, locks, fields).await
}

/// Restarts the ttl of a grant.
async fn renew(context: Context, mut fields: Box<UpdateParams>) -> HandlerResult {
    reject_field_if(fields.wait.is_some(), "wait", "a renewal never waits")?;
    // A renewal is never answered from a stored result (rule 15), so the client's key is not passed
    // on. An invalid key is an error here as well.
    let client = context
        .retry_identity(fields.session, fields.seq, fields.done_through)
        .await?;
    let detail = "`follows` needs the `ttl` to which the lease is shortened";
    reject_field_if(
        fields.follows.is_some() && fields.ttl.is_none(),
        "follows",
        detail,
    )?;
    let shortens = fields.shorten == Some(true) && fields.follows.is_none();
    let detail = "`shorten` needs the `ttl` to which the lease is shortened";
    reject_field_if(shortens && fields.ttl.is_none(), "shorten", detail)?;
    if shortens && !matches!(client, RetryIdentity::Key(_)) {
        let detail = "`shorten` needs a new key, so that a late copy can't undo a later renewal";
        return Err(Problem::missing_field("Idempotency-Key", detail));
    }
    let mut warnings = Vec::new();
    let context = context.with_previous_renewal(fields.follows);
    let ttl_ms = fields.ttl.map(renewal_ttl_ms).transpose();
    let proof = match fields.owner.take() {
        None => context.grant_proof(fields.token, fields.signature, fields.session)?,
        Some(owner) => match Box::pin(context.find_owned_grant(owner, fields.token)).await? {
            OwnedGrant::Held(proof) => proof,
            OwnedGrant::NotHeld(slot) => return owner::not_held(&context, slot),
        },
    };
    let request = ClientRequest::Renew {
        proof,
        ttl_ms: ttl_ms?,
    };
    let decided = match shortens {
        true => Box::pin(shorten_lease(&context, client, request)).await?,
        false => context.submit_change(RetryIdentity::None, request).await?,
    };
    respond!(decided, Answer::Renewed { fence, ttl_ms, revoked_ms, renewal, remaining_ms } => {
        if let (Some(_), Some(_), Some(number)) = (fields.ttl, remaining_ms, renewal) {
            warnings.push(format!(
                "the lease keeps its later end, and the shorter ttl counts for later renewals: \
                 to end it earlier, repeat the request with follows={number}"
            ));
        }
        RenewedBody::of(&context.lock_key(), fence, ttl_ms, revoked_ms, renewal, remaining_ms, warnings)
    })
}

/// Renews twice: the first renewal tells the number that the second one follows.
///
/// If no copy is done after the first renewal, the client has had no answer yet. So its next renewal comes
/// later, and either outdates that number or follows the second renewal.
async fn shorten_lease(
    context: &Context,
    client: RetryIdentity,
    request: ClientRequest,
) -> Result<(Answer, Slot), Problem> {
    let marker = context.request_marker(client, "shorten");
    let mut decided = context
        .submit_change(RetryIdentity::None, request.clone())
        .await?;
    if let Answer::Renewed {
        renewal,
        remaining_ms: Some(_),
        ..
    } = decided.0
        && context.find_done_copy(marker).await?.is_none()
    {
        let following = context.clone().with_previous_renewal(renewal);
        decided = following
            .submit_change(RetryIdentity::None, request)
            .await?;
    }
    // The lease has changed, so an error must not say that nothing was applied.
    let marked = context.mark_as_done(marker).await;
    marked.map_err(|_| Problem::from_failure(&Failure::Unknown))?;
    Ok(decided)
}

fn renewal_ttl_ms(ttl: TtlParam) -> Result<u64, Problem> {
    let detail = match ttl {
        TtlParam::For(ttl) => return Ok(ttl.as_ms()),
        TtlParam::Connected => "only a new claim can bind a lock to its connection",
        TtlParam::Static => "a renewal needs a duration: it can't make the lock static",
    };
    Err(Problem::bad_value("ttl", detail))
}

/// The locks of the grant of `key`, or some of them, with their new modes.
fn parse_new_modes(
    key: &Key,
    sharing: SharingParams,
    fields: &mut UpdateParams,
) -> Result<LockSet, Problem> {
    let detail = "a request renews or converts: what is converted keeps what is left of its life";
    reject_field_if(fields.ttl.is_some(), "ttl", detail)?;
    reject_field_if(fields.follows.is_some(), "follows", detail)?;
    let all = fields.all.take();
    let one = all.is_none().then(|| key.clone());
    let locks = build_lock_set(one, all, sharing)?;
    let detail = "the address must name the first of these locks, in the order of names";
    reject_field_if(locks.first().key != *key, "all", detail)?;
    Ok(locks)
}

/// Changes the modes in which a grant holds its locks. The request may wait.
async fn convert(context: Context, locks: LockSet, fields: Box<UpdateParams>) -> HandlerResult {
    let client = context
        .retry_identity(fields.session, fields.seq, fields.done_through)
        .await?;
    let proof = context.grant_proof(fields.token, fields.signature, fields.session)?;
    let wait_ms = fields.wait.map_or(0, ParsedDuration::as_ms);
    let request = ClientRequest::Convert(proof.convert(locks.clone(), wait_ms));
    let mut call = context.start_node_call(client, request)?;
    call.key = fields.token.and_then(|token| token.key);
    match context.await_first_answer(&mut call).await? {
        (Answer::Converted { fence }, _, slot) => {
            Ok(json_ok_at_slot(slot, &ConvertedBody::of(&locks, fence)))
        }
        first => {
            let timeout = (wait_ms > 0).then(|| context.wait_timeout(wait_ms, &locks));
            let options = WaitOptions::new(client, timeout);
            context.await_claim(call, first, options).await
        }
    }
}

/// Replaces a grant by one with a new fence and token.
async fn adopt(context: Context, fields: Box<UpdateParams>) -> HandlerResult {
    let client = context
        .retry_identity(fields.session, fields.seq, fields.done_through)
        .await?;
    let proof = context.grant_proof(fields.token, fields.signature, fields.session)?;
    let mut call = context.start_node_call(client, ClientRequest::Adopt { proof })?;
    call.key = fields.token.and_then(|token| token.key);
    let answer = context.await_first_answer(&mut call).await?;
    let options = WaitOptions::new(client, None);
    context.await_claim(call, answer, options).await
}
