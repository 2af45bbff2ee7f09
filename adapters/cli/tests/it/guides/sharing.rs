//! The guides in which several jobs hold a lock together, or hold several locks.

use super::pages::{blocks, substitute};
use super::site::{Site, WAITS};
use tenure_tests::members::wait_until;

#[test]
fn a_lock_on_a_folder_excludes_only_work_inside_it() {
    let [setup, file, folder, reader, look] = blocks("folder-tree.md");
    let site = Site::new(&setup);
    site.install("job.sh", WAITS);
    let _file = site.start("x", &file);
    let _beside = site.start("y", &substitute(&file, "data/a/x", "data/a/y"));
    let _other_folder = site.start("b", &substitute(&folder, "data/a", "data/b"));
    site.wait_until_started(3);
    site.expect_outputs(&look, &["data/a/y", "cw", "data/b"]);
    for excluded in [&folder, &reader] {
        site.start("no", &substitute(excluded, " -- ", " --try -- "))
            .expect_exit(73);
    }
    let _reader = site.start("reader", &reader);
    site.end("x", 0);
    site.end("y", 0);
    site.wait_until_started(4);
    site.start("no", &substitute(&file, " -- ", " --try -- "))
        .expect_exit(73);
}

#[test]
fn a_semaphore_runs_three_jobs_and_then_the_next() {
    let [setup, job, look] = blocks("semaphore.md");
    let site = Site::new(&setup);
    site.install("transcode.sh", WAITS);
    let _first = ["a", "b", "c"].map(|who| site.start(who, &job));
    site.wait_until_started(3);
    let _fourth = site.start("d", &job);
    site.wait_for_waiters("transcoders", 1);
    let _fifth = site.start("e", &job);
    site.wait_for_waiters("transcoders", 2);
    assert_eq!(site.started().len(), 3);
    site.end("b", 0);
    site.wait_until_started(4);
    assert_eq!(site.show("transcoders")["waiting"], 1);
    assert_eq!(site.started()[3..], ["d"]);
    site.expect_outputs(&look, &["waiting", "4, of which 1 waited"]);
}

#[test]
fn no_worker_starts_before_the_last_one_has_come() {
    let [setup, starter, worker, look] = blocks("starting-gun.md");
    let site = Site::new(&setup);
    site.install("load.sh", WAITS);
    let starter = site.start("starter", &starter);
    wait_until("the starter has the lock", || site.is_held("load-test/go"));
    site.run("tenure acquire load-test/go2 --ttl 1h");
    let _other = site.start("other", &substitute(&worker, "/go", "/go2"));
    site.wait_for_waiters("load-test/go2", 1);
    let _early = ["a", "b", "c"].map(|who| site.start(who, &worker));
    site.wait_for_waiters("load-test/go", 3);
    assert!(site.started().is_empty());
    let _last = site.start("d", &worker);
    starter.expect_exit(0);
    // None of them ends, so all run at once.
    site.wait_until_started(4);
    site.expect_outputs(&look, &["load.sh", "load.sh"]);
}

#[test]
fn each_call_for_an_advisory_lock_has_its_option() {
    let [setup, job, both, look] = blocks("postgresql-advisory-locks.md");
    let site = Site::new(&setup);
    site.install("job.sh", WAITS);
    let with = |option| substitute(&job, " -- ", &format!(" {option} -- "));
    let readers = ["a", "b"].map(|who| site.start(who, &with("--shared")));
    site.wait_until_started(2);
    site.start("no", &with("--try")).expect_exit(73);
    site.start("no", &with("--wait 200ms")).expect_exit(124);
    site.expect_outputs(&look, &["shop/42", "user shop", "shared"]);

    let both = substitute(&both, "10s", "1h");
    let reversed = substitute(&both, "shop/42 shop/43", "shop/43 shop/42");
    let writers = [site.start("c", &both), site.start("d", &reversed)];
    site.wait_for_waiters("shop/42", 2);
    for who in ["a", "b", "c", "d"] {
        site.end(who, 0);
    }
    for program in readers.into_iter().chain(writers) {
        program.expect_exit(0);
    }
    assert_eq!(site.started().len(), 4);
}
