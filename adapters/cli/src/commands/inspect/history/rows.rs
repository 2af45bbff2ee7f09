//! Prints the rows of the history as a table, as JSON or as CSV.

use super::table::{Column, ColumnKind, RowTable};
use super::{HistoryArgs, HistoryFormat};
use crate::output::blockers::rows_have_users;
use crate::output::csv::{csv_text, print_csv_header, print_csv_row};
use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::lock_fields::format_lock_name;
use crate::output::print::print_lines;
use crate::output::response_reader::{Document, safe_text, safe_text_or_empty};
use crate::output::table::terminal_width;
use crate::output::text::join_with;
use serde_json::Value;
use std::borrow::Cow;
use tenure_core::protocol::key::{Key, KeyKind, Value as PairValue};
use tenure_server::bodies::ModeBody;

/// The fields that are times. They have the server's form, and need no protection in CSV.
const TIMES: [&str; 3] = ["time", "began", "ended"];

/// Prints rows, page by page.
pub(super) struct RowPrinter<Body> {
    format: HistoryFormat,
    table: RowTable<Document<Body>>,
    /// The fields that CSV has.
    fields: &'static [&'static str],
    has_header: bool,
}

impl<Body> RowPrinter<Body> {
    pub(super) fn new(
        format: HistoryFormat,
        columns: Vec<Column<Document<Body>>>,
        fields: &'static [&'static str],
    ) -> Self {
        Self {
            format,
            table: RowTable::new(columns, terminal_width()),
            fields,
            has_header: false,
        }
    }

    pub(super) fn print(&mut self, rows: &[Document<Body>]) -> Result<(), Exit> {
        match self.format {
            HistoryFormat::Table => print_lines(self.table.format_page(rows)),
            HistoryFormat::Json => print_lines(rows),
            HistoryFormat::Csv => {
                if !std::mem::replace(&mut self.has_header, true) {
                    print_csv_header(self.fields)?;
                }
                let print = |row: &Document<Body>| {
                    print_csv_row(
                        self.fields
                            .iter()
                            .map(|field| csv_cell(field, &row.json[field])),
                    )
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
pub(super) fn lock_column<Row>(
    args: &HistoryArgs,
    cell: fn(&Row) -> String,
) -> Option<Column<Row>> {
    let is_needed = args.of.name.is_none() || terminal_width().is_none();
    is_needed.then(|| Column::new("LOCK", ColumnKind::Name(cell)))
}

/// A terminal shows the pool of a claim that was not granted, instead of its lock.
pub(super) fn format_row_pool(labels: Option<&str>, outcome: Option<&str>) -> Option<String> {
    let labels = labels.filter(|_| rows_have_users() && outcome != Some("granted"))?;
    Some(format!("pool {}", safe_text(labels)))
}

/// The name of a lock, without the encoding of claims for limits and of channels.
pub(super) fn format_row_lock(name: &str) -> String {
    let Ok(key) = Key::from_text(name) else {
        return safe_text(name);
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
            let pair = Key::from_pairs(&[(&name, value)]).map(|key| key.to_string());
            pair.unwrap_or_default().trim_matches(['{', '}']).to_owned()
        }
    });
    terminal_safe_text(join_with(std::iter::once(subject).chain(pairs), " "))
}

/// The user, and on a terminal the owner.
pub(super) fn format_row_user(user: Option<&str>, owner: Option<&str>) -> String {
    let mut text = safe_text_or_empty(user);
    if let Some(owner) = owner.filter(|_| rows_have_users()) {
        text += &format!(" (owner {})", safe_text(owner));
    }
    text.trim_start().to_owned()
}

pub(super) fn format_row_mode(mode: &ModeBody) -> String {
    match (mode.permits, mode.capacity) {
        (Some(permits), Some(capacity)) => format!("{permits} of {capacity}"),
        _ => safe_text(&mode.mode),
    }
}

/// The operator and the reason, or the description of a change.
pub(super) fn format_row_cause(parts: &[&Option<Cow<str>>]) -> String {
    let parts = parts.iter().map(|part| safe_text_or_empty(part.as_deref()));
    join_with(parts.filter(|part| !part.is_empty()), ": ")
}
