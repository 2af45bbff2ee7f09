//! All routes. Each is called once, and then a crowd repeats what its handler asked of the node.

use super::Cost::{self, Point, Sliced};
use super::SIZE;
use super::state::{LONG_MS, LargeState, claim, ticket};
use crate::api::route_lookup::find_operation;
use crate::api::routes::OPERATIONS;
use crate::context::WAIT_MARGIN;
use crate::tests::openapi::{record_upgrade_of_groups, silent_founder};
use crate::tests::sign_in::valid_token;
use crate::tests::test_server::group_restore_message;
use crate::tests::test_server::{World, config, test};
use http::Method;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use tenure_core::base::time::HostTime;
use tenure_core::node::input::{Input, Request};
use tenure_core::node::output::Output;
use tenure_core::protocol::command::Mode;
use tenure_host::NodeInterface;
use tenure_rt::lock;

/// Calls that succeed in this order. A name in angle brackets is a member of an earlier answer.
const CALLS: &[(Cost, &str)] = &[
    (Point, "POST /v1/locks/http/a?ttl=1h"),
    (Point, "GET /v1/locks/busy"),
    (Point, "PATCH /v1/locks/http/a"),
    (Point, "POST /v1/locks/http/a:verify?fence=<fence>"),
    (Point, "POST /v1/locks/http/a:write?value=1"),
    (
        Sliced,
        "POST /v1/locks:write?prefix=http/frozen/&taints=a%3Db",
    ),
    (Point, "POST /v1/locks/http/a:label?set=a%3Db"),
    (Sliced, "POST /v1/locks/http/broken:taint?set=a%3Db"),
    (Sliced, "POST /v1/locks:taint?prefix=http/frozen/&remove=a"),
    (Point, "POST /v1/locks/http/a:gate?fence=<fence>"),
    (Point, "DELETE /v1/locks/http/a"),
    (Point, "POST /v1/locks/http/b?ttl=1h&permits=1&capacity=2"),
    (Point, "POST /v1/locks/http/b:resize?capacity=3"),
    (
        Point,
        "POST /v1/locks/http/b:revoke?fence=<fence>&after=1h&reason=test",
    ),
    (
        Point,
        "POST /v1/locks/http/b:force-unlock?fence=<fence>&hard=true&reason=test",
    ),
    (Point, "POST /v1/locks/http/given?ttl=1h"),
    (Point, "POST /v1/locks/http/given:transfer?to=<waiter>"),
    (
        Sliced,
        "POST /v1/locks?any=first&prefix=new/1/&tolerates=frozen%3D1u8&ttl=1h",
    ),
    (Sliced, "GET /v1/locks?sort=waiting()&limit=1000"),
    (Sliced, "GET /v1/locks?search=no+such+words"),
    (Sliced, "GET /v1/all-zones/locks?limit=1000"),
    (Sliced, "GET /v1/all-zones/limits?limit=1000"),
    (Sliced, "GET /v1/all-zones/queues?limit=1000"),
    (Sliced, "GET /v1/limits?limit=1000"),
    (Sliced, "PUT /v1/limits/http?group=http&max=1"),
    (
        Sliced,
        "PUT /v1/limits/http/overrides/one?group=http%3D1u8&max=2",
    ),
    (Sliced, "GET /v1/limits/repo"),
    (Sliced, "GET /v1/limits/repo/overrides?limit=1000"),
    (Sliced, "GET /v1/limits/http/overrides/one"),
    (Sliced, "DELETE /v1/limits/http/overrides/one"),
    (Sliced, "DELETE /v1/limits/http"),
    (Point, "POST /v1/queues/http/items?attempts=1"),
    (Point, "POST /v1/queues/http:take?ttl=1h"),
    (Point, "POST <location>:done"),
    (Point, "POST /v1/queues/http:take?ttl=1h"),
    (Point, "POST <location>:fail"),
    (Point, "POST /v1/queues/later/items?delay=1h"),
    (Point, "POST /v1/queues/later/items/<item>:retry"),
    (Point, "DELETE /v1/queues/later/items/<item>"),
    (Sliced, "POST /v1/queues/jobs:retry"),
    (Sliced, "POST /v1/queues/jobs:drop?state=failed"),
    (Sliced, "GET /v1/queues?limit=1000"),
    (Sliced, "GET /v1/queues/jobs"),
    (Sliced, "GET /v1/queues/jobs/items?state=failed"),
    (Sliced, "GET /v1/tickets?limit=1000"),
    (Sliced, "GET /v1/tickets?prefix=none"),
    (Sliced, "GET /v1/tickets/<last>"),
    (Point, "DELETE /v1/tickets/<last>"),
    (Point, "POST /v1/claims:withdraw"),
    (Point, "POST /v1/locks/busy?detached=true&owner=ann&ttl=1h"),
    (Point, "DELETE /v1/bookings?lock=busy&owner=ann"),
    (Sliced, "GET /v1/events?prefix=none"),
    (Point, "GET /v1/history"),
    (Sliced, "GET /v1/history/grants?at=now&limit=1000"),
    (
        Sliced,
        "GET /v1/history/waits?at=now&limit=1000&holder=none",
    ),
    (Sliced, "GET /v1/history/closures?at=now&limit=1000"),
    (Point, "GET /v1/server/history-deletion?history_age=1h"),
    (Sliced, "GET /v1/history/statistics"),
    (Point, "GET /v1/history/extract?entries=0.0.9.0"),
    (Point, "POST /v1/sessions?ttl=1h"),
    (Sliced, "GET /v1/sessions?limit=1000"),
    (Point, "GET /v1/sessions/<session>"),
    (Point, "POST /v1/sessions/<session>:keepalive"),
    (Point, "DELETE /v1/sessions/<session>"),
    (Point, "POST /v1/sessions?ttl=1h"),
    (
        Point,
        "POST /v1/sessions/<session>:kill?hard=true&reason=test",
    ),
    (Point, "GET /v1/me"),
    (Point, "GET /v1/users"),
    (Point, "POST /v1/users?user=ann"),
    (Point, "POST /v1/users/ann:key"),
    (
        Point,
        "PUT /v1/api-keys/5f0c81d27e4b7e4b7e4b7e4b7e4b7e4b7e4b7e4b7e4b7e4b7e4b7e4b20cd20cd?user=ann",
    ),
    (Point, "DELETE /v1/api-keys/5f0c81d2"),
    (
        Point,
        "POST /v1/users/ann/trust-rules?issuer=https://login.example&audience=locks&claims=groups=ci&name_claim=sub",
    ),
    (Point, "GET /v1/login?redirect_uri=https://locks.example/ui"),
    (Point, "POST /v1/login"),
    (Sliced, "POST /v1/users/ann+kim:sign-out"),
    (Sliced, "DELETE /v1/trust-rules/<id>"),
    (Point, "POST /v1/users/ann:allow?right=read%20a"),
    (Sliced, "POST /v1/users/ann:disallow?right=read%20a"),
    (Sliced, "DELETE /v1/users/ann"),
    (Point, "GET /v1/cluster"),
    (Point, "GET /v1/servers"),
    (Point, "GET /v1/server"),
    (Point, "POST /v1/snapshot:confirm"),
    (
        Point,
        "PUT /v1/token-key?stage=added&old_key_id=a&new_key=3e23e8160039594a33894f6564e1b1348bbd7a0088d42c4acb73eeaed59c009d",
    ),
    (Point, "POST /v1/cluster:transfer-leader"),
    (Point, "GET /.well-known/jwks.json"),
    (Point, "GET /healthz"),
    (Point, "GET /readyz"),
    (Point, "GET /metrics"),
    (Point, "GET /v1/config"),
    (Point, "GET /v1/zones"),
    (Point, "GET /v1/zones/default"),
    (Point, "PATCH /v1/config?members_min=1"),
    (Point, "GET /v1/config/history"),
    (Point, "GET /v1/config/events"),
    (Point, "PUT /v1/zones/default?locks=10000000"),
    (Point, "GET /v1/members"),
    (Point, "POST /v1/members?peer=127.0.0.1:7622&role=observer"),
    (Point, "PATCH /v1/members/<id>?location=au.perth"),
    (Point, "POST /v1/members/<id>:drain"),
    (Point, "POST /v1/members/<id>:undrain"),
    (
        Point,
        "POST /v1/members/<id>:replace?peer=127.0.0.1:7632&role=observer",
    ),
    (Point, "POST /v1/members/<id>:role?role=voter"),
    (Point, "DELETE /v1/members/<id>"),
    (Point, "POST /v1/members:invite"),
    (Point, "POST /v1/members:uninvite?secret=<secret>"),
    (Point, "POST /v1/members:invite?approve=true"),
    (
        Point,
        "POST /v1/members:join?secret=<secret>&peer=127.0.0.1:7642&level=255",
    ),
    (Point, "POST /v1/members/<id>:approve"),
    (Sliced, "GET /v1/snapshot"),
    (Point, "PUT /v1/zones/shop"),
    (Point, "PUT /v1/zones/old"),
    (Point, "PUT /v1/zones/old?state=draining"),
    (Point, "DELETE /v1/zones/old"),
    (Point, "POST /v1/groups/perth:invite?count=1"),
    (
        Point,
        "POST /v1/members:join?secret=<secret>&peer=127.0.0.1:7652&http=<founder>&client=<founder>&level=255",
    ),
    (Point, "GET /v1/groups"),
    (Point, "POST /v1/groups/oslo:invite"),
    (Point, "POST /v1/groups/oslo:forget"),
    (Point, "POST /v1/groups:sync?message=<restore>"),
    (Point, "PATCH /v1/groups/oslo?http=127.0.0.1:7630"),
    (Point, "POST /v1/groups/perth:move?zones=shop"),
    (Point, "POST /v1/groups/perth:cancel-move"),
];

/// Answers the requests of a host from the large state, and records them.
struct Relay {
    large: Arc<Mutex<LargeState>>,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl NodeInterface for Relay {
    fn step(&mut self, _: HostTime, input: Input, out: &mut Vec<Output>) {
        let rig = &mut lock(&self.large).rig;
        if let Input::Request { tag, mut request } = input {
            request.timing.arrived = None; // the node has another clock
            lock(&self.requests).push((*request).clone());
            let replies = rig.request_all(vec![*request]).into_iter();
            out.extend(replies.map(|reply| Output::Reply { tag, reply }));
        }
        out.extend(
            rig.take_config()
                .map(|config| Output::Configured { config }),
        );
    }

    fn wake_at(&self) -> Option<HostTime> {
        None
    }
}

/// The members of earlier answers.
#[derive(Default)]
struct Placeholders(BTreeMap<String, String>);

impl Placeholders {
    fn fill_in(&self, text: &str) -> String {
        let fill = |text: String, (name, value): (&String, &String)| {
            text.replace(&format!("<{name}>"), value)
        };
        self.0.iter().fold(text.to_owned(), fill)
    }

    fn add(&mut self, answer: &str) {
        let answer: BTreeMap<String, Value> = serde_json::from_str(answer).unwrap_or_default();
        for (name, value) in answer {
            let text = value.as_str().map(String::from);
            let text = text.or(value.as_u64().map(|number| number.to_string()));
            self.0.extend(text.map(|text| (name, text)));
        }
    }
}

/// Makes a call, and returns the ID of its operation.
async fn call(world: &World, known: &mut Placeholders, line: &str) -> Result<&'static str, String> {
    let line = known.fill_in(line);
    let (method, address) = line.split_once(' ').expect("it has both");
    let method: Method = method.parse().expect("it is a method");
    let path = address.split('?').next().unwrap_or_default();
    let found = find_operation(&method, path).ok().flatten();
    let (operation, _) = found.filter(|_| !line.contains('<')).ok_or(&line)?;
    let proofs = [
        ("Lock-Token", "token"),
        ("Lock-Session", "secret"),
        ("Idempotency-Key", "last"),
    ];
    let proofs = proofs.into_iter().filter(|(header, _)| {
        operation.required.contains(header) || operation.in_example.contains(header)
    });
    let headers = proofs.map(|(header, name)| known.fill_in(&format!("{header}: <{name}>")));
    let headers: Vec<String> = headers.collect();
    let headers: Vec<&str> = headers.iter().map(String::as_str).collect();
    let body = match operation.id {
        "signIn" => serde_json::json!({"id_token": valid_token()}).to_string(),
        _ => String::new(),
    };
    let got = world.request(method, address, &headers, &body).await;
    if !got.status.is_success() {
        return Err(format!("{line}: {}", got.text));
    }
    known.add(&got.text);
    Ok(operation.id)
}

pub(super) fn send_all(large: &Arc<Mutex<LargeState>>) {
    let requests = Arc::<Mutex<Vec<Request>>>::default();
    let relay = Relay {
        large: Arc::clone(large),
        requests: Arc::clone(&requests),
    };
    let (mut known, mut called) = (Placeholders::default(), BTreeSet::new());
    known
        .0
        .insert("last".into(), lock(large).ticket.to_string());
    known.0.insert("restore".into(), group_restore_message(2));
    known
        .0
        .insert("founder".into(), silent_founder().to_string());
    test(async {
        let world = World::start(relay, config(1), WAIT_MARGIN).await;
        for &(cost, line) in CALLS {
            if line.contains("<waiter>") {
                let waits = |_| claim("http/given", Mode::Exclusive, LONG_MS);
                let waiter = ticket(&lock(large).rig.fill(1, waits));
                known.0.insert("waiter".into(), waiter.to_string());
            }
            if line.contains(":move") {
                record_upgrade_of_groups(&world).await;
                lock(&requests).clear();
            }
            let result = call(&world, &mut known, line).await;
            let rig = &mut lock(large).rig;
            match result {
                Ok(id) => drop(called.insert(id)),
                Err(fault) => rig.add_fault(fault),
            }
            rig.check(line, cost, 1);
            for request in lock(&requests).drain(..) {
                rig.send_and_abandon(vec![request; SIZE.crowd]);
            }
            rig.check(line, cost, SIZE.crowd);
        }
    });
    called.insert("attachLock"); // it needs a socket, and asks the node only what `:verify` does
    for operation in OPERATIONS.iter().filter(|it| !called.contains(it.id)) {
        let fault = format!("add a call of {} that succeeds", operation.id);
        lock(large).rig.add_fault(fault);
    }
}
