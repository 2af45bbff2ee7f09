//! The recipes in which a lock outlives a process, or a run gives way to a newer one.

use super::site::{RecipeRunner, SHORT, WAITS, blocks, substitute};
use rustix::process::Signal;
use tenure_tests::members::wait_until;

#[test]
fn a_booking_is_extended_and_released_by_its_owner_and_no_other() {
    let [book, later] = blocks("Book an environment");
    let site = RecipeRunner::new("unused", SHORT);
    let [ann, bob] = ["ann", "bob"].map(|user| {
        let add = format!("tenure user add {user} --allow 'lock staging/*' 2>/dev/null");
        format!("set -e; export TENURE_API_KEY={}\n", site.run(&add))
    });
    let claims = [(); 20].map(|()| site.start("ann", &format!("{ann}set +e; {book}echo $?")));
    let outputs = claims.map(|shell| shell.expect_exit(0));
    let refused = outputs
        .iter()
        .filter(|it| it.contains("(owned)") && it.contains("73"));
    assert_eq!(refused.count(), 19, "{outputs:?}");
    let shown = site.run("tenure show staging/1");
    assert!(shown.contains("load test (user ann, owner ann)"), "{shown}");

    let verify = "tenure verify staging/1 --owner ann";
    site.start("bob", &format!("{bob}{verify}")).expect_exit(1);
    site.start("bob", &format!("{bob}{later}")).expect_exit(74);
    let warned = site.run(&format!("{bob}tenure release staging/1 --owner ann"));
    assert!(warned.contains("but by load test"), "{warned}");
    for (option, is_listed) in [
        ("--user ann", true),
        ("--user bob", false),
        ("--owner bob", false),
    ] {
        for zone in ["default", "'*'"] {
            let list = site.run(&format!("tenure ls {option} --zone {zone}"));
            assert_eq!(list.contains("staging/1"), is_listed, "{option}: {list}");
        }
    }

    let output = site.run(&format!("{ann}{verify}; {later}"));
    for part in ["load test", "12 h", "Released."] {
        assert!(output.contains(part), "{part}: {output}");
    }
    let again = site.run(&format!("{ann}tenure release staging/1 --owner ann"));
    assert_eq!(again.trim(), "Nothing to release.");
}

#[test]
fn a_lock_over_several_steps_lasts_as_long_as_its_job() {
    let [recipe] = blocks("A CI job with several steps");
    let recipe = substitute(recipe, "--ttl 30s", "--ttl 3s");
    let site = RecipeRunner::new("deploy.sh", WAITS);
    let first = site.start("first", &recipe);
    site.wait_until_started(1);
    let cancelled = site.start("cancelled", &recipe);
    wait_until("the lock outlasts its ttl", || {
        assert_eq!(site.started(), ["first"]);
        site.show("deploy/prod")["holders"][0]["held_ms"].as_u64() > Some(4_000)
    });
    site.end("first", 0);
    assert!(first.expect_exit(0).contains("Released."));

    site.wait_until_started(2);
    let revoked = site.start("revoked", &recipe);
    cancelled.signal(Signal::KILL);
    site.wait_until_started(3);
    site.force_unlock("deploy/prod");
    site.end("revoked", 0);
    revoked.expect_exit(74);
}

#[test]
fn of_runs_that_arrive_as_1_2_4_3_the_first_and_the_fourth_deploy() {
    let [recipe] = blocks("Only the newest deployment");
    let site = RecipeRunner::new("deploy.sh", WAITS);
    let start = |run: &str| site.start(run, &format!("CI_PIPELINE_ID={run}; {recipe}"));
    let first = start("1");
    site.wait_until_started(1);
    let second = start("2");
    site.wait_for_waiters("deploy/prod", 1);
    let fourth = start("4");
    wait_until("the fourth has begun", || {
        site.show("deploy/web")["gate"] == 4
    });
    assert!(start("3").expect_exit(73).contains("skipped"));
    site.end("1", 0);
    site.end("4", 0);
    first.expect_exit(0);
    second.expect_exit(73);
    fourth.expect_exit(0);
    assert_eq!(site.started(), ["1", "4"]);
}

#[test]
fn a_waiting_run_ends_when_a_newer_one_begins() {
    let site = RecipeRunner::new("unused", SHORT);
    site.run("tenure acquire a --ttl none");
    let older = site.start("1", "tenure acquire a --wait 1h --newest web=1");
    site.wait_for_waiters("a", 1);
    site.start("2", "tenure acquire a --newest web=2")
        .expect_exit(73);
    assert!(older.expect_exit(73).contains("skipped"));
    site.wait_for_waiters("a", 0);
    site.start("3", "tenure acquire a --newest a=3")
        .expect_exit(2);
}

#[test]
fn only_one_process_adopts_a_token() {
    let site = RecipeRunner::new("unused", SHORT);
    let old = site.run("tenure acquire import --ttl 1h 2>/dev/null");
    let adopt = format!("tenure renew import --adopt 2>/dev/null --token {old}");
    let new = site.run(&adopt);
    site.start("second", &adopt).expect_exit(74);
    site.run(&format!(
        "tenure release import --token {} || true",
        old.trim()
    ));
    site.run(&format!("tenure verify import --token {new}"));
}

#[test]
fn no_lock_is_left_for_a_job_that_has_ended_or_got_no_token() {
    let site = RecipeRunner::new("job.sh", WAITS);
    site.run("tenure acquire a --ttl none");
    let line = "./job.sh & tenure acquire a --wait 1h --while $!";
    let waiting = site.start("job", line);
    site.wait_for_waiters("a", 1);
    site.end("job", 0);
    assert!(waiting.expect_exit(73).contains("has ended"));
    site.wait_for_waiters("a", 0);
    site.run("tenure acquire b --ttl 1h --while $$ >/dev/full; tenure acquire b");
}
