//! Owners, adoption, and the minimum time of a lock.

use super::test_server::{World, test};
use http::Method as M;

#[test]
fn an_owner_replaces_the_token_unless_if_match_names_another_grant() {
    test(async {
        let world = World::real().await;
        let owned = "/v1/locks/a?owner=ann";
        let first = world.post(owned).await.json();
        world.post(owned).await.assert_problem(409, "owned", None);
        assert_eq!(
            world.get("/v1/locks/a").await.json()["holders"][0]["owner"],
            "ann"
        );
        let renewed = world.request(M::PATCH, owned, &[], "").await.json();
        assert_eq!(renewed["fence"], first["fence"]);
        let release =
            async |headers: &[&str]| world.request(M::DELETE, owned, headers, "").await.json();
        let late = format!("If-Match: \"{}\"", first["fence"]);
        assert_eq!(release(&[&late]).await["already"], false);
        let renewed = world.request(M::PATCH, owned, &[], "").await;
        renewed.assert_problem(409, "not-held", None);

        world.post(owned).await;
        let repeated = release(&[&late]).await;
        assert_eq!(repeated["already"], true);
        assert!(repeated["warnings"][0].is_string(), "{repeated}");
        for (owner, is_held) in [("ann", true), ("bob", false)] {
            let verified = world
                .post(&format!("/v1/locks/a:verify?owner={owner}"))
                .await;
            assert_eq!(verified.json()["held"], is_held, "{}", verified.text);
        }
    });
}

#[test]
fn an_owner_is_refused_where_it_would_bypass_a_proof() {
    test(async {
        let world = World::real().await;
        let key = "11".repeat(32);
        for (method, query) in [
            (M::POST, format!("owner=ann&public_key={key}")),
            (M::POST, "owner=ann&ttl=connection".to_owned()),
            (M::POST, format!("owner={}", "a".repeat(129))),
            (M::PATCH, "owner=ann&adopt=true".to_owned()),
            (M::PATCH, "owner=ann&mode=shared".to_owned()),
        ] {
            let got = world
                .request(method, &format!("/v1/locks/a?{query}"), &[], "")
                .await;
            assert_eq!(got.json()["field"], "owner", "{query}: {}", got.text);
        }
    });
}

#[test]
fn only_a_retry_with_the_same_key_gets_an_adopted_grant_again() {
    test(async {
        let world = World::real().await;
        let given = world.post("/v1/locks/a?owner=ann").await;
        let token = format!("Lock-Token: {}", given.str("token"));
        let adopt = async |key: &str| {
            let headers = [token.as_str(), key];
            world
                .request(M::PATCH, "/v1/locks/a?adopt=true", &headers, "")
                .await
        };
        let adopted = adopt("Idempotency-Key: first-adopter").await;
        assert!(adopted.json()["fence"].as_u64() > given.json()["fence"].as_u64());
        let repeated = adopt("Idempotency-Key: first-adopter").await;
        assert_eq!(repeated.str("token"), adopted.str("token"));
        let second = adopt("Idempotency-Key: second-adopter").await;
        second.assert_problem(409, "not-held", None);
        let late = world
            .request(M::DELETE, "/v1/locks/a?owner=ann", &[], "")
            .await;
        assert_eq!(late.json()["already"], true, "the giver's owner is gone");
    });
}

#[test]
fn a_release_with_a_minimum_time_keeps_the_lock_closed() {
    test(async {
        let world = World::real().await;
        let grant = world.post("/v1/locks/a?ttl=1h").await;
        let token = format!("Lock-Token: {}", grant.str("token"));
        for already in [false, true] {
            let got = world
                .request(M::DELETE, "/v1/locks/a?at_least=10m", &[&token], "")
                .await;
            assert_eq!(got.json()["already"], already, "{}", got.text);
        }
        let view = world.get("/v1/locks/a").await.json();
        let left = view["lost"][0]["lock_delay_remaining_ms"].as_u64();
        assert!((Some(540_000)..=Some(600_000)).contains(&left), "{view}");
        assert_eq!(world.post("/v1/locks/a").await.str("code"), "held");
    });
}
