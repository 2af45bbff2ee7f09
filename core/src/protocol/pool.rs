//! A pool: the devices whose labels match a selector. A device is a lock with labels.

use super::key::{KeyKind, has_reserved_pairs};
use super::selector::Selector;
use crate::base::feature_level::Level;
use crate::base::hash::hash64_seeded;
use bytes::Bytes;
use core::fmt;

/// A condition on devices.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Pool {
    /// The canonical bytes with which their keys begin.
    pub prefix: Bytes,
    /// A condition on their keys.
    pub selector: Option<Selector>,
    /// A condition on their labels.
    pub labels: Selector,
}

impl Pool {
    /// The devices with these labels. `None` for a selector such as `_pairs < 3`, by which released
    /// versions also find locks without labels.
    pub fn with_labels(labels: Selector) -> Option<Self> {
        Self::needs_labels(&labels).then_some(Self {
            prefix: Bytes::new(),
            selector: None,
            labels,
        })
    }

    pub(crate) fn needs_labels(labels: &Selector) -> bool {
        !labels.matches(&[]) || labels.level() > Level::FIRST
    }

    /// Whether the lock with this key and these labels is in the pool.
    pub(crate) fn contains(&self, key: &[u8], labels: &[u8]) -> bool {
        let selector = self.selector.as_ref();
        !labels.is_empty()
            && key.starts_with(&self.prefix)
            && self.labels.matches(labels)
            && selector.is_none_or(|selector| selector.matches(key))
            && (!has_reserved_pairs(key)
                || selector.is_some_and(Selector::has_reserved_name)
                    && KeyKind::of(key) == KeyKind::Plain)
    }

    /// The prefix and the two selectors, which identify the pool.
    pub(crate) fn texts(&self) -> [&[u8]; 3] {
        let selector = self.selector.as_ref().map_or("", Selector::as_str);
        [
            &self.prefix,
            selector.as_bytes(),
            self.labels.as_str().as_bytes(),
        ]
    }

    /// A hash that does not depend on how the selectors are written.
    pub(crate) fn condition_hash(&self) -> u64 {
        let selector = self.selector.as_ref().map_or(0, Selector::condition_hash);
        hash64_seeded(
            hash64_seeded(selector, &self.prefix),
            &self.labels.condition_hash().to_le_bytes(),
        )
    }

    pub(crate) fn term_count(&self) -> usize {
        self.labels.term_count() + self.selector.as_ref().map_or(0, Selector::term_count)
    }
}

impl fmt::Display for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.labels.fmt(f)
    }
}
