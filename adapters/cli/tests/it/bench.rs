//! `tenure bench` measures servers that it starts itself.

use crate::runner::{assert_fails, output, program};
use rustix::process::Signal;
use serde_json::Value;
use std::process::Command;
use tenure_tests::members::{PATIENCE, wait_until};
use tenure_tests::process::Process;

/// The result of a bench with one server and one client, which counts for so many seconds.
fn measure(seconds: &str, mode: &[&str]) -> Value {
    let folder = tempfile::tempdir().expect("there is room");
    let data = folder.path().to_str().expect("it is text");
    let small = ["--servers", "1", "--clients", "1", "--warm-up", "0"];
    let words = ["bench", "--json", "--data", data, "--seconds", seconds];
    let ended = output(&[&words[..], &small, mode].concat());
    let error = String::from_utf8_lossy(&ended.stderr);
    assert!(ended.status.success(), "{mode:?}: {error}");
    let text = String::from_utf8_lossy(&ended.stdout);
    serde_json::from_str(&text).unwrap_or_else(|error| panic!("{mode:?}: {error}: {text}"))
}

/// No cycle fits into no time, and on a busy machine none may fit into any. This is one test, since
/// two benches that start at once may choose the same ports.
#[test]
fn each_mode_gives_figures_however_short_its_time() {
    let measured = measure("0.1", &["--tls"]);
    for name in ["cpu_ns_a_cycle", "cpu_ns_a_cycle_tls", "cpu_ns_a_handshake"] {
        assert!(measured[name].as_u64() > Some(0), "{name}: {measured}");
    }
    for mode in ["--native", "--http", "--contend"] {
        let measured = measure("0", &[mode]);
        assert!(measured["cycles"].as_u64() > Some(0), "{mode}: {measured}");
    }
    let against = format!("--against={}", program());
    for mode in ["--tls", "--waiters=1", "--against-http", &against] {
        let measured = measure("0", &[mode]);
        for figure in ["cycles_per_s", "p50_ms", "p99_ms", "cpu_us", "busiest_us"] {
            let ratio = measured[figure]["ratio"].as_f64();
            assert!(ratio.is_some(), "{mode}: {measured}");
        }
    }
    clients_share_connections();
    a_program_that_is_no_server_is_named();
    the_leader_and_a_follower_fail();
    a_stop_signal_leaves_no_files();
}

/// The first connection has the most clients that fit, and the second has the rest. With one lock,
/// answers do not come in the order of the requests.
fn clients_share_connections() {
    let folder = tempfile::tempdir().expect("there is room");
    let data = folder.path().to_str().expect("it is text");
    let words = [
        "bench",
        "--json",
        "--data",
        data,
        "--servers=1",
        "--warm-up=0",
        "--seconds=0",
    ];
    for mode in ["--native", "--contend"] {
        let ended = output(&[&words[..], &["--clients=66", "--pipeline=64", mode]].concat());
        assert!(ended.status.success(), "{ended:?}");
        let measured: Value = serde_json::from_slice(&ended.stdout).expect("it prints JSON");
        assert!(measured["cycles"].as_u64() > Some(0), "{mode}: {measured}");
    }
    for wrong in [["--pipeline=65", "--native"], ["--pipeline=2", "--http"]] {
        let ended = output(&[&words[..], &wrong].concat());
        assert_eq!(ended.status.code(), Some(2), "{ended:?}");
        assert!(String::from_utf8_lossy(&ended.stderr).contains("--pipeline"));
    }
}

fn a_stop_signal_leaves_no_files() {
    let folder = tempfile::tempdir().expect("there is room");
    let mut command = Command::new(program());
    command.args([
        "bench",
        "--servers=1",
        "--clients=1",
        "--seconds=600",
        "--data",
    ]);
    let mut bench = Process::start(command.arg(folder.path()));
    let files = || std::fs::read_dir(&folder).expect("it is a folder").count();
    wait_until("the bench has files", || files() > 0);
    bench.signal(Signal::TERM);
    assert_eq!(
        (bench.wait_for_exit(PATIENCE).code(), files()),
        (Some(143), 0)
    );
}

fn the_leader_and_a_follower_fail() {
    let folder = tempfile::tempdir().expect("there is room");
    let data = folder.path().to_str().expect("it is text");
    let ended = output(&["bench", "--json", "--data", data, "--failover", "1"]);
    assert!(ended.status.success(), "{ended:?}");
    let measured: Value = serde_json::from_slice(&ended.stdout).expect("it prints JSON");
    for fault in ["killed", "stopped", "follower_killed", "follower_stopped"] {
        let took = measured[format!("{fault}_worst_ms")].as_f64();
        assert!(took > Some(0.0), "{fault}: {measured}");
    }
}

fn a_program_that_is_no_server_is_named() {
    let folder = tempfile::tempdir().expect("there is room");
    let data = folder.path().to_str().expect("it is text");
    for option in ["--against", "--etcd", "--redis", "--redlock"] {
        for program in ["/no/such/program", "/bin/false"] {
            let ended = output(&["bench", "--servers=1", "--data", data, option, program]);
            assert_fails(&ended, 78, &[&format!("{option} {program}: ")]);
        }
    }
    let left = std::fs::read_dir(&folder).expect("it is a folder");
    assert_eq!(left.count(), 0);
}

#[test]
fn a_time_that_is_no_duration_is_refused() {
    let folder = tempfile::tempdir().expect("there is room");
    let data = folder.path().to_str().expect("it is text");
    for option in ["--seconds", "--warm-up"] {
        for time in ["-1", "NaN", "inf", "1e30"] {
            let wrong = format!("{option}={time}");
            let ended = output(&["bench", "--data", data, &wrong]);
            let error = String::from_utf8_lossy(&ended.stderr);
            assert_eq!(ended.status.code(), Some(2), "{wrong}: {error}");
            assert!(error.contains("expected a number of seconds"), "{error}");
        }
    }
}
