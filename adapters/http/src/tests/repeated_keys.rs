//! A copy of a request has no second effect, whatever has happened since the first one.

use super::test_server::{TestResponse, World, test};
use crate::api::operation::ApiOperation;
use crate::api::route_lookup::find_operation;
use crate::api::routes::OPERATIONS;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Calls that succeed in this order. A name in angle brackets is a member of an earlier answer. The call
/// marked `*` has a key, and is repeated at the end. After `=>` it would have an effect as a new request.
/// Without that, it names something that never comes back.
const CASES: &[&str] = &[
    "* POST locks/a => DELETE locks/a",
    "* POST locks?key_values=k%3D1u8 => DELETE locks/%7Bk%3D1u8%7D",
    "POST locks/a; * PATCH locks/a?mode=cw; PATCH locks/a?mode=exclusive",
    "POST locks/a; * DELETE locks/a; POST locks/a",
    "POST locks/a; POST locks/a?wait=1h&async=true; * POST locks/a:transfer?to=<ticket>",
    "POST locks/a; * POST locks/a:revoke?fence=<fence>&after=1h&reason=x; DELETE locks/a; POST locks/a",
    "POST locks/a; * POST locks/a:force-unlock?fence=<fence>&hard=true&reason=x; POST locks/a",
    "* POST locks/a:write?value=1 => POST locks/a:write?value=2",
    "* POST locks:write?prefix=a&taints=x%3Dy => POST locks:write?prefix=a&taints=",
    "* POST locks/a:label?set=x%3Dy => POST locks/a:label?remove=x",
    "* POST locks/a:taint?set=x%3Dy => POST locks/a:taint?remove=x",
    "* POST locks:taint?prefix=a&set=x%3Dy => POST locks:taint?prefix=a&remove=x",
    "POST locks/a; * POST locks/a:gate?fence=<fence> => POST locks/a:gate?remove=true",
    "POST locks/a?permits=1&capacity=2; * POST locks/a:resize?capacity=3 => POST locks/a:resize?capacity=4",
    "* PUT limits/l?group=g&max=1 => DELETE limits/l",
    "PUT limits/l?group=g&max=1; * DELETE limits/l => PUT limits/l?group=g&max=1",
    "PUT limits/l?group=g&max=1; * PUT limits/l/overrides/o?group=g%3D1u8&max=2 => DELETE limits/l/overrides/o",
    "PUT limits/l?group=g&max=1; PUT limits/l/overrides/o?group=g%3D1u8&max=2; * DELETE limits/l/overrides/o \
     => PUT limits/l/overrides/o?group=g%3D1u8&max=2",
    "* POST queues/q/items => DELETE queues/q/items/<item>",
    "POST queues/q/items; * POST queues/q:take => POST <location>:done; POST queues/q/items",
    "POST queues/q/items; POST queues/q:take; * POST <location>:done; POST queues/q/items; POST queues/q:take",
    "POST queues/q/items?attempts=1; POST queues/q:take; * POST <location>:fail; POST queues/q/items; POST queues/q:take",
    "POST queues/q/items?attempts=1&delay=1h; * POST queues/q/items/<item>:retry \
     => POST queues/q:take; POST <location>:fail",
    "POST queues/q/items; * DELETE queues/q/items/<item>; POST queues/q/items",
    "POST queues/q/items?attempts=1; POST queues/q:take; POST <location>:fail; * POST queues/q:retry \
     => POST queues/q:take; POST <location>:fail",
    "* POST queues/q:retry => POST queues/q/items?attempts=1; POST queues/q:take; POST <location>:fail",
    "POST queues/q/items; * POST queues/q:drop?state=waiting => POST queues/q/items",
    "POST queues/q/items; POST queues/q/items; * POST queues/q:drop?state=waiting&limit=1 => GET queues",
    "POST locks/a; POST locks/a?wait=1h&async=true; * DELETE tickets/<ticket>; POST locks/a?wait=1h&async=true",
    "POST locks/a?ttl=1h; * PATCH locks/a?adopt=true; POST locks/b",
    "POST locks/a; * POST claims:withdraw; POST locks/b",
    "POST locks/a; * POST locks/a?detached=true&owner=o&ttl=1h => DELETE bookings?lock=a&owner=o",
    "POST locks/a; * DELETE bookings?lock=a&owner=o => POST locks/a?detached=true&owner=o&ttl=1h",
    "* POST sessions => DELETE sessions/<session>",
    "POST sessions; * DELETE sessions/<session>; POST sessions",
    "POST sessions; * POST sessions/<session>:kill?hard=true&reason=x; POST sessions",
];

/// Operations that change nothing for good, that name the state which they change, or that only servers call with a proof of their own.
const WITHOUT_KEY: [&str; 9] = [
    "attachLock",
    "signIn",
    "rotateTokenKey",
    "confirmSnapshot",
    "verifyLock",
    "keepSessionAlive",
    "transferLeader",
    "joinCluster",
    "syncGroup",
];

/// A call with its placeholders filled in.
struct Call {
    operation: &'static ApiOperation,
    address: String,
    proofs: Vec<String>,
}

impl Call {
    fn new(line: &str, known: &BTreeMap<String, String>) -> Self {
        let fill = |text: String, (name, value): (&String, &String)| {
            text.replace(&format!("<{name}>"), value)
        };
        let line = known.iter().fold(line.trim().to_owned(), fill);
        let (method, address) = line.split_once(' ').expect("it has both");
        let address = format!("/v1/{}", address.trim_start_matches("/v1/"));
        let path = address.split('?').next().unwrap_or_default();
        let found = find_operation(&method.parse().expect("it is a method"), path);
        let (operation, _) = found.ok().flatten().expect(&line);
        let proofs = [("Lock-Token", "token"), ("Lock-Session", "secret")].into_iter();
        let proofs = proofs.filter(|(header, _)| operation.is_in_example(header));
        let proofs = proofs
            .map(|(header, name)| format!("{header}: {}", known[name]))
            .collect();
        Self {
            operation,
            address,
            proofs,
        }
    }

    async fn send(&self, world: &World, key: &str) -> TestResponse {
        let key = format!("Idempotency-Key: {key}");
        let headers = Vec::from_iter(self.proofs.iter().chain([&key]).map(String::as_str));
        let method = self.operation.method.parse().expect("it is a method");
        world.request(method, &self.address, &headers, "").await
    }
}

/// All that clients can see, without the times.
async fn state(world: &World) -> Vec<Value> {
    fn remove_times(value: &mut Value) {
        if let Value::Object(members) = value {
            members.retain(|name, _| !name.ends_with("_ms"));
            members.values_mut().for_each(remove_times);
        } else if let Value::Array(items) = value {
            items.iter_mut().for_each(remove_times);
        }
    }
    let mut views = Vec::new();
    for view in [
        "locks",
        "locks/a",
        "limits",
        "queues/q/items",
        "tickets",
        "sessions",
    ] {
        views.push(world.get(&format!("/v1/{view}")).await.json());
    }
    views.iter_mut().for_each(remove_times);
    views
}

/// Runs a case, and returns the ID of the operation that it repeats.
async fn repeat_marked_call(case: &str) -> &'static str {
    let world = World::real().await;
    let mut known = BTreeMap::new();
    let mut marked = None;
    for (number, line) in case.replace("=>", ";").split(';').enumerate() {
        let call = Call::new(&line.replace('*', ""), &known);
        let key = number.to_string();
        let answer = call.send(&world, &key).await;
        assert!(
            answer.status.is_success(),
            "{case}: {line}: {}",
            answer.text
        );
        for (name, value) in answer.json().as_object().expect("it is an object") {
            let text = value
                .as_str()
                .map_or_else(|| value.to_string(), String::from);
            known.insert(name.clone(), text);
        }
        if line.contains('*') {
            marked = Some((call, key));
        }
    }
    let (call, key) = marked.expect("a call is marked");
    let before = state(&world).await;
    let copy = call.send(&world, &key).await;
    assert_eq!(state(&world).await, before, "{case}: {}", copy.text);
    let new = call.send(&world, "new").await;
    let has_effect = state(&world).await != before;
    assert_eq!(has_effect, case.contains("=>"), "{case}: {}", new.text);
    call.operation.id
}

#[test]
fn a_copy_with_the_same_key_changes_nothing() {
    test(async {
        let mut tested = BTreeSet::from(WITHOUT_KEY);
        for case in CASES {
            tested.insert(Box::pin(repeat_marked_call(case)).await);
        }
        for operation in OPERATIONS.iter().filter(|it| it.method != "GET") {
            // A change of the configuration names the version that it follows, in place of a key.
            let is_conditional = operation
                .error_codes_by_status()
                .values()
                .flatten()
                .any(|it| *it == "config-moved");
            assert!(
                is_conditional || tested.contains(operation.id),
                "add a case for {}",
                operation.id
            );
        }
    });
}

#[test]
fn a_request_for_many_items_refuses_the_key_of_another_one() {
    test(async {
        let world = World::real().await;
        let send = async |line| Call::new(line, &BTreeMap::new()).send(&world, "key").await;
        assert_eq!(
            send("POST queues/q:drop?selector=k%3D1u8").await.status,
            200
        );
        for other in [
            "POST queues/q:drop?selector=k%3D2u8",
            "POST queues/q:drop?selector=k%3D1u8&state=failed",
            "POST queues/q:drop?selector=k%3D1u8&limit=1",
            "POST queues/other:drop?selector=k%3D1u8",
            "POST queues/q:retry?selector=k%3D1u8",
        ] {
            assert_eq!(
                send(other).await.json()["code"],
                "request-id-reused",
                "{other}"
            );
        }
    });
}

#[test]
fn the_copy_of_a_request_for_many_items_fails_only_if_items_may_be_left_over() {
    test(async {
        let world = World::real().await;
        for (limit, status) in [(1, 409), (10, 200)] {
            let push = async || world.post(&format!("/v1/queues/q{limit}/items")).await;
            let drop = Call::new(
                &format!("POST queues/q{limit}:drop?state=waiting&limit={limit}"),
                &BTreeMap::new(),
            );
            push().await;
            push().await;
            assert_eq!(drop.send(&world, &limit.to_string()).await.status, 200);
            push().await;
            assert_eq!(drop.send(&world, &limit.to_string()).await.status, status);
        }
    });
}
