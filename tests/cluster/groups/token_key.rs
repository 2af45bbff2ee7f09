//! `tenure token-key --rotate` with several groups, whose servers have a key file each.

use super::*;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use tenure_server::client::{HttpRequest, send_to_host};
use tenure_server::{RootAccess, token_key};
use tenure_tests::release::COUNTS_LEVEL;

const UNFINISHED: &str = "the rotation is not finished";

impl Groups {
    fn key_file(&self, server: usize) -> PathBuf {
        self.data(server).join("token.key")
    }

    fn stored_keys(&self) -> Vec<String> {
        let read = |server| fs::read_to_string(self.key_file(server)).expect("it is there");
        (0..self.servers.len()).map(read).collect()
    }

    /// Returns all that the command prints.
    fn rotate(&self, server: usize, file: &str) -> String {
        let file = self.folder.path().join(file);
        let words = format!("token-key --rotate {}", file.display());
        crate::tls::output_text(&self.try_operate(server, &words))
    }

    fn assert_rotation_changes_nothing(&self, server: usize, file: &str, reason: &str) {
        let state = || {
            (
                self.stored_keys(),
                fs::read(self.folder.path().join(file)).ok(),
            )
        };
        let before = state();
        let output = self.rotate(server, file);
        assert!(output.contains(reason), "{output}");
        assert_eq!(state(), before);
    }

    fn finish_rotation(&self, file: &str) {
        let output = self.rotate(HOME, file);
        let new = fs::read_to_string(self.folder.path().join(file)).expect("it is saved");
        assert!(self.stored_keys().iter().all(|it| *it == new), "{output}");
    }

    /// Does what the command has done if it is killed after this number of writes at servers.
    fn begin_rotation(&self, file: &str, writes: usize) {
        let old = token_key::read(&self.key_file(HOME)).expect("it is a key");
        let new = token_key::generate_successor(&old).expect("there are random numbers");
        token_key::store_key(&self.folder.path().join(file), &new).expect("there is room");
        let (old, new) = (token_key::key_id(&old), token_key::to_file_text(&new));
        for write in 0..writes {
            let stage = ["added", "swapped", "dropped"][write / self.servers.len()];
            let request = HttpRequest {
                method: "PUT",
                form: &[
                    ("stage", stage),
                    ("old_key_id", &old),
                    ("new_key", &new[..64]),
                ],
                ..HttpRequest::get("/v1/token-key")
            };
            let root = RootAccess::open(&self.data(HOME)).expect("it has a key");
            let http = self.http(write % self.servers.len()).to_string();
            let answer = tenure_rt::block_on(send_to_host(&root.dialer, &http, &request));
            let (status, body) = answer.expect("there is a runtime").expect("it answers");
            assert_eq!(status, 200, "{body}");
        }
    }
}

#[test]
fn a_rotation_goes_on_after_kills_during_the_swap_and_the_drop() {
    rotate_with_kills_after(&[4, 8]);
}

#[test]
#[ignore = "runs ten rotations"]
fn a_rotation_goes_on_after_kills_at_any_write() {
    rotate_with_kills_after(&Vec::from_iter(0..=9));
}

/// For each number of writes, a rotation loses its command and the last server that has written.
fn rotate_with_kills_after(write_counts: &[usize]) {
    let mut groups = Groups::start(&["--require-keys"], 2);
    for &writes in write_counts {
        let file = format!("{writes}.key");
        let acquire = || groups.operate(1, "acquire kept --zone shop --ttl 1h").0;
        let token = (writes <= 6).then(acquire);
        groups.begin_rotation(&file, writes);
        groups.restart((writes + 2) % 3);
        (0..3).for_each(|server| groups.wait_until_ready(server));
        if let Some(token) = token {
            let lock = format!("kept --zone shop --token {}", token.trim());
            groups.operate(1, &format!("renew {lock}"));
            let output = groups.rotate(HOME, &file);
            assert!(
                output.contains("kept in zone shop") && output.contains(UNFINISHED),
                "{output}"
            );
            groups.operate(2, &format!("release {lock}"));
        }
        groups.finish_rotation(&file);
    }
    groups.assert_rotation_changes_nothing(HOME, "4.key", "name a new file");
}

#[test]
fn the_advice_of_a_rotation_ends_it_at_each_level() {
    for level in ["5", ""] {
        let machines = Machines::Loopback(Vec::new());
        let mut groups = Groups::without_servers(machines, tenure(), &["--require-keys"]);
        groups.max_level = level;
        let groups = groups.with_home();
        let key = groups.operate(HOME, "user add ci --allow lock+*").0;
        let mut job = groups.command(tenure(), HOME, "lock a -- true");
        assert!(
            job.env("TENURE_API_KEY", key.trim())
                .status()
                .expect("it runs")
                .success()
        );
        groups.rotate(HOME, "new.key");
        groups.operate(HOME, "user key ci");
        let output = groups.rotate(HOME, "new.key");
        let advice = output
            .split("`tenure ")
            .nth(1)
            .and_then(|rest| rest.split('`').next());
        groups.operate(HOME, advice.expect(&output));
        groups.finish_rotation("new.key");
    }
}

#[test]
fn each_invitation_during_a_rotation_says_that_the_key_must_be_copied() {
    let mut groups = Groups::home_only(&["--require-keys"]);
    groups.add_two_home_servers();
    let says_so = |groups: &Groups, line| groups.operate(HOME, line).1.contains("copy token.key");
    assert!(!says_so(&groups, "member invite"));
    assert!(groups.rotate(HOME, "new.key").contains(UNFINISHED));
    groups.servers[2].kill();
    let list = groups.operate(HOME, "member ls").0;
    let row = list
        .lines()
        .find(|row| row.contains(&groups.http(2).to_string()));
    let replace = format!("member replace {}", &row.expect("it is listed")[..1]);
    for line in ["member invite", &replace, "group invite perth --count 1"] {
        assert!(says_so(&groups, line), "{line}");
    }
}

#[test]
fn of_two_rotations_at_once_one_takes_effect() {
    let groups = Groups::start(&["--require-keys"], 1);
    let start = |file| {
        let mut command = groups.command(tenure(), HOME, "token-key --root 0 --rotate");
        Process::start(command.arg(file).current_dir(groups.folder.path()))
    };
    let mut runs = ["a", "b"].map(|file| (file, start(file)));
    for (_, run) in &mut runs {
        assert_eq!(run.wait_for_exit(PATIENCE).code(), Some(1));
    }
    runs.sort_by_key(|(_, run)| run.output().contains(UNFINISHED));
    let [(loser, _), (winner, _)] = runs;
    groups.assert_rotation_changes_nothing(HOME, loser, "another rotation");
    groups.finish_rotation(winner);
}

#[test]
fn a_rotation_begins_only_if_all_servers_can_take_part() {
    let mut groups = Groups::home_only(&["--require-keys"]);
    groups.add_group("perth", 1);
    wait_until("it has the token key", || groups.key_file(1).exists());
    groups.assert_rotation_changes_nothing(HOME, "new", "group perth is waiting");
    groups.operate(HOME, "zone shop group=perth");
    wait_until("it has started", || groups.state_of("perth") == "started");
    groups.assert_rotation_changes_nothing(1, "new", "on a server of home");
    groups.assert_rotation_changes_nothing(HOME, "0/token.key", "the server's own");
    groups.assert_rotation_changes_nothing(HOME, "0/token.key/new", "token.key/new");
    fs::set_permissions(groups.key_file(1), Permissions::from_mode(0o400)).expect("it is ours");
    groups.assert_rotation_changes_nothing(HOME, "new", "it is read-only");
    groups.servers[1].kill();
    groups.assert_rotation_changes_nothing(HOME, "new", "needs all servers of group perth");
    Groups::home_only(&[]).assert_rotation_changes_nothing(HOME, "new", "it has no TLS");
}

#[test]
#[ignore = "needs TENURE_RELEASES=all"]
fn a_server_before_version_0_5_is_too_old_for_a_rotation() {
    if let Some(release) = Release::built_at_level(COUNTS_LEVEL) {
        let groups = Groups::home_on(Machines::Loopback(Vec::new()), &release.program(), &[]);
        groups.assert_rotation_changes_nothing(HOME, "new", "server 1 is too old");
    }
}
