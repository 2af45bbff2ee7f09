//! Typed pairs that describe a lock but are not part of its name.

use super::key::{Key, KeyError, Value};
use crate::base::limits::TAGS_BYTES_MAX;
use crate::base::lock_name_pairs::RawPair;
use alloc::string::String;
use alloc::vec::Vec;
use bytes::Bytes;
use core::fmt;

/// A set of typed pairs, which may be empty: the labels of a lock, its taints, or the taints that a
/// claim tolerates. It has the same canonical form as a [`Key`] with pairs, of at most
/// `TAGS_BYTES_MAX` bytes. A path is not allowed.
///
/// `Display` writes the set like a key, `{team="db"}`, and the empty set as `{}`.
#[derive(Clone, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct Tags(Bytes);

impl Tags {
    /// The empty set.
    pub const NONE: Self = Self(Bytes::new());

    /// Makes a set of these pairs, which can be in any order.
    ///
    /// # Errors
    ///
    /// The same errors as for a key, but an empty set is allowed.
    pub fn of(pairs: &[(&str, Value)]) -> Result<Self, KeyError> {
        if pairs.is_empty() {
            return Ok(Self::NONE);
        }
        Self::from_key(Key::from_pairs(pairs))
    }

    pub(super) fn from_owned_pairs(pairs: &[(String, Value)]) -> Option<Self> {
        let pairs = pairs.iter().map(|(name, value)| (&**name, value.clone()));
        Self::of(&Vec::from_iter(pairs)).ok()
    }

    /// The pairs that are in both sets.
    pub(crate) fn intersection(&self, other: &Self) -> Self {
        let all = self.pairs().into_iter().zip(RawPair::parse_all(&self.0));
        let common = all.filter_map(|(pair, raw)| raw.is_in_key(&other.0).then_some(pair));
        Self::from_owned_pairs(&Vec::from_iter(common)).unwrap_or_default()
    }

    /// What is too long for a key is refused with the smaller maximum of a set.
    fn from_key(key: Result<Key, KeyError>) -> Result<Self, KeyError> {
        use KeyError::{NameTooLong, TooLong, ValueTooLong};
        match key {
            Err(NameTooLong { .. } | ValueTooLong { .. } | TooLong { .. }) => {
                Err(KeyError::TagsTooLong)
            }
            key => Self::parse(key?.bytes().clone()),
        }
    }

    /// Checks untrusted bytes: only the canonical form is accepted. Copies nothing.
    ///
    /// # Errors
    ///
    /// The bytes are not canonical, are a path, or are too many.
    pub fn parse(bytes: Bytes) -> Result<Self, KeyError> {
        Self::check(&bytes)?;
        Ok(Self(bytes))
    }

    /// Checks whether untrusted bytes are such a set.
    pub(crate) fn check(bytes: &[u8]) -> Result<(), KeyError> {
        if bytes.is_empty() {
            return Ok(());
        }
        if bytes.len() > TAGS_BYTES_MAX {
            return Err(KeyError::TagsTooLong);
        }
        Key::check(bytes)?;
        if RawPair::parse_all(bytes).any(|pair| pair.name.starts_with(b"_")) {
            return Err(KeyError::Reserved);
        }
        Ok(())
    }

    /// Reads what `Display` writes, with or without the braces. An empty text is the empty set.
    ///
    /// # Errors
    ///
    /// The text is not a set of pairs, or has a value that keys can't have.
    pub fn from_text(text: &str) -> Result<Self, KeyError> {
        match text.trim() {
            "" | "{}" => Ok(Self::NONE),
            _ => Self::from_key(Key::from_pair_list(text)),
        }
    }

    /// Copies bytes from a record of this server's own tables, without a check.
    pub(crate) fn from_canonical(canonical: &[u8]) -> Self {
        Self(Bytes::copy_from_slice(canonical))
    }

    /// Whether the set is empty.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The canonical bytes.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The pairs, ordered by name.
    pub fn pairs(&self) -> Vec<(String, Value)> {
        if self.0.is_empty() {
            return Vec::new();
        }
        Key::copied(&self.0).pairs()
    }

    /// Whether the set contains each of these taints (canonical bytes) with the same value.
    pub fn tolerate(&self, taints: &[u8]) -> bool {
        RawPair::parse_all(taints).all(|taint| taint.is_in_key(&self.0))
    }
}

impl fmt::Display for Tags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("{}");
        }
        Key::copied(&self.0).fmt(f)
    }
}

#[cfg(test)]
mod tests;
