//! Waits that consist of several requests with one key.

use super::test_server::{TestResponse, World, test};
use super::users::add;
use crate::api::router::Router;
use crate::state::open_waits::PARKING_TIME;
use http::Method;
use std::time::Duration;
use tenure_core::base::limits::REQUEST_FRESHNESS;
use tenure_rt::{clock, select};

const LOCK: &str = "/v1/locks/a";
const BOB: &str = "idempotency-key: bob";
const SHORT_WAIT: &str = "/v1/locks/a?holder=bob&wait=1m&ask_again=10ms";

impl World {
    async fn post_with(&self, address: &str, header: &str) -> TestResponse {
        self.request(Method::POST, address, &[header], "").await
    }

    async fn release_grant(&self, grant: &TestResponse) {
        let token = format!("lock-token: {}", grant.str("token"));
        let released = self.request(Method::DELETE, LOCK, &[&token], "").await;
        assert_eq!(released.status, 200, "{}", released.text);
    }

    fn has_open_waits(&self) -> bool {
        matches!(&self.router, Router::Ready(state) if !state.open_waits.is_empty())
    }
}

#[test]
fn a_claim_keeps_its_turn_between_two_requests() {
    test(async {
        let world = World::real().await;
        let first = world.post(LOCK).await;
        let waiting = world.post_with(SHORT_WAIT, BOB).await;
        assert_eq!(waiting.status, 202, "{}", waiting.text);
        assert_eq!(waiting.json()["position"], 1);
        let later = "/v1/locks/a?wait=1m&async=true";
        assert_eq!(
            world.post_with(later, "idempotency-key: eve").await.status,
            202
        );
        world.release_grant(&first).await;
        let granted = world
            .post_with("/v1/locks/a?holder=bob&wait=1m&ask_again=50s", BOB)
            .await;
        assert_eq!(granted.str("holder"), "bob");
    });
}

#[test]
fn a_distant_claim_may_ask_rarely_and_is_answered_when_its_turn_comes_near() {
    test(async {
        let world = World::real().await;
        let first = world.post(&format!("{LOCK}?ttl=1h")).await;
        for number in 0..150 {
            let booking = format!("{LOCK}?mode=shared&ttl=1h&detached=true&owner=o{number}");
            assert_eq!(world.post(&booking).await.status, 202);
        }
        let distant = world.post_with(SHORT_WAIT, BOB).await.json();
        assert_eq!(distant["ask_again_ms"], 14_000, "{distant}");
        world.release_grant(&first).await;
        let long_wait = SHORT_WAIT.replace("10ms", "14s");
        let near = select! { biased;
            () = clock::sleep(Duration::from_secs(14)) => panic!("it waits for the whole interval"),
            near = world.post_with(&long_wait, BOB) => near.json(),
        };
        assert!(
            near["position"] == 1 && near["ask_again_ms"].is_null(),
            "{near}"
        );
    });
}

#[test]
fn a_grant_that_ends_between_two_requests_is_not_given() {
    test(async {
        let world = World::real().await;
        let first = world.post(LOCK).await;
        assert_eq!(world.post_with(SHORT_WAIT, BOB).await.status, 202);
        world.release_grant(&first).await;
        // An attempt without `ask_again` leaves the first call parked, which gets the grant too.
        let granted = world.post_with("/v1/locks/a?holder=bob&wait=1m", BOB).await;
        let fence = &granted.json()["fence"];
        let force = format!("{LOCK}:force-unlock?fence={fence}&hard=true&reason=test");
        assert_eq!(world.post(&force).await.status, 200);
        assert_eq!(world.post_with(SHORT_WAIT, BOB).await.str("code"), "over");
    });
}

#[test]
fn two_clients_with_one_key_do_not_ask_in_a_busy_loop() {
    test(async {
        let world = World::real().await;
        assert_eq!(world.post(LOCK).await.status, 200);
        let newer = async {
            world.wait_for_queue(LOCK, 1).await;
            world.post_with(SHORT_WAIT, BOB).await
        };
        select! { biased;
            got = world.post_with("/v1/locks/a?holder=bob&wait=1m&ask_again=50s", BOB) => panic!("{}", got.text),
            got = newer => assert_eq!(got.status, 202),
        }
    });
}

#[test]
fn every_kind_of_claim_asks_again_without_an_entry_in_the_log() {
    test(async {
        let world = World::real().await;
        for name in ["a", "b"] {
            assert_eq!(
                world.post(&format!("/v1/locks/{name}?ttl=1h")).await.status,
                200
            );
        }
        let limit = world
            .request(Method::PUT, "/v1/limits/jobs?group=repo&max=1", &[], "")
            .await;
        assert_eq!(limit.status, 201);
        assert_eq!(
            world.post("/v1/locks?limits=repo=web&ttl=1h").await.status,
            200
        );
        let both = r#"{"all":[{"lock":"a"},{"lock":"b"}]}"#;
        let claims = [
            ("locks/a?", ""),
            ("locks?", both),
            ("locks?any=random&", both),
            ("locks?limits=repo=web&", ""),
            ("queues/mail:take?", ""),
        ];
        for (number, (claim, body)) in claims.into_iter().enumerate() {
            let key = format!("idempotency-key: {number}");
            let mut indexes = Vec::new();
            for wait in (40..60).rev() {
                let address = format!("/v1/{claim}wait={wait}s&ask_again=10ms");
                let got = world.request(Method::POST, &address, &[&key], body).await;
                assert_eq!(got.status, 202, "{address}: {}", got.text);
                indexes.push(got.header("lock-index").to_owned());
            }
            // The log also has entries for the time, and for the earlier claims.
            indexes.dedup();
            assert!(indexes.len() < 15, "{claim}: {indexes:?}");
        }
    });
}

#[test]
fn a_client_that_does_not_ask_again_delays_no_other() {
    test(async {
        let world = World::real().await;
        let first = world.post(LOCK).await;
        let ticket = world.post_with(SHORT_WAIT, BOB).await.str("ticket");
        let left = clock::timeout(10 * PARKING_TIME, async {
            while world.has_open_waits() {
                clock::sleep(Duration::from_millis(10)).await;
            }
        });
        assert!(left.await.is_some(), "the call stays parked");
        world.release_grant(&first).await;
        assert_eq!(world.post(LOCK).await.status, 200);
        assert_eq!(world.post_with(SHORT_WAIT, BOB).await.str("ticket"), ticket);
    });
}

#[test]
fn only_a_new_request_gets_the_lock_after_a_long_wait() {
    test(async {
        let world = World::real().await;
        let first = world.post(LOCK).await;
        let long_wait = SHORT_WAIT.replace("10ms", "50s");
        let release = async {
            world.wait_for_queue(LOCK, 1).await;
            clock::sleep(2 * REQUEST_FRESHNESS).await;
            world.release_grant(&first).await;
            std::future::pending().await
        };
        let told = select! { biased; got = world.post_with(&long_wait, BOB) => got, never = release => never };
        assert_eq!(told.status, 202, "{}", told.text);
        assert_eq!(told.json()["position"], 0);
        assert!(world.get(LOCK).await.json()["holders"][0].is_null());
        assert_eq!(world.post_with(&long_wait, BOB).await.str("holder"), "bob");
    });
}

#[test]
fn a_newer_attempt_ends_an_older_one_that_would_stay_open() {
    test(async {
        let world = World::real().await;
        let first = world.post(LOCK).await;
        let address = "/v1/locks/a?holder=bob&wait=1m";
        let older = async {
            let older = world.post_with(address, BOB).await;
            assert_eq!(older.status, 202, "{}", older.text);
            assert_eq!(older.json()["kept"], true);
            world.release_grant(&first).await;
            std::future::pending().await
        };
        let newer = async {
            world.wait_for_queue(LOCK, 1).await;
            world.post_with(address, BOB).await
        };
        let granted = select! { biased; never = older => never, got = newer => got };
        assert_eq!(granted.str("holder"), "bob");
        assert!(!world.has_open_waits());
    });
}

#[test]
fn only_the_same_claim_of_the_same_user_continues_a_wait() {
    test(async {
        let world = World::real().await;
        let bob = add(&world, "bob", "lock *").await;
        let eve = add(&world, "eve", "lock *").await;
        let first = world.post(LOCK).await;
        let ask = async |address: &str, user: &str| {
            world.request(Method::POST, address, &[BOB, user], "").await
        };
        let ticket = ask(SHORT_WAIT, &bob).await.str("ticket");
        let of_eve = ask(SHORT_WAIT, &eve).await;
        assert_ne!(of_eve.json()["ticket"], ticket, "{}", of_eve.text);
        for other in [
            SHORT_WAIT.replace("/a?", "/b?"),
            format!("{SHORT_WAIT}&ttl=1h"),
        ] {
            assert_eq!(ask(&other, &bob).await.str("code"), "request-id-reused");
        }
        let explained = ask(&format!("{SHORT_WAIT}&explain=true"), &bob).await;
        assert!(explained.json()["would"].is_string(), "{}", explained.text);
        world.release_grant(&first).await;
        let long_wait = SHORT_WAIT.replace("10ms", "50s");
        assert_eq!(ask(&long_wait, &bob).await.status, 200);
    });
}

#[test]
fn asking_again_needs_a_key_and_a_usable_interval() {
    test(async {
        let world = World::real().await;
        let got = world.post(SHORT_WAIT).await;
        got.assert_problem(400, "missing", Some("Idempotency-Key"));
        for fields in ["ask_again=0", "ask_again=51s", "ask_again=1s&async=true"] {
            let got = world
                .post_with(&format!("{LOCK}?wait=1s&{fields}"), BOB)
                .await;
            got.assert_problem(400, "bad-value", Some("ask_again"));
        }
    });
}
