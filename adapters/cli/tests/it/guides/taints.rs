//! The guides to pools and freezes, in which taints hold back claims.

use super::pages::{blocks, substitute};
use super::site::{Site, WAITS};

/// A program that notes its job and its lock, and then runs like [`WAITS`].
fn notes_its_lock() -> String {
    substitute(WAITS, "\"$WHO\" >>", "\"$WHO $LOCK_NAME\" >>")
}

#[test]
fn waiting_jobs_skip_a_broken_device_and_get_it_after_its_repair() {
    let [setup, label, job, book, taint, repair, look] = blocks("device-pool.md");
    let site = Site::new(&setup);
    let test = notes_its_lock();
    site.install("test.sh", &format!("({test}) && exit\n{taint}exit 1"));
    site.install("repair.sh", &test);
    site.run(&label);
    site.run("tenure write dev/3 --labels kind=ios");
    let unlucky = site.start("a", &job);
    site.wait_until_started(1);
    let slow = site.start("b", &job);
    site.wait_until_started(2);
    let _third = site.start("c", &job);
    site.wait_for_waiters("dev/2", 1);
    let _fourth = site.start("d", &job);
    site.wait_for_waiters("dev/2", 2);
    let _fifth = site.start("e", &job);
    site.wait_for_waiters("dev/2", 3);

    site.end("a", 1);
    unlucky.expect_exit(1);
    site.expect_outputs(&look, &["broken", "screen", "screen"]);
    let repair = site.start("repair", &repair);
    site.wait_until_started(3);
    site.end("b", 0);
    slow.expect_exit(0);
    site.wait_until_started(4);
    site.end("repair", 0);
    repair.expect_exit(0);
    site.wait_until_started(5);
    let expected = ["a dev/1", "b dev/2", "repair dev/1", "c dev/2", "d dev/1"];
    assert_eq!(site.started(), expected);

    site.start("ann", &book).expect_exit(73);
    site.run("tenure write dev/3 --labels kind=android");
    assert!(site.run(&book).contains("dev/3"));
    site.run("tenure release dev/3 --owner ann; tenure write dev/3 --labels ''");
    site.start("ann", &book).expect_exit(73);
}

#[test]
fn a_freeze_holds_back_waiting_deployments_and_ci_cannot_lift_it() {
    let [setup, deploy, freeze, hotfix, lift, look] = blocks("deployment-freeze.md");
    let site = Site::new(&setup);
    site.install("deploy.sh", WAITS);
    let oncall = |block: &str| site.start_as(1, "oncall", block).expect_exit(0);
    let running = site.start("running", &deploy);
    site.wait_until_started(1);
    let waiting = site.start("waiting", &deploy);
    site.wait_for_waiters("deploy/prod", 1);

    site.start("ci", &freeze).expect_exit(77);
    oncall(&freeze);
    site.end("running", 0);
    running.expect_exit(0);
    for lock in ["deploy/prod", "deploy/never/used"] {
        let late = site.start("late", &substitute(&deploy, "deploy/prod", lock));
        assert!(late.expect_exit(73).contains("release week"));
    }
    site.start("ci", &lift).expect_exit(77);
    for command in ["tenure queue", "tenure top --once"] {
        assert!(site.run(command).contains("a taint"), "{command}");
    }
    site.run("tenure write deploy/prod --taints ''");
    site.expect_outputs(&look, &["release week", "release week", "oncall"]);
    site.end("hotfix", 0);
    site.start("hotfix", &hotfix).expect_exit(0);
    assert_eq!(site.started(), ["running", "hotfix"]);

    oncall(&lift);
    site.end("waiting", 0);
    waiting.expect_exit(0);
    assert_eq!(site.started(), ["running", "hotfix", "waiting"]);
}

#[test]
fn a_change_of_a_freeze_tells_what_it_replaced_and_what_stays() {
    let [setup, ..] = blocks::<6>("deployment-freeze.md");
    let site = Site::new(&setup);
    let write = |arguments: &str| site.run_as_operator(&format!("tenure write {arguments}"));
    write("'deploy/*' --taints freeze=week");
    for (arguments, expected) in [
        ("'deploy*' --taints ''", "deploy* had no taints"),
        ("'*' --taints ''", "deploy/* stays tainted"),
        ("'deploy/eu/*' --taints freeze=bug", "both values of freeze"),
        ("'deploy/*' --taints incident=7", "replaces its taints"),
    ] {
        let output = write(arguments);
        assert!(output.contains(expected), "{arguments}: {output}");
    }
    assert!(site.run("tenure ls deploy/").contains("tainted"));
}
