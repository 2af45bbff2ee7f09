//! Groups and the servers of a release.

use super::moves::run_under_lock;
use super::*;
use tenure_tests::release::GROUPS_LEVEL;

impl Groups {
    /// Restarts a server with this version.
    pub(super) fn upgrade(&mut self, server: usize) {
        let program = std::mem::replace(&mut self.program, tenure().to_owned());
        self.restart(server);
        self.program = program;
        self.wait_until_ready(server);
    }

    pub(super) fn wait_for_latest_level(&self, server: usize) {
        wait_until("the level rises", || {
            let status = self.send(server, "GET /v1/server", &[]).json();
            status["level"] == status["program_level"]
        });
    }

    /// Ends the command of [`run_under_lock`], which must have kept its lock.
    pub(super) fn assert_lock_was_kept(&self, mut holder: Process) {
        std::fs::write(self.folder.path().join("stop"), "").expect("there is room");
        let status = holder.wait_for_exit(PATIENCE);
        assert!(status.success(), "{}", holder.output());
    }
}

#[test]
fn a_released_cluster_gets_groups_after_its_upgrade_and_all_restart_one_by_one() {
    for release in Release::built_from_level(USERS_LEVEL) {
        let released = release.program();
        let mut groups = Groups::home_on(Machines::Loopback(Vec::new()), &released, &[]);
        groups.add_two_home_servers();
        groups.operate(HOME, "zone shop locks=1000");
        let key = groups.operate(HOME, "user add ci --admin").0;
        let holder = run_under_lock(&groups, &released, "old", key.trim());
        for server in 0..3 {
            groups.upgrade(server);
            if server < 2 && release.level() < GROUPS_LEVEL {
                let refusal = text(&groups.try_operate(HOME, "group invite perth").stderr);
                assert!(refusal.contains("upgrade"), "{refusal}");
            }
        }
        groups.wait_for_latest_level(HOME);
        let outdated = groups
            .start_invited("group invite perth --count 1", "")
            .start;
        assert!(!groups.servers[outdated].wait_for_exit(PATIENCE).success());
        let output = groups.servers[outdated].output();
        assert_eq!(groups.state_of("perth"), "invited", "{output}");
        groups.program = tenure().to_owned();
        let perth = groups.add_group("perth", 3);
        groups.move_zones("shop", "perth");
        for server in perth {
            groups.restart(server);
            groups.wait_until_ready(server);
        }
        groups.assert_lock_was_kept(holder);
    }
}

#[test]
fn released_groups_are_upgraded_in_either_order() {
    for release in Release::built_from_level(GROUPS_LEVEL) {
        for order in [[HOME, 1, 2, 3], [1, 2, 3, HOME]] {
            upgrade_in_order(&release.program(), order);
        }
    }
}

fn upgrade_in_order(released: &Path, order: [usize; 4]) {
    let flags = &["--require-keys"];
    let mut groups = Groups::home_on(Machines::Loopback(Vec::new()), released, flags);
    groups.operate(HOME, "zone shop locks=1000");
    groups.add_group("perth", 3);
    groups.move_zones("shop", "perth");
    let key = groups.operate(HOME, "user add ci --admin").0;
    let holder = run_under_lock(&groups, released, "old", key.trim());
    for upgraded in order {
        groups.upgrade(upgraded);
        // A new user works at every server, in the zones of both groups.
        let command = format!("user add after-{upgraded} --admin");
        let (key, warning) = groups.operate(upgraded, &command);
        assert_eq!(warning.find("lacks this change"), None, "{warning}");
        let bearer = format!("Bearer {}", key.trim());
        for server in 0..4 {
            for zone in ["default", "shop"] {
                let request = format!("GET /v1/zones/{zone}/locks");
                let answer = groups.send(server, &request, &[("Authorization", &bearer)]);
                assert_eq!(answer.status, 200, "{request} at {server}: {answer:?}");
            }
        }
    }
    groups.assert_lock_was_kept(holder);
}

#[test]
fn a_zone_moves_from_released_servers_to_those_of_this_version() {
    for release in Release::built_from_level(GROUPS_LEVEL) {
        let released = release.program();
        let mut groups = Groups::home_on(Machines::Loopback(Vec::new()), &released, &[]);
        groups.operate(HOME, "zone shop locks=1000");
        let key = groups.operate(HOME, "user add ci --admin").0;
        let holder = run_under_lock(&groups, &released, "old", key.trim());
        groups.program = tenure().to_owned();
        let perth = groups.add_group("perth", 1).start;
        groups.move_zones("shop", "perth");
        groups.wait_for_latest_level(perth);
        groups.assert_lock_was_kept(holder);
    }
}
