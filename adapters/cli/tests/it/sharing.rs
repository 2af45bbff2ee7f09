//! Pools, freezes and bookings.

use crate::commands::{Service, wait_until};
use crate::limits::words;
use crate::runner::{RunningProcess, assert_fails};
use crate::suggested_commands::shell;
use std::path::Path;
use std::process::Output;
use tenure_tests::balancer::Balancer;

/// Starts a line of the shell, with standard error among its output.
pub(crate) fn start(service: &Service, line: &str) -> RunningProcess {
    let mut command = shell(Path::new(&service.file("")), &format!("exec {line} 2>&1"));
    RunningProcess::run(command.env("TENURE_ENDPOINTS", &service.endpoint))
}

pub(crate) fn run_as(service: &Service, key: &str, line: &str) -> Output {
    let mut command = service.command(&words(line));
    command
        .env("TENURE_API_KEY", key.trim())
        .output()
        .expect("it runs")
}

fn fence_of(token: &str) -> &str {
    token.split_once('.').expect("the fence is first").0
}

#[test]
fn labels_and_taints_change_by_name_and_a_write_tells_what_it_removes() {
    let service = Service::start();
    for noun in ["label", "taint"] {
        service.run_line(&format!("{noun} a os=13,ram=8u8 loaner=\"ann-\""));
        service.run_line(&format!("{noun} a ram- --explain"));
        assert_eq!(
            service.run_line(&format!("{noun} a os=14 loaner-")),
            format!(
                "a   {noun}s {{os=\"14\", ram=8u8}}\n  replaced {{os=\"13\"}}\n  removed {{loaner=\"ann-\"}}\n"
            )
        );
        service.assert_fails(&format!("{noun} a so-"), 0, &format!("had no {noun} so"));
        for wrong in [
            "os",
            "os=",
            "os=1 os=2",
            "os=1 os-",
            "os-,ram-",
            "-",
            "_a=1",
        ] {
            service.assert_fails(&format!("{noun} a {wrong}"), 2, "");
        }
        let write = format!("write a --{noun}s os=14");
        assert!(service.notices(&write).contains("removed {ram=8u8}"));
        assert_eq!(service.notices(&write), "");
    }
    for view in ["show a", "ls --labels os=14", "ls --labels os=14 --zone *"] {
        assert!(service.run_line(view).contains(" tainted"), "{view}");
    }
    service.run_line("lock --labels os=14 --tolerates os=14 -- true");
    service.assert_fails("label dev/* os=14", 2, "a prefix has no labels");
    service.assert_fails("taint a/*/* os=14", 2, "a prefix has one");
}

#[test]
fn a_freeze_refuses_waiting_claims_like_new_ones() {
    let service = Service::start();
    service.run_line("acquire deploy/a --ttl 1h");
    let lines = [
        "tenure lock deploy/a -- true",
        "tenure acquire deploy/a --wait 1h",
    ];
    let waiting = lines.map(|line| start(&service, line));
    wait_until("both wait", || service.json_values("queue").len() == 2);
    service.run_ok(&["taint", "deploy/*", "freeze=release week"]);
    for mut claim in waiting
        .into_iter()
        .chain(lines.map(|line| start(&service, line)))
    {
        assert!(claim.line_with("(tainted)").contains("release week"));
        assert_eq!(claim.child.wait().expect("it ends").code(), Some(73));
    }
    service.run_ok(&["acquire", "deploy/b", "--tolerates", "freeze=release week"]);
    service.assert_fails("taint deploy/* freeze=audit-", 2, "os- to remove it");
    assert!(
        service
            .run_line("taint deploy* freeze-")
            .contains("deploy/* stays tainted")
    );
    assert_eq!(service.notices("taint deploy/* freeze-"), "");
    service.run_line("acquire deploy/c");
}

#[test]
fn a_count_takes_several_locks_of_a_pool() {
    let service = Service::start();
    for line in [
        "acquire --labels os=14",
        "explain --labels os=14",
        "lock --labels os=14 -- true",
    ] {
        service.assert_fails(line, 1, "add one with `tenure label ");
    }
    for name in ["a", "b", "c"] {
        service.run_line(&format!("label {name} os=14"));
    }
    service.run_line("acquire b --ttl 1h");
    for locks in ["--labels os=14", "a --or b --or c"] {
        let line = format!("lock {locks} --count 2 -- printenv LOCK_NAMES");
        assert_eq!(service.run_line(&line), "a\nc\n");
        service.assert_fails(&format!("acquire {locks} --count 3"), 73, " on b, ");
    }
    service.assert_fails("acquire --labels os=14 --count 4", 1, "only 3 of 4");
    for wrong in ["a --count 2", "a --or c --count 3", "a --or c --count 0"] {
        service.assert_fails(&format!("acquire {wrong}"), 2, "count");
    }
    let reader = service.run_ok(&["user", "add", "reader", "--allow=read *"]);
    assert_fails(
        &run_as(&service, &reader, "acquire --labels os=14"),
        77,
        &[],
    );
    let shown = service.notices("acquire --labels os=14 --count 2 --owner ann");
    assert!(
        shown.starts_with("a ") && shown.contains("and     c "),
        "{shown}"
    );
    assert!(
        service
            .notices("release c --owner ann")
            .contains("releasing a, c")
    );
}

#[test]
fn a_lease_lasts_up_to_thirty_days() {
    let service = Service::start();
    service.run_line("acquire a --ttl 3d --owner ann");
    assert_eq!(
        service.run_line("renew a --ttl 30d --owner ann"),
        "a   for 30 d\n"
    );
    service.run_line("lock b --ttl 30d -- true");
    service.run_line("push jobs");
    service.run_line("work jobs --once --ttl 30d -- true");
    service.assert_fails("acquire b --ttl 31d", 2, "to 30d");
    service.assert_fails("lock b --ttl 2d --grace 5s -- true", 2, "--ttl is 24h");
    service.assert_fails("lock b --at-least 2d -- true", 2, "24h");
}

#[test]
fn refusals_and_waits_name_the_user_the_owner_the_lock_and_the_time_left() {
    let service = Service::start();
    let key = service.run_ok(&["user", "add", "ann", "--allow=lock *"]);
    let holders = ["a", "b"].map(|name| {
        let line = format!("acquire {name} x/{name} --ttl 510m --owner qa --reason test-{name}");
        let token = String::from_utf8(run_as(&service, &key, &line).stdout).expect("it is text");
        format!(
            "test-{name} (user ann, owner qa) under fence {} on {name}, 8 h left",
            fence_of(&token)
        )
    });
    service.assert_fails("acquire b", 73, &holders[1].replace(" on b", ""));
    for holder in &holders {
        service.assert_fails("acquire b --or a", 73, holder);
        service.assert_fails("explain b --or a", 1, holder);
    }
    let mut waiting = start(&service, "tenure lock b --or a -- true");
    let notice = waiting.line_with("waiting for one of its locks");
    assert!(holders.iter().any(|it| notice.ends_with(it)), "{notice}");
    for view in ["top --once", "explain a --wait 1m"] {
        assert!(
            service
                .run_line(view)
                .contains("test-a (user ann, owner qa)"),
            "{view}"
        );
    }
}

#[test]
fn an_owner_is_told_how_to_release_and_of_a_misspelled_name() {
    let service = Service::start();
    let warning = service.notices("acquire reboot --ttl none --owner a");
    assert!(warning.contains("release it by its owner"), "{warning}");
    assert!(
        service
            .notices("release rebot --owner a")
            .contains("check its name")
    );
    assert!(
        service
            .notices("release reboot --owner b")
            .contains("(owner a)")
    );
    service.run_line("release reboot --owner a");
    assert_eq!(
        service.run_line("release reboot --owner a"),
        "Nothing to release.\n"
    );
}

#[test]
fn verify_gives_the_same_answers_with_either_port_alone() {
    let service = Service::start();
    let token = service.run_line("acquire a --permits 1/2 --ttl none --owner ann");
    let other = service.run_line("acquire other");
    let forged = other.trim().replace(fence_of(&other), fence_of(&token));
    let ports = [&service.endpoint, &service.http()]
        .map(|at| Balancer::start(&[at.parse().expect("it is an address")]));
    let unused = tenure_tests::loopback::free_ports();
    service.run_line(&format!("member set 1 http=127.0.0.1:{unused}"));
    for (grant, code) in [
        (format!("a --token {}", token.trim()), 0),
        (format!("b --token {}", token.trim()), 1),
        (format!("a --token {forged}"), 77),
        ("a --owner ann".to_owned(), 0),
        ("a --owner bob".to_owned(), 1),
        ("b --fence 1".to_owned(), 1),
    ] {
        let [native, http] = ports.each_ref().map(|port| {
            service.run(&words(&format!(
                "verify {grant} -o json --endpoints {}",
                port.name()
            )))
        });
        assert_eq!(http.status.code(), Some(code), "{grant}: {http:?}");
        assert_eq!(native.status, http.status, "{grant}: {native:?}");
        assert!(native.stdout == http.stdout, "{native:?}\n{http:?}");
    }
}

#[test]
fn verify_and_release_tell_of_a_revocation() {
    let service = Service::start();
    let revoke = |name: &str, token: &str| {
        service.run_line(&format!(
            "revoke {name} --fence {} --reason incident",
            fence_of(token)
        ));
    };
    let short = service.run_line("acquire short --ttl 4s");
    revoke("short", &short);
    let token = service.run_line("acquire a --ttl 1h --owner ci");
    assert_eq!(service.notices("verify a --owner ci --unless-revoked"), "");
    revoke("a", &token);
    assert!(service.notices("verify a --owner ci").contains("revoked a"));
    assert!(service.json_values("verify a --owner ci")[0]["revoked_ms"].is_u64());
    service.assert_fails("verify a --owner ci --unless-revoked", 1, "revoked a");
    service.run_line("acquire short --wait 1m");
    service.assert_fails(
        &format!("release short --token {}", short.trim()),
        74,
        ": incident",
    );
}

#[test]
fn only_a_skipped_run_has_the_skip_code_and_a_refused_one_overtakes_no_other() {
    let service = Service::start();
    let run = |lock: &str, number: u32| {
        format!("lock {lock} --newest runs={number} --skip-code 0 -- echo ran")
    };
    service.run_line("taint frozen freeze=audit");
    service.assert_fails(&run("frozen", 9), 73, "audit");
    service.assert_fails(&run("--labels os=14", 9), 1, "`tenure label ");
    let key = service.run_ok(&["user", "add", "ci", "--allow=lock runs"]);
    assert_fails(&run_as(&service, &key, &run("a", 9)), 77, &[]);
    assert_eq!(service.run_line(&run("a", 5)), "ran\n");
    assert_eq!(service.run_line(&run("a", 4)), "");
    service.assert_fails("lock a --newest runs=4 --skip-code 9 -- true", 9, "skipped");
    service.assert_fails("lock a --newest runs=4 -- true", 73, "skipped");
    service.assert_fails("acquire a --newest runs=4", 73, "skipped");
    service.assert_fails("acquire a --newest runs=4 --skip-code 0", 2, "unexpected");
    for code in [72, 73] {
        let line = run("a", 5).replace("echo ran", &format!("sh -c 'exit {code}'"));
        let status = start(&service, &format!("tenure {line}")).child.wait();
        assert_eq!(status.expect("it ends").code(), Some(code));
    }
}

#[test]
fn a_job_is_warned_when_it_waits_for_the_lock_of_its_own_token() {
    let service = Service::start();
    let token = service.run_line("acquire a --ttl 1h");
    let line = format!("env TENURE_TOKEN={} tenure lock a -- true", token.trim());
    let lines = start(&service, &line).lines_until("waiting for a");
    assert!(
        lines.concat().contains("-u TENURE_TOKEN tenure lock a"),
        "{lines:?}"
    );
    let other = service.run_line("acquire b");
    let same_fence = other.replace(fence_of(&other), fence_of(&token));
    let line = line.replace(token.trim(), same_fence.trim());
    assert_eq!(start(&service, &line).lines_until("waiting for a").len(), 1);
}

#[test]
fn a_strict_release_fails_unless_the_owner_holds_the_lock() {
    let service = Service::start();
    service.run_line("acquire a --owner ann --ttl 1h");
    service.assert_fails("release b --owner ann --strict", 74, "b is not held");
    service.assert_fails("release a --owner bob --strict", 74, "but by");
    assert_eq!(
        service.run_line("release a --owner ann --strict"),
        "Released.\n"
    );
    service.assert_fails("release a --owner ann --strict", 74, "a is not held");
}

#[test]
fn ls_finds_an_owner_behind_100_other_holders() {
    let service = Service::start();
    for number in 0..=100 {
        service.run_line(&format!("acquire a --shared --ttl 1h --owner o{number}"));
    }
    for zone in ["default", "*"] {
        let found = service.json_values(&format!("ls --owner o100 --zone {zone}"));
        assert_eq!(found[0]["holders"][99]["owner"], "o100");
        assert!(
            service
                .json_values(&format!("ls --owner o101 --zone {zone}"))
                .is_empty()
        );
    }
}
