//! The field `owner`, which stands for the token in a renewal, a release and a check.
//!
//! A linearizable read finds the grant with its proof. The request then goes on like one with that
//! token, so the log has no commands for owners.

use crate::context::Context;
use crate::context::late_copies::RequestMarker;
use crate::context::query_results::read;
use crate::handlers::lock_bodies::ReleasedBody;
use crate::response::dry_run::dry_run_response;
use crate::response::json_document::{json_ok_at_slot, utf8_lossy};
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use crate::transport::body::Response;
use std::ops::ControlFlow;
use tenure_core::base::ids::{Fence, Slot};
use tenure_core::base::token::TokenText;
use tenure_core::node::input::{ClientRequest, Proof, Query};
use tenure_core::protocol::answer::Refusal;
use tenure_core::query::{DryRun, HolderView, RequestState};

/// What a request with an `owner` has found.
pub(crate) enum OwnedGrant {
    Held(Proof),
    /// The owner does not hold the lock at this slot, or not under the fence in `If-Match`.
    NotHeld(Slot),
}

impl Context {
    /// The grant of an owner, for a request that must not have a token too.
    pub(crate) async fn find_owned_grant(
        &self,
        owner: String,
        token: Option<TokenText>,
    ) -> Result<OwnedGrant, Problem> {
        let detail = "name the grant by its owner or by its token, not both";
        reject_field_if(token.is_some(), "owner", detail)?;
        let expected = self.if_match_fence()?;
        let query = Query::OwnedGrant {
            key: self.lock_key(),
            owner: owner.into(),
        };
        let seen = read!(self, ClientRequest::Read(query), OwnedGrant)?;
        let proof = seen
            .value
            .filter(|proof| expected.is_none_or(|fence| fence == proof.fence));
        Ok(proof.map_or(OwnedGrant::NotHeld(seen.slot), OwnedGrant::Held))
    }
}

/// The answer to a renewal or a strict release by an owner that does not hold the lock.
pub(super) fn not_held(context: &Context, slot: Slot) -> HandlerResult {
    match context.is_dry_run() {
        true => Ok(dry_run_response(DryRun::Fail(Refusal::NotHeld), &[], slot)),
        false => Err(Problem::from_refusal(Refusal::NotHeld, None, slot)),
    }
}

/// The proof for a strict release, or else its answer. That release is made under `marker`, so that the retry
/// of one that has succeeded succeeds too.
pub(super) async fn check_strictly(
    context: &Context,
    found: OwnedGrant,
    marker: RequestMarker,
) -> Result<ControlFlow<Response, Proof>, Problem> {
    let (earlier, slot) = context.request_state(marker.identity(), false).await?;
    Ok(ControlFlow::Break(match (earlier, found) {
        (RequestState::Unknown, OwnedGrant::Held(proof)) => {
            return Ok(ControlFlow::Continue(proof));
        }
        (RequestState::Released(fence), _) if !context.is_dry_run() => json_ok_at_slot(
            slot,
            &ReleasedBody::of(&context.lock_key(), fence, false, 0),
        ),
        (RequestState::Unknown, OwnedGrant::NotHeld(slot)) if !context.is_dry_run() => {
            context.mark_as_done(marker).await?;
            not_held(context, slot)?
        }
        _ => not_held(context, slot)?,
    }))
}

/// The answer to a release by an owner that does not hold the lock. It succeeds, so that a machine can
/// release at each start. But the name may be misspelled, so it warns.
pub(super) async fn nothing_to_release(
    context: &Context,
    marker: RequestMarker,
    slot: Slot,
) -> HandlerResult {
    if context.is_dry_run() {
        return Ok(dry_run_response(DryRun::Do { ends: Vec::new() }, &[], slot));
    }
    context.mark_as_done(marker).await?;
    let key = context.lock_key();
    let inspect = ClientRequest::Stale(Query::Inspect { key: key.clone() });
    let holder = read!(context, inspect, Lock)?
        .value
        .holders
        .into_iter()
        .next();
    let body = ReleasedBody::of(&key, Fence::default(), true, 0);
    let warnings = vec![
        holder
            .as_ref()
            .map_or_else(|| NO_HOLDER_WARNING.to_owned(), other_holder_warning),
    ];
    Ok(json_ok_at_slot(slot, &body.with_warnings(warnings)))
}

/// The answer to a copy of that release, which must not end the owner's next grant.
pub(super) fn ignore_late_release(context: &Context, slot: Slot) -> Response {
    if context.is_dry_run() {
        return dry_run_response(DryRun::Do { ends: Vec::new() }, &[], slot);
    }
    let warning = "nothing was released: this `Idempotency-Key` was used before the present grant; send a new one";
    let body = ReleasedBody::of(&context.lock_key(), Fence::default(), true, 0);
    json_ok_at_slot(slot, &body.with_warnings(vec![warning.to_owned()]))
}

const NO_HOLDER_WARNING: &str = "nothing was released: no client holds a lock with this name";

fn other_holder_warning(view: &HolderView) -> String {
    let holder = utf8_lossy(&view.holder);
    let user = utf8_lossy(&view.user);
    let owner = utf8_lossy(&view.owner);
    format!(
        "nothing was released: the lock is held by {holder:?} (user {user:?}, owner {owner:?}) under fence {}",
        view.fence
    )
}
