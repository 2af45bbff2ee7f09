//! The last days of an API key whose client works at another group.

use super::*;
use serde_json::Value;

const PERTH: usize = 1;

impl Groups {
    fn run_with_key(&self, key: &str, words: &str) -> Output {
        self.command(tenure(), PERTH, words)
            .env("TENURE_API_KEY", key.trim())
            .output()
            .expect("it runs")
    }

    pub(super) fn first_key(&self) -> Value {
        let users: Value =
            serde_json::from_str(&self.operate(HOME, "user ls -o json").0).expect("it is JSON");
        users["users"][0]["api_keys"][0].clone()
    }

    /// Runs the command that `doctor` advises for its only problem, which must end by that.
    fn follow_advice(&self, problem: &str, command: &str) {
        let problems = Value::from(self.lasting_problems()).to_string();
        assert!(problems.contains(problem), "{problems}");
        let mut advised = problems
            .split('`')
            .filter_map(|it| it.strip_prefix("tenure "));
        self.operate(
            PERTH,
            advised.find(|it| it.starts_with(command)).expect(&problems),
        );
        wait_until("the problem ends", || self.lasting_problems().is_empty());
    }
}

#[test]
fn a_replaced_key_is_reported_to_its_client_and_to_doctor_until_it_is_removed() {
    let mut groups = Groups::start(&["--require-keys"], 1);
    let old = groups
        .operate(HOME, "user add ci --allow lock+* --zone * --ttl 5min")
        .0;
    let new = groups.operate(HOME, "user key ci").0;
    assert_eq!(groups.first_key()["idle_ms"], Value::Null);
    assert_eq!(groups.first_key()["ends_soon"], Value::Null);
    assert!(
        groups
            .run_with_key(&old, "lock a --zone shop -- true")
            .status
            .success()
    );
    groups.servers[PERTH].signal(Signal::TERM);
    groups.servers[PERTH].wait_for_exit(PATIENCE);
    assert!(
        groups
            .operate(HOME, "user ls")
            .1
            .contains("not all servers")
    );
    groups.restart(PERTH);
    groups.wait_until_ready(PERTH);
    assert!(groups.operate(HOME, "user ls").0.contains(" ago, -"));

    for words in [
        "lock a --zone shop -- true",
        "lock forwarded -- true",
        "whoami",
    ] {
        for (key, warnings) in [(&old, 1), (&new, 0)] {
            let output = groups.run_with_key(key, words);
            assert!(output.status.success(), "{output:?}");
            assert_eq!(
                text(&output.stderr)
                    .matches("the API key expires in")
                    .count(),
                warnings,
                "{words}"
            );
        }
    }
    groups.follow_advice("an API key of ci expires", "user rm-key");
    let codes = [old, new].map(|key| groups.run_with_key(&key, "ls --zone shop").status.code());
    assert_eq!(codes, [Some(77), Some(0)]);
}

#[test]
fn an_expired_key_is_named_and_works_again_when_it_is_extended() {
    let groups = Groups::start(&["--require-keys"], 1);
    let key = groups
        .operate(HOME, "user add ci --allow lock+* --zone shop --ttl 5s")
        .0;
    groups.operate(HOME, "user key ci");
    let mut job = groups.command(tenure(), PERTH, "lock a --zone shop --ttl 3s -- sleep 600");
    let mut job = Process::start(job.env("TENURE_API_KEY", key.trim()));
    job.wait_for_exit(PATIENCE);
    assert!(job.output().contains("API key expired"), "{}", job.output());
    groups.servers[PERTH].wait_for_line(PATIENCE, "the user", |it| {
        (it.contains("API key expired") && it.contains("\"ci\"")).then_some(())
    });
    wait_until("it has also expired at home", || {
        assert_eq!(
            groups.run_with_key(&key, "ls --zone shop").status.code(),
            Some(77)
        );
        groups.first_key()["refused"] == true
    });
    assert!(groups.operate(HOME, "user ls").0.contains("expired"));
    groups.follow_advice("sends an expired API key", "user extend-key");
    let shortened = groups.try_operate(HOME, &format!("user extend-key {} --ttl 1h", key.trim()));
    assert!(
        text(&shortened.stderr).contains("would shorten"),
        "{shortened:?}"
    );
    let output = groups.run_with_key(&key, "lock b --zone shop -- true");
    assert!(
        output.status.success() && output.stderr.is_empty(),
        "{output:?}"
    );
}
