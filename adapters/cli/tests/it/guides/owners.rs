//! The guides in which a lock outlives the process that took it.

use super::pages::{blocks, substitute};
use super::site::{SHORT, Site, WAITS, unit_setting};

#[test]
fn a_booking_is_extended_and_released_by_its_owner_and_no_other() {
    let [setup, login, book, extend, release, queue, work, look] = blocks("book-an-environment.md");
    let mut site = Site::new(&setup);
    site.add_users(&substitute(&setup, "ann", "bob"));
    site.install("deploy.sh", SHORT);
    let no_variables = "unset TENURE_ENDPOINTS TENURE_API_KEY";
    let on = |machine, block: &str| site.start(machine, &format!("{no_variables}; {block}"));
    let bob = |block: &str| site.start_as(1, "bob", block);
    for machine in ["laptop", "desktop"] {
        on(machine, &format!("echo tnr_… | {login}")).expect_exit(0);
    }
    on("laptop", &book).expect_exit(0);
    assert!(on("desktop", &book).expect_exit(73).contains("(owned)"));
    let booking = "load test (user ann, owner ann)";
    let refusal = bob(&book).expect_exit(73);
    assert!(
        refusal.contains(booking) && refusal.contains("71 h"),
        "{refusal}"
    );
    site.expect_outputs(&look, &[booking, booking, booking, "load test"]);

    bob(&work).expect_exit(1);
    bob(&extend).expect_exit(74);
    assert!(bob(&release).expect_exit(0).contains("but by load test"));
    on("desktop", &work).expect_exit(0);
    on("desktop", &extend).expect_exit(0);
    let left = site.show("staging/1")["holders"][0]["remaining_ms"].as_u64();
    assert!(left > Some(6 * 86_400_000), "{left:?}");

    let next = bob(&substitute(&book, "--ttl 3d", "--ttl 30d --wait 2h"));
    site.wait_for_waiters("staging/1", 1);
    on("desktop", &release).expect_exit(0);
    next.expect_exit(0);
    on("laptop", &work).expect_exit(1);
    assert_eq!(site.started(), ["desktop"]);
    bob(&release).expect_exit(0);
    assert_eq!(site.run(&release).trim(), "Nothing to release.");

    bob(&book).expect_exit(0);
    site.expect_outputs(&queue, &["1st in the queue", "Cancelled."]);
    bob(&substitute(&extend, "7d", "1h --shorten")).expect_exit(0);
    let left = site.show("staging/1")["holders"][0]["remaining_ms"].as_u64();
    assert!(matches!(left, Some(..=3_600_000)), "{left:?}");
}

#[test]
fn a_pipeline_waits_for_a_booking_whose_work_fails_is_cancelled_and_is_revoked() {
    let [setup, _, book, extend, release, _, work, _] = blocks("book-an-environment.md");
    let [ci_setup, job, _] = blocks("ci-steps.md");
    let mut site = Site::behind_firewall(&setup);
    site.add_users(&substitute(&ci_setup, "deploy/", "staging/"));
    site.install("migrate.sh", "");
    site.install("deploy.sh", WAITS);
    site.start("ann", &book).expect_exit(0);
    let pipeline = site.start_as(1, "ci", &substitute(&job, "deploy/prod", "staging/1"));
    site.wait_for_waiters("staging/1", 1);
    site.end("ann", 3);
    site.start("ann", &work).expect_exit(3);
    let cancelled = site.start("ann", &work);
    site.wait_until_started(2);
    cancelled.cancel();
    site.start_as(1, "ci", &work).expect_exit(1);

    let holder = || site.show("staging/1")["holders"][0].clone();
    let fence = &holder()["fence"];
    site.run_as_operator(&format!(
        "tenure revoke staging/1 --fence {fence} --reason needed"
    ));
    assert!(site.start("ann", &work).expect_exit(1).contains("revoked"));
    assert!(
        site.start("ann", &extend)
            .expect_exit(0)
            .contains("revoked")
    );
    let days_left = holder()["remaining_ms"].as_u64().map(|ms| ms / 86_400_000);
    assert_eq!(days_left, Some(2));
    site.start("ann", &release).expect_exit(0);
    site.end("ci", 0);
    pipeline.expect_exit(0);
    assert_eq!(site.started(), ["ann", "ann", "ci"]);
}

#[test]
fn of_twenty_bookings_with_one_owner_one_succeeds() {
    let [setup, _, book, _, _, _, _, _] = blocks("book-an-environment.md");
    let site = Site::new(&setup);
    let claims = [(); 20].map(|()| site.start("ann", &format!("{book}echo exit $?")));
    let outputs = claims.map(|shell| shell.expect_exit(0));
    let is_refused = |it: &&String| it.contains("(owned)") && it.contains("exit 73");
    assert_eq!(outputs.iter().filter(is_refused).count(), 19, "{outputs:?}");
    for (option, is_listed) in [
        ("--user ann", true),
        ("--user bob", false),
        ("--owner bob", false),
    ] {
        for zone in ["default", "'*'"] {
            let list = site.run_as_operator(&format!("tenure ls {option} --zone {zone}"));
            assert_eq!(list.contains("staging/1"), is_listed, "{option}: {list}");
        }
    }
}

#[test]
fn the_next_machine_reboots_when_the_last_one_is_healthy() {
    let [setup, unit, reboot, look] = blocks("reboots.md");
    let site = Site::behind_firewall(&setup);
    site.install("hostname", "echo $WHO");
    site.install("pretend-reboot", "exit 5");
    site.install("check-health", "[ -e healthy-$WHO ]");
    let reboot = substitute(&reboot, "systemctl reboot", "./pretend-reboot");
    let [variables, check, release] =
        ["Environment", "ExecStartPre", "ExecStart"].map(|name| unit_setting(&unit, name));
    let check = substitute(&check, "/usr/local/bin/", "./");
    let boot = format!("export {variables}; {check} && {release}");

    site.start("a", &reboot).expect_exit(5);
    site.install("pretend-reboot", SHORT);
    let second = site.start("b", &reboot);
    site.wait_for_waiters("reboot", 1);
    site.start("a", &reboot).expect_exit(0);
    site.start("a", &boot).expect_exit(1);
    site.run("touch healthy-c");
    site.start("c", &boot).expect_exit(0);
    site.expect_outputs(&look, &["owner a", "machines"]);
    assert_eq!(site.started(), ["a"]);
    site.run("touch healthy-a");
    site.start("a", &boot).expect_exit(0);
    second.expect_exit(0);

    site.start("c", &substitute(&reboot, "1h", "200ms"))
        .expect_exit(124);
    site.run("tenure release reboot --owner b");
    let three_at_once = substitute(&reboot, "--wait 1h", "--permits 1/3");
    for (machine, code) in [("c", 0), ("d", 0), ("e", 0), ("f", 73)] {
        site.start(machine, &three_at_once).expect_exit(code);
    }

    // A cancelled run leaves the queue.
    let waits = substitute(&reboot, "--wait 1h", "--wait 1h --permits 1/3");
    let cancelled = site.start("f", &waits);
    site.wait_for_waiters("reboot", 1);
    cancelled.cancel();
    site.wait_for_waiters("reboot", 0);
    let next = site.start("g", &waits);
    site.wait_for_waiters("reboot", 1);
    site.start("c", &boot).expect_exit(0);
    next.expect_exit(0);
    assert_eq!(site.started(), ["a", "b", "c", "d", "e", "g"]);
}

#[test]
fn only_one_copy_of_a_task_adopts_the_lock() {
    let [setup, give, task, look] = blocks("hand-over-a-lock.md");
    let site = Site::new(&setup);
    site.install("enqueue.sh", "exit 1");
    site.start("giver", &give).expect_exit(1);
    assert!(!site.is_held("import"));

    site.install("enqueue.sh", "echo \"$1\" >task");
    site.install("import.sh", WAITS);
    site.start("giver", &give).expect_exit(0);
    let fence = || site.show("import")["holders"][0]["fence"].as_u64();
    let given = fence().expect("it is held");
    let task = format!("set -- \"$(cat task)\"\n{task}");
    let first = site.start("first", &task);
    site.wait_until_started(1);
    site.start("second", &task).expect_exit(74);
    site.run("tenure release import --token \"$(cat task)\"");
    assert!(fence() > Some(given));
    site.expect_outputs(&look, &["user importer", "adopted"]);
    site.end("first", 0);
    first.expect_exit(0);
    assert!(!site.is_held("import"));
    assert_eq!(site.started(), ["first"]);
}

#[test]
fn one_instance_migrates_and_a_failure_keeps_the_others_out() {
    let [setup, migrate, repair, look] = blocks("database-migration.md");
    let site = Site::new(&setup);
    let script = format!("[ -e schema ] && exit\n({WAITS}) && touch schema");
    site.install("migrate.sh", &script);
    site.end("failing", 3);
    site.start("failing", &migrate).expect_exit(3);
    site.start("next", &substitute(&migrate, "15m", "200ms"))
        .expect_exit(124);
    let holder = &site.show("db/shop/migration")["holders"][0];
    assert!(holder["fence"].is_u64() && holder["remaining_ms"].is_null());

    site.run_as_operator(&substitute(&repair, "FENCE", &holder["fence"].to_string()));
    let first = site.start("a", &migrate);
    site.wait_until_started(2);
    let [second, third] = ["b", "c"].map(|who| site.start(who, &migrate));
    site.wait_for_waiters("db/shop/migration", 2);
    site.expect_outputs(&look, &["user shop", "schema repaired"]);
    site.end("a", 0);
    for instance in [first, second, third] {
        instance.expect_exit(0);
    }
    assert_eq!(site.started(), ["failing", "a"]);
    assert!(!site.is_held("db/shop/migration"));
}

#[test]
fn the_jobs_of_a_pipeline_share_a_lock_that_no_other_pipeline_releases() {
    let [setup, take, deploy, release] = blocks("ci-jobs.md");
    let site = Site::behind_firewall(&setup);
    site.install("deploy.sh", SHORT);
    let job = |pipeline: u8, machine: &str, block: &str| {
        site.start(machine, &format!("CI_PIPELINE_ID={pipeline}; {block}"))
    };
    let log = job(1, "a", &take).expect_exit(0);
    let token_start = format!("{}.", site.show("deploy/prod")["holders"][0]["fence"]);
    assert!(!log.contains(&token_start), "{log}");
    let waiting = job(2, "b", &take);
    site.wait_for_waiters("deploy/prod", 1);
    job(3, "c", &release).expect_exit(0);
    job(1, "d", &deploy).expect_exit(0);
    job(1, "e", &release).expect_exit(0);
    waiting.expect_exit(0);
    job(1, "f", &deploy).expect_exit(1);
    assert_eq!(site.started(), ["d"]);
}
