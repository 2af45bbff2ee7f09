//! Describes the times in which locks were closed.

use super::pages::Pages;
use super::rows::format_row_lock;
use super::table::{Column, ColumnKind};
use super::{HistoryArgs, HistoryFormat};
use crate::output::exit::Exit;
use crate::output::lock_fields::format_prefix;
use crate::output::lock_view::format_json_holder;
use crate::output::response_reader::{safe_json_text, str_or_empty};
use serde_json::{Value, json};
use tenure_client::Key;

pub(super) const CLOSURE_FIELDS: &[&str] = &[
    "lock", "prefix", "kind", "began", "ended", "taints", "user", "holder", "fence",
];

pub(super) fn closure_columns() -> Vec<Column> {
    let columns = [
        ("LOCK", ColumnKind::Name(format_closed_locks)),
        ("FROM", ColumnKind::Time("began")),
        ("UNTIL", ColumnKind::Time("ended")),
        ("WHY", ColumnKind::Reason(describe_closure)),
    ];
    columns.map(|(head, kind)| Column { head, kind }).into()
}

fn format_closed_locks(row: &Value) -> String {
    let prefix = row["prefix"].as_str();
    prefix.map_or_else(|| format_row_lock(&row["lock"]), format_prefix)
}

fn describe_closure(row: &Value) -> String {
    let cause = match str_or_empty(&row["kind"]) {
        "taint" => format_without_braces(&row["taints"]),
        "rate" => "a permit of the rate".to_owned(),
        _ => safe_json_text(&row["kind"]).replace('_', " "),
    };
    if row["holder"].is_string() {
        format!("closed: {cause}, by {}", format_json_holder(row))
    } else if row["user"].is_string() {
        format!("closed: {cause}, by {}", safe_json_text(&row["user"]))
    } else {
        format!("closed: {cause}")
    }
}

pub(super) fn format_without_braces(taints: &Value) -> String {
    safe_json_text(taints).trim_matches(['{', '}']).to_owned()
}

/// The starts and ends of the freezes above a lock or a pool, as events for its table. The server has
/// them as events of the prefix. `from` is for a command without a start.
pub(super) async fn find_freeze_events(args: &HistoryArgs, from: Option<&str>) -> Vec<Value> {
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

async fn read_freeze_events(args: &HistoryArgs, from: Option<&str>) -> Result<Vec<Value>, Exit> {
    let mut pages = Pages::open(args, "closures", &[("from", from.map(str::to_owned))]).await?;
    let mut events = Vec::new();
    while let Some(rows) = pages.next_rows(None).await? {
        for row in &rows {
            let Some(Ok(key)) = row["prefix"].as_str().map(Key::for_path_prefix) else {
                continue;
            };
            let lock = key.to_string();
            let taints = &row["taints"];
            events.extend([
                json!({"event": "frozen", "time": row["began"], "lock": lock, "reason": taints, "by": row["user"]}),
                json!({"event": "thawed", "time": row["ended"], "lock": lock, "reason": taints}),
            ]);
        }
    }
    // All times have the same form, so they sort as text.
    let from = str_or_empty(&pages.period()["from"]);
    let to = pages.period()["to"].as_str();
    let is_in_period = |time: &str| from <= time && to.is_none_or(|to| time <= to);
    events.retain(|event| event["time"].as_str().is_some_and(is_in_period));
    events.sort_by(|one, other| one["time"].as_str().cmp(&other["time"].as_str()));
    Ok(events)
}
