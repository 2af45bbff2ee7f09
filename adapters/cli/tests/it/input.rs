//! What people type means the same on the command line, over HTTP, in the native protocol and in
//! permissions. Slips get a warning, and refusals an exit code that tells their kind.

use crate::commands::Service;
use crate::limits::words;
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tenure_tests::http::Http;

/// Spellings of the pairs in [`EXACT`].
const SPELLINGS: [&str; 5] = [
    "repo=web,id=5",
    r#"id="5", repo="web""#,
    " repo = 'web' , id=5,\r\n",
    "{id=5, repo=web}",
    r#"{"repo": "w\u0065b", "id": 5}"#,
];
const EXACT: &str = r#"{id="5", repo="web"}"#;

impl Service {
    /// The answer to a request with a JSON body.
    fn request(&self, method: &str, target: &str, body: &str) -> Value {
        let timeout = Duration::from_secs(30);
        let address = self.http().parse().expect("it is an address");
        let mut http = Http::connect(address, timeout).expect("it listens");
        let kind = [("Content-Type", "Application/JSON")];
        http.send_request(method, target, &kind, body)
            .expect("it reads");
        let answer = http.receive(Instant::now() + timeout);
        answer.expect("it answers").json()
    }

    fn post(&self, target: &str, body: &Value) -> Value {
        self.request("POST", target, &body.to_string())
    }

    /// The standard error of a command line, which must succeed.
    fn stderr_of(&self, line: &str) -> String {
        let output = self.run(&words(line));
        let errors = String::from_utf8(output.stderr).expect("it is text");
        assert!(output.status.success(), "{line}: {errors}");
        errors
    }

    fn exit_code_with_key(&self, key: &str, words: &[&str]) -> Option<i32> {
        let output = self
            .command(words)
            .env("TENURE_API_KEY", key.trim())
            .output();
        output.expect("the binary runs").status.code()
    }
}

fn in_braces(pairs: &str) -> String {
    format!("{{{}}}", pairs.trim().trim_matches(['{', '}']))
}

fn escaped(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02x}")).collect()
}

fn has_warning(answer: &Value, part: &str) -> bool {
    answer["warnings"].to_string().contains(part)
}

#[test]
fn every_spelling_names_one_lock_on_all_faces() {
    let service = Service::start();
    service.run_ok(&["acquire", EXACT, "--ttl", "1 hour"]);
    let object = json!({"repo": "web", "id": 5});
    assert_eq!(
        service.post("/v1/locks", &json!({"key_values": object}))["code"],
        "held"
    );
    for (number, pairs) in SPELLINGS.into_iter().enumerate() {
        let name = in_braces(pairs);
        let answer = service.post(&format!("/v1/locks/{}", escaped(&name)), &json!({}));
        assert_eq!(answer["code"], "held", "{name}");
        let right = format!("LOCK {name}");
        let key = service.run_ok(&["user", "add", &format!("user{number}"), "--allow", &right]);
        assert_eq!(
            service.exit_code_with_key(&key, &["acquire", &name]),
            Some(73),
            "{name}"
        );
        assert_eq!(
            service.exit_code_with_key(&key, &["acquire", "{id=5u8, repo=web}"]),
            Some(77)
        );
    }
}

#[test]
fn every_spelling_works_wherever_pairs_do() {
    let service = Service::start();
    service.run_line("limit add closed --group repo=web --group id --max 0");
    service.run_ok(&["acquire", EXACT, "--ttl", "1h"]);
    service.post("/v1/sessions", &json!({"identifier": "repo=web,id=5"}));
    let texts = SPELLINGS.map(Value::from).into_iter();
    for pairs in texts.chain([json!({"repo": "web", "id": 5})]) {
        let text = pairs
            .as_str()
            .map_or_else(|| pairs.to_string(), String::from);
        assert_eq!(
            service.run(&["acquire", "--limits", &text]).status.code(),
            Some(73),
            "{text}"
        );
        assert_eq!(
            service.post("/v1/locks", &json!({"limits": pairs}))["code"],
            "limited"
        );
        let pushed = service.post(
            "/v1/queues/q/items",
            &json!({"channel": pairs, "data": {"a": 1}}),
        );
        assert_eq!(pushed["queue"], "q", "{pushed}");
        service.run_ok(&["push", "q", &text, "--data", "x"]);
        service.run_ok(&["write", "a", "--labels", &text, "--taints", &text]);
        service.post(
            "/v1/locks/b:write",
            &json!({"labels": pairs, "taints": pairs}),
        );
        assert_eq!(
            service
                .run_ok(&["ls", "--labels", &text, "-o", "JSON"])
                .lines()
                .count(),
            2
        );
        let shared = json!({"tolerates": pairs, "mode": "Shared"});
        assert_eq!(service.post("/v1/locks/a", &shared)["lock"], "a", "{text}");
        service.run_ok(&["acquire", "b", "--mode", "READ", "--tolerates", &text]);
        assert!(
            service.run_ok(&["ls", "--selector", &text]).contains(EXACT),
            "{text}"
        );
        let selector = json!({"selector": pairs}).to_string();
        assert_eq!(
            service.request("GET", "/v1/locks", &selector)["locks"][0]["lock"],
            EXACT
        );
        let sessions = service.request("GET", "/v1/sessions", &selector);
        assert_eq!(sessions["sessions"][0]["identifier"], "repo=web,id=5");
    }
    let items = service.request("GET", "/v1/queues/q/items", "");
    let channels = items["items"].as_array().expect("it is a list").iter();
    assert_eq!(channels.filter(|item| item["channel"] == EXACT).count(), 12);
    service.run_line("limit rm closed");
    let worker = "work q --once --selector repo=web --selector id==5 --wait forever -- cat";
    assert_eq!(service.run_line(worker), r#"{"a":1}"#);
}

#[test]
fn what_a_table_shows_can_be_pasted() {
    let service = Service::start();
    let cell = |table: &str, column| {
        let row = table.lines().nth(1).expect("there is a row");
        row.split_whitespace()
            .nth(column)
            .expect("there is a cell")
            .to_owned()
    };
    for name in ["\"job\u{200b}1\"", "{a=\"x\u{202e}\"}"] {
        let token = service.run_ok(&["acquire", name, "--ttl", "1h"]);
        let printed = cell(&service.run_line("ls"), 0);
        assert!(printed.is_ascii(), "{printed}");
        service.run_ok(&["release", &printed, "--token", token.trim()]);
    }
    service.run_ok(&["user", "add", "ci", "--allow", "lock x\u{200b}/*"]);
    let printed = cell(&service.run_line("user ls"), 2);
    service.run_ok(&["user", "disallow", "ci", &format!("lock {printed}")]);
    service.run_line("user allow ci Admin");
}

#[test]
fn a_value_never_goes_to_another_lock_unnoticed() {
    let service = Service::start();
    let notices = service.stderr_of("acquire web --and shared:config --value x");
    assert!(
        notices.contains("--value was written on config"),
        "{notices}"
    );
    let notices = service.stderr_of("acquire app --and shared:db --value x");
    assert!(!notices.contains("warning"), "{notices}");
    let claim = json!({"all": [{"lock": "b"}, {"lock": "a"}], "value": "x"});
    let detail = service.post("/v1/locks", &claim)["detail"].to_string();
    assert!(detail.contains("is for one lock"), "{detail}");
}

#[test]
fn a_wait_with_limits_is_in_the_history_of_its_lock() {
    let service = Service::start();
    service.run_line("acquire deploy --ttl 1h");
    let claim = words("acquire deploy --limits repo=web --wait 50ms");
    assert_eq!(service.run(&claim).status.code(), Some(124));
    let events = service.json_values("history deploy");
    let events: Vec<&Value> = events.iter().map(|it| &it["event"]).collect();
    assert_eq!(events, ["granted", "waits", "left"]);
}

#[test]
fn repeated_flags_add_up() {
    let service = Service::start();
    let granted = service
        .json_values("acquire --limits x=1 --limits y=2,z=3")
        .remove(0);
    assert_eq!(granted["lock"], r#"{_limits=1u32, x="1", y="2", z="3"}"#);
    service.assert_fails(
        "acquire --limits a=1 --limits a=2",
        2,
        "two pairs have the same name",
    );
    for name in ["{a=1,b=1}", "{a=2,b=2}"] {
        service.run_ok(&["acquire", name]);
    }
    let found = service.run_ok(&[
        "ls",
        "--selector",
        "a=1 OR a=2",
        "--selector",
        "b=2",
        "-o",
        "json",
    ]);
    assert_eq!(found.lines().count(), 1, "{found}");
}

#[test]
fn a_duration_without_a_unit_always_earns_a_warning() {
    let service = Service::start();
    let token = service.post("/v1/locks/a?ttl_ms=60000", &json!({}));
    assert_eq!(
        (&token["ttl_ms"], &token["warnings"]),
        (&json!(60000), &Value::Null)
    );
    let token = token["token"].as_str().expect("it is granted");
    for (method, target) in [
        ("POST", "/v1/locks/b?ttl=86400"),
        ("POST", "/v1/locks/c?expires=604800&lock_delay=1s"),
        ("POST", "/v1/locks/a?wait=30"),
        ("POST", "/v1/locks/a?wait=30&explain=true"),
        ("PATCH", &format!("/v1/locks/a?ttl=86400&token={token}")),
        ("POST", "/v1/sessions?ttl=14400"),
        ("POST", "/v1/queues/q/items?data=x&delay=86400"),
        ("POST", "/v1/queues/q:take?wait=1"),
        ("GET", "/v1/events?since=0&wait=1"),
        ("POST", "/v1/users?user=ann&ttl=86400"),
        ("POST", "/v1/members:invite?ttl=86400"),
    ] {
        let answer = service.request(method, target, "");
        assert!(has_warning(&answer, "has no unit"), "{target}: {answer}");
    }
    let both = service.post("/v1/locks/d?ttl=1000", &json!({}));
    assert!(
        has_warning(&both, "under 3 s") && has_warning(&both, "has no unit"),
        "{both}"
    );
    assert_eq!(
        service.post("/v1/locks/e?ttl_ms=5s", &json!({}))["field"],
        "ttl_ms"
    );
    let unbounded = service.post("/v1/locks/e?ttl=Forever&wait=FOREVER", &json!({}));
    assert!(has_warning(&unbounded, "never expires"), "{unbounded}");
}

#[test]
fn a_slip_that_switches_a_protection_off_is_named() {
    let service = Service::start();
    service.run_line("limit add per-repo --group repo --max unlimited");
    for (pairs, is_slip) in [("repository=web", true), ("repo=web", false)] {
        for command in [
            format!("acquire --limits {pairs}"),
            format!("lock --limits {pairs} -- true"),
        ] {
            assert_eq!(
                service.stderr_of(&command).contains("no limit applies"),
                is_slip,
                "{command}"
            );
        }
        let answer = service.post("/v1/locks", &json!({"limits": pairs}));
        assert_eq!(
            has_warning(&answer, "no limit applies"),
            is_slip,
            "{answer}"
        );
    }
    assert!(service.stderr_of("acquire data/*").contains("no wildcard"));
    assert!(service.stderr_of("acquire env=prod").contains("is a path"));
    assert!(has_warning(
        &service.post("/v1/locks/logs/*", &json!({})),
        "no wildcard"
    ));
    let user = service.post(
        "/v1/users",
        &json!({"user": "ann", "right": "lock repo=web"}),
    );
    assert!(has_warning(&user, "not for pairs"), "{user}");
    let allowed = service.post("/v1/users/ann:allow", &json!({"right": "lock home/"}));
    assert!(has_warning(&allowed, "ends with a slash"), "{allowed}");
}

#[test]
fn an_override_that_may_have_a_mistyped_name_earns_a_warning() {
    let service = Service::start();
    service.run_line("limit add per-repo --group repo --max 3");
    let stderr = service.stderr_of("limit override per-repo rpeo=web --max 0");
    let warning = r#""rpeo" is not in the limit's group {repo}"#;
    assert!(stderr.contains(warning), "{stderr}");
    let meant = "limit override per-repo repo=api,branch=main --max 0";
    assert_eq!(service.stderr_of(meant), "");
}

#[test]
fn the_configuration_shows_whether_permissions_are_enforced() {
    let service = Service::start();
    assert!(service.run_line("config show").contains("\nrights on\n"));
    service.run_line("config set rights=off");
    assert!(service.run_line("config show").contains("\nrights off\n"));
}

#[test]
fn typed_json_is_read_from_text_too() {
    let service = Service::start();
    for json in [
        r#"{"shard":{"type":"u8","value":5}}"#,
        r#"{"KeyValues":{"shard":{"Type":1,"Data":5}}}"#,
    ] {
        let lock = "{_limits=1u32, shard=5u8}";
        let granted = service.json_values(&format!("acquire --limits {json}"));
        assert_eq!(granted[0]["lock"], lock);
        let granted = service.post("/v1/locks", &json!({ "limits": json }));
        assert_eq!(granted["lock"], lock);
    }
}

#[test]
fn a_rule_check_of_willow_is_a_claim_for_limits() {
    let service = Service::start();
    service.run_line("limit add first --group key1,key2 --max 1");
    let check = r#"{
        "KeyValues": {
            "key1": {"DataType": 12, "Value": "string1,}"},
            "key2": {"DataType": 12, "Value": "string2"},
        }
    }"#;
    let granted = service.request("POST", "/v1/locks", check);
    assert_eq!(
        granted["lock"],
        r#"{_limits=1u32, key1="string1,}", key2="string2"}"#
    );
    assert_eq!(
        service.request("POST", "/v1/locks", check)["code"],
        "limited"
    );
}

#[test]
fn a_refused_key_or_permission_has_its_own_exit_code() {
    let service = Service::start();
    let key = service.run_ok(&["user", "add", "ci", "--allow", "lock deploy/*"]);
    let commands = [
        "lock billing --try -- true",
        "acquire billing",
        "acquire --limits repo=web",
        "work mails --wait 0s -- true",
        "push mails --data x",
        "show billing",
        "limit add a --group b --max 1",
        "user add other",
    ];
    for has_user in [true, false] {
        for command in commands {
            let code = service.exit_code_with_key(&key, &words(command));
            assert_eq!(code, Some(77), "{command}; the user exists: {has_user}");
        }
        if has_user {
            service.run_line("user rm ci");
        }
    }
}
