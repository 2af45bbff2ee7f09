//! Clients of a release continue with this version: they retry, renew, resume their sessions, and
//! are served in order.

use crate::compare::assert_includes;
use crate::fixtures::{Server, Store};
use serde_json::{Value, json};
use tenure_tests::http::Response;

/// Repeats answered requests word for word, within the minute for which the answers are remembered.
pub(crate) fn retry(store: &Store, server: &Server) {
    let names = [
        "once",
        "not then",
        "given back",
        "waits",
        "waits first",
        "waits for permits",
        "waits for the delay",
        "waits for many",
        "waits for any",
        "refused in session",
        "waits in session",
        "left once",
    ];
    for name in names {
        let recorded = store.recorded_exchange(name);
        let new = server.replay(recorded);
        assert_eq!(recorded["status"], new.status, "{name}: {new:?}");
        let mut old = recorded["answer"].clone();
        // Claims with a higher priority may have been queued before it.
        let position = old.as_object_mut().and_then(|old| old.remove("position"));
        assert_eq!(position.is_some(), new.status == 202, "{name}");
        assert_includes(name, &old, &new.json());
    }
}

/// Checks that tokens, secrets, fences and versions still work.
pub(crate) fn check_credentials(store: &Store, server: &Server) {
    let word = |name: &str, word: &str| store.recorded_field(name, word);
    let with = |name: &str, method: &str, target: &str| {
        let token = word(name, "token");
        server.request(method, target, &[("Lock-Token", &token)])
    };
    let renewed = with("leased", "PATCH", "/v1/locks/leased");
    assert_answer(200, &json!({"ttl_ms": 86_400_000}), &renewed);
    let verified = with("static", "POST", "/v1/locks/static:verify");
    assert_answer(200, &json!({"held": true, "holder": "alice"}), &verified);
    let verified = with("many", "POST", "/v1/locks/many/3:verify");
    assert_answer(200, &json!({"held": true, "permits": 2}), &verified);
    let other = with("leased", "PATCH", "/v1/locks/delay");
    assert_answer(403, &json!({"code": "bad-proof"}), &other);
    let revoked = with("revoked", "PATCH", "/v1/locks/revoked");
    assert!(revoked.json()["revoked_ms"].is_u64(), "{revoked:?}");
    let over = with("lost", "POST", "/v1/locks/lost:verify");
    assert_answer(200, &json!({"held": false}), &over);
    let signed = store.recorded_exchange("bound")["renew"]
        .as_str()
        .expect("it is signed");
    let target = format!("/v1/locks/bound?signature={signed}");
    assert_answer(200, &json!({}), &with("bound", "PATCH", &target));
    assert_answer(403, &json!({}), &with("bound", "DELETE", &target));

    let version = word("value", "version");
    let value = format!("/v1/locks/leader:write?value=10.0.0.8:9000&version={version}");
    let moved = with("leader", "POST", &value);
    assert_eq!(moved.status, 200, "{moved:?}");
    // Restores the earlier value.
    let back = "/v1/locks/leader:write?value=10.0.0.7:9000";
    assert_eq!(with("leader", "POST", back).status, 200);

    let post = |target: &str| server.request("POST", target, &[]);
    let fence = word("gated", "fence");
    let passed = post(&format!("/v1/locks/disk:gate?fence={fence}"));
    assert_answer(200, &json!({}), &passed);
    let early = word("leased", "fence");
    let behind = post(&format!("/v1/locks/disk:gate?fence={early}"));
    assert_answer(412, &json!({"code": "fence-behind"}), &behind);
    assert_answer(409, &json!({"code": "tainted"}), &post("/v1/locks/gpu/2"));
    let closed = post("/v1/zones/closing/locks/another");
    assert_answer(409, &json!({"code": "zone-closed"}), &closed);
    let full = post("/v1/zones/shop/sessions");
    assert_answer(429, &json!({"code": "quota"}), &full);
    sessions(store, server);
}

/// Checks that sessions accept their secrets and have their grants.
fn sessions(store: &Store, server: &Server) {
    let with = |name: &str, method: &str, verb: &str| {
        let target = format!(
            "/v1/sessions/{}{verb}",
            store.recorded_field(name, "session")
        );
        let secret = store.recorded_field(name, "secret");
        server.request(method, &target, &[("Lock-Session", &secret)])
    };
    for name in ["session", "threads"] {
        let renewed = with(name, "POST", ":keepalive");
        assert_answer(200, &json!({"ttl_ms": 86_400_000}), &renewed);
    }
    let has = with("session", "GET", "").json();
    assert_eq!(has["next_seq"], 7, "{has}");
    let tokens = has["grants"].as_array().expect("they are listed").iter();
    let tokens: Vec<&Value> = tokens.map(|grant| &grant["token"]).collect();
    let recorded =
        ["in session", "entered"].map(|name| &store.recorded_exchange(name)["answer"]["token"]);
    assert_eq!(tokens, recorded);
    let fence = store.recorded_exchange("taken")["answer"]["fence"].clone();
    let taken = with("to be taken from", "POST", ":keepalive").json();
    assert_eq!(taken["taken"][0]["fence"], fence, "{taken}");
    let killed = with("to be killed", "POST", ":keepalive");
    assert_answer(410, &json!({"code": "session-gone"}), &killed);
}

/// Passes locks from holder to holder, in the order of the queue, with rising fences.
pub(crate) fn check_queue_order(store: &Store, server: &Server) {
    let release = |lock: &str, token: &str| {
        let target = format!("/v1/locks/{lock}");
        let released = server.request("DELETE", &target, &[("Lock-Token", token)]);
        assert_answer(200, &json!({"already": false}), &released);
    };
    let mut highest = store.highest_fence();
    let mut next = |name: &str| {
        let granted = server.replay(store.recorded_exchange(name));
        assert_eq!(granted.status, 200, "{name}: {granted:?}");
        let granted = granted.json();
        let fence = granted["fence"].as_u64().expect("it has a fence");
        assert!(fence > highest, "{name}: {fence} after {highest}");
        highest = fence;
        let token = granted["token"].as_str().expect("it has a token");
        token.to_owned()
    };
    release("leased", &store.recorded_field("leased", "token"));
    let carol = next("waits first");
    release("leased", &carol);
    let secret = store.recorded_field("session", "secret");
    let web = next("waits in session");
    let target = "/v1/locks/leased?seq=7&done_through=5";
    let headers = [("Lock-Token", &*web), ("Lock-Session", &secret)];
    assert_answer(200, &json!({}), &server.request("DELETE", target, &headers));
    release("leased", &next("waits"));
    release("static", &store.recorded_field("static", "token"));
    release("ends", &store.recorded_field("ends", "token"));
    next("waits for many");
    release("permits", &store.recorded_field("permits", "token"));
    next("waits for permits");
    release("delay", &store.recorded_field("delayed", "token"));
    next("waits for the delay");
    let signed = store.recorded_exchange("bound")["release"]
        .as_str()
        .expect("it is signed");
    let target = format!("/v1/locks/bound?signature={signed}");
    let token = store.recorded_field("bound", "token");
    let released = server.request("DELETE", &target, &[("Lock-Token", &token)]);
    assert_answer(200, &json!({"already": false}), &released);
}

#[track_caller]
pub(crate) fn assert_answer(status: u16, expected: &Value, answer: &Response) {
    assert_eq!(answer.status, status, "{answer:?}");
    assert_includes("answer", expected, &answer.json());
}
