//! What a server does so that its clients can move to another one, and give up a claim.

use super::sockets::{exchange, serve_at_free_port};
use super::test_server::{World, test};
use super::users::add;
use http::Method;
use serde_json::{Value, json};
use tenure_core::node::output::{Failure, NotReady, Reply};

const WITHDRAW: &str = "/v1/claims:withdraw";

#[test]
fn a_server_that_cannot_serve_closes_the_connection() {
    test(async {
        let not_ready = Failure::NotReady(NotReady::OtherGroup);
        for failure in [Failure::NoQuorum, Failure::CutOff, not_ready] {
            let world = World::scripted(vec![vec![Reply::Failed(failure)]]).await;
            let request = "POST /v1/locks/a HTTP/1.1\r\nHost: localhost\r\n\r\n";
            let answer = exchange(serve_at_free_port(&world).await, request).await;
            assert!(answer.contains("\r\nconnection: close\r\n"), "{answer}");
        }
    });
}

#[test]
fn a_user_gets_the_members_until_it_has_their_version() {
    test(async {
        let world = World::real().await;
        let user = add(&world, "ci", "lock a").await;
        let list = async |address, headers: &[&str]| {
            let got = world.request(Method::GET, address, headers, "").await;
            let list = got.headers.get("tenure-members");
            list.map(|it| serde_json::from_slice::<Value>(it.as_bytes()).expect("it is JSON"))
        };
        let first = list("/v1/locks/a", &[&user, "Tenure-Members: 0"]).await;
        let first = first.expect("it has the list");
        let ready = world.get("/readyz").await;
        assert_eq!(first["group"], ready.header("tenure-group"));
        let members = world.get("/v1/members").await.json();
        assert_eq!(first["addresses"], json!([members["members"][0]["http"]]));
        assert_eq!(first.get("dev"), None);
        let known = format!(
            "Tenure-Members: {}",
            first["version"].as_str().expect("it is text")
        );
        assert_eq!(list("/v1/locks/a", &[&user, &known]).await, None);
        assert_eq!(list("/v1/locks/a", &[&user]).await, None);
        for refused in ["/v1/zones/absent/locks/a", "/v1/locks/b"] {
            for headers in [&[&user, "Tenure-Members: 0"][..], &["Tenure-Members: 0"]] {
                assert_eq!(list(refused, headers).await.as_ref(), Some(&first));
            }
        }
        let stranger = ["Authorization: Bearer tnr_invented", "Tenure-Members: 0"];
        for address in ["/v1/locks/a", "/readyz"] {
            assert_eq!(list(address, &stranger).await, None);
        }
    });
}

#[test]
fn users_withdraw_only_their_own_claims() {
    test(async {
        let world = World::real().await;
        let ann = add(&world, "ann", "lock *").await;
        let bob = add(&world, "bob", "lock *").await;
        let send = async |address, user: &str| {
            let headers = [user, "Idempotency-Key: job-1"];
            world.request(Method::POST, address, &headers, "").await
        };
        assert_eq!(send("/v1/locks/a?ttl=none", &ann).await.status, 200);
        assert_eq!(send(WITHDRAW, &bob).await.json(), json!({"ended": false}));
        assert_eq!(world.get("/v1/locks/a").await.json()["state"], "held");
        assert_eq!(send(WITHDRAW, &ann).await.json(), json!({"ended": true}));
        let late = send("/v1/locks/a", &bob).await;
        late.assert_problem(409, "request-id-reused", None);
        assert_eq!(world.get("/v1/locks/a").await.json()["state"], "free");
        let without_key = world.post(WITHDRAW).await;
        without_key.assert_problem(400, "missing", Some("Idempotency-Key"));
    });
}

#[test]
fn a_withdrawn_take_costs_its_item_no_attempt() {
    test(async {
        let world = World::real().await;
        let pushed = world.post("/v1/queues/mail/items?data=a&attempts=1").await;
        assert!(pushed.status.is_success(), "{}", pushed.text);
        let take = "/v1/queues/mail:take";
        for address in [take, "/v1/zones/default/claims:withdraw"] {
            let got = world
                .request(Method::POST, address, &["Idempotency-Key: 1"], "")
                .await;
            assert_eq!(got.status, 200, "{}", got.text);
        }
        assert_eq!(world.post(take).await.json()["item"]["attempts"], 1);
    });
}
