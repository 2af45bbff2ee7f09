//! The rights of users over HTTP, and the errors without a right.

use super::sign_in::{signed_key, trust};
use super::test_server::{TestResponse, World, test};
use crate::api::operation::ApiOperation;
use crate::api::routes::OPERATIONS;
use crate::request::authentication::is_public_path;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::Method;
use std::collections::BTreeMap;
use tenure_core::base::hash::hash64;
use tenure_core::base::time::TimeOfDay;
use tenure_rt::clock::time_of_day;

/// Adds a user with a right, and returns the API key.
pub(super) async fn add(world: &World, user: &str, right: &str) -> String {
    let right = right.replace(' ', "%20");
    let got = world
        .post(&format!("/v1/users?user={user}&right={right}"))
        .await;
    assert_eq!(got.status, 200, "{}", got.text);
    format!("Authorization: Bearer {}", got.str("api_key"))
}

fn is_forbidden(got: &TestResponse) -> bool {
    got.status == 403 && got.json()["code"] == "forbidden"
}

/// The example of a CI job that may lock `deploy/*` and nothing else.
#[test]
fn a_job_locks_what_it_may_and_nothing_else() {
    test(async {
        let world = World::real().await;
        let job = add(&world, "ci", "lock deploy/*").await;
        let headers = [&*job];
        let send = |method, address: &'static str| world.request(method, address, &headers, "");
        let held = send(Method::POST, "/v1/locks/deploy/prod").await;
        assert_eq!(held.json()["holder"], "ci", "{}", held.text);
        let refused = send(Method::POST, "/v1/locks/billing/7").await;
        refused.assert_problem(403, "forbidden", None);
        let detail = "user ci may not lock billing/7 in zone default; an admin can allow it: \
                      tenure user allow 'ci' 'lock billing/7' --zone 'default'";
        assert_eq!(refused.str("detail"), detail);
        assert!(is_forbidden(&send(Method::GET, "/v1/users").await));
        assert!(is_forbidden(&send(Method::GET, "/metrics").await));
        let listed = send(Method::GET, "/v1/locks").await.json();
        assert_eq!(listed["locks"].as_array().map(Vec::len), Some(1));
        let me = send(Method::GET, "/v1/me").await.json();
        let right = serde_json::json!({"verb": "lock", "locks": "deploy/*", "zone": "default"});
        assert_eq!((&me["user"], &me["rights"][0]), (&"ci".into(), &right));
        // With another right the job gets the other lock, too. It loses it at once when the right
        // is removed.
        let rule = "/v1/users/ci:allow?right=lock%20billing/7";
        assert_eq!(world.post(rule).await.status, 200);
        assert_eq!(send(Method::POST, "/v1/locks/billing/7").await.status, 200);
        let rule = "/v1/users/ci:disallow?right=lock%20billing/7";
        assert_eq!(world.post(rule).await.status, 200);
        assert!(is_forbidden(
            &send(Method::GET, "/v1/locks/billing/7").await
        ));
        let removed = world.request(Method::DELETE, "/v1/users/ci", &[], "").await;
        assert_eq!(removed.status, 200, "{}", removed.text);
        let unknown = send(Method::GET, "/v1/locks/deploy/prod").await;
        unknown.assert_problem(401, "unauthenticated", None);
        assert_eq!(unknown.header("www-authenticate"), "Bearer");
        assert_eq!(world.get("/v1/locks/deploy/prod").await.status, 200);
    });
}

#[test]
fn a_user_learns_only_the_zones_of_its_permissions() {
    test(async {
        let world = World::real().await;
        let created = world.request(Method::PUT, "/v1/zones/lab", &[], "").await;
        assert_eq!(created.status, 200, "{}", created.text);
        let both = serde_json::json!(["default", "lab"]);
        assert_eq!(world.get("/v1/me").await.json()["zones"], both);
        for (user, right, zones) in [
            ("ann", "lock a&zone=*", both),
            ("bob", "force a&zone=lab", serde_json::json!(["lab"])),
            ("cron", "backup", serde_json::json!([])),
        ] {
            let key = add(&world, user, right).await;
            let me = world.request(Method::GET, "/v1/me", &[&key], "").await;
            assert_eq!(me.json()["zones"], zones, "{user}");
        }
    });
}

/// A file system has users of its own, and one of them would take all locks.
#[test]
fn a_service_takes_locks_for_its_users_and_each_has_a_quota() {
    test(async {
        let world = World::real().await;
        let dfs = add(&world, "dfs", "lock *").await;
        let take = async |user: &str, lock: &str| {
            let user = format!("On-Behalf-Of: {user}");
            let address = format!("/v1/locks/{lock}");
            world
                .request(Method::POST, &address, &[&dfs, &user], "")
                .await
        };
        let limit = async |user: &str, limit: &str| {
            let address = format!("/v1/users/{user}:allow?right=lock%20*&{limit}");
            world.post(&address).await
        };
        assert_eq!(limit("dfs", "max_locks=1").await.status, 200);
        let limited = take("alice", "a").await;
        limited.assert_problem(403, "forbidden", None);
        assert_eq!(limit("dfs+*", "max_locks=1").await.status, 200);
        assert_eq!(take("alice", "a").await.str("holder"), "dfs+alice");
        let full = take("alice", "b").await;
        full.assert_problem(429, "quota", None);
        assert_eq!(full.header("retry-after"), "1");
        assert_eq!(take("bob", "b").await.status, 200);
        take("b*b", "c").await.assert_problem(400, "invalid", None);
        let user = ["On-Behalf-Of: alice"];
        let local = world.request(Method::POST, "/v1/locks/c", &user, "").await;
        local.assert_problem(400, "invalid", None);
        let users = world.get("/v1/users").await.json();
        assert_eq!(users["users"][0]["rights"][0]["max_locks"], 1, "{users}");

        // A limit stays until it is changed.
        assert_eq!(limit("dfs%2B%2A", "rate=1").await.status, 200);
        let bob = [&*dfs, "On-Behalf-Of: bob"];
        let me = world.request(Method::GET, "/v1/me", &bob, "").await.json();
        let right = &me["rights"][0];
        assert_eq!(me["user"], "dfs+bob");
        assert_eq!(
            (&right["max_locks"], &right["rate"]),
            (&1.into(), &1.into())
        );
        assert_eq!(limit("dfs+*", "max_locks=none").await.status, 200);
        // One of them comes within a second after the one before.
        let mut last = take("eve", "c").await;
        assert_eq!(last.status, 200);
        for lock in ["d", "e", "f", "g", "h"] {
            if last.status == 200 {
                last = take("eve", lock).await;
            }
        }
        last.assert_problem(429, "too-fast", None);
        limit("dfs", "rate=0")
            .await
            .assert_problem(400, "bad-value", Some("rate"));
        let admin = world.post("/v1/users/dfs:allow?right=admin&rate=1").await;
        admin.assert_problem(400, "bad-value", Some("right"));
    });
}

#[test]
fn a_user_with_limits_keeps_them_when_it_is_added() {
    test(async {
        let world = World::real().await;
        let limited = "/v1/users/ci:allow?right=lock%20deploy/*&max_locks=100";
        assert_eq!(world.post(limited).await.status, 200);
        add(&world, "ci", "lock deploy/*").await;
        let users = world.get("/v1/users").await.json();
        let rights = &users["users"][0]["rights"];
        assert_eq!(rights[0]["max_locks"], 100, "{users}");
    });
}

#[test]
fn an_api_key_is_told_once_and_kept_as_a_hash() {
    test(async {
        let world = World::real().await;
        let first = add(&world, "ci", "lock a").await;
        let again = world.post("/v1/users?user=ci").await;
        again.assert_problem(400, "bad-value", Some("user"));
        let second = world.post("/v1/users/ci:key?ttl=90d&only=true").await;
        let key = second.str("api_key");
        let parts: Vec<usize> = key.split('_').map(str::len).collect();
        assert_eq!(parts, [3, 32, 32], "{key}");
        let old = world.request(Method::GET, "/v1/me", &[&first], "").await;
        old.assert_problem(401, "unauthenticated", None);
        let basic = format!(
            "Authorization: Basic {}",
            STANDARD.encode(format!("x:{key}"))
        );
        let me = world.request(Method::GET, "/v1/me", &[&basic], "").await;
        assert_eq!(me.str("user"), "ci");
        // Credentials for a proxy are ignored.
        let other = "Authorization: Bearer eyJhbGciOiJIUzI1NiJ9";
        let local = world.request(Method::GET, "/v1/me", &[other], "").await;
        assert_eq!(local.json()["user"], serde_json::Value::Null);
        for address in [
            "/v1/users",
            "/v1/config",
            "/v1/config/history",
            "/v1/server/history-deletion",
        ] {
            let text = world.get(address).await.text;
            assert!(!text.contains(&key[4..36]), "{address}: {text}");
        }
        let users = world.get("/v1/users").await.json();
        let keys = users["users"][0]["api_keys"].as_array().map(Vec::len);
        assert_eq!(keys, Some(1), "{users}");
        // A user with a newer key that lasts longer is to use that.
        let soon = async || {
            let users = world.get("/v1/users").await.json();
            let keys = users["users"][0]["api_keys"].as_array().cloned();
            let keys = keys.unwrap_or_default().into_iter();
            keys.map(|key| key["ends_soon"] == true).collect::<Vec<_>>()
        };
        world.post("/v1/users/ci:key?ttl=29d&only=true").await;
        assert_eq!(soon().await, [false]);
        world.post("/v1/users/ci:key?ttl=5min&only=true").await;
        assert_eq!(soon().await, [true]);
        world.post("/v1/users/ci:key").await;
        assert_eq!(soon().await, [false, false]);
        let unknown = world.post("/v1/users/bob:key").await;
        unknown.assert_problem(404, "not-found", None);
    });
}

#[test]
fn what_is_no_right_is_refused_with_what_would_be_one() {
    test(async {
        let world = World::real().await;
        for (right, field) in [
            ("right=own%20a", "right"),
            ("right=lock", "right"),
            ("right=lock%20a*b", "right"),
            ("right=admin%20a", "right"),
            ("right=admin&zone=default", "right"),
            ("ttl=9mo", "ttl"),
        ] {
            let got = world.post(&format!("/v1/users?user=ci&{right}")).await;
            got.assert_problem(400, "bad-value", Some(field));
        }
        let got = world.post("/v1/users?user=ci&right=read%20a&zone=no").await;
        got.assert_problem(404, "unknown-zone", Some("zone"));
        let got = world.post("/v1/users?user=root").await;
        got.assert_problem(400, "invalid", None);
    });
}

/// A user that may not see all zones gets the same answer for a hidden zone as for one that does
/// not exist.
#[test]
fn a_user_does_not_hear_which_zones_there_are() {
    test(async {
        let world = World::real().await;
        let made = world
            .request(Method::PUT, "/v1/zones/secret?locks=5", &[], "")
            .await;
        assert_eq!(made.status, 200);
        let job = add(&world, "ci", "lock deploy/*").await;
        for (method, rest) in [
            (Method::GET, "locks"),
            (Method::GET, "locks/a"),
            (Method::POST, "locks/a"),
            (Method::GET, "events"),
            (Method::GET, "history"),
            (Method::GET, "history/grants"),
            (Method::GET, "history/waits"),
            (Method::GET, "history/closures"),
            (Method::GET, "history/statistics?labels=kind=a"),
            (Method::GET, "history/statistics?limit_name=a"),
            (Method::GET, "tickets/7"),
            (Method::POST, "sessions"),
        ] {
            let respond = async |zone: &str| {
                let address = format!("/v1/zones/{zone}/{rest}");
                let got = world.request(method.clone(), &address, &[&job], "").await;
                assert!(is_forbidden(&got), "{address}: {}", got.text);
                got.text.replace(zone, "ZONE")
            };
            assert_eq!(respond("secret").await, respond("absent").await);
        }
        // Clients could forge a cursor for a zone that does not exist, if cursors contained the
        // zone's number.
        let mark = hash64(format!("{}\0/v1/tickets", u32::MAX).as_bytes()) >> 32;
        let paged = async |zone: &str| {
            let address = format!("/v1/zones/{zone}/tickets?cursor={mark:08x}-1");
            world
                .request(Method::GET, &address, &[&job], "")
                .await
                .status
        };
        assert_eq!(paged("secret").await, paged("absent").await);
        let admin = add(&world, "ann", "admin").await;
        let got = world
            .request(Method::GET, "/v1/zones/absent/locks", &[&admin], "")
            .await;
        got.assert_problem(404, "unknown-zone", None);
    });
}

/// Which users may call an operation: those with the right to read, lock and force every lock of
/// the zone, and an admin.
fn allowed(operation: &str) -> [bool; 4] {
    match operation {
        // Operations with a secret of their own as the proof, and those that return no secrets.
        "showCluster" | "showMe" | "isAlive" | "isReady" | "listKeys" | "releaseLock"
        | "joinCluster" | "closeSession" | "showSession" | "completeItem" | "failAttempt" => {
            [true; 4]
        }
        "showLock" | "listLocks" | "verifyLock" | "listTickets" | "showTicket" | "listEvents"
        | "listSessions" | "attachLock" => [true; 4],
        "acquireLock" | "acquireLocks" | "renewLock" | "transferLock" | "writeOnLock"
        | "passGate" | "resizeLock" | "cancelTicket" | "openSession" | "keepSessionAlive" => {
            [false, true, false, true]
        }
        "listLimits" | "showLimit" | "showOverride" | "listQueues" | "listItems" => [true; 4],
        "listHistory" | "listPastGrants" | "listPastWaits" | "showStatistics" => [true; 4],
        "listClosures" | "listOverrides" | "showQueue" => [true; 4],
        "listLocksOfAllZones" | "listLimitsOfAllZones" | "listQueuesOfAllZones" => [true; 4],
        "listGroups" | "setGroupAddress" | "moveZones" | "cancelMove" | "forgetGroup" => {
            [false, false, false, true]
        }
        "editLabels" | "pushItem" | "takeItem" | "withdrawClaim" | "cancelBooking" => {
            [false, true, false, true]
        }
        "editTaints" => [false, true, true, true],
        "listZones" | "showZone" | "removeZone" => [false, false, false, true],
        "putLimit" | "removeLimit" | "putOverride" | "removeOverride" => {
            [false, false, false, true]
        }
        "revokeLock" | "forceUnlock" | "taintPrefix" | "editPrefixTaints" | "killSession"
        | "retryItem" | "dropItem" | "retryItems" | "dropItems" => [false, false, true, true],
        "showConfig"
        | "listChanges"
        | "listConfigEvents"
        | "listMembers"
        | "listServers"
        | "showServer"
        | "showMetrics"
        | "listUsers"
        | "saveSnapshot"
        | "confirmSnapshot"
        | "copyHistory"
        | "estimateHistoryDeletion" => [false, false, false, true],
        "transferLeader" | "changePolicy" | "putZone" | "moveMember" | "removeMember"
        | "changeRole" | "drainMember" | "undrainMember" | "uninviteMember" | "addUser"
        | "removeUser" | "giveKey" | "setApiKey" | "removeApiKey" | "allowUser"
        | "disallowUser" => [false, false, false, true],
        // Only a client with the cluster's secret may let a server in.
        "addMember" | "replaceMember" | "approveMember" | "inviteMember" | "inviteGroup"
        | "syncGroup" => [false; 4],
        "listProviders" | "signIn" => [true; 4],
        "addTrustRule" | "removeTrustRule" | "signOut" => [false, false, false, true],
        "rotateTokenKey" => [false; 4],
        other => panic!("add the right that {other} needs here"),
    }
}

/// Sends the example of an operation. A change is only explained.
async fn try_example(
    world: &World,
    operation: &ApiOperation,
    values: &BTreeMap<&'static str, String>,
    credentials: &[&str],
) -> TestResponse {
    let headers = operation
        .accepted_headers()
        .filter(|name| operation.is_in_example(name));
    let headers = Vec::from_iter(headers.map(|name| format!("{name}: {}", values[name])));
    let mut headers = Vec::from_iter(headers.iter().map(String::as_str));
    headers.extend(credentials);
    let mut body = String::new();
    if operation.has_body() {
        body = serde_json::Value::Object(operation.example_body()).to_string();
    }
    let query = match operation.id {
        "cancelBooking" => "?explain=true&owner=ann&lock=a",
        _ if operation.method == "GET" => "",
        _ => "?explain=true",
    };
    let method = operation.method.parse().expect("it is a method");
    world
        .request(
            method,
            &(operation.address(values) + query),
            &headers,
            &body,
        )
        .await
}

const USERS: [(&str, &str); 4] = [
    ("reader", "read *"),
    ("locker", "lock *"),
    ("forcer", "force *"),
    ("ann", "admin"),
];

async fn example_values(world: &World) -> BTreeMap<&'static str, String> {
    let token = world.post("/v1/locks/deploy/prod").await.str("token");
    let session = world.post("/v1/sessions").await;
    BTreeMap::from([
        ("Lock-Token", token),
        ("Idempotency-Key", "job-1".to_owned()),
        ("Lock-Session", session.str("secret")),
        ("session", session.str("session")),
        ("member", "1".to_owned()),
    ])
}

#[test]
fn every_operation_is_allowed_exactly_to_users_with_the_right() {
    test(async {
        let world = World::real().await;
        let values = example_values(&world).await;
        for (nth, (user, right)) in USERS.into_iter().enumerate() {
            let key = add(&world, user, right).await;
            for operation in OPERATIONS {
                let got = try_example(&world, operation, &values, &[&key]).await;
                let id = operation.id;
                assert_eq!(
                    is_forbidden(&got),
                    !allowed(id)[nth],
                    "{id} {user}: {}",
                    got.text
                );
                assert_ne!(got.status, 401, "{id}");
            }
        }
    });
}

#[test]
fn a_signed_key_has_the_same_rights_but_for_users_until_it_ends() {
    test(async {
        let world = World::real().await;
        let values = example_values(&world).await;
        for (nth, (user, right)) in USERS.into_iter().enumerate() {
            add(&world, user, right).await;
            let rule = trust(&world, user, "name_claim=sub").await;
            let orphaned = signed_key(&world, user, time_of_day());
            world
                .request(Method::DELETE, &format!("/v1/trust-rules/{rule}"), &[], "")
                .await;
            trust(&world, user, "name_claim=sub").await;
            let expired = signed_key(&world, user, TimeOfDay::ZERO);
            let key = signed_key(&world, user, time_of_day());
            for operation in OPERATIONS.iter().filter(|it| !is_public_path(it.path)) {
                let send = async |credentials: &[&str]| {
                    try_example(&world, operation, &values, credentials).await
                };
                let id = operation.id;
                let got = send(&[&key]).await;
                // `sign_in.rs` sends these for things that exist.
                let is_of_users = ["/v1/users", "/v1/api-keys", "/v1/trust-rules"]
                    .iter()
                    .any(|it| operation.path.starts_with(it));
                match operation.method != "GET" && is_of_users || id == "removeZone" {
                    true => assert!(got.status.is_client_error(), "{id} {user}: {}", got.text),
                    false => assert_eq!(
                        is_forbidden(&got),
                        !allowed(id)[nth],
                        "{id} {user}: {}",
                        got.text
                    ),
                }
                assert_ne!(got.status, 401, "{id}");
                assert_eq!(send(&[&expired]).await.status, 401, "{id}");
                assert_eq!(send(&[&orphaned]).await.status, 401, "{id}");
                assert!(
                    send(&[&key, "On-Behalf-Of: bob"])
                        .await
                        .status
                        .is_client_error(),
                    "{id}"
                );
            }
        }
    });
}
