//! The zone `default` moves, while clients that know only home use it.

use super::moves::client_programs;
use super::*;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use tenure_tests::network::in_network_namespace;

struct Load<'a> {
    groups: &'a Groups,
    api_key: &'a str,
    is_over: AtomicBool,
    pushed: AtomicUsize,
}

impl Load<'_> {
    fn command(&self, program: &Path, words: &str) -> Command {
        let mut command = self.groups.command(program, HOME, words);
        command.env("TENURE_API_KEY", self.api_key);
        command
    }

    /// Takes a lock and pushes an item in turn. Two holders would fail to make the folder.
    fn run_client(&self, program: &Path) {
        let folder = self.groups.folder.path().join("held");
        let lock = format!(
            "lock busy -- sh -c mkdir+$0+&&+rmdir+$0 {}",
            folder.display()
        );
        while !self.is_over.load(Relaxed) {
            let push = format!("push jobs n={}", self.pushed.fetch_add(1, Relaxed));
            for words in [&lock, &push] {
                let output = self.command(program, words).output().expect("it runs");
                assert!(output.status.success(), "{program:?} {words}: {output:?}");
            }
        }
    }

    /// Starts a client that notes its turn in a file, and then holds the lock until the file `stop` exists.
    fn start_in_line(&self, program: &Path, turn: usize) -> Process {
        let mut command = self.command(program, "lock line --ttl 20s -- sh -c");
        let script = format!("echo {turn} >>turns; until [ -e stop ]; do sleep 0.1; done");
        let client = Process::start(command.arg(script).current_dir(self.groups.folder.path()));
        wait_until("it is in line", || {
            let bearer = format!("Bearer {}", self.api_key);
            let lock = self
                .groups
                .send(HOME, "GET /v1/locks/line", &[("Authorization", &bearer)])
                .json();
            lock["state"] == "held" && lock["waiting"] == turn
        });
        client
    }

    /// Waits until this many claims wait with a connection to `server`. After a move, a claim is
    /// overtaken until its client has reconnected, although the lock still lists it as waiting.
    fn wait_for_connected_waiters(&self, server: usize, count: usize) {
        let bearer = format!("Bearer {}", self.api_key);
        let expected = format!("tenure_queue_length{{queue=\"line\"}} {count}");
        wait_until("the waiters have reconnected", || {
            let headers = [("Authorization", bearer.as_str())];
            let metrics = self.groups.send(server, "GET /metrics", &headers);
            metrics.body.lines().any(|line| line == expected)
        });
    }

    fn wait_for_progress(&self) {
        let goal = self.pushed.load(Relaxed) + 6;
        wait_until("clients go on", || self.pushed.load(Relaxed) >= goal);
    }
}

#[test]
fn default_moves_twice_and_loses_no_lock_position_or_item() {
    let name = "groups::default_zone::default_moves_twice_and_loses_no_lock_position_or_item";
    in_network_namespace(name, || {
        let mut groups = Groups::home_on(Machines::secure(), tenure(), &[]);
        let api_key = groups.operate(HOME, "user add ci --admin").0;
        groups.add_group("perth", 3);
        groups.add_group("oslo", 1);
        let load = Load {
            groups: &groups,
            api_key: api_key.trim(),
            is_over: AtomicBool::default(),
            pushed: AtomicUsize::default(),
        };
        let programs = client_programs();
        let in_turn = programs.iter().cycle().take(4).enumerate();
        let line = Vec::from_iter(in_turn.map(|(turn, it)| load.start_in_line(it, turn)));
        std::thread::scope(|scope| {
            let _end = faults::EndOnDrop(&load.is_over);
            for program in &programs {
                scope.spawn(|| load.run_client(program));
            }
            for group in ["perth", "oslo"] {
                load.wait_for_progress();
                groups.move_zones("default", group);
            }
            load.wait_for_progress();
        });
        let oslo = groups.servers.len() - 1;
        load.wait_for_connected_waiters(oslo, 3);
        std::fs::write(groups.folder.path().join("stop"), "").expect("there is room");
        for mut client in line {
            assert!(
                client.wait_for_exit(PATIENCE).success(),
                "{}",
                client.output()
            );
        }
        let turns = std::fs::read_to_string(groups.folder.path().join("turns"));
        assert_eq!(turns.expect("it exists"), "0\n1\n2\n3\n");
        let items = groups.operate(HOME, "items jobs -o json").0;
        assert_eq!(items.lines().count(), load.pushed.load(Relaxed));
        home_works_without_zones(&groups, load.api_key);
    });
}

fn home_works_without_zones(groups: &Groups, api_key: &str) {
    groups.wait_until_ready(HOME);
    let request = "GET /v1/server/history-deletion?history_age=1h";
    let bearer = format!("Bearer {api_key}");
    let estimate = groups.send(HOME, request, &[("Authorization", &bearer)]);
    assert!(estimate.json()["events"].is_u64(), "{}", estimate.body);
    groups.operate(HOME, "user add later");
    let changes = groups.operate(HOME, "config history --from 1h").0;
    assert!(
        changes.contains("user ci") && changes.contains("user later"),
        "{changes}"
    );
    let report = text(&groups.try_operate(HOME, "doctor").stdout);
    assert!(
        report.contains("the other groups serve their zones"),
        "{report}"
    );
    let backup = groups.folder.path().join("home.backup");
    let warning = groups
        .operate(HOME, &format!("snapshot save {}", backup.display()))
        .1;
    assert!(
        warning.contains("lacks the zones of other groups (default)"),
        "{warning}"
    );
}

#[test]
fn a_server_copies_the_changes_of_home_after_default_has_moved() {
    let mut groups = Groups::home_only(&[]);
    groups.add_two_home_servers();
    groups.add_group("perth", 1);
    groups.move_zones("default", "perth");
    // After these snapshots, its log does not bring the first change back.
    for user in ["ann", "bob", "cid"] {
        groups.operate(HOME, &format!("user add {user}"));
        assert_eq!(groups.send(2, "GET /v1/snapshot", &[]).status, 200);
    }
    groups.servers[2].kill();
    std::fs::remove_dir_all(groups.data(2).join("history")).expect("its server has stopped");
    groups.restart(2);
    groups.wait_until_ready(2);
    let request = "GET /v1/config/events?from=1h";
    wait_until("it lists the first change", || {
        groups.send(2, request, &[]).body.contains("user ann")
    });
}
