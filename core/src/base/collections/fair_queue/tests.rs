use super::*;
use crate::base::limits::fair_queue_capacity;
use alloc::vec::Vec;
use proptest::prelude::*;

fn lane(number: u32) -> Lane {
    Lane::new(ZoneId::new(number / 2), number % 2 == 1)
}

#[test]
fn no_lane_waits_behind_the_flood_of_another() {
    let pairs = (0..6).flat_map(|flood| (0..6).map(move |quiet| (flood, quiet)));
    for (flood, quiet) in pairs.filter(|(flood, quiet)| flood != quiet) {
        let mut queue = FairQueue::default();
        (0..100).for_each(|_| queue.push(lane(flood), flood));
        queue.push(lane(quiet), quiet);
        assert!(
            (0..3).any(|_| queue.pop() == Some(quiet)),
            "{flood} {quiet}"
        );
    }
}

#[test]
fn floods_leave_room_for_a_quiet_lane() {
    const MOST: usize = 1024;
    for floods in [1, 2, 100] {
        let mut counts = LaneCounts::default();
        for number in (0..floods).cycle().take(2 * MOST) {
            if counts.has_capacity(lane(number), MOST) {
                counts.add(lane(number));
            }
        }
        assert!((MOST..fair_queue_capacity(MOST)).contains(&counts.total()));
        assert!(!counts.has_capacity(lane(0), MOST) && counts.has_capacity(lane(floods), MOST));
    }
}

proptest! {
    #![proptest_config(crate::base::test_case_counts::proptest_config(128))]

    /// A step is a push to a lane, or a pop.
    #[test]
    fn lanes_keep_their_order_and_few_items_overtake(steps in prop::collection::vec(0..10u32, 0..300)) {
        let mut queue = FairQueue::default();
        // Each item with its lane, and with how many may still overtake it.
        let mut waiting: Vec<(usize, u32, usize)> = Vec::new();
        for (item, step) in steps.into_iter().enumerate() {
            if step < 6 {
                queue.push(lane(step), item);
                waiting.push((item, step, 2 * waiting.len() + 2));
            } else if let Some(front) = queue.front().copied() {
                prop_assert_eq!(queue.pop(), Some(front));
                let at = waiting.iter().position(|(item, ..)| *item == front).unwrap();
                let (_, own, _) = waiting.remove(at);
                for (_, of, left) in &mut waiting[..at] {
                    prop_assert!(*of != own && *left > 0);
                    *left -= 1;
                }
            } else {
                prop_assert!(waiting.is_empty());
            }
            prop_assert_eq!(queue.len(), waiting.len());
        }
    }
}
