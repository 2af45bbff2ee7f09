//! Finds the locks that a user's rights cover. `node::rights` decides by it about each request.

use super::{Enforcement, Locks, ROOT, Right, Rights, SERVER, User, Verb};
use crate::base::hash::hash64_seeded;
use crate::base::ids::ZoneId;
use alloc::vec::Vec;

/// The locks of one zone on which one user may do one thing.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct PermittedLocks<'a> {
    is_all: bool,
    patterns: Vec<&'a Locks>,
}

/// A copy of [`PermittedLocks`], for a search on another thread.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct OwnedPermittedLocks(Vec<Locks>);

impl OwnedPermittedLocks {
    /// Whether it includes the lock with these canonical bytes.
    pub fn contains(&self, lock: &[u8]) -> bool {
        self.0.iter().any(|locks| locks.contains(lock))
    }

    /// Whether it includes the lock, or any path under the prefix that has this key.
    pub fn is_affected_by(&self, lock: &[u8]) -> bool {
        self.0.iter().any(|locks| locks.is_affected_by(lock))
    }
}

impl From<&PermittedLocks<'_>> for OwnedPermittedLocks {
    fn from(permitted: &PermittedLocks<'_>) -> Self {
        Self(match permitted.is_all {
            true => alloc::vec![Locks::All],
            false => permitted.patterns.iter().copied().cloned().collect(),
        })
    }
}

impl PermittedLocks<'_> {
    /// All locks.
    pub const ALL: Self = Self {
        is_all: true,
        patterns: Vec::new(),
    };

    /// Whether it includes the lock with these canonical bytes.
    pub fn contains(&self, lock: &[u8]) -> bool {
        self.is_all || self.patterns.iter().any(|locks| locks.contains(lock))
    }

    /// Whether it includes the lock, or any path under the prefix that has this key.
    pub(crate) fn is_affected_by(&self, lock: &[u8]) -> bool {
        self.is_all || self.patterns.iter().any(|locks| locks.is_affected_by(lock))
    }

    /// Whether a rule that includes this lock names one of its pairs.
    pub(crate) fn has_rule_naming_pair(&self, lock: &[u8], pair: &[u8]) -> bool {
        let mut rules = self.patterns.iter();
        rules.any(|locks| locks.contains(lock) && locks.has_pair_named(pair))
    }

    /// The most patterns with which [`Self::contains`] compares a lock.
    pub(crate) const fn pattern_count(&self) -> usize {
        if self.is_all { 0 } else { self.patterns.len() }
    }

    /// For each pattern, the bytes with which all its locks begin.
    pub(crate) fn key_prefixes(&self) -> impl Iterator<Item = &[u8]> {
        self.patterns.iter().map(|locks| match locks {
            Locks::Under(bytes) | Locks::One(bytes) => bytes.as_slice(),
            Locks::All | Locks::With(_) => &[],
        })
    }

    /// A hash of its patterns.
    pub(crate) fn fingerprint(&self) -> u64 {
        self.patterns
            .iter()
            .fold(self.is_all.into(), |hash, locks| {
                let (kind, bytes) = match locks {
                    Locks::All => (0, &[][..]),
                    Locks::Under(bytes) => (1, bytes.as_slice()),
                    Locks::One(bytes) => (2, bytes.as_slice()),
                    Locks::With(bytes) => (3, bytes.as_slice()),
                };
                hash64_seeded(hash64_seeded(hash, &[kind]), bytes)
            })
    }

    /// Whether it includes all locks.
    pub const fn contains_all(&self) -> bool {
        self.is_all
    }

    /// Whether it includes no lock.
    pub const fn is_empty(&self) -> bool {
        !self.is_all && self.patterns.is_empty()
    }
}

impl Rights {
    /// The rights that rules give to a user.
    pub fn rights_of(&self, user: &str) -> impl Iterator<Item = &Right> {
        self.rules_for_user(user).map(|rule| &rule.right)
    }

    /// Whether a user may read anything in `zone`, and so may know that it exists.
    pub fn is_zone_visible(&self, user: User<'_>, zone: ZoneId) -> bool {
        match user {
            User::Named(name) if self.enforcement() == Enforcement::On => !self
                .permitted_locks(name, Verb::Read, Some(zone))
                .is_empty(),
            User::Named(_) | User::Local | User::Itself => true,
        }
    }

    /// The locks of `zone` on which a user may do `verb`. Without a zone, only rules for all zones
    /// count.
    pub fn permitted_locks(
        &self,
        user: &str,
        verb: Verb,
        zone: Option<ZoneId>,
    ) -> PermittedLocks<'_> {
        if user == ROOT || user == SERVER && verb == Verb::Read {
            return PermittedLocks::ALL;
        }
        let rights = self.rights_of(user).filter(|right| {
            right.verb.implies(verb) && (right.zone.is_none() || right.zone == zone)
        });
        let some: Vec<&Locks> = rights.map(|right| &right.locks).collect();
        PermittedLocks {
            is_all: some.contains(&&Locks::All),
            patterns: some,
        }
    }
}
