//! Writes data on a lock: its value, its labels and its taints.

use crate::context::{Context, respond};
use crate::handlers::lock_bodies::WrittenBody;
use crate::request::params::requests;
use crate::response::problem::{HandlerResult, reject_field_if};
use http::header::IF_MATCH;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command;

requests! {
    /// Writes data on a lock.
    WriteParams { token, signature, session, seq, done_through, version, value, labels, taints }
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
