//! `lock --at-least`.

use crate::commands::Service;
use crate::limits::words;
use crate::runner::assert_fails;
use serde_json::Value;

fn remaining_ms(service: &Service, lock: &str) -> Option<u64> {
    let view = service.run_ok(&["show", lock, "-o", "json"]);
    let view: Value = serde_json::from_str(&view).expect("it is JSON");
    assert!(view["holders"][0].is_null(), "{view}");
    view["lost"][0]["lock_delay_remaining_ms"].as_u64()
}

#[test]
fn all_locks_stay_however_the_command_ends_and_whatever_the_ttl() {
    let service = Service::start();
    for (lock, ttl, script, code) in [
        ("done", "30s", "true", 0),
        ("failed", "1h", "exit 3", 3),
        ("signalled", "30s", "kill $$", 143),
    ] {
        let other = format!("{lock}/other");
        let claim = ["lock", lock, &other, "--ttl", ttl, "--at-least", "10m"];
        let ran = service.run(&[&claim[..], &["--", "sh", "-c", script]].concat());
        assert_eq!(ran.status.code(), Some(code), "{ran:?}");
        for lock in [lock, &other] {
            let left = remaining_ms(&service, lock).expect("it is closed");
            assert!((540_000..=601_000).contains(&left), "{lock}: {left}");
        }
    }
}

#[test]
fn a_longer_command_releases_the_lock() {
    let service = Service::start();
    service.run_ok(&["lock", "a", "--at-least", "10ms", "--", "sleep", "0.05"]);
    assert_eq!(remaining_ms(&service, "a"), None);
    let forever = [
        "lock",
        "a",
        "--at-least",
        "1m",
        "--ttl",
        "none",
        "--",
        "true",
    ];
    assert_fails(&service.run(&forever), 2, &["--ttl none"]);
}

#[test]
fn a_quiet_job_is_skipped_silently_at_a_full_limit() {
    let service = Service::start();
    service.run_line("limit add per-repo --group repo --max 1");
    let job = words("lock --limits repo=a --try --at-least 1m --quiet -- true");
    service.run_ok(&job);
    let skipped = service.run(&job);
    let errors = String::from_utf8_lossy(&skipped.stderr);
    assert_eq!((skipped.status.code(), &*errors), (Some(73), ""));
}

#[test]
fn a_command_that_cannot_start_leaves_the_lock_to_other_machines() {
    let service = Service::start();
    service.assert_fails("lock a --at-least 10m -- ./missing", 127, "missing");
    assert_eq!(remaining_ms(&service, "a"), None);
}

#[test]
fn a_release_warns_if_the_lease_ends_before_the_minimum_time() {
    let service = Service::start();
    for (ttl, warns) in [("5m", true), ("10m", false)] {
        service.run_line(&format!("acquire {ttl} --ttl {ttl} --owner ann"));
        let errors = service.notices(&format!("release {ttl} --owner ann --at-least 10m"));
        assert_eq!(
            errors.contains("before its minimum time"),
            warns,
            "{errors}"
        );
    }
}
