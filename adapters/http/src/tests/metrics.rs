//! Metrics that Prometheus reads.

use super::test_server::{World, config, test};
use bytes::BytesMut;
use http::Method;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tenure_core::base::ids::{ClusterId, NodeId};
use tenure_core::config::Config;
use tenure_rt::net::Listener;
use tenure_rt::spawn;

const LOCK: &str = "/v1/locks/deploy/prod";

impl World {
    /// The value of this series in `/metrics`.
    pub(super) async fn metric(&self, series: &str) -> f64 {
        let text = self.get("/metrics").await.text;
        let mut lines = text.lines().filter_map(|line| line.rsplit_once(' '));
        let found = lines.find(|(name, _)| *name == series);
        let (_, value) = found.unwrap_or_else(|| panic!("no {series} in {text}"));
        value.parse().expect("it is a number")
    }
}

#[test]
fn a_scrape_holds_what_happened() {
    const ACQUIRED: &str = "tenure_request_duration_seconds_count{operation=\"acquire\"}";
    const HELD: &str = "tenure_refusals_total{code=\"held\"}";
    test(async {
        let world = World::real().await;
        assert!(
            world.metric(HELD).await == 0.0,
            "it is there before it is needed"
        );

        assert_eq!(
            world.post(&format!("{LOCK}?holder=alice")).await.status,
            200
        );
        assert_eq!(world.post(&format!("{LOCK}?holder=bob")).await.status, 423);

        let got = world.get("/metrics").await;
        assert_eq!(got.header("content-type"), "text/plain; version=0.0.4");
        for (series, value) in [
            (ACQUIRED, 2.0),
            (HELD, 1.0),
            ("tenure_http_responses_total{status=\"423\"}", 1.0),
            ("tenure_is_leader", 1.0),
            ("tenure_has_leader", 1.0),
            ("tenure_elections_won_total", 1.0),
            ("tenure_grants", 1.0),
            ("tenure_tickets", 0.0),
        ] {
            let found = world.metric(series).await;
            assert!(found == value, "{series} is {found}, not {value}");
        }
        for series in [
            "tenure_log_applied_slot",
            "tenure_log_records_total",
            "tenure_log_sync_duration_seconds_count",
        ] {
            assert!(world.metric(series).await > 0.0, "{series}");
        }
    });
}

#[test]
fn time_in_the_queue_counts_as_wait_and_not_as_request_duration() {
    const ACQUIRED: &str = "tenure_request_duration_seconds_count{operation=\"acquire\"}";
    const WAITED: &str = "tenure_line_wait_duration_seconds_count{zone=\"default\"}";
    test(async {
        let world = Arc::new(World::real().await);
        let token = world
            .post(&format!("{LOCK}?holder=alice"))
            .await
            .str("token");
        let (there, waits) = (Arc::clone(&world), format!("{LOCK}?holder=bob&wait=20s"));
        let bob = spawn(async move { there.post(&waits).await });
        world.wait_for_queue(LOCK, 1).await;
        // The first answer of the log was that the claim waits.
        assert!(world.metric(ACQUIRED).await == 2.0);
        assert!(world.metric(WAITED).await == 0.0);
        assert!(world.metric("tenure_queue_length{queue=\"line\"}").await == 1.0);

        let proof = format!("lock-token: {token}");
        let got = world.request(Method::DELETE, LOCK, &[&proof], "").await;
        assert_eq!(got.status, 200);
        assert_eq!(bob.await.expect("it does not panic").status, 200);
        assert!(world.metric(ACQUIRED).await == 2.0);
        assert!(world.metric(WAITED).await == 1.0);
    });
}

#[test]
fn a_blocking_holder_is_named_after_the_next_scrape() {
    const ALICE: &str =
        "tenure_contended_waiting{holder=\"alice\",lock=\"deploy/prod\",zone=\"default\"}";
    const HELD: &str = "tenure_hold_duration_seconds_count{zone=\"default\"}";
    test(async {
        let world = Arc::new(World::real().await);
        let token = world
            .post(&format!("{LOCK}?holder=alice"))
            .await
            .str("token");
        let (there, waits) = (Arc::clone(&world), format!("{LOCK}?holder=bob&wait=20s"));
        let bob = spawn(async move { there.post(&waits).await });
        world.wait_for_queue(LOCK, 1).await;
        assert!(!world.get("/metrics").await.text.contains("alice"));
        // The node updates these metrics when it has something to do.
        world.wait_for_queue(LOCK, 1).await;
        assert!(world.metric(ALICE).await == 1.0);
        assert!(world.metric(HELD).await == 0.0);

        let proof = format!("lock-token: {token}");
        let got = world.request(Method::DELETE, LOCK, &[&proof], "").await;
        assert_eq!(got.status, 200);
        assert_eq!(bob.await.expect("it does not panic").status, 200);
        assert!(world.metric(HELD).await == 1.0);
        assert!(
            world
                .metric("tenure_grants_ended_total{how=\"released\"}")
                .await
                == 1.0
        );
        assert!(
            world
                .metric("tenure_log_decision_duration_seconds_count")
                .await
                > 2.0
        );
    });
}

#[test]
fn the_largest_work_queues_are_measured_after_the_next_scrape() {
    test(async {
        let world = World::real().await;
        for small in 0..100 {
            world.post(&format!("/v1/queues/{small}/items")).await;
        }
        for channel in 0..6 {
            let push = format!("/v1/queues/q/items?channel=n={channel}u8&attempts=1");
            assert_eq!(world.post(&push).await.status, 200);
        }
        let failing = world.post("/v1/queues/q:take").await;
        world
            .request_with_grant(Method::POST, &failing, ":fail")
            .await;
        world.post("/v1/queues/q:take").await;
        world.post("/v1/queues/q:take").await;
        // Items grow older while the log has no new entry.
        world.get("/v1/events?lock=none&wait=1500ms").await;
        assert!(!world.get("/metrics").await.text.contains("work_queue"));
        // The node updates these metrics when it has something to do.
        world.get("/v1/queues").await;
        let measured = async |name: &str| {
            let series = format!(r#"tenure_work_queue_{name}{{queue="q",zone="default"}}"#);
            world.metric(&series).await
        };
        for (name, value) in [("depth", 3.0), ("taken", 2.0), ("failed", 1.0)] {
            assert!(measured(name).await == value, "{name}");
        }
        assert!((1.0..600.0).contains(&measured("oldest_age_seconds").await));
        let text = world.get("/metrics").await.text;
        assert_eq!(text.matches("tenure_work_queue_depth{").count(), 100);
        let pushed = r#"tenure_request_duration_seconds_count{operation="push"}"#;
        assert!(world.metric(pushed).await == 106.0);
    });
}

#[test]
fn a_wrong_token_is_counted() {
    test(async {
        let world = World::real().await;
        let token = world
            .post(&format!("{LOCK}?holder=alice"))
            .await
            .str("token");
        let (fence, _) = token.split_once('.').expect("fence and secret");
        let wrong = format!("lock-token: {fence}.{}", "0".repeat(64));
        let got = world.request(Method::DELETE, LOCK, &[&wrong], "").await;
        got.assert_problem(403, "bad-proof", None);
        assert!(world.metric("tenure_wrong_proofs_total").await == 1.0);
    });
}

#[test]
fn without_a_quorum_metrics_are_told_all_the_same() {
    test(async {
        let world = World::with_servers(3).await;
        assert_eq!(world.get("/readyz").await.status, 503);
        assert!(world.metric("tenure_has_leader").await == 0.0);
    });
}

#[test]
fn a_server_says_how_it_is_in_the_numbers_of_its_metrics() {
    test(async {
        let world = World::real().await;
        world.post(&format!("{LOCK}?holder=alice")).await;

        let status = world.request_leader(&Method::GET, "/v1/server", &[], "");
        let status = status.await.json();

        assert_eq!(status["state"], "leader");
        assert_eq!(status["leader"], status["id"]);
        for (field, series) in [
            ("grants", "tenure_grants"),
            ("locks", "tenure_locks"),
            ("elections_won", "tenure_elections_won_total"),
            ("applied", "tenure_log_applied_slot"),
            ("decided", "tenure_log_decided_slot"),
            ("syncs", "tenure_log_sync_duration_seconds_count"),
        ] {
            let reported = status[field].as_f64().unwrap_or_default();
            assert!(reported > 0.0, "{field} of {status}");
            assert!(
                reported == world.metric(series).await,
                "{field} of {status}"
            );
        }
    });
}

/// Many clients can request the status of the servers at the same time.
#[test]
fn many_status_requests_are_one_query_to_another_server() {
    test(async {
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let other = Listener::bind(any).await.expect("a port is free");
        let mut members = config(2).members().to_vec();
        members[1].http = other.local_addr().expect("it listens").to_string();
        let queries = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&queries);
        drop(spawn(async move {
            loop {
                let (incoming, _) = other.accept().await;
                let mut stream = incoming.handshake().await.expect("there is nothing to do");
                count.fetch_add(1, Ordering::Relaxed);
                drop(stream.read(&mut BytesMut::new()).await);
                let mut answer = BytesMut::from("HTTP/1.1 200 OK\r\n\r\n{\"id\":2}");
                drop(stream.write_all(&mut answer).await);
            }
        }));
        let config = Config::new(ClusterId([7; 16]), NodeId::new(1), members);
        let world = World::with_config(config.expect("it is a cluster")).await;
        let world = Arc::new(world);
        let send = |world: Arc<World>| async move { world.get("/v1/servers").await };
        let callers: Vec<_> = (0..6).map(|_| spawn(send(Arc::clone(&world)))).collect();
        for caller in callers {
            let body = caller.await.expect("it does not panic").json();
            assert_eq!(body["servers"][1]["status"]["id"], 2, "{body}");
        }
        // A client that asks during a round gets the result of the next one.
        assert!(queries.load(Ordering::Relaxed) <= 2);
    });
}
