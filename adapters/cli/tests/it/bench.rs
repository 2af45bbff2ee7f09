//! `tenure bench` measures servers that it starts itself.

use crate::run::output;
use serde_json::Value;

#[test]
fn the_cost_of_tls_is_measured() {
    let folder = tempfile::tempdir().expect("there is room");
    let data = folder.path().to_str().expect("it is text");
    let brief = [
        "--servers",
        "1",
        "--clients",
        "1",
        "--seconds",
        "0.1",
        "--warm-up",
        "0",
    ];
    let words = [&["bench", "--tls", "--json", "--data", data], &brief[..]].concat();
    let ended = output(&words);
    let error = String::from_utf8_lossy(&ended.stderr);
    assert!(ended.status.success(), "{error}");
    let measured: Value = serde_json::from_slice(&ended.stdout).expect("it is JSON");
    for name in ["cpu_ns_a_cycle", "cpu_ns_a_cycle_tls", "cpu_ns_a_handshake"] {
        assert!(measured[name].as_u64() > Some(0), "{name}: {measured}");
    }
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
