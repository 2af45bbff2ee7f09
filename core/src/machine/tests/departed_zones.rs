//! The records of a zone that moves are copied and removed in pieces, whatever they are.

use super::snapshots::WrittenSnapshot;
use super::snapshots::one_of_each::one_of_each_at;
use super::workload::{Workload, entries, limits};
use super::*;
use crate::base::ids::SnapshotId;
use alloc::collections::BTreeSet;
use core::task::Poll;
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

/// Reads an extract that is written in the smallest slices, while `change` runs between them.
fn extract_zones<S>(
    state: &mut S,
    machine_of: fn(&mut S) -> &mut Machine,
    zones: &BTreeSet<ZoneId>,
    mut change: impl FnMut(&mut S),
) -> Machine {
    machine_of(state).begin_extract(zones.clone());
    let extract = loop {
        match machine_of(state).write_extract_slice(1).unwrap() {
            Poll::Ready(extract) => break extract,
            Poll::Pending => change(state),
        }
    };
    let written = WrittenSnapshot {
        id: Some(SnapshotId {
            slot: extract.slot,
            hash: snapshot::hash_chunks(extract.chunks.iter().map(|it| &**it)),
        }),
        chunks: extract.chunks,
    };
    written.restored(machine_of(state).limits, 1).unwrap()
}

#[test]
fn an_extract_of_all_zones_is_the_whole_state_and_one_of_none_has_no_record() {
    let mut machine = one_of_each_at(Level::LATEST);
    let all = machine.zones.keys().copied().collect();
    let whole = extract_zones(&mut machine, |it| it, &all, |_| {});
    assert_eq!(whole.state_hash(), machine.state_hash());
    let empty = extract_zones(&mut machine, |it| it, &BTreeSet::new(), |_| {});
    assert_eq!(remove_all_zones(empty), 0);
}

proptest! {
    #![proptest_config(crate::base::test_case_counts::proptest_config(64))]

    #[test]
    fn an_extract_has_one_zone_as_it_was_at_its_start(limits in limits(), before in entries(), during in entries()) {
        let mut load = Workload::new(limits);
        for (time, choices) in &before {
            load.step(*time, choices);
        }
        load.machine.level = Level::LATEST;
        load.machine.regroup_deferred_work();
        let zones = BTreeSet::from_iter(load.machine.zones.keys().next_back().copied());
        let at_rest = extract_zones(&mut load, |it| &mut it.machine, &zones, |_| {});
        prop_assert!(at_rest.zones.keys().eq(&zones));
        let of_zone = |it: &Machine| Vec::from_iter(it.grants.iter().filter(|(_, it)| zones.contains(&it.zone)).map(|(_, it)| it.fence));
        prop_assert_eq!(of_zone(&at_rest), of_zone(&load.machine));
        let mut later = during.iter();
        let step = |load: &mut Workload| later.next().into_iter().for_each(|(time, choices)| { load.step(*time, choices); });
        load.machine.begin_snapshot();
        let changing = extract_zones(&mut load, |it| &mut it.machine, &zones, step);
        prop_assert_eq!(changing.state_hash(), at_rest.state_hash());
    }
}
