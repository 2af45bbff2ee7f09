//! Past changes of the configuration.
//!
//! Each group records them with the zone `default`. After that has moved, a request for its history goes to
//! the new owner, so this one reads them from the group that is asked.

use super::cursor::HistoryCursor;
use super::selection::SelectionFields;
use super::{EventPaging, parse_position, respond_with_events};
use crate::context::Context;
use crate::request::params::requests;
use crate::response::problem::HandlerResult;
use tenure_history::Filter;

requests! {
    ConfigEventParams { at, from, period_end, time_zone, newest, limit, cursor, stale }
}

pub(crate) async fn list_config_events(
    context: Context,
    fields: Box<ConfigEventParams>,
) -> HandlerResult {
    context.require_global_read_right().await?;
    let context = context.for_internal_query();
    let cursor = HistoryCursor::decode(&context, fields.cursor.as_deref(), parse_position)?;
    let asked = SelectionFields {
        at: fields.at,
        from: fields.from,
        to: fields.period_end,
        time_zone: fields.time_zone,
        is_stale: fields.stale.unwrap_or_default(),
        ..SelectionFields::default()
    };
    let selection = asked.resolve(&context, cursor.now()).await?;
    let paging = EventPaging {
        cursor,
        newest: fields.newest,
        limit: fields.limit,
    };
    respond_with_events(&context, selection, paging, Filter::only_config_changes).await
}
