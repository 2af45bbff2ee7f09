//! The locks of a claim, with the options that [`Acquire`](super::Acquire) has no field for.

use crate::{Bytes, ChannelOrder, Key, Mode, Part, PartsError, Selector};
use tenure_core::protocol::key::KeyError;
use tenure_core::protocol::lock_set::LockSet as Locks;

/// The keys of a claim, each with its mode: 1 to 64 different keys in canonical order, with at most
/// 16 KiB together.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct LockSet {
    pub(super) locks: Locks,
    pub(super) value: Option<Bytes>,
    pub(super) owner: Option<Bytes>,
    pub(super) count: Option<u8>,
    pub(super) search_hash: Option<u64>,
}

impl AsRef<Locks> for LockSet {
    fn as_ref(&self) -> &Locks {
        &self.locks
    }
}

impl LockSet {
    pub(super) const fn from_core(locks: Locks) -> Self {
        Self {
            locks,
            value: None,
            owner: None,
            count: None,
            search_hash: None,
        }
    }

    /// A claim for one lock.
    pub fn one(key: Key, mode: Mode) -> Self {
        Self::from_core(Locks::one(key, mode))
    }

    /// A claim for these locks, which may be in any order.
    pub fn new(parts: Vec<Part>) -> Result<Self, PartsError> {
        Locks::new(parts).map(Self::from_core)
    }

    /// A claim for these locks, all in the same mode.
    pub fn alike(keys: impl IntoIterator<Item = Key>, mode: Mode) -> Result<Self, PartsError> {
        Locks::alike(keys, mode).map(Self::from_core)
    }

    /// The claim for the next item of a work queue, from the channels that `selector` matches.
    pub fn next_item(
        queue: &str,
        selector: Option<&Selector>,
        order: ChannelOrder,
    ) -> Result<Self, KeyError> {
        Locks::next_item(queue, selector, order).map(Self::from_core)
    }

    /// The same claim, whose grant writes this value on the first lock in the same step.
    #[must_use]
    pub fn with_value(self, value: Option<Bytes>) -> Self {
        Self { value, ..self }
    }

    /// The same claim with an owner, by which its user finds the grant without the token.
    #[must_use]
    pub fn with_owner(self, owner: Option<Bytes>) -> Self {
        Self { owner, ..self }
    }

    /// The same claim for any of these locks, which takes this many of them at once.
    #[must_use]
    pub fn with_count(self, count: Option<u8>) -> Self {
        Self { count, ..self }
    }

    /// The same claim for any of these locks, which the search with this hash has found.
    #[must_use]
    pub fn with_search_hash(mut self, hash: Option<u64>) -> Self {
        self.search_hash = hash;
        self
    }

    /// These locks, with the options of another claim.
    #[must_use]
    pub fn with_options_of(self, other: &Self) -> Self {
        Self {
            locks: self.locks,
            ..other.clone()
        }
    }

    /// How many locks a claim for any of these takes.
    pub fn wanted_count(&self) -> usize {
        self.count.map_or(1, usize::from)
    }

    /// The hash of the search that has found these locks.
    pub const fn search_hash(&self) -> Option<u64> {
        self.search_hash
    }

    /// The owner of the claim.
    pub const fn owner(&self) -> Option<&Bytes> {
        self.owner.as_ref()
    }

    /// The value that the grant writes on the first lock.
    pub const fn value(&self) -> Option<&Bytes> {
        self.value.as_ref()
    }

    /// The first key. It stands for the claim where one key is needed, as in its token.
    pub const fn first(&self) -> &Part {
        self.locks.first()
    }

    /// All parts, in order.
    pub fn iter(&self) -> impl Iterator<Item = &Part> {
        self.locks.iter()
    }

    /// The number of keys.
    pub const fn count(&self) -> usize {
        self.locks.count()
    }

    /// The part with this key, if there is one.
    pub fn of(&self, key: &Key) -> Option<&Part> {
        self.locks.of(key)
    }

    /// The part by which the server finds further locks, if there is one.
    pub fn indirect(&self) -> Option<&Part> {
        self.locks.indirect()
    }

    /// Whether this is a claim for an item of a work queue.
    pub fn is_for_item(&self) -> bool {
        self.locks.is_for_item()
    }
}
