//! Checks the `OpenAPI` document: its fields with each operation, its paths with the router, and
//! its schemas with every response in any test.

use super::test_server::{TestResponse, World, group_restore_message, test};
use crate::api::openapi::document;
use crate::api::operation::ApiOperation;
use crate::api::route_lookup::find_operation;
use crate::api::routes::OPERATIONS;
use crate::client::percent_encode;
use crate::context::forwarding::FORWARDED_HEADERS;
use crate::request::path::is_zone_scoped;
use http::{Method, StatusCode, Uri};
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::sync::LazyLock;
use tenure_core::base::ids::SnapshotId;
use tenure_core::base::ids::ZoneId;
use tenure_core::config::{Change, GroupChange};
use tenure_core::node::input::{Admin, ClientRequest};
use tenure_core::node::output::{LogPoint, QueryResult, Reply};
use tenure_core::protocol::command::Configure;

pub(super) static DOCUMENT: LazyLock<Value> = LazyLock::new(document);

/// Whether a path is for people, or part of the documentation.
fn is_page(path: &str) -> bool {
    let mut parts = path.split('/').skip(1);
    matches!(parts.next(), Some("" | "docs" | "openapi.json" | "ui"))
}

impl ApiOperation {
    /// The address of the operation, with the values of `values` for its parameters.
    pub(super) fn address(&self, values: &BTreeMap<&str, String>) -> String {
        let mut address = self.path.to_owned();
        for name in self.path_parameters() {
            let value = values.get(name).cloned();
            let value = value.unwrap_or_else(|| text(&self.example_of(name)));
            let value = value.replace('/', "%2F");
            address = address.replace(&format!("{{{name}}}"), &value);
        }
        address
    }

    /// The example of a parameter in the document.
    fn example_of(&self, name: &str) -> Value {
        let parameters = &DOCUMENT["paths"][self.path][self.method.to_lowercase()]["parameters"];
        let mut parameters = parameters.as_array().expect("it has a list").iter();
        let found = parameters.find(|parameter| parameter["name"] == name);
        found.map_or(Value::Null, |parameter| parameter["example"].clone())
    }
}

fn text(value: &Value) -> String {
    let text = value.as_str().map(str::to_owned);
    text.unwrap_or_else(|| value.to_string())
}

/// The operation at this address, in any zone.
fn operation_at(method: &Method, path: &str) -> Option<&'static ApiOperation> {
    let in_zone = path.strip_prefix("/v1/zones/");
    let in_zone = in_zone.and_then(|rest| rest.split_once('/'));
    let in_zone = in_zone.map(|(_, rest)| format!("/v1/{rest}"));
    let in_zone = in_zone.filter(|path| is_zone_scoped(path));
    let found = find_operation(method, in_zone.as_deref().unwrap_or(path)).ok()??;
    (method != Method::HEAD).then_some(found.0)
}

/// Fails if the document does not describe this response.
pub(super) fn assert_documented(method: &Method, uri: &Uri, got: &TestResponse) {
    let Some(operation) = operation_at(method, uri.path()) else {
        assert!(
            !got.status.is_success() || is_page(uri.path()),
            "{method} {uri}"
        );
        return;
    };
    let query = uri.query().unwrap_or_default().to_ascii_lowercase();
    if query.contains("explain=true") && got.status.is_success() {
        return;
    }
    let status = got.status.as_u16();
    // Such as `GET /v1/locks/a:verify`.
    if status == StatusCode::METHOD_NOT_ALLOWED {
        return;
    }
    let kind = got
        .header("content-type")
        .split(';')
        .next()
        .unwrap_or_default();
    let responses =
        &DOCUMENT["paths"][operation.path][operation.method.to_lowercase()]["responses"];
    let content = &responses[status.to_string()]["content"][kind];
    assert!(
        content.is_object(),
        "{} does not answer {status} {kind}: {}",
        operation.id,
        got.text
    );
    if !kind.ends_with("json") {
        return;
    }
    let body = got.json();
    if let Some(code) = body["code"].as_str().filter(|_| !got.status.is_success()) {
        let codes = operation
            .error_codes_by_status()
            .remove(&status)
            .unwrap_or_default();
        assert!(
            codes.contains(&code),
            "{} does not say `{code}`: {}",
            operation.id,
            got.text
        );
    }
    super::schemas::check(operation, &status.to_string(), kind, &body);
}

/// A server with everything that the examples name, and the values for their parameters.
pub(super) async fn world_of_examples() -> (World, BTreeMap<&'static str, String>) {
    let world = World::real().await;
    let shared = "permits=2&capacity=3";
    let alice = world
        .post(&format!("/v1/locks/deploy%2Fprod?holder=alice&{shared}"))
        .await;
    let waits = format!("/v1/locks/deploy%2Fprod?holder=bob&wait=30s&async=true&{shared}");
    let bob = world
        .request(Method::POST, &waits, &["idempotency-key: bob"], "")
        .await;
    let session = world.post("/v1/sessions?identifier=host-7").await;
    // The second user is for the test of the routes, which uses that name.
    for user in ["ci", "3"] {
        let user = format!("/v1/users?user={user}&right=lock%20deploy/*");
        assert_eq!(world.post(&user).await.status, StatusCode::OK);
    }
    let key =
        "/v1/api-keys/5f0c81d27e4b7e4b7e4b7e4b7e4b7e4b7e4b7e4b7e4b7e4b7e4b7e4b20cd20cd?user=ci";
    assert_eq!(world.request(Method::PUT, key, &[], "").await.status, 200);
    let join = "peer=127.0.0.1:7642&client=127.0.0.1:7641&http=127.0.0.1:7640";
    let invitation = world
        .post("/v1/members:invite?approve=true")
        .await
        .str("secret");
    let joined = world
        .post(&format!("/v1/members:join?secret={invitation}&{join}"))
        .await;
    let added = "peer=127.0.0.1:7622&client=127.0.0.1:7621&http=127.0.0.1:7620&role=observer";
    let added = world.post(&format!("/v1/members?{added}")).await;
    assert_eq!(
        (joined.json()["id"].as_u64(), added.json()["id"].as_u64()),
        (Some(2), Some(3))
    );
    for limit in ["per-repo", "per-repo/overrides/web"] {
        let limit = format!("/v1/limits/{limit}?group=repo&max=3");
        assert_eq!(
            world.request(Method::PUT, &limit, &[], "").await.status,
            201
        );
    }
    let values = [
        (
            "item",
            world.post("/v1/queues/deploys/items").await.str("item"),
        ),
        ("Lock-Token", alice.str("token")),
        ("Idempotency-Key", "job-1".to_owned()),
        ("fence", alice.json()["fence"].to_string()),
        ("ticket", bob.str("ticket")),
        ("to", bob.str("ticket")),
        ("session", session.str("session")),
        ("Lock-Session", session.str("secret")),
        (
            "secret",
            world.post("/v1/members:invite").await.str("secret"),
        ),
    ];
    (world, values.into())
}

/// Brings the group `perth` into the state that an operation needs.
pub(super) async fn prepare_group(world: &World, operation: &str) {
    let invited = world.post("/v1/groups/perth:invite?count=1").await;
    let secret = invited.str("secret");
    let founder = silent_founder();
    let steps = [
        (Method::PUT, "/v1/zones/builds".to_owned()),
        (Method::PUT, "/v1/zones/ci".to_owned()),
        (
            Method::POST,
            format!(
                "/v1/members:join?secret={secret}&peer=127.0.0.1:7652&http={founder}&client={founder}&level=255"
            ),
        ),
        (Method::POST, "/v1/groups/perth:forget".to_owned()),
        (
            Method::POST,
            format!("/v1/groups:sync?message={}", group_restore_message(1)),
        ),
    ];
    let needed = match operation {
        "setGroupAddress" => 5,
        "syncGroup" => 4,
        _ => 3,
    };
    for (method, address) in steps.into_iter().take(needed) {
        let got = world.request(method, &address, &[], "").await;
        assert!(got.status.is_success(), "{address}: {}", got.text);
    }
    if operation == "cancelMove" {
        record_upgrade_of_groups(world).await;
        let planned = world.post("/v1/groups/perth:move?zones=ci").await;
        assert!(planned.status.is_success(), "{}", planned.text);
    }
}

/// The address of a founder that accepts connections and never answers, for as long as the tests run.
pub(super) fn silent_founder() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let listener = Box::leak(Box::new(listener));
    listener.local_addr().expect("it is bound")
}

/// Makes the change that the leader of home makes by itself once all groups are upgraded.
pub(super) async fn record_upgrade_of_groups(world: &World) {
    let upgrade = Configure {
        expect: world.config.current().shared().version().change,
        by: String::new(),
        change: Change::Group(GroupChange::Upgrade),
    };
    let request = ClientRequest::Admin(Admin::Configure(upgrade));
    let call = world.gateway.call_with_retry(request, ZoneId::default());
    drop(call.await);
}

/// A server at which the example of this operation succeeds.
async fn world_for_example(operation: &ApiOperation) -> (World, BTreeMap<&'static str, String>) {
    let (mut world, mut values) = world_of_examples().await;
    match operation.id {
        // The server of the examples has no disk.
        "saveSnapshot" => {
            let id = SnapshotId::default();
            world = World::scripted(vec![vec![Reply::Read(
                LogPoint::default(),
                QueryResult::Snapshot(id),
            )]])
            .await;
        }
        "acquireLock" => drop(values.insert("lock", "deploy/eu".to_owned())),
        "removeZone" | "showZone" => {
            values.insert("zone", "old".to_owned());
            for address in ["/v1/zones/old", "/v1/zones/old?state=draining"] {
                world.request(Method::PUT, address, &[], "").await;
            }
        }
        "signIn" | "signOut" | "removeTrustRule" => {
            values.insert(
                "rule_id",
                super::sign_in::trust(&world, "ci", "name_claim=sub").await,
            );
            values.insert("id_token", super::sign_in::valid_token());
            values.insert("user", "ci+ann".to_owned());
        }
        "addUser" => drop(values.insert("user", "ann".to_owned())),
        "approveMember" => drop(values.insert("member", "2".to_owned())),
        "completeItem" | "failAttempt" => {
            let taken = world.post("/v1/queues/deploys:take").await;
            values.insert("lock", percent_encode(&taken.str("lock")));
            values.insert("Lock-Token", taken.str("token"));
        }
        "moveZones" | "cancelMove" | "forgetGroup" | "syncGroup" | "setGroupAddress" => {
            values.insert("message", group_restore_message(1));
            prepare_group(&world, operation.id).await;
        }
        _ => {}
    }
    (world, values)
}

#[test]
fn every_example_does_what_it_says() {
    test(async {
        // An attachment names its own socket. `attachments.rs` has one.
        for operation in OPERATIONS
            .iter()
            .filter(|operation| operation.id != "attachLock")
        {
            let (world, values) = world_for_example(operation).await;
            let headers = operation.accepted_headers();
            let headers = headers.filter(|name| operation.is_in_example(name));
            let headers: Vec<String> = headers
                .map(|name| format!("{name}: {}", values[name]))
                .collect();
            let mut headers: Vec<&str> = headers.iter().map(String::as_str).collect();
            let mut fields = operation.example_body();
            for (name, value) in &mut fields {
                match values.get(name.as_str()) {
                    Some(values) if value.is_number() => {
                        *value = values.parse::<u64>().expect("a number").into()
                    }
                    Some(values) => *value = values.as_str().into(),
                    None => {}
                }
            }
            let mut address = operation.address(&values);
            let mut body = String::new();
            if operation.has_body() {
                headers.push("content-type: application/json");
                body = Value::Object(fields).to_string();
            } else {
                let pairs: Vec<String> = fields
                    .iter()
                    .map(|(name, value)| format!("{name}={}", text(value)))
                    .collect();
                address = format!("{address}?{}", pairs.join("&"));
            }
            let method = operation.method.parse().expect("it is a method");
            let got = world
                .request(method, address.trim_end_matches('?'), &headers, &body)
                .await;
            assert!(
                got.status.is_success(),
                "{}: {body}: {}",
                operation.id,
                got.text
            );
        }
    });
}

/// For an unknown field, the error lists the fields that the operation accepts.
#[test]
fn every_operation_takes_what_is_written() {
    test(async {
        let (world, values) = world_of_examples().await;
        for operation in OPERATIONS {
            let address = format!("{}?no-such-field=1", operation.address(&values));
            let method = operation.method.parse().expect("it is a method");
            let got = world.request(method, &address, &[], "").await;
            if ["isAlive", "isReady", "showMetrics", "listKeys"].contains(&operation.id) {
                assert_eq!(got.status, 200, "it looks at no parameters");
                continue;
            }
            got.assert_problem(400, "unknown-field", Some("no-such-field"));
            let takes = match operation.fields {
                [] => "this request takes no parameters".to_owned(),
                fields => format!("this request takes {}", fields.join(", ")),
            };
            assert_eq!(got.str("detail"), takes, "{}", operation.id);
        }
    });
}

#[test]
fn an_address_refuses_methods_that_no_operation_has() {
    test(async {
        let (world, values) = world_of_examples().await;
        for operation in OPERATIONS {
            let address = operation.address(&values);
            for method in ["GET", "PUT", "POST", "PATCH", "DELETE"] {
                let is_it = |one: &ApiOperation| one.path == operation.path && one.method == method;
                if !OPERATIONS.iter().any(is_it) {
                    let method = method.parse().expect("it is a method");
                    let got = world.request(method, &address, &[], "").await;
                    got.assert_problem(405, "method-not-allowed", None);
                }
            }
        }
    });
}

#[test]
fn a_misspelled_verb_is_answered_with_those_that_there_are() {
    test(async {
        let world = World::real().await;
        for (address, verbs) in [
            (
                "/v1/members/1:x",
                ":role, :replace, :approve, :drain and :undrain",
            ),
            ("/v1/sessions/1:x", ":keepalive and :kill"),
            (
                "/v1/users/cert:ci:x",
                ":key, :sign-out, :allow and :disallow",
            ),
            ("/v1/queues/q/items/7:x", "the only action here is :retry"),
            ("/v1/locks/a:x?capacity=2", "unknown action `:x`"),
        ] {
            let got = world.post(address).await;
            got.assert_problem(404, "not-found", None);
            assert!(got.str("detail").contains(verbs), "{}", got.text);
        }
        // A name may contain a colon.
        let got = world.request(Method::DELETE, "/v1/users/cert:ci", &[], "");
        assert!(got.await.str("detail").contains("no user cert:ci"));
    });
}

#[test]
fn few_operations_are_basic() {
    assert!(OPERATIONS.iter().filter(|one| one.is_basic).count() <= 12);
}

/// If two structs had the same name, the second one would get a number, which means nothing to
/// readers.
#[test]
fn no_two_schemas_have_one_name() {
    let schemas = DOCUMENT["components"]["schemas"].as_object();
    let mut names = schemas.expect("it has schemas").keys();
    assert_eq!(names.find(|name| name.ends_with(char::is_numeric)), None);
}

#[test]
fn reads_of_the_configuration_list_the_parameter_stale() {
    for path in ["config", "config/history", "members", "users"] {
        let parameters = &DOCUMENT["paths"][format!("/v1/{path}")]["get"]["parameters"];
        assert_eq!(parameters[0]["name"], "stale", "{path}");
    }
}

#[test]
fn a_name_with_two_meanings_is_described_for_each_operation() {
    let items = &DOCUMENT["paths"]["/v1/queues/{queue}/items"]["get"]["parameters"];
    assert_eq!(items[1]["name"], "state");
    assert_eq!(items[1]["schema"]["enum"][0], "waiting");
    let zone = &DOCUMENT["paths"]["/v1/zones/{zone}"]["put"]["requestBody"]["content"];
    let state = &zone["application/json"]["schema"]["properties"]["state"];
    assert_eq!(state["enum"][0], "open");
}

#[test]
fn every_header_of_an_operation_is_forwarded_to_the_owner() {
    for header in OPERATIONS.iter().flat_map(ApiOperation::accepted_headers) {
        let name = header.to_ascii_lowercase();
        assert!(FORWARDED_HEADERS.contains(&name.as_str()), "{header}");
    }
}

#[test]
fn every_operation_of_a_zone_is_described_for_all_zones() {
    for operation in OPERATIONS.iter().filter(|it| is_zone_scoped(it.path)) {
        let path = format!("/v1/zones/{{zone}}{}", &operation.path["/v1".len()..]);
        let entry = &DOCUMENT["paths"][path][operation.method.to_lowercase()];
        assert_eq!(entry["parameters"][0]["name"], "zone", "{}", operation.id);
    }
}

#[test]
fn only_public_operations_need_no_key() {
    let scheme = &DOCUMENT["components"]["securitySchemes"]["apiKey"];
    assert_eq!(scheme["scheme"], "bearer");
    let is_public = |operation: &&ApiOperation| {
        DOCUMENT["paths"][operation.path][operation.method.to_lowercase()]["security"].is_array()
    };
    let public = Vec::from_iter(OPERATIONS.iter().filter(is_public).map(|it| it.id));
    assert_eq!(
        public,
        [
            "listProviders",
            "signIn",
            "joinCluster",
            "listKeys",
            "isAlive",
            "isReady"
        ]
    );
}
