//! Closed locks, refusals, pools, and the statistics inside an incident.

use super::*;

async fn post(world: &World, headers: &[&str], address: &str) -> Value {
    let got = world.request(Method::POST, address, headers, "").await;
    assert!(got.status.is_success(), "{address}: {}", got.text);
    got.json()
}

async fn closures(world: &World, headers: &[&str], query: &str, field: &str) -> Value {
    column(
        world,
        headers,
        &format!("/v1/history/closures?limit=1&{query}"),
        field,
    )
    .await
}

#[test]
fn a_freeze_is_a_closure_of_each_selection_that_it_covers_while_it_lasts_and_afterwards() {
    test(async {
        let world = World::real().await;
        let rita = add(&world, "rita", "force deploy/*").await;
        let narrow = add(&world, "ci", "lock deploy/prod").await;
        post(&world, &[], "/v1/locks/deploy/prod:label?set=kind=env").await;
        post(&world, &[], "/v1/locks/dev/1:label?set=kind=phone").await;
        for edit in ["set=freeze=week", "remove=freeze"] {
            post(
                &world,
                &[&rita],
                &format!("/v1/locks:taint?prefix=deploy/&{edit}"),
            )
            .await;
            for query in [
                "lock=deploy/prod",
                "prefix=dep",
                "prefix=deploy/p",
                "labels=kind=env",
                "user=rita",
            ] {
                assert_eq!(
                    closures(&world, &[], query, "user").await,
                    json!(["rita"]),
                    "{query}"
                );
            }
            for query in [
                "lock=dev/1",
                "prefix=dev",
                "labels=kind=phone",
                "queue=mail",
                "user=ci",
            ] {
                assert_eq!(
                    closures(&world, &[], query, "user").await,
                    json!([]),
                    "{query}"
                );
            }
            for query in ["lock=deploy/prod", "prefix=deploy/p", "from=1h"] {
                assert_eq!(
                    closures(&world, &[&narrow], query, "prefix").await,
                    json!(["deploy/"]),
                    "{query}"
                );
            }
            let lasting = closures(&world, &[], "at=now", "taints").await;
            assert_eq!(
                lasting == json!([r#"{freeze="week"}"#]),
                edit.starts_with("set"),
                "{lasting}"
            );
        }
        let events = column(&world, &[], "/v1/history?reserved=true&user=rita", "event").await;
        assert_eq!(events, json!(["written", "written"]));
    });
}

#[test]
fn minimum_times_lock_delays_and_rates_name_the_holder_that_caused_them() {
    test(async {
        let world = World::real().await;
        post(&world, &[], "/v1/locks/cron?holder=early&ttl=1h&owner=ann").await;
        let released = world
            .request(
                Method::DELETE,
                "/v1/locks/cron?owner=ann&at_least=10m",
                &[],
                "",
            )
            .await;
        assert_eq!(released.status, 200, "{}", released.text);
        assert_eq!(
            closures(&world, &[], "lock=cron&at=now", "kind").await,
            json!(["minimum_time"])
        );
        assert_eq!(
            column(&world, &[], "/v1/history?lock=cron", "owner").await,
            json!(["ann", "ann"])
        );

        let lost = post(&world, &[], "/v1/locks/disk?holder=lost&lock_delay=20ms").await;
        post(
            &world,
            &[],
            &format!(
                "/v1/locks/disk:force-unlock?fence={}&hard=true&by=olga&reason=test",
                lost["fence"]
            ),
        )
        .await;
        post(&world, &[], "/v1/locks/disk?wait=10s").await;
        assert_eq!(
            closures(&world, &[], "holder=lost", "kind").await,
            json!(["lock_delay"])
        );
        assert_eq!(
            closures(&world, &[], "lock=disk&at=now", "kind").await,
            json!([])
        );

        let set = world
            .request(
                Method::PUT,
                "/v1/limits/calls?group=customer&max=1&per=10m",
                &[],
                "",
            )
            .await;
        assert!(set.status.is_success(), "{}", set.text);
        let call = world
            .post("/v1/locks/call?limits=customer=acme&holder=greedy")
            .await;
        let token = format!("Lock-Token: {}", call.str("token"));
        let adopted = world
            .request(Method::PATCH, "/v1/locks/call?adopt=true", &[&token], "")
            .await;
        assert_eq!(adopted.status, 200, "{}", adopted.text);
        assert_eq!(
            closures(&world, &[], "limit_name=calls&at=now", "holder").await,
            json!(["greedy"])
        );
    });
}

#[test]
fn statistics_name_the_victims_of_a_taint_a_limit_and_a_gate_but_count_no_retry() {
    test(async {
        let world = World::real().await;
        post(&world, &[], "/v1/locks/a:taint?set=broken=usb").await;
        for job in [1, 2, 2, 3] {
            let key = format!("Idempotency-Key: {job}");
            world
                .request(
                    Method::POST,
                    &format!("/v1/locks/a?holder=job-{job}"),
                    &[&key],
                    "",
                )
                .await;
        }
        world
            .request(
                Method::PUT,
                "/v1/limits/calls?group=customer&max=1",
                &[],
                "",
            )
            .await;
        for _ in 0..3 {
            world.post("/v1/locks?limits=customer=acme").await;
        }
        post(&world, &[], "/v1/locks/gate:gate?fence=8").await;
        world.post("/v1/locks/gate:gate?fence=7").await;
        let found = world
            .get("/v1/history/statistics?reserved=true&steps=1")
            .await
            .json();
        let groups = found["refusals"].as_array().unwrap().iter();
        let groups =
            Value::from_iter(groups.map(|it| json!([it["code"], it["count"], it["reason"]])));
        let expected = json!([
            ["tainted", 3, r#"{broken="usb"}"#],
            ["limited", 2, "calls"],
            ["fence-behind", 1, "8"]
        ]);
        assert_eq!(groups, expected);
        assert_eq!(
            found["refusals"][0]["holders"],
            json!(["job-1", "job-2", "job-3"])
        );
        assert_eq!(
            [
                &found["refused"],
                &found["series"][0]["refused"],
                &found["failed_waits"]
            ],
            [6, 6, 0]
        );
    });
}

#[test]
fn a_starving_pool_shows_its_broken_devices_and_counts_each_job_once() {
    test(async {
        let world = World::real().await;
        for device in 1..=4 {
            post(
                &world,
                &[],
                &format!("/v1/locks/dev/{device}:label?set=kind=phone"),
            )
            .await;
        }
        for address in [
            "dev/1",
            "dev/2",
            "other",
            "dev/3:taint?set=broken=usb",
            "dev/3:taint?set=lent=bob",
            "dev/4:taint?set=broken=usb",
        ] {
            post(&world, &[], &format!("/v1/locks/{address}")).await;
        }
        let claim = "/v1/locks?any=first&labels=kind=phone";
        world.post(&format!("{claim}&wait=5ms")).await;
        post(
            &world,
            &["Idempotency-Key: 1"],
            &format!("{claim}&wait=1h&async=true"),
        )
        .await;
        let tickets = world.get("/v1/tickets").await.json();
        assert_eq!(
            tickets["tickets"][0]["tainted_locks"],
            json!(["dev/3", "dev/4"])
        );
        let found = world
            .get("/v1/history/statistics?labels=kind=phone")
            .await
            .json();
        assert_eq!(found["locks"], 4);
        assert_eq!(
            ["held", "waited", "closed"].map(|it| &found["overlap"][it]["count"]),
            [2, 2, 2],
            "{found}"
        );
        let narrow = add(&world, "ci", "read dev/1").await;
        assert_eq!(
            column(
                &world,
                &[&narrow],
                "/v1/history/grants?labels=kind=phone",
                "lock"
            )
            .await,
            json!(["dev/1"])
        );
        assert_eq!(world.get("/v1/history?labels=kind=typo").await.status, 404);
    });
}

#[test]
fn a_second_freeze_does_not_get_the_victims_of_the_first() {
    test(async {
        let world = World::real().await;
        for reason in ["audit", "outage"] {
            post(
                &world,
                &[],
                &format!("/v1/locks/a:taint?set=freeze={reason}"),
            )
            .await;
            world.post("/v1/locks/a").await;
        }
        let found = world.get("/v1/history/statistics").await.json();
        assert_eq!(
            [0, 1].map(|it| &found["refusals"][it]["count"]),
            [1, 1],
            "{found}"
        );
    });
}
