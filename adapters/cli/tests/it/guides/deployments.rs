//! The guides to deployments that apply to every CI system.

use super::pages::{blocks, substitute};
use super::site::{SHORT, Site, WAITS};
use rustix::process::Signal;
use tenure_tests::members::wait_until;
use tenure_tests::process::signal_process;

#[test]
fn a_lock_over_several_steps_lasts_as_long_as_its_job() {
    let [setup, job, look] = blocks("ci-steps.md");
    let job = substitute(&job, "--ttl 30s", "--ttl 5s");
    let site = Site::behind_firewall(&setup);
    site.install("migrate.sh", WAITS);
    site.install("deploy.sh", "echo $WHO-deploys >>started");
    let first = site.start("a", &job);
    site.wait_until_started(1);
    let cancelled = site.start("b", &job);
    site.wait_for_waiters("deploy/prod", 1);
    wait_until("the lock outlasts its ttl", || {
        assert_eq!(site.started(), ["a"]);
        site.show("deploy/prod")["holders"][0]["held_ms"].as_u64() > Some(6_000)
    });
    site.end("a", 0);
    first.expect_exit(0);

    site.wait_until_started(3);
    let forced = site.start("c", &job);
    cancelled.signal(Signal::KILL);
    site.wait_until_started(4);
    site.expect_outputs(&look, &["user ci", "expired"]);
    site.force_unlock("deploy/prod");
    site.end("c", 0);
    forced.expect_exit(1);
    assert_eq!(site.started(), ["a", "a-deploys", "b", "c"]);
}

/// The processes that have this word as an argument.
fn processes_with_argument(word: &str) -> Vec<u32> {
    let entries = std::fs::read_dir("/proc").expect("it is mounted");
    let ids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    let has_word = |id: &u32| {
        let line = std::fs::read_to_string(format!("/proc/{id}/cmdline"));
        line.is_ok_and(|line| line.split('\0').any(|it| it == word))
    };
    ids.filter(has_word).collect()
}

#[test]
fn a_job_whose_renewer_is_killed_loses_the_lock_and_fails() {
    let [setup, job, _] = blocks("ci-steps.md");
    let site = Site::new(&setup);
    site.install("migrate.sh", "");
    site.install("deploy.sh", WAITS);
    // The renewer is nobody's child. It has the arguments of `acquire`, and no other has this one.
    let mark = format!("--holder={}", site.members.path().display());
    let job = substitute(&job, "--ttl 30s", &format!("--ttl 5s {mark}"));
    let job = site.start("a", &job);
    site.wait_until_started(1);
    let [renewer] = processes_with_argument(&mark)[..] else {
        panic!("one process renews the lock");
    };
    signal_process(renewer, Signal::KILL).expect("it runs");
    wait_until("the lock expires", || !site.is_held("deploy/prod"));
    site.end("a", 0);
    job.expect_exit(74);
}

#[test]
fn no_lock_is_left_for_a_job_that_has_ended_or_got_no_token() {
    let site = Site::new("tenure user add ci --allow 'lock *'");
    site.install("job.sh", WAITS);
    site.run("tenure acquire a --ttl none");
    let line = "./job.sh & tenure acquire a --wait 1h --while $!";
    let waiting = site.start("job", line);
    site.wait_for_waiters("a", 1);
    site.end("job", 0);
    assert!(waiting.expect_exit(73).contains("has ended"));
    site.wait_for_waiters("a", 0);
    site.run("! tenure acquire b --ttl 1h --while $$ >/dev/full; tenure acquire b");
}

#[test]
fn of_runs_that_arrive_as_1_2_4_3_the_first_and_the_fourth_deploy() {
    let [setup, deploy, reset, look] = blocks("newest-deployment.md");
    let site = Site::behind_firewall(&setup);
    site.install("deploy.sh", WAITS);
    let start = |run: &str| site.start(run, &format!("CI_PIPELINE_ID={run}; {deploy}"));
    let first = start("1");
    site.wait_until_started(1);
    let second = start("2");
    site.wait_for_waiters("deploy/prod", 1);
    let fourth = start("4");
    wait_until("the fourth has begun", || {
        site.show("deploy/web")["gate"] == 4
    });
    assert!(start("3").expect_exit(0).contains("skipped"));
    site.expect_outputs(&look, &["fence 4", "deploy.sh", "deploy.sh"]);
    site.end("1", 0);
    site.end("4", 5);
    first.expect_exit(0);
    assert!(second.expect_exit(0).contains("skipped"));
    fourth.expect_exit(5);
    assert_eq!(site.started(), ["1", "4"]);

    site.install("deploy.sh", SHORT);
    start("4").expect_exit(0);
    assert!(start("1").expect_exit(0).contains("skipped"));
    site.run(&reset);
    start("1").expect_exit(0);
    assert_eq!(site.started(), ["1", "4", "4", "1"]);
}

#[test]
fn a_waiting_run_ends_when_a_newer_one_begins() {
    let site = Site::new("tenure user add ci --allow 'lock *'");
    site.run("tenure acquire a --ttl none");
    let older = site.start("1", "tenure acquire a --wait 1h --newest web=1");
    let in_session = site.start("1", "tenure lock a --grace 10s --newest web=1 -- true");
    site.wait_for_waiters("a", 2);
    site.start("2", "tenure acquire a --newest web=2")
        .expect_exit(73);
    in_session.expect_exit(73);
    assert!(older.expect_exit(73).contains("skipped"));
    site.wait_for_waiters("a", 0);
    let events = site.run("tenure history a -o json");
    let is_skip = |it: &&str| it.contains("skipped") && it.contains("overtaken by run 2");
    assert_eq!(events.lines().filter(is_skip).count(), 2, "{events}");
    site.start("3", "tenure acquire a --newest a=3")
        .expect_exit(2);
}

#[test]
fn a_run_whose_wait_ends_before_it_reads_the_gate_is_skipped_too() {
    let site = Site::new("tenure user add ci --allow 'lock *'");
    site.run("tenure acquire a --ttl none");
    let older = site.start("1", "tenure acquire a --wait 4s --newest web=1");
    wait_until("it has begun", || site.show("web")["gate"] == 1);
    site.start("2", "tenure acquire a --wait 1ms --newest web=2")
        .expect_exit(124);
    assert!(older.expect_exit(73).contains("skipped"));
}

#[test]
fn a_cancelled_run_of_terraform_keeps_the_lock_until_it_has_saved_its_state() {
    let [setup, apply, look] = blocks("terraform.md");
    let site = Site::new(&setup);
    let terraform = format!("trap 'echo $WHO-saves >>started' TERM\n{WAITS}");
    site.install("terraform", &terraform);
    let first = site.start("a", &substitute(&apply, "tenure lock", "exec tenure lock"));
    site.wait_until_started(1);
    let second = site.start("b", &apply);
    site.wait_for_waiters("terraform/prod", 1);
    first.signal(Signal::TERM);
    site.wait_until_started(2);
    site.expect_outputs(&look, &["waiting", "infra"]);
    site.end("a", 3);
    site.end("b", 0);
    first.expect_exit(3);
    second.expect_exit(0);
    assert_eq!(site.started(), ["a", "a-saves", "b"]);
}
