use super::*;
use crate::base::hash::hash64;
use alloc::collections::BTreeSet;

#[test]
fn it_is_an_ordered_set_whose_blocks_stay_filled() {
    let (mut sorted, mut model) = (SortedIndex::<()>::default(), BTreeSet::new());
    for step in 0..6_000u32 {
        let raw = (hash64(&step.to_le_bytes()) % 200) as u32 + 1;
        let (at, position) = (
            Ref::from_raw(raw).unwrap(),
            sorted.seek(|at| at.raw() < raw),
        );
        let rest = sorted.iter_from(position).map(Ref::raw);
        assert!(rest.eq(model.range(raw..).copied()));
        let is_growing = step / 1_000 % 2 == 0;
        if is_growing && model.insert(raw) {
            sorted.insert(position, at);
        } else if !is_growing && model.remove(&raw) {
            sorted.remove(position, at);
        }
        let lens: Vec<usize> = sorted.blocks.iter().map(Vec::len).collect();
        assert!(lens.iter().all(|len| (1..=BLOCK).contains(len)));
        assert!(lens.windows(2).all(|two| two[0] + two[1] > BLOCK / 2));
    }
}
