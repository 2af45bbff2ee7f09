//! Every exceeded limit and every invalid field gets an error that names the field.

use super::test_server::{World, test};
use http::Method as M;
use std::sync::Arc;
use std::time::Duration;
use tenure_core::base::ids::{Slot, TicketId};
use tenure_core::node::output::{Failure, Reply};
use tenure_core::protocol::answer::Answer;
use tenure_rt::{clock, spawn, yield_now};

const JSON: &str = "content-type: application/json";
const FORM: &str = "content-type: application/x-www-form-urlencoded";

#[test]
fn a_field_that_can_not_be_used_is_named() {
    let long = "x".repeat(129);
    let long_holder = format!("/v1/locks/a?holder={long}");
    let cases: &[(&str, &str, &str)] = &[
        ("/v1/locks/a?ttl=banana", "bad-value", "ttl"),
        ("/v1/locks/a?ttl=", "bad-value", "ttl"),
        ("/v1/locks/a?ttl=499ms", "bad-value", "ttl"),
        ("/v1/locks/a?ttl=31d", "bad-value", "ttl"),
        ("/v1/locks/a?wait=soon", "bad-value", "wait"),
        ("/v1/locks/a?wait=31d", "bad-value", "wait"),
        ("/v1/locks/a?wait=none", "bad-value", "wait"),
        ("/v1/locks/a?mode=open", "bad-value", "mode"),
        ("/v1/locks/a?async=maybe", "bad-value", "async"),
        ("/v1/locks/a?ttl=1m&ttl=2m", "bad-value", "ttl"),
        (&long_holder, "bad-value", "holder"),
        ("/v1/locks/a?holder=%ff", "bad-value", "query"),
        ("/v1/locks/a?hodler=alice", "unknown-field", "hodler"),
        ("/v1/locks/a?token=1.ab", "unknown-field", "token"),
        ("/v1/locks/%ff", "bad-value", "path"),
        ("/v1/locks/%7Ba=%7D", "bad-value", "path"),
        ("/v1/locks/", "bad-value", "path"),
        ("/v1/locks?key_values=a", "bad-value", "key_values"),
    ];
    test(async move {
        let world = World::real().await;
        for (address, code, field) in cases {
            let got = world.post(address).await;
            got.assert_problem(400, code, Some(field));
        }
        let free = world.get("/v1/locks/a").await.json();
        assert_eq!(free["state"], "free", "nothing changed");
    });
}

#[test]
fn a_list_knows_its_bounds() {
    test(async {
        let world = World::real().await;
        for (address, field) in [
            ("/v1/locks?limit=0", "limit"),
            ("/v1/locks?limit=1001", "limit"),
            ("/v1/locks?limit=all", "limit"),
            ("/v1/locks?cursor=xyz", "cursor"),
            ("/v1/locks?cursor=ab", "cursor"),
        ] {
            world
                .get(address)
                .await
                .assert_problem(400, "bad-value", Some(field));
        }
        let got = world.get("/v1/locks?after=a").await;
        got.assert_problem(400, "unknown-field", Some("after"));
        let got = world.get("/v1/locks/a?wait=1s").await;
        got.assert_problem(400, "unknown-field", Some("wait"));
    });
}

#[test]
fn a_name_of_two_kilobytes_is_refused() {
    test(async {
        let world = World::real().await;
        let address = format!("/v1/locks/{}", "n".repeat(2048));
        for method in [M::GET, M::POST, M::PATCH, M::DELETE] {
            let got = world.request(method, &address, &[], "").await;
            got.assert_problem(400, "bad-value", Some("path"));
            assert!(
                got.text.contains("2048 bytes; the maximum is 1024"),
                "{}",
                got.text
            );
        }
        let longest = format!("/v1/locks/{}", "n".repeat(1024));
        assert_eq!(world.post(&longest).await.status, 200);
    });
}

/// The type of a body, the body, and the invalid field in it.
const SLIPS: &[(&str, &str, &str)] = &[
    (JSON, r#"{"holder":"a","holder":"b"}"#, "holder"),
    (JSON, r#"{"ttl":[]}"#, "ttl"),
    (JSON, r#"{"ttl":1.5}"#, "ttl"),
    (JSON, r#"{"ttl":{"s":5}}"#, "ttl"),
    (JSON, r#"{"holder":"#, "body"),
    (JSON, "[]", "body"),
    (JSON, r#"{"holder":"a"} x"#, "body"),
    (FORM, "holder=%ff", "body"),
    (JSON, r#"{"key_values":[]}"#, "key_values"),
    (JSON, r#"{"key_values":{}}"#, "key_values"),
    (JSON, r#"{"all":[]}"#, "all"),
    (JSON, r#"{"all":[{"lock":"a"}],"overlap":true}"#, "overlap"),
    (
        JSON,
        r#"{"any":"first","all":[{"lock":"a"}],"prefix":"b"}"#,
        "any",
    ),
    (
        JSON,
        r#"{"any":"first","key_values":{"a":{"type":"u8","value":1}}}"#,
        "any",
    ),
    (FORM, "any=last&prefix=a", "any"),
    (FORM, "any=first&labels=a=", "labels"),
    (JSON, r#"{"all":{"lock":"a"}}"#, "all"),
    (JSON, r#"{"all":["a"]}"#, "all"),
    (
        JSON,
        r#"{"all":[{"lock":"a"},{"lock":"a","mode":"shared"}]}"#,
        "all",
    ),
    (JSON, r#"{"all":[{"lock":"a","lock":"b"}]}"#, "all"),
    (JSON, r#"{"all":[{"lock":""}]}"#, "all.lock"),
    (JSON, r#"{"all":[{"lock":5}]}"#, "all.lock"),
    (JSON, r#"{"all":[{"lock":"a","mode":"some"}]}"#, "all.mode"),
    (JSON, r#"{"all":[{"lock":"a"}],"mode":"shared"}"#, "mode"),
    (
        JSON,
        r#"{"all":[{"lock":"a","permits":0,"capacity":1}]}"#,
        "all.permits",
    ),
    (JSON, r#"{"all":[{"lock":"a"}],"permits":1}"#, "mode"),
    (FORM, "mode=xx", "mode"),
    (FORM, "permits=0&capacity=1", "permits"),
    (FORM, "permits=1&capacity=1073741825", "capacity"),
    (FORM, "all=a", "all"),
    (
        JSON,
        r#"{"all":[{"lock":"a"}],"key_values":{"a":{"type":"u8","value":1}}}"#,
        "key_values",
    ),
    (
        JSON,
        r#"{"key_values":{"_path":{"type":"string","value":"x"}}}"#,
        "key_values",
    ),
    (
        JSON,
        r#"{"key_values":{"a":{"type":"u8","value":1},"a":{"type":"u8","value":1}}}"#,
        "key_values",
    ),
];

/// Values that are not valid for a typed pair.
const NO_VALUES: &[&str] = &[
    "[5]",
    r#"{"type":"u8","value":256}"#,
    r#"{"type":"u8","value":-1}"#,
    r#"{"type":"text","value":"x"}"#,
    r#"{"type":"bytes","value":"xyz"}"#,
    r#"{"type":"string","value":5}"#,
    r#"{"type":"string"}"#,
    r#"{"type":"string","value":"x","x":1}"#,
];

#[test]
fn a_slip_in_a_body_is_named() {
    test(async move {
        let world = World::real().await;
        for (kind, body, field) in SLIPS {
            let got = world.request(M::POST, "/v1/locks", &[kind], body).await;
            got.assert_problem(400, "bad-value", Some(field));
        }
        for value in NO_VALUES {
            let body = format!(r#"{{"key_values":{{"a":{value}}}}}"#);
            let got = world.request(M::POST, "/v1/locks", &[JSON], &body).await;
            got.assert_problem(400, "bad-value", Some("key_values.a"));
        }
        for (kind, body) in [(JSON, r#"{"hodler":"a"}"#), (FORM, "hodler=a")] {
            let got = world.request(M::POST, "/v1/locks/a", &[kind], body).await;
            got.assert_problem(400, "unknown-field", Some("hodler"));
        }
        let text = "content-type: text/plain";
        let got = world
            .request(M::POST, "/v1/locks/a", &[text], "holder=a")
            .await;
        got.assert_problem(415, "unsupported-media-type", Some("Content-Type"));
    });
}

#[test]
fn every_type_of_pair_is_read() {
    let types = [
        ("u8", "255", "255u8"),
        ("u16", "65535", "65535u16"),
        ("u32", "4294967295", "4294967295u32"),
        ("u64", "18446744073709551615", "18446744073709551615u64"),
        ("u64", "\"18446744073709551615\"", "18446744073709551615u64"),
        ("i8", "-128", "-128i8"),
        ("i16", "-32768", "-32768i16"),
        ("i32", "-2147483648", "-2147483648i32"),
        ("i64", "-9223372036854775808", "-9223372036854775808i64"),
        ("f32", "0.1", "0.1f32"),
        ("f64", "-1.5", "-1.5f64"),
        ("string", "\"x\\ny\"", "\"x\\u{a}y\""),
        ("bytes", "\"00ff\"", "0x00ff"),
    ];
    test(async move {
        let world = World::real().await;
        for (kind, value, text) in types {
            let body = format!(
                r#"{{"mode":"shared","key_values":{{"a":{{"type":"{kind}","value":{value}}}}}}}"#
            );
            let got = world.request(M::POST, "/v1/locks", &[JSON], &body).await;
            assert_eq!(got.status, 200, "{}", got.text);
            assert_eq!(got.str("lock"), format!("{{a={text}}}"));
        }
    });
}

#[test]
fn bodies_and_heads_have_bounds() {
    test(async {
        let world = World::real().await;
        let body = "x".repeat((64 << 10) + 1);
        let got = world.request(M::POST, "/v1/locks/a", &[FORM], &body).await;
        got.assert_problem(413, "too-long", Some("body"));
        let header = format!("x-filler: {}", "x".repeat(16 << 10));
        let got = world.request(M::POST, "/v1/locks/a", &[&header], "").await;
        got.assert_problem(431, "too-long", Some("head"));
        let address = format!("/v1/locks/a?holder={}", "x".repeat(16 << 10));
        world
            .post(&address)
            .await
            .assert_problem(414, "too-long", Some("address"));
    });
}

#[test]
fn a_key_of_a_caller_has_bounds() {
    test(async {
        let world = World::real().await;
        let bad = format!("idempotency-key: {}", "k".repeat(256));
        let empty = "idempotency-key: ";
        for header in [bad.as_str(), empty] {
            for method in [M::POST, M::DELETE, M::PATCH] {
                let token = format!("lock-token: 1.{}", "ab".repeat(32));
                let headers = [header, token.as_str()];
                let got = world.request(method, "/v1/locks/a", &headers, "").await;
                got.assert_problem(400, "bad-value", Some("Idempotency-Key"));
            }
        }
        let twice = ["idempotency-key: a", "idempotency-key: b"];
        let got = world.request(M::POST, "/v1/locks/a", &twice, "").await;
        got.assert_problem(400, "bad-value", Some("Idempotency-Key"));
        let longest = format!("idempotency-key: {}", "k".repeat(255));
        let got = world.request(M::POST, "/v1/locks/a", &[&longest], "").await;
        assert_eq!(got.status, 200);
    });
}

#[test]
fn methods_and_addresses_that_are_not_there_are_said_so() {
    test(async {
        let world = World::real().await;
        for (method, address, allow) in [
            (M::PUT, "/v1/locks/a", "POST, GET, HEAD, PATCH, DELETE"),
            (M::DELETE, "/v1/locks", "GET, HEAD, POST"),
            (M::GET, "/v1/locks/a:verify", "POST"),
            (M::DELETE, "/v1/members/1:replace", "POST"),
            (M::POST, "/v1/cluster", "GET, HEAD"),
            (M::POST, "/docs", "GET, HEAD"),
            (M::POST, "/healthz", "GET, HEAD"),
            (M::POST, "/readyz", "GET, HEAD"),
        ] {
            let got = world.request(method, address, &[], "").await;
            got.assert_problem(405, "method-not-allowed", None);
            assert_eq!(got.header("allow"), allow);
        }
        for address in ["/v1", "/v1/lock/a", "/v2/locks/a"] {
            world
                .get(address)
                .await
                .assert_problem(404, "not-found", None);
        }
    });
}

#[test]
fn where_the_log_says_nothing_the_outcome_is_told_as_it_is() {
    test(async {
        let failures = [
            (Failure::Busy, 429, "busy", "not_applied", true),
            (Failure::DiskFull, 503, "disk-full", "not_applied", true),
            (Failure::NoQuorum, 503, "no-quorum", "not_applied", true),
            (Failure::Unknown, 500, "outcome-unknown", "unknown", false),
        ];
        for (failure, status, code, outcome, has_retry) in failures {
            let world = World::scripted(vec![vec![Reply::Failed(failure)]]).await;
            let got = world.post("/v1/locks/a").await;
            got.assert_problem(status, code, None);
            assert_eq!(got.json()["outcome"], outcome);
            assert_eq!(got.headers.contains_key("retry-after"), has_retry);
            assert_eq!(got.json()["retry_after_ms"].is_number(), has_retry);
        }
    });
}

fn queued() -> Reply {
    Reply::Decided {
        answer: Answer::Queued {
            ticket: TicketId::new(77),
            position: 3,
        },
        token: None,
        item: None,
        slot: Slot::new(9),
        unheard: None,
    }
}

/// From then on the claim may depend on no server, so the log must know it.
#[test]
fn a_client_is_not_told_to_come_back_before_the_log_knows() {
    test(async {
        let world = World::scripted(vec![vec![queued()]]).await;
        let key = ["idempotency-key: k"];
        let pending = world.request(M::POST, "/v1/locks/a?wait=20s&async=true", &key, "");
        let got = clock::timeout(Duration::from_millis(200), pending).await;
        assert!(got.is_none(), "{got:?}");
    });
}

#[test]
fn the_timeout_of_a_take_leaves_time_for_its_search() {
    test(async {
        let world = World::scripted(vec![vec![queued()], vec![queued()]]).await;
        tenure_rt::select! { biased;
            take = world.post("/v1/queues/q:take?wait=1ms") => panic!("{take:?}"),
            claim = world.post("/v1/locks/a?wait=50ms") => assert_eq!(claim.status, 202),
        }
    });
}

#[test]
fn the_timeout_of_the_handler_reports_the_position_and_never_refuses() {
    test(async move {
        let world = World::scripted(vec![vec![queued()], vec![queued()]]).await;
        let got = world.post("/v1/locks/a?wait=20ms").await;
        let expected = "{\"ticket\":\"77\",\"position\":3,\"kept\":false}\n";
        assert_eq!((got.status.as_u16(), got.text.as_str()), (202, expected));
        assert_eq!(got.header("lock-index"), "9");
        let key = ["idempotency-key: k"];
        let got = world
            .request(M::POST, "/v1/locks/a?wait=20ms", &key, "")
            .await;
        assert_eq!(
            (got.status.as_u16(), &got.json()["kept"]),
            (202, &true.into())
        );
        assert_eq!(world.gateway.open_call_count(), 0);
    });
}

#[test]
fn a_server_that_stops_leaves_no_client_waiting() {
    test(async {
        let world = World::scripted(vec![Vec::new(), Vec::new()]).await;
        let world = Arc::new(world);
        let send = |method| {
            let world = Arc::clone(&world);
            spawn(async move { world.request(method, "/v1/locks/a", &[], "").await })
        };
        let (change, question) = (send(M::POST), send(M::GET));
        while world.gateway.open_call_count() < 2 {
            yield_now().await;
        }
        world.sender.stop().await;
        let change = change.await.expect("it runs");
        change.assert_problem(500, "outcome-unknown", None);
        let question = question.await.expect("it runs");
        question.assert_problem(503, "no-quorum", None);
        world
            .get("/healthz")
            .await
            .assert_problem(503, "no-quorum", None);
    });
}

#[test]
fn what_is_in_conflict_is_refused_and_not_passed_over() {
    test(async {
        let world = World::real().await;
        let headers = ["if-match: \"17\""];
        let written = world.request(M::POST, "/v1/locks/a:write?value=x", &headers, "");
        written
            .await
            .assert_problem(400, "bad-value", Some("If-Match"));
        let got = world.post("/v1/locks/a?overlap=true").await;
        got.assert_problem(400, "bad-value", Some("overlap"));
        let got = world.get("/v1/locks/a?explain=true").await;
        got.assert_problem(400, "unknown-field", Some("explain"));
        let got = world.post("/v1/locks/a?explain=maybe").await;
        got.assert_problem(400, "unknown-field", Some("explain"));
        let got = world.post("/v1/locks/a?explain=true&expires=0").await;
        assert_eq!(got.status, 400, "{}", got.text);
        let found = world.post("/v1/locks?any=first&prefix=a").await;
        assert_eq!(found.status, 404, "nothing is written: {}", found.text);
    });
}

/// If more locks match than a claim can name, those that are out of use are left out.
#[test]
fn a_search_finds_what_may_be_had() {
    test(async {
        let world = World::real().await;
        for number in 100..170 {
            let broken = "&taints=%7Bbroken=%22fan%22%7D";
            let taints = if number < 169 { broken } else { "" };
            let address = format!("/v1/locks/gpu/{number}:write?value=x{taints}");
            assert_eq!(world.post(&address).await.status, 200);
        }
        let found = world.post("/v1/locks?any=first&prefix=gpu/").await;
        assert_eq!(found.json()["lock"], "gpu/169");
        let found = world.post("/v1/locks?any=first&prefix=gpu/").await;
        assert_eq!(found.status, 423, "{}", found.text);
    });
}

/// The cursor of another list would skip entries that the client has not seen.
#[test]
fn a_cursor_is_good_for_its_own_list_alone() {
    test(async {
        let world = World::real().await;
        let made = world.request(M::PUT, "/v1/zones/b?locks=9", &[], "").await;
        assert_eq!(made.status, 200, "{}", made.text);
        for zone in ["", "zones/b/"] {
            for lock in ["a", "b", "c"] {
                let address = format!("/v1/{zone}locks/{lock}");
                assert_eq!(world.post(&address).await.status, 200);
            }
        }
        let page = world.get("/v1/locks?limit=1").await.json();
        let cursor = page["cursor"].as_str().expect("there is more");
        for other in [
            "zones/b/locks?",
            "locks?prefix=a&",
            "locks?sort=random(7)&",
            "tickets?",
        ] {
            let got = world.get(&format!("/v1/{other}cursor={cursor}")).await;
            got.assert_problem(400, "bad-value", Some("cursor"));
        }
        let address = format!("/v1/locks?cursor={cursor}&stale=true&limit=2");
        let rest = world.get(&address).await.json();
        assert_eq!(rest["locks"].as_array().map(Vec::len), Some(2), "{rest}");
    });
}

/// The last lock of a page may have another place in the order when the next page is read.
#[test]
fn pages_by_the_length_of_queues_skip_no_lock_while_these_change() {
    test(async {
        let world = World::real().await;
        let mut tickets = Vec::new();
        for (lock, waits) in [("a", 0), ("b", 1), ("c", 2)] {
            assert_eq!(world.post(&format!("/v1/locks/{lock}")).await.status, 200);
            for number in 0..waits {
                let key = format!("idempotency-key: {lock}{number}");
                let address = format!("/v1/locks/{lock}?wait=60s&async=true");
                let got = world.request(M::POST, &address, &[&key], "").await;
                assert_eq!(got.status, 202, "{}", got.text);
                tickets.push(got.json()["ticket"].as_str().map(str::to_owned));
            }
        }
        let (mut seen, mut cursor) = (Vec::new(), String::new());
        loop {
            let page = format!("/v1/locks?sort=waiting()&limit=1{cursor}");
            let page = world.get(&page).await.json();
            seen.push(page["locks"][0]["lock"].as_str().map(str::to_owned));
            let Some(next) = page["cursor"].as_str() else {
                break;
            };
            cursor = format!("&cursor={next}");
            for ticket in tickets.drain(..).skip(1).flatten() {
                let address = format!("/v1/tickets/{ticket}");
                let got = world.request(M::DELETE, &address, &[], "").await;
                assert_eq!(got.status, 200, "{}", got.text);
            }
        }
        // The one without waiters now comes once more, at its new place.
        let expected = ["c", "b", "a", "c"].map(|lock| Some(lock.to_owned()));
        assert_eq!(seen, expected);
    });
}
