//! Prints who held locks at a time, or during a period.

use super::HistoryArgs;
use super::pages::Pages;
use super::rows::{RowPrinter, format_local_time, format_row_cause, format_row_mode};
use crate::output::duration::format_optional_duration;
use crate::output::exit::Exit;
use crate::output::lock_fields::format_json_lock_name;
use crate::output::response_reader::{array_or_empty, safe_json_text};
use serde_json::Value;

const HEAD: [&str; 9] = [
    "LOCK", "HOLDER", "USER", "FROM", "HELD", "END", "WAITED", "MODE", "FENCE",
];
const FIELDS: &[&str] = &[
    "lock",
    "holder",
    "user",
    "began",
    "ended",
    "end",
    "waited_ms",
    "held_ms",
    "mode",
    "permits",
    "capacity",
    "fence",
    "by",
    "reason",
];

pub(super) async fn print_grants(args: &HistoryArgs) -> Result<(), Exit> {
    let at = [("at", args.at.map(|it| it.to_string()))];
    let mut pages = Pages::open(args, "history/grants", &at).await?;
    let (mut printer, mut left) = (
        RowPrinter::new(args.output, HEAD, grant_cells, FIELDS),
        args.limit,
    );
    while left != Some(0)
        && let Some(page) = pages.next_page(left).await?
    {
        let grants = array_or_empty(&page["grants"]);
        printer.print(grants)?;
        left = left.map(|left| left.saturating_sub(grants.len()));
    }
    if pages.has_more() {
        eprintln!("tenure: later grants follow; without --limit all are printed");
    }
    pages.print_warnings(true);
    Ok(())
}

fn grant_cells(grant: &Value) -> [String; 9] {
    let end = match (safe_json_text(&grant["end"]), format_row_cause(grant)) {
        (end, _) if end.is_empty() => "still held".to_owned(),
        (end, cause) if cause.is_empty() => end,
        (end, cause) => format!("{end} ({cause})"),
    };
    [
        format_json_lock_name(&grant["lock"]),
        safe_json_text(&grant["holder"]),
        safe_json_text(&grant["user"]),
        format_local_time(&grant["began"]),
        format_optional_duration(grant["held_ms"].as_u64()),
        end,
        format_optional_duration(grant["waited_ms"].as_u64()),
        format_row_mode(grant),
        grant["fence"].to_string(),
    ]
}
