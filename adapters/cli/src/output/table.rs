//! Tables with aligned columns, cut at the width of the terminal.

use crate::output::escape::escape_invisible;
use crate::output::exit::Exit;
use crate::output::print::print_lines;
use crate::output::text::join_with;
use crossterm::style::Stylize as _;
use rustix::termios::tcgetwinsize;
use std::io::IsTerminal as _;
use tenure_core::base::limits::HOLDER_BYTES_MAX;
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

/// The largest width of a column. Names of holders fit, and a single long name of a lock does not
/// widen the column for all rows. On a terminal a column gets at most half of the width and is cut
/// there.
const COLUMN_MAX: usize = HOLDER_BYTES_MAX;

/// A table with `N` columns that is printed page by page.
pub(crate) struct TablePrinter<const N: usize> {
    header: Option<[&'static str; N]>,
    widths: [usize; N],
    /// The width of the terminal. Output for programs is never cut.
    max_width: Option<usize>,
}

impl<const N: usize> TablePrinter<N> {
    pub(crate) fn new(head: [&'static str; N]) -> Self {
        Self::with_max_width(head, terminal_width())
    }

    /// A table for a screen of this width, or without a limit.
    pub(crate) fn with_max_width(head: [&'static str; N], ends_at: Option<usize>) -> Self {
        Self {
            widths: head.map(str::width),
            header: Some(head),
            max_width: ends_at,
        }
    }

    /// Prints a page. The header comes before the first page, even if that is empty.
    pub(crate) fn print_page(
        &mut self,
        rows: impl IntoIterator<Item = [String; N]>,
    ) -> Result<(), Exit> {
        print_lines(self.format_rows(&Vec::from_iter(rows)))
    }

    pub(crate) fn format_rows(&mut self, rows: &[[String; N]]) -> Vec<String> {
        let widest = self.max_width.map_or(COLUMN_MAX, |width| width / 2);
        // Escapes are wider than the characters that they stand for.
        let visible = |row: &[String; N]| row.each_ref().map(|cell| escape_invisible(cell));
        let rows = Vec::from_iter(rows.iter().map(visible));
        for row in &rows {
            for (width, cell) in self.widths.iter_mut().zip(row) {
                *width = cell.width().min(widest).max(*width);
            }
        }
        let head = self.header.take().map(|head| head.map(str::to_owned));
        let all = head.iter().chain(&rows);
        all.map(|row| self.format_row(row)).collect()
    }

    fn format_row(&self, row: &[String; N]) -> String {
        let cells = self.widths.iter().zip(row);
        let cells = cells.map(|(width, cell)| match self.max_width {
            Some(_) => pad_to_width(&truncate_to_width(cell, *width), *width),
            None => pad_to_width(cell, *width),
        });
        let text = join_with(cells, "  ");
        let text = text.trim_end();
        self.max_width
            .map_or_else(|| text.to_owned(), |width| truncate_to_width(text, width))
    }
}

/// The width of the terminal, if standard output is one.
pub(crate) fn terminal_width() -> Option<usize> {
    let out = std::io::stdout();
    let size = out.is_terminal().then(|| tcgetwinsize(&out).ok()).flatten();
    let columns = size.map(|size| usize::from(size.ws_col));
    columns.filter(|columns| *columns > 0)
}

pub(crate) fn pad_to_width(text: &str, width: usize) -> String {
    let missing = width.saturating_sub(text.width());
    format!("{text}{}", " ".repeat(missing))
}

pub(crate) fn truncate_to_width(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_owned();
    }
    let mut left = width.saturating_sub(1); // for the sign that something is missing
    let fits = |letter: &char| {
        let needed = letter.width().unwrap_or_default();
        let fits = needed <= left;
        left = left.saturating_sub(needed);
        fits
    };
    let prefix: String = text.chars().take_while(fits).collect();
    if width == 0 { prefix } else { prefix + "…" }
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum TextColor {
    Plain,
    Good,
    Warning,
    Bad,
    Header,
}

/// Colours a text if standard output is a terminal and `NO_COLOR` is not set.
pub(crate) fn colorize(text: &str, tone: TextColor) -> String {
    let is_plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    if is_plain || !std::io::stdout().is_terminal() {
        return text.to_owned();
    }
    // The dark colours are also readable on a white background.
    let painted = match tone {
        TextColor::Plain => return text.to_owned(),
        TextColor::Good => text.dark_green(),
        TextColor::Warning => text.dark_yellow(),
        TextColor::Bad => text.dark_red().bold(),
        TextColor::Header => text.bold(),
    };
    painted.to_string()
}

#[cfg(test)]
mod tests {
    use super::{TablePrinter, truncate_to_width};

    fn example_table(ends_at: Option<usize>) -> TablePrinter<3> {
        TablePrinter::with_max_width(["LOCK", "LEFT", "HOLDER"], ends_at)
    }

    #[test]
    fn columns_are_as_wide_as_what_stands_in_them() {
        let row = |cells: [&str; 3]| cells.map(str::to_owned);
        let mut table = example_table(None);
        let rows = [row(["a", "20 s", "ann"]), row(["倉庫/7", "-", "bob"])];
        let expected = [
            "LOCK    LEFT  HOLDER",
            "a       20 s  ann",
            "倉庫/7  -     bob",
        ];
        assert_eq!(table.format_rows(&rows), expected);
        let next = [row(["a/longer/name", "1 s", ""])];
        assert_eq!(table.format_rows(&next), ["a/longer/name  1 s"]);
        let endless = "x".repeat(200);
        let after = [row([&endless, "1 s", "ann"]), row(["b", "1 s", "ann"])];
        let rows = table.format_rows(&after);
        assert!(rows[0].starts_with(&endless) && rows[1].len() < 200);
    }

    #[test]
    fn lines_end_where_the_terminal_does() {
        let rows = [["deploy/prod", "20 s", "alice@host-7"].map(str::to_owned)];
        let expected = ["LOCK       LEFT  …", "deploy/p…  20 s  …"];
        assert_eq!(example_table(Some(18)).format_rows(&rows), expected);
        assert_eq!(truncate_to_width("倉庫", 3), "倉…");
        assert_eq!(truncate_to_width("fits", 4), "fits");
        assert_eq!(truncate_to_width("no", 0), "");
    }
}
