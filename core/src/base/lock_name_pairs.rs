//! Reads the typed pairs in the canonical bytes of a lock's name. `protocol/key.rs` describes the
//! format, and checks bytes that come from outside.

use alloc::vec::Vec;

/// The name of the pair that names a work queue.
pub const QUEUE_NAME: &str = "_queue";

/// The name of the only pair of the key that stands for all paths with a prefix.
pub const PREFIX_NAME: &str = "_prefix";
/// The bytes before the text of a path.
pub(crate) const PATH_START: &[u8] = b"_path\0\x0b";

/// The tag of a string.
pub(crate) const STRING: u8 = 11;
/// The tag of a byte string.
pub(crate) const BYTES: u8 = 12;

/// One pair in the bytes of a key. Name and value are still escaped and have no end marks. Values
/// of one type sort in the same order as these bytes.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct RawPair<'a> {
    pub(crate) name: &'a [u8],
    pub(crate) tag: u8,
    pub(crate) value: &'a [u8],
}

/// The number of bytes of a value with this tag. `None` if a zero ends the value.
pub(crate) const fn value_width(tag: u8) -> Option<usize> {
    match tag {
        1 | 5 => Some(1),
        2 | 6 => Some(2),
        3 | 7 | 9 => Some(4),
        4 | 8 | 10 => Some(8),
        _ => None,
    }
}

/// The position of the first zero. It tests eight bytes at once (Warren, "Hacker's Delight", 6-1).
pub(crate) fn find_zero_byte(bytes: &[u8]) -> Option<usize> {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    let mut rest = bytes;
    while let Some((word, later)) = rest.split_first_chunk() {
        let word = u64::from_le_bytes(*word);
        let zeros = word.wrapping_sub(ONES) & !word & (ONES << 7);
        if zeros != 0 {
            let within = usize::try_from(zeros.trailing_zeros() / 8).ok()?;
            return Some(bytes.len() - rest.len() + within);
        }
        rest = later;
    }
    Some(bytes.len() - rest.len() + rest.iter().position(|byte| *byte == 0)?)
}

/// Splits bytes at the first zero that is not escaped, and leaves that out.
#[inline]
fn split_at_terminator(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut end = find_zero_byte(bytes)?;
    while let Some([0, 0xff, rest @ ..]) = bytes.get(end..) {
        end += 2 + find_zero_byte(rest)?;
    }
    Some((bytes.get(..end)?, bytes.get(end + 1..)?))
}

/// The escaped text of the prefix that a key stands for, if it is such a key.
pub(crate) fn escaped_path_prefix(key: &[u8]) -> Option<&[u8]> {
    let value = key.strip_prefix(PREFIX_NAME.as_bytes())?;
    let (text, rest) = split_at_terminator(value.strip_prefix(&[0, STRING])?)?;
    rest.is_empty().then_some(text)
}

/// Whether a key stands for a prefix, and all paths with it have canonical bytes with this beginning.
pub(crate) fn is_prefix_key_under(key: &[u8], beginning: &[u8]) -> bool {
    let both = escaped_path_prefix(key).zip(beginning.strip_prefix(PATH_START));
    both.is_some_and(|(prefix, beginning)| prefix.starts_with(beginning))
}

impl<'a> RawPair<'a> {
    /// Removes the first pair from the bytes of a key that was checked before.
    #[inline]
    pub(crate) fn take_first(bytes: &mut &'a [u8]) -> Option<Self> {
        let (name, rest) = split_at_terminator(bytes)?;
        let (&tag, rest) = rest.split_first()?;
        let value;
        (value, *bytes) = match value_width(tag) {
            Some(width) => rest.split_at_checked(width)?,
            None => split_at_terminator(rest)?,
        };
        Some(Self { name, tag, value })
    }

    /// The pairs of a key that was checked before, ordered by name.
    pub(crate) fn parse_all(mut bytes: &'a [u8]) -> impl Iterator<Item = Self> + Clone {
        core::iter::from_fn(move || Self::take_first(&mut bytes))
    }

    /// The pair with this escaped name, in a key that was checked before.
    pub(crate) fn find(bytes: &'a [u8], name: &[u8]) -> Option<Self> {
        Self::parse_all(bytes).find(|pair| pair.name == name)
    }

    /// A pair with a string. Name and text have no zero byte, or are escaped.
    pub(crate) const fn from_text(name: &'a str, value: &'a [u8]) -> Self {
        let name = name.as_bytes();
        let tag = STRING;
        Self { name, tag, value }
    }

    pub(crate) fn is_in_key(self, key: &[u8]) -> bool {
        RawPair::find(key, self.name) == Some(self)
    }

    /// The pair's string. Empty if its value has another type.
    pub(crate) fn as_text(self) -> &'a str {
        let text = (self.tag == STRING).then(|| core::str::from_utf8(self.value).ok());
        text.flatten().unwrap_or_default()
    }

    /// The number of bytes that [`Self::encode`] appends.
    pub(crate) fn encoded_len(self) -> usize {
        self.name.len() + 2 + self.value.len() + usize::from(value_width(self.tag).is_none())
    }

    /// Appends the canonical bytes of the pair.
    #[inline]
    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.name);
        out.extend([0, self.tag]);
        out.extend_from_slice(self.value);
        if value_width(self.tag).is_none() {
            out.push(0);
        }
    }
}
