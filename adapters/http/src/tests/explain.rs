//! A request that is only to be explained changes nothing.

use super::test_server::{World, test};
use http::Method as M;

/// All events of locks so far, and the history of the configuration.
async fn histories(world: &World) -> (Vec<String>, String) {
    let events = world.get("/v1/events?limit=1000").await.json();
    let events = events["events"].as_array().expect("a list").iter();
    let moments = events.map(|event| event["at"].to_string()).collect();
    (moments, world.get("/v1/config").await.str("hash"))
}

/// A request, its headers, the expected forecast, and the holders that it names.
type Row<'a> = (M, String, &'a [&'a str], &'a str, &'a str);

/// At least one request of each kind. Alice holds `a`. The session `bob` holds `b`.
#[rustfmt::skip]
fn rows<'a>(fence: &serde_json::Value, bob: &str, by_alice: &'a [&'a str], by_bob: &'a [&'a str]) -> Vec<Row<'a>> {
    let none = [].as_slice();
    let row = |method, address: &str, by, would, whose| (method, address.to_owned(), by, would, whose);
    let force = format!("fence={fence}&reason=late");
    vec![
        row(M::POST, "locks/free", none, "get", ""),
        row(M::POST, "locks/a?wait=1s", none, "wait", "alice"),
        row(M::POST, "locks/a", none, "fail", "alice"),
        row(M::POST, "locks/a?ttl=connection", none, "fail", "alice"),
        row(M::POST, "zones/default/locks/a", none, "fail", "alice"),
        // The session would wait for itself.
        row(M::POST, "locks/b?seq=2&wait=1s", by_bob, "fail", "bob"),
        row(M::DELETE, "locks/a", by_alice, "do", "alice"),
        row(M::PATCH, "locks/a?ttl=1m", by_alice, "do", ""),
        row(M::PATCH, "locks/a?mode=shared", by_alice, "get", ""),
        row(M::POST, &format!("locks/a:revoke?{force}"), none, "do", "alice"),
        row(M::POST, &format!("locks/a:force-unlock?hard=true&{force}"), none, "do", "alice"),
        row(M::POST, "locks/a:write?value=x", none, "do", ""),
        row(M::POST, &format!("locks/a:gate?fence={fence}"), none, "do", ""),
        row(M::POST, "locks/a:resize?capacity=3", none, "fail", ""),
        row(M::POST, "locks/a:transfer?to=7", by_alice, "fail", ""),
        row(M::DELETE, "tickets/7", none, "fail", ""),
        row(M::POST, "sessions", none, "do", ""),
        row(M::POST, "sessions?identifier=bob", none, "fail", ""),
        row(M::POST, &format!("sessions/{bob}:keepalive"), by_bob, "do", ""),
        row(M::POST, &format!("sessions/{bob}:kill?hard=true&reason=late"), none, "do", "bob"),
        row(M::DELETE, &format!("sessions/{bob}"), by_bob, "do", "bob"),
        row(M::PUT, "zones/new?locks=5", none, "do", ""),
        row(M::PATCH, "config?members_min=1", none, "do", ""),
        row(M::POST, "members:invite", none, "do", ""),
    ]
}

#[test]
fn whatever_changes_something_is_explained_and_not_done() {
    test(async {
        let world = World::real().await;
        let alice = world.post("/v1/locks/a?holder=alice").await;
        let token = format!("lock-token: {}", alice.str("token"));
        let bob = world.post("/v1/sessions?identifier=bob").await;
        let secret = format!("lock-session: {}", bob.str("secret"));
        let (by_alice, by_bob) = ([token.as_str()], [secret.as_str()]);
        let got = world
            .request(M::POST, "/v1/locks/b?seq=1", &by_bob, "")
            .await;
        assert_eq!(got.status, 200, "{}", got.text);

        let before = histories(&world).await;
        let rows = rows(
            &alice.json()["fence"],
            &bob.str("session"),
            &by_alice,
            &by_bob,
        );
        for (method, address, headers, would, whose) in rows {
            let mark = if address.contains('?') { '&' } else { '?' };
            let address = format!("/v1/{address}{mark}explain=true");
            let got = world.request(method, &address, headers, "").await;
            assert_eq!(got.status, 200, "{address}: {}", got.text);
            let json = got.json();
            let holder = json["holders"][0]["holder"].as_str();
            let actual = (json["would"].as_str(), holder.unwrap_or_default());
            assert_eq!(actual, (Some(would), whose), "{address}: {json}");
        }
        assert_eq!(histories(&world).await, before);
    });
}

#[test]
fn an_explanation_is_refused_as_the_request_is() {
    test(async {
        let world = World::real().await;
        let token = world.post("/v1/locks/a").await.str("token");
        let before = histories(&world).await;
        // A leader transfer is no command of the log.
        let got = world.post("/v1/cluster:transfer-leader?explain=true").await;
        got.assert_problem(400, "invalid", None);
        let got = world.post("/v1/snapshot:confirm?explain=true").await;
        got.assert_problem(400, "bad-value", Some("explain"));
        assert!(world.get("/v1/server").await.json()["last_backup_ms"].is_null());
        // A wrong proof is an error here, too.
        let wrong = format!("lock-token: 1{token}");
        let address = "/v1/locks/a?explain=true";
        let got = world.request(M::DELETE, address, &[&wrong], "").await;
        got.assert_problem(403, "bad-proof", None);
        assert_eq!(histories(&world).await, before);
    });
}
