//! Finds the lowest free slot of a table.
//!
//! Because the lowest one is always taken, the number of a slot depends only on which slots are in
//! use. So equal logs put their records in equal slots, even on a server that started from a
//! snapshot and never saw earlier records.

use alloc::vec::Vec;

/// The number of slots that one word of the lowest level covers.
pub(crate) const GROUP: usize = 64;
/// 64^6 slots are more than a `Ref` can refer to.
const LEVELS: usize = 6;

/// A tree of bits in which each node has 64 children. A bit of the lowest level means that a slot
/// is free. A bit above means that the word below it is not zero.
#[derive(Debug, Default)]
pub(super) struct FreeSlots {
    levels: [Vec<u64>; LEVELS],
}

impl FreeSlots {
    pub(super) fn lowest(&self) -> Option<usize> {
        let mut at = 0;
        for words in self.levels.iter().rev() {
            let word = words.get(at).copied().unwrap_or(0);
            if word == 0 {
                return None;
            }
            at = at * GROUP + lowest_set_bit(word);
        }
        Some(at)
    }

    pub(super) fn mark_free(&mut self, slot: usize) {
        let mut at = slot;
        for words in &mut self.levels {
            let word = at / GROUP;
            if words.len() <= word {
                words.resize(word + 1, 0);
            }
            let Some(word) = words.get_mut(word) else {
                return;
            };
            let some_before = *word != 0;
            *word |= 1 << (at % GROUP);
            if some_before {
                return;
            }
            at /= GROUP;
        }
    }

    pub(super) fn mark_used(&mut self, slot: usize) {
        let mut at = slot;
        for words in &mut self.levels {
            let Some(word) = words.get_mut(at / GROUP) else {
                return;
            };
            *word &= !(1 << (at % GROUP));
            if *word != 0 {
                return;
            }
            at /= GROUP;
        }
    }

    pub(super) fn add_free_group(&mut self, group: usize) {
        for slot in group * GROUP..(group + 1) * GROUP {
            self.mark_free(slot);
        }
    }

    /// The slots of this group that are in use. A group that does not exist is free.
    pub(super) fn used_mask(&self, group: usize) -> u64 {
        let [words, ..] = &self.levels;
        words.get(group).map_or(0, |free| !free)
    }
}

fn lowest_set_bit(word: u64) -> usize {
    usize::try_from(word.trailing_zeros()).unwrap_or(0)
}
