//! Past events, holders and statistics, with their permissions.

use super::test_server::{World, test};
use super::users::add;
use http::Method;
use serde_json::{Value, json};
use tenure_core::base::ids::Slot;
use tenure_core::base::time::TimeOfDay;
use tenure_core::config::PermittedLocks;
use tenure_core::node::output::{LogPoint, QueryResult, Reply};
use tenure_core::query::{HistoryAccess, LiveClaims};

mod closures;
mod incidents;

/// The values of one field in all pages of a list.
async fn column(world: &World, headers: &[&str], address: &str, field: &str) -> Value {
    let (mut values, mut cursor) = (Vec::new(), Some(String::new()));
    while let Some(suffix) = cursor {
        let page = world
            .request(Method::GET, &format!("{address}{suffix}"), headers, "")
            .await
            .json();
        let rows = ["events", "grants", "waits", "closures", "locks"]
            .iter()
            .find_map(|it| page[it].as_array());
        values.extend(
            rows.unwrap_or_else(|| panic!("{page}"))
                .iter()
                .map(|row| row[field].clone()),
        );
        cursor = page["cursor"].as_str().map(|it| format!("&cursor={it}"));
    }
    values.into()
}

async fn take_and_release(world: &World, headers: &[&str], lock: &str) {
    let address = format!("/v1/locks/{lock}");
    let token = world
        .request(Method::POST, &address, headers, "")
        .await
        .str("token");
    let proof = format!("Lock-Token: {token}");
    let released = world
        .request(
            Method::DELETE,
            &address,
            &[headers, &[&*proof]].concat(),
            "",
        )
        .await;
    assert_eq!(released.status, 200, "{}", released.text);
}

#[test]
fn a_user_finds_nothing_of_locks_that_it_may_not_read() {
    test(async {
        let world = World::real().await;
        let job = add(&world, "ci", "lock deploy/*").await;
        let job = [&*job];
        take_and_release(&world, &job, "deploy/prod").await;
        take_and_release(&world, &[], "secret/ended").await;
        let both = r#"{"all":[{"lock":"deploy/test"},{"lock":"secret/held"}]}"#;
        let json = ["Content-Type: application/json"];
        assert_eq!(
            world
                .request(Method::POST, "/v1/locks", &json, both)
                .await
                .status,
            200
        );
        let waited = world.post("/v1/locks/secret/held?wait=5ms").await;
        assert_eq!(waited.json()["code"], "wait-timeout");
        assert_eq!(
            world.post("/v1/queues/secret/items?data=x").await.status,
            200
        );
        for taint in [
            "/v1/locks:taint?prefix=secret/&set=a=b",
            "/v1/locks/secret/x:taint?set=a=b",
            "/v1/locks/secret/x:taint?remove=a",
        ] {
            assert_eq!(world.post(taint).await.status, 200);
        }
        assert_eq!(
            world.post("/v1/locks/secret/x").await.json()["code"],
            "tainted"
        );
        for route in [
            "history",
            "history/grants",
            "history/closures",
            "history/waits",
            "history/statistics",
        ] {
            let address = format!("/v1/{route}?reserved=true");
            assert!(world.get(&address).await.text.contains("secret"), "{route}");
            let seen = world.request(Method::GET, &address, &job, "").await;
            assert_eq!(seen.status, 200, "{}", seen.text);
            assert!(
                !seen.text.contains("secret") && !seen.text.contains("configured"),
                "{}",
                seen.text
            );
            let named = world
                .request(
                    Method::GET,
                    &format!("/v1/{route}?lock=secret/held"),
                    &job,
                    "",
                )
                .await;
            named.assert_problem(403, "forbidden", None);
        }
        let locks = column(&world, &job, "/v1/history/grants?limit=1", "lock").await;
        assert_eq!(locks, json!(["deploy/prod", "deploy/test"]));
        let counted = world
            .request(Method::GET, "/v1/history/statistics", &job, "")
            .await;
        assert_eq!(counted.json()["grants"], 2);
        let copied = world
            .request(Method::GET, "/v1/history/extract?entries=0.0.9.0", &job, "")
            .await;
        copied.assert_problem(403, "forbidden", None);
        let of_user = column(&world, &[], "/v1/history?user=ci", "event").await;
        assert_eq!(of_user, json!(["granted", "released"]));
        assert_eq!(
            column(&world, &[], "/v1/history/grants?user=ci", "user").await,
            json!(["ci"])
        );
    });
}

#[test]
fn zones_have_histories_of_their_own() {
    test(async {
        let world = World::real().await;
        assert_eq!(
            world
                .request(Method::PUT, "/v1/zones/other", &[], "")
                .await
                .status,
            200
        );
        assert_eq!(world.post("/v1/zones/other/locks/there").await.status, 200);
        assert_eq!(world.post("/v1/locks/here").await.status, 200);
        for route in ["history", "history/grants"] {
            assert_eq!(
                column(&world, &[], &format!("/v1/{route}?limit=1"), "lock").await,
                json!(["here"])
            );
            let there = format!("/v1/zones/other/{route}?limit=1");
            assert_eq!(column(&world, &[], &there, "lock").await, json!(["there"]));
        }
    });
}

#[test]
fn items_and_changes_are_events_and_limits_and_queues_have_statistics() {
    test(async {
        let world = World::real().await;
        let limit = world
            .request(Method::PUT, "/v1/limits/jobs?group=repo&max=3", &[], "")
            .await;
        assert_eq!(limit.status, 201, "{}", limit.text);
        for address in [
            "/v1/locks?limits=repo=web",
            "/v1/locks?limits=other=1",
            "/v1/queues/mail/items",
            "/v1/queues/mail/items",
            "/v1/queues/mail:take",
        ] {
            assert_eq!(world.post(address).await.status, 200, "{address}");
        }
        let set = world
            .request(Method::PATCH, "/v1/config?history_size=2MiB", &[], "")
            .await;
        assert_eq!(set.status, 200, "{}", set.text);
        let events = column(
            &world,
            &[],
            "/v1/history?reserved=true&newest=true&limit=2",
            "event",
        )
        .await;
        let expected = [
            "configured",
            "granted",
            "pushed",
            "pushed",
            "granted",
            "granted",
            "limit_changed",
        ];
        assert_eq!(events, json!(expected));
        assert_eq!(
            column(&world, &[], "/v1/history?limit=2", "event").await,
            json!([])
        );
        let of_limit = world
            .get("/v1/history/statistics?limit_name=jobs")
            .await
            .json();
        assert_eq!(of_limit["grants"], 1, "{of_limit}");
        let of_queue = world
            .get("/v1/history/statistics?queue=mail&steps=1")
            .await
            .json();
        assert_eq!(
            (&of_queue["grants"], &of_queue["series"][0]["items"]),
            (&1.into(), &2.into())
        );
    });
}

#[test]
fn a_history_that_is_turned_off_is_empty_and_says_so() {
    test(async {
        let world = World::real().await;
        take_and_release(&world, &[], "a").await;
        let set = world
            .request(Method::PATCH, "/v1/config?history_age=0", &[], "")
            .await;
        assert_eq!(set.status, 200, "{}", set.text);
        take_and_release(&world, &[], "b").await;
        let past = world.get("/v1/history").await.json();
        assert_eq!(past["coverage"]["off"], true);
        assert_eq!(
            (&past["events"], &past["complete"]),
            (&json!([]), &false.into())
        );
    });
}

#[test]
fn an_unclear_question_is_refused_with_its_field() {
    test(async {
        let world = World::real().await;
        for (address, field) in [
            ("history?from=yesterday", "from"),
            ("history?from=1798285864", "from"),
            ("history?from=2999-01-01T00:00:00Z", "from"),
            ("history?from=1h&to=2h", "to"),
            ("history?from=13:50-14:10&time_zone=UTC", "from"),
            ("history/waits?at=14:03&time_zone=Mars/Olympus", "time_zone"),
            ("history?cursor=1-2.3", "cursor"),
            ("history?lock=a&prefix=b", "lock"),
            ("history/grants?at=2999-01-01T00:00:00Z", "at"),
            ("history/grants?at=1h&from=2h", "at"),
            ("history/grants?lock=%7B_limit=%22jobs%22%7D", "lock"),
            ("history/statistics?queue=a&lock=b", "queue"),
            ("history/statistics?queue=a%22b", "queue"),
            ("history/statistics?limit_name=a&prefix=b", "limit_name"),
            ("history/statistics?steps=1001", "steps"),
            ("history/extract?entries=1.2.3", "entries"),
        ] {
            world.get(&format!("/v1/{address}")).await.assert_problem(
                400,
                "bad-value",
                Some(field),
            );
        }
        for (query, field) in [
            ("history_age=30", "history_age"),
            ("history_size=big", "history_size"),
            ("history_age=1d&rights=on", "history_age"),
            ("history_size=30", "history_size"),
            ("history_age=11y", "history_age"),
        ] {
            let refused = world
                .request(Method::PATCH, &format!("/v1/config?{query}"), &[], "")
                .await;
            refused.assert_problem(400, "bad-value", Some(field));
        }
    });
}

#[test]
fn the_length_of_a_queue_is_hidden_from_a_user_of_one_channel() {
    test(async {
        let world = World::real().await;
        let right = crate::client::percent_encode(r#"read {_queue="mail", to="ann"}"#);
        let ann = add(&world, "ann", &right).await;
        for to in ["bob", "ann"] {
            let pushed = world
                .post(&format!("/v1/queues/mail/items?channel=to={to}"))
                .await;
            assert_eq!(pushed.status, 200, "{}", pushed.text);
        }
        let address = "/v1/history/statistics?queue=mail&steps=1";
        assert_eq!(world.get(address).await.json()["series"][0]["items"], 2);
        let seen = world
            .request(Method::GET, address, &[&ann], "")
            .await
            .json();
        assert_eq!(
            (&seen["grants"], seen["series"][0].get("items")),
            (&0.into(), None)
        );
    });
}

#[test]
fn a_server_that_answers_alone_vouches_only_for_the_time_before_its_last_entry() {
    test(async {
        let world = World::real().await;
        take_and_release(&world, &[], "a").await;
        for (query, is_complete) in [("at=1m", true), ("at=now", false), ("from=1h", false)] {
            let answer = world
                .get(&format!("/v1/history/grants?stale=true&{query}"))
                .await;
            assert_eq!(answer.json()["complete"], is_complete, "{query}");
        }
    });
}

#[test]
fn a_claim_that_has_waited_since_before_the_period_counts() {
    test(async {
        let world = World::real().await;
        assert_eq!(world.post("/v1/locks/stuck").await.status, 200);
        let queued = world
            .request(
                Method::POST,
                "/v1/locks/stuck?wait=1h&async=true",
                &["Idempotency-Key: k"],
                "",
            )
            .await;
        assert_eq!(queued.status, 202, "{}", queued.text);
        // This wait lets time pass.
        assert_eq!(
            world.post("/v1/locks/stuck?wait=300ms").await.json()["code"],
            "wait-timeout"
        );
        for (scope, waiting) in [("lock=stuck", 1), ("prefix=st", 1), ("lock=stu", 0)] {
            let found = world
                .get(&format!("/v1/history/statistics?{scope}&from=now&steps=1"))
                .await
                .json();
            assert!(
                found["series"][0]["waiting"].as_u64() >= Some(waiting),
                "{scope}: {found}"
            );
            assert!(
                waiting > 0 || found["series"][0]["waiting"] == 0,
                "{scope}: {found}"
            );
        }
    });
}

#[test]
fn holders_around_a_step_back_of_the_clock_are_not_called_complete() {
    test(async {
        let [from, to] = [1_700_000_000_000, 1_700_000_600_000].map(TimeOfDay::from_millis);
        let access = Reply::Read(
            LogPoint::default(),
            QueryResult::History(Box::new(HistoryAccess {
                slot: Slot::default(),
                time: Some(to),
                unreliable: vec![from..=to],
                visible: (&PermittedLocks::ALL).into(),
                may_read_config: true,
                live: LiveClaims::default(),
            })),
        );
        let period = json!({"from": "2023-11-14T22:13:20.000Z", "to": "2023-11-14T22:23:20.000Z"});
        for (question, is_complete) in [
            ("/grants?at=2023-11-14T22:13:20Z", false),
            ("/grants?at=2023-11-14T22:23:20Z", false),
            ("/grants?from=2020-01-01T00:00:00Z", false),
            ("/waits?at=2023-11-14T22:13:20Z", false),
            ("/statistics?at=2023-11-14T22:13:20Z", false),
            ("/grants?at=2023-11-14T22:13:19Z", true),
            ("/grants?at=2023-11-14T22:23:21Z", true),
            ("?from=2020-01-01T00:00:00Z", true),
            ("?from=2023-11-14T22:15:00Z", false),
        ] {
            let world = World::scripted(vec![vec![access.clone()]]).await;
            let answer = world.get(&format!("/v1/history{question}")).await.json();
            assert_eq!(answer["complete"], is_complete, "{question}: {answer}");
            assert_eq!(answer["coverage"]["unreliable"], json!([period]));
        }
    });
}
