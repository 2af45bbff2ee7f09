//! The records of a zone that has moved are removed in pieces, whatever they are.

use super::snapshots::one_of_each::one_of_each_at;
use super::workload::{Workload, entries, limits};
use super::*;
use proptest::prelude::*;

/// Lets all zones depart, and returns the number of entries until they are gone. Each entry is audited.
fn remove_all_zones(machine: Machine) -> usize {
    let mut world = World::new();
    world.machine = machine;
    world.machine.departed = world.machine.zones.keys().copied().collect();
    let mut entries = 0;
    while !world.machine.departed.is_empty() {
        assert_eq!(world.machine.next_deadline(), Some(world.machine.stamp));
        world.advance(0);
        entries += 1;
    }
    let it = &world.machine;
    let claims = [
        it.locks_len(),
        it.grants_len(),
        it.tickets_len(),
        it.sessions_len(),
    ];
    let others = [
        it.metadata_len(),
        it.limits_len(),
        it.items_len(),
        it.requests_len(),
    ];
    assert_eq!([claims, others], [[0; 4]; 2]);
    assert!(it.zones.is_empty() && it.users.len() == 0 && it.deferred.is_empty());
    entries
}

#[test]
fn every_kind_of_record_is_removed_within_the_budget_of_each_entry() {
    let machine = one_of_each_at(Level::LATEST);
    let sessions = machine.sessions_len();
    assert_eq!(machine.limits.expiry_batch, 1);
    assert!(remove_all_zones(machine) > sessions);
}

proptest! {
    #![proptest_config(crate::base::test_case_counts::proptest_config(64))]

    #[test]
    fn every_state_can_be_removed(limits in limits(), before in entries()) {
        let mut load = Workload::new(limits);
        for (time, choices) in &before {
            load.step(*time, choices);
        }
        load.machine.level = Level::LATEST;
        load.machine.regroup_deferred_work();
        remove_all_zones(load.machine);
    }
}
