//! The secure cluster of a release opens, and its backup is restored: users, API keys, the
//! authority, trust rules, limits and items are there, for clients of this version and of the release.

use crate::compare::assert_includes;
use crate::fixtures::Store;
use crate::secure_cluster::Cluster;
use serde_json::Value;
use std::net::IpAddr;
use std::path::Path;
use tenure_tests::binary::tenure;
use tenure_tests::network::{add_remote_address, in_network_namespace};
use tenure_tests::release::{COUNTS_LEVEL, Release, SHARING_LEVEL, SIGN_IN_LEVEL, USERS_LEVEL};
use tenure_tests::skip::can_run;

#[test]
fn a_secure_cluster_opens() {
    in_network_namespace("stored_secure::a_secure_cluster_opens", || {
        let address = add_remote_address();
        for release in Release::all_from_level(USERS_LEVEL) {
            check_opened(release, address, tenure());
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
            if release.level() >= SIGN_IN_LEVEL {
                // A restore ends waiting bookings.
                admin.succeeds("release rig --zone lab --owner ann");
                admin.succeeds("acquire rig --zone lab");
            }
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
            check_opened(release, address, &release.program());
        }
    });
}

fn check_opened(release: Release, address: IpAddr, client: &Path) {
    let mut cluster = Cluster::new(Store::from_release(release, "secure"), address);
    match release.level() {
        ..SIGN_IN_LEVEL => cluster.start(&["--data", "data-1"]),
        _ => cluster.serve(&["--config", "with-issuer.toml"]),
    }
    for data in ["data-2", "data-3"] {
        cluster.start(&["--data", data]);
    }
    check_with_client(release, &cluster, client);
    if release.level() >= SIGN_IN_LEVEL {
        let admin = cluster.user(client, "admin");
        admin.succeeds("release rig --zone lab --owner ann");
        check_new_sign_in(&cluster, client);
    }
}

/// The job signs in again by the stored rule, and finds that its waiting booking has begun.
fn check_new_sign_in(cluster: &Cluster, client: &Path) {
    let mut verify = cluster.command_at_url(client);
    verify.env("TENURE_ID_TOKEN", cluster.store().secret("tokens", "id"));
    let output = verify
        .args(["verify", "rig", "--zone", "lab", "--owner", "web"])
        .output();
    let output = output.expect("it runs");
    assert!(output.status.success(), "{output:?}");
}

fn check_keys_of_level_6(cluster: &Cluster, client: &Path) {
    let user = |key| cluster.user(client, key);
    for (key, reason) in [
        ("expired", "API key expired"),
        ("withdrawn", "unknown API key"),
        ("expired sign-in", "sign-in expired"),
        ("untrusted sign-in", "trust rule was removed"),
    ] {
        user(key).assert_refused("ls", reason);
    }
    for key in ["extended", "applied"] {
        user(key).succeeds("lock guest/1 -- true");
    }
    user("sign-in").succeeds("renew bench --zone lab --owner web");
    user("sign-in").assert_refused("acquire other", "forbidden");
    assert!(user("sign-in").succeeds("whoami").contains("jobs+web"));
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
    if release.level() >= SIGN_IN_LEVEL {
        cluster.assert_matches_export(client);
        check_keys_of_level_6(cluster, client);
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
