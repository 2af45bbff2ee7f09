//! Recognizes names that are probably not the intended lock. Names are compared byte by byte and
//! never changed.

use super::{Key, text};
use alloc::format;
use alloc::string::String;

/// Why a path may not be the lock that its author meant.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Doubt {
    /// The path begins or ends with a space.
    Space,
    /// The path contains a line end or another invisible character.
    Control,
    /// The path begins or ends with a slash, or contains two in a row.
    Slash,
    /// The path looks like pairs without braces.
    Pairs,
    /// The path has accents as separate characters (Unicode NFD). Some languages always write them
    /// so.
    Decomposed,
}

impl Doubt {
    /// An explanation for people.
    pub const fn text(self) -> &'static str {
        match self {
            Self::Space => {
                "the lock's name begins or ends with a space: without the space it would be another lock"
            }
            Self::Control => {
                "the lock's name has a line end or another invisible character: without it this would be another lock"
            }
            Self::Slash => {
                "the lock's name has a slash too many: without it this would be another lock"
            }
            Self::Pairs => {
                "the lock's name looks like pairs, but is a path: the same pairs in braces would be another lock"
            }
            Self::Decomposed => {
                "the lock's name has an accent as a separate character, as in file names of macOS: with one character for both it would be another lock"
            }
        }
    }

    /// Whether the path is almost certainly a mistake.
    pub const fn is_slip(self) -> bool {
        !matches!(self, Self::Decomposed | Self::Slash)
    }
}

impl Key {
    /// The reason why this may not be the intended lock, if there is one.
    pub fn doubt(&self) -> Option<Doubt> {
        let path = self.path_text()?;
        let has_equals = path.contains('=');
        if path.contains(is_invisible) {
            Some(Doubt::Control)
        } else if path.trim().len() != path.len() {
            Some(Doubt::Space)
        } else if has_equals && text::parse(&format!("{{{path}}}")).is_ok() {
            Some(Doubt::Pairs)
        } else if path.contains(is_joined) {
            Some(Doubt::Decomposed)
        } else if path.starts_with('/') || path.ends_with('/') || path.contains("//") {
            Some(Doubt::Slash)
        } else {
            None
        }
    }

    /// A path in quotes, which [`Key::from_text`] always parses as a path. Pairs are written as
    /// usual.
    pub fn in_quotes(&self) -> String {
        self.path().map_or_else(
            || format!("{self}"),
            |path| format!("{}", text::Quoted(&path)),
        )
    }
}

/// Whether people do not see this character, or take it for a plain space. A file that an editor
/// saved with a byte order mark begins with one of these. The two joiners of Persian, Indian scripts
/// and emoji (U+200C, U+200D) change how a word looks, so they count as visible.
fn is_invisible(letter: char) -> bool {
    matches!(
        letter,
        '\u{ad}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2060}' | '\u{feff}'
    ) || letter.is_control()
        || letter.is_whitespace() && !matches!(letter, ' ' | '\u{3000}')
}

/// Whether Unicode can combine this character with the one before it: an accent, a Japanese voicing
/// mark, or a vowel or final consonant of a Korean syllable.
const fn is_joined(letter: char) -> bool {
    matches!(letter, '\u{300}'..='\u{36f}' | '\u{3099}' | '\u{309a}' | '\u{1160}'..='\u{11ff}')
}
