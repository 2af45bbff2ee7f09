//! Finds locks by a part of their name, or of a client's.

use super::Listing;
use crate::machine::{HeldBy, ReadBudget, StoredLock};
use crate::protocol::key::Key;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

/// What it costs to turn a key into text, in passes over its bytes.
const TEXT_PASSES: usize = 32;
/// The work of finding the name of a client.
const NAME_WORK: usize = 2;

/// A list of the locks that have each of some words in their name, or in that of a holder, its user or
/// owner, or a waiter. Of a lock's clients it searches as many as a list shows.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct LockSearch {
    listing: Listing,
    words: Vec<String>,
    held_by: HeldBy,
}

impl LockSearch {
    /// Searches the locks of `listing` for the words of `text`. Letter case and quotes around a word do
    /// not matter.
    pub fn new(listing: Listing, text: &str) -> Self {
        let unquoted = |word: &str| {
            word.trim_matches(['"', '\'', '“', '”', '‘', '’'])
                .to_lowercase()
        };
        let words = text.split_whitespace().map(unquoted).collect();
        Self {
            listing,
            words,
            held_by: HeldBy::default(),
        }
    }

    /// Also requires such a holder, among all holders of a lock.
    #[must_use]
    pub fn with_holder(self, held_by: HeldBy) -> Self {
        Self { held_by, ..self }
    }

    pub(crate) const fn held_by(&self) -> &HeldBy {
        &self.held_by
    }

    pub(crate) const fn listing(&self) -> &Listing {
        &self.listing
    }

    pub(super) fn matches(&self, lock: &StoredLock<'_>, budget: &mut ReadBudget) -> bool {
        if self.words.is_empty() {
            return true;
        }
        let mut names = Key::copied(lock.key()).to_string();
        budget.charge_byte_scans(lock.key(), TEXT_PASSES);
        for name in lock.client_names() {
            budget.charge(NAME_WORK);
            names.push('\n');
            names.push_str(&String::from_utf8_lossy(name));
        }
        budget.charge_byte_scans(names.as_bytes(), 2 + self.words.len());
        let names = names.to_lowercase();
        self.words.iter().all(|word| names.contains(word.as_str()))
    }
}
