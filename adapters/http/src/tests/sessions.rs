//! Sessions, and re-entrant locks.

use super::test_server::{TestResponse, World, test};
use http::Method as M;
use std::sync::Arc;
use tenure_rt::spawn;

const A: &str = "/v1/locks/a";

/// The client of a session, which stores only the secret.
struct Client {
    id: String,
    header: String,
}

impl Client {
    async fn open(world: &World, query: &str) -> Self {
        let got = world.post(&format!("/v1/sessions?{query}")).await;
        assert_eq!(got.status, 200, "{}", got.text);
        Self {
            id: got.str("session"),
            header: format!("lock-session: {}", got.str("secret")),
        }
    }

    async fn request(&self, world: &World, method: M, address: &str) -> TestResponse {
        world.request(method, address, &[&self.header], "").await
    }

    /// Sends a request to the address of the session.
    async fn request_on_session(&self, world: &World, method: M, verb: &str) -> TestResponse {
        let address = format!("/v1/sessions/{}{verb}", self.id);
        self.request(world, method, &address).await
    }

    /// Sends a request with the token of a grant.
    async fn request_with_token(
        &self,
        world: &World,
        token: &str,
        method: M,
        address: &str,
    ) -> TestResponse {
        let token = format!("lock-token: {token}");
        let headers = [self.header.as_str(), &token];
        world.request(method, address, &headers, "").await
    }
}

#[test]
fn a_lock_is_entered_again_and_left_as_often() {
    test(async {
        let world = World::real().await;
        let alice = Client::open(&world, "identifier=alice").await;
        let enter = async |seq: u32| {
            let address = format!("{A}?reentrant=true&seq={seq}");
            alice.request(&world, M::POST, &address).await
        };
        let first = enter(1).await;
        assert_eq!(first.str("holder"), "alice", "{}", first.text);
        assert_eq!(first.str("session"), alice.id);
        let second = enter(2).await;
        assert_eq!(second.str("token"), first.str("token"));
        assert_eq!(second.json()["entered"], 2);
        let retry = enter(2).await.json();
        assert_eq!(
            (&retry["entered"], &retry["replayed"]),
            (&2.into(), &true.into())
        );

        let token = first.str("token");
        let leave = async |query: &str| {
            let address = format!("{A}?{query}");
            alice
                .request_with_token(&world, &token, M::DELETE, &address)
                .await
        };
        leave("")
            .await
            .assert_problem(400, "invalid-command-body", None);
        for _ in 0..2 {
            let left = leave("seq=3").await.json();
            assert_eq!(
                (&left["entered"], &left["already"]),
                (&1.into(), &false.into())
            );
        }
        let held = world.post("/v1/locks/a?holder=bob").await;
        held.assert_problem(423, "held", None);
        enter(4).await;
        for _ in 0..2 {
            // A key is as good as a number.
            let headers = [
                &alice.header,
                &format!("lock-token: {token}"),
                "idempotency-key: x",
            ];
            let left = world.request(M::DELETE, A, &headers, "").await;
            assert_eq!(left.json()["entered"], 1, "{}", left.text);
        }
        let left = leave("seq=5").await.json();
        assert_eq!(left["entered"], serde_json::Value::Null);
        assert_eq!(world.get(A).await.json()["state"], "free");
    });
}

#[test]
fn all_entries_are_left_at_once() {
    test(async {
        let world = World::real().await;
        let alice = Client::open(&world, "").await;
        let mut token = String::new();
        for seq in 1..=3 {
            let address = format!("{A}?reentrant=true&seq={seq}&holder=h");
            token = alice.request(&world, M::POST, &address).await.str("token");
        }
        let address = format!("{A}?all_entries=true");
        let got = alice
            .request_with_token(&world, &token, M::DELETE, &address)
            .await;
        assert_eq!(got.status, 200, "{}", got.text);
        assert_eq!(world.get(A).await.json()["state"], "free");
    });
}

/// The next client in the queue gets the lock when no client keeps the session alive.
#[test]
fn the_locks_of_a_session_end_with_it() {
    test(async {
        let world = World::real().await;
        let alice = Client::open(&world, "ttl=4s").await;
        let got = alice.request(&world, M::POST, "/v1/locks/a?seq=1").await;
        assert_eq!(got.status, 200, "{}", got.text);
        assert_eq!(got.json()["ttl_ms"], serde_json::Value::Null);
        let renewed = alice
            .request_on_session(&world, M::POST, ":keepalive")
            .await;
        assert_eq!(renewed.json()["ttl_ms"], 4_000, "{}", renewed.text);
        let bob = world.post("/v1/locks/a?holder=bob&wait=20s").await;
        assert_eq!(bob.str("holder"), "bob");
        for (method, verb) in [(M::POST, ":keepalive"), (M::GET, ""), (M::DELETE, "")] {
            let got = alice.request_on_session(&world, method, verb).await;
            got.assert_problem(410, "session-gone", None);
        }
        let got = alice.request(&world, M::POST, "/v1/locks/b?seq=2").await;
        got.assert_problem(410, "session-gone", None);
    });
}

#[test]
fn closing_a_session_releases_all_of_its_locks() {
    test(async {
        let world = World::real().await;
        let alice = Client::open(&world, "").await;
        alice.request(&world, M::POST, "/v1/locks/a?seq=1").await;
        let lease = alice
            .request(&world, M::POST, "/v1/locks/b?seq=2&ttl=1m")
            .await;
        assert_eq!(lease.json()["session"], serde_json::Value::Null);
        let got = alice.request_on_session(&world, M::DELETE, "").await;
        assert_eq!(
            (got.status.as_u16(), got.str("session")),
            (200, alice.id.clone())
        );
        assert_eq!(world.get(A).await.json()["state"], "free");
        // A lock with its own timeout does not belong to the session, and needs its token for the
        // release.
        assert_eq!(world.get("/v1/locks/b").await.json()["state"], "held");
        let token = format!("lock-token: {}", lease.str("token"));
        let got = world.request(M::DELETE, "/v1/locks/b", &[&token], "").await;
        assert_eq!(got.status, 200, "{}", got.text);
        let again = alice.request_on_session(&world, M::DELETE, "").await;
        again.assert_problem(410, "session-gone", None);
    });
}

/// Any client with the secret can continue where the first one stopped.
#[test]
fn a_client_that_remembers_its_secret_finds_all_it_has() {
    test(async {
        let world = Arc::new(World::real().await);
        let other = world.post("/v1/locks/b?holder=bob").await.str("token");
        let alice = Client::open(&world, "identifier=alice&threads=true").await;
        let held = alice.request(&world, M::POST, "/v1/locks/a?seq=1").await;
        let waits = spawn({
            let (world, header) = (Arc::clone(&world), alice.header.clone());
            async move {
                let address = "/v1/locks/b?seq=2&done_through=0&wait=20s";
                world.request(M::POST, address, &[&header], "").await
            }
        });
        world.wait_for_queue("/v1/locks/b", 1).await;
        waits.abort();
        let got = alice.request_on_session(&world, M::GET, "").await;
        assert_eq!(got.header("cache-control"), "no-store");
        let body = got.json();
        assert_eq!(
            (&body["identifier"], &body["next_seq"]),
            (&"alice".into(), &3.into())
        );
        let grant = &body["grants"][0];
        assert_eq!(
            (&grant["token"], &grant["fence"]),
            (&held.json()["token"], &held.json()["fence"])
        );
        let ticket = &body["tickets"][0];
        assert_eq!(
            (&ticket["locks"][0], &ticket["position"]),
            (&"b".into(), &1.into())
        );

        let bobs = format!("lock-token: {other}");
        world.request(M::DELETE, "/v1/locks/b", &[&bobs], "").await;
        let body = alice.request_on_session(&world, M::GET, "").await.json();
        assert_eq!(body["tickets"].as_array().map(Vec::len), Some(0));
        let token = body["grants"][1]["token"].as_str().expect("it has it now");
        let again = "/v1/locks/b?seq=2&done_through=0&wait=20s";
        let retried = alice.request(&world, M::POST, again).await;
        assert_eq!(retried.str("token"), token);
        let got = alice
            .request_with_token(&world, token, M::DELETE, "/v1/locks/b?seq=3")
            .await;
        assert_eq!(got.status, 200, "{}", got.text);
    });
}

/// No other client can cancel the claim.
#[test]
fn a_session_leaves_a_queue() {
    test(async {
        let world = World::real().await;
        assert_eq!(world.post(A).await.status, 200);
        let alice = Client::open(&world, "").await;
        let address = format!("{A}?seq=1&wait=1h&async=true");
        let ticket = alice.request(&world, M::POST, &address).await.str("ticket");
        let leave = |more: &str| format!("/v1/tickets/{ticket}{more}");
        let got = world.request(M::DELETE, &leave(""), &[], "").await;
        got.assert_problem(404, "no-such-ticket", None);
        let got = alice.request(&world, M::DELETE, &leave("")).await;
        got.assert_problem(400, "missing", Some("seq"));
        let got = alice.request(&world, M::DELETE, &leave("?seq=2")).await;
        assert_eq!(got.status, 200, "{}", got.text);
        world.wait_for_queue(A, 0).await;
    });
}

#[test]
fn many_grants_have_pages() {
    test(async {
        let world = World::real().await;
        let alice = Client::open(&world, "ttl=1h").await;
        for seq in 1..=1001 {
            let address = format!("/v1/locks/{seq}?seq={seq}");
            assert_eq!(alice.request(&world, M::POST, &address).await.status, 200);
        }
        let first = alice.request_on_session(&world, M::GET, "").await.json();
        let next = format!(
            "?cursor={}",
            first["cursor"].as_str().expect("there is more")
        );
        let rest = alice.request_on_session(&world, M::GET, &next).await.json();
        assert_eq!(first["grants"].as_array().map(Vec::len), Some(1000));
        assert_eq!(rest["grants"].as_array().map(Vec::len), Some(1));
        let last = (&rest["grants"][0]["lock"], &rest["cursor"]);
        assert_eq!(last, (&"1001".into(), &serde_json::Value::Null));
        let bad = alice.request_on_session(&world, M::GET, "?cursor=x").await;
        bad.assert_problem(400, "bad-value", Some("cursor"));
    });
}

/// A claim on several locks, a claim on any of several, and one that waits without a connection.
#[test]
fn every_claim_can_be_a_sessions() {
    const JSON: &str = "content-type: application/json";
    test(async {
        let world = World::real().await;
        let alice = Client::open(&world, "threads=true").await;
        let take = async |body: &str| {
            let headers = [&alice.header, JSON];
            let got = world.request(M::POST, "/v1/locks", &headers, body).await;
            assert_eq!(got.str("session"), alice.id, "{}", got.text);
            got.str("lock")
        };
        let both = r#"{"all":[{"lock":"a"},{"lock":"b"}],"seq":1,"reentrant":true}"#;
        assert_eq!(
            (take(both).await, take(both).await),
            ("a".into(), "a".into())
        );
        let any = r#"{"any":"first","all":[{"lock":"b"},{"lock":"c"}],"seq":2}"#;
        assert_eq!(take(any).await, "c");
        let bob = world.post("/v1/locks/d?holder=bob").await.str("token");
        let wait = "/v1/locks/d?wait=20s&async=true&seq=3";
        let got = alice.request(&world, M::POST, wait).await;
        assert_eq!(
            (got.status.as_u16(), &got.json()["kept"]),
            (202, &true.into())
        );
        let token = format!("lock-token: {bob}");
        world.request(M::DELETE, "/v1/locks/d", &[&token], "").await;
        let got = alice.request(&world, M::POST, wait).await;
        assert_eq!(got.str("session"), alice.id, "{}", got.text);
    });
}

#[test]
fn only_its_client_speaks_in_a_session() {
    test(async {
        let world = World::real().await;
        let alice = Client::open(&world, "").await;
        let mallory = Client::open(&world, "").await;
        let (_, secret) = mallory.header.split_once('.').expect("there is a secret");
        let forged = Client {
            id: alice.id.clone(),
            header: format!("lock-session: {}.{secret}", alice.id),
        };
        // The secret is valid, but for another session than that in the address.
        let strange = Client {
            id: alice.id.clone(),
            header: mallory.header.clone(),
        };
        let token = alice
            .request(&world, M::POST, "/v1/locks/a?seq=1")
            .await
            .str("token");
        for client in [&forged, &strange] {
            for (method, verb) in [(M::GET, ""), (M::DELETE, ""), (M::POST, ":keepalive")] {
                let got = client.request_on_session(&world, method, verb).await;
                got.assert_problem(403, "bad-proof", None);
            }
            let got = client
                .request_with_token(&world, &token, M::DELETE, "/v1/locks/a?seq=2")
                .await;
            got.assert_problem(403, "bad-proof", None);
        }
        let taken = forged.request(&world, M::POST, "/v1/locks/b?seq=2").await;
        taken.assert_problem(403, "bad-proof", None);
        let alone = format!("lock-token: {token}");
        let got = world.request(M::DELETE, A, &[&alone], "").await;
        got.assert_problem(403, "bad-proof", None);
        assert_eq!(world.get(A).await.json()["state"], "held");
    });
}

#[test]
fn a_session_is_of_one_zone() {
    test(async {
        let world = World::real().await;
        let made = world
            .request(M::PUT, "/v1/zones/prod?locks=9", &[], "")
            .await;
        assert_eq!(made.status, 200, "{}", made.text);
        let alice = Client::open(&world, "").await;
        let there = "/v1/zones/prod/locks/a?seq=1";
        let got = alice.request(&world, M::POST, there).await;
        got.assert_problem(403, "bad-proof", None);
        let got = world.post("/v1/zones/prod/sessions").await;
        let secret = format!("lock-session: {}", got.str("secret"));
        let got = world.request(M::POST, there, &[&secret], "").await;
        assert_eq!(got.status, 200, "{}", got.text);
        let its = format!("/v1/zones/prod/sessions/{}", got.str("session"));
        let seen = world.request(M::GET, &its, &[&secret], "").await.json();
        assert_eq!(seen["grants"][0]["lock"], "a", "{seen}");
    });
}

#[test]
fn what_a_holder_does_is_done_in_its_session() {
    test(async {
        let world = World::real().await;
        let alice = Client::open(&world, "").await;
        let token = alice
            .request(&world, M::POST, "/v1/locks/a?seq=1")
            .await
            .str("token");
        let send = async |method, address: &str| {
            alice
                .request_with_token(&world, &token, method, address)
                .await
        };
        let seen = send(M::POST, "/v1/locks/a:verify").await.json();
        assert_eq!(seen["held"], true, "{seen}");
        let written = send(M::POST, "/v1/locks/a:write?seq=2&value=x").await;
        assert_eq!(written.status, 200, "{}", written.text);
        send(M::PATCH, A)
            .await
            .assert_problem(409, "not-leased", None);
        let less = send(M::PATCH, "/v1/locks/a?mode=shared&seq=3").await;
        assert_eq!(less.json()["mode"], "shared", "{}", less.text);

        let wait = "/v1/locks/a?holder=bob&wait=20s&async=true";
        let bob = world
            .request(M::POST, wait, &["idempotency-key: bob"], "")
            .await;
        let hand = format!("/v1/locks/a:transfer?seq=4&to={}", bob.str("ticket"));
        for _ in 0..2 {
            let got = send(M::POST, &hand).await;
            assert_eq!(got.status, 200, "{}", got.text);
        }
    });
}

#[test]
fn a_number_names_one_request() {
    test(async {
        let world = World::real().await;
        let alice = Client::open(&world, "").await;
        let post = async |address: &str| alice.request(&world, M::POST, address).await;
        let first = post("/v1/locks/a?seq=1").await;
        let other = post("/v1/locks/b?seq=1").await;
        other.assert_problem(409, "request-id-reused", None);
        assert_eq!(post("/v1/locks/b?seq=3&done_through=0").await.status, 200);
        assert_eq!(
            post("/v1/locks/a?seq=1").await.str("token"),
            first.str("token")
        );
        assert_eq!(post("/v1/locks/c?seq=4").await.status, 200);
        post("/v1/locks/a?seq=1")
            .await
            .assert_problem(409, "forgotten", None);
        let far = post("/v1/locks/d?seq=200&done_through=3").await;
        far.assert_problem(429, "session-busy", None);
    });
}

#[test]
fn slips_in_a_session_are_named() {
    test(async {
        let world = World::real().await;
        let alice = Client::open(&world, "identifier=alice").await;
        let secret = alice.header.split_once(' ').expect("a value").1;
        for (address, code, field) in [
            (A.to_owned(), "missing", "seq"),
            (format!("{A}?done_through=1"), "missing", "seq"),
            (format!("{A}?seq=0"), "bad-value", "seq"),
            (format!("{A}?seq=one"), "bad-value", "seq"),
            (
                format!("{A}?seq=2&done_through=2"),
                "bad-value",
                "done_through",
            ),
            (
                format!("{A}?seq=1&session={secret}"),
                "bad-value",
                "session",
            ),
            (
                format!("{A}?seq=1&ttl=1m&reentrant=true"),
                "bad-value",
                "reentrant",
            ),
            (format!("{A}?seq=1&ttl=connection"), "bad-value", "ttl"),
            (
                format!("{A}?seq=1&public_key={}", "58".repeat(32)),
                "bad-value",
                "public_key",
            ),
        ] {
            let got = alice.request(&world, M::POST, &address).await;
            got.assert_problem(400, code, Some(field));
        }
        let both = [alice.header.as_str(), "idempotency-key: x"];
        let got = world
            .request(M::POST, &format!("{A}?seq=1"), &both, "")
            .await;
        got.assert_problem(400, "bad-value", Some("Idempotency-Key"));
        let free = world.get(A).await.json();
        assert_eq!(free["state"], "free", "nothing changed");
        // The secret may be in the body instead of the header.
        let form = ["content-type: application/x-www-form-urlencoded"];
        let body = format!("session={secret}&seq=1");
        let got = world.request(M::POST, A, &form, &body).await;
        assert_eq!(got.str("session"), alice.id);
    });
}

#[test]
fn a_request_without_its_session_is_asked_for_it() {
    test(async {
        let world = World::real().await;
        let alice = Client::open(&world, "identifier=alice").await;
        for (address, code, field) in [
            (format!("{A}?seq=1"), "missing", "Lock-Session"),
            (format!("{A}?reentrant=true"), "bad-value", "reentrant"),
            (
                format!("{A}?seq=1&session={}", alice.id),
                "bad-value",
                "session",
            ),
            (
                format!("/v1/sessions/{}:keepalive", alice.id),
                "missing",
                "Lock-Session",
            ),
            ("/v1/sessions?ttl=none".to_owned(), "bad-value", "ttl"),
            ("/v1/sessions?ttl=connection".to_owned(), "bad-value", "ttl"),
        ] {
            world
                .post(&address)
                .await
                .assert_problem(400, code, Some(field));
        }
        let named = world.post("/v1/sessions?identifier=alice").await;
        named.assert_problem(409, "identifier-in-use", None);
    });
}

#[test]
fn a_session_is_opened_once_however_often_it_is_asked_for() {
    test(async {
        let world = World::real().await;
        let open = async || {
            let address = "/v1/sessions?identifier=alice";
            world
                .request(M::POST, address, &["idempotency-key: alice-1"], "")
                .await
        };
        assert_eq!(open().await.str("secret"), open().await.str("secret"));
    });
}

/// The session learns it with its next keep-alive.
#[test]
fn a_session_is_told_what_operators_want() {
    test(async {
        let world = World::real().await;
        let alice = Client::open(&world, "ttl=10s").await;
        let grant = alice
            .request(&world, M::POST, "/v1/locks/a?seq=1")
            .await
            .json();
        let fence = &grant["fence"];
        let revoke = format!("/v1/locks/a:revoke?fence={fence}&after=20s&reason=x");
        assert_eq!(world.post(&revoke).await.status, 200);
        let renewed = alice
            .request_on_session(&world, M::POST, ":keepalive")
            .await
            .json();
        assert_eq!(&renewed["taken"][0]["fence"], fence, "{renewed}");
        let left = renewed["taken"][0]["remaining_ms"].as_u64();
        assert!(left.is_some_and(|left| (10_000..=20_000).contains(&left)));
    });
}

#[test]
fn an_identifier_is_the_same_pairs_in_any_order_and_a_selector_finds_them() {
    test(async {
        let world = World::real().await;
        let open = async |identifier: &str| {
            let body = serde_json::json!({ "identifier": identifier }).to_string();
            let json = "content-type: application/json";
            world.request(M::POST, "/v1/sessions", &[json], &body).await
        };
        let (web, db) = (r#"{app="web", pid=7u32}"#, r#"{app="db", pid=9u32}"#);
        let first = open(r#" { pid = 7u32,app="web" }"#).await;
        assert_eq!(first.str("identifier"), web);
        open(web)
            .await
            .assert_problem(409, "identifier-in-use", None);
        for (id_text, is_doubtful) in [
            (db, false),
            ("web", false),
            ("{app=}", true),
            ("app=ci", false),
        ] {
            let got = open(id_text).await;
            assert_eq!(got.str("identifier"), id_text);
            assert_eq!(got.text.contains("plain text, not pairs"), is_doubtful);
        }
        for (selector, expected) in [
            ("app=%22web%22", vec![web]),
            ("pid%3E7u32", vec![db]),
            ("app=ci", vec!["app=ci"]),
            ("_pairs%3C5", vec![web, db, "app=ci"]),
            ("host=any", vec![]),
        ] {
            let page = world
                .get(&format!("/v1/sessions?selector={selector}"))
                .await
                .json();
            let found = page["sessions"].as_array().expect("a list").iter();
            let found: Vec<_> = found.map(|one| one["identifier"].clone()).collect();
            assert_eq!(found, expected, "{selector}");
        }
    });
}
