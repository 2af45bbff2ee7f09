//! Checks whether a grant holds, and signs a receipt if its holder asks for one.

use crate::context::Context;
use crate::context::query_results::read;
use crate::handlers::locks::owner::OwnedGrant;
use crate::request::params::requests;
use crate::response::json_document::{ModeBody, documents, utf8_lossy};
use crate::response::problem::{HandlerResult, Problem};
use std::borrow::Cow;
use tenure_core::base::ids::Fence;
use tenure_core::node::input::{self, ClientRequest, Query};
use tenure_core::query::{HolderView, Verdict};

requests! {
    VerifyParams { token, session, fence, receipt, owner }
}

documents! {
    /// Whether a grant holds.
    pub struct VerifiedBody<'a> of(verdict: &'a Verdict, receipt: Option<String>) {
        lock: String = verdict.key.to_string(),
        /// The fence of the grant. 0 if an `owner` holds none.
        fence: u64 = verdict.fence.get(),
        held: bool = verdict.held.is_some(),
        #[serde(flatten)]
        by: Option<ByBody<'a>> = verdict.held.as_ref().map(ByBody::of),
        /// The highest fence of all current holders.
        highest_fence: Option<u64> = verdict.highest.map(Fence::get),
        /// A signed receipt of this answer.
        receipt?: Option<String>,
    }

    pub struct ByBody<'a> of(held: &'a HolderView) {
        holder: Cow<'a, str> = utf8_lossy(&held.holder),
        #[serde(flatten)]
        mode: ModeBody = ModeBody::from_mode(held.mode),
        remaining_ms: Option<u64> = held.remaining_ms,
        /// An operator has revoked the grant, and it ends after this time. Begin no further work.
        revoked_ms?: Option<u64> = held.revoked_ms,
    }
}

/// Checks whether a grant holds, for a program that is about to rely on it.
pub(crate) async fn verify_grant(context: Context, mut fields: Box<VerifyParams>) -> HandlerResult {
    let token = fields.token;
    let fence = match fields.owner.take() {
        None => named_fence(&context, &fields)?,
        Some(owner) => match Box::pin(context.find_owned_grant(owner, token)).await? {
            OwnedGrant::Held(proof)
                if fields.fence.is_none_or(|expected| expected == proof.fence) =>
            {
                proof.fence
            }
            OwnedGrant::Held(_) | OwnedGrant::NotHeld(_) => Fence::default(),
        },
    };
    let signs = fields.receipt.unwrap_or_default();
    if signs && token.is_none() {
        let detail = "only the holder gets a receipt: send the token";
        return Err(Problem::missing_field("token", detail));
    }
    context.retry_identity(fields.session, None, None).await?;
    let bound = token.and_then(|token| token.key);
    let request = ClientRequest::Read(Query::Verify(input::Verify {
        key: context.lock_key(),
        fence,
        bound,
        token: token.map(|token| token.token),
        session: fields.session.map(|presented| presented.session),
    }));
    let seen = read!(context, request, Verdict)?;
    let verdict = &seen.value.verdict;
    let config = context.config();
    let keyring = context.state().keyring.current();
    let receipt = match (&verdict.held, keyring.receipt_signer()) {
        (Some(held), Some(signer)) if signs => Some(signer.issue_receipt(
            config.shared(),
            context.zone(),
            verdict,
            held,
            bound.as_ref(),
        )),
        _ => None,
    };
    Ok(seen.respond(&VerifiedBody::of(verdict, receipt)))
}

/// The fence on which the token, the field and `If-Match` agree.
fn named_fence(context: &Context, fields: &VerifyParams) -> Result<Fence, Problem> {
    let named = [
        ("Lock-Token", fields.token.map(|token| token.fence)),
        ("fence", fields.fence),
        ("If-Match", context.if_match_fence()?),
    ];
    let mut named = named
        .into_iter()
        .filter_map(|(field, fence)| Some((field, fence?)));
    let fence = named.next().map(|(_, fence)| fence);
    let fence = fence.ok_or_else(|| {
        Problem::missing_field("fence", "name the grant by its `fence`, `token` or `owner`")
    })?;
    if let Some((field, _)) = named.find(|(_, other)| *other != fence) {
        return Err(Problem::fence_mismatch(field));
    }
    Ok(fence)
}
