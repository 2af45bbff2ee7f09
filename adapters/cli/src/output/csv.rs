//! Prints CSV (RFC 4180) for spreadsheets, in which users' text stays text.

use crate::output::escape::terminal_safe_text;
use crate::output::exit::Exit;
use crate::output::print::print_raw;
use crate::output::text::join_with;
use std::io::IsTerminal as _;

/// Spreadsheets read a cell as a formula if it begins with one of these.
const FORMULA_STARTS: [char; 4] = ['=', '+', '-', '@'];

/// Prints the first line. Without a byte order mark, Excel does not read a file as UTF-8.
pub(crate) fn print_csv_header(names: &[&str]) -> Result<(), Exit> {
    let mark = if std::io::stdout().is_terminal() {
        ""
    } else {
        "\u{feff}"
    };
    print_raw(&format!("{mark}{}\r\n", names.join(",")))
}

/// Prints cells, of which those with text come from [`csv_text`].
pub(crate) fn print_csv_row(cells: impl IntoIterator<Item = String>) -> Result<(), Exit> {
    print_raw(&format!("{}\r\n", join_with(cells, ",")))
}

/// Whether an English spreadsheet would read these letters as a truth value or a date, such as `MARCH1`.
fn looks_like_value(text: &str) -> bool {
    const MONTHS: [&str; 12] = [
        "january",
        "february",
        "march",
        "april",
        "may",
        "june",
        "july",
        "august",
        "september",
        "october",
        "november",
        "december",
    ];
    let text = text.to_lowercase();
    let word = text.trim_end_matches(|letter: char| !letter.is_alphabetic());
    let is_month = word.len() >= 3 && MONTHS.iter().any(|month| month.starts_with(word));
    matches!(word, "true" | "false") || is_month && word != text
}

/// A cell that a spreadsheet neither runs as a formula nor reads as a number or a date: an apostrophe
/// stands before any text that does not begin with a letter or `{`. Where `;` separates cells, the
/// text after one may become a cell of its own.
pub(crate) fn csv_text(text: &str) -> String {
    if text.is_empty() {
        return String::new();
    }
    let text = terminal_safe_text(text);
    let parts = text.split(';').enumerate().map(|(index, part)| {
        let is_safe = match index {
            0 => {
                part.starts_with(|letter: char| letter.is_alphabetic() || letter == '{')
                    && !looks_like_value(part)
            }
            _ => !part
                .trim_start_matches([' ', '"'])
                .starts_with(FORMULA_STARTS),
        };
        format!("{}{part}", if is_safe { "" } else { "'" })
    });
    format!("\"{}\"", join_with(parts, ";").replace('"', "\"\""))
}

#[cfg(test)]
mod tests {
    use super::csv_text;

    #[test]
    fn no_text_becomes_a_formula_or_a_number() {
        for (text, cell) in [
            ("deploy/prod", r#""deploy/prod""#),
            (r#"{env="a,b"}"#, r#""{env=""a,b""}""#),
            ("=1+1", r#""'=1+1""#),
            (" @SUM(A1)", r#""' @SUM(A1)""#),
            ("MARCH1", r#""'MARCH1""#),
            ("True", r#""'True""#),
            ("007", r#""'007""#),
            ("a;=1+1;b", r#""a;'=1+1;b""#),
            ("\t=1\n=2", r#""'\u0009=1\n=2""#),
            ("", ""),
        ] {
            assert_eq!(csv_text(text), cell);
        }
    }
}
