//! The secure cluster of a release opens, and its backup is restored: users, API keys, the
//! authority, limits and items are there, for clients of this version and of the release.

use crate::compare::assert_includes;
use crate::fixtures::Store;
use crate::secure_cluster::Cluster;
use serde_json::Value;
use std::net::IpAddr;
use std::path::Path;
use tenure_tests::binary::tenure;
use tenure_tests::network::{add_remote_address, in_network_namespace};
use tenure_tests::release::{COUNTS_LEVEL, Release, SHARING_LEVEL, USERS_LEVEL};
use tenure_tests::skip::can_run;

#[test]
fn a_secure_cluster_opens() {
    in_network_namespace("stored_secure::a_secure_cluster_opens", || {
        let address = add_remote_address();
        for release in Release::all_from_level(USERS_LEVEL) {
            check_with_client(release, &open(release, address), tenure());
        }
    });
}

#[test]
fn a_backup_is_restored() {
    in_network_namespace("stored_secure::a_backup_is_restored", || {
        let address = add_remote_address();
        for release in Release::all_from_level(USERS_LEVEL) {
            let mut cluster = Cluster::new(Store::from_release(release, "secure"), address);
            cluster.restore("tenure.backup", &["--freeze", "1h"]);
            cluster.wait_until_ready();
            let admin = cluster.user(tenure(), "admin");
            admin.assert_refused("acquire lost", "zone-closed");
            admin.succeeds("config set freeze=off");
            check_with_client(release, &cluster, tenure());
        }
    });
}

#[test]
fn a_released_client_goes_on_with_its_keys() {
    // Outside of the namespace, where a skip is seen.
    if !can_run("releases", || true) {
        return;
    }
    let name = "stored_secure::a_released_client_goes_on_with_its_keys";
    in_network_namespace(name, || {
        let address = add_remote_address();
        for release in Release::built_from_level(USERS_LEVEL) {
            check_with_client(release, &open(release, address), &release.program());
        }
    });
}

fn open(release: Release, address: IpAddr) -> Cluster {
    let mut cluster = Cluster::new(Store::from_release(release, "secure"), address);
    for data in ["data-1", "data-2", "data-3"] {
        cluster.start(&["--data", data]);
    }
    cluster
}

/// Checks everything that `make_secure.py` wrote, with this program as the client.
fn check_with_client(release: Release, cluster: &Cluster, client: &Path) {
    cluster.wait_until_ready();
    let store = cluster.store();
    let user = |key| cluster.user(client, key);
    for (command, old) in store.recorded_views() {
        let new = user("admin").rows(command);
        assert_includes(command, old, &new);
    }
    for key in ["removed", "replaced"] {
        user(key).assert_refused("ls", "unauthenticated");
    }
    let ci = user("ci");
    ci.assert_refused("acquire billing/7", "forbidden");
    ci.succeeds("acquire deploy/second --ttl 1h");
    ci.assert_refused("acquire deploy/third", "quota");
    let token = |lock| store.secret("tokens", lock);
    ci.succeeds(&format!(
        "renew deploy/prod --token {}",
        token("deploy/prod")
    ));
    user("till").succeeds("acquire other --zone shop");

    let worker = user("worker");
    let limited = "acquire next --limits repo=\"web\" --ttl 1h";
    worker.assert_refused(limited, "per-repo/web");
    worker.succeeds(&format!("release build --token {}", token("build")));
    worker.succeeds(limited);
    let fence = |rows: &Value| rows[0]["holders"][0]["fence"].as_u64();
    let before = fence(&store.recorded_views()["ls"]).expect("the first lock is held");
    assert!(fence(&worker.rows("show next")) > Some(before));
    for data in ["first", "second"] {
        assert_eq!(worker.succeeds("work jobs --once --wait 20s -- cat"), data);
    }
    if release.level() >= SHARING_LEVEL {
        worker.assert_refused("acquire release/web", "freeze");
        worker.assert_refused("acquire mail --limits sender=ann", "mails");
        user("admin").assert_refused("renew staging/1 --owner ann", "ann");
        worker.succeeds("renew staging/1 --owner ann");
        let file = store.path("next.backup");
        user("backup").succeeds(&format!("snapshot save {}", file.display()));
        user("backup").assert_refused("acquire other", "forbidden");
    }
    if release.level() >= COUNTS_LEVEL {
        worker.assert_refused("acquire phone/1", "broken");
        user("lab").succeeds("taint phone/1 broken-");
        worker.succeeds("release phone/2 --owner qa");
        worker.succeeds("acquire --labels kind=android --count 3");
    }
}
