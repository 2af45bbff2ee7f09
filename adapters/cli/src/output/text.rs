//! Makes text of lists, bytes and positions.

use std::borrow::Cow;
use std::fmt::Display;

/// All of these, with the separator between them.
pub(crate) fn join_with(all: impl IntoIterator<Item: Display>, separator: &str) -> String {
    let all: Vec<String> = all.into_iter().map(|one| one.to_string()).collect();
    all.join(separator)
}

/// A user's text for JSON.
pub(crate) fn utf8_lossy(bytes: &impl AsRef<[u8]>) -> Cow<'_, str> {
    String::from_utf8_lossy(bytes.as_ref())
}

pub(crate) fn format_ordinal(position: u64) -> String {
    let ending = match (position % 10, position % 100) {
        (_, 11..=13) => "th",
        (1, _) => "st",
        (2, _) => "nd",
        (3, _) => "rd",
        _ => "th",
    };
    format!("{position}{ending}")
}

#[cfg(test)]
mod tests {
    use super::format_ordinal;

    #[test]
    fn positions_are_printed_for_people() {
        let ordinals: Vec<String> = [1, 2, 3, 4, 11, 12, 13, 21, 112].map(format_ordinal).into();
        let expected = [
            "1st", "2nd", "3rd", "4th", "11th", "12th", "13th", "21st", "112th",
        ];
        assert_eq!(ordinals, expected);
    }
}
