//! Changes of single labels and taints. Unlike a write of the whole set, those of different names commute.

use super::key::{Key, KeyError, Value};
use super::tags::Tags;
use crate::base::lock_name_pairs::RawPair;
use alloc::vec::Vec;

/// Sets and removes labels or taints by name, in one step. All others stay.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct TagEdit {
    pub(crate) key: Key,
    pub(crate) is_of_taints: bool,
    pub(crate) set: Tags,
    /// Only their names count.
    pub(crate) removed: Tags,
}

impl TagEdit {
    /// Sets these labels of a lock.
    pub const fn labels(key: Key, set: Tags) -> Self {
        Self {
            key,
            is_of_taints: false,
            set,
            removed: Tags::NONE,
        }
    }

    /// Sets these taints of a lock, or of a prefix ([`Key::for_path_prefix`]). They also refuse the
    /// claims for named locks that already wait.
    pub fn taints(key: Key, set: Tags) -> Self {
        Self {
            is_of_taints: true,
            ..Self::labels(key, set)
        }
    }

    /// Also removes the pairs with these names.
    ///
    /// # Errors
    ///
    /// A name is not valid or is given twice, or they are too many.
    pub fn removing(self, names: &[impl AsRef<str>]) -> Result<Self, KeyError> {
        let pairs = Vec::from_iter(names.iter().map(|name| (name.as_ref(), Value::U8(0))));
        let removed = Tags::of(&pairs)?;
        Ok(Self { removed, ..self })
    }

    /// The lock or the prefix.
    pub const fn key(&self) -> &Key {
        &self.key
    }

    /// Whether it changes taints, and not labels.
    pub const fn is_of_taints(&self) -> bool {
        self.is_of_taints
    }

    /// The pairs that it sets.
    pub const fn set(&self) -> &Tags {
        &self.set
    }

    /// Whether it removes the pair with this name.
    pub fn removes(&self, name: &str) -> bool {
        has_name(&self.removed, name)
    }

    pub(crate) fn check(&self) -> Result<(), &'static str> {
        if self.set.is_empty() && self.removed.is_empty() {
            Err("the request has nothing to set or remove")
        } else if self.set.pairs().iter().any(|(name, _)| self.removes(name)) {
            Err("a name can't be both set and removed")
        } else if !self.is_of_taints && self.key.path_prefix().is_some() {
            Err("a prefix has no labels: set them on each lock")
        } else {
            Ok(())
        }
    }

    /// The set after the change. `None` if it would be too large.
    pub(crate) fn apply_to(&self, old: &Tags) -> Option<Tags> {
        let mut pairs = old.pairs();
        pairs.retain(|(name, _)| !self.removes(name) && !has_name(&self.set, name));
        pairs.extend(self.set.pairs());
        Tags::from_owned_pairs(&pairs)
    }
}

fn has_name(tags: &Tags, name: &str) -> bool {
    RawPair::find(tags.as_bytes(), name.as_bytes()).is_some()
}
