//! Values as programs and people write them.

use super::test_server::{World, test};
use http::Method as M;
use serde_json::Value;

const JSON: &str = "content-type: application/json";

#[test]
fn what_programs_write_by_default_is_understood() {
    test(async {
        let world = World::real().await;
        let bodies = [
            r#"{"ttl_ms": 30000.0, "wait": null, "async": false, "permits": 2.0, "capacity": "5"}"#,
            "\u{feff}{\"ttl\": \"30s\", \"holder\": null}",
            r#"{"ttl": "0m30s", "mode": null}"#,
        ];
        for (number, body) in bodies.into_iter().enumerate() {
            let address = format!("/v1/locks/{number}");
            let got = world.request(M::POST, &address, &[JSON], body).await;
            assert_eq!(got.status, 200, "{body}: {}", got.text);
            assert_eq!(got.json()["ttl_ms"], 30_000, "{}", got.text);
            assert!(got.json()["warnings"].is_null(), "{}", got.text);
        }
        // Python writes a boolean in a query like this.
        let got = world.get("/v1/locks/0?stale=True").await;
        assert_eq!(got.status, 200, "{}", got.text);
        let all = r#"{"all": [{"lock": "x", "mode": null}], "ttl": "30s"}"#;
        let got = world.request(M::POST, "/v1/locks", &[JSON], all).await;
        assert_eq!(got.status, 200, "{}", got.text);
        let got = world
            .request(M::POST, "/v1/locks/a", &[JSON], r#"{"tlt": null}"#)
            .await;
        got.assert_problem(400, "unknown-field", Some("tlt"));
    });
}

#[test]
fn a_grant_warns_of_parameters_that_may_be_mistakes() {
    test(async {
        let world = World::real().await;
        let warned = async |address: &str| {
            let got = world.post(address).await;
            assert_eq!(got.status, 200, "{address}: {}", got.text);
            got.json()["warnings"].to_string()
        };
        let warnings = warned("/v1/locks/a?ttl=3600&wait=30").await;
        for expected in [
            "`ttl` has no unit: it means 3600 ms",
            "`wait` has no unit",
            r#"\"30s\""#,
        ] {
            assert!(warnings.contains(expected), "{warnings}");
        }
        assert_eq!(warned("/v1/locks/b?ttl_ms=5000&wait=0").await, "null");
        assert!(warned("/v1/sessions?ttl=3600").await.contains("3600 ms"));
        let held = world.post("/v1/locks/c?ttl=60s").await.json();
        let proof = format!(
            "lock-token: {}",
            held["token"].as_str().expect("it has one")
        );
        for (ttl, is_doubted) in [
            ("90s", false),
            ("30s&follows=1", false),
            ("20s", true),
            ("600&follows=3", true),
        ] {
            let address = format!("/v1/locks/c?ttl={ttl}");
            let got = world.request(M::PATCH, &address, &[&proof], "").await;
            assert_eq!(got.status, 200, "{}", got.text);
            assert_eq!(
                got.json()["warnings"].is_array(),
                is_doubted,
                "{}",
                got.text
            );
        }
        let got = world.post("/v1/locks/d?ttl=30").await;
        assert!(got.text.contains(r#"write \"30s\""#), "{}", got.text);
        assert!(
            warned("/v1/locks/jobs%20?ttl=30s")
                .await
                .contains("a space")
        );
        assert!(
            warned("/v1/locks/jobs%0D?ttl=30s")
                .await
                .contains("line end")
        );
        assert!(
            warned("/v1/locks/Mu%CC%88ller?ttl=30s")
                .await
                .contains("accent")
        );
        assert_eq!(warned("/v1/locks/my%20lock?ttl=30s").await, "null");
    });
}

#[test]
fn an_undialable_address_does_not_get_into_the_configuration() {
    test(async {
        let world = World::real().await;
        for wrong in [
            "http://127.0.0.1:7600",
            "127.0.0.1:7600%20",
            "127.0.0.1",
            "",
            "a:0",
        ] {
            let address = format!("/v1/members/1?http={wrong}");
            let got = world.request(M::PATCH, &address, &[], "").await;
            got.assert_problem(400, "bad-value", Some("http"));
        }
        let got = world
            .request(M::PATCH, "/v1/members/1?http=one.example:7600", &[], "")
            .await;
        assert_eq!(got.status, 200, "{}", got.text);
        let new = "/v1/members?peer=127.0.0.1:7622&role=observer";
        let added = world.post(new).await.json();
        assert_eq!(
            (added["id"].as_u64(), &added["already"]),
            (Some(2), &Value::Null)
        );
        let again = world.post(new).await.json();
        assert_eq!(
            (again["id"].as_u64(), &again["already"]),
            (Some(2), &Value::Bool(true))
        );
        let other = world.post("/v1/members?peer=127.0.0.1:7622").await;
        other.assert_problem(400, "bad-value", Some("peer"));
        assert!(
            other.text.contains("member 2 already has this address"),
            "{}",
            other.text
        );
    });
}

#[test]
fn a_zone_is_bounded_as_its_document_says() {
    test(async {
        let world = World::real().await;
        let zone = "/v1/zones/batch";
        let got = world
            .request(M::PUT, zone, &[JSON], r#"{"locks": 10.0, "tickets": 5}"#)
            .await;
        assert_eq!(got.status, 200, "{}", got.text);
        let got = world
            .request(M::PUT, zone, &[JSON], r#"{"tickets": null}"#)
            .await;
        assert_eq!(got.status, 200, "{}", got.text);
        let config = world.get("/v1/config").await.json();
        let zones = config["zones"].as_array().expect("it has zones");
        let batch = zones
            .iter()
            .find(|zone| zone["name"] == "batch")
            .expect("it is there");
        assert_eq!(
            (batch["locks"].as_u64(), batch["tickets"].as_u64()),
            (Some(10), None)
        );
    });
}

#[test]
fn the_longest_wait_has_two_names() {
    test(async {
        let world = World::real().await;
        for (wait, status) in [("forever", 200), ("Unlimited", 200), ("none", 400)] {
            let got = world.post(&format!("/v1/locks/{wait}?wait={wait}")).await;
            assert_eq!(got.status, status, "{}", got.text);
        }
    });
}

#[test]
fn empty_pairs_are_not_called_the_name_of_a_lock() {
    test(async {
        let world = World::real().await;
        for (method, address, field, empty) in [
            (M::POST, "/v1/queues/q/items", "channel", "{}"),
            (M::POST, "/v1/locks", "limits", "{}"),
            (M::PUT, "/v1/limits/a", "group", "[]"),
        ] {
            let body = format!(r#"{{"{field}": {empty}}}"#);
            let got = world.request(method, address, &[JSON], &body).await;
            got.assert_problem(400, "bad-value", Some(field));
            assert_eq!(got.str("detail"), "it is empty: give at least one pair");
        }
    });
}

#[test]
fn an_error_escapes_the_line_ends_that_it_repeats() {
    test(async {
        let world = World::real().await;
        for address in ["/v1/users/a%0Ab", "/v1/zones/a%0Ab/limits/c"] {
            let got = world.request(M::DELETE, address, &[], "").await;
            assert!(got.str("detail").ends_with(r" a\nb"), "{}", got.text);
        }
    });
}
