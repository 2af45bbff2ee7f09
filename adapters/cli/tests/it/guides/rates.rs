//! The guide to rate limits.

use super::pages::{blocks, substitute};
use super::site::{SHORT, Site, WAITS, json_body};
use crate::webhook_receiver::header;
use std::time::{Duration, Instant};

#[test]
fn finished_calls_count_towards_the_rate_and_a_refusal_says_when_to_retry() {
    let [setup, call, request, slow_down, look] = blocks("rate-limit.md");
    let setup = substitute(&setup, "--max 100 --per 1m", "--max 3 --per 1h");
    let site = Site::behind_firewall(&substitute(&setup, "--max 5", "--max 1"));
    let at_once = substitute(&call, "--wait 5m", "--try");
    site.install("call.sh", WAITS);
    let first = site.start("a", &call);
    site.wait_until_started(1);
    let refused = site.start("no", &at_once).expect_exit(73);
    assert!(refused.contains("running"), "{refused}");
    site.end("a", 0);
    first.expect_exit(0);
    site.expect_outputs(&look, &["calls", "call.sh"]);

    let grant = json_body(&site.send(&request));
    let [location, token] = ["location", "token"].map(|it| grant[it].as_str().expect(it));
    let released = site.send(&format!("DELETE {location}\nLock-Token: {token}"));
    assert_eq!(json_body(&released)["already"], false);
    site.install("call.sh", SHORT);
    site.start("b", &at_once).expect_exit(0);

    let refused = site.start("no", &at_once).expect_exit(73);
    assert!(
        refused.contains("calls") && refused.contains(" min"),
        "{refused}"
    );
    let answer = site.send(&request);
    assert!(answer.starts_with("HTTP/1.1 423"), "{answer}");
    let seconds = header(&answer, "retry-after").and_then(|it| it.parse::<u64>().ok());
    assert!(matches!(seconds, Some(3_000..=3_601)), "{answer}");
    let problem = json_body(&answer);
    assert_eq!(problem["code"], "limited");
    assert!(problem["retry_after_ms"].as_u64() > Some(3_000_000));
    site.run_as_operator(&substitute(&slow_down, "--max 10", "--max 2"));
    site.start("no", &at_once).expect_exit(73);
    site.run_as_operator("tenure limit rm calls/acme");
    site.start("other", &substitute(&at_once, "acme", "other"))
        .expect_exit(0);
    assert_eq!(site.started(), ["a", "b", "other"]);
}

#[test]
fn failed_and_cancelled_calls_count_unless_they_only_waited() {
    let [setup, call, _, slow_down, _] = blocks("rate-limit.md");
    let setup = substitute(&setup, "--per 1m", "--per 1h");
    let site = Site::behind_firewall(&substitute(&setup, "--max 5", "--max 1"));
    site.run_as_operator(&substitute(&slow_down, "--max 10", "--max 3"));
    site.install("call.sh", WAITS);
    let running = site.start("a", &call);
    site.wait_until_started(1);
    let waiting = site.start("no", &substitute(&call, "tenure lock", "exec tenure lock"));
    waiting.wait_for_line("waiting");
    waiting.cancel();
    running.cancel();
    for code in [3, 0] {
        site.end("b", code);
        site.start("b", &call).expect_exit(code);
    }
    let refused = site.start("no", &substitute(&call, "--wait 5m", "--try"));
    assert!(refused.expect_exit(73).contains("calls/acme"));
    assert_eq!(site.started(), ["a", "b", "b"]);
}

#[test]
fn a_call_above_the_rate_waits_until_a_permit_returns() {
    let [setup, call, _, _, _] = blocks("rate-limit.md");
    let site = Site::new(&substitute(&setup, "100 --per 1m", "2 --per 2s"));
    site.install("call.sh", SHORT);
    let began = Instant::now();
    for who in ["a", "b", "c"] {
        site.start(who, &call).expect_exit(0);
    }
    assert!(began.elapsed() >= Duration::from_secs(2));
    assert_eq!(site.started(), ["a", "b", "c"]);
}
