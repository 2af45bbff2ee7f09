//! What the first server checks and passes on, when another group must answer.

use super::{Groups, HOME, PATIENCE, is_granted, take};
use rustix::process::Signal;
use std::time::{Duration, Instant};
use tenure_core::base::ids::RequestId;
use tenure_core::node::input::{ClientRequest, Proof, Query};
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::{Lifetime, Mode, RetryIdentity};
use tenure_core::query::Listing;
use tenure_core::wire::client::ServerMessage;
use tenure_tests::http::Http;
use tenure_tests::native::{self, Native};

const PERTH: usize = 1;

fn claim(lock: &str) -> ClientRequest {
    native::acquire(lock, Mode::Exclusive, Lifetime::Static, Duration::ZERO, "")
}

/// The answer of home to the first request of a native connection with this key.
fn ask_natively(groups: &Groups, key: &str, zone: &str, request: &ClientRequest) -> ServerMessage {
    let mut client = groups.connect_native(HOME, zone);
    client.authenticate(key, PATIENCE).expect("it answers");
    let answer = client.request(RequestId::new(9), &RetryIdentity::None, request, PATIENCE);
    answer.expect("it answers").message
}

fn take_with_proof(client: &mut Native, lock: &str) -> Proof {
    match take(client, lock) {
        ServerMessage::Decided {
            answer: Answer::Granted(grant),
            token: Some(token),
            ..
        } => Proof::of(&grant, token),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_native_stranger_cannot_tell_a_zone_of_another_group_from_none() {
    let mut groups = Groups::start(&[], 1);
    let narrow = groups.operate(HOME, "user add narrow --allow lock+*").0;
    let of_other_zone = take_with_proof(&mut groups.connect_native(HOME, "default"), "a");
    let list = Query::List(Listing {
        limit: 1,
        ..Listing::default()
    });
    let requests = [
        claim("a"),
        ClientRequest::Read(list.clone()),
        ClientRequest::Stale(list),
        ClientRequest::release(of_other_zone),
    ];
    // A forwarded request would be refused as `not-ready`.
    groups.servers[PERTH].kill();
    for key in ["tnr_invented", narrow.trim()] {
        for request in &requests {
            let [hidden, absent] = ["shop", "none"].map(|zone| {
                format!("{:?}", ask_natively(&groups, key, zone, request)).replace(zone, "ZONE")
            });
            assert_eq!(hidden, absent, "{key}: {request:?}");
        }
    }
}

#[test]
fn a_release_needs_only_its_token_also_through_another_group() {
    let groups = Groups::start(&[], 1);
    let key = groups.operate(HOME, "user add nobody").0;
    let proof = take_with_proof(&mut groups.connect_native(PERTH, "shop"), "a");
    ask_natively(&groups, key.trim(), "shop", &ClientRequest::release(proof));
    let lock = "/v1/zones/shop/locks/a";
    let grant = groups.send(PERTH, &format!("POST {lock}"), &[]).json();
    let bearer = format!("Bearer {}", key.trim());
    let token = grant["token"].as_str().expect("it is free again");
    let headers = [("Authorization", bearer.as_str()), ("Lock-Token", token)];
    let released = groups.send(HOME, &format!("DELETE {lock}"), &headers);
    assert_eq!(released.status, 200, "{released:?}");
}

#[test]
fn a_zone_of_another_group_is_shown_without_its_usage() {
    let groups = Groups::start(&[], 1);
    groups.send(PERTH, "POST /v1/zones/shop/locks/a?ttl=1h", &[]);
    let shop = groups.send(PERTH, "GET /v1/zones/shop", &[]).json();
    assert_eq!(shop["name"], "shop");
    assert_eq!(shop.get("used"), None);
    let list = groups.send(PERTH, "GET /v1/zones", &[]).json();
    assert_eq!(list["zones"][1], shop);
    let config = groups.send(PERTH, "GET /v1/config", &[]).json();
    assert_eq!(config["zones"][1]["used"]["locks"], 1);
}

#[test]
fn a_user_who_may_not_read_the_configuration_learns_nothing_of_home() {
    let mut groups = Groups::start(&[], 1);
    let key = groups
        .operate(HOME, "user add narrow --allow lock+* --zone shop")
        .0;
    let bearer = format!("Bearer {}", key.trim());
    groups.send(HOME, "POST /v1/locks/a?ttl=1h", &[]);
    let zones = groups.send(PERTH, "GET /v1/zones", &[]).json();
    assert_eq!(zones["zones"][0]["used"]["locks"], 1, "home answers others");
    groups.servers[HOME].kill();
    for request in [
        "GET /v1/users",
        "GET /v1/zones",
        "GET /v1/zones/shop",
        "PUT /v1/zones/new",
        "POST /v1/groups/a:forget",
    ] {
        let answer = groups.send(PERTH, request, &[("Authorization", &bearer)]);
        assert_eq!(answer.status, 403, "{answer:?}");
    }
}

#[test]
fn changes_that_a_paused_server_has_held_take_no_effect_in_another_group() {
    let groups = Groups::start(&[], 1);
    let mut http = Http::connect(groups.http(HOME), PATIENCE).expect("it listens");
    let listed = http.request("GET", "/v1/zones/shop/locks", &[], PATIENCE);
    assert_eq!(listed.expect("it answers").status, 200);
    let mut tunneled = groups.connect_native(HOME, "shop");
    assert!(is_granted(&take(&mut tunneled, "first")));
    let mut clients = [tunneled, groups.connect_native(HOME, "shop")];

    groups.servers[HOME].signal(Signal::STOP);
    let sent = http.send_request("POST", "/v1/zones/shop/locks/http", &[], "");
    sent.expect("the kernel takes it");
    for (client, lock) in clients.iter_mut().zip(["tunneled", "new"]) {
        let sent = client.send_request(RequestId::new(8), &RetryIdentity::None, &claim(lock));
        sent.expect("the kernel takes it");
    }
    // The second claim waits until the requests are too old.
    for _ in 0..2 {
        let timer = "POST /v1/zones/shop/locks/timer?ttl=10500ms&wait=20s";
        assert_eq!(groups.send(PERTH, timer, &[]).status, 200);
    }
    groups.servers[HOME].signal(Signal::CONT);

    let until = Instant::now() + PATIENCE;
    let answer = http.receive(until).expect("it answers");
    assert_eq!(answer.json()["code"], "no-quorum", "{answer:?}");
    for client in &mut clients {
        let answer = client.receive(until).expect("it answers").message;
        assert!(matches!(answer, ServerMessage::Rejected(_)), "{answer:?}");
    }
    // The age of one request does not stay with its connection.
    while !is_granted(&take(&mut clients[0], "later")) {
        assert!(Instant::now() < until, "no later request is served");
    }
}

#[test]
fn a_group_explains_changes_of_its_members_and_answers_head_for_all_zones() {
    let groups = Groups::start(&[], 1);
    let explained = groups.send(PERTH, "PATCH /v1/members/1?location=au&explain=true", &[]);
    assert_eq!(explained.status, 200, "{explained:?}");
    let mut http = Http::connect(groups.http(HOME), PATIENCE).expect("it listens");
    let sent = http.send_request("HEAD", "/v1/all-zones/locks", &[], "");
    sent.expect("it is connected");
    let answered = http.receive_until("HTTP/1.1 200", Instant::now() + PATIENCE);
    answered.expect("it is the status of GET");
}
