//! Past and future events of locks.

use super::test_server::{World, test};

#[test]
fn a_client_that_inspects_a_lock_misses_no_later_event() {
    test(async {
        let world = World::real().await;
        let seen = world.get("/v1/locks/a").await;
        let index = seen.headers["lock-index"].to_str().expect("a number");
        let taken = world.post("/v1/locks/a?holder=alice").await.json();
        let address = format!("/v1/events?lock=a&since={index}&wait=60s");
        let past = world.get(&address).await.json();
        let event = &past["events"][0];
        assert_eq!(
            (&event["event"], &event["holder"], &event["fence"]),
            (&"granted".into(), &"alice".into(), &taken["fence"])
        );
        assert!(past.get("cut").is_none(), "{past}");
        let since = past["since"].as_str().expect("from where to go on");
        let short = format!("/v1/events?prefix=a&since={since}&wait=50ms");
        let past = world.get(&short).await.json();
        assert_eq!(past["events"], serde_json::json!([]));
    });
}

#[test]
fn an_invalid_query_about_events_is_refused() {
    test(async {
        let world = World::real().await;
        for (query, field) in [
            ("lock=a&prefix=b", "lock"),
            ("lock=", "lock"),
            ("since=yesterday", "since"),
            ("since=1.", "since"),
            ("limit=1001", "limit"),
        ] {
            let got = world.get(&format!("/v1/events?{query}")).await;
            got.assert_problem(400, "bad-value", Some(field));
        }
    });
}
