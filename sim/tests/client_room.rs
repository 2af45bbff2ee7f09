//! Tests the client's half of the protocol under faults, with three real nodes, real bytes, and
//! clients whose clocks drift apart.
//!
//! Two tasks never believe in the same exclusive lock at once, none relies on a lease for longer
//! than it lasts, each push makes at most one item, and all locks are free after all clients have
//! released them. That holds while servers pause and recover, tasks give up their claims, links
//! break, lose their bytes or hold them back for more than a minute, and answers come late, twice
//! or never.
//!
//! `TENURE_SEED` names the first seed, and `TENURE_SEEDS` their number.

mod client_room {
    pub(crate) mod user;
    pub(crate) mod world;
}

use client_room::world::{RunStats, World};

/// The number of seeds. Each one is a run with twenty seconds of faults.
const SEEDS: u64 = 20;

fn number_from_env(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(
        text.parse()
            .unwrap_or_else(|_| panic!("{name} is no number")),
    )
}

#[test]
fn two_clients_never_believe_in_one_lock_and_all_is_well_after_the_faults() {
    let mut seen = RunStats::default();
    let first = number_from_env("TENURE_SEED").unwrap_or(1);
    let seeds = number_from_env("TENURE_SEEDS").unwrap_or(SEEDS);
    for seed in first..first + seeds {
        println!("seed {seed}");
        let mut world = World::new(seed);
        world.run();
        let after = world.run_without_faults();
        assert!(
            after.iter().all(|grants| *grants > 0),
            "seed {seed}: not every client gets a lock after the faults: {after:?}"
        );
        let left = world.release_all();
        assert!(
            left.is_empty(),
            "seed {seed}: a released lock is held: {left:?}"
        );
        let twice = world.deliver_held_back();
        assert!(twice.is_empty(), "seed {seed}: pushed twice: {twice:?}");
        seen.add(&world.seen);
    }
    if seeds >= SEEDS {
        assert_faults_had_an_effect(&seen);
    }
}

/// Without that the checks would mean nothing.
fn assert_faults_had_an_effect(seen: &RunStats) {
    assert!(seen.grants > 500, "{seen:?}");
    assert!(seen.lost > 20, "{seen:?}");
    assert!(seen.replayed > 5, "{seen:?}");
    assert!(seen.extended > 1_000, "{seen:?}");
    assert!(seen.sessions_lost > 0, "{seen:?}");
    assert!(seen.leaders > 2 * SEEDS, "{seen:?}");
    assert!(seen.outages > SEEDS, "{seen:?}");
    assert!(seen.late_requests > SEEDS, "{seen:?}");
    assert!(seen.learned_links > SEEDS, "{seen:?}");
    assert!(seen.abandoned_beside > SEEDS / 2, "{seen:?}");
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
