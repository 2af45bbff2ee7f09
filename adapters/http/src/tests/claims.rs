//! Claims that are signed, and claims and lists in round robin.

use super::test_server::{TestResponse, World, test};
use http::Method as M;
use tenure_core::base::token::PrivateKey;

async fn claim(world: &World, query: &str, body: &str) -> TestResponse {
    let (address, json) = (
        format!("/v1/locks?{query}"),
        "content-type: application/json",
    );
    world.request(M::POST, &address, &[json], body).await
}

#[test]
fn a_claim_with_a_wrong_signature_takes_nothing() {
    test(async {
        let world = World::real().await;
        let (key, other) = (PrivateKey::new([9; 32]), PrivateKey::new([8; 32]));
        let public = key.public();
        let signed = |by: &PrivateKey, locks: &str| {
            let signature = by.sign_bytes(format!("take {locks} {public}").as_bytes());
            format!("public_key={public}&signature={signature}")
        };
        for wrong in [
            signed(&other, r#""a" exclusive"#),
            signed(&key, r#""b" exclusive"#),
            signed(&key, r#""a" shared"#),
            signed(&key, r#""a" shared"#) + "&explain=true",
        ] {
            let got = world.post(&format!("/v1/locks/a?{wrong}")).await;
            got.assert_problem(403, "bad-proof", None);
        }
        let right = signed(&key, r#""a" exclusive"#);
        let (_, signature) = right.split_once('&').expect("it has both");
        let got = world.post(&format!("/v1/locks/a?{signature}")).await;
        got.assert_problem(400, "missing", Some("public_key"));
        let got = world
            .post(&format!("/v1/locks?any=first&prefix=a&{right}"))
            .await;
        got.assert_problem(400, "bad-value", Some("signature"));
        assert_eq!(world.get("/v1/locks/a").await.str("state"), "free");

        let multi_lock = r#"{"all":[{"lock":"c","mode":"shared"},{"lock":"b"}]}"#;
        for got in [
            world.post(&format!("/v1/locks/a?{right}")).await,
            claim(
                &world,
                &signed(&key, r#""b" exclusive "c" shared"#),
                multi_lock,
            )
            .await,
            world
                .post(&format!("/v1/locks/d?public_key={public}"))
                .await,
        ] {
            assert!(got.str("token").ends_with(&format!(".{public}")));
        }
    });
}

#[test]
fn claims_in_round_robin_begin_at_each_lock_in_turn() {
    test(async {
        let world = World::real().await;
        let pool = r#"{"all":[{"lock":"a"},{"lock":"b"},{"lock":"c"}]}"#;
        let other = r#"{"all":[{"lock":"x"},{"lock":"y"}]}"#;
        let mut taken = String::new();
        for locks in [pool, other].repeat(4) {
            let explained = claim(&world, "any=round-robin&explain=true", locks).await;
            assert_eq!(explained.str("would"), "get");
            let got = claim(&world, "any=round-robin", locks).await;
            let (lock, token) = (got.str("lock"), format!("Lock-Token: {}", got.str("token")));
            let address = format!("/v1/locks/{lock}");
            assert_eq!(
                world
                    .request(M::DELETE, &address, &[&token], "")
                    .await
                    .status,
                200
            );
            taken += &lock;
        }
        assert_eq!(taken, "axbycxay");
        assert_eq!(world.post("/v1/locks/b").await.status, 200);
        assert_eq!(
            claim(&world, "any=round-robin", pool).await.str("lock"),
            "c"
        );
    });
}

#[test]
fn pages_in_round_robin_go_round_once() {
    test(async {
        let world = World::real().await;
        for lock in ["a", "b", "c", "d"] {
            assert_eq!(world.post(&format!("/v1/locks/{lock}")).await.status, 200);
        }
        let first = "/v1/locks?sort=round-robin(b)&limit=1";
        let (mut next, mut listed) = (Some(first.to_owned()), String::new());
        while let Some(address) = next {
            let page = world.get(&address).await.json();
            listed += page["locks"][0]["lock"].as_str().expect("it has a lock");
            next = page["cursor"]
                .as_str()
                .map(|at| format!("{first}&cursor={at}"));
        }
        assert_eq!(listed, "cdab");
    });
}
