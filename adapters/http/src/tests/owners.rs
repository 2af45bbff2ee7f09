//! Strict releases, and lists by owner and user.

use super::test_server::{World, test};
use http::Method;
use serde_json::json;

#[test]
fn a_strict_release_fails_unless_it_or_its_first_attempt_has_ended_a_grant() {
    test(async {
        let world = World::real().await;
        let release = async |query: &str, key: u8| {
            let address = format!("/v1/locks/{query}&strict=true");
            let key = format!("idempotency-key: 0123456789abcdef0123456789abcde{key}");
            world.request(Method::DELETE, &address, &[&key], "").await
        };
        release("a?owner=ann", 1)
            .await
            .assert_problem(409, "not-held", None);
        let fence = world.post("/v1/locks/a?owner=ann").await.json()["fence"].clone();
        for (query, key) in [("a?owner=ann", 1), ("a?owner=bob", 2), ("b?owner=ann", 2)] {
            release(query, key)
                .await
                .assert_problem(409, "not-held", None);
        }
        for _ in 0..2 {
            assert_eq!(release("a?owner=ann", 3).await.json()["fence"], fence);
        }
        release("a?owner=ann", 4)
            .await
            .assert_problem(409, "not-held", None);
        world.post("/v1/locks/a?owner=ann").await;
        assert_eq!(release("a?owner=ann", 3).await.json()["fence"], fence);
        assert_eq!(world.get("/v1/locks/a").await.str("state"), "held");
        release("a?at_least=1s", 5)
            .await
            .assert_problem(400, "bad-value", Some("strict"));
    });
}

#[test]
fn lists_select_locks_by_owner_and_user() {
    test(async {
        let world = World::real().await;
        let key = super::users::add(&world, "ci", "lock *").await;
        world.post("/v1/locks/a?owner=ann").await;
        for address in ["/v1/locks/b?owner=bob", "/v1/locks/c?owner=ann"] {
            world.request(Method::POST, address, &[&key], "").await;
        }
        for list in ["/v1/locks", "/v1/all-zones/locks"] {
            for (query, locks) in [
                ("owner=ann", json!(["a", "c"])),
                ("user=ci", json!(["b", "c"])),
                ("user=ci&owner=ann", json!(["c"])),
            ] {
                assert_eq!(
                    world
                        .paged(&format!("{list}?{query}"), "locks", "lock")
                        .await,
                    locks
                );
            }
        }
    });
}
