use super::*;
use alloc::vec::Vec;
use proptest::collection::vec;
use proptest::prelude::*;

proptest! {
    #![proptest_config(crate::base::test_case_counts::proptest_config(1024))]

    /// The numbers are near each other, also at both ends of their range.
    #[test]
    fn it_behaves_like_a_b_tree(
        base in prop_oneof![Just(0), Just(u64::MAX - 20), any::<u64>()],
        steps in vec((0..8_u8, 0..80_u64), 0..120),
    ) {
        let (mut map, mut model) = (SequenceMap::default(), BTreeMap::new());
        for (value, (kind, offset)) in steps.into_iter().enumerate() {
            let number = base.wrapping_add(offset);
            match kind {
                0..=3 => prop_assert_eq!(map.insert(number, value), model.insert(number, value).is_none()),
                4 | 5 => prop_assert_eq!(map.remove(number), model.remove(&number)),
                6 => prop_assert_eq!(map.pop_first(), model.pop_first()),
                _ => {
                    map.retain(|number, _| number % 5 != offset % 5);
                    model.retain(|number, _| number % 5 != offset % 5);
                }
            }
            let expected = |from| model.range(from..).map(|(number, it)| (*number, it)).collect::<Vec<_>>();
            prop_assert_eq!(map.iter().collect::<Vec<_>>(), expected(0));
            prop_assert_eq!(map.iter_from(number).collect::<Vec<_>>(), expected(number));
            prop_assert_eq!(map.iter_mut().map(|(number, it)| (number, &*it)).collect::<Vec<_>>(), expected(0));
            prop_assert_eq!(map.get(number ^ 1), model.get(&(number ^ 1)));
            prop_assert_eq!(map.get_mut(number ^ 2), model.get_mut(&(number ^ 2)));
            prop_assert_eq!(map.len(), model.len());
            prop_assert!(map.ring.len() <= RING_MAX);
        }
    }
}

#[test]
fn only_a_value_that_stays_goes_to_the_b_tree() {
    let mut map = SequenceMap::default();
    for number in 1000..1100 {
        map.insert(number, ());
        if number > 1003 {
            map.remove(number - 3);
        }
    }
    assert_eq!(map.older.keys().collect::<Vec<_>>(), [&1000]);
    assert!(map.ring.capacity() < RING_MAX, "the ring stays short");
    map.retain(|_, ()| false);
    map.insert(1, ());
    assert!(map.older.is_empty(), "a sequence may begin anew");
}
