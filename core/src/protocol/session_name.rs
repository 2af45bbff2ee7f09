//! The identifier of a session: any text, or typed pairs such as `{app="web", pid=7u32}`.
//!
//! Pairs are stored in the text form of a key, so the machine compares all identifiers as bytes.
//! The server that takes a request writes that form, and applying the log needs no parser.

use super::key::{Key, KeyError, is_exact_pair_syntax};
use alloc::string::ToString;
use bytes::Bytes;

/// The pairs of an identifier, for selectors: `{app="web"}`, `app=web` or JSON. `None` for other
/// text. A text that begins with `{` has an error that says why it is no pairs.
pub fn parse_identifier_pairs(identifier: &[u8]) -> Option<Result<Key, KeyError>> {
    let text = core::str::from_utf8(identifier).ok()?.trim_start();
    let is_meant = text.starts_with('{');
    let pairs = (is_meant || text.contains('=')).then(|| Key::from_pair_list(text));
    pairs.filter(|pairs| is_meant || pairs.is_ok())
}

/// The form in which an identifier is stored. Exact pairs in braces are sorted by name. All other
/// text stays as it is, also plain pairs: released clients find their sessions by that spelling.
pub fn canonicalize(identifier: &Bytes) -> Bytes {
    let text = core::str::from_utf8(identifier).unwrap_or_default();
    let text =
        Some(text.trim_start()).filter(|text| text.starts_with('{') && is_exact_pair_syntax(text));
    let pairs = text.and_then(|text| Key::from_text(text).ok());
    pairs.map_or_else(|| identifier.clone(), |pairs| pairs.to_string().into())
}
