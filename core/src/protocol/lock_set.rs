//! The locks of a claim: one or several keys, each with its mode.
//!
//! A claim takes all of its locks or none. It never takes free locks while it waits for the rest,
//! since that would cause deadlocks. Quotas and the limits of a log entry count keys instead of
//! claims. Otherwise 256 claims that end at once could end 16,384 locks in one entry.

use super::command::Mode;
use super::key::{Key, KeyKind};
use crate::base::limits::{CLAIM_KEYS_MAX, KEY_BYTES_MAX};
use alloc::boxed::Box;
use alloc::vec::Vec;
use smallvec::SmallVec;

/// A value for each lock of a claim.
pub(crate) type PerLock<T> = SmallVec<T, 1>;

/// The key of a lock, with the requested mode.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Part {
    /// The key of the lock.
    pub key: Key,
    /// The mode in which it is claimed.
    pub mode: Mode,
}

/// The keys of a claim: 1 to `CLAIM_KEYS_MAX` different keys in canonical order, with at most
/// `KEY_BYTES_MAX` bytes together. An empty or partial claim cannot be expressed. Pairs for limits come
/// last, so that a lock stands for the claim whenever it names one.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct LockSet {
    first: Part,
    /// Empty for most claims, which then need no allocation.
    rest: Box<[Part]>,
}

/// Why some keys do not form a valid claim.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum PartsError {
    /// There is no key.
    #[error("the claim names no lock")]
    Empty,
    /// There are too many keys.
    #[error("the claim names {count} locks; the maximum is {CLAIM_KEYS_MAX}")]
    TooMany {
        /// The number of keys.
        count: usize,
    },
    /// A key appears twice.
    #[error("the claim names a lock twice")]
    Twice,
    /// The keys are too long together.
    #[error("the names of the claim's locks have {len} bytes; the maximum is {KEY_BYTES_MAX}")]
    TooLong {
        /// Their length in canonical bytes.
        len: usize,
    },
}

/// The first keys, as many as one claim can name.
pub fn fitting_keys(keys: impl IntoIterator<Item = Key>) -> Vec<Key> {
    let mut bytes = 0;
    let fitting = keys.into_iter().take(CLAIM_KEYS_MAX).take_while(|key| {
        bytes += key.as_bytes().len();
        bytes <= KEY_BYTES_MAX
    });
    fitting.collect()
}

impl Part {
    /// A copy to keep. The bytes of a command would keep its whole entry in memory.
    pub(crate) fn copied(&self) -> Self {
        Self {
            key: Key::copied(self.key.as_bytes()),
            mode: self.mode,
        }
    }
}

impl AsRef<Self> for LockSet {
    fn as_ref(&self) -> &Self {
        self
    }
}

impl LockSet {
    /// A claim for one lock.
    pub fn one(key: Key, mode: Mode) -> Self {
        Self {
            first: Part { key, mode },
            rest: Box::default(),
        }
    }

    /// A claim for these locks, which may be in any order.
    pub fn new(mut parts: Vec<Part>) -> Result<Self, PartsError> {
        let count = parts.len();
        if count > CLAIM_KEYS_MAX {
            return Err(PartsError::TooMany { count });
        }
        parts.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        let once = parts.is_sorted_by(|a, b| a.key < b.key);
        if !once {
            return Err(PartsError::Twice);
        }
        let len = parts.iter().map(|part| part.key.as_bytes().len()).sum();
        if len > KEY_BYTES_MAX {
            return Err(PartsError::TooLong { len });
        }
        if parts.is_empty() {
            return Err(PartsError::Empty);
        }
        Ok(Self::from_sorted(parts.into_iter()))
    }

    /// A claim for these locks, all in the same mode.
    pub fn alike(keys: impl IntoIterator<Item = Key>, mode: Mode) -> Result<Self, PartsError> {
        let parts = keys.into_iter().map(|key| Part { key, mode });
        Self::new(parts.collect())
    }

    /// A claim from parts that are already in canonical order.
    pub(crate) fn from_sorted(mut parts: impl Iterator<Item = Part>) -> Self {
        let Some(mut first) = parts.next() else {
            panic!("a claim has a key");
        };
        let mut rest: Box<[Part]> = parts.collect();
        let is_limited = |part: &Part| part.key.kind() == KeyKind::Limited;
        if let Some(second) = rest.first_mut().filter(|_| is_limited(&first)) {
            core::mem::swap(&mut first, second);
        }
        rest.sort_by_key(is_limited);
        Self { first, rest }
    }

    /// The first key. It stands for the claim where one key is needed, as in its
    /// token.
    pub const fn first(&self) -> &Part {
        &self.first
    }

    /// The last key. In a valid claim for limits or for an item, the server finds locks by it.
    pub(crate) fn last(&self) -> &Part {
        self.rest.last().unwrap_or(&self.first)
    }

    /// All parts, in order.
    pub fn iter(&self) -> impl Iterator<Item = &Part> {
        core::iter::once(&self.first).chain(&*self.rest)
    }

    /// The number of keys.
    pub const fn count(&self) -> usize {
        self.rest.len() + 1
    }

    /// The part with this key, if there is one.
    pub fn of(&self, key: &Key) -> Option<&Part> {
        self.iter().find(|part| part.key == *key)
    }

    /// The part by which the server finds further locks, if there is one.
    pub fn indirect(&self) -> Option<&Part> {
        self.iter().find(|part| part.key.kind().is_indirect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::String;
    use alloc::vec;

    fn part(path: &str) -> Part {
        Part {
            key: Key::from_path(path).unwrap(),
            mode: Mode::Exclusive,
        }
    }

    #[test]
    fn whatever_the_order_the_claim_is_the_same() {
        let there = LockSet::new(vec![part("a"), part("b"), part("c")]).unwrap();
        let back = LockSet::new(vec![part("c"), part("a"), part("b")]).unwrap();
        assert_eq!(there, back);
        assert_eq!(there.first(), &part("a"));
        assert_eq!(there.count(), 3);
        assert_eq!(there.of(&part("b").key), Some(&part("b")));
    }

    #[test]
    fn one_key_is_a_claim_like_any() {
        let one = LockSet::one(part("a").key, Mode::Exclusive);
        assert_eq!(LockSet::new(vec![part("a")]), Ok(one));
    }

    #[test]
    fn what_is_no_claim_is_refused() {
        assert_eq!(LockSet::new(vec![]), Err(PartsError::Empty));
        let shared = Part {
            mode: Mode::Shared,
            ..part("a")
        };
        let twice = LockSet::new(vec![part("a"), part("b"), shared]);
        assert_eq!(twice, Err(PartsError::Twice));
        let many = |count: usize| {
            let parts = (0..count).map(|n| part(&alloc::format!("{n:03}")));
            LockSet::new(parts.collect()).map(|parts| parts.count())
        };
        assert_eq!(many(CLAIM_KEYS_MAX), Ok(CLAIM_KEYS_MAX));
        let count = CLAIM_KEYS_MAX + 1;
        assert_eq!(many(count), Err(PartsError::TooMany { count }));
        let long = |n: char| part(&String::from(n).repeat(1000));
        let parts = ('a'..'q').map(long).collect();
        assert_eq!(
            LockSet::new(parts),
            Ok(LockSet::new(('a'..'q').map(long).collect()).unwrap())
        );
        let parts = LockSet::new(('a'..'r').map(long).collect());
        assert!(matches!(parts, Err(PartsError::TooLong { len }) if len > KEY_BYTES_MAX));
    }
}
