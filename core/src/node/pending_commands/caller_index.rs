//! Finds the command for whose answer a caller waits. Tags are chosen by this server, and the index is
//! never iterated, so its hash needs no seed.

use crate::base::hash::hash64_seeded;
use crate::base::ids::Tag;
use hashbrown::HashTable;

/// The numbers of commands by the tags of their callers.
#[derive(Debug, Default)]
pub(super) struct TagIndex(HashTable<(Tag, u64)>);

fn hash(tag: Tag) -> u64 {
    hash64_seeded(tag.conn, &tag.request.to_le_bytes())
}

impl TagIndex {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn contains(&self, tag: Tag) -> bool {
        self.0.find(hash(tag), |(of, _)| *of == tag).is_some()
    }

    pub(super) fn insert(&mut self, tag: Tag, number: u64) {
        let entry = self
            .0
            .entry(hash(tag), |(of, _)| *of == tag, |(of, _)| hash(*of));
        entry.insert((tag, number));
    }

    pub(super) fn remove(&mut self, tag: Tag) -> Option<u64> {
        let found = self.0.find_entry(hash(tag), |(of, _)| *of == tag).ok()?;
        let ((_, number), _) = found.remove();
        Some(number)
    }
}
