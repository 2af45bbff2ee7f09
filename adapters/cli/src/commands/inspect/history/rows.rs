//! Prints the rows of the history as a table, as JSON or as CSV.

use super::HistoryFormat;
use crate::output::csv::{csv_text, print_csv_header, print_csv_row};
use crate::output::exit::Exit;
use crate::output::print::print_lines;
use crate::output::response_reader::{safe_json_text, str_or_empty};
use crate::output::table::TablePrinter;
use crate::output::text::join_with;
use crate::output::time_zone::local_time_zone;
use jiff::Timestamp;
use serde_json::Value;

/// The fields that are times. They have the server's form, and need no protection in CSV.
const TIMES: [&str; 3] = ["time", "began", "ended"];

/// Prints rows, page by page.
pub(super) struct RowPrinter<const N: usize> {
    format: HistoryFormat,
    table: TablePrinter<N>,
    cells: fn(&Value) -> [String; N],
    /// The fields that CSV has.
    fields: &'static [&'static str],
    has_header: bool,
}

impl<const N: usize> RowPrinter<N> {
    pub(super) fn new(
        format: HistoryFormat,
        head: [&'static str; N],
        cells: fn(&Value) -> [String; N],
        fields: &'static [&'static str],
    ) -> Self {
        Self {
            format,
            table: TablePrinter::new(head),
            cells,
            fields,
            has_header: false,
        }
    }

    pub(super) fn print(&mut self, rows: &[Value]) -> Result<(), Exit> {
        match self.format {
            HistoryFormat::Table => self.table.print_page(rows.iter().map(self.cells)),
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

/// A time of an answer in the time zone of this machine, in a form that `--at` reads. `-` if there is none.
pub(super) fn format_local_time(time: &Value) -> String {
    let Ok(time) = str_or_empty(time).parse::<Timestamp>() else {
        return "-".to_owned();
    };
    let local = time.to_zoned_datetime(local_time_zone());
    local.strftime("%Y-%m-%d %H:%M:%S%.3f").to_string()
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
