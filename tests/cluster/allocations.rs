//! A cycle makes no more allocations than recorded here. `cargo counts` shows where they are made.

#[expect(dead_code, reason = "only the benchmark's own program calls `main`")]
#[path = "../benches/counts/main.rs"]
mod counts;

use crate::preload;
use clap::Parser as _;
use counts::Options;
use counts::callgrind::record_samples;
use counts::client::{Client, Protocol};
use counts::profile::Counts;
use std::fs;
use tenure_tests::binary::can_run_program;
use tenure_tests::members::{Members, PATIENCE};

/// The most allocations and reallocations of an unoptimized server for a cycle of its only client.
/// With one client no two requests share a round, so batching does not change the count. An
/// overloaded machine adds up to two, and each bound leaves room for that and some more.
const NATIVE_MAX: u64 = 50;
const HTTP_MAX: u64 = 87;

const CYCLES: usize = 500;

#[test]
fn a_native_cycle_stays_within_its_allocations() {
    assert_at_most(Protocol::Native, NATIVE_MAX);
}

#[test]
fn an_http_cycle_stays_within_its_allocations() {
    assert_at_most(Protocol::Http, HTTP_MAX);
}

fn assert_at_most(protocol: Protocol, bound: u64) {
    let mut counts = count_each_cycle(protocol);
    counts.sort_unstable();
    // Timers, new segments and growing tables add to some cycles, and to more on a busy machine.
    let counted = counts[CYCLES / 20];
    println!("{protocol:?}: {counted} allocations and reallocations for a cycle");
    assert!(counted > 0, "the server does not use the preloaded library");
    assert!(
        counted <= bound,
        "{counted} is above {bound}: find the new allocation with `cargo counts --servers 1 --clients 1`"
    );
}

fn count_each_cycle(protocol: Protocol) -> Vec<u64> {
    let mut members = Members::new(1);
    let [library, counter] = ["count.so", "count"].map(|name| members.path().join(name));
    preload::compile("count_allocations.c", &library);
    fs::write(&counter, 0_u64.to_ne_bytes()).expect("the file can be written");
    let mut serve = members.command(1);
    serve
        .env("LD_PRELOAD", library)
        .env("ALLOCATIONS", &counter);
    members.start_with(1, serve.arg("--bootstrap"));
    members.leader(PATIENCE);
    let read_counter = || {
        let bytes = fs::read(&counter).expect("the file is there");
        u64::from_ne_bytes(bytes.try_into().expect("it has 8 bytes"))
    };
    let mut client = Client::connect(protocol, members.client(1), members.http(1), 0);
    let mut total = read_counter();
    let count_cycle = |_| {
        for _ in ["acquire", "release"] {
            client.send();
            client.receive();
        }
        let before = std::mem::replace(&mut total, read_counter());
        total - before
    };
    (0..CYCLES).map(count_cycle).collect()
}

#[test]
fn cargo_counts_accounts_for_each_instruction_of_a_profile() {
    if !can_run_program("valgrind") {
        return;
    }
    let options =
        Options::parse_from("counts --servers 1 --clients 2 --cycles 1 --samples 1".split(' '));
    let profile = record_samples(&options, Protocol::Native, tenure_tests::binary::tenure())[0]
        .profiles
        .concat();
    let counts = Counts::parse(&profile);
    let total = counts.instructions + counts.sha_instructions;
    let totals = format!("totals: {total}");
    assert!(profile.lines().any(|line| line == totals), "{counts:?}");
    let found = [counts.sha_instructions, counts.allocations, counts.syncs];
    assert!(!found.contains(&0), "{counts:?}");
}
