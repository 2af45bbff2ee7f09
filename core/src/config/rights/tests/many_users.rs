//! The configuration of a company, and the search in its rules.

use super::*;
use proptest::prelude::*;

fn add_users(shared: &mut SharedConfig, users: usize, rules: usize, keys: usize) {
    for number in 0..users {
        let user = format!("firstname.lastname{number}@example.com");
        for lock in 0..rules {
            let locks = under(&format!("deployments/production/service-{lock}/"));
            shared
                .rights
                .add_rule(&rule(&user, Verb::Lock, locks, Some(0)));
        }
        for key in 0..keys {
            shared.rights.add_api_key(
                &user,
                KeyHash::of(format!("{number} {key}")),
                ClusterTime::MAX,
                false,
            );
        }
    }
}

#[test]
fn a_thousand_users_fit_and_a_request_reads_only_its_own_rules() {
    let mut shared = genesis();
    add_users(&mut shared, 1000, 5, 2);
    let shared = changed(
        &shared,
        &Change::Allow(rule("first*", Verb::Read, Locks::All, None)),
    );
    assert!(
        shared
            .bounds_at(Level::LATEST)
            .iter()
            .all(|it| it.used * 10 < it.max * 9)
    );
    assert!(shared.level_to_copy().is_some());
    let stored = SharedConfig::parse(&shared.encode()).unwrap();
    assert!(stored == shared);
    let user = &stored
        .rights
        .find_api_key(KeyHash::of("500 1"))
        .unwrap()
        .user;
    assert_eq!(stored.rights.candidate_rules(user).count(), 6);
}

#[test]
fn the_largest_configuration_can_be_stored() {
    let mut shared = genesis();
    add_users(&mut shared, 1, 0, API_KEYS_MAX);
    assert_eq!(
        refused(&shared, &key("ci", "k", false)),
        ChangeConflict::ApiKeys
    );
    shared
        .rights
        .set_key_warnings(&vec![Some(u32::MAX); API_KEYS_MAX]);
    shared
        .rights
        .set_key_revisions(&vec![u32::MAX; API_KEYS_MAX]);
    shared
        .rights
        .set_withdrawn_keys(vec![[1; 8]; WITHDRAWN_KEYS_MAX]);
    let mut longest = (0..).map(|number| {
        rule(
            &format!("{number:0>PRINCIPAL_BYTES_MAX$}"),
            Verb::Lock,
            Locks::One(vec![1; LOCK_PATTERN_BYTES_MAX]),
            None,
        )
    });
    longest
        .by_ref()
        .take(1000)
        .for_each(|it| shared.rights.add_rule(&it));
    let last = longest.find_map(|it| {
        try_change(&shared, &Change::Allow(it))
            .map(|next| shared = next)
            .err()
    });
    assert_eq!(last, Some(ChangeConflict::Full.into()));
    assert_eq!(shared.history().count(), CONFIG_HISTORY_MAX);
    assert!(SharedConfig::parse(&shared.encode()) == Ok(shared));
}

#[test]
fn expired_keys_make_room_only_at_the_bound_of_the_level() {
    let mut shared = genesis();
    add_users(&mut shared, 1, 0, 1022);
    for name in ["a", "b"] {
        shared
            .rights
            .add_api_key(name, KeyHash::of(name), ClusterTime::ZERO, false);
    }
    for (level, count) in [(Level::VERSION_0_4, 1023), (Level::VERSION_0_5, 1025)] {
        assert_eq!(
            try_change_at(level, &shared, &key("ci", "k", false))
                .unwrap()
                .rights
                .keys()
                .len(),
            count
        );
    }
}

proptest! {
    #![proptest_config(crate::base::test_case_counts::proptest_config(256))]

    #[test]
    fn the_index_finds_what_a_scan_finds(
        changes in prop::collection::vec((0..5_usize, 0..3_usize, 0..3_u32, 0..4_u8), 0..30),
    ) {
        let names = ["", "c", "ce", "cert:", "cert:c"];
        let mut rights = Rights::default();
        for (name, ending, limit, kind) in changes {
            let user = [names[name], ["", "*", "+*"][ending]].concat();
            let mut rule = rule(&user, Verb::Lock, Locks::All, Some((kind % 2).into()));
            rule.right.quota.locks = NonZeroU32::new(limit);
            match kind {
                0 => drop(rights.remove_rule(&rule)),
                _ => rights.add_rule(&rule),
            }
        }
        for user in ["c", "c+e", "ce", "cer", "cert:c", "cert:cd+e", "anonymous"] {
            let scanned = rights.rules().iter().filter(|it| it.applies_to(user));
            prop_assert!(rights.rules_for_user(user).eq(scanned), "{}", user);
        }
        prop_assert_eq!(rights.has_lock_quota(), rights.rules().iter().any(|it| it.right.quota.locks.is_some()));
        let mut encoded = Vec::new();
        rights.rules.encode_to(&mut encoded);
        prop_assert_eq!(encoded, codec::serialize(&rights.rules()));
    }
}
