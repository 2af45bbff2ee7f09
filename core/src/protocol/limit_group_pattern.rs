//! The group of a limit: the pairs that a claim must have, with or without their values.

use crate::base::lock_name_pairs::{BYTES, RawPair};
use crate::protocol::key::{
    Key, KeyError, KeyKind, QUEUE_NAME, Value, parse_pair_list, write_pairs,
};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

/// The pairs that a claim must have for a limit to apply. A name without a value accepts every
/// value, and the limit counts each one separately.
///
/// `Display` writes what [`Group::from_text`] parses: `user, kind="build"`.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Group(Key);

/// A group is stored as a key, so that selectors, orders and all formats apply to it. An empty byte
/// string stands for every value.
const ANY: Value = Value::Bytes(Vec::new());

impl RawPair<'_> {
    /// The pair of a group that accepts every value of this name.
    pub(crate) const fn to_wildcard(self) -> Self {
        let tag = BYTES;
        let value = &[];
        Self { tag, value, ..self }
    }
}

impl Group {
    /// The group with these pairs, in any order. `None` accepts every value.
    ///
    /// # Errors
    ///
    /// The same errors as for a key. A value cannot be an empty byte string.
    pub fn of(pairs: &[(&str, Option<Value>)]) -> Result<Self, KeyError> {
        if pairs.iter().any(|(_, value)| *value == Some(ANY)) {
            return Err(KeyError::Name("a group can't have an empty byte string"));
        }
        let pairs = pairs.iter();
        let pairs = pairs.map(|(name, value)| (*name, value.clone().unwrap_or(ANY)));
        Key::from_pairs(&pairs.collect::<Vec<_>>()).map(Self)
    }

    /// Parses names and pairs, with or without braces: `user, kind="build"`.
    ///
    /// # Errors
    ///
    /// Fails if the text is no such list.
    pub fn from_text(text: &str) -> Result<Self, KeyError> {
        Key::from_owned_pairs(&parse_pair_list(text, Some(&ANY))?).map(Self)
    }

    /// The pairs, ordered by name. `None` accepts every value.
    pub fn pairs(&self) -> Vec<(String, Option<Value>)> {
        let pairs = self.0.pairs().into_iter();
        let specific = |value| Some(value).filter(|value| *value != ANY);
        pairs.map(|(name, value)| (name, specific(value))).collect()
    }

    /// The warning for an override with this group, if one of its names may be mistyped: it gives a
    /// value to a name that its limit lacks, and none to a name that its limit has.
    pub fn doubt_as_override_of(&self, limit: &Self) -> Option<String> {
        let own = self.pairs();
        let of_limit = limit.pairs();
        let is_of_limit = |name: &String| of_limit.iter().any(|(known, _)| known == name);
        let mut with_value = own.iter().filter(|(_, value)| value.is_some());
        let (extra, _) = with_value.find(|(name, _)| !is_of_limit(name))?;
        let mut without_value = own.iter().filter(|(_, value)| value.is_none());
        without_value.any(|(name, _)| is_of_limit(name)).then(|| {
            alloc::format!(
                "{extra:?} is not in the limit's group {{{limit}}}, so the override applies only to \
                 claims that have all of {{{self}}}: check its spelling"
            )
        })
    }

    pub(crate) const fn from_key(key: Key) -> Self {
        Self(key)
    }

    pub(crate) const fn as_key(&self) -> &Key {
        &self.0
    }

    pub(crate) fn check(&self) -> Result<(), &'static str> {
        self.0.check_reserved_pairs(QUEUE_NAME)
    }

    pub(crate) fn raw_pairs(&self) -> impl Iterator<Item = RawPair<'_>> + Clone {
        RawPair::parse_all(self.0.as_bytes())
    }

    /// Whether a claim with these pairs has all pairs of the group.
    pub(crate) fn applies_to(&self, pairs: &[u8]) -> bool {
        self.raw_pairs().all(|own| {
            let found = RawPair::find(pairs, own.name);
            found.is_some_and(|found| own == found || own == found.to_wildcard())
        })
    }

    /// Whether a limit with this group counts the claims for the lock with this canonical key.
    pub fn counts_claims_for(&self, key: &[u8]) -> bool {
        matches!(KeyKind::of(key), KeyKind::Limited | KeyKind::Channel) && self.applies_to(key)
    }

    /// The group of the claims to which both groups apply. `None` if there is no such claim.
    pub fn intersect(&self, other: &Self) -> Option<Self> {
        let mut all = BTreeMap::new();
        for pair in self.raw_pairs().chain(other.raw_pairs()) {
            let known = all.entry(pair.name).or_insert(pair);
            if *known == pair.to_wildcard() {
                *known = pair;
            } else if pair != *known && pair != pair.to_wildcard() {
                return None;
            }
        }
        let both = Key::from_raw_pairs(all.values().copied())?;
        let both = Key::check(both.as_bytes()).is_ok().then_some(Self(both));
        both.filter(|both| both.check().is_ok())
    }
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_pairs(&self.0, Some(&ANY), f)
    }
}
