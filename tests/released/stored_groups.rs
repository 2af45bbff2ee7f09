//! The groups of a release open with their histories, and their backups are restored.

use crate::compare::assert_includes;
use crate::fixtures::Store;
use crate::secure_cluster::Cluster;
use tenure_tests::binary::tenure;
use tenure_tests::members::wait_until;
use tenure_tests::network::{add_remote_address, in_network_namespace};
use tenure_tests::release::{COUNTS_LEVEL, GROUPS_LEVEL, Release, SIGN_IN_LEVEL};

/// The locks that `make_groups.py` leaves held, with their zones.
const HELD: [(&str, &str); 3] = [
    ("held/home", "default"),
    ("held/before", "shop"),
    ("held/after", "shop"),
];

#[test]
fn groups_open_with_their_history_and_a_waiting_group_takes_a_zone() {
    let name = "stored_groups::groups_open_with_their_history_and_a_waiting_group_takes_a_zone";
    in_network_namespace(name, || {
        let address = add_remote_address();
        for release in Release::all_from_level(GROUPS_LEVEL) {
            let mut cluster = Cluster::new(Store::from_release(release, "groups"), address);
            cluster.start(&["--data", "data-1"]);
            cluster.start(&["--data", "data-2"]);
            cluster.wait_until_ready();
            let invitation = cluster.store().secret("keys", "invitation").to_owned();
            let home = format!("{address}:7600");
            cluster.start(&["--data", "data-3", "--join", &home, "--invite", &invitation]);
            assert_views_unchanged(&cluster, |_| true);

            let admin = cluster.user(tenure(), "admin");
            if release.level() >= SIGN_IN_LEVEL {
                cluster.assert_matches_export(tenure());
                admin.succeeds("release rig --zone lab --owner ann");
                admin.succeeds("verify rig --zone lab --owner bob");
            }
            admin.succeeds("group move shop --to oslo");
            cluster.wait_until_ready();
            wait_until("oslo has copied the history", || {
                let past = admin.succeeds("history --zone shop --from 2020-01-01");
                past.contains("released/before") && past.contains("released/after")
            });
            assert_locks_go_on(release, &cluster);
        }
    });
}

#[test]
fn the_backups_of_all_groups_are_restored() {
    in_network_namespace(
        "stored_groups::the_backups_of_all_groups_are_restored",
        || {
            let address = add_remote_address();
            for release in Release::all_from_level(GROUPS_LEVEL) {
                let mut cluster = Cluster::new(Store::from_release(release, "groups"), address);
                cluster.restore("home.backup", &["--forget", "perth"]);
                cluster.wait_until_ready();
                cluster.restore("perth.backup", &["--join", &format!("{address}:7600")]);
                cluster.wait_until_ready();
                // A backup has no history, and restored groups have other servers.
                assert_views_unchanged(&cluster, |command| {
                    !command.starts_with("history") && !command.starts_with("group")
                });
                assert_locks_go_on(release, &cluster);
            }
        },
    );
}

fn assert_views_unchanged(cluster: &Cluster, is_kept: impl Fn(&str) -> bool) {
    let views = cluster.store().recorded_views().iter();
    for (command, old) in views.filter(|(command, _)| is_kept(command)) {
        let new = cluster.user(tenure(), "admin").rows(command);
        assert_includes(command, old, &new);
    }
}

/// Each stored token releases its lock, and the next holder gets a higher fencing token.
fn assert_locks_go_on(release: Release, cluster: &Cluster) {
    let admin = cluster.user(tenure(), "admin");
    let fence = |token: &str| {
        let (digits, _) = token.split_once('.').expect("it is a token");
        digits.parse::<u64>().expect("it begins with its fence")
    };
    for (lock, zone) in HELD {
        let token = cluster.store().secret("tokens", lock);
        let claim = format!("acquire {lock} --zone {zone}");
        admin.assert_refused(&claim, "held");
        admin.succeeds(&format!("release {lock} --zone {zone} --token {token}"));
        assert!(fence(&admin.succeeds(&claim)) > fence(token));
    }
    if release.level() >= SIGN_IN_LEVEL {
        let claim = "lock guest/1 --zone shop -- true";
        cluster.user(tenure(), "extended").succeeds(claim);
        let withdrawn = cluster.user(tenure(), "withdrawn");
        withdrawn.assert_refused(claim, "unknown API key");
    }
    if release.level() >= COUNTS_LEVEL {
        admin.assert_refused("acquire phone/1 --zone shop", "broken");
        admin.assert_refused("acquire till --zone gone", "unknown-zone");
        admin.succeeds("zone add gone");
        let last = cluster.store().secret("tokens", "removed");
        assert!(fence(&admin.succeeds("acquire till --zone gone")) > fence(last));
    }
}
