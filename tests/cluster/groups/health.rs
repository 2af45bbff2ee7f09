//! What `doctor`, the metrics and the alert rules say about real servers.

use super::*;
use prometheus::{Phase, Rules, Scrapes};
use serde_json::Value;
use tenure_tests::binary::can_run_program;
use tenure_tests::doctor::is_about_speed;

mod problems;
mod prometheus;
mod views;

impl Groups {
    /// The problems that `doctor` reports at the first server of home.
    pub(super) fn doctor_problems(&self) -> Vec<Value> {
        let report = self.try_operate(HOME, "doctor -o json").stdout;
        let report: Value = serde_json::from_slice(&report).expect("it is JSON");
        let checks = report["checks"].as_array().expect("it is a list").iter();
        checks.filter(|it| it["state"] != "ok").cloned().collect()
    }

    /// The same without those about the speed of the test's machine.
    pub(super) fn lasting_problems(&self) -> Vec<Value> {
        let mut problems = self.doctor_problems();
        problems.retain(|it| !is_about_speed(it["what"].as_str().unwrap_or_default()));
        problems
    }

    /// Adds a user with these options, and returns the value of its header `Authorization`.
    pub(super) fn add_bearer(&self, user: &str) -> String {
        let key = self.operate(HOME, &format!("user add {user}")).0;
        format!("Bearer {}", key.trim())
    }

    /// Home with three voters.
    fn three(flags: &'static [&'static str]) -> Self {
        let mut groups = Self::home_only(flags);
        groups.add_two_home_servers();
        groups
    }

    /// Adds a member, and waits until it has this role. Returns its index.
    fn add_member(&mut self, role: &str) -> usize {
        let server = self
            .start_invited(&format!("member invite role={role}"), "")
            .start;
        wait_until("it has its role", || {
            let list = self.operate(HOME, "member ls -o json").0;
            let list: Value = serde_json::from_str(&list).expect("it is JSON");
            let member = &list["members"][server];
            member["role"] == role && member["next"].is_null()
        });
        self.wait_until_ready(server);
        server
    }

    /// The number of the member at this server.
    fn member_id(&self, server: usize) -> u64 {
        let list = self.operate(server, "member ls -o json").0;
        let list: Value = serde_json::from_str(&list).expect("it is JSON");
        let mut members = list["members"].as_array().expect("it is a list").iter();
        let own = members.find(|it| it["http"] == self.http(server).to_string());
        own.and_then(|it| it["id"].as_u64())
            .expect("it is a member")
    }
}

#[test]
fn a_healthy_cluster_with_all_roles_fires_no_alert_in_a_day() {
    if !can_run_program("promtool") {
        return;
    }
    let mut groups = Groups::home_only(&["--require-keys"]);
    for role in ["voter", "quorum-only", "observer"] {
        groups.add_member(role);
    }
    let bearer = groups.add_bearer("prometheus --allow read+* --zone *");
    groups.operate(HOME, "zone shop locks=100");
    groups.operate(HOME, "acquire a --zone shop --ttl none");
    groups.operate(HOME, "user add backup --allow backup");
    groups.save_backup(HOME);
    wait_until("doctor finds nothing", || {
        groups.lasting_problems().is_empty()
    });
    let phases = [Phase::hours(
        25,
        Scrapes::take(&groups, 0..4, Some(&bearer)).without_speed(),
    )];
    assert_eq!(Rules::all().fired_during(&phases), [""; 0]);
}

#[test]
fn a_rolling_upgrade_fires_no_alert() {
    if !can_run_program("promtool") {
        return;
    }
    let Some(release) = Release::built().pop() else {
        return;
    };
    let mut groups = Groups::home_on(Machines::Loopback(Vec::new()), &release.program(), &[]);
    groups.add_two_home_servers();
    let scrape = |groups: &Groups| Scrapes::take(groups, 0..3, None).without_speed();
    let mut phases = vec![Phase::minutes(5, scrape(&groups))];
    for server in 0..3 {
        let id = groups.member_id(server);
        let other = (server + 1) % 3;
        groups.operate(other, &format!("member drain {id}"));
        phases.push(Phase::minutes(2, scrape(&groups)));
        groups.servers[server].kill();
        phases.push(Phase::minutes(1, scrape(&groups)));
        groups.program = tenure().to_owned();
        groups.restart(server);
        wait_until("it runs", || {
            groups
                .try_send(server, "GET /metrics", &[])
                .is_some_and(|it| it.status == 200)
        });
        groups.operate(other, &format!("member undrain {id}"));
        groups.wait_until_ready(server);
        phases.push(Phase::minutes(2, scrape(&groups)));
    }
    wait_until("doctor finds nothing", || {
        groups.lasting_problems().is_empty()
    });
    phases.push(Phase::hours(7, scrape(&groups)));
    assert_eq!(Rules::all().fired_during(&phases), [""; 0]);
}

#[test]
fn an_invitation_names_only_servers_that_run() {
    let mut groups = Groups::three(&["--require-keys"]);
    groups.servers[HOME].kill();
    let invite = || groups.try_operate(1, "member invite");
    wait_until("another server leads", || invite().status.success());
    let line = text(&invite().stdout);
    let is_named = [HOME, 1, 2].map(|server| line.contains(&groups.http(server).to_string()));
    assert_eq!(is_named, [false, true, true], "{line}");
}

#[test]
fn the_old_token_key_stays_while_the_server_cannot_tell_who_needs_it() {
    let groups = Groups::home_only(&[]);
    groups.operate(HOME, "user add ci");
    let copy = groups.folder.path().join("next.key");
    std::fs::copy(groups.data(HOME).join("token.key"), &copy).expect("there is room");
    let step = |step| {
        groups.try_operate(
            HOME,
            &format!("token-key {step} --lose-locks {}", copy.display()),
        )
    };
    assert!(step("--add").status.success() && step("--swap").status.success());
    let refusal = text(&step("--drop").stderr);
    assert!(
        refusal.contains("server 1 has not read this file"),
        "{refusal}"
    );
}
