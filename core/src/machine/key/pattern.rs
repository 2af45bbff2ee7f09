//! Parses the lock patterns of access rules: `*`, `deploy/*`, `deploy/prod`, `{env="prod"}`,
//! `{env="prod", *}`.

use super::{Key, KeyError, path_prefix, text};
use crate::config::Locks;
use alloc::string::{String, ToString};
use bytes::Bytes;

/// Parses a pattern. A `*` at the end stands for the rest of a path, and a single `*` for all
/// locks. After pairs it stands for any further pairs. A path with another `*` must be in quotes.
///
/// # Errors
///
/// Fails if the pattern names no lock, or has a `*` in another place.
pub fn locks_named(text: &str) -> Result<Locks, KeyError> {
    if text == "*" {
        return Ok(Locks::All);
    }
    if let Some(pairs) = before_star(text) {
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
        Some(path) => Locks::Under(path_prefix(path).into()),
        None => Locks::One(Key::from_path(text)?.as_bytes().into()),
    })
}

/// The pairs of `{PAIRS, *}`.
fn before_star(text: &str) -> Option<&str> {
    let inside = text.strip_prefix('{')?.trim_end().strip_suffix('}')?;
    let pairs = inside.trim_end().strip_suffix('*')?;
    pairs.trim_end().strip_suffix(',')
}

/// Writes the text that [`locks_named`] parses.
pub fn locks_text(locks: &Locks) -> String {
    let key = |bytes: &[u8]| Key::parse(Bytes::copy_from_slice(bytes)).ok();
    // Bytes that are not a key cannot come from a parsed rule, and match no lock.
    let odd = |bytes| String::from_utf8_lossy(bytes).into_owned();
    match locks {
        Locks::All => "*".into(),
        Locks::Under(beginning) => {
            // With an end mark this is the canonical form of a path.
            let path = key(&[beginning, &[0][..]].concat()).and_then(|key| key.path());
            path.unwrap_or_else(|| odd(beginning)) + "*"
        }
        Locks::With(pairs) => {
            let text = key(pairs).map_or_else(|| odd(pairs), |key| key.to_string());
            String::from(text.strip_suffix('}').unwrap_or(&text)) + ", *}"
        }
        Locks::One(one) => key(one).map_or_else(
            || odd(one),
            |key| match key.path() {
                Some(path) if path.contains('*') => text::Quoted(&path).to_string(),
                Some(_) | None => key.to_string(),
            },
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;
    use proptest::prelude::*;

    fn has(pattern: &str, lock: &str) -> bool {
        let bytes = Key::from_text(lock).unwrap().bytes().clone();
        locks_named(pattern).unwrap().has(&bytes)
    }

    #[test]
    fn a_star_after_pairs_means_any_further_pairs() {
        let pattern = "{_queue=\"a\", *}";
        assert!(has(pattern, "{_queue=\"a\"}") && has(pattern, "{A=1u8, _queue=\"a\", b=1u8}"));
        assert!(!has(pattern, "{_queue=\"ab\"}") && !has(pattern, "a"));
        assert_eq!(
            locks_text(&locks_named("{ _queue = \"a\" ,* }").unwrap()),
            pattern
        );
        assert!(!has("{b=1u8, *}", "{_queue=\"a\", b=1u8}"));
        assert!(!has("{a=\", *\"}", "{a=\", *\", b=1u8}"));
    }

    #[test]
    fn a_star_at_the_end_means_the_rest_of_a_path() {
        assert!(has("deploy/*", "deploy/prod") && has("deploy/*", "deploy/a/b"));
        assert!(!has("deploy/*", "deploy") && !has("deploy/*", "deployed"));
        assert!(has("deploy", "deploy") && !has("deploy", "deploy/prod"));
        assert!(has("*", "{env=\"prod\"}") && !has("e*", "{env=\"prod\"}"));
        assert!(has("{ env = \"prod\" }", "{env=\"prod\"}"));
        assert!(has("\"a*\"", "a*") && !has("\"a*\"", "ab"));
        for bad in ["", "a*b", "a**", "{", "{env=*}"] {
            assert!(locks_named(bad).is_err(), "{bad}");
        }
    }

    proptest! {
        #[test]
        fn what_is_written_is_read(path in "[a-c/*\0\"{é]{1,6}", is_one in any::<bool>()) {
            let locks = match is_one {
                true => Locks::One(Key::from_path(&path).unwrap().as_bytes().into()),
                false => Locks::Under(path_prefix(&format!("x{}", path.replace('*', ""))).into()),
            };
            prop_assert_eq!(locks_named(&locks_text(&locks)), Ok(locks));
        }
    }
}
