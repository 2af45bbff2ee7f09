//! A value with its length and checksum.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// The bytes before the value.
pub(crate) const PREFIX_BYTES: usize = 8;

pub(crate) fn encode_frame(value: &impl Serialize) -> Vec<u8> {
    let body = postcard::to_vec(value).expect("numbers and lists can always be encoded");
    let len = u32::try_from(body.len()).expect("the limits of the history bound a frame");
    let crc = crc32fast::hash(&body);
    [&len.to_le_bytes()[..], &crc.to_le_bytes(), &body].concat()
}

/// The length of the whole frame that begins with `prefix`.
pub(crate) fn frame_len(prefix: &[u8]) -> Option<usize> {
    let len = u32::from_le_bytes(*prefix.first_chunk()?);
    usize::try_from(len).ok()?.checked_add(PREFIX_BYTES)
}

/// Decodes one whole frame. `None` if it is damaged.
pub(crate) fn decode_frame<T: DeserializeOwned>(frame: &[u8]) -> Option<T> {
    postcard::from_bytes(checked_body(frame)?).ok()
}

/// Like [`decode_frame`], for a value that a second one may follow.
pub(crate) fn decode_extended_frame<T: DeserializeOwned, E: DeserializeOwned>(
    frame: &[u8],
) -> Option<(T, Option<E>)> {
    let (value, rest) = postcard::take_from_bytes(checked_body(frame)?).ok()?;
    let extension = (!rest.is_empty()).then(|| postcard::from_bytes(rest));
    Some((value, extension.transpose().ok()?))
}

fn checked_body(frame: &[u8]) -> Option<&[u8]> {
    let (prefix, body) = frame.split_at_checked(PREFIX_BYTES)?;
    let crc = u32::from_le_bytes(*prefix.last_chunk()?);
    let is_intact = frame_len(prefix)? == frame.len() && crc == crc32fast::hash(body);
    is_intact.then_some(body)
}
