//! Third parties check whether a grant holds.

use super::test_server::{World, test};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::Method as M;

const VERIFY: &str = "/v1/locks/files/7:verify";

#[test]
fn a_store_learns_whether_a_grant_holds() {
    test(async {
        let world = World::real().await;
        let grant = world.post("/v1/locks/files/7?holder=ann").await;
        let (token, fence) = (grant.str("token"), &grant.json()["fence"]);
        let by_token = format!("Lock-Token: {token}");
        for (query, headers) in [
            (format!("?fence={fence}"), vec![]),
            (String::new(), vec![by_token.as_str()]),
            (format!("?fence={fence}"), vec![by_token.as_str()]),
        ] {
            let got = world
                .request(M::POST, &format!("{VERIFY}{query}"), &headers, "")
                .await;
            assert_eq!(got.status, 200, "{}", got.text);
            let body = got.json();
            assert_eq!(
                (&body["held"], &body["holder"], &body["mode"]),
                (&true.into(), &"ann".into(), &"exclusive".into())
            );
            assert_eq!((&body["fence"], &body["highest_fence"]), (fence, fence));
            assert!(body["remaining_ms"].as_u64().expect("it is leased") > 0);
        }
        let before = fence.as_u64().expect("a number") - 1;
        let got = world.post(&format!("{VERIFY}?fence={before}")).await;
        let expected = format!(
            "{{\"lock\":\"files/7\",\"fence\":{before},\"held\":false,\"highest_fence\":{fence}}}\n"
        );
        assert_eq!(
            (got.status.as_u16(), got.text.as_str()),
            (200, expected.as_str())
        );
        world
            .request(M::DELETE, "/v1/locks/files/7", &[&by_token], "")
            .await;
        let got = world
            .request(M::POST, VERIFY, &[&by_token], "")
            .await
            .json();
        assert_eq!(
            (&got["held"], &got["highest_fence"]),
            (&false.into(), &serde_json::Value::Null)
        );
    });
}

#[test]
fn a_store_is_told_what_is_wrong_with_its_query() {
    test(async {
        let world = World::real().await;
        let grant = world.post("/v1/locks/files/7?holder=ann").await;
        let (token, fence) = (grant.str("token"), &grant.json()["fence"]);
        let right = format!("Lock-Token: {token}");
        let wrong = format!("Lock-Token: {fence}.{}", "0".repeat(64));
        let verify = async |query: &str, headers: &[&str]| {
            world
                .request(M::POST, &format!("{VERIFY}{query}"), headers, "")
                .await
        };
        verify("", &[&wrong])
            .await
            .assert_problem(403, "bad-proof", None);
        verify("?fence=1", &[&right])
            .await
            .assert_problem(412, "fence-mismatch", Some("fence"));
        verify("", &[&right, "If-Match: \"1\""])
            .await
            .assert_problem(412, "fence-mismatch", Some("If-Match"));
        let other = verify(&format!("?fence={fence}"), &["If-Match: \"1\""]).await;
        other.assert_problem(412, "fence-mismatch", Some("If-Match"));
        let same = format!("If-Match: \"{fence}\"");
        assert_eq!(verify("", &[&same]).await.json()["held"], true);
        verify("", &[])
            .await
            .assert_problem(400, "missing", Some("fence"));
        verify("?fence=x", &[])
            .await
            .assert_problem(400, "bad-value", Some("fence"));
        verify("?fence=1&ttl=5s", &[])
            .await
            .assert_problem(400, "unknown-field", Some("ttl"));
    });
}

/// The claims of a receipt, without a check of the signature.
fn claims_of(receipt: &str) -> serde_json::Value {
    let claims = receipt.split('.').nth(1).expect("it has three parts");
    let claims = URL_SAFE_NO_PAD.decode(claims).expect("it is base64");
    serde_json::from_slice(&claims).expect("it is JSON")
}

#[test]
fn a_receipt_is_for_the_holder_and_short_lived() {
    test(async {
        let world = World::real().await;
        let key = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";
        for (claim, most, x) in [
            ("holder=ann&ttl=30s", 30, None),
            ("holder=ann&ttl=1h", 300, None),
            ("holder=ann&ttl=none", 300, None),
            (
                &format!("holder=ann&public_key={key}"),
                30,
                Some("11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"),
            ),
        ] {
            let grant = world
                .post(&format!("/v1/locks/{most}/{}?{claim}", claim.len()))
                .await;
            let lock = grant.str("lock");
            let address = format!("/v1/locks/{lock}:verify?receipt=true");
            let token = format!("Lock-Token: {}", grant.str("token"));
            let got = world.request(M::POST, &address, &[&token], "").await;
            let claims = claims_of(&got.str("receipt"));
            let number = |name: &str| claims[name].as_u64().expect("a number");
            let life = number("exp") - number("iat");
            assert!((most - 2..=most).contains(&life), "{claim}: {life}");
            assert_eq!(
                (&claims["sub"], claims["lock"].as_str()),
                (&"ann".into(), Some(&*lock))
            );
            assert_eq!(
                (&claims["mode"], &claims["fence"]),
                (&"exclusive".into(), &grant.json()["fence"])
            );
            assert_eq!(claims["cnf"]["jwk"]["x"].as_str(), x, "{claims}");

            let fence = format!("{address}&fence={}", grant.json()["fence"]);
            let stranger = world.post(&fence).await;
            stranger.assert_problem(400, "missing", Some("token"));
            if x.is_none() {
                world
                    .request(M::DELETE, &format!("/v1/locks/{lock}"), &[&token], "")
                    .await;
                let over = world.request(M::POST, &address, &[&token], "").await.json();
                assert_eq!((&over["held"], over.get("receipt")), (&false.into(), None));
            }
        }
    });
}
