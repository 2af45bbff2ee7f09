//! Bookings that wait without a client, and those that are shortened.

use super::test_server::{TestResponse, World, test};
use super::users::add;
use http::Method;
use serde_json::Value;

const ONE: &str = "/v1/locks/dev/0000?detached=true";
const POOL: &str = "/v1/locks?any=first&labels=kind=android&detached=true";

impl World {
    /// The row of the claim with this answer in the list of waiting claims.
    pub(super) async fn row_of_ticket(&self, queued: &TestResponse) -> Value {
        assert_eq!(queued.status, 202, "{}", queued.text);
        let list = self.get("/v1/tickets").await.json();
        let mut rows = list["tickets"].as_array().into_iter().flatten();
        rows.find(|it| it["ticket"] == queued.str("ticket"))
            .expect("it waits")
            .clone()
    }
}

fn hours(ms: &Value) -> Option<u64> {
    ms.as_u64().map(|ms| (ms + 1_800_000) / 3_600_000)
}

#[test]
fn a_booking_waits_without_a_client_and_is_cancelled_before_or_after_its_grant() {
    for (claim, target) in [(ONE, "lock=dev/0000"), (POOL, "labels=kind=android")] {
        test(async {
            let world = World::with_pool(1).await;
            let user = add(&world, "qa", "lock dev/*").await;
            let send =
                async |method, address: &str| world.request(method, address, &[&user], "").await;
            let book =
                async |owner| send(Method::POST, &format!("{claim}&ttl=2h&owner={owner}")).await;
            let cancel = async |owner| {
                let address = format!("/v1/zones/default/bookings?{target}&owner={owner}");
                send(Method::DELETE, &address).await.json()
            };
            assert_eq!(book("ann").await.str("lock"), "dev/0000");
            let queued = book("bob").await;
            assert_eq!(queued.json()["kept"], true);
            assert!(book("bob").await.str("detail").contains("already waits"));
            let row = world.row_of_ticket(&queued).await;
            assert!(row["owner"] == "bob" && row["detached"] == true, "{row}");
            assert_eq!(row["labels"].is_string(), claim == POOL);
            assert_eq!(hours(&row["ttl_ms"]), Some(2));
            assert_eq!(hours(&row["wait_remaining_ms"]), Some(30 * 24));
            let waiter = &world.get("/v1/locks/dev/0000").await.json()["waiters"][0];
            assert!(
                waiter["user"] == "qa" && waiter["owner"] == "bob",
                "{waiter}"
            );

            let got = cancel("bob").await;
            assert!(
                got["cancelled"] == true && got["ticket"] == row["ticket"],
                "{got}"
            );
            let got = cancel("bob").await;
            assert!(
                got["cancelled"] == false && got["released"] == false && got["warnings"].is_array(),
                "{got}"
            );

            assert_eq!(book("bob").await.status, 202);
            send(Method::DELETE, "/v1/locks/dev/0000?owner=ann").await;
            let holder = &world.get("/v1/locks/dev/0000").await.json()["holders"][0];
            assert_eq!(holder["owner"], "bob");
            let got = cancel("bob").await;
            assert!(
                got["released"] == true && got["fence"] == holder["fence"],
                "{got}"
            );
        });
    }
}

#[test]
fn the_earliest_start_counts_the_holders_and_earlier_bookings() {
    test(async {
        let world = World::with_pool(3).await;
        for held in ["0000?ttl=1h", "0001?ttl=4h&owner=y", "0002?ttl=none"] {
            world.post_ok(&format!("/v1/locks/dev/{held}")).await;
        }
        for (claim, fields, start) in [
            (ONE, "owner=a&ttl=2h", Some(1)),
            (POOL, "owner=b&expires=5h", Some(3)),
            (POOL, "owner=c&ttl=1h", Some(4)),
            (POOL, "owner=d&ttl=1h&count=2", Some(8)),
            ("/v1/locks/dev/0002?detached=true", "owner=e&ttl=1h", None),
        ] {
            let row = world
                .row_of_ticket(&world.post(&format!("{claim}&{fields}")).await)
                .await;
            assert_eq!(hours(&row["earliest_start_ms"]), start, "{row}");
        }
        world
            .request(Method::PUT, "/v1/zones/default?state=frozen", &[], "")
            .await;
        let row = &world.get("/v1/tickets").await.json()["tickets"][0];
        assert!(
            row["set_aside"] == "frozen-zone" && row["earliest_start_ms"].is_null(),
            "{row}"
        );
    });
}

#[test]
fn a_late_copy_of_a_shortening_leaves_a_later_renewal() {
    test(async {
        let world = World::real().await;
        world.post_ok("/v1/locks/a?owner=ann&ttl=9h").await;
        for (key, fields, left) in [
            (1, "ttl=2h", 9),
            (2, "ttl=2h&shorten=true&explain=true", 9),
            (2, "ttl=2h&shorten=true", 2),
            (3, "ttl=3h&shorten=true", 3),
            (4, "ttl=8h", 8),
            (2, "ttl=2h&shorten=true", 8),
            (3, "ttl=3h&shorten=true", 8),
            (5, "ttl=1h&shorten=true", 1),
        ] {
            let address = format!("/v1/locks/a?owner=ann&{fields}");
            let got = world
                .request(
                    Method::PATCH,
                    &address,
                    &[&format!("idempotency-key: {key}")],
                    "",
                )
                .await;
            assert_eq!(got.status, 200, "{}", got.text);
            let lock = world.get("/v1/locks/a").await.json();
            assert_eq!(
                hours(&lock["holders"][0]["remaining_ms"]),
                Some(left),
                "{key}: {fields}"
            );
        }
    });
}

#[test]
fn an_invalid_request_is_told_its_field() {
    test(async {
        let world = World::real().await;
        for (method, address, field) in [
            (Method::POST, "locks/a?detached=true&ttl=1h", "owner"),
            (Method::POST, "locks/a?detached=true&owner=o", "ttl"),
            (
                Method::POST,
                "locks/a?detached=true&owner=o&ttl=none",
                "ttl",
            ),
            (
                Method::POST,
                "locks/a:revoke?fence=1&reason=x&after=25h",
                "after",
            ),
            (Method::DELETE, "bookings?lock=a", "owner"),
            (Method::DELETE, "bookings?owner=o", "lock"),
            (Method::DELETE, "bookings?owner=o&lock=a&labels=a=b", "lock"),
            (Method::PATCH, "locks/a?owner=o&shorten=true", "shorten"),
            (Method::PATCH, "locks/a?mode=shared&shorten=true", "shorten"),
            (
                Method::PATCH,
                "locks/a?owner=o&shorten=true&ttl=1h",
                "Idempotency-Key",
            ),
        ] {
            let got = world
                .request(method, &format!("/v1/{address}"), &[], "")
                .await;
            assert_eq!(got.str("field"), field, "{address}");
        }
        for (address, field) in [("a?", "holder"), ("a:revoke?fence=1&", "reason")] {
            let got = world
                .post(&format!("/v1/locks/{address}{field}={}", "x".repeat(300)))
                .await;
            assert!(
                got.str("detail")
                    .starts_with(&format!("`{field}` has 300 bytes")),
                "{}",
                got.text
            );
        }
    });
}
