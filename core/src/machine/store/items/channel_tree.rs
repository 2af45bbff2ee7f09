//! Ready channels in one order, as a search tree. Each node summarizes the verdicts of its subtree, so
//! the first channel that a kind of worker has not rejected is found in as many steps as the tree is
//! deep. The shape of the tree differs between servers, and no result depends on it. (Treaps: Seidel
//! and Aragon, Randomized search trees, Algorithmica 16, 1996.)

use super::worker_eligibility::{WorkerKindId, WorkerVerdicts};
use crate::base::collections::record_table::Ref;
use crate::base::ids::ItemId;
use crate::machine::work_queue::Item;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::{Bound, RangeBounds};

/// The position of a ready channel in one order: a class, a number, and its next item.
pub(super) type ChannelRank = (u8, u64, ItemId);

type Tree = Option<Box<TreeNode>>;

#[derive(Clone, Debug)]
struct TreeNode {
    rank: ChannelRank,
    item: Ref<Item>,
    /// The heavier node is above.
    weight: u64,
    verdicts: WorkerVerdicts,
    summary: WorkerVerdicts,
    left: Tree,
    right: Tree,
}

/// The next items of some ready channels, by rank.
#[derive(Clone, Debug, Default)]
pub(super) struct ChannelTree(Tree);

impl TreeNode {
    fn subtree_for(&mut self, rank: ChannelRank) -> &mut Tree {
        if rank < self.rank {
            &mut self.left
        } else {
            &mut self.right
        }
    }

    fn subtree_verdicts(&self) -> WorkerVerdicts {
        let below = [&self.left, &self.right].into_iter().flatten();
        below.fold(self.verdicts.clone(), |all, node| all.merge(&node.summary))
    }

    /// Returns whether the summary has changed. If not, those above it are still correct.
    fn update_summary(&mut self) -> bool {
        let summary = self.subtree_verdicts();
        core::mem::replace(&mut self.summary, summary) != self.summary
    }

    fn with_updated_summary(mut self: Box<Self>) -> Tree {
        self.update_summary();
        Some(self)
    }
}

/// The nodes before a rank, and the others.
fn split(tree: Tree, rank: ChannelRank) -> (Tree, Tree) {
    let Some(mut node) = tree else {
        return (None, None);
    };
    if node.rank < rank {
        let (before, after) = split(node.right.take(), rank);
        node.right = before;
        (node.with_updated_summary(), after)
    } else {
        let (before, after) = split(node.left.take(), rank);
        node.left = after;
        (before, node.with_updated_summary())
    }
}

fn merge(before: Tree, after: Tree) -> Tree {
    match (before, after) {
        (Some(mut before), Some(after)) if before.weight >= after.weight => {
            before.right = merge(before.right.take(), Some(after));
            before.with_updated_summary()
        }
        (before @ Some(_), Some(mut after)) => {
            after.left = merge(before, after.left.take());
            after.with_updated_summary()
        }
        (only, None) | (None, only) => only,
    }
}

/// Returns whether the summary of the tree may have changed.
fn insert(tree: &mut Tree, mut new: Box<TreeNode>) -> bool {
    if let Some(node) = tree.as_mut().filter(|node| node.weight >= new.weight) {
        return insert(node.subtree_for(new.rank), new) && node.update_summary();
    }
    (new.left, new.right) = split(tree.take(), new.rank);
    *tree = new.with_updated_summary();
    true
}

/// Returns whether the summary of the tree may have changed.
fn remove(tree: &mut Tree, rank: ChannelRank) -> bool {
    let Some(node) = tree else {
        return false;
    };
    if node.rank != rank {
        return remove(node.subtree_for(rank), rank) && node.update_summary();
    }
    *tree = merge(node.left.take(), node.right.take());
    true
}

fn first_not_rejected(
    tree: &Tree,
    from: Bound<ChannelRank>,
    kind: Option<WorkerKindId>,
) -> Option<&TreeNode> {
    let node = tree
        .as_deref()
        .filter(|node| node.summary.may_be_accepted_by(kind))?;
    if !(from, Bound::Unbounded).contains(&node.rank) {
        return first_not_rejected(&node.right, from, kind);
    }
    first_not_rejected(&node.left, from, kind)
        .or_else(|| node.verdicts.may_be_accepted_by(kind).then_some(node))
        .or_else(|| first_not_rejected(&node.right, from, kind))
}

impl ChannelTree {
    /// Adds a channel. Clients must be unable to predict `weight`.
    pub(super) fn insert(
        &mut self,
        rank: ChannelRank,
        item: Ref<Item>,
        weight: u64,
        own: WorkerVerdicts,
    ) {
        let new = TreeNode {
            rank,
            item,
            weight,
            verdicts: own,
            summary: WorkerVerdicts::default(),
            left: None,
            right: None,
        };
        insert(&mut self.0, Box::new(new));
    }

    pub(super) fn remove(&mut self, rank: ChannelRank) {
        remove(&mut self.0, rank);
    }

    /// The channels from a rank on, without those that this kind of worker has rejected.
    pub(super) fn iter_from(
        &self,
        mut from: Bound<ChannelRank>,
        kind: Option<WorkerKindId>,
    ) -> impl Iterator<Item = (ChannelRank, Ref<Item>)> {
        core::iter::from_fn(move || {
            let node = first_not_rejected(&self.0, from, kind)?;
            from = Bound::Excluded(node.rank);
            Some((node.rank, node.item))
        })
    }

    /// The content in order. `None` if a summary is wrong.
    fn checked_entries(&self) -> Option<Vec<(ChannelRank, Ref<Item>, &WorkerVerdicts)>> {
        let next = |last: &&TreeNode| first_not_rejected(&self.0, Bound::Excluded(last.rank), None);
        let all = core::iter::successors(first_not_rejected(&self.0, Bound::Unbounded, None), next);
        all.map(|node| {
            (node.summary == node.subtree_verdicts()).then_some((
                node.rank,
                node.item,
                &node.verdicts,
            ))
        })
        .collect()
    }

    /// Whether both trees have the same channels, and correct summaries.
    pub(super) fn is_equivalent_to(&self, other: &Self) -> bool {
        let own = self.checked_entries();
        own.is_some() && own == other.checked_entries()
    }
}
