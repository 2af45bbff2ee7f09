//! The guides to cron, reboots and rates, each beside another guide that touches its locks.

use super::pages::{blocks, substitute};
use super::site::{SHORT, Site, WAITS, unit_setting};

/// The guide to freezes, for the locks of another guide. Its user is the second one.
struct Freeze {
    begin: String,
    lift: String,
}

impl Freeze {
    fn set_up(site: &mut Site, pattern: &str) -> Self {
        let [setup, _, begin, _, _, _, lift, _] = blocks("deployment-freeze.md");
        let user = setup.lines().find(|line| line.contains("oncall"));
        let adapt = |block: &str| substitute(block, "deploy/*", pattern);
        site.add_users(&adapt(user.expect("the guide adds this user")));
        Self {
            begin: adapt(&begin),
            lift: adapt(&lift),
        }
    }
}

fn cron_job(crontab: &str) -> String {
    format!("set -a\n{}", substitute(crontab, "0 3 * * * ", "exec "))
}

#[test]
fn a_frozen_cron_job_reports_it_and_a_lift_gives_no_second_turn() {
    let [setup, crontab, _, _, _] = blocks("cron.md");
    let job = cron_job(&crontab);
    let mut site = Site::behind_firewall(&setup);
    let freeze = Freeze::set_up(&mut site, "cron/*");
    let oncall = |block: &str| site.start_as(1, "oncall", block).expect_exit(0);
    site.install("report.sh", WAITS);
    let cancelled = site.start("cancelled", &job);
    site.wait_until_started(1);
    oncall(&freeze.begin);
    cancelled.cancel();
    oncall(&freeze.lift);
    assert_eq!(site.start("late", &job).expect_exit(73), "");

    site.force_unlock("cron/report"); // the next night
    oncall(&freeze.begin);
    let mail = site.start("frozen", &job).expect_exit(73);
    assert!(mail.contains("release week"), "{mail}");
    site.start("frozen", &freeze.lift).expect_exit(77);
    oncall(&freeze.lift);
    site.end("failing", 3);
    site.start("failing", &job).expect_exit(3);
    assert_eq!(site.start("failing", &job).expect_exit(73), "");
    assert_eq!(site.started(), ["cancelled", "failing"]);
}

#[test]
fn a_freeze_lets_one_reboot_finish_and_no_other_begin() {
    let [setup, unit, reboot, _] = blocks("reboots.md");
    let reboot = substitute(&reboot, "systemctl reboot", "./pretend-reboot");
    let mut site = Site::behind_firewall(&setup);
    let freeze = Freeze::set_up(&mut site, "reboot*");
    site.install("hostname", "echo $WHO");
    site.install("pretend-reboot", "exit 5");
    let warning = site.start("a", &reboot).expect_exit(5);
    assert!(warning.contains("release it by its owner"), "{warning}");
    site.install("pretend-reboot", SHORT);
    let cancelled = site.start("b", &reboot);
    let waiting = site.start("c", &reboot);
    site.wait_for_waiters("reboot", 2);
    cancelled.cancel();

    site.start_as(1, "oncall", &freeze.begin).expect_exit(0);
    assert!(waiting.expect_exit(73).contains("release week"));
    site.start("a", &reboot).expect_exit(0);
    site.start("a", &unit_setting(&unit, "ExecStart"))
        .expect_exit(0);
    site.start("b", &reboot).expect_exit(73);
    site.start_as(1, "oncall", &freeze.lift).expect_exit(0);
    assert!(!site.is_held("reboot"));
    site.start("b", &reboot).expect_exit(0);
    assert_eq!(site.started(), ["a", "b"]);
}

#[test]
fn a_skipped_cron_job_uses_up_no_call_of_a_rate_and_a_limited_one_no_turn() {
    let [setup, call, _, _, _] = blocks("rate-limit.md");
    let [_, crontab, _, _, _] = blocks("cron.md");
    let setup = substitute(&setup, "100 --per 1m", "3 --per 1h");
    let setup = substitute(&setup, "--allow", "--allow 'lock cron/*' --allow");
    let site = Site::behind_firewall(&substitute(&setup, "--max 5", "--max 1"));
    let limited = "--try --limits service=mail,customer=acme";
    let job = substitute(&cron_job(&crontab), "--try", limited);
    site.install("call.sh", WAITS);
    site.install("report.sh", WAITS);
    site.end("cron", 3);
    let failing = site.start("failing", &call);
    site.wait_until_started(1);
    site.start("cron", &job).expect_exit(73);
    let cancelled = site.start("no", &substitute(&call, "tenure lock", "exec tenure lock"));
    cancelled.wait_for_line("waiting for a permit");
    cancelled.cancel();
    site.end("failing", 5);
    failing.expect_exit(5);

    site.start("cron", &job).expect_exit(3);
    site.start("cron", &job).expect_exit(73);
    let at_once = substitute(&call, "--wait 5m", "--try");
    let refusal = site.start("no", &at_once).expect_exit(73);
    assert!(refusal.contains("limit running"), "{refusal}");
    site.force_unlock("cron/report"); // ends the minimum time, which has kept the permit
    site.end("last", 0);
    site.start("last", &at_once).expect_exit(0);
    assert!(site.start("no", &at_once).expect_exit(73).contains("calls"));
    assert_eq!(site.started(), ["failing", "cron", "last"]);
}
