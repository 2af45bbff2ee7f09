//! API keys that are added by their hash, extended, removed, or still in use.

use super::*;
use crate::base::time::TimeOfDay;

const DAY: Duration = Duration::from_hours(24);

fn set_key(user: &str, ttl_ms: u64) -> Change {
    Change::SetApiKey {
        user: user.into(),
        hash: KeyHash::of("k"),
        ttl_ms,
    }
}

fn remove_key(user: &str) -> Change {
    Change::RemoveApiKey {
        user: user.into(),
        hash: KeyHash::of("k"),
    }
}

#[test]
fn a_key_never_returns_however_it_was_removed() {
    let shared = changed(&genesis(), &set_key("ci", YEAR_MS));
    for removal in [
        remove_key("ci"),
        key("ci", "other", true),
        Change::RemoveUser("ci".into()),
    ] {
        let removed = changed(&changed(&shared, &removal), &key("ann", "later", false));
        let stored = SharedConfig::parse(&removed.encode()).unwrap();
        for user in ["ci", "ann"] {
            assert_eq!(
                refused(&stored, &set_key(user, YEAR_MS)),
                ChangeConflict::WithdrawnApiKey
            );
        }
        let sent = stored.without_own_settings();
        assert_eq!(sent.encode()[0], 3, "groups of all versions can read it");
    }
}

#[test]
fn a_removal_below_level_6_keeps_the_earlier_format() {
    let removed = try_change_at(
        Level::VERSION_0_4,
        &sample(),
        &Change::RemoveUser("ci".into()),
    );
    assert_eq!(removed.unwrap().encode()[0], 3);
}

#[test]
fn a_key_is_extended_for_its_own_user_only() {
    let shared = changed(&genesis(), &set_key("ci", 1));
    for change in [set_key("ann", YEAR_MS), remove_key("ann")] {
        assert_eq!(refused(&shared, &change), ChangeConflict::ForeignApiKey);
    }
    let extended = changed(&shared, &set_key("ci", YEAR_MS));
    let works = |it: &SharedConfig| {
        it.rights
            .authenticate(
                Principal::Key(KeyHash::of("k")),
                ClusterTime::ZERO.plus(DAY),
                TimeOfDay::ZERO,
            )
            .is_ok()
    };
    assert!(!works(&shared) && works(&extended));
    assert!(shared.level_to_copy().is_none() && extended.level_to_copy().is_some());
}

#[test]
fn a_replaced_key_is_in_use_for_eight_days_after_any_server_has_seen_it() {
    let shared = changed(
        &changed(&genesis(), &key("ci", "old", false)),
        &key("ci", "new", false),
    );
    let old = &shared.rights.keys()[0];
    let day = |number| TimeOfDay::ZERO.plus(DAY * number);
    let mut usage = KeyUsage::default();
    for seen in [1, 3, 2] {
        let mut of_server = KeyUsage::default();
        of_server.record(old, day(seen));
        usage.merge(KeyUsage::parse(&of_server.encode()).unwrap());
    }
    let count = |today| {
        shared
            .rights
            .keys_in_use(ClusterTime::ZERO, day(today), |it| {
                usage.is_in_use(it, day(today))
            })
            .len()
    };
    assert_eq!([count(10), count(11)], [2, 1]);
    let is_refused =
        |expired_days| usage.is_sent_after_expiry(old, old.until.plus(DAY * expired_days), day(5));
    assert_eq!([0, 1, 3].map(is_refused), [false, false, true]);
    usage.retain_keys_of(&Rights::default());
    assert_eq!(usage, KeyUsage::default());
}
