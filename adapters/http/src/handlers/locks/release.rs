//! Releases a grant, which the request names by its token or by its owner.

use super::owner::{self, OwnedGrant};
use crate::context::{Context, respond};
use crate::handlers::acquire::holder_details::min_hold_warning;
use crate::handlers::lock_bodies::ReleasedBody;
use crate::request::params::requests;
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use std::ops::ControlFlow;
use tenure_core::base::value_parsers::ParsedDuration;
use tenure_core::node::input::{ClientRequest, Proof};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::RetryIdentity;

requests! {
    ReleaseParams { token, signature, session, seq, done_through, all_entries, owner, strict, at_least }
}

impl ReleaseParams {
    fn is_strict(&self) -> bool {
        self.strict.unwrap_or_default()
    }

    async fn retry_identity(&self, context: &Context) -> Result<RetryIdentity, Problem> {
        context
            .retry_identity(self.session, self.seq, self.done_through)
            .await
    }
}

pub(crate) async fn release(context: Context, mut fields: Box<ReleaseParams>) -> HandlerResult {
    if let Some(owner) = fields.owner.take() {
        return Box::pin(release_by_owner(&context, &fields, owner)).await;
    }
    reject_field_if(fields.is_strict(), "strict", "it needs `owner`")?;
    let proof = context.grant_proof(fields.token, fields.signature, fields.session)?;
    let retry = fields.retry_identity(&context).await?;
    submit_release(&context, &fields, proof, retry).await
}

async fn release_by_owner(
    context: &Context,
    fields: &ReleaseParams,
    owner: String,
) -> HandlerResult {
    let action = format!("release {owner}");
    let found = context.find_owned_grant(owner, fields.token).await?;
    let retry = fields.retry_identity(context).await?;
    let marker = context.request_marker(retry, &action);
    if fields.is_strict() {
        return match owner::check_strictly(context, found, marker).await? {
            ControlFlow::Break(response) => Ok(response),
            ControlFlow::Continue(proof) => {
                submit_release(context, fields, proof, marker.identity()).await
            }
        };
    }
    let proof = match found {
        OwnedGrant::Held(proof) => proof,
        OwnedGrant::NotHeld(slot) => return owner::nothing_to_release(context, marker, slot).await,
    };
    // A late copy of an earlier release must not end the owner's next grant.
    if let Some(slot) = context.find_done_copy(marker).await? {
        return Ok(owner::ignore_late_release(context, slot));
    }
    submit_release(context, fields, proof, retry).await
}

async fn submit_release(
    context: &Context,
    fields: &ReleaseParams,
    proof: Proof,
    retry: RetryIdentity,
) -> HandlerResult {
    let mut warnings = Vec::new();
    let request = match fields.at_least.map(ParsedDuration::as_ms) {
        Some(at_least_ms) => {
            warnings.extend(Box::pin(min_hold_warning(context, proof.fence, at_least_ms)).await);
            ClientRequest::ReleaseAtLeast { proof, at_least_ms }
        }
        None => ClientRequest::Release {
            proof,
            all: fields.all_entries.unwrap_or_default(),
        },
    };
    let decided = context.submit_change(retry, request).await?;
    if fields.is_strict()
        && let (Answer::Released { already: true, .. }, slot) = decided
    {
        return owner::not_held(context, slot);
    }
    respond!(decided, Answer::Released { fence, already, entered } =>
        ReleasedBody::of(&context.lock_key(), fence, already, entered).with_warnings(warnings))
}
