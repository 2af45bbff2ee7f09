//! How many events other limits of the history would delete.

use super::reader::{HistoryReader, busy_problem, require_history};
use super::selection::Selection;
use crate::context::Context;
use crate::request::params::requests;
use crate::response::json_document::documents;
use crate::response::problem::HandlerResult;
use tenure_core::base::value_parsers::ParsedDuration;
use tenure_core::config::Retention;

requests! {
    DeletionParams { history_age, history_size }
}

documents! {
    /// What a change of the history's limits would delete on the answering server.
    pub struct DeletionBody of(events: u64) {
        /// About so many events, in all zones.
        events: u64,
    }
}

pub(crate) async fn estimate_deletion(
    context: Context,
    fields: Box<DeletionParams>,
) -> HandlerResult {
    context.require_global_read_right().await?;
    // The query makes the node pass on its latest records. This group may own no zone.
    let internal = context.for_internal_query();
    let reader = HistoryReader::begin(&internal, Selection::everything()?, None).await?;
    // A limit that is not given deletes nothing more.
    let retention = Retention {
        age_ms: fields.history_age.map_or(u64::MAX, ParsedDuration::as_ms),
        bytes: fields.history_size.unwrap_or(u64::MAX),
    };
    let events = require_history(&context)?
        .estimate_deleted_events(context.principal(), retention)
        .await;
    Ok(reader.respond(&DeletionBody::of(events.map_err(busy_problem)?)))
}
