//! `cargo distance` runs at a tiny size.

#[expect(dead_code, reason = "only the benchmark's own program calls `main`")]
#[path = "../benches/distance/main.rs"]
mod distance;

use clap::Parser as _;

/// A slow machine only makes this time longer.
#[test]
#[ignore = "runs a benchmark"]
fn no_acquire_is_faster_than_a_round_trip_to_a_follower() {
    let words = "distance --round-trip-ms 40 --clients 1,3 --seconds 0.2";
    let options = distance::Options::parse_from(words.split(' '));
    let mut trips = Vec::new();
    distance::run(&options, |row| trips.push(row.round_trips()));
    assert_eq!(trips.len(), 2);
    assert!(trips.iter().all(|trips| *trips >= 1.0), "{trips:?}");
}
