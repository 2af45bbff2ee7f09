//! Bookings and freezes, with the permissions of their users.

use super::test_server::{Script, TestResponse, World, config, test};
use super::users::add;
use http::Method;
use std::time::Duration;
use tenure_core::base::ids::{Fence, Slot};
use tenure_core::node::output::Reply;
use tenure_core::protocol::answer::{Answer, Blocker, Refusal};
use tenure_core::protocol::command::Mode;
use tenure_rt::clock;

impl World {
    pub(super) async fn post_ok(&self, address: &str) -> TestResponse {
        let got = self.post(address).await;
        assert_eq!(got.status, 200, "{address}: {}", got.text);
        got
    }
}

#[test]
fn a_refusal_tells_who_has_a_booking_and_for_how_long() {
    test(async {
        let world = World::real().await;
        let ann = add(&world, "ann", "lock *").await;
        for (method, ttl) in [(Method::POST, "3d"), (Method::PATCH, "30d")] {
            let address = format!("/v1/locks/a?owner=qa&ttl={ttl}");
            assert_eq!(
                world.request(method, &address, &[&ann], "").await.status,
                200
            );
        }
        for fields in ["", "wait=1ms", "ttl=connection"] {
            let holder = &world.post(&format!("/v1/locks/a?{fields}")).await.json()["holders"][0];
            assert_eq!([&holder["user"], &holder["owner"]], ["ann", "qa"]);
            assert!(holder["remaining_ms"].as_u64() > Some(29 * 86_400_000));
        }
        for address in ["/v1/locks/b?ttl=31d", "/v1/sessions?ttl=25h"] {
            world
                .post(address)
                .await
                .assert_problem(400, "bad-value", Some("ttl"));
        }
    });
}

#[test]
fn a_refusal_does_not_wait_for_a_lookup_that_gets_no_answer() {
    test(async {
        let by = vec![Blocker {
            holder: "ann".into(),
            fence: Fence::new(7),
            mode: Mode::Exclusive,
            delay_ms: None,
        }];
        let refusal = Reply::Decided {
            answer: Answer::Refused(Refusal::Held { by }),
            token: None,
            item: None,
            slot: Slot::new(1),
            unheard: None,
        };
        let margin = Duration::from_secs(3600);
        let world = World::start(Script(vec![vec![refusal]]), config(3), margin).await;
        let got = clock::timeout(Duration::from_secs(5), world.post("/v1/locks/a")).await;
        let got = got.expect("the lookup has a timeout of its own");
        got.assert_problem(423, "held", None);
        assert_eq!(got.json()["holders"][0]["holder"], "ann");
    });
}

#[test]
fn an_owner_is_told_to_release_a_lock_that_never_expires() {
    test(async {
        let world = World::real().await;
        world.post_ok("/v1/locks/busy?ttl=1s").await;
        for name in ["busy", "free"] {
            let address = format!("/v1/locks/{name}?ttl=none&owner=qa&wait=1m");
            let text = world.post_ok(&address).await.text;
            assert!(
                text.contains("by its owner") && !text.contains("force-unlock"),
                "{text}"
            );
        }
    });
}

#[test]
fn a_check_reports_a_revocation() {
    test(async {
        let world = World::real().await;
        let fence = &world.post_ok("/v1/locks/a").await.json()["fence"];
        world
            .post_ok(&format!(
                "/v1/locks/a:revoke?fence={fence}&after=1m&reason=incident"
            ))
            .await;
        let verdict = world
            .post_ok(&format!("/v1/locks/a:verify?fence={fence}"))
            .await
            .json();
        assert!(
            verdict["held"] == true && verdict["revoked_ms"].is_u64(),
            "{verdict}"
        );
    });
}

#[test]
fn a_release_warns_if_it_does_less_than_it_was_asked() {
    test(async {
        let world = World::real().await;
        let warning = async |address: &str| {
            world.request(Method::DELETE, address, &[], "").await.json()["warnings"][0].to_string()
        };
        world.post_ok("/v1/locks/short?owner=ann&ttl=1m").await;
        world.post_ok("/v1/locks/long?owner=ann&ttl=10m").await;
        assert!(
            warning("/v1/locks/short?owner=ann&at_least=10m")
                .await
                .contains("opens in")
        );
        assert_eq!(
            warning("/v1/locks/long?owner=ann&at_least=10m").await,
            "null"
        );
        assert!(
            warning("/v1/locks/lnog?owner=ann")
                .await
                .contains("nothing was released")
        );
    });
}

#[test]
fn a_late_copy_of_a_release_that_found_nothing_leaves_the_next_booking() {
    test(async {
        let world = World::real().await;
        let ann = add(&world, "ann", "lock staging/*").await;
        let send = async |method, address: &str| world.request(method, address, &[&ann], "").await;
        let session = send(Method::POST, "/v1/sessions?ttl=1m").await;
        let session = format!("lock-session: {}", session.str("secret"));
        let booking = "/v1/locks/staging/1?owner=ann";
        for (header, number) in [("idempotency-key: clear", ""), (&session, "&seq=1")] {
            let address = format!("{booking}{number}");
            let clear = async || {
                world
                    .request(Method::DELETE, &address, &[&ann, header], "")
                    .await
            };
            for _ in 0..2 {
                assert_eq!(clear().await.json()["already"], true);
            }
            assert_eq!(send(Method::POST, booking).await.status, 200);
            let late = clear().await;
            match number {
                "" => assert!(late.status == 200 && late.text.contains("nothing was released")),
                _ => assert_eq!(late.str("code"), "request-id-reused"),
            }
            assert_eq!(send(Method::DELETE, booking).await.json()["already"], false);
        }
    });
}

#[test]
fn the_permission_force_writes_taints_and_nothing_else() {
    test(async {
        let world = World::real().await;
        let oncall = add(&world, "oncall", "force deploy/*").await;
        for (fields, status) in [("", 200), ("&value=1", 403), ("&labels=a=b", 403)] {
            let address = format!("/v1/locks/deploy/prod:write?taints=a=b{fields}");
            assert_eq!(
                world
                    .request(Method::POST, &address, &[&oncall], "")
                    .await
                    .status,
                status
            );
        }
    });
}

#[test]
fn an_edit_reads_each_form_of_names_and_refuses_what_would_do_nothing() {
    test(async {
        let world = World::real().await;
        for body in [
            r#"{"remove":"a, b"}"#,
            r#"{"remove":["a","b"]}"#,
            r#"{"remove":"b,a"}"#,
        ] {
            world.post_ok("/v1/locks/d:label?set=a=1,b=2").await;
            let got = world
                .request(Method::POST, "/v1/locks/d:label", &[], body)
                .await;
            assert_eq!(got.str("new"), "{}", "{body}");
        }
        let token = format!(
            "lock-token: {}",
            world.post_ok("/v1/locks/d").await.str("token")
        );
        let got = world
            .request(Method::POST, "/v1/locks/d:taint?remove=a", &[&token], "")
            .await;
        got.assert_problem(400, "bad-value", Some("Lock-Token"));
        for wrong in [
            "/d:taint",
            "/d:taint?remove=a=1",
            "/d:taint?set=a=1&remove=a",
            "/d/*:taint?set=a=1",
            ":taint?prefix=&set=a=1",
        ] {
            assert_eq!(
                world.post(&format!("/v1/locks{wrong}")).await.status,
                400,
                "{wrong}"
            );
        }
    });
}

#[test]
fn the_key_of_a_release_that_found_nothing_stays_free_for_other_requests() {
    test(async {
        let world = World::real().await;
        world.post_ok("/v1/locks/b?owner=ann").await;
        for (key, method, next) in [
            ("idempotency-key: 1", Method::DELETE, "b"),
            ("idempotency-key: 2", Method::POST, "a"),
        ] {
            let cleared = world
                .request(Method::DELETE, "/v1/locks/a?owner=ann", &[key], "")
                .await;
            assert_eq!(cleared.json()["already"], true);
            let got = world
                .request(method, &format!("/v1/locks/{next}?owner=ann"), &[key], "")
                .await;
            assert!(got.json()["fence"].as_u64() > Some(0), "{}", got.text);
        }
    });
}
