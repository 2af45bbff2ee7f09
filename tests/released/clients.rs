//! Clients of a release continue with this version: they retry, renew, resume their sessions, and
//! are served in order.

use crate::compare::assert_says;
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
        let told = store.told(name);
        let new = server.again(told);
        assert_eq!(told["status"], new.status, "{name}: {new:?}");
        let mut old = told["answer"].clone();
        // Claims with a higher priority may have been queued before it.
        let place = old.as_object_mut().and_then(|old| old.remove("position"));
        assert_eq!(place.is_some(), new.status == 202, "{name}");
        assert_says(name, &old, &new.json());
    }
}

/// Checks that tokens, secrets, fences and versions still work.
pub(crate) fn prove(store: &Store, server: &Server) {
    let word = |name: &str, word: &str| store.word(name, word);
    let with = |name: &str, method: &str, target: &str| {
        let token = word(name, "token");
        server.ask(method, target, &[("Lock-Token", &token)])
    };
    let renewed = with("leased", "PATCH", "/v1/locks/leased");
    says(200, &json!({"ttl_ms": 86_400_000}), &renewed);
    let verified = with("static", "POST", "/v1/locks/static:verify");
    says(200, &json!({"held": true, "holder": "alice"}), &verified);
    let verified = with("many", "POST", "/v1/locks/many/3:verify");
    says(200, &json!({"held": true, "permits": 2}), &verified);
    let other = with("leased", "PATCH", "/v1/locks/delay");
    says(403, &json!({"code": "bad-proof"}), &other);
    let revoked = with("revoked", "PATCH", "/v1/locks/revoked");
    assert!(revoked.json()["revoked_ms"].is_u64(), "{revoked:?}");
    let over = with("lost", "POST", "/v1/locks/lost:verify");
    says(200, &json!({"held": false}), &over);
    let signed = store.told("bound")["renew"].as_str().expect("it is signed");
    let target = format!("/v1/locks/bound?signature={signed}");
    says(200, &json!({}), &with("bound", "PATCH", &target));
    says(403, &json!({}), &with("bound", "DELETE", &target));

    let version = word("value", "version");
    let value = format!("/v1/locks/leader:write?value=10.0.0.8:9000&version={version}");
    let moved = with("leader", "POST", &value);
    assert_eq!(moved.status, 200, "{moved:?}");
    // Restores the earlier value.
    let back = "/v1/locks/leader:write?value=10.0.0.7:9000";
    assert_eq!(with("leader", "POST", back).status, 200);

    let ask = |target: &str| server.ask("POST", target, &[]);
    let fence = word("gated", "fence");
    let passed = ask(&format!("/v1/locks/disk:gate?fence={fence}"));
    says(200, &json!({}), &passed);
    let early = word("leased", "fence");
    let behind = ask(&format!("/v1/locks/disk:gate?fence={early}"));
    says(412, &json!({"code": "fence-behind"}), &behind);
    says(409, &json!({"code": "tainted"}), &ask("/v1/locks/gpu/2"));
    let closed = ask("/v1/zones/closing/locks/another");
    says(409, &json!({"code": "zone-closed"}), &closed);
    let full = ask("/v1/zones/shop/sessions");
    says(429, &json!({"code": "quota"}), &full);
    sessions(store, server);
}

/// Checks that sessions accept their secrets and have their grants.
fn sessions(store: &Store, server: &Server) {
    let with = |name: &str, method: &str, verb: &str| {
        let target = format!("/v1/sessions/{}{verb}", store.word(name, "session"));
        let secret = store.word(name, "secret");
        server.ask(method, &target, &[("Lock-Session", &secret)])
    };
    for name in ["session", "threads"] {
        let kept = with(name, "POST", ":keepalive");
        says(200, &json!({"ttl_ms": 86_400_000}), &kept);
    }
    let has = with("session", "GET", "").json();
    assert_eq!(has["next_seq"], 7, "{has}");
    let tokens = has["grants"].as_array().expect("they are listed").iter();
    let tokens: Vec<&Value> = tokens.map(|grant| &grant["token"]).collect();
    let told = ["in session", "entered"].map(|name| &store.told(name)["answer"]["token"]);
    assert_eq!(tokens, told);
    let fence = store.told("taken")["answer"]["fence"].clone();
    let taken = with("to be taken from", "POST", ":keepalive").json();
    assert_eq!(taken["taken"][0]["fence"], fence, "{taken}");
    let killed = with("to be killed", "POST", ":keepalive");
    says(410, &json!({"code": "session-gone"}), &killed);
}

/// Passes locks from holder to holder, in the order of the queue, with rising fences.
pub(crate) fn take_turns(store: &Store, server: &Server) {
    let release = |lock: &str, token: &str| {
        let target = format!("/v1/locks/{lock}");
        let released = server.ask("DELETE", &target, &[("Lock-Token", token)]);
        says(200, &json!({"already": false}), &released);
    };
    let mut highest = store.highest_fence();
    let mut next = |name: &str| {
        let granted = server.again(store.told(name));
        assert_eq!(granted.status, 200, "{name}: {granted:?}");
        let granted = granted.json();
        let fence = granted["fence"].as_u64().expect("it has a fence");
        assert!(fence > highest, "{name}: {fence} after {highest}");
        highest = fence;
        let token = granted["token"].as_str().expect("it has a token");
        token.to_owned()
    };
    release("leased", &store.word("leased", "token"));
    let carol = next("waits first");
    release("leased", &carol);
    let secret = store.word("session", "secret");
    let web = next("waits in session");
    let target = "/v1/locks/leased?seq=7&done_through=5";
    let headers = [("Lock-Token", &*web), ("Lock-Session", &secret)];
    says(200, &json!({}), &server.ask("DELETE", target, &headers));
    release("leased", &next("waits"));
    release("static", &store.word("static", "token"));
    release("ends", &store.word("ends", "token"));
    next("waits for many");
    release("permits", &store.word("permits", "token"));
    next("waits for permits");
    release("delay", &store.word("delayed", "token"));
    next("waits for the delay");
    let signed = store.told("bound")["release"]
        .as_str()
        .expect("it is signed");
    let target = format!("/v1/locks/bound?signature={signed}");
    let token = store.word("bound", "token");
    let released = server.ask("DELETE", &target, &[("Lock-Token", &token)]);
    says(200, &json!({"already": false}), &released);
}

#[track_caller]
fn says(status: u16, wanted: &Value, answer: &Response) {
    assert_eq!(answer.status, status, "{answer:?}");
    assert_says("answer", wanted, &answer.json());
}
