//! An index grows in small steps.

use super::*;
use crate::hash::hash64;
use core::cell::Cell;

#[test]
fn the_tables_of_an_index_grow_at_different_times() {
    const BATCH: u32 = 4_000;
    let hash = |at: Ref<()>| hash64(&at.raw().to_le_bytes());
    let (mut index, moved) = (Index::default(), Cell::new(0));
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
