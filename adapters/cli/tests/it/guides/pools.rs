//! The guide to pools, beside bookings and the taints of an operator.

use super::pages::{blocks, substitute};
use super::site::{Site, WAITS};

/// A program that notes its job and its lock, and then runs like [`WAITS`].
fn notes_its_lock() -> String {
    substitute(WAITS, "\"$WHO\" >>", "\"$WHO $LOCK_NAME\" >>")
}

#[test]
fn waiting_jobs_skip_a_broken_device_and_get_it_after_its_repair() {
    let [
        setup,
        label,
        job,
        book,
        pair,
        nested,
        taint,
        repair,
        reset,
        look,
    ] = blocks("device-pool.md");
    let site = Site::behind_firewall(&setup);
    let test = notes_its_lock();
    site.install("test.sh", &format!("({test}) && exit\n{taint}exit 1"));
    site.install("repair.sh", &test);
    site.run(&label);
    site.install("reset.sh", "exit 4");
    site.start("reset", &reset).expect_exit(4);
    site.run("tenure label dev/3 kind=ios; tenure label dev/1 os=14");
    let unlucky = site.start("a", &job);
    site.wait_until_started(1);
    let slow = site.start("b", &nested);
    site.wait_until_started(2);
    let _third = site.start("c", &job);
    site.wait_for_waiters("dev/2", 1);
    let _fourth = site.start("d", &job);
    site.wait_for_waiters("dev/2", 2);
    let fifth = site.start("e", &job);
    site.wait_for_waiters("dev/2", 3);

    site.end("a", 1);
    unlucky.expect_exit(1);
    site.expect_outputs(&look, &["broken", "screen", "screen"]);
    site.start("pair", &pair).expect_exit(73);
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
    site.run("tenure label dev/3 kind=android");
    site.wait_until_started(6);
    assert_eq!(site.started()[5], "e dev/3");
    site.end("e", 0);
    fifth.expect_exit(0);
    assert!(site.run(&book).contains("dev/3"));
    site.run("tenure release dev/3 --owner ann; tenure label dev/3 kind-");
    site.start("ann", &book).expect_exit(73);
}

#[test]
fn a_failing_job_and_its_repair_leave_the_taint_of_an_operator() {
    let [setup, label, job, _, _, _, taint, repair, _, _] = blocks("device-pool.md");
    let mut site = Site::behind_firewall(&setup);
    site.add_users("tenure user add ops --allow 'force dev/*'");
    let operate = |line| site.start_as(1, "ops", line).expect_exit(0);
    site.install(
        "test.sh",
        &format!("({}) && exit\n{taint}exit 1", notes_its_lock()),
    );
    site.install("repair.sh", "exit 3");
    site.start("lab", &label).expect_exit(0);
    let unplugged = site.start("a", &job);
    site.wait_until_started(1);
    operate("tenure taint dev/1 maintenance=ann");
    site.end("a", 1);
    unplugged.expect_exit(1);
    assert!(
        site.start("repair", &repair)
            .expect_exit(73)
            .contains("maintenance")
    );
    operate("tenure taint dev/1 maintenance-");
    site.start("repair", &repair).expect_exit(3);
    site.end("a", 0);
    site.start("a", &job).expect_exit(0);

    site.install("repair.sh", WAITS);
    let repairing = site.start("repair", &repair);
    site.wait_until_started(3);
    operate("tenure taint dev/1 maintenance=bob");
    site.end("repair", 0);
    repairing.expect_exit(0);
    site.end("b", 0);
    site.start("b", &job).expect_exit(0);
    assert_eq!(site.started(), ["a dev/1", "a dev/2", "repair", "b dev/2"]);
}

#[test]
fn a_job_for_two_devices_waits_for_bookings_and_leaves_none_behind() {
    let [setup, label, job, book, pair, _, _, _, _, _] = blocks("device-pool.md");
    let [.., release, _, _, _] = blocks::<8>("book-an-environment.md");
    let site = Site::behind_firewall(&setup);
    let release = |device| {
        site.start("ann", &substitute(&release, "staging/1", device))
            .expect_exit(0)
    };
    let notes = "$WHO $(echo \"$LOCK_NAMES\" | sort) >>";
    site.install("test.sh", &substitute(WAITS, "\"$WHO\" >>", notes));
    site.run(&label);
    // Another team has the same label, on a lock that the lab can see.
    site.run_as_operator("tenure label app/1 kind=android; tenure user allow lab 'read app/*'");
    for device in ["dev/1", "dev/2"] {
        assert!(site.start("ann", &book).expect_exit(0).contains(device));
    }
    let cancelled = site.start("a", &pair);
    site.wait_for_waiters("dev/2", 1);
    release("dev/1");
    site.end("b", 0);
    let later = site.start("b", &job);
    site.wait_for_waiters("dev/2", 2);
    cancelled.cancel();
    later.expect_exit(0);

    site.end("a", 3);
    let failing = site.start("a", &pair);
    site.wait_for_waiters("dev/2", 1);
    release("dev/2");
    failing.expect_exit(3);
    assert_eq!(site.started(), ["b dev/1", "a dev/1 dev/2"]);
    assert!(!site.is_held("dev/1") && !site.is_held("dev/2"));
}

#[test]
fn a_job_that_waits_for_a_named_lock_takes_no_device_and_a_cancelled_one_frees_both() {
    let [setup, label, _, _, _, nested, _, _, _, _] = blocks("device-pool.md");
    let site = Site::behind_firewall(&setup);
    site.install("test.sh", &notes_its_lock());
    site.run(&label);
    let cancelled = site.start("a", &nested);
    site.wait_until_started(1);
    let failing = site.start("b", &nested);
    site.wait_for_waiters("dev/router", 1);
    assert!(!site.is_held("dev/2"));
    cancelled.cancel();
    site.end("b", 3);
    failing.expect_exit(3);
    assert_eq!(site.started(), ["a dev/1", "b dev/1"]);
    assert!(!site.is_held("dev/1") && !site.is_held("dev/router"));
}
