//! Writes data on a lock: its value, its labels and its taints.

use crate::context::{Context, respond};
use crate::handlers::lock_bodies::WrittenBody;
use crate::request::params::requests;
use crate::response::json_document::documents;
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use http::header::IF_MATCH;
use tenure_core::base::ids::Version;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command;
use tenure_core::protocol::key::Key;
use tenure_core::protocol::tag_edit::TagEdit;
use tenure_core::protocol::tags::Tags;

requests! {
    /// Writes data on a lock.
    WriteParams { token, signature, session, seq, done_through, version, value, labels, taints }
    /// Writes the taints of a prefix.
    TaintPrefixParams { prefix, taints }
    /// Changes labels or taints by name.
    EditParams { set, removed_names }
    /// Changes the taints of a prefix by name.
    EditPrefixParams { prefix, set, removed_names }
}

documents! {
    /// Labels or taints were changed by name.
    struct EditedBody of(key: &Key, version: Version, old: &Tags, new: &Tags) {
        lock: String = key.to_string(),
        /// The version of the lock's data.
        version: String = version.to_string(),
        /// All labels or taints before the change.
        old: String = old.to_string(),
        /// All of them after it.
        new: String = new.to_string(),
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
    let client = context
        .retry_identity(fields.session, fields.seq, fields.done_through)
        .await?;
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
    let key = prefix_key(fields.prefix)?;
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

fn prefix_key(prefix: Option<String>) -> Result<Key, Problem> {
    // An empty variable must not freeze the whole zone.
    let detail = "the beginning of the paths is required, such as deploy/, or * for all paths";
    let prefix = prefix.filter(|text| !text.is_empty());
    let prefix = prefix.ok_or_else(|| Problem::missing_field("prefix", detail))?;
    Key::for_path_prefix(prefix.strip_suffix('*').unwrap_or(&prefix))
        .map_err(|error| Problem::bad_value("prefix", error.to_string()))
}

pub(crate) async fn edit_labels(context: Context, fields: Box<EditParams>) -> HandlerResult {
    let edit = TagEdit::labels(context.lock_key(), fields.set.unwrap_or_default());
    submit_edit(&context, edit, fields.removed_names).await
}

pub(crate) async fn edit_taints(context: Context, fields: Box<EditParams>) -> HandlerResult {
    // The answer would report success, and deployments would go on.
    let looks_like_prefix = context
        .lock_key()
        .path()
        .is_some_and(|path| path.ends_with('*'));
    let detail = "for a prefix, use /v1/locks:taint?prefix=…; for one lock whose name ends with *, use :write";
    reject_field_if(looks_like_prefix, "lock", detail)?;
    let edit = TagEdit::taints(context.lock_key(), fields.set.unwrap_or_default());
    submit_edit(&context, edit, fields.removed_names).await
}

pub(crate) async fn edit_prefix_taints(
    context: Context,
    fields: Box<EditPrefixParams>,
) -> HandlerResult {
    let edit = TagEdit::taints(prefix_key(fields.prefix)?, fields.set.unwrap_or_default());
    submit_edit(&context, edit, fields.removed_names).await
}

async fn submit_edit(
    context: &Context,
    edit: TagEdit,
    removed: Option<Vec<String>>,
) -> HandlerResult {
    let detail = "this change does not depend on a grant: remove the header, or use :write";
    let has_token = context.headers().contains_key("lock-token");
    reject_field_if(has_token, "Lock-Token", detail)?;
    let key = edit.key().clone();
    let edit = edit.removing(&removed.unwrap_or_default());
    let edit = edit.map_err(|error| Problem::bad_value("remove", error.to_string()))?;
    let client = context.idempotency_identity()?;
    let decided = context
        .submit_change(client, ClientRequest::EditTags { edit })
        .await?;
    respond!(decided, Answer::TagsEdited { version, old, new } => EditedBody::of(&key, version, &old, &new))
}
