//! Programs between a client and its server: proxies, caches, and tools that send a query with a
//! body.

use super::test_server::{World, test};
use crate::transport::body::Body;
use http::{Method as M, Request};

const FORM: &str = "content-type: application/x-www-form-urlencoded";
const JSON: &str = "content-type: application/json";

#[test]
fn no_cache_keeps_how_a_lock_is() {
    test(async {
        let world = World::real().await;
        let taken = world.post("/v1/locks/a?holder=ann").await;
        let answers = [
            taken,
            world.get("/v1/locks/a").await,
            world.get("/v1/locks").await,
            world.get("/v1/events").await,
            world.get("/v1/sessions").await,
            world.get("/v1/tickets/1").await,
            world.get("/v1/members").await,
            world.get("/readyz").await,
            world.get("/metrics").await,
            world.post("/v1/locks/a").await,
        ];
        for got in answers {
            assert_eq!(got.header("cache-control"), "no-store", "{}", got.text);
        }
    });
}

#[test]
fn no_proxy_keeps_back_what_lasts() {
    test(async {
        let world = World::real().await;
        let listens = Request::get("/v1/events").header("accept", "text/event-stream");
        let holds = Request::post("/v1/locks/a?ttl=connection");
        for request in [listens, holds] {
            let request = request.body(Body::empty()).expect("it is a request");
            let answer = world.begin(request).await;
            assert_eq!(answer.status(), 200);
            assert_eq!(answer.headers()["x-accel-buffering"], "no");
            assert_eq!(answer.headers()["cache-control"], "no-store");
        }
    });
}

#[test]
fn an_address_that_others_read_otherwise_is_refused() {
    test(async {
        let world = World::real().await;
        for method in [M::GET, M::POST, M::PATCH, M::DELETE] {
            let got = world.request(method, r"/v1/locks/a\b", &[], "").await;
            got.assert_problem(400, "bad-value", Some("path"));
            assert!(got.text.contains("%5C"), "{}", got.text);
        }
        let put = world.request(M::PUT, r"/v1/zones/a\b", &[], "").await;
        put.assert_problem(400, "bad-value", Some("path"));
        let escaped = world.post(r"/v1/locks/a%5Cb?holder=CORP\ann").await;
        assert_eq!(
            (&*escaped.str("lock"), &*escaped.str("holder")),
            (r"a\b", r"CORP\ann")
        );
    });
}

#[test]
fn a_query_is_read_from_its_body_too() {
    test(async {
        let world = World::real().await;
        for lock in ["a/1", "a/2", "b"] {
            world.post(&format!("/v1/locks/{lock}")).await;
        }
        let found = async |query: &str, header: &str, body: &str| {
            let address = format!("/v1/locks{query}");
            let got = world.request(M::GET, &address, &[header], body).await;
            assert_eq!(got.status, 200, "{}", got.text);
            let json = got.json();
            let locks = json["locks"].as_array().expect("a list").iter();
            let locks = locks.map(|lock| lock["lock"].as_str().expect("a name").to_owned());
            let cursor = json["cursor"].as_str().map(str::to_owned);
            (locks.collect::<Vec<_>>(), cursor)
        };
        assert_eq!(found("", FORM, "prefix=b").await.0, ["b"]);
        assert_eq!(found("", JSON, r#"{"prefix":"b"}"#).await.0, ["b"]);
        let (first, cursor) = found("?limit=1", JSON, r#"{"prefix":"a/"}"#).await;
        let cursor = cursor.expect("there is another page");
        let next = format!("prefix=a/&cursor={cursor}");
        assert_eq!(
            (first, found("", FORM, &next).await.0),
            (vec!["a/1".into()], vec!["a/2".into()])
        );
        // The cursor belongs to the list that the body describes.
        let got = world.get(&format!("/v1/locks?cursor={cursor}")).await;
        got.assert_problem(400, "bad-value", Some("cursor"));
        for address in [
            "/v1/locks",
            "/v1/locks/a",
            "/v1/sessions",
            "/v1/tickets",
            "/v1/events",
            "/v1/config",
            "/v1/server",
            "/v1/cluster",
        ] {
            let got = world.request(M::GET, address, &[FORM], "colour=red").await;
            got.assert_problem(400, "unknown-field", Some("colour"));
        }
    });
}
