//! Lays out the rows of the history. In a narrow terminal, the time, the holder and the reason stay.
//!
//! Output for programs has every column. A terminal gets them as far as they fit: first the columns go
//! that say nothing, then the reason gets a line of its own, then the optional columns go, and last names
//! lose their beginnings.

use super::local_time::{format_local_time, format_zone, to_local_time};
use crate::output::escape::escape_invisible;
use crate::output::table::{pad_to_width, truncate_to_width};
use crate::output::text::join_with;
use std::collections::BTreeSet;
use tenure_core::base::limits::HOLDER_BYTES_MAX;
use unicode_width::UnicodeWidthStr as _;

const GAP: &str = "  ";
/// No name is cut to less than this.
const NAME_WIDTH_MIN: usize = 14;

/// A column, with the way to its cells.
pub(super) struct Column<Row> {
    head: &'static str,
    kind: ColumnKind<Row>,
}

impl<Row> Column<Row> {
    pub(super) const fn new(head: &'static str, kind: ColumnKind<Row>) -> Self {
        Self { head, kind }
    }
}

pub(super) enum ColumnKind<Row> {
    /// A time, in the server's form.
    Time(fn(&Row) -> Option<&str>),
    /// It is never cut.
    Fixed(fn(&Row) -> String),
    /// It may lose its beginning, since names differ at their ends.
    Name(fn(&Row) -> String),
    /// It goes if the terminal is too narrow, the last one first.
    Optional(fn(&Row) -> String),
    /// Text for people. It may move below its row.
    Reason(fn(&Row) -> String),
}

/// A column of one page.
struct FilledColumn<'a, Row> {
    kind: &'a ColumnKind<Row>,
    head: String,
    cells: Vec<String>,
    width: usize,
}

/// Formats rows page by page.
pub(super) struct RowTable<Row> {
    columns: Vec<Column<Row>>,
    /// The width of the terminal, if there is one.
    width_max: Option<usize>,
    /// The lines above the last page. They are repeated only if they change.
    heading: Vec<String>,
}

impl<Row> RowTable<Row> {
    pub(super) const fn new(columns: Vec<Column<Row>>, width_max: Option<usize>) -> Self {
        Self {
            columns,
            width_max,
            heading: Vec::new(),
        }
    }

    pub(super) fn format_page(&mut self, rows: &[Row]) -> Vec<String> {
        if rows.is_empty() && !self.heading.is_empty() {
            return Vec::new();
        }
        let day = self.width_max.and_then(|_| self.common_day(rows));
        let mut columns = Vec::from_iter(
            self.columns
                .iter()
                .map(|column| FilledColumn::new(column, rows, day.is_some())),
        );
        let reasons = self
            .width_max
            .and_then(|width| fit_columns(&mut columns, width));
        let format_line = |cell: &dyn for<'c> Fn(&'c FilledColumn<Row>) -> &'c str| {
            let cells = columns.iter().map(|column| match self.width_max {
                Some(_) => pad_to_width(&cut_name(cell(column), column.width), column.width),
                None => pad_to_width(cell(column), column.width),
            });
            join_with(cells, GAP).trim_end().to_owned()
        };
        let heading = Vec::from_iter(day.into_iter().chain([format_line(&|column| &column.head)]));
        let is_new = self.heading.is_empty() || self.width_max.is_some() && heading != self.heading;
        let mut lines = if is_new { heading.clone() } else { Vec::new() };
        for index in 0..rows.len() {
            lines.push(format_line(&|column| &column.cells[index]));
            let reason = reasons
                .as_ref()
                .map(|column| &column.cells[index])
                .filter(|text| !text.is_empty());
            lines.extend(reason.map(|reason| format!("{GAP}↳ {reason}")));
        }
        self.heading = heading;
        lines
    }

    /// The date and the zone, if all times have the same.
    fn common_day(&self, rows: &[Row]) -> Option<String> {
        let time_columns = self.columns.iter().filter_map(|column| match column.kind {
            ColumnKind::Time(time_of) => Some(time_of),
            _ => None,
        });
        let times = time_columns
            .flat_map(|time_of| rows.iter().filter_map(time_of))
            .filter_map(to_local_time);
        let mut days = BTreeSet::from_iter(
            times.map(|time| format!("{} {}", time.date(), format_zone(&time))),
        );
        days.pop_first().filter(|_| days.is_empty())
    }
}

impl<'a, Row> FilledColumn<'a, Row> {
    fn new(column: &'a Column<Row>, rows: &[Row], omits_day: bool) -> Self {
        let mut head = column.head.to_owned();
        let cells: Vec<String> = match column.kind {
            ColumnKind::Time(time_of) if omits_day => {
                let clock = |row: &Row| {
                    to_local_time(time_of(row)?).map(|time| time.strftime("%H:%M:%S").to_string())
                };
                rows.iter()
                    .map(|row| clock(row).unwrap_or_default())
                    .collect()
            }
            ColumnKind::Time(time_of) => {
                let zone = |row: &Row| to_local_time(time_of(row)?).map(|time| format_zone(&time));
                let zones = BTreeSet::from_iter(rows.iter().filter_map(zone));
                if let (Some(zone), 1) = (zones.first(), zones.len()) {
                    head = format!("{head} ({zone})");
                }
                let cell = |row: &Row| {
                    let time = format_local_time(time_of(row).unwrap_or_default());
                    match zone(row).filter(|_| zones.len() > 1) {
                        Some(zone) => format!("{time} {zone}"),
                        None => time,
                    }
                };
                rows.iter().map(cell).collect()
            }
            ColumnKind::Fixed(cell)
            | ColumnKind::Name(cell)
            | ColumnKind::Optional(cell)
            | ColumnKind::Reason(cell) => rows
                .iter()
                .map(|row| escape_invisible(&cell(row)))
                .collect(),
        };
        let widest = cells.iter().map(|cell| cell.width()).max().unwrap_or(0);
        let width = match column.kind {
            ColumnKind::Reason(_) => widest,
            _ => widest.min(HOLDER_BYTES_MAX),
        };
        Self {
            kind: &column.kind,
            width: width.max(head.width()),
            head,
            cells,
        }
    }

    fn says_nothing(&self) -> bool {
        let is_plain = |cell: &String| ["", "-", "exclusive", "0 ms"].contains(&cell.as_str());
        let may_go = matches!(self.kind, ColumnKind::Optional(_) | ColumnKind::Reason(_));
        may_go && self.cells.iter().all(is_plain)
    }
}

/// Drops and narrows columns until they fit. Returns that of the reasons if it has to go below the rows.
fn fit_columns<'a, Row>(
    columns: &mut Vec<FilledColumn<'a, Row>>,
    width_max: usize,
) -> Option<FilledColumn<'a, Row>> {
    let excess = |columns: &[FilledColumn<Row>]| {
        let width: usize = columns.iter().map(|column| column.width + GAP.len()).sum();
        width.saturating_sub(width_max + GAP.len())
    };
    columns.retain(|column| !column.says_nothing());
    let reason = columns
        .iter()
        .position(|column| matches!(column.kind, ColumnKind::Reason(_)));
    let reasons = reason
        .filter(|_| excess(columns) > 0)
        .map(|index| columns.remove(index));
    while excess(columns) > 0
        && let Some(index) = columns
            .iter()
            .rposition(|column| matches!(column.kind, ColumnKind::Optional(_)))
    {
        columns.remove(index);
    }
    for _ in 0..excess(columns) {
        let names = columns
            .iter_mut()
            .filter(|column| matches!(column.kind, ColumnKind::Name(_)));
        match names.max_by_key(|column| column.width) {
            Some(widest) if widest.width > NAME_WIDTH_MIN => widest.width -= 1,
            _ => break,
        }
    }
    reasons
}

/// The longest end of a name that fits and begins at a separator, such as `…/jobs/881416`.
fn cut_name(name: &str, width: usize) -> String {
    if name.width() <= width {
        return name.to_owned();
    }
    let mut ends = name
        .match_indices(['/', '@', ':', '-', '.', ','])
        .map(|(index, _)| &name[index..]);
    match ends
        .find(|end| end.width() < width)
        .filter(|end| 2 * end.width() >= width)
    {
        Some(end) => format!("…{end}"),
        None => truncate_to_width(name, width),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(width: Option<usize>) -> Vec<String> {
        let column = Column::<String>::new;
        let columns = vec![
            column("HOLDER", ColumnKind::Name(String::clone)),
            column("END", ColumnKind::Fixed(|_| "forced".to_owned())),
            column("MODE", ColumnKind::Optional(|_| "exclusive".to_owned())),
            column(
                "FENCE",
                ColumnKind::Optional(|_| "1877043905724417".to_owned()),
            ),
            column("WHY", ColumnKind::Reason(|_| "olga: it hangs".to_owned())),
        ];
        RowTable::new(columns, width).format_page(&["gitlab/shop/payments/jobs/881977".to_owned()])
    }

    #[test]
    fn a_terminal_gets_the_holder_and_the_reason_at_any_width() {
        assert_eq!(
            lines(None)[1],
            "gitlab/shop/payments/jobs/881977  forced  exclusive  1877043905724417  olga: it hangs"
        );
        assert_eq!(
            lines(Some(80))[1],
            "gitlab/shop/payments/jobs/881977  forced  1877043905724417  olga: it hangs"
        );
        assert_eq!(
            lines(Some(40))[1..],
            [
                "gitlab/shop/payments/jobs/881977  forced",
                "  ↳ olga: it hangs"
            ]
        );
        assert_eq!(
            lines(Some(24))[1..],
            ["…/jobs/881977     forced", "  ↳ olga: it hangs"]
        );
    }
}
