use super::super::record_table::Table;
use super::*;
use alloc::collections::BTreeSet;
use proptest::prelude::*;

proptest! {
    #![proptest_config(crate::base::test_case_counts::proptest_config(512))]

    /// Against an ordered set, which says the same in the plain way.
    #[test]
    fn the_first_is_the_least(steps in prop::collection::vec((0..4u8, 0..30usize, 0..50u32), 0..200)) {
        let mut table: Table<(u32, usize)> = Table::default();
        let refs: Vec<_> = (0..30).map(|id| table.insert((0, id))).collect();
        let mut timers = Timers::default();
        let mut model = BTreeSet::new();
        for (kind, which, deadline) in steps {
            let (at, zone) = (refs[which], ZoneId::new(which as u32 % 3));
            model.remove(table.at(at));
            if kind == 0 {
                timers.cancel(zone, at, |at| *table.at(at));
            } else {
                table.at_mut(at).0 = deadline;
                model.insert((deadline, which));
                timers.schedule(zone, at, |at| *table.at(at));
            }
            prop_assert!(timers.is_consistent(|at| *table.at(at)));
            prop_assert_eq!(timers.len(), model.len());
            prop_assert_eq!(timers.earliest(None).map(|at| *table.at(at)), model.first().copied());
            let of_zone = model.iter().find(|(_, id)| id % 3 == which % 3);
            prop_assert_eq!(timers.earliest(Some(zone)).map(|at| table.at(at)), of_zone);
        }
    }
}
