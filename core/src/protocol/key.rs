//! The name of a lock: a set of typed key-value pairs, or a path, in canonical bytes.
//!
//! ```text
//! key    = pair+            sorted by name; at most KEY_BYTES_MAX bytes, and KEY_PAIRS_MAX pairs without `_`
//! pair   = name 00 tag value
//! name   = UTF-8, not empty, with each 00 written as 00 ff
//! tag    = 01 u8  02 u16  03 u32  04 u64  05 i8  06 i16  07 i32  08 i64  09 f32  0a f64  0b string  0c bytes
//! value  = big-endian, of fixed width, made to sort: the sign bit of iN flipped; of a positive float
//!          the sign bit flipped, of a negative one all bits. Strings and bytes: as a name, ended by 00
//! ```
//! A path is a key with the single reserved pair `_path`, a string. For a pair that is locked by
//! itself (rule 43), the name begins with `_:` and continues with the pair's own name, and type and
//! value are those of the pair. Bytes sort in the same order as keys: by pairs, and each pair by
//! name, type and value. A key that is the beginning of another one comes first. (The escape is
//! that of FoundationDB's tuple layer. A zero is written as 00 ff, so that it is never read as the
//! end: no tag is ff, and no UTF-8 text begins with it.) The format is frozen:
//! `protocol/key/tests.rs` holds golden bytes.

use crate::base::ids::ZoneId;
use crate::base::limits::{
    KEY_BYTES_MAX, KEY_PAIRS_MAX, NAME_BYTES_MAX, TAGS_BYTES_MAX, VALUE_BYTES_MAX,
};
use crate::base::lock_name_pairs::STRING;
use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;
use bytes::{Bytes, BytesMut};
use core::fmt;
use sha2::{Digest, Sha256};

pub use crate::base::lock_name_pairs::{PREFIX_NAME, QUEUE_NAME};
pub use access_pattern::{format_pattern, lint_pattern, parse_pattern};
pub(crate) use canonical::{PATH_START, type_tag};
pub use name_warnings::NameLint;
pub(crate) use reserved_pairs::{
    COUNT_NAME, ITEM_NAME, SELECTOR_NAME, TAKE_NAME, TOLERATES_NAME, has_reserved_pairs,
    is_standalone_name, private_reserved_names, reserved_pair_text,
};
pub use reserved_pairs::{
    KeyKind, LIMIT_NAME, LIMITS_NAME, check_limit_or_queue_name, is_limit_counter,
};
pub(crate) use text::{
    KeyTextReader, Quoted, is_exact_pair_syntax, parse_pair_list, write_pairs, write_value,
};

mod access_pattern;
mod canonical;
mod json;
mod name_warnings;
mod reserved_pairs;
mod text;

/// The name of a lock in canonical form. Equal keys have equal bytes, and bytes sort in the same
/// order as keys.
///
/// `Display` writes it as text, and [`Key::from_text`] parses that: a path as it is, pairs as
/// `{env="prod", shard=5u8}`.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct Key(Bytes);

/// The name of the pair that represents a path.
pub const PATH_NAME: &str = "_path";
/// The beginning of the name of a pair that is locked by itself.
pub const PAIR_PREFIX: &str = "_:";

/// A typed value of a pair.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// An unsigned integer of 8 bits.
    U8(u8),
    /// An unsigned integer of 16 bits.
    U16(u16),
    /// An unsigned integer of 32 bits.
    U32(u32),
    /// An unsigned integer of 64 bits.
    U64(u64),
    /// A signed integer of 8 bits.
    I8(i8),
    /// A signed integer of 16 bits.
    I16(i16),
    /// A signed integer of 32 bits.
    I32(i32),
    /// A signed integer of 64 bits.
    I64(i64),
    /// A number of 32 bits. NaN is refused, and -0 becomes +0.
    F32(f32),
    /// A number of 64 bits. NaN is refused, and -0 becomes +0.
    F64(f64),
    /// Text, at most `VALUE_BYTES_MAX` bytes.
    String(String),
    /// Bytes, at most `VALUE_BYTES_MAX`.
    Bytes(Vec<u8>),
}

/// Why a name is not a valid key.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum KeyError {
    /// There are no pairs, or the path is empty.
    #[error("the name of a lock is empty")]
    Empty,
    /// A pair has no name.
    #[error("the name of a pair is empty")]
    NameEmpty,
    /// A name or a path is too long.
    #[error("the name or path has {len} bytes; the maximum is {NAME_BYTES_MAX}")]
    NameTooLong {
        /// Its length in bytes.
        len: usize,
    },
    /// A value is too long.
    #[error("the value has {len} bytes; the maximum is {VALUE_BYTES_MAX}")]
    ValueTooLong {
        /// Its length in bytes.
        len: usize,
    },
    /// The whole key is too long.
    #[error("the set of pairs has {len} bytes; the maximum is {KEY_BYTES_MAX}")]
    TooLong {
        /// Its length in canonical bytes.
        len: usize,
    },
    /// A set of labels or taints is too long.
    #[error("a set of labels or taints can have at most {TAGS_BYTES_MAX} bytes")]
    TagsTooLong,
    /// There are too many pairs.
    #[error("the set has {count} pairs; the maximum is {KEY_PAIRS_MAX}")]
    TooManyPairs {
        /// The number of pairs.
        count: usize,
    },
    /// The name is reserved.
    #[error("names that begin with _ are reserved")]
    Reserved,
    /// A limit or a work queue cannot have this name or group.
    #[error("{0}")]
    Name(&'static str),
    /// The key is a path, but pairs are needed.
    #[error("this needs a set of pairs, such as {{env=prod}}, not a path")]
    NoPairs,
    /// Two pairs have the same name.
    #[error("two pairs have the same name")]
    Duplicate,
    /// A value is NaN, which is not even equal to itself.
    #[error("a value is not a number")]
    NotANumber,
    /// The bytes are not in canonical form.
    #[error("the key is not canonical at byte {offset}: expected {expected}")]
    NotCanonical {
        /// The offset of the problem.
        offset: usize,
        /// The expected bytes.
        expected: &'static str,
    },
    /// The text has a syntax error.
    #[error("at byte {offset}: expected {expected}")]
    Text {
        /// The offset of the problem.
        offset: usize,
        /// The expected text.
        expected: &'static str,
    },
}

/// The identity of a lock in tokens. It is a hash of zone and canonical key, which is the same on
/// every server and never changes.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct LockId(pub [u8; 16]);

/// The identity of the lock `key` of `zone`.
pub fn lock_id(zone: ZoneId, key: &Key) -> LockId {
    let hash = Sha256::new()
        .chain_update(b"tenure lock id 1\0")
        .chain_update(zone.get().to_le_bytes())
        .chain_update(key.as_bytes())
        .finalize();
    let mut id = [0; 16];
    for (to, from) in id.iter_mut().zip(hash) {
        *to = from;
    }
    LockId(id)
}

impl Key {
    /// The key of a path: any text of 1 to `NAME_BYTES_MAX` bytes.
    pub fn from_path(path: &str) -> Result<Self, KeyError> {
        let mut out = Vec::with_capacity(canonical::encoded_path_len(path));
        canonical::write_path(&mut out, path)?;
        Ok(Self(out.into()))
    }

    /// Like [`Self::from_path`]. A short path goes into an empty `buffer`, whose memory is used again once
    /// the key is dropped.
    pub(crate) fn from_path_in_buffer(path: &str, buffer: &mut BytesMut) -> Result<Self, KeyError> {
        const KEPT_BYTES_MAX: usize = 128;
        if path.len() > KEPT_BYTES_MAX {
            return Self::from_path(path);
        }
        buffer.reserve(canonical::encoded_path_len(path));
        canonical::write_path(buffer, path)?;
        Ok(Self(buffer.split().freeze()))
    }

    /// The key with these pairs, which may be in any order.
    pub fn from_pairs(pairs: &[(&str, Value)]) -> Result<Self, KeyError> {
        if pairs.is_empty() {
            return Err(KeyError::Empty);
        }
        let counted = pairs.iter().filter(|(name, _)| !name.starts_with('_'));
        let count = counted.count();
        if count > KEY_PAIRS_MAX {
            return Err(KeyError::TooManyPairs { count });
        }
        let mut sorted: Vec<&(&str, Value)> = pairs.iter().collect();
        sorted.sort_by_key(|(name, _)| *name);
        if sorted
            .windows(2)
            .any(|two| matches!(two, [a, b] if a.0 == b.0))
        {
            return Err(KeyError::Duplicate);
        }
        let mut out = Vec::new();
        for (name, value) in sorted {
            let is_alone = pairs.len() == 1 && name.len() > PAIR_PREFIX.len();
            let is_special = is_standalone_name(name.as_bytes()) || *name == COUNT_NAME;
            if is_special && !(is_alone && name.starts_with(PAIR_PREFIX)) {
                return Err(KeyError::Reserved);
            }
            canonical::write_pair(&mut out, name, value)?;
        }
        if out.len() > KEY_BYTES_MAX {
            return Err(KeyError::TooLong { len: out.len() });
        }
        Ok(Self(out.into()))
    }

    /// Checks bytes from outside, and accepts only the canonical form. Copies nothing.
    pub fn parse(bytes: Bytes) -> Result<Self, KeyError> {
        Self::check(&bytes)?;
        Ok(Self(bytes))
    }

    /// Checks whether bytes from outside are a key in canonical form.
    pub fn check(bytes: &[u8]) -> Result<(), KeyError> {
        canonical::check_canonical(bytes)
    }

    /// A copy of canonical bytes from a record of this server's own tables.
    pub fn copied(canonical: &[u8]) -> Self {
        Self(Bytes::copy_from_slice(canonical))
    }

    /// Parses the text that `Display` writes: `{name=value, …}` for pairs, and anything else for a
    /// path. A path that begins with `{` or `"` must be in quotes. Pairs may also be plain, as in
    /// `{env=prod}`, or JSON.
    pub fn from_text(text: &str) -> Result<Self, KeyError> {
        text::parse(text)
    }

    /// The canonical bytes, as a shared buffer.
    pub const fn bytes(&self) -> &Bytes {
        &self.0
    }

    /// The canonical bytes.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The pairs, ordered by name. A path is a single pair.
    pub fn pairs(&self) -> Vec<(String, Value)> {
        canonical::decode_pairs(&self.0)
    }

    /// Each pair as a lock of its own. Such locks exclude other claims for one of the same pairs in
    /// this form, and no claim for this key itself.
    ///
    /// # Errors
    ///
    /// Fails if the key is a path, or if a name is too long with two more bytes.
    pub fn each_pair(&self) -> Result<Vec<Self>, KeyError> {
        let pairs = self.pairs();
        let alone = pairs.iter().map(|(name, value)| {
            let name = String::from(PAIR_PREFIX) + name;
            Self::from_pairs(&[(&name, value.clone())])
        });
        if self.path_text().is_some() {
            return Err(KeyError::NoPairs);
        }
        if pairs.iter().any(|(name, _)| name.starts_with('_')) {
            return Err(KeyError::Reserved);
        }
        alone.collect()
    }

    /// The path, if the key is one.
    pub fn path(&self) -> Option<String> {
        self.path_text().map(Cow::into_owned)
    }

    /// Like [`Self::path`], usually without a copy.
    pub(crate) fn path_text(&self) -> Option<Cow<'_, str>> {
        canonical::decode_path(&self.0)
    }
}

/// One pair in canonical form, with any name. Conditions compare with it.
pub(crate) fn encode_pair(name: &str, value: &Value) -> Result<Vec<u8>, KeyError> {
    let mut out = Vec::new();
    canonical::write_pair(&mut out, name, value)?;
    Ok(out)
}

/// A name as it appears in the bytes of a key.
pub(crate) fn escape_name(name: &str) -> Vec<u8> {
    let mut out = Vec::with_capacity(name.len());
    canonical::write_escaped(&mut out, name.as_bytes());
    out
}

/// The beginning of the canonical bytes of all paths that begin with `path`.
pub fn encode_path_prefix(path: &str) -> Bytes {
    let mut out = Vec::with_capacity(path.len() + PATH_NAME.len() + 2);
    canonical::write_escaped(&mut out, PATH_NAME.as_bytes());
    out.extend([0, STRING]);
    canonical::write_escaped(&mut out, path.as_bytes());
    out.into()
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        text::write_key(self, f)
    }
}

#[cfg(test)]
mod plain_tests;
#[cfg(test)]
mod tests;
