//! Claims that find their locks by labels.

use super::large_state::is_full_size;
use super::sockets::{FIRST_HEARTBEAT, read_until, send_text, serve_at_free_port};
use super::test_server::{World, test};
use super::users::add;
use http::Method;
use serde_json::json;
use std::collections::BTreeSet;
use tenure_rt::net::Stream;

const STRATEGIES: [&str; 3] = ["first", "random", "round-robin"];

impl World {
    pub(super) async fn with_pool(size: usize) -> Self {
        let world = Self::real().await;
        for number in 0..size {
            world
                .post_ok(&format!("/v1/locks/dev/{number:04}:label?set=kind=android"))
                .await;
        }
        world
    }
}

fn claim(strategy: &str) -> String {
    format!("/v1/locks?any={strategy}&labels=kind=android&ttl=1h")
}

#[test]
fn each_strategy_uses_all_of_a_large_pool_and_only_what_the_user_may_lock() {
    test(async {
        let size = if is_full_size() { 2_000 } else { 80 };
        for strategy in STRATEGIES {
            let world = World::with_pool(size).await;
            world
                .post_ok("/v1/locks/alien:label?set=kind=android,team=other")
                .await;
            let lab = add(&world, "lab", "lock dev/*").await;
            world.post_ok("/v1/users/lab:allow?right=read%20*").await;
            let take =
                async |address: &str| world.request(Method::POST, address, &[&lab], "").await;
            let mut names = Vec::new();
            for _ in 0..size {
                names.push(take(&claim(strategy)).await.str("lock"));
            }
            assert!(strategy != "first" || names.is_sorted());
            assert_eq!(BTreeSet::from_iter(names).len(), size);
            assert_eq!(take(&claim(strategy)).await.str("code"), "held");
            assert_eq!(
                take("/v1/locks?any=first&labels=team=other").await.status,
                403
            );
        }
    });
}

#[test]
fn with_each_strategy_a_repaired_lock_goes_to_the_claim_that_waits() {
    test(async {
        for strategy in STRATEGIES {
            let world = World::with_pool(2).await;
            world
                .post_ok("/v1/locks/dev/0000:taint?set=broken=screen")
                .await;
            world.post_ok(&claim(strategy)).await;
            let address = claim(strategy) + "&wait=1m&async=true";
            let ask = async || {
                world
                    .request(Method::POST, &address, &["idempotency-key: 1"], "")
                    .await
            };
            assert_eq!(ask().await.status, 202);
            world
                .post_ok("/v1/locks/dev/0000:taint?remove=broken")
                .await;
            assert_eq!(ask().await.str("lock"), "dev/0000");
        }
    });
}

#[test]
fn a_key_belongs_to_one_search() {
    test(async {
        let world = World::with_pool(80).await;
        world.post_ok("/v1/locks/phone:label?set=kind=ios").await;
        let ask = async |address: &str| {
            world
                .request(Method::POST, address, &["idempotency-key: 1"], "")
                .await
        };
        let address = claim("random");
        assert_eq!(
            ask(&address).await.str("token"),
            ask(&address).await.str("token")
        );
        assert_eq!(
            ask(&address.replace("android", "ios")).await.str("code"),
            "request-id-reused"
        );
    });
}

#[test]
fn a_wait_for_a_large_pool_continues_without_the_log() {
    test(async {
        let world = World::with_pool(80).await;
        for _ in 0..2 {
            world.post_ok(&(claim("first") + "&count=40")).await;
        }
        let address = claim("random") + "&wait=1m&ask_again=10ms";
        let mut indexes = BTreeSet::new();
        for _ in 0..20 {
            let got = world
                .request(Method::POST, &address, &["idempotency-key: 1"], "")
                .await;
            assert_eq!(got.status, 202, "{}", got.text);
            indexes.insert(got.header("lock-index").to_owned());
        }
        assert!(
            indexes.len() < 15,
            "the log also has entries for the time: {indexes:?}"
        );
    });
}

#[test]
fn a_count_that_cannot_be_met_is_refused_with_its_cause() {
    test(async {
        let world = World::with_pool(3).await;
        let with_count = async |count| {
            world
                .post(&format!("{}&count={count}", claim("first")))
                .await
        };
        with_count(0)
            .await
            .assert_problem(400, "bad-value", Some("count"));
        assert_eq!(with_count(4).await.str("code"), "not-found");
        assert_eq!(with_count(2).await.status, 200);
        let locks = json!(["dev/0000", "dev/0001"]);
        assert_eq!(with_count(2).await.json()["holders"][0]["locks"], locks);
    });
}

impl World {
    /// Makes a claim that has to wait, and returns its row in the list of waiting claims.
    async fn queue_job(&self, holder: &str, count: u8) -> serde_json::Value {
        let address = format!(
            "{}&count={count}&holder={holder}&wait=1d&async=true",
            claim("first")
        );
        let key = format!("idempotency-key: {holder}");
        self.row_of_ticket(&self.request(Method::POST, &address, &[&key], "").await)
            .await
    }
}

#[test]
fn lists_and_refusals_name_the_claim_for_which_a_device_is_kept() {
    test(async {
        let world = World::with_pool(2).await;
        world.post_ok("/v1/locks/dev/0000?ttl=1h").await;
        let matrix = world.queue_job("matrix", 2).await;
        assert_eq!(matrix["kept_locks"], json!(["dev/0001"]));
        assert!(matrix["kept_for"].is_null() && matrix["set_aside"].is_null());
        assert_eq!(world.queue_job("small", 1).await["kept_for"], "matrix");
        for address in ["/v1/locks/dev/0001?ttl=1h", &claim("first")] {
            for fields in ["", "&wait=10ms", "&explain=true", "&wait=1h&explain=true"] {
                let got = world.post(&format!("{address}{fields}")).await;
                assert_eq!(got.str("kept_for"), "matrix");
                assert!(!got.text.contains(r#""fence":0"#), "{}", got.text);
                assert!(fields.contains("1h") || got.str("detail").contains(r#""matrix""#));
            }
        }
    });
}

#[test]
fn the_list_tells_why_a_claim_is_set_aside() {
    test(async {
        let world = World::with_pool(3).await;
        world.post_ok("/v1/locks/dev/0002?ttl=3d&owner=ann").await;
        world.post_ok("/v1/locks/dev/0000?ttl=1h").await;
        let row = world.queue_job("matrix", 3).await;
        assert_eq!(row["set_aside"], "long-lease");
        assert_eq!(row["blocked_by"][0]["owner"], "ann");
        assert!(
            row["blocked_by"][1].is_null() && row["kept_locks"].is_null(),
            "{row}"
        );
        world.post_ok("/v1/locks/dev/0002:label?set=kind=ios").await;
        assert_eq!(
            world.queue_job("matrix", 3).await["set_aside"],
            "too-few-devices"
        );
    });
}

#[test]
fn a_connection_holds_a_new_device_that_matches_the_prefix() {
    test(async {
        let world = World::with_pool(1).await;
        world.post_ok(&claim("first")).await;
        let address = claim("first").replace("1h", "connection&wait=forever&prefix=dev/");
        let request = format!("POST {address} HTTP/1.1\r\nHost: x\r\n\r\n");
        let mut stream = Stream::connect(serve_at_free_port(&world).await)
            .await
            .expect("it listens");
        send_text(&mut stream, &request).await;
        world.wait_for_queue("/v1/locks/dev/0000", 1).await;
        for name in ["alien", "dev/new"] {
            world
                .post_ok(&format!("/v1/locks/{name}:label?set=kind=android"))
                .await;
        }
        let answer = read_until(&mut stream, |text| text.contains(FIRST_HEARTBEAT)).await;
        assert!(answer.contains(r#""lock":"dev/new""#), "{answer}");
        drop(stream);
        world.post_ok("/v1/locks/dev/new?wait=1m").await;
    });
}

#[test]
fn a_negation_finds_only_devices() {
    test(async {
        let world = World::with_pool(2).await;
        for address in ["dev/0000:label?set=loaner=yes", "a:write?value=1", "b"] {
            world.post_ok(&format!("/v1/locks/{address}")).await;
        }
        let address = "/v1/locks?labels=not%20loaner=yes";
        let list = world.get(address).await.json();
        assert!(
            list["locks"][0]["lock"] == "dev/0001" && list["locks"][1].is_null(),
            "{list}"
        );
        let take = async |count| {
            world
                .post(&format!("{address}&any=first&count={count}"))
                .await
        };
        assert_eq!(take(2).await.str("code"), "not-found");
        assert_eq!(take(1).await.str("lock"), "dev/0001");
    });
}

#[test]
fn a_booking_is_listed_with_the_devices_that_the_reader_may_see() {
    test(async {
        let world = World::with_pool(2).await;
        for _ in 0..2 {
            world.post_ok(&claim("first")).await;
        }
        let booking = claim("first") + "&owner=bob&detached=true";
        assert_eq!(
            world.request(Method::POST, &booking, &[], "").await.status,
            202
        );
        let reader = add(&world, "lab", "lock dev/0001").await;
        let listed = world
            .request(Method::GET, "/v1/tickets", &[&reader], "")
            .await
            .json();
        assert_eq!(listed["tickets"][0]["locks"], json!(["dev/0001"]));
        assert!(!listed.to_string().contains("dev/0000"), "{listed}");
    });
}

#[test]
fn a_round_robin_goes_through_all_of_a_large_pool() {
    test(async {
        let world = World::with_pool(100).await;
        let address = claim("round-robin") + "&owner=ci";
        for turn in 0..110 {
            let name = world
                .request(Method::POST, &address, &[], "")
                .await
                .str("lock");
            assert_eq!(name, format!("dev/{:04}", turn % 100));
            world
                .request(
                    Method::DELETE,
                    &format!("/v1/locks/{name}?owner=ci"),
                    &[],
                    "",
                )
                .await;
        }
    });
}
