//! Names the holders before and after a time at which there was none.

use super::HistoryArgs;
use super::local_time::format_local_time;
use super::pages::Pages;
use crate::output::response_reader::safe_text_or_empty;
use tenure_server::bodies::{AskedPeriodBody, PastEventBody};

/// The events that are searched in each direction.
const EVENTS_MAX: usize = 200;

/// `period` is that of the empty answer. A neighbour that can't be found is left out.
pub(super) async fn describe_neighbours(args: &HistoryArgs, period: &AskedPeriodBody) -> String {
    let mut text = "no holder is recorded at that time".to_owned();
    let before = [
        ("to", period.from.clone()),
        ("newest", Some("true".to_owned())),
    ];
    if let Some(end) = find_event(args, &before, |event| event.held_ms.is_some()).await {
        text += &format!(
            "\n  before: {} until {}",
            safe_text_or_empty(end.holder.as_deref()),
            format_local_time(&end.time)
        );
    }
    let after = [("from", period.to.clone().or_else(|| period.from.clone()))];
    if let Some(start) = find_event(args, &after, |event| event.event == "granted").await {
        text += &format!(
            "\n  after:  {} from {}",
            safe_text_or_empty(start.holder.as_deref()),
            format_local_time(&start.time)
        );
    }
    text
}

async fn find_event(
    args: &HistoryArgs,
    period: &[(&str, Option<String>)],
    is_wanted: fn(&PastEventBody) -> bool,
) -> Option<PastEventBody<'static>> {
    period[0].1.as_ref()?;
    let mut pages = Pages::open_period(args, "events", period).await.ok()?;
    let events = pages.next_rows(Some(EVENTS_MAX)).await.ok()??;
    events.into_iter().find(is_wanted)
}
