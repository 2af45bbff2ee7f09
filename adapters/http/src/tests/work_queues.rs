//! Work queues: their routes, and the claims of workers.

use super::sockets::{FIRST_HEARTBEAT, read_until, send_text, serve_at_free_port};
use super::test_server::{TestResponse, World, test};
use http::Method as M;
use serde_json::{Value, json};
use std::sync::Arc;
use tenure_core::base::limits::ITEM_BYTES_MAX;
use tenure_rt::net::Stream;
use tenure_rt::spawn;

const ITEMS: &str = "/v1/queues/q/items";
const TAKE: &str = "/v1/queues/q:take";
/// The lock for which the workers of the queue wait.
const WORKERS: &str = "/v1/locks/%7B_queue=%22q%22,_take=%22oldest%22%7D";

impl World {
    async fn push(&self, body: &str) -> TestResponse {
        self.send_body(M::POST, ITEMS, body).await
    }

    async fn take(&self, body: &str) -> TestResponse {
        self.send_body(M::POST, TAKE, body).await
    }

    /// One member of each item that a query selects.
    async fn items(&self, query: &str, member: &str) -> Value {
        let address = format!("{ITEMS}?{query}");
        self.paged(&address, "items", member).await
    }
}

fn data(taken: &TestResponse) -> Value {
    assert_eq!(taken.status, 200, "{}", taken.text);
    taken.json()["item"]["data"].clone()
}

#[test]
fn a_worker_gets_one_item_of_a_channel_at_a_time() {
    test(async {
        let world = World::real().await;
        world.take("").await.assert_problem(404, "no-item", None);
        let first = world
            .push(r#"channel=name="cart"&data=1"#)
            .await
            .str("item");
        let typed =
            r#"{"channel":{"name":{"type":"string","value":"cart"}},"data":"2","replace":true}"#;
        let pushed = json!({"item": first, "queue": "q", "replaced": true});
        assert_eq!(world.push(typed).await.json(), pushed);
        let taken = world.take("holder=w1").await;
        let item = &taken.json()["item"];
        assert_eq!((&item["data"], &item["attempts"]), (&json!("2"), &json!(1)));
        assert_eq!(item["channel"], r#"{name="cart"}"#);
        assert_eq!(item["fence"], taken.json()["fence"]);
        assert_eq!(world.push(typed).await.json()["replaced"], false);
        world
            .take("wait=20ms")
            .await
            .assert_problem(404, "no-item", None);
        assert_eq!(world.items("state=taken", "holder").await, json!(["w1"]));

        assert_eq!(
            world.request_with_grant(M::PATCH, &taken, "").await.status,
            200
        );
        let done = world.request_with_grant(M::POST, &taken, ":done").await;
        assert_eq!(done.json(), json!({"item": first, "queue": "q"}));
        let again = world.request_with_grant(M::POST, &taken, ":done").await;
        again.assert_problem(409, "not-held", None);
        let next = world.take("").await;
        assert_ne!(next.json()["item"]["item"], *first);
        assert_eq!(
            world.request_with_grant(M::DELETE, &next, "").await.status,
            200
        );
        assert_eq!(
            world.items("", "attempts").await,
            json!([0]),
            "a release is no attempt"
        );
    });
}

#[test]
fn a_worker_that_loses_its_connection_has_failed_its_attempt() {
    test(async {
        let world = World::real().await;
        world.push("attempts=1&data=deadly").await;
        world.push("data=harmless").await;
        let mut stream = Stream::connect(serve_at_free_port(&world).await)
            .await
            .expect("it listens");
        send_text(
            &mut stream,
            &format!("POST {TAKE}?ttl=connection HTTP/1.1\r\nHost: x\r\n\r\n"),
        )
        .await;
        read_until(&mut stream, |text| text.ends_with(FIRST_HEARTBEAT)).await;
        drop(stream);
        assert_eq!(data(&world.take("wait=20s").await), "harmless");
        assert_eq!(world.items("state=failed", "data").await, json!(["deadly"]));
        let causes = world.items("state=failed", "last_failure").await;
        assert_eq!(causes[0]["reason"], "the worker's connection ended");
    });
}

#[test]
fn a_failed_item_names_its_worker_and_the_cause() {
    test(async {
        let world = World::real().await;
        world.push("attempts=1").await;
        let taken = world.take("holder=ann").await;
        let report = ":fail?exit_status=3&reason=no+disk";
        assert_eq!(
            world
                .request_with_grant(M::POST, &taken, report)
                .await
                .status,
            200
        );
        let cause = json!({"worker": "ann", "exit_status": 3, "reason": "no disk"});
        assert_eq!(world.items("", "last_failure").await, json!([cause]));
    });
}

#[test]
fn a_long_reason_or_an_unusual_exit_status_ends_the_attempt() {
    test(async {
        let world = World::real().await;
        let reason = "%C3%A9".repeat(200);
        for status in ["-9", "3221225477"] {
            world.push("attempts=1").await;
            let taken = world.take("holder=ann").await;
            let report = format!(":fail?exit_status={status}&reason={reason}");
            let got = world.request_with_grant(M::POST, &taken, &report).await;
            assert_eq!(got.status, 200, "{}", got.text);
        }
        let cause = |status: i32| json!({"worker": "ann", "exit_status": status, "reason": "é".repeat(127)});
        let causes = json!([cause(-9), cause(-1_073_741_819)]);
        assert_eq!(world.items("", "last_failure").await, causes);
    });
}

#[test]
fn lists_and_events_have_a_claim_that_waits_for_a_limit() {
    test(async {
        let world = World::real().await;
        world.put_limit("per-repo", "group=repo&max=1").await;
        let claim = |holder| format!("/v1/locks?limits=repo=%22web%22&holder={holder}");
        world.request(M::POST, &claim("ann"), &[], "").await;
        let waits = claim("bob&wait=1m&async=true");
        world
            .request(M::POST, &waits, &["idempotency-key: bob"], "")
            .await;
        for view in [
            "/v1/locks?reserved=true",
            "/v1/tickets",
            "/v1/events?reserved=true",
        ] {
            let text = world.request(M::GET, view, &[], "").await.text;
            assert!(text.contains("ann") && text.contains("bob"), "{text}");
        }
        let limits = world.paged("/v1/tickets?", "tickets", "limit").await;
        let full = json!({"name": "per-repo", "pairs": r#"{repo="web"}"#, "max": 1, "used": 1});
        assert_eq!(limits, json!([full]));
    });
}

#[test]
fn a_restarted_worker_finds_the_address_of_its_item_in_its_session() {
    test(async {
        let world = World::real().await;
        let pairs = r#"{"identifier":{"host":{"type":"string","value":"a"}}}"#;
        let session = world.send_body(M::POST, "/v1/sessions", pairs).await;
        assert_eq!(session.str("identifier"), r#"{host="a"}"#);
        let secret = format!("lock-session: {}", session.str("secret"));
        let (by, take) = ([secret.as_str()], format!("{TAKE}?seq=1"));
        world.push("").await;
        let taken = world.request(M::POST, &take, &by, "").await;
        let address = format!("/v1/sessions/{}", session.str("session"));
        let view = world.request(M::GET, &address, &by, "").await.json();
        assert_eq!(view["grants"][0]["location"], *taken.str("location"));
    });
}

#[test]
fn a_failed_item_is_listed_retried_and_dropped() {
    test(async {
        let world = World::real().await;
        let item = format!("{ITEMS}/{}", world.push("attempts=1").await.str("item"));
        let retry = format!("{item}:retry");
        let taken = world.take("").await;
        world
            .post(&retry)
            .await
            .assert_problem(409, "item-taken", None);
        let failed = world.request_with_grant(M::POST, &taken, ":fail").await;
        assert_eq!(
            (failed.status.as_u16(), &failed.json()["retry_ms"]),
            (200, &Value::Null)
        );
        assert_eq!(world.items("state=Failed", "attempts").await, json!([1]));
        let queue = &world.get("/v1/queues").await.json()["queues"][0];
        assert_eq!((&queue["failed"], &queue["depth"]), (&json!(1), &json!(0)));
        assert_eq!(world.post(&retry).await.status, 200);
        assert_eq!(world.items("", "state").await, json!(["waiting"]));
        let elsewhere = world.post(&retry.replace("/q/", "/other/")).await;
        elsewhere.assert_problem(404, "no-such-item", None);
        assert_eq!(world.send_body(M::DELETE, &item, "").await.status, 200);
        assert_eq!(world.get("/v1/queues").await.json(), json!({"queues": []}));

        let token = format!(
            "lock-token: {}",
            world.post("/v1/locks/a").await.str("token")
        );
        let plain = world
            .request(M::POST, "/v1/locks/a:done", &[&token], "")
            .await;
        plain.assert_problem(404, "no-such-item", None);
    });
}

#[test]
fn items_are_retried_and_dropped_by_selector_page_by_page() {
    test(async {
        let world = World::real().await;
        let mut failed = Vec::new();
        for channel in ["to=ann,n=1", "to=bob,n=2", "to=ann,n=3"] {
            let pushed = world.push(&format!("channel={channel}&attempts=1")).await;
            failed.push(pushed.str("item"));
            world
                .request_with_grant(M::POST, &world.take("").await, ":fail")
                .await;
        }
        let retry = "/v1/queues/q:retry?selector=to=ann&limit=1";
        let forecast = world.post(&format!("{retry}&explain=True")).await;
        assert!(forecast.json()["would"].is_string(), "{}", forecast.text);
        let first = world.post(retry).await;
        assert_eq!(first.json()["items"], json!([failed[0]]));
        let next = format!("{retry}&cursor={}", first.str("cursor"));
        let last = json!({"items": [failed[2]], "queue": "q"});
        assert_eq!(world.post(&next).await.json(), last);
        let states = json!(["waiting", "failed", "waiting"]);
        assert_eq!(world.items("", "state").await, states);

        let unqualified = world.post("/v1/queues/q:drop").await;
        unqualified.assert_problem(400, "missing", Some("selector"));
        assert_eq!(world.take("").await.json()["item"]["item"], failed[0]);
        let dropped = world.post("/v1/queues/q:drop?selector=to=ann").await;
        assert_eq!(dropped.json(), last);
        let dropped = world.post("/v1/queues/q:drop?state=failed").await;
        assert_eq!(dropped.json()["items"], json!([failed[1]]));
        assert_eq!(world.items("", "state").await, json!(["taken"]));
    });
}

#[test]
fn the_settings_of_a_push_take_effect() {
    test(async {
        let world = World::real().await;
        world.push("channel=n=1u8&data=low").await;
        world
            .push("channel=n=2u8&data=high&priority=9&attempts=none")
            .await;
        world
            .push(r#"{"channel":"n=3u8","delay":"1h","attempts":null}"#)
            .await;
        assert_eq!(world.items("", "attempts_max").await, json!([10, null, 10]));
        let high = world.take("order=priority").await;
        assert_eq!(data(&high), "high");
        world
            .take("selector=n>1u8")
            .await
            .assert_problem(404, "no-item", None);
        assert_eq!(data(&world.take("order=round_robin").await), "low");
        let sorted = world.items("sort=-n&selector=n%3E1u8", "channel").await;
        assert_eq!(sorted, json!(["{n=3u8}", "{n=2u8}"]));
        assert!(
            world
                .push("delay=30")
                .await
                .text
                .contains("`delay` has no unit")
        );
    });
}

#[test]
fn an_item_is_retried_at_the_front_or_the_back_of_its_channel() {
    test(async {
        for (retry, next) in [("front", "1"), ("back", "2")] {
            let world = World::real().await;
            world.push(&format!("data=1&retry={retry}")).await;
            world.push("data=2").await;
            let failed = world
                .request_with_grant(M::POST, &world.take("").await, ":fail")
                .await;
            assert_eq!(failed.json()["retry_ms"], 1000);
            assert_eq!(data(&world.take("wait=60s").await), next);
        }
    });
}

#[test]
fn a_worker_gets_a_tainted_channel_only_if_it_tolerates_that() {
    test(async {
        let world = World::real().await;
        world.push("channel=n=1u8&data=x").await;
        let channel = "/v1/locks/%7B_queue=%22q%22,n=1u8%7D:write";
        let written = world.send_body(M::POST, channel, r#"taints={broken="fan"}"#);
        assert_eq!(written.await.status, 200);
        world.take("").await.assert_problem(404, "no-item", None);
        assert_eq!(data(&world.take(r#"tolerates={broken="fan"}"#).await), "x");
    });
}

#[test]
fn the_largest_item_fits_in_every_encoding() {
    test(async {
        let world = World::real().await;
        let all = |one: &str| one.repeat(ITEM_BYTES_MAX);
        for (body, member, expected) in [
            (format!("data={}", all("%0A")), "data", all("\n")),
            (
                json!({"data": all("\u{1}")}).to_string(),
                "data",
                all("\u{1}"),
            ),
            (format!("data_hex={}", all("FF")), "data_hex", all("ff")),
            ("data_hex=68%0A69%0A".to_owned(), "data", "hi".to_owned()),
            (String::new(), "data", String::new()),
        ] {
            assert_eq!(world.push(&body).await.status, 200);
            let taken = world.take("").await;
            assert!(taken.json()["item"][member] == *expected, "{member}");
            world.request_with_grant(M::POST, &taken, ":done").await;
        }
        for (field, one) in [("data", "x"), ("data_hex", "ff")] {
            let got = world.push(&format!("{field}={}{one}", all(one))).await;
            got.assert_problem(400, "bad-value", Some(field));
        }
        let huge = world.push(&"x".repeat((128 << 10) + 1)).await;
        huge.assert_problem(413, "too-long", Some("body"));
    });
}

#[test]
fn a_slip_about_queues_is_named() {
    test(async {
        let world = World::real().await;
        for (address, body, field) in [
            (ITEMS, "channel=cart", "channel"),
            (ITEMS, r#"channel=_queue="other""#, "channel"),
            (ITEMS, r#"{"data_hex":{"a":1}}"#, "data_hex"),
            (ITEMS, "data_hex=f", "data_hex"),
            (ITEMS, "data=a&data_hex=ff", "data_hex"),
            (ITEMS, "attempts=0", "attempts"),
            (ITEMS, "priority=10", "priority"),
            (ITEMS, "retry=true", "retry"),
            (ITEMS, "delay=366d", "delay"),
            (TAKE, "order=newest", "order"),
            (TAKE, "selector=size>5GB", "selector"),
            ("/v1/queues/a%20b/items", "", "queue"),
            ("/v1/queues/a%20b:take", "", "queue"),
            ("/v1/queues/q/items/x:retry", "", "item"),
        ] {
            let got = world.send_body(M::POST, address, body).await;
            got.assert_problem(400, "bad-value", Some(field));
        }
        let channel = world.post("/v1/locks/%7B_queue=%22q%22%7D").await;
        channel.assert_problem(400, "invalid", None);
    });
}

#[test]
fn retries_with_a_key_push_take_and_end_an_item_once() {
    test(async {
        let world = World::real().await;
        let keyed = async |address: &str, key: &str, token: &[&str]| {
            let key = format!("idempotency-key: {key}");
            let headers = [&[&*key], token].concat();
            world.request(M::POST, address, &headers, "").await
        };
        let take = format!("{TAKE}?wait=1m&async=true");
        assert_eq!(keyed(&take, "take", &[]).await.status, 202);
        let push = format!("{ITEMS}?data=x");
        let pushed = keyed(&push, "push", &[]).await.json();
        assert_eq!(keyed(&push, "push", &[]).await.json(), pushed);
        let taken = keyed(&take, "take", &[]).await;
        assert_eq!(data(&taken), "x");
        assert_eq!(data(&keyed(&take, "take", &[]).await), "x");
        let token = format!("lock-token: {}", taken.str("token"));
        for _ in 0..2 {
            let done = keyed(&(taken.str("location") + ":done"), "done", &[&token]).await;
            assert_eq!(done.json()["item"], pushed["item"], "{}", done.text);
        }
        assert_eq!(world.items("", "item").await, json!([]));
    });
}

#[test]
fn a_session_works_on_items_and_gives_them_back_when_it_closes() {
    test(async {
        let world = World::real().await;
        world.push("data=1").await;
        world.push("data=2").await;
        let session = world.post("/v1/sessions").await;
        let secret = format!("lock-session: {}", session.str("secret"));
        let take = async |seq: u8| {
            let address = format!("{TAKE}?seq={seq}");
            world.request(M::POST, &address, &[&secret], "").await
        };
        let taken = take(1).await;
        let done = taken.str("location") + ":done?seq=2";
        let token = format!("lock-token: {}", taken.str("token"));
        assert_eq!(
            world
                .request(M::POST, &done, &[&secret, &token], "")
                .await
                .status,
            200
        );
        assert_eq!(data(&take(3).await), "2");
        let close = format!("/v1/sessions/{}", session.str("session"));
        world.request(M::DELETE, &close, &[&secret], "").await;
        assert_eq!(data(&world.take("").await), "2");
    });
}

#[test]
fn a_worker_that_hangs_up_leaves_the_item_to_the_next() {
    test(async {
        let world = Arc::new(World::real().await);
        let address = serve_at_free_port(&world).await;
        let mut stream = Stream::connect(address).await.expect("it listens");
        let waits = format!("POST {TAKE}?wait=60s HTTP/1.1\r\nHost: x\r\n\r\n");
        send_text(&mut stream, &waits).await;
        world.wait_for_queue(WORKERS, 1).await;
        let there = Arc::clone(&world);
        let next = spawn(async move { there.take("wait=60s").await });
        world.wait_for_queue(WORKERS, 2).await;
        drop(stream);
        world.wait_for_queue(WORKERS, 1).await;
        world.push("data=x").await;
        assert_eq!(data(&next.await.expect("it does not panic")), "x");
    });
}

#[test]
fn a_rule_with_pairs_gives_a_user_one_queue() {
    test(async {
        let world = World::real().await;
        let user = r#"user=w&right=lock {_queue="q", *}"#;
        let key = world
            .send_body(M::POST, "/v1/users", user)
            .await
            .str("api_key");
        let key = format!("authorization: Bearer {key}");
        let send = async |method, address: &str| world.request(method, address, &[&key], "").await;
        let me = send(M::GET, "/v1/me").await.json();
        assert_eq!(me["rights"][0]["locks"], r#"{_queue="q", *}"#);
        assert_eq!(world.post("/v1/queues/other/items").await.status, 200);
        assert_eq!(
            send(M::POST, &format!("{ITEMS}?channel=n=1u8&data=x"))
                .await
                .status,
            200
        );
        assert_eq!(data(&send(M::POST, TAKE).await), "x");
        for address in ["/v1/queues/other/items", "/v1/queues/other:take"] {
            send(M::POST, address)
                .await
                .assert_problem(403, "forbidden", None);
        }
        let seen = send(M::GET, "/v1/queues").await.json();
        assert_eq!(seen["queues"].as_array().map(Vec::len), Some(1), "{seen}");
        assert_eq!(send(M::GET, "/v1/queues/q").await.json()["taken"], 1);
        let hidden = send(M::GET, "/v1/queues/other").await;
        hidden.assert_problem(404, "not-found", None);
        assert_eq!(hidden.text, send(M::GET, "/v1/queues/absent").await.text);
        let all = world.paged("/v1/queues?", "queues", "queue").await;
        assert_eq!(all, json!(["other", "q"]));
    });
}

#[test]
fn reserved_names_are_locked_and_listed_only_on_request() {
    test(async {
        let world = World::real().await;
        let body = r#"{"key_values":{"_own":{"type":"u8","value":1}}}"#;
        let held = world.send_body(M::POST, "/v1/locks", body).await;
        assert_eq!(held.str("lock"), "{_own=1u8}");
        assert_eq!(world.paged("/v1/locks?", "locks", "lock").await, json!([]));
        let listed = world.paged("/v1/locks?selector=_own=any", "locks", "lock");
        assert_eq!(listed.await, json!(["{_own=1u8}"]));
    });
}

#[test]
fn one_queue_is_shown_by_its_name() {
    test(async {
        let world = World::real().await;
        for name in ["7", "7.a", "7.a", "any"] {
            world.post(&format!("/v1/queues/{name}/items")).await;
        }
        for (name, depth) in [("7", 1), ("7.a", 2), ("any", 1)] {
            let queue = world.get(&format!("/v1/queues/{name}")).await.json();
            assert_eq!(queue["queue"], name);
            assert_eq!(queue["depth"], depth);
        }
        let invalid = world.get("/v1/queues/a%22").await;
        invalid.assert_problem(400, "bad-value", Some("queue"));
    });
}
