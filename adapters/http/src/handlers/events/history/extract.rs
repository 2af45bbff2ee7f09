//! Sends a part of the history to a server that lacks it.

use super::reader::HistoryReader;
use super::selection::Selection;
use crate::client::percent_encode;
use crate::context::Context;
use crate::handlers::backup::binary_response;
use crate::request::params::requests;
use crate::response::problem::{HandlerResult, Problem};
use tenure_core::base::ids::Slot;
use tenure_core::base::time::TimeOfDay;
use tenure_core::protocol::history_record::{LogPoint, LogSpan};

requests! {
    ExtractParams { entries }
}

/// The address at which a server sends what it has of these entries of a zone's history.
pub fn extract_path(zone: &str, LogSpan { after, through }: LogSpan) -> String {
    let [after, through] =
        [after, through].map(|point| format!("{}.{}", point.slot, point.time.as_millis()));
    let zone = percent_encode(zone);
    format!("/v1/zones/{zone}/history/extract?entries={after}.{through}")
}

fn parse_span(text: &str) -> Option<LogSpan> {
    let mut numbers = text.split('.').map(|number| number.parse().ok());
    let mut next_point = || {
        Some(LogPoint {
            slot: Slot::new(numbers.next()??),
            time: TimeOfDay::from_millis(numbers.next()??),
        })
    };
    let after = next_point()?;
    let through = next_point()?;
    numbers
        .next()
        .is_none()
        .then_some(LogSpan { after, through })
}

/// Lets the node pass its records of all zones to the history. An idle one would keep the latest.
pub(crate) async fn flush_records(context: &Context) -> Result<(), Problem> {
    let context = context.for_internal_query();
    HistoryReader::begin(&context, Selection::everything()?, None)
        .await
        .map(drop)
}

pub(crate) async fn send_extract(context: Context, fields: Box<ExtractParams>) -> HandlerResult {
    let reader = HistoryReader::begin(&context, Selection::everything()?, None).await?;
    // An extract has all records, whatever their locks are. A drained server would refuse this check.
    if !reader.may_read_all_zones() {
        context.require_global_read_right().await?;
    }
    let detail = "two slots with their times are required, such as 0.0.100.0";
    let entries = fields
        .entries
        .ok_or_else(|| Problem::missing_field("entries", detail))?;
    let wanted = parse_span(&entries).ok_or_else(|| Problem::bad_value("entries", detail))?;
    let searched = reader
        .search(move |view| view.extract(wanted).map(|extract| extract.encode()))
        .await?;
    Ok(binary_response(searched.found.unwrap_or_default()))
}
