//! The identifier of a session: any text, or typed pairs such as `{app="web", pid=7u32}`.
//!
//! Pairs are stored in the text form of a key, so the machine compares all identifiers as bytes.
//! The server that takes a request writes that form, and applying the log needs no parser.

use super::key::{Key, KeyError};
use alloc::string::ToString;
use bytes::Bytes;

/// The pairs of an identifier that begins with `{`, or the reason why it is plain text all the
/// same. `None` for any other identifier.
pub fn pairs(identifier: &[u8]) -> Option<Result<Key, KeyError>> {
    let text = core::str::from_utf8(identifier).ok()?.trim_start();
    text.starts_with('{').then(|| Key::from_text(text))
}

/// The form in which an identifier is stored: pairs in the order of their names, and plain text as
/// it is.
pub fn canonical(identifier: &Bytes) -> Bytes {
    match pairs(identifier) {
        Some(Ok(pairs)) => pairs.to_string().into(),
        Some(Err(_)) | None => identifier.clone(),
    }
}
