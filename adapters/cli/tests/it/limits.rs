//! `limit`, and claims with `--limits`.

use crate::commands::{Service, start_locked, token_of, wait_until};
use crate::runner::assert_fails;
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader};

/// The words of a line. None of them has a space.
pub(crate) fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

impl Service {
    /// The output of a command line, which must succeed.
    pub(crate) fn run_line(&self, line: &str) -> String {
        self.run_ok(&words(line))
    }

    /// The standard error of a command line, which must succeed.
    pub(crate) fn notices(&self, line: &str) -> String {
        let output = self.run(&words(line));
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stderr).expect("it is text")
    }

    /// The JSON values that a command line prints.
    pub(crate) fn json_values(&self, line: &str) -> Vec<Value> {
        let printed = self.run_line(&format!("{line} -o json"));
        let values = printed.lines().map(serde_json::from_str);
        values.collect::<Result<_, _>>().expect("it is JSON")
    }

    /// Checks that a command line fails with this code and message.
    pub(crate) fn assert_fails(&self, line: &str, code: i32, message: &str) {
        let output = self.run(&words(line));
        let errors = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{line}: {errors}");
        assert!(errors.contains(message), "{line}: {errors}");
    }
}

#[test]
fn a_limit_counts_each_value_and_an_override_replaces_it() {
    let service = Service::start();
    service.run_line(r#"acquire --limits repo="old" --ttl 1h"#);
    let added = service.run_line("limit add per-repo --group repo --max 1");
    assert!(
        added.contains("at most 1 at once") && added.contains("1 running job began before"),
        "{added}"
    );
    service.run_line(r#"acquire --limits repo="api" --ttl 1h --holder ann"#);
    let full = service.run(&words(r#"acquire --limits repo="api""#));
    assert_fails(&full, 73, &["limit per-repo allows 1", "ann"]);
    service.assert_fails(r#"lock --limits repo="api" -w 50ms -- true"#, 124, "");

    service.run_line(r#"limit override per-repo repo="web" --max 5"#);
    service.run_line(r#"acquire --limits repo="web" --limit-permits 3 --ttl 1h --holder bob"#);
    let explained = service
        .json_values(r#"explain --limits repo="web""#)
        .remove(0);
    let [limit, replacing] = [0, 1].map(|at| &explained["limits"][at]);
    assert_eq!(explained["would"], "get");
    assert_eq!(limit["replaced_by"], json!(["per-repo/web"]));
    assert_eq!(replacing["room"], 2);
    assert_eq!(replacing["holders"][0]["holder"], "bob");
    let table = service.run_line(r#"explain --limits repo="web""#);
    assert!(
        table.contains("(replaced by per-repo/web)") && table.contains("bob"),
        "{table}"
    );
    service.assert_fails(
        r#"explain --limits repo="web" --limit-permits 3"#,
        1,
        "per-repo/web",
    );
    assert!(
        service
            .run_line(r#"explain --limits a="b""#)
            .starts_with("No limit applies")
    );

    service.run_line("limit add per-repo --group repo --max None");
    let rows = service.json_values("limit ls");
    let rows = rows
        .iter()
        .map(|row| json!([row["limit"], row["max"], row["used"]]));
    let expected = json!([["per-repo", null, 1], ["per-repo/web", 5, 3]]);
    assert_eq!(rows.collect::<Value>(), expected);
    service.assert_fails(
        "limit add other --group repo --max 1",
        1,
        "per-repo has this group",
    );
    service.assert_fails(
        r#"limit override per-repo user="web" --max 1"#,
        1,
        r#"tenure: the override per-repo/web exists for other pairs, {repo="web"}: choose"#,
    );
    service.run_line(r#"limit override per-repo user="web" --max 0 --name banned"#);
    service.assert_fails(
        r#"lock --limits repo="x",user="web" -- true"#,
        73,
        "allows 0",
    );
    assert!(
        service
            .run_line("limit rm per-repo")
            .contains("overrides: 2")
    );
    service.assert_fails("limit rm per-repo", 1, "no such limit");
}

#[test]
fn a_user_sees_which_limit_a_claim_waits_for() {
    let service = Service::start();
    service.run_line("limit add per-repo --group repo --max 1");
    service.run_line(r#"acquire --limits repo="web" --ttl 1h --holder ann"#);
    service.run_line("acquire deploy --ttl 1h");
    let (explain, waits) = (r#"explain --limits repo="web""#, "it would wait");
    service.assert_fails(explain, 1, waits);
    service.assert_fails("explain deploy", 1, waits);
    let never = service.run(&words(&format!("{explain} --limit-permits 2")));
    assert_fails(&never, 1, &["it would be refused"]);
    assert!(!String::from_utf8_lossy(&never.stderr).contains(waits));

    let mut waiting = start_locked(&service, &words(r#"lock --limits repo="web""#), "true");
    let mut errors = BufReader::new(waiting.stderr.take().expect("it is piped"));
    let mut stderr = String::new();
    errors.read_line(&mut stderr).expect("it is text");
    let full = r#"waiting for a permit: limit per-repo allows 1 at once for {repo="web"}"#;
    assert!(
        stderr.contains(full) && stderr.contains("ann under"),
        "{stderr}"
    );
    let counters = service.run_ok(&["ls", "--selector", "_limit = any"]);
    let row = counters.lines().nth(1).unwrap_or_default();
    let last: Vec<&str> = row.split_whitespace().rev().take(2).collect();
    assert!(
        row.contains("per-repo") && last == ["ann", "1"],
        "{counters}"
    );

    let token = token_of(&service.run_line("acquire {a=1u8} --ttl 1h -o json"));
    let mut on_pairs = start_locked(&service, &words("lock {a=1u8}"), "true");
    wait_until("it is listed", || {
        service.run_line("queue").contains("{a=1u8}")
    });
    assert_eq!(service.json_values("queue").len(), 2);
    service.run_ok(&["release", "{a=1u8}", "--token", &token]);
    assert!(on_pairs.wait().expect("it is a child").success());

    service.run_line("limit override per-repo nightly --name nightly --max 2");
    assert!(service.run_line("limit list").contains("per-repo/nightly"));
    assert!(service.run_line("limit ls --help").contains("sums"));
    service.run_line("limit rm per-repo");
    assert!(waiting.wait().expect("it is a child").success());
}

#[test]
fn a_claim_gets_its_locks_and_permits_together() {
    let service = Service::start();
    service.run_line("limit add per-repo --group repo --max 1");
    let token = token_of(&service.run_line("acquire deploy --ttl 1h -o json"));
    service.assert_fails(r#"acquire deploy --limits repo="web""#, 73, "");
    let claim = words(r#"lock deploy --limits repo="web""#);
    let mut waiting = start_locked(&service, &claim, "exit 5");
    wait_until("it waits", || {
        service.run_line("show deploy").contains("1st")
    });
    assert_eq!(service.json_values("limit ls")[0]["used"], 0);
    service.run_ok(&["release", "deploy", "--token", &token]);
    assert_eq!(waiting.wait().expect("it is a child").code(), Some(5));

    let grant = service
        .json_values(r#"acquire deploy --limits repo="web" --value v"#)
        .remove(0);
    let [name, token] = ["lock", "token"].map(|it| grant[it].as_str().expect("it is text"));
    assert_eq!(name, "deploy");
    assert_eq!(service.json_values("limit ls")[0]["used"], 1);
    service.run_ok(&["release", name, "--token", token]);
    assert_eq!(service.json_values("limit ls")[0]["used"], 0);
}

#[test]
fn wrong_arguments_get_a_message_that_shows_the_right_ones() {
    let service = Service::start();
    for (line, message) in [
        ("lock --limits repo= -- true", "expected a value"),
        ("limit override a repo=w* --max 1", "double quotes"),
        ("limit override a web --max 1", "such as repo=web"),
        ("push jobs id=300u8", "a number that fits its type"),
        (
            r#"write _queue="t",n="a" --value b"#,
            r#"write '{_queue="t",n="a"}'; if"#,
        ),
        ("limit add a/b --group repo --max 1", "a name must have"),
        ("limit add a --group repo --max many", "or none"),
        (r#"acquire --limits a="b" --permits 2/5"#, "<NAME|--labels"),
        ("acquire a --limit-permits 2", "--limits"),
        ("push jobs cart", "Example: repo=web"),
        ("push jobs --attempts 0", "or none"),
        ("push jobs --data @/dev/zero", "16 KiB"),
        ("push jobs --data @missing", "--data @missing"),
        ("work jobs --selector a>5GB -- true", "such as 5u32"),
        ("work jobs --ttl none -- true", "needs a time"),
        ("work jobs", "tenure work deploys --"),
        ("items --failed", "<QUEUE>"),
    ] {
        service.assert_fails(line, 2, message);
    }
}

#[test]
fn only_a_laxer_override_is_said_to_replace_a_rate() {
    let service = Service::start();
    service.run_line("limit add calls --group user --max 5 --per 1h");
    for (max, replaced_by) in [(3, json!([])), (9, json!(["calls/ann"]))] {
        service.run_line(&format!("limit override calls user=ann --max {max}"));
        let explained = service.json_values("explain --limits user=ann");
        assert_eq!(explained[0]["limits"][0]["replaced_by"], replaced_by);
    }
}

#[test]
fn a_required_limit_refuses_a_misspelled_pair() {
    let service = Service::start();
    service.run_line("limit add per-repo --group repo --max 5");
    service.run_line("limit add per-user --group user --max 5");
    for (command, rest) in [("acquire a --owner ann", ""), ("lock", " -- true")] {
        let line = format!("{command} --require-limit per-repo,per-user --limits repo=web");
        service.assert_fails(
            &format!("{line},usr=ann{rest}"),
            1,
            "no limit named per-user",
        );
        service.run_line(&format!("{line},user=ann{rest}"));
    }
}
