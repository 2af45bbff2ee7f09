//! Limits and work queues in a cluster of a release: servers refuse them until all know them, and
//! lists stay readable for clients of the release.

use crate::fixtures::{Server, Store};
use std::ffi::OsStr;
use std::process::{Command, Output};
use tenure_tests::binary::tenure;
use tenure_tests::members::wait_until;
use tenure_tests::release::Release;

/// One of each command, in an order in which all succeed.
const NEW: [&str; 7] = [
    "limit add per-repo --group repo --max 3",
    "limit override per-repo repo=\"web\" --max 1",
    "limit rm per-repo/web",
    "acquire beside --limits repo=\"web\" --ttl 1h",
    "push jobs name=\"a\"",
    "write {_queue=\"jobs\",name=\"b\"} --taints paused=\"yes\"",
    "work jobs --once -- true",
];

#[test]
fn limits_and_queues_wait_for_the_last_server_and_stay_out_of_released_lists() {
    let (_addresses, store) = Store::open_three();
    // The third server has not reported a newer version, as if it still ran the release.
    let [first, second] = [1, 2].map(|member| Server::member(&store, member));
    let servers = [first.wait_until_ready(), second.wait_until_ready()];
    let new = tenure().as_os_str();
    for server in &servers {
        for line in NEW
            .iter()
            .chain(&["items jobs --retry 1", "items jobs --drop 1"])
        {
            let errors = String::from_utf8(run(new, server, line).stderr).expect("it is text");
            assert!(errors.contains("upgrade them first"), "{line}: {errors}");
        }
    }
    // Below its level, the value of a claim is written in a second step.
    run_ok(new, &servers[0], "acquire elected --ttl 1h --value here");
    assert!(run_ok(new, &servers[0], "show elected").contains("written   here"));
    let (server, _third) = (&servers[0], Server::member(&store, 3).wait_until_ready());
    wait_until("all servers know limits", || {
        run(new, server, NEW[0]).status.success()
    });
    for line in NEW.iter().chain(&["push jobs name=\"c\""]) {
        run_ok(new, server, line);
    }

    let released = Release::built().into_iter().map(Release::program);
    for reader in released.chain([tenure().to_owned()]) {
        for line in ["ls -o json", "history -o json", "show beside -o json"] {
            let listed = run_ok(reader.as_os_str(), server, line);
            assert!(listed.contains("beside"), "{line}: {listed}");
            let has_reserved = listed.contains("_limit") || listed.contains("_queue");
            assert!(!has_reserved, "{line}: {listed}");
        }
    }
    for line in ["ls", "ls --selector _limit=any", "ls --reserved -o json"] {
        let stdout = run_ok(new, server, line);
        assert!(stdout.contains("{_limit="), "{line}: {stdout}");
    }
}

fn run(binary: &OsStr, server: &Server, line: &str) -> Output {
    let mut command = Command::new(binary);
    command.env("TENURE_ENDPOINTS", server.native().to_string());
    command.args(line.split(' ')).output().expect("it runs")
}

fn run_ok(binary: &OsStr, server: &Server, line: &str) -> String {
    let output = run(binary, server, line);
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).expect("it is text")
}
