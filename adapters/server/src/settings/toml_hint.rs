//! Suggests corrections for a configuration file that is not valid TOML.

fn line_at(text: &str, at: usize) -> &str {
    let before = text.get(..at).unwrap_or_default();
    let begins = before.rfind('\n').map_or(0, |end| end + 1);
    let line = text.get(begins..).unwrap_or_default();
    line.lines().next().unwrap_or_default()
}

/// The correction for a character that only looks right, in the line of the error `at`.
pub fn suggest_character(text: &str, at: usize) -> Option<&'static str> {
    let line = line_at(text, at);
    if line.contains(['\u{201c}', '\u{201d}', '\u{201e}', '\u{2018}', '\u{2019}']) {
        return Some("the quotes are curly: use straight ones, \"…\"");
    }
    let hint = "the line has a special space character, such as U+00A0: use a plain space";
    line.contains(is_unsupported_space).then_some(hint)
}

/// The likely correction, if there is one. `at` is the position of the error.
pub(super) fn suggest_correction(message: &str, text: &str, at: usize) -> Option<String> {
    let before = text.get(..at).unwrap_or_default();
    let line = line_at(text, at);
    if let Some(hint) = suggest_character(text, at) {
        return Some(hint.to_owned());
    }
    if message.starts_with("invalid type: string") && message.contains("expected u64") {
        return Some("use a number, without quotes".to_owned());
    }
    let header = before.lines().rev().find(|line| line.starts_with('['));
    let word = line.split('=').next().unwrap_or_default().trim();
    let is_above = ["cluster", "id", "data", "token_key", "names", "hosts"].contains(&word);
    header.filter(|_| is_above).map(|header| {
        let header = header.trim();
        format!("`{word}` is under `{header}`: move it above that line")
    })
}

/// A space character that TOML does not accept.
fn is_unsupported_space(letter: char) -> bool {
    let is_plain = matches!(letter, ' ' | '\t' | '\r' | '\n');
    letter.is_whitespace() && !is_plain || "\u{200b}\u{feff}\u{2060}".contains(letter)
}
