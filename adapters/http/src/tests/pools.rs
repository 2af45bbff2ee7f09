//! Claims that find their locks by labels.

use super::large_state::is_full_size;
use super::test_server::{World, test};
use super::users::add;
use http::Method;
use std::collections::BTreeSet;

const STRATEGIES: [&str; 3] = ["first", "random", "round-robin"];

impl World {
    async fn with_pool(size: usize) -> Self {
        let world = Self::real().await;
        for number in 0..size {
            world
                .post_ok(&format!("/v1/locks/dev/{number:04}:label?set=kind=android"))
                .await;
        }
        world
    }
}

fn claim(strategy: &str) -> String {
    format!("/v1/locks?any={strategy}&labels=kind=android&ttl=1h")
}

#[test]
fn each_strategy_uses_all_of_a_large_pool_and_only_what_the_user_may_lock() {
    test(async {
        let size = if is_full_size() { 2_000 } else { 80 };
        for strategy in STRATEGIES {
            let world = World::with_pool(size).await;
            world
                .post_ok("/v1/locks/alien:label?set=kind=android,team=other")
                .await;
            let lab = add(&world, "lab", "lock dev/*").await;
            world.post_ok("/v1/users/lab:allow?right=read%20*").await;
            let take =
                async |address: &str| world.request(Method::POST, address, &[&lab], "").await;
            let mut names = Vec::new();
            for _ in 0..size {
                names.push(take(&claim(strategy)).await.str("lock"));
            }
            assert!(strategy != "first" || names.is_sorted());
            assert_eq!(BTreeSet::from_iter(names).len(), size);
            assert_eq!(take(&claim(strategy)).await.str("code"), "held");
            assert_eq!(
                take("/v1/locks?any=first&labels=team=other").await.status,
                403
            );
        }
    });
}

#[test]
fn with_each_strategy_a_repaired_lock_goes_to_the_claim_that_waits() {
    test(async {
        for strategy in STRATEGIES {
            let world = World::with_pool(2).await;
            world
                .post_ok("/v1/locks/dev/0000:taint?set=broken=screen")
                .await;
            world.post_ok(&claim(strategy)).await;
            let address = claim(strategy) + "&wait=1m&async=true";
            let ask = async || {
                world
                    .request(Method::POST, &address, &["idempotency-key: 1"], "")
                    .await
            };
            assert_eq!(ask().await.status, 202);
            world
                .post_ok("/v1/locks/dev/0000:taint?remove=broken")
                .await;
            assert_eq!(ask().await.str("lock"), "dev/0000");
        }
    });
}

#[test]
fn a_key_belongs_to_one_search() {
    test(async {
        let world = World::with_pool(80).await;
        world.post_ok("/v1/locks/phone:label?set=kind=ios").await;
        let ask = async |address: &str| {
            world
                .request(Method::POST, address, &["idempotency-key: 1"], "")
                .await
        };
        let address = claim("random");
        assert_eq!(
            ask(&address).await.str("token"),
            ask(&address).await.str("token")
        );
        assert_eq!(
            ask(&address.replace("android", "ios")).await.str("code"),
            "request-id-reused"
        );
    });
}

#[test]
fn a_wait_for_a_large_pool_continues_without_the_log() {
    test(async {
        let world = World::with_pool(80).await;
        for _ in 0..2 {
            world.post_ok(&(claim("first") + "&count=40")).await;
        }
        let address = claim("random") + "&wait=1m&ask_again=10ms";
        let mut indexes = BTreeSet::new();
        for _ in 0..20 {
            let got = world
                .request(Method::POST, &address, &["idempotency-key: 1"], "")
                .await;
            assert_eq!(got.status, 202, "{}", got.text);
            indexes.insert(got.header("lock-index").to_owned());
        }
        assert!(
            indexes.len() < 15,
            "the log also has entries for the time: {indexes:?}"
        );
    });
}

#[test]
fn a_count_that_cannot_be_met_is_refused_with_its_cause() {
    test(async {
        let world = World::with_pool(3).await;
        let with_count = async |count| {
            world
                .post(&format!("{}&count={count}", claim("first")))
                .await
        };
        with_count(0)
            .await
            .assert_problem(400, "bad-value", Some("count"));
        assert_eq!(with_count(4).await.str("code"), "not-found");
        assert_eq!(with_count(2).await.status, 200);
        let locks = serde_json::json!(["dev/0000", "dev/0001"]);
        assert_eq!(with_count(2).await.json()["holders"][0]["locks"], locks);
    });
}
