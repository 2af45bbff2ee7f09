//! An ordered index of the records of a table, for lists. It stores only references, usually four
//! to eight bytes for each record, and compares the records themselves.

use super::record_table::Ref;
use alloc::vec::Vec;

/// The most references in a block. A change moves those of one block.
const BLOCK: usize = if cfg!(test) { 8 } else { 512 };

/// References in order. A search takes a function that tells whether a record is before the wanted
/// position.
#[derive(Debug)]
pub(crate) struct SortedIndex<T> {
    /// No block is empty, and two neighbours together are more than half full.
    blocks: Vec<Vec<Ref<T>>>,
}

/// A position in a [`SortedIndex`], until that changes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct IndexPosition {
    block: usize,
    offset: usize,
}

impl<T> Default for SortedIndex<T> {
    fn default() -> Self {
        Self { blocks: Vec::new() }
    }
}

impl<T> SortedIndex<T> {
    /// The index of references that are in order already.
    pub(crate) fn from_sorted(all: &[Ref<T>]) -> Self {
        let blocks = all.chunks(BLOCK).map(<[_]>::to_vec).collect();
        Self { blocks }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    /// The position of the first record that is not before the wanted one, or the end.
    pub(crate) fn seek(&self, is_before: impl Fn(Ref<T>) -> bool) -> IndexPosition {
        let Some((_, others)) = self.blocks.split_last() else {
            return IndexPosition::default();
        };
        let block = others.partition_point(|block| block.last().is_some_and(|at| is_before(*at)));
        let found = self.blocks.get(block);
        let offset = found.map_or(0, |block| block.partition_point(|at| is_before(*at)));
        IndexPosition { block, offset }
    }

    /// The references from a position on.
    pub(crate) fn iter_from(&self, position: IndexPosition) -> impl Iterator<Item = Ref<T>> {
        let mut blocks = self.blocks.iter().skip(position.block);
        let first = blocks.next().and_then(|first| first.get(position.offset..));
        let first = first.unwrap_or_default().iter();
        first.chain(blocks.flatten()).copied()
    }

    /// The number of references before a position.
    pub(crate) fn rank(&self, position: IndexPosition) -> usize {
        self.blocks
            .iter()
            .take(position.block)
            .map(Vec::len)
            .sum::<usize>()
            + position.offset
    }

    pub(crate) fn insert(&mut self, IndexPosition { block, offset }: IndexPosition, at: Ref<T>) {
        let Some(found) = self.blocks.get_mut(block) else {
            return self.blocks.push(Vec::from([at]));
        };
        if found.len() < BLOCK {
            return found.insert(offset, at);
        }
        let mut upper = found.split_off(BLOCK / 2);
        match offset.checked_sub(BLOCK / 2) {
            Some(offset) => upper.insert(offset, at),
            None => found.insert(offset, at),
        }
        self.blocks.insert(block + 1, upper);
    }

    pub(crate) fn remove(&mut self, IndexPosition { block, offset }: IndexPosition, at: Ref<T>) {
        let found = self.blocks.get_mut(block);
        let Some(found) = found.filter(|found| found.get(offset) == Some(&at)) else {
            panic!("what is in the table is in its ordered index");
        };
        found.remove(offset);
        if found.is_empty() {
            self.blocks.remove(block);
        } else {
            self.merge_if_small(block);
        }
        if let Some(before) = block.checked_sub(1) {
            self.merge_if_small(before);
        }
    }

    /// Merges a block with the next one, if they are at most half full together.
    fn merge_if_small(&mut self, block: usize) {
        if let Some([first, second, ..]) = self.blocks.get_mut(block..)
            && first.len() + second.len() <= BLOCK / 2
        {
            first.append(second);
            self.blocks.remove(block + 1);
        }
    }
}

#[cfg(test)]
mod tests;
