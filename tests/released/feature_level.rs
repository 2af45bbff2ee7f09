//! Newer features in a cluster of a release: servers refuse them until all know them, and lists
//! stay readable for clients of the release.

use crate::fixtures::{Server, Store};
use crate::rolling_upgrade::{await_latest_level, start, wait_until_ready};
use std::ffi::OsStr;
use std::net::SocketAddr;
use std::process::{Command, Output};
use tenure_tests::binary::tenure;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE, wait_until};
use tenure_tests::release::{COUNTS_LEVEL, Release, SHARING_LEVEL, SIGN_IN_LEVEL};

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

/// The commands that need level 5, in an order in which all succeed.
const OF_LEVEL_5: [&str; 6] = [
    "lock --labels kind=android --count 2 -- true",
    "label dev/2 os=14",
    "taint dev/1 charging=yes",
    "taint deploy/* freeze=week",
    "acquire long --ttl 30d",
    "renew staging --ttl 7d --owner ann",
];

/// Commands that need level 6. They follow those of level 5.
const OF_LEVEL_6: [&str; 4] = [
    "acquire staging --ttl 1h --owner bob --when-free",
    "cancel staging --owner bob",
    "acquire --labels os>=14 --wait 2d",
    "export",
];

#[test]
#[ignore = "needs TENURE_RELEASES=all"]
fn pools_work_during_an_upgrade_and_counts_taints_by_name_and_long_leases_after_it() {
    let new = tenure().as_os_str();
    let Some(release) = Release::built_at_level(SHARING_LEVEL) else {
        return;
    };
    let released = release.program();
    let mut members = Members::new(3);
    (1..=3).for_each(|member| start(&mut members, member, &released));
    (1..=3).for_each(|member| wait_until_ready(&members, member));
    (2..=3).for_each(|member| upgrade(&mut members, member));
    (1..=3).for_each(|member| wait_until_ready(&members, member));
    for line in [
        "write dev/1 --labels kind=android --taints broken=screen",
        "write dev/2 --labels kind=android",
        "write dev/3 --labels kind=android",
        "acquire staging --ttl 8h --owner ann",
    ] {
        run_ok(new, members.client(1), line);
    }
    // More broken devices than a claim can name sort before the working ones.
    for number in 0..64 {
        let line = format!("write dev/0{number} --labels kind=android --taints broken=screen");
        run_ok(new, members.client(1), &line);
    }
    for member in 1..=3 {
        let server = members.client(member);
        assert_pool_works(&members, member, released.as_os_str());
        run_ok(new, server, "verify staging --owner ann --unless-revoked");
        for view in ["--at now", "--from 1h", "--stats"] {
            let past = run_ok(new, server, &format!("history staging {view}"));
            assert!(past.lines().count() > 1, "{view} at {member}: {past}");
        }
        for line in OF_LEVEL_5 {
            let output = run(new, server, line);
            let errors = String::from_utf8_lossy(&output.stderr);
            let is_refused = !output.status.success() && errors.contains("upgrade them first");
            assert!(is_refused, "{line} at {member}: {errors}");
        }
    }
    upgrade(&mut members, 1);
    (1..=3).for_each(|member| await_latest_level(&members, member));
    for line in OF_LEVEL_5 {
        run_ok(new, members.client(1), line);
    }
    assert_pool_works(&members, 1, released.as_os_str());
    let booking = run_ok(released.as_os_str(), members.client(1), "ls long");
    assert!(booking.contains("29 d"), "{booking}");
}

#[test]
fn the_features_of_a_release_work_during_its_upgrade() {
    for release in Release::built_from_level(COUNTS_LEVEL) {
        let released = release.program();
        let mut members = Members::new(3);
        (1..=3).for_each(|member| start(&mut members, member, &released));
        (1..=3).for_each(|member| wait_until_ready(&members, member));
        (2..=3).for_each(|member| upgrade(&mut members, member));
        let before = [
            "label dev/1 kind=android",
            "label dev/2 kind=android",
            "acquire staging --ttl 8h --owner ann",
        ];
        // Each program talks to a server of the other version.
        for (member, program) in [(1, tenure()), (2, released.as_path())] {
            wait_until_ready(&members, member);
            let succeeds = |line: &str| run_ok(program.as_os_str(), members.client(member), line);
            succeeds(&format!("zone add at-{member}"));
            let of_level_6 = OF_LEVEL_6
                .iter()
                .filter(|_| release.level() >= SIGN_IN_LEVEL);
            for line in before.iter().chain(&OF_LEVEL_5).chain(of_level_6) {
                succeeds(&format!("--zone at-{member} {line}"));
            }
        }
    }
}

fn upgrade(members: &mut Members, member: usize) {
    members.kill(member);
    members.start(member);
    wait_until_ready(members, member);
}

/// Both programs and an HTTP client get the first device that is not broken.
fn assert_pool_works(members: &Members, member: usize, released: &OsStr) {
    let server = members.client(member);
    for program in [released, tenure().as_os_str()] {
        let device = run_ok(
            program,
            server,
            "lock --labels kind=android -- printenv LOCK_NAME",
        );
        assert_eq!(device, "dev/2\n", "{program:?} at {member}");
    }
    let mut http = Http::connect(members.http(member), PATIENCE).expect("it listens");
    let target = "/v1/locks?labels=kind=android&any=first&owner=bob";
    let grant = http
        .request("POST", target, &[], PATIENCE)
        .expect("it answers");
    assert_eq!(grant.json()["lock"], "dev/2", "at {member}: {grant:?}");
    run_ok(released, server, "release dev/2 --owner bob");
}

#[test]
fn limits_and_queues_wait_for_the_last_server_and_stay_out_of_released_lists() {
    let (_addresses, store) = Store::open_three();
    // The third server has not reported a newer version, as if it still ran the release.
    let [first, second] = [1, 2].map(|member| Server::member(&store, member));
    let servers = [first.wait_until_ready(), second.wait_until_ready()];
    let new = tenure().as_os_str();
    for server in servers.iter().map(Server::native) {
        for line in NEW
            .iter()
            .chain(&["items jobs --retry 1", "items jobs --drop 1"])
        {
            let errors = String::from_utf8(run(new, server, line).stderr).expect("it is text");
            assert!(errors.contains("upgrade them first"), "{line}: {errors}");
        }
    }
    // Below its level, the value of a claim is written in a second step.
    run_ok(
        new,
        servers[0].native(),
        "acquire elected --ttl 1h --value here",
    );
    assert!(run_ok(new, servers[0].native(), "show elected").contains("written   here"));
    let (server, _third) = (
        servers[0].native(),
        Server::member(&store, 3).wait_until_ready(),
    );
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

fn run(binary: &OsStr, server: SocketAddr, line: &str) -> Output {
    let mut command = Command::new(binary);
    command
        .env("TENURE_ENDPOINTS", server.to_string())
        .env("TENURE_DISCOVERY", "off");
    command.args(line.split(' ')).output().expect("it runs")
}

fn run_ok(binary: &OsStr, server: SocketAddr, line: &str) -> String {
    let output = run(binary, server, line);
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).expect("it is text")
}
