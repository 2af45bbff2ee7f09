//! Arguments for the commands that messages suggest.

use std::fmt::Display;
use tenure_core::base::value_parsers::shell_quote;

/// A text as one word of a shell. It has quotes only if it needs them.
pub fn quote(text: impl Display) -> String {
    let text = text.to_string();
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "+,-./:=@_".contains(letter);
    // In a sentence, a final punctuation mark would not look like a part of the word.
    match text.chars().all(is_plain) && !text.is_empty() && !text.ends_with([',', '.', ':']) {
        true => text,
        false => shell_quote(&text),
    }
}
