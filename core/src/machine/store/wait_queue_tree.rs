//! The order of a wait queue: a search tree that links the queue entries themselves.
//!
//! Each entry knows the size of its subtree. So finding the position of an entry, and inserting an
//! entry before others, takes as many steps as the tree is deep. Priorities in the tree are hashes
//! of the entries' names, so its depth stays logarithmic for any order of insertions and removals.
//! (Treaps: Seidel and Aragon, Randomized search trees, Algorithmica 16, 1996.)

use super::records::QueueEntry;
use crate::base::collections::record_table::{Ref, Table};
use crate::base::hash::hash64;

type EntryTable = Table<QueueEntry>;
type EntryRef = Ref<QueueEntry>;

/// The links of an entry in the tree of its queue.
#[derive(Clone, Copy, Debug)]
pub(in crate::machine) struct TreeLinks {
    parent: Option<EntryRef>,
    before: Option<EntryRef>,
    after: Option<EntryRef>,
    /// The size of the subtree, including this entry.
    count: u32,
}

/// The two sides of an entry: those served before it, and those served after it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::machine) enum Side {
    Before,
    After,
}

impl Side {
    const fn opposite(self) -> Self {
        match self {
            Self::Before => Self::After,
            Self::After => Self::Before,
        }
    }
}

impl TreeLinks {
    /// The links of an entry that is in no queue.
    pub(in crate::machine) const fn unlinked() -> Self {
        Self {
            parent: None,
            before: None,
            after: None,
            count: 1,
        }
    }

    const fn child(&self, side: Side) -> Option<EntryRef> {
        match side {
            Side::Before => self.before,
            Side::After => self.after,
        }
    }

    const fn child_mut(&mut self, side: Side) -> &mut Option<EntryRef> {
        match side {
            Side::Before => &mut self.before,
            Side::After => &mut self.after,
        }
    }
}

/// The tree priority of an entry. The higher one is above.
fn heap_priority(at: EntryRef) -> u64 {
    hash64(&at.raw().to_le_bytes())
}

/// The number of entries in the tree below `root`.
pub(in crate::machine) fn subtree_len(entries: &EntryTable, root: Option<EntryRef>) -> u32 {
    root.map_or(0, |root| entries.at(root).node.count)
}

/// The entry with this many entries before it.
pub(in crate::machine) fn nth(
    entries: &EntryTable,
    root: Option<EntryRef>,
    number: u32,
) -> Option<EntryRef> {
    let mut at = root?;
    let mut left = number;
    loop {
        let node = entries.at(at).node;
        let before = subtree_len(entries, node.before);
        at = if left < before {
            node.before?
        } else if left == before {
            return Some(at);
        } else {
            left -= before + 1;
            node.after?
        };
    }
}

/// The number of entries before this one.
pub(in crate::machine) fn rank(entries: &EntryTable, at: EntryRef) -> u32 {
    let mut node = entries.at(at).node;
    let mut before = subtree_len(entries, node.before);
    let mut here = at;
    while let Some(above) = node.parent {
        node = entries.at(above).node;
        if node.after == Some(here) {
            before += subtree_len(entries, node.before) + 1;
        }
        here = above;
    }
    before
}

/// The next entry on one side.
pub(in crate::machine) fn neighbour(
    entries: &EntryTable,
    at: EntryRef,
    side: Side,
) -> Option<EntryRef> {
    let mut node = entries.at(at).node;
    if let Some(below) = node.child(side) {
        let other = side.opposite();
        let down = |at: &EntryRef| entries.at(*at).node.child(other);
        return core::iter::successors(Some(below), down).last();
    }
    let mut here = at;
    loop {
        let above = node.parent?;
        node = entries.at(above).node;
        if node.child(side) != Some(here) {
            return Some(above);
        }
        here = above;
    }
}

/// The last entry for which `is_before` is true. It must be true for all entries up to some point,
/// and false after it.
pub(in crate::machine) fn last_matching(
    entries: &EntryTable,
    root: Option<EntryRef>,
    is_before: impl Fn(&QueueEntry) -> bool,
) -> Option<EntryRef> {
    let mut next = root;
    let mut found = None;
    while let Some(at) = next {
        let entry = entries.at(at);
        next = if is_before(entry) {
            found = Some(at);
            entry.node.after
        } else {
            entry.node.before
        };
    }
    found
}

/// Inserts an entry after those for which `is_before` is true. Returns the root.
pub(in crate::machine) fn insert(
    entries: &mut EntryTable,
    root: Option<EntryRef>,
    new: EntryRef,
    is_before: impl Fn(&QueueEntry) -> bool,
) -> EntryRef {
    let Some(root) = root else {
        return new;
    };
    let mut at = root;
    let side = loop {
        let entry = entries.at_mut(at);
        entry.node.count += 1;
        let side = if is_before(entry) {
            Side::After
        } else {
            Side::Before
        };
        match entry.node.child(side) {
            Some(below) => at = below,
            None => break side,
        }
    };
    set_child(entries, at, side, Some(new));
    while let Some(above) = entries.at(new).node.parent
        && heap_priority(above) < heap_priority(new)
    {
        rotate_up(entries, new);
    }
    root_after_rotation(entries, root, new)
}

/// Removes an entry from the tree. Returns the root of the rest.
pub(in crate::machine) fn remove(
    entries: &mut EntryTable,
    root: EntryRef,
    at: EntryRef,
) -> Option<EntryRef> {
    let mut root = root;
    loop {
        let node = entries.at(at).node;
        let below = [node.before, node.after].into_iter().flatten();
        let Some(heavier) = below.max_by_key(|below| heap_priority(*below)) else {
            break;
        };
        rotate_up(entries, heavier);
        root = root_after_rotation(entries, root, heavier);
    }
    let node = core::mem::replace(&mut entries.at_mut(at).node, TreeLinks::unlinked());
    let above = node.parent?;
    let side = side_of(entries, above, at);
    *entries.at_mut(above).node.child_mut(side) = None;
    let mut next = Some(above);
    while let Some(at) = next {
        let node = &mut entries.at_mut(at).node;
        node.count -= 1;
        next = node.parent;
    }
    Some(root)
}

/// The root after a rotation lifted `lifted`, which is the root itself if nothing is above it.
fn root_after_rotation(entries: &EntryTable, root: EntryRef, lifted: EntryRef) -> EntryRef {
    match entries.at(lifted).node.parent {
        Some(_) => root,
        None => lifted,
    }
}

fn side_of(entries: &EntryTable, above: EntryRef, at: EntryRef) -> Side {
    if entries.at(above).node.before == Some(at) {
        Side::Before
    } else {
        Side::After
    }
}

/// Links an entry, or nothing, below another one.
fn set_child(entries: &mut EntryTable, above: EntryRef, side: Side, below: Option<EntryRef>) {
    *entries.at_mut(above).node.child_mut(side) = below;
    if let Some(below) = below {
        entries.at_mut(below).node.parent = Some(above);
    }
}

/// Rotates an entry with its parent. The order of the queue does not change.
fn rotate_up(entries: &mut EntryTable, at: EntryRef) {
    let Some(above) = entries.at(at).node.parent else {
        return;
    };
    let side = side_of(entries, above, at);
    let node = entries.at(above).node;
    let between = entries.at(at).node.child(side.opposite());
    match node.parent {
        Some(top) => {
            let side = side_of(entries, top, above);
            set_child(entries, top, side, Some(at));
        }
        None => entries.at_mut(at).node.parent = None,
    }
    set_child(entries, above, side, between);
    set_child(entries, at, side.opposite(), Some(above));
    for at in [above, at] {
        let node = entries.at(at).node;
        let below = subtree_len(entries, node.before) + subtree_len(entries, node.after);
        entries.at_mut(at).node.count = below + 1;
    }
}

/// Whether the sizes, links and priorities below `root` are correct.
pub(in crate::machine) fn is_consistent(entries: &EntryTable, root: Option<EntryRef>) -> bool {
    let mut next = nth(entries, root, 0);
    let mut passed = 0;
    while let Some(at) = next {
        let node = entries.at(at).node;
        let below = [node.before, node.after].into_iter().flatten();
        let is_heavier = |below: EntryRef| {
            entries.at(below).node.parent == Some(at) && heap_priority(below) <= heap_priority(at)
        };
        let counted = subtree_len(entries, node.before) + subtree_len(entries, node.after) + 1;
        if node.count != counted || !below.into_iter().all(is_heavier) {
            return false;
        }
        passed += 1;
        next = neighbour(entries, at, Side::After);
    }
    passed == subtree_len(entries, root)
}

#[cfg(test)]
mod tests;
