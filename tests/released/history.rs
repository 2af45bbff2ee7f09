//! If a release had no history, that begins with the upgrade.

use crate::fixtures::{Server, Store};
use serde_json::Value;
use tenure_tests::loopback::private_address;
use tenure_tests::members::wait_until;
use tenure_tests::release::{GROUPS_LEVEL, Release};

#[test]
fn the_history_begins_with_the_upgrade_and_has_the_locks_from_before() {
    let without_history = |release: &Release| release.level() < GROUPS_LEVEL;
    for release in Release::all().into_iter().filter(without_history) {
        for name in ["log", "snapshot"] {
            let store = Store::from_release(release, name);
            let server = Server::start_single(&store, private_address()).wait_until_ready();
            let get = |target: &str| server.request("GET", target, &[]).json();
            let holders = || get("/v1/history/grants?at=now");
            wait_until("the history has begun", || {
                holders()["grants"][0].is_object()
            });

            let taken = server
                .request("POST", "/v1/locks/after-upgrade", &[])
                .json();
            let past = get("/v1/history");
            assert_eq!(past["complete"], false, "{past}");
            assert!(past["coverage"]["from"].is_string(), "{past}");
            let events = past["events"].as_array().expect("a list");
            assert!(
                events.iter().any(|it| it["fence"] == taken["fence"]),
                "{past}"
            );
            let is_old = |it: &Value| it["fence"].as_u64() <= Some(store.highest_fence());
            assert!(
                !events
                    .iter()
                    .any(|it| it["event"] == "granted" && is_old(it)),
                "{past}"
            );
            assert!(is_old(&holders()["grants"][0]));
            server.stop();
        }
    }
}
