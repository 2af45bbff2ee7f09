//! The positions that claims for pools are shown.

use super::device_dispatch::{NONE, changed};
use super::taints::taint_prefix;
use super::*;
use alloc::collections::BTreeSet;
use alloc::format;
use proptest::prelude::*;

/// The selectors of a row have the same devices. The rows overlap.
const POOLS: [[&str; 2]; 4] = [
    ["kind=phone", "rack=0 or rack=1"],
    ["rack=0", "kind=phone and rack!=1"],
    ["model=0", "model<1"],
    ["model=0 and rack=0", "rack=0 and model<1"],
];

fn lab(device_count: usize) -> (World, Vec<Fence>) {
    World::with_taken_devices(device_count, |it| {
        format!("kind=phone,model={},rack={}", it % 3, it % 2)
    })
}

fn position_of(world: &World, ticket: TicketId) -> u64 {
    world
        .machine
        .queue_position_by_id(ZoneId::default(), ticket)
        .unwrap()
}

#[test]
fn a_claim_stands_behind_the_claims_of_other_users_and_selectors_that_can_use_its_devices() {
    let (mut world, _) = lab(400);
    let claims = [
        ("ann", "kind=phone", 1),
        ("amy", "kind=phone", 2),
        ("abe", "model=0 and rack=0", 3),
        ("ann", "model=1", 3),
        ("amy", "kind=phone", 5),
    ];
    for (seed, (user, labels, position)) in (0..).zip(claims) {
        world.principal = user;
        assert_eq!(
            world
                .queued(NONE, world.search_and_claim(labels, 1, seed))
                .1,
            position,
            "{labels}"
        );
    }
}

#[test]
fn a_claim_for_any_by_name_has_a_position_of_its_own_among_claims_for_pools() {
    let (mut world, _) = lab(2);
    let by_name = changed(world.search_and_claim("kind=phone", 1, 0), |claim| {
        claim.pool = None
    });
    let for_pool = |labels| world.search_and_claim(labels, 1, 0);
    let claims = [
        for_pool("rack=0"),
        for_pool("kind=phone"),
        by_name,
        for_pool("kind=phone"),
    ];
    assert_eq!(
        claims.map(|claim| world.queued(NONE, claim).1),
        [1, 2, 3, 4]
    );
}

#[test]
fn paused_claims_of_several_users_keep_their_positions() {
    let (mut world, _) = lab(400);
    let tickets = Vec::from_iter((0..).zip(["ann", "amy", "abe"]).map(|(seed, user)| {
        world.principal = user;
        let claim = world.search_and_claim("kind=phone", 1, seed);
        world.queued(NONE, claim).0
    }));
    world.finish(taint_prefix("d/", "freeze=audit"));
    let positions = tickets.iter().map(|ticket| position_of(&world, *ticket));
    assert_eq!(Vec::from_iter(positions), [1, 2, 3]);
}

proptest! {
    #![proptest_config(crate::base::test_case_counts::proptest_config(60))]

    #[test]
    fn claims_with_the_same_devices_are_served_in_the_order_of_their_positions(
        device_count in prop::sample::select(&[12, 60, 150][..]),
        claims in prop::collection::vec((0..POOLS.len(), 0..2_usize, 0..3_usize, 0..2_u8, any::<u64>()), 2..12),
        first_released in 0..150_usize,
    ) {
        let (mut world, fences) = lab(device_count);
        let tickets = Vec::from_iter(claims.into_iter().map(|(pool, form, user, priority, seed)| {
            world.principal = ["ann", "amy", "abe"][user];
            let claim = with_priority(priority, world.search_and_claim(POOLS[pool][form], 1, seed));
            (pool, world.queued(NONE, claim).0)
        }));
        let shown = Vec::from_iter(tickets.iter().map(|(pool, ticket)| (*pool, position_of(&world, *ticket))));
        prop_assert_eq!(BTreeSet::from_iter(&shown).len(), shown.len(), "{:?}", shown);
        let mut last_served = [0; POOLS.len()];
        for number in (0..device_count).map(|it| (first_released + it * 7) % device_count) {
            for event in world.finish(release(&format!("d/{number:05}"), fences[number])) {
                let index = tickets.iter().position(|(_, ticket)| event == Event::Offered { ticket: *ticket });
                let (pool, position) = shown[index.unwrap()];
                prop_assert!(position > core::mem::replace(&mut last_served[pool], position), "{:?}", shown);
            }
        }
        prop_assert!(last_served.iter().any(|it| *it > 0));
    }
}
