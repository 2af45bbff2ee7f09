//! A released program can come back until the level rises. After that it serves nothing, whichever
//! way it comes: on upgraded data, as a peer, or by a join.

use crate::rolling_upgrade::{await_latest_level, fence, start, wait_until_ready};
use rustix::process::Signal;
use std::fs;
use std::process::Command;
use tenure_tests::binary::tenure;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE, wait_until};
use tenure_tests::release::{GROUPS_LEVEL, Release, USERS_LEVEL};

fn stop(members: &mut Members, member: usize) {
    members.signal(member, Signal::TERM);
    let (code, output) = members.wait_for_exit(member);
    assert_eq!(code, Some(0), "{output}");
}

fn upgrade(members: &mut Members, member: usize) {
    stop(members, member);
    members.start(member);
    wait_until_ready(members, member);
}

/// Starts a released program, and expects that it ends with this code and reason.
fn assert_refused(members: &mut Members, member: usize, release: Release, code: i32, reason: &str) {
    start(members, member, &release.program());
    let (ended, output) = members.wait_for_exit(member);
    assert!(output.contains(reason), "{release:?}: {output}");
    assert_eq!(ended, Some(code), "{release:?}: {output}");
}

/// Expects that a released program does not open the data of a cluster at a higher level.
fn assert_data_refused(members: &mut Members, member: usize, release: Release) {
    let reason = match release.level() {
        ..GROUPS_LEVEL => "superblock version 2",
        _ => "the data needs level",
    };
    assert_refused(members, member, release, 70, reason);
}

/// Three servers of a release, at which a client holds the lock `db`.
fn released_cluster(release: Release) -> (Members, u64) {
    let mut members = Members::new(3);
    (1..=3).for_each(|member| start(&mut members, member, &release.program()));
    (1..=3).for_each(|member| wait_until_ready(&members, member));
    let mut http = Http::connect(members.http(1), PATIENCE).expect("it listens");
    let granted = http.request("POST", "/v1/locks/db?ttl=10m", &[], PATIENCE);
    assert_eq!(granted.expect("it answers").status, 200);
    let held = fence(&members, "db");
    (members, held)
}

/// The output of a command of this version, for the first server.
fn run(members: &Members, words: &[&str]) -> String {
    let endpoint = members.client(1).to_string();
    let mut command = Command::new(tenure());
    let output = command
        .args(words)
        .args(["--endpoints", &endpoint])
        .output();
    let output = output.expect("it runs");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

#[test]
fn a_server_can_step_back_until_the_last_one_is_upgraded() {
    let releases = Release::built();
    for release in releases.iter().copied() {
        let (mut members, held) = released_cluster(release);
        (2..=3).for_each(|member| upgrade(&mut members, member));
        let found = run(&members, &["doctor"]);
        let version = match release.level() {
            ..GROUPS_LEVEL => "0.1.0: server 1".to_owned(),
            level => format!("(level {level}): server 1"),
        };
        assert!(found.contains(&version), "{found}");
        let level = format!("the cluster uses level {}", release.level());
        assert!(found.contains(&level), "{found}");
        if release.level() == USERS_LEVEL {
            wait_until("a snapshot keeps the first release out", || {
                let files = fs::read_dir(members.data(3).join("snap")).expect("it exists");
                let mut paths = files.flatten().map(|file| file.path());
                paths.any(|path| path.extension().is_some_and(|it| it == "snap"))
            });
        }
        let backup = members.path().join("backup").display().to_string();
        let saved = run(&members, &["snapshot", "save", &backup]);
        assert!(fs::exists(&backup).expect("it can be read"), "{saved}");

        for member in [3, 2] {
            stop(&mut members, member);
            let earlier = releases.iter().filter(|it| it.level() < release.level());
            for earlier in earlier.filter(|_| member == 3) {
                match release.level() {
                    USERS_LEVEL => assert_refused(&mut members, member, *earlier, 70, "reads 10"),
                    _ => assert_data_refused(&mut members, member, *earlier),
                }
            }
            start(&mut members, member, &release.program());
            wait_until_ready(&members, member);
        }
        assert_eq!(fence(&members, "db"), held);
    }
}

#[test]
fn after_the_rise_no_older_program_serves() {
    for release in Release::built() {
        let (mut members, held) = released_cluster(release);
        stop(&mut members, 3);
        let (data, image) = (members.data(3), members.path().join("image"));
        let copied = Command::new("cp").arg("-a").args([&data, &image]).status();
        assert!(copied.expect("it runs").success());
        members.start(3);
        wait_until_ready(&members, 3);
        (1..=2).for_each(|member| upgrade(&mut members, member));
        await_latest_level(&members, 1);

        // The other servers need not have applied the rise.
        (1..=3).for_each(|member| members.kill(member));
        (1..=3).for_each(|member| assert_data_refused(&mut members, member, release));

        (1..=2).for_each(|member| members.start(member));
        wait_until_ready(&members, 1);
        fs::remove_dir_all(&data).expect("it exists");
        fs::rename(image, data).expect("it exists");
        assert_refused(&mut members, 3, release, 70, "members refuse server 3");
        assert!(members.output().contains("upgrade the refused server"));
        assert_eq!(fence(&members, "db"), held);
    }
}

#[test]
fn a_new_or_restored_cluster_admits_no_older_program() {
    for release in Release::built() {
        let (mut old, _) = released_cluster(release);
        let backup = old.path().join("backup");
        let mut save = Command::new(tenure());
        (1..=3).for_each(|member| stop(&mut old, member));
        save.args(["snapshot", "save"]).arg(&backup);
        let saved = save.arg("--data").arg(old.data(1)).output();
        assert!(saved.expect("it runs").status.success());
        let restored = Members::restored(2, &backup, &old.path().join("token.key"));

        for mut members in [Members::bootstrap(2), restored] {
            members.invite(2, &[]);
            assert_refused(&mut members, 2, release, 77, "needs level");
            // The invitation was not used up.
            members.start(2);
            await_latest_level(&members, 2);
            for member in 1..=2 {
                members.kill(member);
                assert_data_refused(&mut members, member, release);
            }
        }
    }
}

#[test]
fn a_server_that_joins_an_older_cluster_can_step_back() {
    for release in Release::built() {
        let (mut old, held) = released_cluster(release);
        let mut new = Members::new(1);
        let join = format!(
            "[join]\naddresses = [\"{}\"]\ntoken_file = \"1.token\"\n",
            old.http(1)
        );
        fs::write(new.config_file(1), new.listen_config(1) + &join).expect("it can be written");
        fs::write(new.token_file(1), old.run_member_command(&["invite"], &[]))
            .expect("it can be written");
        let [from, to] = [&old, &new].map(|members| members.path().join("token.key"));
        fs::copy(from, to).expect("it can be copied");
        new.start_with(1, &mut new.command(1));
        wait_until_ready(&new, 1);
        stop(&mut new, 1);
        start(&mut new, 1, &release.program());
        wait_until_ready(&new, 1);
        assert_eq!(fence(&new, "db"), held);
        old.leader(PATIENCE);
    }
}
