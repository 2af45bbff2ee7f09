//! Tests the client's half of the protocol under faults, with three real nodes, real bytes, and
//! clients whose clocks drift apart.
//!
//! Two clients never believe in the same exclusive lock at once, and all locks are free after all
//! clients have released them. That holds while servers pause and recover, links break or lose
//! their bytes, and answers come late, twice or never.

mod client_room {
    pub(crate) mod user;
    pub(crate) mod world;
}

use client_room::world::{Seen, World};

/// The number of seeds. Each one is a run with twenty seconds of faults.
const SEEDS: u64 = 20;

#[test]
fn two_clients_never_believe_in_one_lock_and_all_is_well_after_the_faults() {
    let mut seen = Seen::default();
    for seed in 1..=SEEDS {
        let mut world = World::new(seed);
        world.run();
        let after = world.run_without_faults();
        assert!(
            after.iter().all(|grants| *grants > 0),
            "seed {seed}: not every client gets a lock after the faults: {after:?}"
        );
        let left = world.let_go();
        assert!(
            left.is_empty(),
            "seed {seed}: a released lock is held: {left:?}"
        );
        seen.add(&world.seen);
    }
    // The checks mean something only if the faults had an effect.
    assert!(seen.grants > 500, "{seen:?}");
    assert!(seen.lost > 20, "{seen:?}");
    assert!(seen.replayed > 5, "{seen:?}");
    assert!(seen.extended > 1_000, "{seen:?}");
    assert!(seen.sessions_lost > 0, "{seen:?}");
    assert!(seen.leaders > 2 * SEEDS, "{seen:?}");
    assert!(seen.outages > SEEDS, "{seen:?}");
}

#[test]
fn the_same_seed_gives_the_same_life() {
    let run = |seed| {
        let mut world = World::new(seed);
        world.run();
        (world.seen, world.digest())
    };
    assert_eq!(run(7), run(7));
    assert_ne!(run(7), run(8));
}
