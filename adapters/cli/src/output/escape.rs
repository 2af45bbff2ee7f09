//! Escapes for characters that people cannot see, or that change how a terminal shows other text.
//! They are those of JSON, so a line of JSON keeps its exact meaning.

use crate::output::text::utf8_lossy;
use std::fmt::Write as _;
use tenure_core::base::value_parsers::chars_with_invisibility;

/// The text with escapes for all such characters, except those in `allowed`.
pub(super) fn escape(text: &str, allowed: &[char]) -> String {
    let mut escaped = String::with_capacity(text.len());
    for (letter, is_invisible) in chars_with_invisibility(text) {
        match letter {
            _ if !is_invisible || allowed.contains(&letter) => escaped.push(letter),
            '\n' => escaped.push_str("\\n"),
            _ => {
                for unit in letter.encode_utf16(&mut [0; 2]) {
                    write!(escaped, "\\u{unit:04x}").expect("a string grows");
                }
            }
        }
    }
    escaped
}

/// A user's text for people to read: it cannot move the cursor, forge a line or hide a character.
pub(crate) fn terminal_safe_text(bytes: impl AsRef<[u8]>) -> String {
    escape(&utf8_lossy(&bytes), &[])
}

/// Output with escapes for the invisible characters that names of locks and JSON may contain. The
/// line ends, tabs and colours of this program stay.
pub(crate) fn escape_invisible(text: &str) -> String {
    escape(text, &['\n', '\t', '\u{1b}'])
}

#[cfg(test)]
mod tests {
    use super::{escape, terminal_safe_text};

    #[test]
    fn untrusted_text_is_printed_without_control_characters() {
        assert_eq!(
            terminal_safe_text(b"bob\x1b[2J\nroot"),
            r"bob\u001b[2J\nroot"
        );
    }

    #[test]
    fn hidden_characters_are_escaped_as_in_json() {
        let text = "a\n\u{1b}\u{a0}\u{200b}\u{202e}b\u{200d}\u{e0041}";
        let escaped = escape(text, &[]);
        assert_eq!(escaped, r"a\n\u001b\u00a0\u200b\u202eb\u200d\udb40\udc41");
        let read = serde_json::from_str::<String>(&format!("\"{escaped}\""));
        assert_eq!(read.expect("it is JSON"), text);
        assert_eq!(escape("a\n\r", &['\n']), "a\n\\u000d");
    }

    #[test]
    fn words_of_all_scripts_stay_as_they_are() {
        let words = [
            "e\u{301}",
            "倉庫\u{3000}7",
            "می\u{200c}رود",
            "👩\u{200d}💻",
            "❤\u{fe0f}",
        ];
        for word in words {
            assert_eq!(escape(word, &[]), word);
        }
    }
}
