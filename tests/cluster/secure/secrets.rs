//! Where secrets may be, and where not.

use super::{CLIENT, Hosts, text};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use tenure_tests::full_log;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE};
use tenure_tests::network::Network;

/// All that a user with `read *` in all zones may ask.
const ANSWERS: [&str; 17] = [
    "/metrics",
    "/readyz",
    "/openapi.json",
    "/v1/cluster",
    "/v1/config",
    "/v1/config/history",
    "/v1/events",
    "/v1/locks",
    "/v1/locks/deploy%2Ftold",
    "/v1/me",
    "/v1/members",
    "/v1/server",
    "/v1/servers",
    "/v1/sessions",
    "/v1/tickets",
    "/v1/users",
    "/.well-known/jwks.json",
];
/// A page of a log that nothing was written to.
const EMPTY: [u8; 4096] = [0; 4096];

/// What must be found nowhere: as it is told, and as bytes.
#[derive(Default)]
struct Secrets(Vec<(String, Vec<u8>)>);

impl Secrets {
    /// The longest digits of a secret; what stands around them, as the name of the cluster, is none.
    fn add(&mut self, label: &str, secret: &str) {
        let parts = secret.split(|letter: char| !letter.is_ascii_hexdigit());
        let digits = parts.max_by_key(|part| part.len()).unwrap_or_default();
        assert!(digits.len() >= 32, "{label} is no secret: {secret:?}");
        let bytes = (0..digits.len() / 2).map(|at| u8::from_str_radix(&digits[2 * at..][..2], 16));
        let bytes = bytes.collect::<Result<_, _>>().expect("they are digits");
        self.0.push((format!("{label}, as text"), digits.into()));
        self.0.push((format!("{label}, as bytes"), bytes));
    }

    /// Which of them are there.
    fn find(&self, there: &[u8]) -> Vec<&str> {
        let is_there = |secret: &[u8]| there.windows(secret.len()).any(|part| part == secret);
        let found = self.0.iter().filter(|(_, secret)| is_there(secret));
        found.map(|(label, _)| &**label).collect()
    }
}

/// Takes a lock and opens a session, and looks for every secret of the cluster wherever others may read.
pub(super) fn assert_no_leaks(hosts: &Hosts, invitations: &str, key_of_ci: &str) {
    let key_of_eve = hosts.add_user("eve", &["--allow", "read *", "--zone", "*"]);
    let send = |key: &str, method: &str, path: &str| {
        let url = format!("https://{}:7600{path}", Network::remote_address(2));
        let proof = format!("Authorization: Bearer {key}");
        let mut curl = hosts.network.command(CLIENT, "curl".as_ref());
        let curl = curl.args(["-sk", "-X", method, "-H", &proof, &url]);
        text(&curl.output().expect("it runs").stdout)
    };
    let issued = |path: &str, field: &str| {
        let answer = send(key_of_ci, "POST", path);
        let answer: Value = serde_json::from_str(&answer).expect("it is JSON");
        let issued = answer[field].as_str();
        issued
            .unwrap_or_else(|| panic!("{path}: {answer}"))
            .to_owned()
    };
    let mut secrets = Secrets::default();
    for (at, line) in invitations.lines().enumerate() {
        let invitation = line.split(' ').find(|word| word.starts_with("tnr_"));
        let invitation = invitation.and_then(|word| word.split('_').nth(1));
        secrets.add(&format!("invitation {at}"), invitation.expect("it has one"));
    }
    for (name, key) in [("ci", key_of_ci), ("eve", &key_of_eve)] {
        let secret = key.split('_').nth(1).expect("it is a key");
        secrets.add(&format!("the API key of {name}"), secret);
    }
    let token = issued("/v1/locks/deploy%2Ftold?ttl=1h", "token");
    secrets.add("a token", &token);
    secrets.add(
        "a session's secret",
        &issued("/v1/sessions?ttl=1h", "secret"),
    );
    let token_key = fs::read_to_string(key_of(hosts, 1)).expect("it is there");
    secrets.add("the token key", &token_key);

    for path in ANSWERS {
        let answer = send(&key_of_eve, "GET", path);
        assert!(
            !answer.is_empty() && !answer.contains("urn:tenure:problem:f"),
            "{path}: {answer}"
        );
        assert_eq!(secrets.find(answer.as_bytes()), [""; 0], "{path}");
    }
    let send_as_ci = |method: &str, path: &str| send(key_of_ci, method, path);
    for refusal in refusals(send_as_ci, invitations, &token) {
        assert_eq!(secrets.find(refusal.as_bytes()), [""; 0], "{refusal}");
    }
    for (at, server) in hosts.servers.iter().enumerate() {
        let log = server.output();
        assert!(log.contains("DEBUG"), "it tells all that it ever tells");
        assert_eq!(
            secrets.find(log.as_bytes()),
            [""; 0],
            "the log of server {}",
            at + 1
        );
    }
    assert_in_no_file(hosts, &secrets);
}

#[test]
fn a_snapshot_holds_no_secret() {
    let mut members = Members::new(1);
    members.start_all();
    let mut http = Http::connect(members.http(1), PATIENCE).expect("it listens");
    let mut issued = |path: &str, headers: &[(&str, &str)], field: &str| {
        let answer = http
            .request("POST", path, headers, PATIENCE)
            .expect("it answers")
            .json();
        let issued = answer[field].as_str().map(str::to_owned);
        issued.unwrap_or_else(|| panic!("{path}: {answer}"))
    };
    let mut secrets = Secrets::default();
    let key = issued("/v1/users?user=releaser&right=admin", &[], "api_key");
    secrets.add("an API key", key.split('_').nth(1).expect("it is a key"));
    let invitation = issued("/v1/members:invite", &[], "secret");
    secrets.add(
        "an invitation",
        invitation.split('_').nth(1).unwrap_or(&invitation),
    );
    // The state also has the answers to requests that a client may repeat.
    let proof = format!("Bearer {key}");
    let user = ("Authorization", proof.as_str());
    let keyed = |key| [user, ("Idempotency-Key", key)];
    secrets.add(
        "a token",
        &issued("/v1/locks/kept-lock?ttl=1h", &keyed("1"), "token"),
    );
    let session = issued("/v1/sessions?ttl=1h", &keyed("2"), "secret");
    secrets.add("a session's secret", &session);
    let token = issued(
        "/v1/locks/other?seq=1",
        &[user, ("Lock-Session", &session)],
        "token",
    );
    secrets.add("a token in a session", &token);
    let token_key = fs::read_to_string(members.path().join("token.key")).expect("it is there");
    secrets.add("the token key", &token_key);

    let snapshots = || {
        let mut files = Vec::new();
        all_files(&members.data(1).join("snap"), &mut files);
        files
    };
    full_log::fill(members.http(1), "kept-lock", || !snapshots().is_empty());
    let snapshot = fs::read(&snapshots()[0]).expect("it is there");
    let public = ["kept-lock", "releaser"];
    let names = Secrets(public.map(|name| (name.into(), name.into())).into());
    assert_eq!(names.find(&snapshot), public, "the search reads the state");
    assert_eq!(secrets.find(&snapshot), [""; 0]);
}

/// Looks for the secrets in the data directories. Only the token key has a file there.
fn assert_in_no_file(hosts: &Hosts, secrets: &Secrets) {
    for host in 1..=hosts.servers.len() {
        let mut files = Vec::new();
        all_files(hosts.data(host).as_ref(), &mut files);
        assert!(files.len() > 3, "{files:?}");
        for file in files {
            let found = secrets.find(&nonempty_pages(&file));
            let may_be = match file == key_of(hosts, host) {
                true => &["the token key, as text"][..],
                false => &[],
            };
            assert_eq!(found, may_be, "{}", file.display());
        }
    }
}

/// Answers that refuse a request: for a missing right, a wrong value, a used invitation, and the token
/// of another lock.
fn refusals(send: impl Fn(&str, &str) -> String, invitations: &str, token: &str) -> [String; 4] {
    let mut words = invitations.split_whitespace();
    let invitation = words.find(|word| word.starts_with("tnr_"));
    let invitation = invitation.expect("there is one");
    let join = format!("/v1/members:join?peer=10.9.9.9:7602&secret={invitation}");
    let other = format!("/v1/locks/deploy%2Fother?token={token}");
    let refused = [
        ("GET", "/v1/config", "forbidden"),
        ("POST", "/v1/locks/deploy%2Ftold?ttl=x", "bad-value"),
        ("POST", &join, "invitation-used"),
        ("DELETE", &other, "bad-proof"),
    ];
    refused.map(|(method, path, code)| {
        let refusal = send(method, path);
        assert!(refusal.contains(code), "{method} {path}: {refusal}");
        refusal
    })
}

/// The file with the token key of a server.
fn key_of(hosts: &Hosts, host: usize) -> PathBuf {
    PathBuf::from(hosts.data(host)).join("token.key")
}

fn all_files(folder: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("it can be read") {
        let path = entry.expect("it can be read").path();
        if path.is_dir() {
            all_files(&path, files);
        } else {
            files.push(path);
        }
    }
}

/// What a file holds, but for pages that are empty. One that vanishes meanwhile holds nothing.
fn nonempty_pages(file: &Path) -> Vec<u8> {
    let bytes = fs::read(file).unwrap_or_default();
    let pages = bytes.chunks(EMPTY.len());
    pages
        .filter(|page| *page != &EMPTY[..page.len()])
        .flatten()
        .copied()
        .collect()
}
