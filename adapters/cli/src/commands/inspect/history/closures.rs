//! Describes the times in which locks were closed.

use super::events::Event;
use super::pages::Pages;
use super::rows::format_row_lock;
use super::table::Column;
use super::table::ColumnKind::{Name, Reason, Time};
use super::{HistoryArgs, HistoryFormat};
use crate::output::exit::Exit;
use crate::output::lock_fields::format_prefix;
use crate::output::lock_view::format_holder_names;
use crate::output::response_reader::{Document, safe_text};
use serde_json::Value;
use tenure_client::Key;
use tenure_server::bodies::{ClosureBody, PastEventBody};

pub(super) const CLOSURE_FIELDS: &[&str] = &[
    "lock", "prefix", "kind", "began", "ended", "taints", "user", "holder", "fence",
];

type Closure = Document<ClosureBody<'static>>;

pub(super) fn closure_columns() -> Vec<Column<Closure>> {
    let column = Column::<Closure>::new;
    vec![
        column("LOCK", Name(format_closed_locks)),
        column("FROM", Time(|row| row.began.as_deref())),
        column("UNTIL", Time(|row| row.ended.as_deref())),
        column("WHY", Reason(describe_closure)),
    ]
}

fn format_closed_locks(row: &Closure) -> String {
    match &row.prefix {
        Some(prefix) => format_prefix(prefix),
        None => format_row_lock(row.lock.as_deref().unwrap_or_default()),
    }
}

fn describe_closure(row: &Closure) -> String {
    let cause = match &*row.kind {
        "taint" => format_without_braces(row.taints.as_deref().unwrap_or_default()),
        "rate" => "a permit of the rate".to_owned(),
        kind => safe_text(kind).replace('_', " "),
    };
    let by = match (&row.holder, row.user.as_deref()) {
        (Some(holder), user) => {
            format_holder_names(holder.as_bytes(), user.unwrap_or_default().as_bytes(), b"")
        }
        (None, Some(user)) => safe_text(user),
        (None, None) => return format!("closed: {cause}"),
    };
    format!("closed: {cause}, by {by}")
}

pub(super) fn format_without_braces(taints: &str) -> String {
    safe_text(taints).trim_matches(['{', '}']).to_owned()
}

/// The starts and ends of the freezes above a lock or a pool, as events for its table. The server has
/// them as events of the prefix. `from` is for a command without a start.
pub(super) async fn find_freeze_events(args: &HistoryArgs, from: Option<&str>) -> Vec<Event> {
    let names_locks = args.of.name.as_ref().and_then(Key::path).is_some() || args.labels.is_some();
    let is_filtered = args.user.is_some() || args.has_claim_filter();
    if args.output != HistoryFormat::Table || !names_locks || is_filtered {
        return Vec::new();
    }
    read_freeze_events(args, from).await.unwrap_or_else(|exit| {
        eprintln!("tenure: freezes are not shown: {}", exit.message);
        Vec::new()
    })
}

async fn read_freeze_events(args: &HistoryArgs, from: Option<&str>) -> Result<Vec<Event>, Exit> {
    let mut pages = Pages::open(args, "closures", &[("from", from.map(str::to_owned))]).await?;
    let mut events = Vec::new();
    while let Some(rows) = pages.next_rows::<ClosureBody>(None).await? {
        for row in rows {
            let Some(Ok(key)) = row.prefix.as_deref().map(Key::for_path_prefix) else {
                continue;
            };
            let event = |name: &'static str, time, by| PastEventBody {
                event: name.into(),
                time,
                lock: Some(key.to_string()),
                reason: row.taints.clone().map(Into::into),
                by,
                ..PastEventBody::default()
            };
            events.extend(row.began.map(|time| event("frozen", time, row.user)));
            events.extend(row.ended.map(|time| event("thawed", time, None)));
        }
    }
    // All times have the same form, so they sort as text.
    let from = pages.period().from.as_deref().unwrap_or_default();
    let to = pages.period().to.as_deref();
    let is_in_period = |time: &str| from <= time && to.is_none_or(|to| time <= to);
    events.retain(|event| is_in_period(&event.time));
    events.sort_by(|one, other| one.time.cmp(&other.time));
    // Only tables have these events.
    let without_json = |body| Document {
        body,
        json: Value::Null,
    };
    Ok(events.into_iter().map(without_json).collect())
}
