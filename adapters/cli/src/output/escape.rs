//! Escapes for characters that people cannot see, or that change how a terminal shows other text.
//! They are those of JSON, so a line of JSON keeps its exact meaning.

use std::fmt::Write as _;
use tenure_core::base::value_parsers::chars_with_invisibility;

/// The text with escapes for all such characters, except those in `allowed`.
pub(crate) fn escape(text: &str, allowed: &[char]) -> String {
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

#[cfg(test)]
mod tests {
    use super::escape;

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
