//! `tenure bench` measures Tenure beside real servers of etcd and Redis.

use serde_json::Value;
use std::process::Command;
use tenure_tests::binary::{can_run_program, tenure};

/// This is one test, since two benches that start at once may choose the same ports.
#[test]
#[ignore = "runs a benchmark"]
fn etcd_and_redis_get_their_turns() {
    if !can_run_program("etcd") || !can_run_program("redis-server") {
        return;
    }
    let folder = tempfile::tempdir().expect("there is room");
    let small = "bench --json --servers 1 --clients 2 --rounds 1 --warm-up 0 --seconds 0";
    for (options, sides) in [
        ("--native --etcd etcd --redis redis-server", "etcd redis"),
        ("--native --etcd etcd --contend", "etcd"),
        ("--etcd etcd", "etcd"),
        ("--redis redis-server --pipeline 2", "redis"),
        (
            "--redis redis-server --redlock redis-server",
            "redis redlock",
        ),
    ] {
        let mut bench = Command::new(tenure());
        bench.args(small.split(' ')).args(options.split(' '));
        let ended = bench.current_dir(&folder).output().expect("it runs");
        assert!(ended.status.success(), "{options}: {ended:?}");
        let measured: Value = serde_json::from_slice(&ended.stdout).expect("it prints JSON");
        for side in sides.split(' ') {
            let ratio = &measured["cycles_per_s"][format!("tenure_over_{side}")];
            assert!(ratio.is_f64(), "{options}: {measured}");
        }
    }
}
