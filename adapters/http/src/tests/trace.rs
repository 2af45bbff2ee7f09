//! Request IDs.

use super::test_server::{World, test};
use http::Method;
use tenure_core::node::output::{Failure, Reply};

const LOCK: &str = "/v1/locks/a";
const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";

#[test]
fn a_request_keeps_the_name_of_its_trace_and_gets_one_if_it_has_none() {
    test(async {
        let world = World::real().await;
        let header = format!("traceparent: 00-{TRACE}-00f067aa0ba902b7-01");
        let got = world.request(Method::POST, LOCK, &[&header], "").await;
        assert_eq!(got.header("request-id"), TRACE);
        let generated = world.get(LOCK).await;
        let generated = generated.header("request-id");
        assert_eq!(generated.len(), 32, "{generated}");
        // An invalid trace is ignored.
        let later = format!("traceparent: 01-{TRACE}-00f067aa0ba902b7-01-what comes later");
        assert_eq!(
            world
                .request(Method::GET, LOCK, &[&later], "")
                .await
                .header("request-id"),
            TRACE
        );
        for odd in [
            format!("traceparent: 00-{TRACE}-00f067aa0ba902b7-01-more"),
            format!("traceparent: ff-{TRACE}-00f067aa0ba902b7-01"),
            format!("traceparent: 00-{TRACE}-0000000000000000-01"),
            format!(
                "traceparent: 00-{}-00f067aa0ba902b7-01",
                TRACE.to_uppercase()
            ),
            "traceparent: 00-00000000000000000000000000000000-00f067aa0ba902b7-01".to_owned(),
            "traceparent: ".to_owned(),
        ] {
            let got = world.request(Method::GET, LOCK, &[&odd], "").await;
            assert_eq!(got.status, 200, "{odd}");
            let name = got.header("request-id");
            assert!(
                name.len() == 32 && name != TRACE && name != generated,
                "{odd}: {name}"
            );
        }
        let twice = world
            .request(Method::GET, LOCK, &[&header, &header], "")
            .await;
        assert_ne!(twice.header("request-id"), TRACE);
    });
}

#[test]
fn a_failed_request_is_answered_with_its_id_in_the_log() {
    test(async {
        let failed = |failure| vec![Reply::Failed(failure)];
        let world =
            World::scripted(vec![failed(Failure::NoQuorum), failed(Failure::BadProof)]).await;
        let got = world.post(LOCK).await;
        got.assert_problem(503, "no-quorum", None);
        assert_eq!(got.str("request"), got.header("request-id"));
        // The server works correctly, so its log does not mention the request.
        let token = format!("Lock-Token: 1.{}", "00".repeat(32));
        let refused = world.request(Method::DELETE, LOCK, &[&token], "").await;
        refused.assert_problem(403, "bad-proof", None);
        assert!(refused.json()["request"].is_null());
    });
}
