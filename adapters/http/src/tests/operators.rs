//! Operations of operators on other clients' locks and sessions.

use super::test_server::{World, test};
use bytes::Bytes;
use http::Method;
use tenure_core::base::ids::{SessionId, TraceId, ZoneId};
use tenure_core::config::Principal;
use tenure_core::node::input::{ClientRequest, Request, RequestTiming};
use tenure_core::node::output::Reply;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::RetryIdentity;

/// Opens a session like a native client.
async fn session(world: &World) -> SessionId {
    let request = Request {
        zone: ZoneId::new(0),
        principal: Principal::Local,
        on_behalf_of: None,
        client: RetryIdentity::None,
        trace: TraceId::default(),
        from: None,
        claimant: None,
        timing: RequestTiming::default(),
        body: ClientRequest::OpenSession {
            ttl_ms: 20_000,
            identifier: Bytes::from_static(b"host-7"),
            threads: true,
            grace_ms: None,
        },
    };
    let mut call = world.gateway.send_to_node(request).expect("there is room");
    match call.next_reply().await.expect("the node answers") {
        Reply::Decided {
            answer: Answer::SessionOpened { session, .. },
            ..
        } => session,
        reply => panic!("{reply:?}"),
    }
}

#[test]
fn a_session_is_ended_by_its_name() {
    test(async {
        let world = World::real().await;
        let id = session(&world).await.to_hex();
        let kill = format!("/v1/sessions/{id}:kill?hard=true&reason=it%20hangs");
        let got = world.post(&kill).await;
        assert_eq!(got.status, 200, "{}", got.text);
        let body = got.json();
        assert_eq!(
            (&body["session"], &body["identifier"], &body["hard"]),
            (&id.into(), &"host-7".into(), &true.into())
        );
        assert!(body["remaining_ms"].as_u64().expect("a number") <= 20_000);
        let again = world.post(&kill).await;
        again.assert_problem(404, "no-such-session", None);
    });
}

/// A holder that renews its revoked lock learns until when it has the lock.
#[test]
fn a_lock_is_asked_back() {
    test(async {
        let world = World::real().await;
        let got = world.post("/v1/locks/a?ttl=5s").await.json();
        let token = got["token"].as_str().expect("it is granted").to_owned();
        let fence = &got["fence"];
        let revoke = format!("/v1/locks/a:revoke?fence={fence}&after=20s&reason=x");
        let got = world.post(&revoke).await;
        assert_eq!(got.status, 200, "{}", got.text);
        let body = got.json();
        assert_eq!((&body["fence"], &body["hard"]), (fence, &false.into()));
        let renewed = world
            .request(
                Method::PATCH,
                "/v1/locks/a",
                &[&format!("Lock-Token: {token}")],
                "",
            )
            .await;
        let body = renewed.json();
        let left = body["revoked_ms"].as_u64().expect("a number");
        assert!((15_000..=20_000).contains(&left), "{left}");
        assert_eq!(body["ttl_ms"], 5_000);
        let hard = world.post(&format!("{revoke}&hard=true")).await;
        hard.assert_problem(400, "unknown-field", Some("hard"));
    });
}

#[test]
fn an_operator_is_told_what_is_wrong_with_a_request() {
    test(async {
        let world = World::real().await;
        let id = session(&world).await.to_hex();
        let post = async |path: String| world.post(&path).await;
        let query = "hard=true&reason=x";
        for (path, status, code, field) in [
            (format!("{id}:kill?reason=x"), 400, "missing", Some("hard")),
            (
                format!("{id}:kill?hard=true"),
                400,
                "missing",
                Some("reason"),
            ),
            (format!("7:kill?{query}"), 400, "bad-value", Some("session")),
            (
                format!("{id}:kill?{query}&fence=7"),
                400,
                "unknown-field",
                Some("fence"),
            ),
            (format!("{id}?{query}"), 405, "method-not-allowed", None),
        ] {
            let got = post(format!("/v1/sessions/{path}")).await;
            got.assert_problem(status, code, field);
        }
        let got = post(format!("/v1/sessions/{id}:kill?{query}")).await;
        assert_eq!(got.status, 200, "it lives on until then: {}", got.text);
    });
}

#[test]
fn a_lock_taken_from_a_holder_with_a_lock_delay_is_free_later() {
    test(async {
        let world = World::real().await;
        let grant = world
            .post("/v1/locks/a?holder=alice&lock_delay=30s&mode=shared")
            .await;
        let fence = &grant.json()["fence"];
        let force = format!("/v1/locks/a:force-unlock?fence={fence}&hard=true&reason=x");
        assert_eq!(world.post(&force).await.status, 200);
        let view = world.get("/v1/locks/a").await.json();
        let lost = &view["lost"][0];
        assert_eq!((&view["state"], &lost["fence"]), (&"delayed".into(), fence));
        assert_eq!(view["holders"].as_array().map(Vec::len), Some(0));
        let refused = world.post("/v1/locks/a").await;
        refused.assert_problem(423, "held", None);
        let by = &refused.json()["holders"][0];
        assert_eq!((&by["holder"], &by["fence"]), (&"alice".into(), fence));
        let left = by["lock_delay_remaining_ms"].as_u64();
        assert!(left.is_some_and(|left| (1..=30_000).contains(&left)));
        let beside = world.post("/v1/locks/a?mode=shared").await;
        assert_eq!(beside.status, 200, "{}", beside.text);
        let too_long = world.post("/v1/locks/b?lock_delay=61s").await;
        too_long.assert_problem(400, "bad-value", Some("lock_delay"));
    });
}

/// Two claims are listed, page by page.
async fn assert_listed(world: &World, names: [&str; 2]) {
    let page = world.get("/v1/tickets?limit=1").await.json();
    let next = page["cursor"].as_str().expect("there is more");
    let rest = world
        .get(&format!("/v1/tickets?cursor={next}"))
        .await
        .json();
    for (page, name) in [&page, &rest].into_iter().zip(names) {
        assert_eq!(page["tickets"][0]["holder"], name, "{page}");
        assert_eq!(page["tickets"][0]["locks"][0], "a");
        assert_eq!(page["tickets"].as_array().map(Vec::len), Some(1));
    }
    assert_eq!(page["tickets"][0]["position"], 2);
    assert_eq!(rest.get("cursor"), None);
}

/// Urgent claims come before others, and a holder that converts can come before both.
#[test]
fn the_queue_shows_the_order_of_its_waiters() {
    test(async {
        let world = World::real().await;
        let held = world.post("/v1/locks/a?holder=ann").await;
        let waits = |name: &str, priority: &str| {
            format!("/v1/locks/a?holder={name}&wait=60s&async=true{priority}")
        };
        for (name, priority) in [("bob", ""), ("carol", "&priority=2")] {
            let key = format!("Idempotency-Key: {name}");
            let target = waits(name, priority);
            let got = world.request(Method::POST, &target, &[&key], "").await;
            assert_eq!(got.json()["position"], 1, "{}", got.text);
        }
        assert_listed(&world, ["bob", "carol"]).await;
        let seen = world
            .request(Method::GET, "/v1/locks/a", &[], "")
            .await
            .json();
        let waiters = seen["waiters"].as_array().expect("a list");
        let names: Vec<_> = waiters.iter().map(|one| &one["holder"]).collect();
        assert_eq!(names, ["carol", "bob"]);
        assert_eq!(waiters[0]["priority"], 2);
        let url = format!(
            "/v1/tickets/{}",
            waiters[1]["ticket"].as_str().expect("it has one")
        );
        let seen = world.get(&url).await.json();
        assert_eq!(
            (&seen["position"], &seen["ahead"][0]["holder"]),
            (&2.into(), &"carol".into())
        );
        let token = format!("Lock-Token: {}", held.str("token"));
        let hand = |to: &str| format!("/v1/locks/a:transfer?to={to}");
        let to = waiters[1]["ticket"].as_str().expect("the waiter has one");
        for (to, status, code, field) in [
            ("7", 404, "no-such-ticket", None),
            ("x", 400, "bad-value", Some("to")),
        ] {
            let got = world.request(Method::POST, &hand(to), &[&token], "").await;
            got.assert_problem(status, code, field);
        }
        let got = world.request(Method::POST, &hand(to), &[&token], "").await;
        assert_eq!(got.json()["to"], to, "{}", got.text);
        let bob = waits("bob", "").replace("&async=true", "");
        let key = ["Idempotency-Key: bob"];
        let got = world.request(Method::POST, &bob, &key, "").await;
        assert_eq!(got.json()["holder"], "bob", "{}", got.text);
        world
            .get(&url)
            .await
            .assert_problem(404, "no-such-ticket", None);
        let url = format!(
            "/v1/tickets/{}",
            waiters[0]["ticket"].as_str().expect("it has one")
        );
        for status in [200, 404] {
            let got = world.request(Method::DELETE, &url, &[], "").await;
            assert_eq!(got.status, status, "{}", got.text);
        }
        world
            .get("/v1/tickets/x")
            .await
            .assert_problem(400, "bad-value", Some("ticket"));
        let refused = world.post("/v1/locks/b?priority=10").await;
        refused.assert_problem(400, "bad-value", Some("priority"));
    });
}

/// The state of a lock has an `ETag`, with which an operator takes exactly that grant.
#[test]
fn the_tag_of_a_lock_is_the_fence_of_its_holder() {
    test(async {
        let world = World::real().await;
        let fence = world.post("/v1/locks/a?mode=shared").await.json()["fence"].to_string();
        let seen = world.get("/v1/locks/a").await;
        let tag = seen.header("etag").to_owned();
        assert_eq!(tag, format!("\"{fence}\""));

        assert_eq!(world.post("/v1/locks/a?mode=shared").await.status, 200);
        let two = world.get("/v1/locks/a").await;
        assert!(!two.headers.contains_key("etag"), "whose would it be?");

        let condition = format!("If-Match: {tag}");
        let force = "/v1/locks/a:force-unlock?hard=true&reason=test";
        let taken = world.request(Method::POST, force, &[&condition], "").await;
        assert_eq!(taken.json()["fence"].to_string(), fence);
        let again = world.request(Method::POST, force, &[&condition], "").await;
        again.assert_problem(412, "fence-changed", None);
        let free = world.get("/v1/locks/b").await;
        assert!(!free.headers.contains_key("etag"), "it is free");
    });
}

#[test]
fn what_ends_with_a_lock_is_told() {
    test(async {
        let world = World::real().await;
        let all = r#"{"all":[{"lock":"part/a"},{"lock":"part/b"},{"lock":"part/c"}]}"#;
        let head = ["content-type: application/json"];
        let got = world.request(Method::POST, "/v1/locks", &head, all).await;
        assert_eq!(got.status, 200, "{}", got.text);
        let fence = got.json()["fence"].to_string();
        let others = serde_json::json!(["part/a", "part/c"]);
        let view = world.get("/v1/locks/part%2Fb").await.json();
        assert_eq!(view["holders"][0]["others"], others);
        let forced = format!("/v1/locks/part%2Fb:force-unlock?hard=true&reason=late&fence={fence}");
        let forced = world.post(&forced).await.json();
        assert_eq!(forced["others"], others, "{forced}");
    });
}
