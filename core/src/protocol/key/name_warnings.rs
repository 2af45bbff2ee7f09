//! Recognizes names that are probably not the intended lock. Names are compared byte by byte and
//! never changed.

use super::{Key, text};
use crate::base::value_parsers::{chars_with_invisibility, has_invisible_char};
use alloc::format;
use alloc::string::String;

/// Why a path may not be the lock that its author meant.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum NameLint {
    /// The path begins or ends with a space.
    Space,
    /// The path contains a line end or another invisible character that editors and shells leave
    /// behind.
    Control,
    /// The path contains a rarer invisible character, such as one that sets the direction of text.
    Invisible,
    /// The path contains the escape that tables show for an invisible character, as plain text.
    Escape,
    /// The path begins or ends with a slash, or contains two in a row.
    Slash,
    /// The path looks like pairs without braces.
    Pairs,
    /// The path looks like plain pairs without braces, as `env=prod` does.
    PlainPairs,
    /// The path contains `*`, which is a wildcard only in permissions and lists.
    Wildcard,
    /// The path has accents as separate characters (Unicode NFD). Some languages always write them
    /// so.
    Decomposed,
}

impl NameLint {
    /// An explanation for people.
    pub const fn text(self) -> &'static str {
        match self {
            Self::Space => {
                r#"the lock's name begins or ends with a space: "a " and "a" are different locks"#
            }
            Self::Control | Self::Invisible => {
                "the lock's name has a line end or another invisible character: the name without it is a different lock"
            }
            Self::Escape => {
                r"the lock's name has \u and four digits as plain text: if they stand for an invisible character, put the name in double quotes"
            }
            Self::Slash => {
                r#"the lock's name has an extra slash: "data/a/" and "data/a" are different locks"#
            }
            Self::Pairs | Self::PlainPairs => {
                "the lock's name looks like pairs, but is a path: env=prod and {env=prod} are different locks"
            }
            Self::Wildcard => {
                r#"a * in a lock's name is no wildcard: "data/*" does not lock "data/a""#
            }
            Self::Decomposed => {
                "the lock's name has an accent as a separate character, as in file names of macOS: the name with one character for both is a different lock"
            }
        }
    }

    /// Whether the path is almost certainly a mistake. The command line refuses these, so no kind
    /// that a release accepted may join them.
    pub const fn is_slip(self) -> bool {
        matches!(self, Self::Space | Self::Control | Self::Pairs)
    }
}

impl Key {
    /// The reason why this may not be the intended lock, if there is one.
    pub fn doubt(&self) -> Option<NameLint> {
        let path = self.path_text()?;
        if path.contains(is_refused_invisible) {
            Some(NameLint::Control)
        } else if path.trim().len() != path.len() {
            Some(NameLint::Space)
        } else if let Some(lint) = lint_unbraced_pairs(&path) {
            Some(lint)
        } else if has_invisible_char(&path) {
            Some(NameLint::Invisible)
        } else if has_invisible_char_escape(&path) {
            Some(NameLint::Escape)
        } else if path.contains('*') {
            Some(NameLint::Wildcard)
        } else if path.contains(is_combining_char) {
            Some(NameLint::Decomposed)
        } else if path.starts_with('/') || path.ends_with('/') || path.contains("//") {
            Some(NameLint::Slash)
        } else {
            None
        }
    }

    /// A path in quotes, which [`Key::from_text`] always parses as a path. Pairs are written as
    /// usual. Invisible characters are escaped, so the text can be copied from a terminal.
    pub fn in_quotes(&self) -> String {
        let text = self.path().map_or_else(
            || format!("{self}"),
            |path| format!("{}", text::Quoted(&path)),
        );
        let visible = |(letter, is_invisible): (char, bool)| match is_invisible {
            true => letter.escape_unicode().collect(),
            false => String::from(letter),
        };
        chars_with_invisibility(&text).map(visible).collect()
    }
}

/// Whether a path has the escape of an invisible character, as in `job\u200b1`.
fn has_invisible_char_escape(path: &str) -> bool {
    let code = |rest: &str| u32::from_str_radix(rest.get(..4)?, 16).ok();
    let mut codes = path.split("\\u").skip(1).filter_map(code);
    // What is no character is half of a surrogate pair.
    codes.any(|code| {
        char::from_u32(code)
            .is_none_or(|character| has_invisible_char(character.encode_utf8(&mut [0; 4])))
    })
}

/// Whether a path would be pairs in braces. A path such as `logs/day=7` is meant as it is.
fn lint_unbraced_pairs(path: &str) -> Option<NameLint> {
    let (first_name, _) = path.split_once('=')?;
    let in_braces = format!("{{{path}}}");
    text::parse(&in_braces).ok()?;
    match text::is_exact_pair_syntax(&in_braces) {
        true => Some(NameLint::Pairs),
        false => (!first_name.contains('/')).then_some(NameLint::PlainPairs),
    }
}

/// Whether this is one of the invisible characters that the command line refuses in a name. A file
/// that an editor saved with a byte order mark begins with one of these. Released versions accept all
/// others, so those only earn a warning.
fn is_refused_invisible(letter: char) -> bool {
    matches!(
        letter,
        '\u{ad}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2060}' | '\u{feff}'
    ) || letter.is_control()
        || letter.is_whitespace() && !matches!(letter, ' ' | '\u{3000}')
}

/// Whether Unicode can combine this character with the one before it: an accent, a Japanese voicing
/// mark, or a vowel or final consonant of a Korean syllable.
const fn is_combining_char(letter: char) -> bool {
    matches!(letter, '\u{300}'..='\u{36f}' | '\u{3099}' | '\u{309a}' | '\u{1160}'..='\u{11ff}')
}
