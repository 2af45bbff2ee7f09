//! Moves this server to the next stage of a rotation of the token key. No key enters the log.

use crate::context::Context;
use crate::request::params::requests;
use crate::response::json_document::{documents, json_ok_without_slot};
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use crate::state::rotation_stage::StageRequest;
use tenure_core::config::Principal;
use tenure_core::node::Secrets;
use tenure_core::wire::codes;
use tenure_rt::sync::oneshot;

requests! {
    TokenKeyParams { stage, old_key_id, new_key }
}

documents! {
    /// The token keys of a server.
    struct TokenKeyBody {
        /// Their IDs, as in the server's status.
        token_key: String,
    }
}

pub(crate) async fn rotate(context: Context, fields: Box<TokenKeyParams>) -> HandlerResult {
    // Only a TLS certificate proves this principal.
    if context.principal() != Principal::Root || context.is_forwarded() {
        let detail = "this request needs the token key and TLS: run `tenure token-key --rotate NEW_FILE --root DIR`";
        return Err(Problem::new(codes::FORBIDDEN, detail));
    }
    reject_field_if(
        context.is_dry_run(),
        "explain",
        "for a dry run, send the stage `unchanged`",
    )?;
    let missing = |field| Problem::missing_field(field, "this field is required");
    let (reply_to, reply) = oneshot::channel();
    let request = StageRequest {
        stage: fields.stage.ok_or_else(|| missing("stage"))?,
        old_key_id: fields.old_key_id.ok_or_else(|| missing("old_key_id"))?,
        new_key: Secrets::new(fields.new_key.ok_or_else(|| missing("new_key"))?),
        reply_to,
    };
    let keyring = &context.state().keyring;
    keyring.request_stage(request).await;
    let result = reply
        .await
        .map_err(|_| Problem::new(codes::NOT_READY, "this server is stopping"))?;
    result.map_err(|reason| Problem::new(codes::CONFIG_UNFIT, reason))?;
    let token_key = keyring.current().key_ids();
    Ok(json_ok_without_slot(&TokenKeyBody { token_key }))
}
