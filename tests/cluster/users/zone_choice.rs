//! A user whose permissions are in another zone than `default` is led to that zone.

use super::{assert_done, assert_refused};
use crate::tls::{Cluster, text};
use std::process::{Command, Output};
use tenure_tests::binary::tenure;

/// A cluster with the zones `lab` and `secret`, and a user who may lock `staging/*` in `lab`.
struct Team {
    cluster: Cluster,
    api_key: String,
}

impl Team {
    fn start() -> Self {
        let cluster = Cluster::start(1);
        for zone in ["lab", "secret"] {
            cluster.change(&["zone", zone, "locks=10"]);
        }
        let api_key = cluster.api_key(&["user", "add", "ann"]);
        cluster.change(&["user", "allow", "ann", "lock staging/*", "--zone", "lab"]);
        Self { cluster, api_key }
    }

    /// Runs a shell line in the user's account. `$0` is the program, and `login` logs in.
    fn run(&self, line: &str) -> Output {
        let (key, port) = (&self.api_key, self.cluster.port);
        let script =
            format!("login() {{ echo {key} | $0 login 127.0.0.1:{port} \"$@\"; }}; {line}");
        let mut shell = Command::new("sh");
        shell.args(["-c", &script]).arg(tenure());
        shell.env_clear().env("HOME", self.cluster.folder.path());
        shell.env("TENURE_CLIENT_FILE", "/dev/null");
        shell.output().expect("there is a shell")
    }

    #[track_caller]
    fn assert_note(&self, line: &str, note: &str) {
        let output = self.run(line);
        assert_done(&output);
        assert!(text(&output.stderr).contains(note), "{line}: {output:?}");
    }
}

#[test]
fn a_refusal_in_the_default_zone_names_the_zone_of_the_user() {
    let team = Team::start();
    assert_done(&team.run("login"));
    let assert_names_lab = |line: &str| {
        let refused = team.run(line);
        assert_refused(&refused, "default, but has permissions in zone lab;");
        assert!(!text(&refused.stderr).contains("user allow"), "{refused:?}");
    };
    for line in ["$0 acquire staging/1", "$0 acquire phone/1", "$0 ls"] {
        assert_names_lab(line);
    }
    assert_done(&team.run("$0 acquire staging/1 --zone lab"));

    // The user has chosen this zone, and the lock in `lab` is another one.
    let chosen = team.run("$0 acquire staging/1 --zone secret");
    assert_refused(&chosen, "allow 'ann' 'lock staging/1' --zone");

    team.cluster.change(&["user", "allow", "ann", "lock desk"]);
    assert_names_lab("$0 acquire staging/1");
    assert_refused(
        &team.run("$0 acquire phone/1"),
        "allow 'ann' 'lock phone/1'",
    );
}

#[test]
fn a_login_saves_only_a_zone_that_the_user_has_chosen_and_may_use() {
    let team = Team::start();
    team.assert_note("login", "named default; log in with --zone lab\n");
    team.assert_note("export TENURE_ZONE=lab; login", "TENURE_ZONE is not saved");
    assert_refused(&team.run("$0 acquire staging/1"), "in zone default");

    team.assert_note("login --zone ' lab '", "commands use the zone lab;");
    for zone in ["Lab", "secret", "default"] {
        let refused = team.run(&format!("login --zone {zone}"));
        assert_refused(&refused, &format!("named {zone}; log in with --zone lab\n"));
    }
    for line in ["login --zone ''", "login --zone '*'"] {
        assert_refused(&team.run(line), "a zone's name");
    }
    team.assert_note("login", "commands use the zone lab;");
    assert_done(&team.run("$0 acquire staging/1"));

    team.cluster.change(&["user", "allow", "ann", "lock desk"]);
    team.assert_note("login --zone default", "commands use the zone default;");
    assert_done(&team.run("$0 acquire desk"));
}

#[test]
fn an_admin_with_another_zone_allows_what_was_refused() {
    let team = Team::start();
    team.cluster.change(&["user", "allow", "ann", "lock desk"]);
    let admin = team.cluster.api_key(&["user", "add", "boss", "--admin"]);
    let claim = || team.cluster.run_as(&team.api_key, &["acquire", "phone/1"]);
    let refusal = text(&claim().stderr);
    let in_lab = refusal.replace("tenure user", "export TENURE_ZONE=lab; tenure user");
    team.cluster.run_suggested(&in_lab, &admin);
    assert_done(&claim());
}
