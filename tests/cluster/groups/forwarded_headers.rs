//! No header of a client changes who it is for the group to which its request is forwarded.

use super::{Groups, HOME, Machines, PATIENCE};
use serde_json::Value;
use tenure_tests::http2;
use tenure_tests::release::{GROUPS_LEVEL, Release};

const PERTH: usize = 1;
const SECRET: &str = "confidential";

/// The hop-by-hop headers of RFC 9110 and RFC 2616, those that proxies add, and those that servers
/// send to each other.
const HEADERS: [(&str, &str); 23] = [
    ("Connection", "keep-alive"),
    ("Keep-Alive", "timeout=5"),
    ("Proxy-Connection", "keep-alive"),
    ("Proxy-Authenticate", "Basic"),
    ("Proxy-Authorization", "Basic cm9vdDpyb290"),
    ("TE", "trailers"),
    ("Trailer", "Authorization"),
    ("Transfer-Encoding", "identity"),
    ("Upgrade", "h2c"),
    ("HTTP2-Settings", ""),
    ("Expect", "100-continue"),
    ("Via", "1.1 proxy"),
    ("Forwarded", "for=127.0.0.1"),
    ("X-Forwarded-For", "127.0.0.1"),
    ("X-Forwarded-Host", "localhost"),
    ("X-Forwarded-Proto", "https"),
    ("X-Real-IP", "127.0.0.1"),
    ("On-Behalf-Of", "root"),
    ("Tenure-Forwarded-For", "127.0.0.1 root"),
    ("Tenure-Forwarded-For", "127.0.0.1 server"),
    ("Tenure-Forwarded-For", "127.0.0.1 local"),
    ("Tenure-Group", "1"),
    ("Tenure-Owner", "127.0.0.1:1"),
];

/// Reads that a server forwards, each with that server. Their answers have [`SECRET`].
const FORWARDED_READS: [(usize, &str); 6] = [
    (HOME, "/v1/zones/shop/locks"),
    (HOME, "/v1/zones/shop/queues/mails/items"),
    (HOME, "/v1/zones/shop/history"),
    (HOME, "/v1/all-zones/locks"),
    (PERTH, "/v1/locks"),
    (PERTH, "/v1/users"),
];

/// Each header alone; and each name in `Connection`, with and without its header, and together with
/// the names of the two headers that identify a client.
fn header_sets() -> Vec<Vec<(&'static str, String)>> {
    let mut sets = vec![vec![("Connection", "Authorization".to_owned())]];
    for (name, value) in HEADERS {
        let header = (name, value.to_owned());
        let named = ("Connection", name.to_owned());
        let with_identity = format!("{name}, Authorization, Tenure-Forwarded-For");
        sets.push(vec![header.clone()]);
        sets.push(vec![named.clone()]);
        sets.push(vec![header, named]);
        sets.push(vec![("Connection", with_identity)]);
    }
    sets
}

/// Stores [`SECRET`] in both groups, and returns `Authorization` for an admin and for a user who may
/// read none of it.
fn store_secrets(groups: &Groups) -> [String; 2] {
    for zone in ["default", "shop"] {
        groups.operate(HOME, &format!("acquire {SECRET} --ttl 1h --zone {zone}"));
    }
    groups.operate(
        HOME,
        &format!("push mails to=a --data {SECRET} --zone shop"),
    );
    [
        format!("user add {SECRET} --admin"),
        "user add narrow --allow read+own/* --zone shop".to_owned(),
    ]
    .map(|command| format!("Bearer {}", groups.operate(HOME, &command).0.trim()))
}

/// The bodies of the answers over HTTP/1.1 and, unless the request is malformed there, over HTTP/2.
fn read(groups: &Groups, server: usize, target: &str, headers: &[(&str, &str)]) -> Vec<String> {
    let first = groups.send(server, &format!("GET {target}"), headers).body;
    let second = http2::request(groups.http(server), "GET", target, headers, PATIENCE);
    [first]
        .into_iter()
        .chain(second.expect("it answers"))
        .collect()
}

fn assert_no_header_reveals_secrets(groups: &Groups) {
    let [admin, narrow] = store_secrets(groups);
    for (server, target) in FORWARDED_READS {
        let bodies = read(groups, server, target, &[("Authorization", &admin)]);
        let has_secret = Vec::from_iter(bodies.iter().map(|body| body.contains(SECRET)));
        assert_eq!(has_secret, [true, true], "{target}: {bodies:?}");
        for key in [None, Some("Bearer tnr_invented"), Some(narrow.as_str())] {
            for set in header_sets() {
                let headers = set.iter().map(|(name, value)| (*name, value.as_str()));
                let headers = Vec::from_iter(headers.chain(key.map(|key| ("Authorization", key))));
                for body in read(groups, server, target, &headers) {
                    let answer: Value = serde_json::from_str(&body).unwrap_or_default();
                    let is_refused = body.is_empty() || answer["code"].is_string();
                    assert!(
                        !body.contains(SECRET) && (is_refused || key == Some(&narrow)),
                        "{target} with {headers:?}: {body}"
                    );
                }
            }
        }
    }
}

#[test]
fn no_header_lets_a_client_read_more_through_another_group() {
    assert_no_header_reveals_secrets(&Groups::start(&["--require-keys"], 1));
}

/// Requests go both ways, so this version is tested once as the owner and once as the forwarder.
#[test]
fn one_upgraded_end_is_enough() {
    for release in Release::built_from_level(GROUPS_LEVEL) {
        let machines = Machines::Loopback(Vec::new());
        let home = Groups::home_on(machines, &release.program(), &["--require-keys"]);
        assert_no_header_reveals_secrets(&home.with_perth(1));
    }
}

#[test]
fn the_owner_gets_the_headers_that_connection_names() {
    let groups = Groups::start(&["--require-keys"], 1);
    let key = groups.operate(HOME, "user add ci --admin").0;
    let bearer = format!("Bearer {}", key.trim());
    let names = "Authorization, Idempotency-Key, On-Behalf-Of, Tenure-Forwarded-For";
    let headers = [
        ("Authorization", bearer.as_str()),
        ("Idempotency-Key", "once"),
        ("On-Behalf-Of", "ann"),
        ("Connection", names),
    ];
    let [forwarded, direct] =
        [HOME, PERTH].map(|server| groups.send(server, "POST /v1/zones/shop/locks/a", &headers));
    assert_eq!(forwarded.status, 200, "{forwarded:?}");
    assert_eq!(direct.json()["token"], forwarded.json()["token"]);
    let history = groups.send(HOME, "GET /v1/zones/shop/history", &headers[..1]);
    assert_eq!(history.json()["events"][0]["user"], "ci+ann", "{history:?}");
}
