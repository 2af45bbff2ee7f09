//! A server that is behind answers each route as the leader does, or tells the client to try again.
//!
//! The routes and their examples come from `/openapi.json`. The same test for the native commands is in
//! `core/src/node/tests/rights/outdated_refusals.rs`.

use serde_json::Value;
use std::net::SocketAddr;
use std::thread;
use std::time::Instant;
use tenure_tests::http::{Http, Response};
use tenure_tests::members::{Members, PATIENCE, wait_until};
use tenure_tests::network::in_network_namespace;

#[derive(Clone, Debug, Default)]
struct Request {
    method: String,
    target: String,
    headers: Vec<(String, String)>,
    body: String,
}

impl Request {
    fn new(method: &str, target: &str) -> Self {
        Self {
            method: method.to_uppercase(),
            target: target.to_owned(),
            ..Self::default()
        }
    }

    /// The example of an operation, with its required parameters.
    fn from_example(method: &str, path: &str, operation: &Value) -> Self {
        let mut request = Self::new(method, path);
        let parameters = operation["parameters"].as_array().into_iter().flatten();
        for parameter in parameters.filter(|it| it["required"] == true) {
            let name = text(&parameter["name"]);
            let example = text(&parameter["example"]);
            match text(&parameter["in"]).as_str() {
                "path" => request.target = request.target.replace(&format!("{{{name}}}"), &example),
                "query" => request.target = format!("{}?{name}={example}", request.target),
                _ => request = request.with_header(&name, &example),
            }
        }
        let content = &operation["requestBody"]["content"]["application/json"];
        let example = &content["examples"]["example"]["value"];
        if example.is_object() {
            request.body = example.to_string();
            request = request.with_header("Content-Type", "application/json");
        }
        request
    }

    fn with_header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    fn with_key(&self, user: &Value) -> Self {
        let credential = format!("Bearer {}", text(&user["api_key"]));
        self.clone().with_header("Authorization", &credential)
    }

    fn in_zone(&self, zone: &str) -> Self {
        let prefix = format!("/v1/zones/{zone}/");
        Self {
            target: self.target.replacen("/v1/", &prefix, 1),
            ..self.clone()
        }
    }

    fn send(&self, server: SocketAddr) -> Response {
        let headers = self.headers.iter();
        let headers = Vec::from_iter(headers.map(|(name, value)| (&**name, &**value)));
        let mut http = Http::connect(server, PATIENCE).expect("it listens");
        let sent = http.send_request(&self.method, &self.target, &headers, &self.body);
        sent.and_then(|()| http.receive(Instant::now() + PATIENCE))
            .unwrap_or_else(|error| panic!("{self:?}: {error}"))
    }
}

fn text(value: &Value) -> String {
    value.as_str().expect("it is a string").to_owned()
}

fn change(leader: SocketAddr, method: &str, target: &str) -> Value {
    let answer = Request::new(method, target).send(leader);
    assert!(answer.status < 300, "{target}: {answer:?}");
    answer.json()
}

fn examples(server: SocketAddr) -> Vec<Request> {
    let document = Request::new("GET", "/openapi.json").send(server).json();
    let mut requests = Vec::new();
    for (path, operations) in document["paths"].as_object().expect("it has paths") {
        for (method, operation) in operations.as_object().expect("it has operations") {
            requests.push(Request::from_example(method, path, operation));
        }
    }
    requests
}

/// The status and the error code of an answer. `None` if the client should try again.
fn final_outcome(answer: &Response) -> Option<String> {
    let problem: Value = serde_json::from_str(&answer.body).unwrap_or_default();
    let is_final = answer.status != 503 && problem["retryable"] != true;
    is_final.then(|| format!("{} {}", answer.status, problem["code"]))
}

/// Sends all requests at once, so that they arrive before the server notices that it is cut off.
fn final_outcomes(requests: &[Request], server: SocketAddr) -> Vec<Option<String>> {
    thread::scope(|scope| {
        let send = |request| scope.spawn(move || final_outcome(&Request::send(request, server)));
        let threads = Vec::from_iter(requests.iter().map(send));
        Vec::from_iter(
            threads
                .into_iter()
                .map(|it| it.join().expect("it is answered")),
        )
    })
}

#[test]
fn no_route_refuses_a_new_zone_key_or_permission() {
    let name = "lagging_server::no_route_refuses_a_new_zone_key_or_permission";
    in_network_namespace(name, || {
        let mut members = Members::in_network(3);
        members.start_all();
        let leader = members.leader(PATIENCE);
        let follower = leader % 3 + 1;
        let at_leader = members.http(leader);
        let at_follower = members.http(follower);
        let old_user = change(at_leader, "POST", "/v1/users?user=old&right=read+other");
        let old_admin = change(at_leader, "POST", "/v1/users?user=admin&right=admin");
        let whoami = Request::new("GET", "/v1/me").with_key(&old_admin);
        wait_until("the follower knows the users", || {
            whoami.send(at_follower).status == 200
        });
        let examples = examples(at_follower);

        members.network().isolate(follower);
        change(at_leader, "PUT", "/v1/zones/shop");
        change(at_leader, "POST", "/v1/users/old:allow?right=admin");
        let new_user = change(at_leader, "POST", "/v1/users?user=ci&right=admin");
        let mut requests = Vec::new();
        for example in &examples {
            requests.push(example.in_zone("shop"));
            requests.push(example.in_zone("shop").with_key(&old_admin));
            requests.push(example.with_key(&old_user));
            requests.push(example.with_key(&new_user));
            requests.push(example.clone());
        }

        // The first time it still relies on its leader, and the second time it has none.
        for _ in 0..2 {
            let outcomes = final_outcomes(&requests, at_follower);
            let retries = outcomes.iter().filter(|it| it.is_none()).count();
            assert!(
                retries > requests.len() / 2,
                "only {retries} examples need the leader"
            );
            let differences = requests
                .iter()
                .zip(outcomes)
                .filter_map(|(request, outcome)| {
                    let outcome = outcome?;
                    let expected = final_outcome(&request.send(at_leader))?;
                    (outcome != expected).then(|| format!("{request:?}: {outcome}, not {expected}"))
                });
            assert_eq!(differences.collect::<Vec<_>>().join("\n"), "");
        }
    });
}
