//! Prints the rows of the history as a table, as JSON or as CSV.

use super::table::{Column, ColumnKind, RowTable};
use super::{HistoryArgs, HistoryFormat};
use crate::output::blockers::rows_have_users;
use crate::output::csv::{csv_text, print_csv_header, print_csv_row};
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::lock_fields::format_lock_name;
use crate::output::print::print_lines;
use crate::output::response_reader::{safe_json_text, str_or_empty};
use crate::output::table::terminal_width;
use crate::output::text::join_with;
use serde_json::Value;
use tenure_core::protocol::key::{Key, KeyKind, Value as PairValue};

/// The fields that are times. They have the server's form, and need no protection in CSV.
const TIMES: [&str; 3] = ["time", "began", "ended"];

/// Prints rows, page by page.
pub(super) struct RowPrinter {
    format: HistoryFormat,
    table: RowTable,
    /// The fields that CSV has.
    fields: &'static [&'static str],
    has_header: bool,
}

impl RowPrinter {
    pub(super) fn new(
        format: HistoryFormat,
        columns: Vec<Column>,
        fields: &'static [&'static str],
    ) -> Self {
        Self {
            format,
            table: RowTable::new(columns, terminal_width()),
            fields,
            has_header: false,
        }
    }

    pub(super) fn print(&mut self, rows: &[Value]) -> Result<(), Exit> {
        match self.format {
            HistoryFormat::Table => print_lines(self.table.format_page(rows)),
            HistoryFormat::Json => print_lines(rows),
            HistoryFormat::Csv => {
                if !std::mem::replace(&mut self.has_header, true) {
                    print_csv_header(self.fields)?;
                }
                let print = |row: &Value| {
                    print_csv_row(self.fields.iter().map(|it| csv_cell(it, &row[it])))
                };
                rows.iter().try_for_each(print)
            }
        }
    }
}

fn csv_cell(field: &str, value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(time) if TIMES.contains(&field) => time.clone(),
        Value::String(text) => csv_text(text),
        // Spreadsheets keep 15 digits of a number, and a fence has 16.
        fence if field == "fence" => csv_text(&fence.to_string()),
        number => number.to_string(),
    }
}

/// The column of the lock. A terminal does without it if the command names one.
pub(super) fn lock_column(args: &HistoryArgs) -> Option<Column> {
    let kind = ColumnKind::Name(|row| match row["other_locks"].as_u64() {
        _ if rows_have_users() && row["labels"].is_string() && row["outcome"] != "granted" => {
            format!("pool {}", safe_json_text(&row["labels"]))
        }
        None | Some(0) => format_row_lock(&row["lock"]),
        Some(others) => format!("{} (+{others})", format_row_lock(&row["lock"])),
    });
    let is_needed = args.of.name.is_none() || terminal_width().is_none();
    is_needed.then_some(Column { head: "LOCK", kind })
}

/// The name of a lock, without the encoding of claims for limits and of channels.
pub(super) fn format_row_lock(name: &Value) -> String {
    let Ok(key) = Key::from_text(str_or_empty(name)) else {
        return safe_json_text(name);
    };
    let subject = match key.kind() {
        KeyKind::Limited => "limits".to_owned(),
        KeyKind::Channel => format!("queue {}", key.queue()),
        KeyKind::Workers => return format!("workers of {}", key.queue()),
        _ => return format_lock_name(&key),
    };
    let pairs = key
        .pairs()
        .into_iter()
        .filter(|(name, _)| !name.starts_with('_'));
    let pairs = pairs.map(|(name, value)| match value {
        PairValue::String(text) => format!("{name}={text}"),
        value => {
            let pair = Key::from_pairs(&[(&name, value)]).map(|it| it.to_string());
            pair.unwrap_or_default().trim_matches(['{', '}']).to_owned()
        }
    });
    terminal_safe_text(join_with(std::iter::once(subject).chain(pairs), " "))
}

/// The user, and on a terminal the owner.
pub(super) fn format_row_user(row: &Value) -> String {
    let mut text = safe_json_text(&row["user"]);
    if row["owner"].is_string() && rows_have_users() {
        text += &format!(" (owner {})", safe_json_text(&row["owner"]));
    }
    text.trim_start().to_owned()
}

pub(super) fn format_row_mode(row: &Value) -> String {
    match (row["permits"].as_u64(), row["capacity"].as_u64()) {
        (Some(permits), Some(capacity)) => format!("{permits} of {capacity}"),
        _ => safe_json_text(&row["mode"]),
    }
}

/// The operator and the reason, or the description of a change.
pub(super) fn format_row_cause(row: &Value) -> String {
    let parts = ["by", "reason", "detail"].map(|name| safe_json_text(&row[name]));
    join_with(parts.into_iter().filter(|part| !part.is_empty()), ": ")
}
