//! Characters that people cannot see, or that change how a terminal shows other text.

/// Each character of a text, and whether it is invisible in its place.
pub fn chars_with_invisibility(text: &str) -> impl Iterator<Item = (char, bool)> {
    let mut follows_ascii = true;
    text.chars().map(move |letter| {
        let is_invisible =
            is_always_invisible(letter) || is_joiner_or_variation(letter) && follows_ascii;
        // An invisible character is shown as an escape, which is ASCII.
        follows_ascii = letter.is_ascii() || is_invisible;
        (letter, is_invisible)
    })
}

/// Whether a text has an invisible character.
pub fn has_invisible_char(text: &str) -> bool {
    chars_with_invisibility(text).any(|(_, is_invisible)| is_invisible)
}

/// Whether a character controls the terminal, changes the direction of text, has no width, or
/// looks like a plain space.
fn is_always_invisible(letter: char) -> bool {
    letter.is_control()
        || letter.is_whitespace() && !matches!(letter, ' ' | '\u{3000}')
        || matches!(letter,
            '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}'
            | '\u{180e}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}' | '\u{3164}' | '\u{feff}' | '\u{ffa0}' | '\u{fff0}'..='\u{fffb}'
            | '\u{1bca0}'..='\u{1bca3}' | '\u{1d173}'..='\u{1d17a}' | '\u{e0000}'..='\u{e00ff}')
}

/// Whether a character is a joiner or a variation selector. These shape Persian and Indian words,
/// Chinese characters and emoji, but are invisible after a character of ASCII.
const fn is_joiner_or_variation(letter: char) -> bool {
    matches!(letter,
        '\u{180b}'..='\u{180f}' | '\u{200c}' | '\u{200d}' | '\u{fe00}'..='\u{fe0f}'
        | '\u{e0100}'..='\u{e01ef}')
}
