//! The command line supports every kind of claim: sets of pairs, several locks at once, modes,
//! permits.

use crate::commands::{Service, token_of, wait_until};
use crate::runner::assert_fails;
use serde_json::Value;
use std::process::{Child, Stdio};

impl Service {
    /// The JSON that the command printed.
    fn json(&self, words: &[&str]) -> Value {
        let printed = self.run_ok(&[words, &["-o", "json"]].concat());
        serde_json::from_str(&printed).expect("it is JSON")
    }

    /// Takes a lock. Returns its token.
    fn acquire(&self, words: &[&str]) -> String {
        token_of(&self.run_ok(&[&["acquire", "-o", "json"], words].concat()))
    }

    /// Starts a client that waits for a lock. Also returns its ticket.
    fn spawn_waiter(&self, name: &str, words: &[&str]) -> (Child, String) {
        let mut command = self.command(&[&["acquire", name, "--wait", "60s"], words].concat());
        let child = command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = child.spawn().expect("the binary runs");
        let ticket = || self.json(&["show", name])["waiters"][0]["ticket"].clone();
        wait_until("a client waits", || ticket().is_string());
        (child, ticket().as_str().expect("it is text").to_owned())
    }
}

/// A set of pairs names the same lock in each command, in any order. The printed name can be used
/// as an argument.
#[test]
fn a_set_of_pairs_is_a_lock_like_any() {
    let service = Service::start();
    let (typed, name) = (
        r#"{shop="perth", env="prod"}"#,
        r#"{env="prod", shop="perth"}"#,
    );
    let token = service.acquire(&[typed, "--holder", "ann"]);
    let (fence, _) = token.split_once('.').expect("the fence is first");
    let view = service.run_ok(&["show", typed]);
    let first = format!("{name}   exclusive   fence {fence}\n");
    assert!(view.starts_with(&first) && view.contains("ann"), "{view}");
    let listed = service.run_ok(&["ls"]);
    let row = listed.lines().nth(1).expect("the lock is there");
    assert!(row.starts_with(name), "{row}");
    let path = service.run(&["show", "shop=perth"]);
    assert_eq!(
        path.stdout, b"shop=perth   free\n",
        "a path is another lock"
    );

    assert!(service.run_ok(&["history", typed]).contains(name));
    let explained = service.run(&["explain", typed]);
    assert_fails(&explained, 1, &["would be refused", "ann under fence"]);
    assert!(
        service
            .run_ok(&["verify", typed, "--token", &token])
            .contains(name)
    );
    service.run_ok(&["gate", typed, "--fence", fence]);
    service.run_ok(&["write", typed, "--value", "10.0.0.7"]);
    let run = ["lock", typed, "--try", "--", "true"];
    assert_fails(&service.run(&run), 73, &["ann under fence"]);
    assert_eq!(
        service.run_ok(&["release", name, "--token", &token]),
        "Released.\n"
    );
    let stdout = service.run_ok(&["lock", typed, "--", "sh", "-c", "echo \"$LOCK_NAME\""]);
    assert_eq!(stdout, format!("{name}\n"));

    let half = service.run(&["show", r#"{shop="perth""#]);
    assert_eq!(half.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&half.stderr).contains("at byte 13: expected"));
}

#[test]
fn many_locks_are_taken_together_or_not_at_all() {
    let service = Service::start();
    let token = service.acquire(&["b", "--holder", "ann"]);
    let both = ["lock", "a", "b", "--try", "--", "true"];
    assert_fails(&service.run(&both), 73, &["ann under fence"]);
    assert_eq!(
        service.run_ok(&["show", "a"]),
        "a   free\n",
        "not half of them"
    );
    service.run_ok(&["release", "b", "--token", &token]);
    service.run_ok(&both);

    let words = ["acquire", "deploy/eu", "db", "--and", "shared:queue/in"];
    let taken = service.json(&words);
    let part = |name: &str, mode: &str| serde_json::json!({ "lock": name, "mode": mode });
    let parts = [
        part("db", "exclusive"),
        part("deploy/eu", "exclusive"),
        part("queue/in", "shared"),
    ];
    assert_eq!(taken["all"], Value::from(parts.to_vec()));
    service.run_ok(&["lock", "queue/in", "--shared", "--try", "--", "true"]);
    let refused = service.run(&["acquire", "queue/in"]);
    assert_fails(&refused, 73, &["the lock is held"]);
    // The first in the order of names stands for all.
    let token = taken["token"].as_str().expect("it has one");
    assert_eq!(taken["lock"], "db");
    service.run_ok(&["release", "db", "--token", token]);
    assert_eq!(service.run_ok(&["ls"]).lines().count(), 1, "all are free");
    let mixed = service.run(&["acquire", "a", "b", "--or", "c"]);
    assert_fails(&mixed, 2, &["any one of several"]);
}

#[test]
fn pairs_that_overlap_keep_each_other_out() {
    let service = Service::start();
    service.run_ok(&["acquire", r#"{env="prod", shard=5u8}"#, "--overlap"]);
    let other = |set, words: &[&str]| service.run(&[&["acquire", set], words].concat());
    let meets = other(r#"{env="prod"}"#, &["--overlap"]);
    assert_fails(&meets, 73, &["the lock is held"]);
    assert!(other(r#"{env="test"}"#, &["--overlap"]).status.success());
    assert!(other(r#"{env="prod"}"#, &[]).status.success());
    assert_fails(&other("prod", &["--overlap"]), 2, &["needs a set of pairs"]);
}

#[test]
fn a_pool_is_shared_by_permits_and_grows() {
    let service = Service::start();
    service.run_ok(&["acquire", "pool", "--permits", "2/3"]);
    let two = ["acquire", "pool", "--permits", "2/3"];
    assert_fails(&service.run(&two), 73, &["the lock is held"]);
    let would = service.run(&["explain", "pool", "--permits", "1/4", "-o", "json"]);
    assert_fails(&would, 1, &["it would be refused", "a capacity of 3"]);
    let would = String::from_utf8_lossy(&would.stdout);
    assert!(would.contains(r#""code":"has-capacity""#), "{would}");
    assert!(
        service
            .run_ok(&["resize", "pool", "4", "--explain"])
            .contains("would succeed")
    );
    assert_fails(&service.run(&two), 73, &["the lock is held"]);
    assert_eq!(
        service.run_ok(&["resize", "pool", "4"]),
        "Capacity: 4 permits.\n"
    );
    service.run_ok(&["acquire", "pool", "--permits", "2/4"]);
    let view = service.run_ok(&["show", "pool"]);
    assert!(view.starts_with("pool   4 of 4   2 holders\n"), "{view}");
    let holder = &service.json(&["show", "pool"])["holders"][0];
    assert_eq!(
        (&holder["permits"], &holder["capacity"]),
        (&2.into(), &4.into())
    );
    let unused = service.run(&["resize", "nothing", "4"]);
    assert_fails(&unused, 1, &["not in use by permits"]);
    service.run_ok(&["acquire", "table", "--mode", "cr"]);
    service.run_ok(&["acquire", "table", "--mode", "pw"]);
}

fn renew<'a>(words: &[&'a str]) -> Vec<&'a str> {
    [&["renew", "table"], words].concat()
}

#[test]
fn a_lock_lives_on_and_is_shared_otherwise() {
    let service = Service::start();
    let token = service.acquire(&["table", "--ttl", "60s"]);
    let renewed = service.run_ok(&renew(&["--token", &token]));
    assert_eq!(renewed, "table   for 60 s\n");
    let longer = service.json(&renew(&["--token", &token, "--ttl", "5m"]));
    assert_eq!(longer["ttl_ms"], 300_000);
    let less = service.run_ok(&renew(&["--token", &token, "--shared"]));
    let (fence, _) = token.split_once('.').expect("the fence is first");
    assert_eq!(less, format!("table   shared   fence {fence}\n"));

    let reader = service.acquire(&["table", "--shared", "--holder", "bob"]);
    let alone = renew(&["--token", &token, "--mode", "exclusive"]);
    assert_fails(&service.run(&alone), 73, &["bob under fence"]);
    let would = service.json(&[&alone[..], &["--wait", "1m", "--explain"]].concat());
    assert_eq!(would["would"], "wait");
    service.run_ok(&["release", "table", "--token", &reader]);
    let more = service.json(&alone);
    let next = more["token"].as_str().expect("it is another grant");
    assert!(more["fence"].to_string().as_str() > fence);
    assert_fails(
        &service.run(&renew(&["--token", &token])),
        74,
        &["not held"],
    );
    service.run_ok(&["release", "table", "--token", next]);
    let static_now = service.run(&renew(&["--token", next, "--ttl", "none"]));
    assert_fails(&static_now, 2, &["a renewal needs a ttl"]);
}

#[test]
fn an_operator_cancels_a_waiter() {
    let service = Service::start();
    service.run_ok(&["acquire", "a"]);
    let (waits, ticket) = service.spawn_waiter("a", &[]);
    assert_eq!(service.run_ok(&["cancel", &ticket]), "Cancelled.\n");
    let ended = waits.wait_with_output().expect("it ends");
    assert_fails(&ended, 73, &["cancelled"]);
    assert_fails(&service.run(&["cancel", &ticket]), 1, &["no such ticket"]);
}

#[test]
fn a_token_works_with_any_lock_of_its_claim() {
    let service = Service::start();
    let claim = "acquire data/b/y --and cw:data/b --and cw:data";
    let token = service.run_line(claim);
    service.assert_fails(claim, 73, " on data and data/b and data/b/y, ");
    service.assert_fails("acquire free data/b", 73, " on data/b, ");
    for command in [
        "verify",
        "renew",
        "renew --explain",
        "release --explain",
        "release",
    ] {
        service.run_line(&format!("{command} data/b/y --token {}", token.trim()));
    }
    assert_eq!(service.run_line("show data"), "data   free\n");
}

#[test]
fn the_mode_of_a_later_lock_changes_alone() {
    let service = Service::start();
    let token = service.run_line("acquire app db");
    service.run_line(&format!("renew db --shared --token {}", token.trim()));
    service.run_line("acquire db --shared");
    service.assert_fails("acquire app --shared", 73, "held");
}

#[test]
fn a_cancelled_waiter_is_told_so() {
    let service = Service::start();
    service.run_line("acquire job --ttl 1h");
    let mut waiter = service.command(&["acquire", "job", "--wait", "1m"]);
    let waiter = waiter.stderr(Stdio::piped()).spawn().expect("it runs");
    wait_until("it waits", || service.json_values("queue").len() == 1);
    let ticket = service.json_values("queue")[0]["ticket"].take();
    service.run_ok(&["cancel", ticket.as_str().expect("it is text")]);
    let output = waiter.wait_with_output().expect("it is a child");
    assert_fails(&output, 73, &["cancelled by a user", "(cancelled)"]);
}
