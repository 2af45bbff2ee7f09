//! Who was hurt, who ended it, and why an item failed.

use super::*;

async fn post(world: &World, headers: &[&str], address: &str) -> Value {
    world
        .request(Method::POST, address, headers, "")
        .await
        .json()
}

#[test]
fn waits_have_their_outcomes_in_lists_events_and_statistics() {
    test(async {
        let world = World::real().await;
        post(&world, &[], "/v1/locks/a?holder=stuck").await;
        post(&world, &[], "/v1/locks/a?holder=job-1&wait=5ms").await;
        let wait = |name: &str| format!("/v1/locks/a?holder={name}&wait=1h&async=true");
        post(&world, &["Idempotency-Key: 2"], &wait("job-2")).await;
        post(&world, &["Idempotency-Key: 2"], "/v1/claims:withdraw").await;
        post(&world, &["Idempotency-Key: 3"], &wait("job-3")).await;
        let outcomes = column(&world, &[], "/v1/history/waits?limit=1", "outcome").await;
        assert_eq!(outcomes, json!(["timed_out", "cancelled", null]));
        assert_eq!(
            column(&world, &[], "/v1/history/waits?at=now", "holder").await,
            json!(["job-3"])
        );
        assert_eq!(
            column(&world, &[], "/v1/history?holder=JOB-1", "outcome").await,
            json!([null, "timed_out"])
        );
        let found = world.get("/v1/history/statistics?lock=a").await.json();
        assert_eq!(
            [&found["failed_waits"], &found["timed_out"]],
            [2, 1],
            "{found}"
        );
    });
}

#[test]
fn each_attempt_has_its_item_and_its_reason() {
    test(async {
        let world = World::real().await;
        let mut items = Vec::new();
        for verb in ["fail?reason=mailbox+full", "done"] {
            items.push(
                world
                    .post("/v1/queues/mail/items?attempts=1")
                    .await
                    .str("item"),
            );
            let taken = world.post("/v1/queues/mail:take").await;
            let proof = format!("Lock-Token: {}", taken.str("token"));
            post(
                &world,
                &[&proof],
                &format!("{}:{verb}", taken.str("location")),
            )
            .await;
        }
        let attempts = column(&world, &[], "/v1/history/grants?queue=mail", "outcome").await;
        assert_eq!(attempts, json!(["failed", "done"]));
        let of_first = format!("/v1/history?item={}", items[0]);
        let events = column(&world, &[], &of_first, "event").await;
        assert_eq!(events, json!(["pushed", "granted", "failed", "released"]));
        let reason = "the attempt failed: mailbox full";
        assert_eq!(
            column(&world, &[], &of_first, "reason").await,
            json!([null, null, reason, reason])
        );
        let found = world.get("/v1/history/statistics?queue=mail").await.json();
        let counts = ["pushed", "done", "failed_attempts", "failed"].map(|it| &found["items"][it]);
        assert_eq!(counts, [2, 1, 1, 1], "{found}");
    });
}

#[test]
fn every_list_selects_by_limit_holder_and_fence() {
    test(async {
        let world = World::real().await;
        world
            .request(Method::PUT, "/v1/limits/jobs?group=repo&max=1", &[], "")
            .await;
        take_and_release(&world, &[], "other").await;
        let fence =
            post(&world, &[], "/v1/locks?limits=repo=web&holder=build-1").await["fence"].clone();
        post(
            &world,
            &[],
            "/v1/locks?limits=repo=web&holder=build-2&wait=5ms",
        )
        .await;
        for (question, holders) in [
            ("/grants?limit_name=jobs&at=now", json!(["build-1"])),
            ("/waits?limit_name=jobs", json!(["build-2"])),
            ("?limit_name=jobs", json!(["build-1", "build-2", "build-2"])),
            ("/grants?holder=ild-", json!(["build-1"])),
            (&format!("/grants?fence={fence}"), json!(["build-1"])),
            (&format!("?fence={fence}"), json!(["build-1"])),
        ] {
            assert_eq!(
                column(&world, &[], &format!("/v1/history{question}"), "holder").await,
                holders,
                "{question}"
            );
        }
    });
}

#[test]
fn a_user_is_found_on_behalf_of_another_and_not_by_a_name_that_was_typed() {
    test(async {
        let world = World::real().await;
        let job = add(&world, "ci", "lock *").await;
        let fence = post(&world, &[&job, "On-Behalf-Of: x"], "/v1/locks/a").await["fence"].clone();
        assert_eq!(
            column(&world, &[], "/v1/history/grants?user=ci", "user").await,
            json!(["ci+x"])
        );
        post(
            &world,
            &[],
            &format!("/v1/locks/a:force-unlock?fence={fence}&hard=true&by=alice&reason=r"),
        )
        .await;
        assert_eq!(
            column(&world, &[], "/v1/history?user=ci", "by").await,
            json!([null, "alice"])
        );
        for user in ["alice", "c"] {
            assert_eq!(
                column(&world, &[], &format!("/v1/history?user={user}"), "event").await,
                json!([])
            );
        }
    });
}

#[test]
fn an_answer_repeats_the_period_that_was_typed() {
    test(async {
        let world = World::real().await;
        let period = json!({"from": "2025-12-26T13:03:00.000Z", "to": "2025-12-26T13:03:59.999Z", "time_zone": "Europe/Berlin"});
        for route in [
            "history",
            "history/grants",
            "history/waits",
            "history/statistics",
        ] {
            let answer = world
                .get(&format!(
                    "/v1/{route}?at=26.12.2025+14:03&time_zone=europe/berlin"
                ))
                .await;
            assert_eq!(answer.json()["period"], period, "{route}");
        }
        let unescaped = world
            .get("/v1/history?from=2025-12-26T14:03:00+01:00")
            .await;
        assert_eq!(unescaped.json()["period"], json!({"from": period["from"]}));
    });
}

#[test]
fn a_list_of_changed_grants_leaves_out_those_that_were_held_throughout() {
    test(async {
        let world = World::real().await;
        post(&world, &[], "/v1/locks/quiet").await;
        post(&world, &[], "/v1/locks/quiet?wait=5ms").await;
        post(&world, &[], "/v1/locks/new").await;
        let began = column(&world, &[], "/v1/history/grants?lock=new", "began").await;
        let address = format!("/v1/history/grants?from={}", began[0].as_str().unwrap());
        assert_eq!(
            column(&world, &[], &address, "lock").await,
            json!(["quiet", "new"])
        );
        assert_eq!(
            column(&world, &[], &format!("{address}&changed=true"), "lock").await,
            json!(["new"])
        );
    });
}

#[test]
fn a_search_finds_locks_by_the_words_of_their_names_and_clients() {
    test(async {
        let world = World::real().await;
        let job = add(&world, "ci", "lock deploy/*").await;
        post(
            &world,
            &[&job],
            "/v1/locks/deploy/prod?holder=Runner-14&owner=%C3%84nne&ttl=1h",
        )
        .await;
        post(&world, &[], "/v1/locks/secret?holder=runner-14").await;
        post(
            &world,
            &["Idempotency-Key: 1"],
            "/v1/locks/secret?holder=waiter&wait=1h&async=true",
        )
        .await;
        for (words, headers, locks) in [
            ("runner-14", &[][..], json!(["deploy/prod", "secret"])),
            ("runner-14", &[&*job], json!(["deploy/prod"])),
            ("%22PROD%22+ci+%C3%A4nne", &[], json!(["deploy/prod"])),
            ("waiter", &[], json!(["secret"])),
            ("prod+waiter", &[], json!([])),
        ] {
            let address = format!("/v1/locks?limit=1&search={words}");
            assert_eq!(
                column(&world, headers, &address, "lock").await,
                locks,
                "{words}"
            );
        }
    });
}

#[test]
fn the_reason_of_a_refused_wait_names_no_pairs_of_other_locks() {
    test(async {
        let world = World::real().await;
        let reader = add(&world, "web", "read web/*").await;
        let set_limit = |max: u32| format!("/v1/limits/big?group=customer&max={max}");
        world.request(Method::PUT, &set_limit(1), &[], "").await;
        post(&world, &[], "/v1/locks?limits=customer=secret").await;
        let claim = "/v1/locks/web/1?limits=customer=secret&wait=1h&async=true";
        post(&world, &["Idempotency-Key: 1"], claim).await;
        world.request(Method::PUT, &set_limit(0), &[], "").await;
        for route in ["history", "history/waits", "events?since=0"] {
            let seen = world
                .request(Method::GET, &format!("/v1/{route}"), &[&reader], "")
                .await;
            assert!(
                seen.text.contains("the limit big has no room") && !seen.text.contains("secret"),
                "{}",
                seen.text
            );
        }
    });
}
