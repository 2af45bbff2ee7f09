//! How long before its expiry an API key is reported.

use super::config::{apply_change, world};
use crate::base::feature_level::Level;
use crate::base::time::TimeOfDay;
use crate::config::{Change, Enforcement, KeyHash, SharedConfig};
use core::time::Duration;

const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 1440 * MINUTE_MS;

/// The stored configuration after a new key and a later change.
fn config_with_key(level: Level, ttl_ms: u64) -> SharedConfig {
    let mut world = world();
    world.machine.level = level;
    world
        .machine
        .resume_wall_clock_at(TimeOfDay::from_millis(100 * DAY_MS));
    let key = Change::ApiKey {
        user: "ci".into(),
        hash: KeyHash::of("key"),
        ttl_ms,
        is_only: false,
        right: None,
    };
    apply_change(&mut world, key);
    world.advance(MINUTE_MS);
    apply_change(&mut world, Change::Enforce(Enforcement::On));
    SharedConfig::parse(&world.machine.shared.encode()).unwrap()
}

#[test]
fn a_key_is_reported_in_the_last_third_of_its_life_within_bounds() {
    for (ttl_ms, warning_ms) in [
        (365 * DAY_MS, 30 * DAY_MS),
        (15 * DAY_MS, 5 * DAY_MS),
        (6 * MINUTE_MS, 5 * MINUTE_MS),
    ] {
        let shared = config_with_key(Level::LATEST, ttl_ms);
        let created = shared.history().next().unwrap().stamp;
        let key = &shared.rights().keys()[0];
        let is_reported = |age_ms| {
            key.is_expiring_soon(created.plus(Duration::from_millis(age_ms)), TimeOfDay::ZERO)
        };
        assert!(!is_reported(ttl_ms - warning_ms - 1), "{ttl_ms}");
        assert!(is_reported(ttl_ms - warning_ms), "{ttl_ms}");
    }
}

#[test]
fn servers_and_groups_of_version_0_3_get_a_format_that_they_read() {
    let old = config_with_key(Level::VERSION_0_3, DAY_MS);
    assert_eq!(old.encode()[0], 3);
    let sent = config_with_key(Level::LATEST, DAY_MS).without_key_warnings();
    assert_eq!(sent, old);
}

#[test]
fn from_level_6_on_an_outage_counts_towards_the_life_of_a_key() {
    for (level, days_left) in [(Level::VERSION_0_4, 15), (Level::VERSION_0_5, 1)] {
        let shared = config_with_key(level, 15 * DAY_MS);
        let created = shared.history().next().unwrap().stamp;
        let time = TimeOfDay::from_millis(114 * DAY_MS);
        let key = &shared.rights().keys()[0];
        assert_eq!(key.time_left(created, time).as_secs() / 86_400, days_left);
        assert_eq!(key.is_expiring_soon(created, time), days_left == 1);
    }
}
