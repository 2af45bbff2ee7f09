//! An index grows in small steps.

use super::*;
use crate::base::hash::hash64;
use core::cell::Cell;

#[test]
fn the_tables_of_an_index_grow_at_different_times() {
    const BATCH: u32 = 4_000;
    let hash = |at: Ref<()>| hash64(&at.raw().to_le_bytes());
    let (mut index, moved) = (HashIndex::default(), Cell::new(0));
    for raw in 1..=60 * BATCH {
        let at = Ref::from_raw(raw).unwrap();
        index.insert(hash(at), at, |at| {
            moved.set(moved.get() + 1);
            hash(at)
        });
        if raw % BATCH == 0 {
            let moved = moved.take();
            assert!(moved <= 5 * BATCH, "{moved} records moved before {raw}");
        }
    }
}

#[test]
fn records_are_found_before_and_after_the_single_table_is_split() {
    let hash = |at: Ref<()>| hash64(&at.raw().to_le_bytes());
    let all = |count| (1..=count as u32).map(|raw| Ref::from_raw(raw).unwrap());
    for (count, tables) in [(SINGLE_MAX, 1), (SINGLE_MAX + 1, SHARDS)] {
        let mut grown = HashIndex::default();
        all(count).for_each(|at| grown.insert(hash(at), at, hash));
        let hashed = all(count).map(|at| (hash(at), at)).collect();
        let built = HashIndex::from_hashes(hashed, |a, b| a == b, hash).unwrap();
        for mut index in [grown, built] {
            assert_eq!(index.shards.len(), tables);
            for at in all(count) {
                assert_eq!(index.find(hash(at), |other| other == at), Some(at));
                index.remove(hash(at), at);
            }
            assert_eq!(index.len(), 0);
        }
    }
}
