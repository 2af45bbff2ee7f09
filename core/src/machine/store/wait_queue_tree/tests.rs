use super::*;
use crate::machine::store::holders_by_mode::PackedMode;
use alloc::vec::Vec;
use proptest::prelude::*;

/// The number of a place's ticket says where it belongs.
fn queue_entry(number: u32) -> QueueEntry {
    let Some((ticket, queue)) = Ref::from_raw(number + 1).zip(Ref::from_raw(1)) else {
        panic!("names begin at one");
    };
    QueueEntry {
        ticket,
        queue,
        node: TreeLinks::unlinked(),
        next: None,
        packed_mode: PackedMode::EXCLUSIVE,
        held_mode: None,
    }
}

fn number(entries: &Table<QueueEntry>, at: Ref<QueueEntry>) -> u32 {
    entries.at(at).ticket.raw() - 1
}

/// The tree beside a sorted list, with every question that it answers.
fn assert_matches_list(entries: &Table<QueueEntry>, root: Option<Ref<QueueEntry>>, all: &[u32]) {
    assert!(is_consistent(entries, root));
    assert_eq!(subtree_len(entries, root) as usize, all.len());
    assert_eq!(nth(entries, root, all.len() as u32), None);
    for (rank_is, expected) in (0..).zip(all) {
        let at = nth(entries, root, rank_is).unwrap();
        assert_eq!(number(entries, at), *expected);
        assert_eq!(rank(entries, at), rank_is);
        let next = all.get(rank_is as usize + 1).copied();
        let after = neighbour(entries, at, Side::After);
        assert_eq!(after.map(|at| number(entries, at)), next);
        let before = after.and_then(|at| neighbour(entries, at, Side::Before));
        assert_eq!(before, after.map(|_| at));
        let found = last_matching(entries, root, |entry| entry.ticket.raw() - 1 <= *expected);
        assert_eq!(found, Some(at));
    }
    assert_eq!(last_matching(entries, root, |_| false), None);
}

proptest! {
    #[test]
    fn it_is_a_sorted_list(steps in prop::collection::vec((0u32..60, any::<bool>()), 0..200)) {
        let (mut entries, mut root, mut all) = (Table::default(), None, Vec::new());
        for (number, comes) in steps {
            let found: Result<usize, usize> = all.binary_search(&number);
            match (found, comes) {
                (Err(at), true) => {
                    all.insert(at, number);
                    let new = entries.insert(queue_entry(number));
                    let is_before = |place: &QueueEntry| place.ticket.raw() - 1 < number;
                    root = Some(insert(&mut entries, root, new, is_before));
                }
                (Ok(at), false) => {
                    all.remove(at);
                    let gone = nth(&entries, root, at as u32).unwrap();
                    root = remove(&mut entries, root.unwrap(), gone);
                    entries.remove(gone);
                }
                _ => {}
            }
            assert_matches_list(&entries, root, &all);
        }
    }
}

/// The longest way from the root down.
fn depth(entries: &Table<QueueEntry>, at: Option<Ref<QueueEntry>>) -> u32 {
    at.map_or(0, |at| {
        let node = entries.at(at).node;
        1 + depth(entries, node.before).max(depth(entries, node.after))
    })
}

#[test]
fn a_long_queue_stays_flat() {
    let (mut entries, mut root) = (Table::default(), None);
    for number in 0..100_000 {
        let new = entries.insert(queue_entry(number));
        root = Some(insert(&mut entries, root, new, |_| true));
    }
    // 2^17 places; a treap is about twice as deep as a tree that is balanced, or a little more.
    assert!(depth(&entries, root) < 3 * 17, "{}", depth(&entries, root));
}
