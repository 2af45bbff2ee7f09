//! Parses the lock patterns of access rules: `*`, `deploy/*`, `deploy/prod`, `{env="prod"}`,
//! `{env="prod", *}`.

use super::{
    Key, KeyError, KeyKind, LIMITS_NAME, NameLint, QUEUE_NAME, Value, encode_path_prefix,
    private_reserved_names, text,
};
use crate::base::limits::LOCK_PATTERN_BYTES_MAX;
use crate::base::lock_name_pairs::RawPair;
use crate::config::{Locks, PermittedLocks, Rights, Verb};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use bytes::Bytes;

/// The word that stands for a pattern in the manual and in messages.
const PLACEHOLDER: &str = "LOCKS";

/// Parses a pattern. A `*` at the end stands for the rest of a path, and a single `*` for all
/// locks. After pairs it stands for any further pairs. A path with another `*` must be in quotes,
/// and the `*` for its rest follows them.
///
/// # Errors
///
/// Fails if the pattern names no lock, or has a `*` in another place.
pub fn parse_pattern(text: &str) -> Result<Locks, KeyError> {
    if text == "*" {
        return Ok(Locks::All);
    }
    if text == PLACEHOLDER {
        let expected = "the locks in place of the word LOCKS, such as deploy/*";
        return Err(KeyError::Text {
            offset: 0,
            expected,
        });
    }
    if let Some(quoted) = text.strip_suffix('*').filter(|_| text.starts_with('"')) {
        let path = Key::from_text(quoted)?.path().unwrap_or_default();
        return Ok(Locks::Under(encode_path_prefix(&path).into()));
    }
    if let Some(pairs) = pairs_before_wildcard(text) {
        return Ok(Locks::With(Key::from_pair_list(pairs)?.as_bytes().into()));
    }
    if text.starts_with(['{', '"']) {
        return Ok(Locks::One(Key::from_text(text)?.as_bytes().into()));
    }
    let path = text.strip_suffix('*');
    if let Some(offset) = path.unwrap_or(text).find('*') {
        let expected = "`*` only at the end, or the path in quotes";
        return Err(KeyError::Text { offset, expected });
    }
    Ok(match path {
        Some(path) => Locks::Under(encode_path_prefix(path).into()),
        None => Locks::One(Key::from_path(text)?.as_bytes().into()),
    })
}

/// Why a valid pattern probably matches none of the locks that its author meant.
pub fn lint_pattern(text: &str) -> Option<&'static str> {
    if text.starts_with('{') {
        return lint_pairs_pattern(text);
    }
    if text.starts_with('"') {
        let lint = "this permission is for one name that ends with *: for all names that begin so, leave out the quotes";
        return text.ends_with("*\"").then_some(lint);
    }
    let prefix = text.strip_suffix('*');
    let path = prefix.unwrap_or(text);
    let lint = Key::from_path(path.trim_end_matches([',', ' ']))
        .ok()?
        .doubt();
    Some(match lint {
        Some(NameLint::Pairs | NameLint::PlainPairs) => {
            "this permission is for a path, not for pairs: for pairs, write {repo=web, *}"
        }
        Some(lint @ (NameLint::Control | NameLint::Invisible | NameLint::Escape)) => lint.text(),
        _ if path.starts_with(['\'', '\u{2018}', '\u{201c}', '\u{201e}']) => {
            "this permission is for a name that begins with a quote: leave out the quotes"
        }
        _ if path.contains(',') => {
            "this permission is for one name with a comma in it: give a permission for each name"
        }
        _ if path.starts_with('^')
            || prefix.is_some_and(|path| path.ends_with("/.") || path == ".") =>
        {
            "a permission is no regular expression: for all names that begin with tmp/, write tmp/*"
        }
        _ if text.ends_with('/') => {
            "this permission is for one name that ends with a slash: for all names that begin so, add *"
        }
        _ => return None,
    })
}

fn lint_pairs_pattern(text: &str) -> Option<&'static str> {
    let before_star = pairs_before_wildcard(text);
    let pairs = Key::from_pair_list(before_star.unwrap_or(text))
        .ok()?
        .pairs();
    pairs.iter().find_map(|(name, value)| match name.as_str() {
        LIMITS_NAME if !matches!(value, Value::U32(_)) => {
            Some("no claim has this value of _limits: write its permits with their type, as in {_limits=1u32, *}")
        }
        QUEUE_NAME if before_star.is_none() => {
            Some("this permission is for one channel of the queue: for the whole queue, write {_queue=NAME, *}")
        }
        _ => None,
    })
}

/// The pairs of `{PAIRS, *}`.
fn pairs_before_wildcard(text: &str) -> Option<&str> {
    let inside = text.strip_prefix('{')?.trim_end().strip_suffix('}')?;
    let pairs = inside.trim_end().strip_suffix('*')?;
    pairs.trim_end().strip_suffix(',')
}

/// Writes the text that [`parse_pattern`] parses.
pub fn format_pattern(locks: &Locks) -> String {
    let key = |bytes: &[u8]| Key::parse(Bytes::copy_from_slice(bytes)).ok();
    // Bytes that are not a key cannot come from a parsed rule, and match no lock.
    let odd = |bytes| String::from_utf8_lossy(bytes).into_owned();
    match locks {
        Locks::All => "*".into(),
        Locks::Under(beginning) => {
            // With an end mark this is the canonical form of a path.
            let path = key(&[beginning, &[0][..]].concat()).and_then(|key| key.path());
            path.map_or_else(|| odd(beginning), |path| format_path(&path)) + "*"
        }
        Locks::With(pairs) => {
            let text = key(pairs).map_or_else(|| odd(pairs), |key| key.to_string());
            String::from(text.strip_suffix('}').unwrap_or(&text)) + ", *}"
        }
        Locks::One(one) => key(one).map_or_else(
            || odd(one),
            |key| {
                key.path()
                    .map_or_else(|| key.to_string(), |path| format_path(&path))
            },
        ),
    }
}

/// A path in a pattern. It is in quotes if it would mean something else without them, or could
/// disturb a terminal.
fn format_path(path: &str) -> String {
    let needs_quotes = path.starts_with(['{', '"'])
        || path.contains(|letter: char| letter == '*' || letter.is_control())
        || path.trim() != path
        || path == PLACEHOLDER;
    match needs_quotes {
        true => text::Quoted(path).to_string(),
        false => path.into(),
    }
}

impl Key {
    /// Whether this lock has a reserved name that is not for a user whose rights have this `reach`.
    /// Such names are for admins, and for users with a rule that names them.
    pub fn is_private_for(&self, user: &str, rights: &Rights, reach: &PermittedLocks<'_>) -> bool {
        private_reserved_names(&self.0).any(|name| !reach.has_rule_naming_pair(&self.0, name))
            && !rights
                .permitted_locks(user, Verb::Admin, None)
                .contains_all()
    }

    /// The narrowest pattern with which a user can take this lock, and keep what it gets.
    pub(crate) fn narrowest_pattern(&self) -> Locks {
        // A worker gets the lock of a channel, whose pairs it cannot know, and the next push is for another one.
        let is_of_queue = matches!(self.kind(), KeyKind::Workers | KeyKind::Channel);
        let prefix = self.path_prefix();
        if !is_of_queue && prefix.is_none() && self.0.len() <= LOCK_PATTERN_BYTES_MAX {
            return Locks::One(self.as_bytes().into());
        }
        if let Some(mut path) = prefix.or_else(|| self.path()) {
            while encode_path_prefix(&path).len() > LOCK_PATTERN_BYTES_MAX {
                path.pop();
            }
            return Locks::Under(encode_path_prefix(&path).into());
        }
        let mut named: Vec<&[u8]> = private_reserved_names(&self.0).collect();
        named.push(QUEUE_NAME.as_bytes());
        let is_needed = |pair: &RawPair<'_>| named.contains(&pair.name);
        let needed = RawPair::parse_all(&self.0)
            .filter(is_needed)
            .map(RawPair::encoded_len);
        let mut available = LOCK_PATTERN_BYTES_MAX.saturating_sub(needed.sum());
        let mut pairs = Vec::new();
        for pair in RawPair::parse_all(&self.0) {
            if is_needed(&pair) {
                pair.encode(&mut pairs);
            } else if !is_of_queue && pair.encoded_len() <= available {
                available -= pair.encoded_len();
                pair.encode(&mut pairs);
            }
        }
        match pairs.is_empty() {
            true => Locks::All,
            false => Locks::With(pairs),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn pattern_matches(pattern: &str, lock: &str) -> bool {
        let bytes = Key::from_text(lock).unwrap().bytes().clone();
        parse_pattern(pattern).unwrap().contains(&bytes)
    }

    #[test]
    fn each_shape_of_pattern_covers_exactly_its_locks() {
        let locks = [
            "a",
            "a/b",
            "a/bc",
            "ab",
            "b/a/b",
            "{env=prod}",
            "{env=prod, team=qa}",
            "{env=test, team=qa}",
            "{_queue=mail, env=prod}",
        ];
        for (pattern, covered) in [
            ("*", &locks[..]),
            ("a/*", &locks[1..3]),
            ("a/b", &locks[1..2]),
            ("{env=prod}", &locks[5..6]),
            ("{env=prod, *}", &locks[5..7]),
            ("{env=prod, team=qa, *}", &locks[6..7]),
            ("{_queue=mail, *}", &locks[8..]),
        ] {
            for lock in locks {
                assert_eq!(
                    pattern_matches(pattern, lock),
                    covered.contains(&lock),
                    "{lock} by {pattern}"
                );
            }
        }
    }

    #[test]
    fn a_star_after_pairs_means_any_further_pairs() {
        let pattern = "{_queue=\"a\", *}";
        assert!(
            pattern_matches(pattern, "{_queue=\"a\"}")
                && pattern_matches(pattern, "{A=1u8, _queue=\"a\", b=1u8}")
        );
        assert!(!pattern_matches(pattern, "{_queue=\"ab\"}") && !pattern_matches(pattern, "a"));
        assert_eq!(
            format_pattern(&parse_pattern("{ _queue = \"a\" ,* }").unwrap()),
            pattern
        );
        assert!(!pattern_matches("{b=1u8, *}", "{_queue=\"a\", b=1u8}"));
        assert!(!pattern_matches("{a=\", *\"}", "{a=\", *\", b=1u8}"));
    }

    #[test]
    fn a_pattern_that_probably_matches_nothing_is_named() {
        for slip in [
            "a/a, a/b",
            "a,b/*",
            "home/",
            "repo=web",
            "repo=\"web\"",
            "repo=web, *",
            "tmp/.*",
            ".*",
            "^a*",
            "{_limits=1, *}",
            "{_queue=mails}",
            "\"deploy/*\"",
            "'deploy'",
            "a\u{202a}/*",
            r"a\u200b/*",
        ] {
            assert!(
                parse_pattern(slip).is_ok() && lint_pattern(slip).is_some(),
                "{slip}"
            );
        }
        for meant in [
            "*",
            "home/*",
            "a.*",
            "a",
            "logs/day=7/*",
            "\"a,b\"",
            "{a=b, c=d, *}",
            "{_limits=1u32, *}",
            "{_queue=mails, *}",
        ] {
            assert!(
                parse_pattern(meant).is_ok() && lint_pattern(meant).is_none(),
                "{meant}"
            );
        }
    }

    #[test]
    fn a_star_at_the_end_means_the_rest_of_a_path() {
        assert!(
            pattern_matches("deploy/*", "deploy/prod") && pattern_matches("deploy/*", "deploy/a/b")
        );
        assert!(!pattern_matches("deploy/*", "deploy") && !pattern_matches("deploy/*", "deployed"));
        assert!(pattern_matches("deploy", "deploy") && !pattern_matches("deploy", "deploy/prod"));
        assert!(pattern_matches("*", "{env=\"prod\"}") && !pattern_matches("e*", "{env=\"prod\"}"));
        assert!(pattern_matches("{ env = \"prod\" }", "{env=\"prod\"}"));
        assert!(pattern_matches("\"a*\"", "a*") && !pattern_matches("\"a*\"", "ab"));
        for bad in ["", "a*b", "a**", "{", "{env=*}", "LOCKS"] {
            assert!(parse_pattern(bad).is_err(), "{bad}");
        }
    }

    proptest! {
        #[test]
        fn what_is_written_is_read(path in "[a-c/*\0\"{é \n]{1,6}|LOCKS", is_one in any::<bool>()) {
            let locks = match is_one {
                true => Locks::One(Key::from_path(&path).unwrap().as_bytes().into()),
                false => Locks::Under(encode_path_prefix(&path).into()),
            };
            let text = format_pattern(&locks);
            prop_assert!(!text.contains(char::is_control));
            prop_assert_eq!(parse_pattern(text.trim()), Ok(locks));
        }
    }
}
