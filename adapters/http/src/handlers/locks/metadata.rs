//! Writes data on a lock: its value, its labels and its taints.

use crate::context::{Context, respond};
use crate::handlers::lock_bodies::WrittenBody;
use crate::request::params::requests;
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use http::header::IF_MATCH;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command;
use tenure_core::protocol::key::Key;

requests! {
    /// Writes data on a lock.
    WriteParams { token, signature, session, seq, done_through, version, value, labels, taints }
    /// Writes the taints of a prefix.
    TaintPrefixParams { prefix, taints }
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

/// Replaces the taints of all paths with a prefix.
pub(crate) async fn taint_prefix(
    context: Context,
    fields: Box<TaintPrefixParams>,
) -> HandlerResult {
    // An empty variable must not freeze the whole zone.
    let detail = "the beginning of the paths is required, such as deploy/, or * for all paths";
    let prefix = fields.prefix.filter(|text| !text.is_empty());
    let prefix = prefix.ok_or_else(|| Problem::missing_field("prefix", detail))?;
    let key = Key::for_path_prefix(prefix.strip_suffix('*').unwrap_or(&prefix))
        .map_err(|error| Problem::bad_value("prefix", error.to_string()))?;
    let detail = "the taints are required, such as freeze=audit; an empty text removes them";
    let taints = fields.taints;
    let request = ClientRequest::TaintPrefix {
        prefix: key.clone(),
        taints: taints.ok_or_else(|| Problem::missing_field("taints", detail))?,
    };
    let decided = context
        .submit_change(context.idempotency_identity()?, request)
        .await?;
    respond!(decided, Answer::Written { version } => WrittenBody::of(&key, version))
}
