//! Readers for values that people and programs write. Each kind of value has one reader.
//!
//! A value may come from a file, a flag, the environment or a request, and means the same in each.
//! A refusal states its cause. `Key::from_text` reads the names of locks.

mod address;
mod byte_size;
mod duration;
mod file_path;
mod invisible_chars;
mod invitation;

pub use address::{Address, AddressError};
pub use byte_size::parse_byte_size;
pub use duration::{DurationError, ParsedDuration};
pub use file_path::{PathError, check_no_shell_syntax};
pub use invisible_chars::{chars_with_invisibility, has_invisible_char};
pub use invitation::Invitation;

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::String;
use core::str::FromStr;

/// Why a file or a request is not readable as text.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum TextError {
    /// The bytes are UTF-16, as some editors and shells on Windows write it.
    #[error("it is written in UTF-16: save it as UTF-8")]
    Utf16,
    /// The text starts with a Markdown code fence.
    #[error(
        "it begins with ```, probably copied from a chat or a web page: remove that line, and the one at its end"
    )]
    CodeFence,
    /// The bytes are in another encoding, or are no text at all.
    #[error("it is not text in UTF-8")]
    OtherEncoding,
}

/// Returns the text in the bytes of a file or a request, without a byte order mark.
pub fn decode_text(bytes: &[u8]) -> Result<&str, TextError> {
    if bytes.starts_with(&[0xff, 0xfe]) || bytes.starts_with(&[0xfe, 0xff]) {
        return Err(TextError::Utf16);
    }
    let text = core::str::from_utf8(bytes).map_err(|_| TextError::OtherEncoding)?;
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    match text.trim_start().starts_with("```") {
        true => Err(TextError::CodeFence),
        false => Ok(text),
    }
}

/// Removes what copying, quoting and saving leave around a value: spaces, line ends, a byte order
/// mark, quotes. Use it only for values that never start or end with these, such as numbers and
/// secrets.
pub fn trim_pasted_value(text: &str) -> &str {
    const AROUND: &str = "\"'\u{201c}\u{201d}\u{2018}\u{2019}\u{feff}\u{200b}\u{2060}";
    text.trim_matches(|letter: char| {
        !letter.is_ascii_alphanumeric()
            && (letter.is_whitespace() || letter.is_control() || AROUND.contains(letter))
    })
}

/// The usual spelling of a keyword: in lower case, with `-` between its words.
pub fn normalize_keyword(text: &str) -> Cow<'_, str> {
    let text = trim_pasted_value(text);
    match text.contains(|letter: char| letter.is_ascii_uppercase() || letter == '_') {
        true => text.to_ascii_lowercase().replace('_', "-").into(),
        false => text.into(),
    }
}

/// Whether a text is one of the words for a duration or a maximum without a bound.
pub fn is_unbounded_keyword(text: &str) -> bool {
    matches!(
        &*normalize_keyword(text),
        "none" | "forever" | "unlimited" | "never"
    )
}

/// Whether a text is one of the words for the longest wait. `none` and `never` could also mean no
/// wait at all.
pub fn is_max_wait_keyword(text: &str) -> bool {
    matches!(&*normalize_keyword(text), "forever" | "unlimited")
}

/// Quotes a text as one word of a shell.
pub fn shell_quote(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Reads a boolean: `true`, `yes`, `on` or `1`, and their opposites, in upper or lower case.
pub fn parse_bool(text: &str) -> Option<bool> {
    let text = trim_pasted_value(text);
    let is_one = |of: &[&str]| of.iter().any(|word| text.eq_ignore_ascii_case(word));
    let is_true = is_one(&["true", "yes", "on", "1"]);
    (is_true || is_one(&["false", "no", "off", "0"])).then_some(is_true)
}

/// Reads a whole number. `5.0` is accepted too, because some programs write all numbers with a
/// fraction.
pub fn parse_integer<T: FromStr>(text: &str) -> Option<T> {
    let text = trim_pasted_value(text);
    let whole = text.split_once('.').filter(|(_, rest)| {
        let has_digits = !rest.is_empty();
        has_digits && rest.bytes().all(|digit| digit == b'0')
    });
    whole.map_or(text, |(whole, _)| whole).parse().ok()
}

/// Whether `text` may be a secret or contain one. Messages must not repeat such a text.
pub fn may_be_secret(text: &str) -> bool {
    const DIGITS: usize = 32;
    let mut words = text.split(|letter: char| !letter.is_ascii_hexdigit());
    words.any(|word| word.len() >= DIGITS) || text.contains("PRIVATE KEY")
}

#[cfg(test)]
mod tests;
